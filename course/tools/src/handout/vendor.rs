//! Copies the packages that the tester needs into `kit/`, which is a workspace of its own.
//!
//! The copy follows the dependencies in the manifests. The reference solution is only a development
//! dependency of the tester, so the copy never reaches it.

use crate::output::FileTree;
use std::collections::BTreeSet;
use std::path::Path;
use toml::{Table, Value};
use walkdir::WalkDir;

/// The directories of the packages that the students' own manifests name.
const ROOTS: [&str; 3] = ["course/tester", "course/labs", "course/std"];

/// The tables of a manifest that a library needs. The lints stay behind, because a new warning of
/// a later compiler must not stop a student's build.
const KEPT_TABLES: [&str; 5] = ["package", "lib", "features", "dependencies", "target"];

const KIT_LINTS: &str = "\n[workspace.lints.rust]\nwarnings = \"allow\"\n";

pub fn kit_files(checkout: &Path) -> Result<FileTree, String> {
    let root = read_manifest(&checkout.join("Cargo.toml"))?;
    let inherited = |key: &str| {
        let table = root.get("workspace").and_then(|it| it.get(key)).and_then(Value::as_table);
        table.cloned().ok_or_else(|| format!("the checkout's manifest has no `workspace.{key}`"))
    };
    let (mut files, mut shared) = (FileTree::new(), inherited("dependencies")?);
    let (mut pending, mut used) = (Vec::from(ROOTS.map(String::from)), BTreeSet::new());
    let mut members = BTreeSet::new();
    while let Some(dir) = pending.pop() {
        if !members.insert(dir.clone()) {
            continue;
        }
        let (from, to) = (checkout.join(&dir), Path::new("kit").join(&dir));
        let mut manifest = read_manifest(&from.join("Cargo.toml"))?;
        manifest.retain(|key, _| KEPT_TABLES.contains(&key));
        for name in dependency_names(&manifest) {
            let local = shared.get(&name).and_then(|it| it.get("path")).and_then(Value::as_str);
            pending.extend(local.map(String::from));
            used.insert(name);
        }
        let text = format!("{manifest}\n[lints]\nworkspace = true\n");
        files.insert(to.join("Cargo.toml"), text.into_bytes());
        files.extend(read_tree(&from.join("src"), &to.join("src"))?);
        if from.join("build.rs").exists() {
            files.insert(to.join("build.rs"), read_text(&from.join("build.rs"))?.into_bytes());
        }
    }
    files.retain(|file, _| !file.iter().any(|name| name == "tests" || name == "tests.rs"));
    shared.retain(|name, _| used.contains(name));
    // The repository has the reference solution.
    let mut package = inherited("package")?;
    package.insert("repository".into(), "".into());
    let workspace = Table::from_iter([
        ("members".to_owned(), Value::from(Vec::from_iter(members))),
        ("resolver".to_owned(), Value::from("3")),
        ("package".to_owned(), Value::from(package)),
        ("dependencies".to_owned(), Value::from(shared)),
    ]);
    let manifest = Table::from_iter([("workspace".to_owned(), Value::from(workspace))]);
    files.insert("kit/Cargo.toml".into(), format!("{manifest}{KIT_LINTS}").into_bytes());
    // `cargo fmt --all` would reformat the kit, and fail at the modules of its tests.
    files.insert("kit/rustfmt.toml".into(), b"disable_all_formatting = true\n".into());
    for name in ["LICENSE-APACHE", "LICENSE-MIT"] {
        files.insert(Path::new("kit").join(name), read_text(&checkout.join(name))?.into_bytes());
    }
    Ok(files)
}

/// The dependencies on all platforms, without those for development.
fn dependency_names(manifest: &Table) -> Vec<String> {
    let targets = manifest.get("target").and_then(Value::as_table).into_iter().flatten();
    let tables = targets.map(|(_, target)| target.get("dependencies"));
    let tables = tables.chain([manifest.get("dependencies")]).flatten().filter_map(Value::as_table);
    tables.flat_map(Table::keys).cloned().collect()
}

fn read_manifest(file: &Path) -> Result<Table, String> {
    let parsed = read_text(file)?.parse::<Table>();
    parsed.map_err(|why| format!("cannot read `{}`: {}", file.display(), why.message()))
}

pub fn read_text(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|why| format!("cannot read `{}`: {why}", file.display()))
}

/// The files in `dir` and its subdirectories, with paths that begin with `to`.
pub fn read_tree(dir: &Path, to: &Path) -> Result<FileTree, String> {
    let read = || -> std::io::Result<FileTree> {
        let mut files = FileTree::new();
        for entry in WalkDir::new(dir) {
            let entry = entry?;
            if let (true, Ok(name)) = (entry.file_type().is_file(), entry.path().strip_prefix(dir))
            {
                files.insert(to.join(name), std::fs::read(entry.path())?);
            }
        }
        Ok(files)
    };
    read().map_err(|why| format!("cannot read `{}`: {why}", dir.display()))
}
