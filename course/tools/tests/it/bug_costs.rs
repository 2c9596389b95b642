//! `course bugs`, for a few bugs. The tests of the tester check that every bug is detected.

use crate::program::{course_in, read};

#[test]
fn the_table_tells_a_hidden_bug_from_an_obvious_one() {
    let dir = tempfile::tempdir().unwrap();
    let bugs = "vote-sent-before-saved,heartbeat-keeps-timer";
    let (code, printed) = course_in(dir.path(), &["bugs", "--bugs", bugs, "--out", "page.md"]);
    assert_eq!(code, 0, "{printed}");
    let page = read(dir.path().join("page.md"));
    let row = |bug| page.lines().find(|line| line.contains(bug)).unwrap();
    assert!(row("vote-sent-before-saved").contains("| 0 % (0/20) | 100 % | 20 of 20 |"), "{page}");
    assert!(row("heartbeat-keeps-timer").contains("| 0 of 20 |"), "{page}");
    assert!(page.contains("2 of 2 bugs lose points") && page.contains("its limits"), "{page}");
}
