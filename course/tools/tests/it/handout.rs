//! `course new`. A whole build of its directory takes minutes, so these tests let Cargo only
//! resolve it. The staircase compiles the skeleton.

use crate::program::{course_in, read};
use crate::staircase::solution_lines;
use std::path::Path;
use std::process::Command;
use walkdir::WalkDir;

/// Checks that the lock file is complete, and that each package is pinned or in the directory.
pub fn assert_self_contained(dir: &Path) {
    let mut cargo = Command::new("cargo");
    cargo.args(["tree", "--locked", "--offline", "--prefix=none"]).current_dir(dir);
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let (packages, dir) = (String::from_utf8(output.stdout).unwrap(), dir.canonicalize().unwrap());
    let local = Vec::from_iter(packages.lines().filter(|line| line.contains("(/")));
    assert!(local.iter().any(|line| line.starts_with("sim ")), "{packages}");
    assert!(local.iter().all(|line| line.contains(dir.to_str().unwrap())), "{packages}");
    let ours = read(course::kit::Kit::sources().unwrap().join("Cargo.lock"));
    let theirs = read(dir.join("Cargo.lock"));
    assert!(theirs.lines().filter(|it| it.starts_with("checksum")).all(|it| ours.contains(it)));
}

#[test]
fn a_course_is_self_contained_and_has_no_solution() {
    let root = tempfile::tempdir().unwrap();
    let (code, printed) = course_in(root.path(), &["new", "labs"]);
    assert_eq!(code, 0, "{printed}");
    let dir = root.path().join("labs");
    if testkit::tool::has_tool("mdbook", "mdbook") {
        assert!(!printed.contains("warning"), "{printed}");
        assert!(read(dir.join("README.md")).contains("book/html/index.html"));
        assert!(read(dir.join("book/html/parts/3a.html")).contains("VIOLATED  vote-once"));
        assert!(!read(dir.join(".gitignore")).contains("book"));
    }
    for chapter in WalkDir::new(dir.join("book/src/parts")).min_depth(1) {
        let text = read(chapter.unwrap().path());
        assert!(!text.contains("course/solution"), "{text}");
    }
    assert_self_contained(&dir);
    assert!(read(dir.join(".cargo/config.toml")).contains("madsim"));
    assert!(read(dir.join("tests/parts.rs")).contains("fn part_3b_rejoin()"));
    assert!(read(dir.join("book/src/parts/3a.md")).contains("VIOLATED  vote-once"));
    for link in read(dir.join("README.md")).split("](").skip(1) {
        assert!(dir.join(link.split(')').next().unwrap()).is_file(), "{link}");
    }
    assert_has_no_solution(&dir);
}

#[test]
fn if_mdbook_fails_students_get_the_markdown_and_the_teacher_a_warning() {
    let root = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("/usr/bin/false", root.path().join("mdbook")).unwrap();
    let path = format!("{}:{}", root.path().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_shardlab-course"));
    command.args(["course", "new", "labs"]).env("PATH", path).current_dir(&root);
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && errors.contains("only as Markdown (mdbook"), "{errors}");
    let dir = root.path().join("labs");
    assert!(dir.join("book/src/start.md").is_file() && !dir.join("book/html").exists());
    let readme = read(dir.join("README.md"));
    assert!(!readme.contains("book/html") && !readme.contains('@'), "{readme}");
}

/// Searches each file for the reference solution and for the answers of the book.
pub fn assert_has_no_solution(dir: &Path) {
    let mut secret = solution_lines();
    let answers = Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/answers");
    for file in std::fs::read_dir(answers).unwrap().map(|entry| entry.unwrap().path()) {
        if file.is_file() {
            secret.extend(read(file).lines().map(|line| line.trim().to_owned()));
        }
    }
    for entry in WalkDir::new(dir).into_iter().map(Result::unwrap) {
        let name = entry.path().strip_prefix(dir).unwrap();
        assert!(!["answers", "bugs"].iter().any(|it| name.ends_with(it)), "{name:?}");
        if entry.file_type().is_file() {
            // The simulator shares a few idioms with any solution, but never three lines in a row.
            let text = String::from_utf8_lossy(&std::fs::read(entry.path()).unwrap()).into_owned();
            let lines = Vec::from_iter(text.lines().map(str::trim).filter(|it| it.len() >= 30));
            let copy = lines.windows(3).find(|lines| lines.iter().all(|it| secret.contains(*it)));
            assert_eq!(copy, None, "{name:?}");
            let repository = env!("CARGO_PKG_REPOSITORY");
            assert!(repository.is_empty() || !text.contains(repository), "{name:?}");
        }
    }
}

#[test]
fn parts_that_the_assigned_ones_need_are_solved_with_a_warning() {
    let root = tempfile::tempdir().unwrap();
    let (code, printed) = course_in(root.path(), &["new", ".", "--labs", "3b"]);
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("warning: students get the solution of 3A, because"), "{printed}");
    let raft = read(root.path().join("solution/src/raft.rs"));
    assert!(!raft.contains("TODO(3A)") && raft.contains("TODO(3B)") && raft.contains("TODO(3C)"));
    assert!(!raft.contains(".bug("));
    assert!(read(root.path().join("solution/src/kvsrv.rs")).contains("TODO(2)"));
    assert!(!read(root.path().join("tests/parts.rs")).contains("3a-"));
}

#[test]
fn a_bad_request_gets_one_line_and_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("README.md"), "mine").unwrap();
    let cases = [
        (["new", ".", "--labs", "3"], "is not empty"),
        (["new", "labs", "--labs", "7"], "there is no lab or part `7`"),
        (["new", "labs", "--labs", "3A,3C"], "assign 3B too"),
    ];
    for (arguments, problem) in cases {
        let (code, printed) = course_in(root.path(), &arguments);
        assert!(
            code == 2 && printed.lines().count() == 1 && printed.contains(problem),
            "{printed}"
        );
    }
    assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 1);
    assert_eq!(read(root.path().join("README.md")), "mine");
}
