//! Keeps the packages of the laboratory small, and the imports between their folders in one
//! direction. These rules need the whole tree.

use crate::tidy::path::module_of;
use crate::tidy::source::Source;
use std::collections::{BTreeMap, BTreeSet};

const MAX_PACKAGE_LINES: usize = 13_000;
const MAX_TOP_FOLDERS: usize = 18;

pub fn problems(tree: &[Source]) -> Vec<String> {
    [large_packages(tree), crowded_top(tree), circles(tree)].concat()
}

fn large_packages(tree: &[Source]) -> Vec<String> {
    let mut lines = BTreeMap::<&str, usize>::new();
    for source in tree.iter().filter(|source| source.code.is_some()) {
        let package = match source.path.split('/').collect::<Vec<_>>()[..] {
            ["sim", "src" | "tests", ..] => "sim",
            ["sim", package, ..] => package,
            _ => continue,
        };
        *lines.entry(package).or_default() += source.text.lines().count();
    }
    lines.retain(|_, lines| *lines > MAX_PACKAGE_LINES);
    lines.iter().map(|(name, lines)| format!("`{name}` has {lines} lines: split it")).collect()
}

fn crowded_top(tree: &[Source]) -> Vec<String> {
    let code = tree.iter().filter(|source| source.code.is_some() || source.path.ends_with(".md"));
    let folders = code.filter_map(|source| Some(source.path.split_once('/')?.0));
    let count = BTreeSet::from_iter(folders).len();
    Vec::from_iter((count > MAX_TOP_FOLDERS).then(|| format!("the top has {count} folders")))
}

/// Looks at the packages inside `sim`. An import links the two neighbouring modules at which the
/// paths of both files part. A circle counts if a folder is part of it.
fn circles(tree: &[Source]) -> Vec<String> {
    let is_inner = |source: &&Source| {
        source.path.strip_prefix("sim/").is_some_and(|rest| rest.contains("/src/"))
    };
    let (mut imports, mut folders) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
    for source in tree.iter().filter(is_inner) {
        let from = module_of(&source.path);
        if from.last().is_some_and(|name| name != "tests") {
            folders.insert(from[..from.len() - 1].join("::"));
        }
        for to in source.code.iter().flat_map(|code| &code.paths).map(|path| &path.segments) {
            if let Some(at @ 1..) = from.iter().zip(to).position(|(from, to)| from != to) {
                imports.entry(from[..=at].join("::")).or_default().insert(to[..=at].join("::"));
            }
        }
    }
    let circle = |folder: &String| {
        let (mut pending, mut seen) = (vec![(folder, folder.clone())], BTreeSet::new());
        while let Some((module, way)) = pending.pop() {
            for next in imports.get(module).into_iter().flatten().filter(|it| seen.insert(*it)) {
                if next == folder {
                    return Some(format!("imports form a circle: {way} -> {next}"));
                }
                pending.push((next, format!("{way} -> {next}")));
            }
        }
        None
    };
    folders.iter().filter_map(circle).collect()
}

#[test]
fn a_circle_through_a_folder_is_reported() {
    let tree = [
        Source::new("sim/oracle/src/raft/vote.rs", "use crate::catalog::ALL;"),
        Source::new("sim/oracle/src/catalog.rs", "use crate::raft::vote::Vote;"),
    ];
    assert_eq!(problems(&tree[..1]), [""; 0]);
    let circle = "imports form a circle: oracle::raft -> oracle::catalog -> oracle::raft";
    assert_eq!(problems(&tree), [circle]);
}

#[test]
fn a_large_package_and_a_crowded_top_are_reported() {
    let large = Source::new("sim/check/src/lib.rs", &"\n".repeat(MAX_PACKAGE_LINES + 1));
    assert_eq!(problems(&[large]), ["`check` has 13001 lines: split it"]);
    let tree = Vec::from_iter((0..19).map(|nth| Source::new(&format!("f{nth}/a.md"), "")));
    assert_eq!(problems(&tree), ["the top has 19 folders"]);
    assert_eq!(problems(&tree[1..]), [""; 0]);
}
