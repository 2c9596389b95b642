//! Reads places in source code, and tells those of the program under test from the others.

/// The directories of Go's standard library in which a program may panic.
const GO_PACKAGES: &str = "bufio bytes container context crypto encoding fmt internal io log maps \
    math net os reflect runtime slices sort strconv strings sync syscall time";

/// Whether a file belongs to the laboratory or to a standard library.
pub(crate) fn is_foreign(file: &str) -> bool {
    let ours = [
        "labrpc/src/",
        "sim/runner/src/",
        "course/labs/src/",
        "course/tester/src/",
        "sim/streams/src/",
        "tokio/src/logs.rs",
        "tokio/src/nodes.rs",
        "tokio/src/os/",
        "tokio/src/process/",
        "tokio/src/system.rs",
        "tokio/src/client.rs",
    ];
    let is_of_go = |(package, _)| GO_PACKAGES.split_whitespace().any(|it| it == package);
    ours.iter().any(|it| file.contains(it))
        || file.starts_with("/rustc/")
        || file.contains(".go") && file.split_once('/').is_some_and(is_of_go)
}

/// Reads `FILE:LINE` and `FILE:LINE:COLUMN`.
pub(crate) fn split(place: &str) -> Option<(&str, usize)> {
    let end = [".rs:", ".go:"].iter().find_map(|it| place.find(it))? + 3;
    let digits = place[end + 1..].split(|letter: char| !letter.is_ascii_digit()).next()?;
    Some((&place[..end], digits.parse().ok()?))
}

/// The first place in Rust or Go code that a text names, unless it is foreign. A path begins a
/// line, or follows a parenthesis or the word `at`.
pub(crate) fn first_place(text: &str) -> Option<(&str, usize)> {
    let parts = text.split(['\n', '(']).flat_map(|part| part.split(" at "));
    let places = parts.filter_map(|part| split(part.trim_start().trim_start_matches("at ")));
    places.into_iter().find(|(file, _)| !is_foreign(file))
}

#[test]
fn a_place_is_found_in_a_panic_a_stack_and_a_note() {
    for (text, place) in [
        ("S1 panicked: at most 3 (at src/a b.rs:7:9)", Some(("src/a b.rs", 7))),
        ("S1 panicked\n  runtime/x.go:1  panic\n  my labs/r.go:12  f", Some(("my labs/r.go", 12))),
        ("S1 panicked\n  time/tick.go:59  time.Stop\n  ./r.go:3  f", Some(("./r.go", 3))),
        ("waits here:\n  chan send in applier (./raft.go:160)", Some(("./raft.go", 160))),
        ("they send at a/r.go:5 and at a/r.go:6", Some(("a/r.go", 5))),
        ("S1 halts (at labrpc/src/sim/env.rs:198:5)", None),
        ("S1 commits #4 at 3.5s", None),
    ] {
        assert_eq!(first_place(text), place, "{text}");
    }
}
