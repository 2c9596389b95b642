//! Reads and writes `api.txt`: the difference between the API of a release and the previous one.
//!
//! Each line adds a fact, or drops one if it begins with `- `. A dropped fact is still checked for
//! the releases that have it.

use crate::Result;
use crate::facts::Facts;
use std::fs;
use std::path::Path;

const DIRECTORY: &str = "tests/compat";
/// Each line begins with the directory of a release. The oldest comes first.
const LIST: &str = "tests/compat/releases.txt";
const HEADER: &str = "\
# The Rust API of this release, as its difference from that of the previous release.
# A line adds a fact, or drops one if it begins with `- `. `cargo api record` writes this file.
";

pub(crate) struct Release {
    pub(crate) name: String,
    /// Its whole API.
    pub(crate) facts: Facts,
}

/// The releases whose API is recorded, oldest first.
pub(crate) fn releases() -> Result<Vec<Release>> {
    let list = read(LIST.as_ref())?;
    let names = Vec::from_iter(list.lines().filter_map(|line| line.split_whitespace().next()));
    let file = |name: &str| Path::new(DIRECTORY).join(name).join("api.txt");
    for entry in fs::read_dir(DIRECTORY)? {
        let name = entry?.file_name().display().to_string();
        if file(&name).exists() && !names.contains(&name.as_str()) {
            return Err(format!("release `{name}` is missing from {LIST}: add it").into());
        }
    }
    let mut facts = Facts::new();
    let mut releases = Vec::new();
    // The oldest release has a program in place of this file.
    for name in names.into_iter().skip_while(|name| !file(name).exists()) {
        apply(&file(name), &mut facts)?;
        releases.push(Release { name: name.into(), facts: facts.clone() });
    }
    Ok(releases)
}

/// The text of the file that turns `previous` into `facts`.
pub(crate) fn difference(previous: &Facts, facts: &Facts) -> String {
    let dropped = previous.difference(facts).map(|fact| format!("- {fact}\n"));
    let added = facts.difference(previous).map(|fact| format!("{fact}\n"));
    [HEADER.to_owned()].into_iter().chain(dropped).chain(added).collect()
}

fn apply(file: &Path, facts: &mut Facts) -> Result<()> {
    for line in read(file)?.lines().filter(|line| !line.starts_with("# ")) {
        let fits = match line.strip_prefix("- ") {
            Some(fact) => facts.remove(fact),
            None => facts.insert(line.into()),
        };
        if !fits {
            let file = file.display();
            return Err(
                format!("{file} does not fit the previous release in {LIST}: `{line}`").into()
            );
        }
    }
    Ok(())
}

fn read(file: &Path) -> Result<String> {
    Ok(fs::read_to_string(file).map_err(|why| format!("cannot read {}: {why}", file.display()))?)
}
