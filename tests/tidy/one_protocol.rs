//! Checks that one function asks which kind of system runs.

use super::source::Source;
use proc_macro2::{TokenStream, TokenTree};

/// Each method that reveals the kind of a system, and the file with its only use.
const SINGLE_USES: [(&str, &str); 4] = [
    ("as_ring", "sim/model/src/system/front_end.rs"),
    ("as_black_box", "sim/model/src/system/front_end.rs"),
    ("choose_protocol", "sim/runner/src/protocols/mod.rs"),
    ("key_placement", "sim/model/src/kit/builder.rs"),
];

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
    let sources = tree.iter().filter(|source| !source.is_frozen() && source.text.contains(name));
    sources.flat_map(|source| vec![source.path.as_str(); count(source)]).collect()
}

pub fn assert_one_caller(tree: &[Source]) {
    const FIX: &str = "add a method to `FrontEnd` or `Protocol` instead";
    for (name, file) in SINGLE_USES {
        assert_eq!(uses(tree, name), [file], "`{name}` must have one caller: {FIX}");
    }
    for flag in ["is_raft", "is_ring", "is_black_box"] {
        let file = uses(tree, flag).into_iter().find(|file| file.starts_with("sim/"));
        assert_eq!(file, None, "`{flag}` is a flag for a kind of system: {FIX}");
    }
}

#[test]
fn calls_and_paths_count_but_definitions_and_comments_do_not() {
    let code = "// as_ring\nfn as_ring() { assert!(it.as_ring()); all.map(System::as_ring); }";
    assert_eq!(uses(&[Source::new("src/a.rs", code)], "as_ring"), ["src/a.rs"; 2]);
}
