//! Keeps the imports between the folders of the laboratory in one direction. This rule needs the
//! whole tree.

use crate::tidy::path::module_of;
use crate::tidy::source::Source;
use std::collections::{BTreeMap, BTreeSet};

/// Looks at the packages inside `sim`. An import links the two neighbouring modules at which the
/// paths of both files part. A circle counts if a folder is part of it.
pub fn circles(tree: &[Source]) -> Vec<String> {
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
    assert_eq!(circles(&tree[..1]), [""; 0]);
    let circle = "imports form a circle: oracle::raft -> oracle::catalog -> oracle::raft";
    assert_eq!(circles(&tree), [circle]);
}
