//! The text that each kind of marker leaves behind, and the errors for malformed markers.

use course::skeleton::{SolutionFiles, cut, cut_files, without_bugs};

const MARKED: &str = r#"struct Server {
    term: u64,

    //~ begin 3B silent "Add fields."
    next: u64,
    //~ end
}

//~ bug
/// Only for the bug.
fn helper() {
    first();

    second();
}

fn vote(io: &Io) -> bool {
    //~ begin 3A "Vote."
    let is_free = free();
    //~ bug
    let is_free =
        is_free || io.bug("votes-twice");
    if is_free {
        //~ begin 3C if-tested(io) "Save."
        save();
        //~ end
    }
    is_free
    //~ end
}
"#;

#[test]
fn a_cut_replaces_this_part_and_later_ones() {
    let fields = "struct Server {\n    term: u64,\n\n    // TODO(3B): Add fields.\n}\n\n";
    let vote = "fn vote(io: &Io) -> bool {\n";
    let unwritten = "    // TODO(3A): Vote.\n    shardlab_labs::unfinished!(\"3A\")\n}\n";
    assert_eq!(cut(MARKED, "3A").unwrap().text, [fields, vote, unwritten].concat());
    let written = "    let is_free = free();\n    if is_free {\n        // TODO(3C): \
                   Save.\n        shardlab_labs::unfinished!(\"3C\", io);\n    }\n    is_free\n}\n";
    assert_eq!(cut(MARKED, "3B").unwrap().text, [fields, vote, written].concat());
}

#[test]
fn without_its_bugs_the_solution_has_no_trace_of_them() {
    let expected = "struct Server {\n    term: u64,\n\n    next: u64,\n}\n\n\
                    fn vote(io: &Io) -> bool {\n    let is_free = free();\n    \
                    if is_free {\n        save();\n    }\n    is_free\n}\n";
    assert_eq!(without_bugs(MARKED).unwrap(), expected);
}

#[test]
fn a_removal_leaves_no_blank_line_at_the_ends_of_a_block() {
    let text = "mod a {\n    //~ bug\n    use x;\n\n    use y;\n\n    //~ bug\n    use z;\n}\n";
    assert_eq!(without_bugs(text).unwrap(), "mod a {\n    use y;\n}\n");
}

#[test]
fn restoring_gives_the_same_bytes_for_any_line_ending() {
    for text in [MARKED, &MARKED.replace('\n', "\r\n"), MARKED.trim_end(), "a;\n\n//~ bug\nb;"] {
        for part in ["3A", "3B", "3C", "4A"] {
            assert_eq!(cut(text, part).unwrap().restore(), text);
        }
    }
}

#[test]
fn a_malformed_marker_is_reported_with_its_file_and_line() {
    let cases = [
        ("//~ begin 3A \"open\"\n", "this region has no `//~ end`"),
        ("//~ end\n", "has no `//~ begin`"),
        ("//~ begn 3A \"typo\"\n", "unknown marker"),
        ("//~ begin 3A\n//~ end\n", "write `//~ begin"),
        ("//~ begin 3a \"lower case\"\n//~ end\n", "write `//~ begin"),
        ("//~ begin 3A quiet \"unknown option\"\n//~ end\n", "write `//~ begin"),
        ("code(); //~ bug\n", "on its own line"),
        ("//~ bug\n", "needs a whole statement"),
        ("    //~ bug\n}\n", "needs a whole statement"),
        ("//~ bug\n//~ end\ncode();\n", "needs a whole statement"),
    ];
    for (text, problem) in cases {
        let files = SolutionFiles::from([("a.rs".to_owned(), format!("first();\n{text}"))]);
        let error = cut_files(&files, |_| true).unwrap_err();
        assert!(error.starts_with("a.rs:2: ") && error.contains(problem), "{text}: {error}");
    }
}
