//! Prepares the program and the tests of the release for `include!`. The library and the program
//! need no edit. The tests need those below.

use std::path::Path;
use std::{env, fs};

/// A text of the release, and the text that replaces it.
type Edit = (&'static str, &'static str);

const PROGRAM_NAME: Edit = ("CARGO_BIN_EXE_foreign", "CARGO_BIN_EXE_foreign-220e376");

const BUGS: &[Edit] = &[
    PROGRAM_NAME,
    // Text for people.
    ("Replay it:", "Replay:"),
    // A campaign would save its failures in the directory of this package.
    ("\"--quiet\", \"--bug\"", "\"--quiet\", \"--no-save\", \"--bug\""),
];

const SUITE: &[Edit] = &[
    PROGRAM_NAME,
    // Text for people.
    ("LEFT OUT  without", "SKIPPED   needs"),
    ("LEFT OUT, since", "SKIPPED, since"),
    ("does not offer", "does not support"),
    // This Raft also lacks the capabilities for some of the newer scenarios.
    (
        "assert_eq!(left_out, expected);",
        "assert!(expected.iter().all(|name| left_out.contains(name)), \"{left_out:?}\");",
    ),
    // Rust has no aliases for fields, or for variants with named fields.
    ("scenario.group", "scenario.origin"),
    ("suite.left_out", "suite.unsupported"),
    ("plan.finale", "plan.final_phase"),
    (
        "parts, chance: None, skip: 0, take: None, what }",
        "classes: parts, chance: None, skip: 0, take: None, action: what }",
    ),
    ("Part::AppendReply", "Part::AppendReply.into()"),
    (
        "{ event, within: Span::secs(1), or:",
        "{ condition: event, within: Span::secs(1), on_timeout:",
    ),
    ("Step::ExpectNone", "Step::ExpectNotCommitted"),
];

fn main() {
    let out = env::var_os("OUT_DIR").expect("Cargo sets the variable");
    for (file, edits) in
        [("src/main.rs", &[][..]), ("tests/bugs.rs", BUGS), ("tests/suite.rs", SUITE)]
    {
        println!("cargo::rerun-if-changed={file}");
        let mut text = fs::read_to_string(file).unwrap_or_else(|why| panic!("{file}: {why}"));
        for (old, new) in edits {
            assert!(text.contains(old), "{file} does not contain `{old}`");
            text = text.replace(old, new);
        }
        // An included file must have no inner doc comment.
        let text = text.replace("//!", "//");
        let name = Path::new(file).file_name().expect("the path names a file");
        fs::write(Path::new(&out).join(name), text).expect("the directory is writable");
    }
}
