//! Keeps the imports between folders and files in one direction. This rule needs the whole tree.

use crate::path::module_of;
use crate::source::Source;
use std::collections::{BTreeMap, BTreeSet};

/// No two files below these folders import each other, not even through others.
const WITHOUT_CIRCLES: [&str; 3] = ["adapters/", "course/tools/src/", "lib/history/src/file/"];

/// An import links the two neighbouring modules at which the paths of both files part. In the
/// packages inside `sim`, a circle counts if a folder is part of it.
pub(crate) fn circles(tree: &[Source]) -> Vec<String> {
    let is_strict = |source: &Source| WITHOUT_CIRCLES.iter().any(|it| source.path.starts_with(it));
    let is_inner = |source: &&Source| {
        is_strict(source)
            || source.path.strip_prefix("sim/").is_some_and(|rest| rest.contains("/src/"))
    };
    let (mut imports, mut folders) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
    for source in tree.iter().filter(is_inner) {
        let from = module_of(&source.path);
        if from.last().is_some_and(|name| name != "tests") {
            folders.insert(from[..from.len() - 1].join("::"));
            folders.extend(is_strict(source).then(|| from.join("::")));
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
    assert_eq!(circles(&tree[..1]), [""; 0]);
    let circle = "imports form a circle: oracle::raft -> oracle::catalog -> oracle::raft";
    assert_eq!(circles(&tree), [circle]);
}

#[test]
fn a_circle_of_files_is_reported_only_where_it_is_forbidden() {
    let found = |folder: &str| {
        let file = |name, text| Source::new(&format!("{folder}/src/{name}.rs"), text);
        circles(&[file("one", "use crate::other::A;"), file("other", "use crate::one::B;")]).len()
    };
    assert_eq!((found("adapters/raft-rs"), found("sim/oracle")), (2, 0));
}
