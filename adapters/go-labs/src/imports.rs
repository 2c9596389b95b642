//! Follows the imports of a checkout. Before 2021, they are `"labrpc"` or `"../labrpc"`, and need
//! the name of a module.

use crate::files::{go_files, read};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The name of a module whose imports have no prefix.
const UNNAMED: &str = "labs";
/// Go prefers its own package to a directory of the checkout with such a name.
const STANDARD: &str = "bufio bytes cmp context crypto embed encoding errors expvar flag fmt hash \
    html image io iter log maps math mime net os path plugin reflect regexp runtime slices sort \
    strconv strings sync syscall testing time unicode unique unsafe weak";

/// The name in `go.mod`, or else the prefix with which the code of Raft imports `labrpc`.
pub(crate) fn module_name(root: &Path, code: &str) -> Result<String, String> {
    let file = root.join("go.mod");
    if !file.exists() {
        let is_path = |it: &&str| !it.starts_with('.') && !it.contains(char::is_whitespace);
        let mut prefixes = code.split('"').filter_map(|it| it.strip_suffix("/labrpc"));
        return Ok(prefixes.find(is_path).unwrap_or(UNNAMED).into());
    }
    let text = read(&file)?;
    let rest = text.lines().find_map(|line| line.trim().strip_prefix("module"));
    let name = rest.and_then(|rest| rest.split("//").next()?.split_whitespace().next());
    let name = name.ok_or_else(|| format!("`{}` has no line `module`", file.display()))?;
    Ok(name.trim_matches('"').into())
}

/// A file of the student that a build compiles.
pub(crate) struct UsedFile {
    pub(crate) path: PathBuf,
    pub(crate) source: String,
    /// The source, with the name of the module in each import of a package of the checkout.
    pub(crate) qualified: String,
}

/// The files of these packages and of those that they need, unless the overlay replaces them.
pub(crate) fn used_files<'a>(
    root: &Path,
    module: &str,
    packages: impl Iterator<Item = &'a str>,
    overlay: &BTreeMap<PathBuf, Option<String>>,
) -> Result<Vec<UsedFile>, String> {
    let (mut waiting, mut seen) = (Vec::from_iter(packages.map(String::from)), BTreeSet::new());
    let mut used = Vec::new();
    while let Some(package) = waiting.pop() {
        let files = if seen.insert(package.clone()) { go_files(root, &package) } else { vec![] };
        for path in files.into_iter().filter(|path| !overlay.contains_key(path)) {
            let source = read(&root.join(&path))?;
            let qualified = with_imports(&source, |import| {
                let found = directory_of(import, &package, module)?;
                let exists =
                    ["labgob", "labrpc"].contains(&&*found) || !go_files(root, &found).is_empty();
                waiting.extend(exists.then(|| found.clone()));
                exists.then(|| format!("{module}/{found}"))
            });
            used.push(UsedFile { path, source, qualified });
        }
    }
    Ok(used)
}

/// A file in the package of Raft, with the name of the module in its imports of the checkout.
pub(crate) fn qualified(source: &str, root: &Path, module: &str) -> String {
    with_imports(source, |path| {
        let found = directory_of(path, "raft", module).filter(|it| root.join(it).is_dir())?;
        Some(format!("{module}/{found}"))
    })
}

/// The directory below the root that an import in this package can mean.
fn directory_of(path: &str, package: &str, module: &str) -> Option<String> {
    if let Some(inside) = path.strip_prefix(module).and_then(|it| it.strip_prefix('/')) {
        return Some(inside.into());
    }
    if !path.starts_with('.') {
        let is_standard = STANDARD.split(' ').any(|it| path.split('/').next() == Some(it));
        return (!is_standard && !path.is_empty()).then(|| path.into());
    }
    let mut parts = Vec::from_iter(package.split('/'));
    for part in path.split('/') {
        match part {
            ".." => _ = parts.pop()?,
            "." => {}
            _ => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

/// Replaces the paths of the imports for which `new` has another.
fn with_imports(source: &str, mut new: impl FnMut(&str) -> Option<String>) -> String {
    let mut is_in_list = false;
    let line = |line: &str| {
        let code = line.split("//").next().unwrap_or_default().trim();
        let import = code.strip_prefix("import").filter(|it| it.starts_with([' ', '\t', '(', '"']));
        let is_import = is_in_list || import.is_some();
        is_in_list = is_import && (is_in_list || code.contains('(')) && !code.contains(')');
        let path = code.split('"').nth(1).filter(|_| is_import);
        match path.and_then(|path| Some((path, new(path)?))) {
            Some((old, new)) => line.replacen(&format!("\"{old}\""), &format!("\"{new}\""), 1),
            None => line.into(),
        }
    };
    source.split_inclusive('\n').map(line).collect()
}

#[test]
fn only_imports_get_the_name_of_the_module() {
    let source = "import \"labrpc\"\r\nimport (\r\n\t\"log\"\r\n\tx \"../labgob\" // (1)\r\n\
        \t\"./util\"\r\n)\r\nvar name = \"labrpc\"";
    let new = with_imports(source, |path| Some(format!("m/{}", directory_of(path, "raft", "m")?)));
    let paths = Vec::from_iter(new.split('"').skip(1).step_by(2));
    assert_eq!(paths, ["m/labrpc", "log", "m/labgob", "m/raft/util", "labrpc"]);
    assert_eq!(module_name("absent".as_ref(), "import \"a.org/b/labrpc\"").unwrap(), "a.org/b");
    assert_eq!(module_name("absent".as_ref(), "import \"../labrpc\"").unwrap(), UNNAMED);
}
