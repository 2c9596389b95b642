//! Forbids text that means nothing to readers of this repository: paths on one machine, numbers
//! from private lists, and local package mirrors.
//!
//! The forbidden strings are split into two parts because this file is checked as well.

use super::{Report, caught};
use crate::source::Source;

/// Forbidden strings in lower case, with the reason. A string matches only as a whole word.
const WORDS: &[(&str, &str)] = &[
    (concat!("/wo", "rk"), "a path on one machine: use the path from the root of the repository"),
    (concat!("/ro", "ot/"), "a path on one machine"),
    (concat!("..", "/shared"), "readers of the repository cannot open files outside it"),
    (concat!("iss", "ue #"), "describe the problem: readers cannot look up the number"),
    (concat!("helper ", "agent"), "readers need not know who wrote the text"),
    (concat!("sub", "agent"), "readers need not know who wrote the text"),
    (concat!("index.", "crates.io"), "package sources are settings of a machine"),
    (concat!("static.", "crates.io"), "package sources are settings of a machine"),
    (concat!("arti", "factory"), "package sources are settings of a machine"),
    (concat!("sparse", "+http"), "package sources are settings of a machine"),
    (concat!("[source.", "crates-io]"), "package sources are settings of a machine"),
];

/// The only package source that a lock file may name.
const REGISTRY: &str = concat!("registry+https://github.com/rust-lang/crates.io", "-index");

/// Checks a file.
pub fn check(source: &Source, report: Report<'_>) {
    let is_lock = source.path.ends_with(".lock");
    for (index, line) in source.text.lines().enumerate() {
        let line_number = index + 1;
        if is_lock && line.starts_with("source = ") && line != format!("source = \"{REGISTRY}\"") {
            report(
                line_number,
                "the package comes from another source: resolve it from the public registry".into(),
            );
        }
        let small = line.to_ascii_lowercase();
        for (word, why) in WORDS.iter().filter(|(word, _)| contains_word(&small, word)) {
            report(line_number, format!("`{word}`: {why}"));
        }
        if let Some(id) = catalogue_id(line) {
            report(
                line_number,
                format!("`{id}` looks like an id from a private list: use the name of the bug"),
            );
        }
    }
}

/// Returns true if the line contains the string as a whole word.
fn contains_word(line: &str, word: &str) -> bool {
    let is_word_character = |one: Option<char>| {
        one.is_some_and(|one| one.is_alphanumeric() || one == '_' || one == '-')
    };
    line.match_indices(word).any(|(at, _)| {
        let open =
            |inner: Option<char>, outer| is_word_character(inner) && is_word_character(outer);
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        // An absolute path starts with the slash, so `network/work` does not match.
        let inside_a_path =
            word.starts_with('/') && (is_word_character(before) || before == Some('.'));
        !inside_a_path
            && !open(word.chars().next(), before)
            && !open(word.chars().next_back(), after)
    })
}

/// Finds a letter from A to K followed by two digits, as a separate word. The end of a path, such
/// as `ValType::I32`, is a name in Rust. After the number of an event, a C names a client.
fn catalogue_id(line: &str) -> Option<&str> {
    let bytes = line.as_bytes();
    let is_word =
        |at: usize| bytes.get(at).is_some_and(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
    (0..bytes.len().saturating_sub(2)).find_map(|at| {
        let fits = matches!(bytes[at], b'A'..=b'K')
            && bytes[at + 1..at + 3].iter().all(u8::is_ascii_digit);
        let alone = !is_word(at + 3) && (at == 0 || !is_word(at - 1));
        let is_event =
            |word: &str| word.strip_prefix('e').is_some_and(|it| it.parse::<u64>().is_ok());
        let is_client = fits && bytes[at] == b'C' && line[..at].split(' ').any(is_event);
        (fits && alone && !is_client && !line[..at].ends_with("::")).then(|| &line[at..at + 3])
    })
}

#[test]
fn forbidden_texts_are_reported_in_every_kind_of_file() {
    for path in
        ["README.md", "src/raft/core.rs", "Cargo.toml", "scripts/stress.sh", "tests/plans/a.json"]
    {
        for (word, _) in WORDS {
            let ends_open = word.ends_with(['/', '#', ']']);
            let text = format!("//! One.\n// two {word}{}\n", if ends_open { "3" } else { "." });
            assert_eq!(caught("private-references", path, &text), [2], "{word} in {path}");
        }
        let id = concat!("A", "01");
        assert_eq!(caught("private-references", path, &format!("// of {id}: lost\n")), [1]);
    }
}

#[test]
fn parts_of_longer_words_are_not_reported() {
    let text = "// the /worker, a/workload, network/work\n// issues, tissue 3, 0xA01, A012, AB12, L01, A1, fooA01_\n\
                // crates.io, shared, roots, 1E12, ValType::I32, e7 C12: invokes\n";
    assert_eq!(caught("private-references", "src/raft/core.rs", text), [0; 0]);
}

#[test]
fn a_lock_file_names_one_registry() {
    let text =
        format!("source = \"{REGISTRY}\"\nsource = \"registry+https://mirror.example/index\"\n");
    assert_eq!(caught("private-references", "Cargo.lock", &text), [2]);
}
