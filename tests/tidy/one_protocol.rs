//! Checks that the simulator has no flags for the kinds of systems.

use super::source::Source;
use proc_macro2::{TokenStream, TokenTree};

/// Counts a name, except where it defines a function.
fn count_uses(tokens: TokenStream, name: &str) -> usize {
    let (mut count, mut follows_fn) = (0, false);
    for token in tokens {
        count += match &token {
            TokenTree::Group(group) => count_uses(group.stream(), name),
            TokenTree::Ident(word) => usize::from(word == name && !follows_fn),
            _ => 0,
        };
        follows_fn = matches!(&token, TokenTree::Ident(word) if word == "fn");
    }
    count
}

/// The file of each use of a name.
fn uses<'a>(tree: &'a [Source], name: &str) -> Vec<&'a str> {
    let count = |it: &Source| it.code.as_ref().map_or(0, |it| count_uses(it.tokens.clone(), name));
    let sources = tree.iter().filter(|source| source.text.contains(name));
    sources.flat_map(|source| vec![source.path.as_str(); count(source)]).collect()
}

pub fn assert_no_flags(tree: &[Source]) {
    const FIX: &str = "add a method to `System` or `Protocol` instead";
    for flag in ["is_raft", "is_ring", "is_black_box"] {
        let file = uses(tree, flag).into_iter().find(|file| file.starts_with("sim/"));
        assert_eq!(file, None, "`{flag}` is a flag for a kind of system: {FIX}");
    }
}

#[test]
fn calls_and_paths_count_but_definitions_and_comments_do_not() {
    let code = "// is_ring\nfn is_ring() { assert!(it.is_ring()); all.map(System::is_ring); }";
    assert_eq!(uses(&[Source::new("src/a.rs", code)], "is_ring"), ["src/a.rs"; 2]);
}
