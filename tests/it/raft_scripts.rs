//! Scripts that drive Raft, and the traces that they must produce.
//!
//! Each `tests/scripts/*.txt` is an example to read in class, such as Figure 8 of the paper, a
//! split vote, or a snapshot that conflicts with a log. [`script`] plays it on the pure cores,
//! message by message. The test compares the trace with the golden file next to the script.
//! `INSTA_UPDATE=always` writes new golden files. Check them against the paper before you commit
//! them.

use crate::script;
use insta::Settings;
#[cfg(feature = "zoo")]
use shardlab::raft::Bug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

fn directory() -> PathBuf {
    // In the copy without planted bugs, the manifest is at the root.
    let package = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().map(|dir| dir.join("tests/scripts")).find(|dir| dir.is_dir()).unwrap()
}

/// The names of the files with this extension, sorted.
fn names(extension: &str) -> Vec<String> {
    let files = std::fs::read_dir(directory()).expect("the directory of the scripts exists");
    let names = files.map(|file| {
        let file = file.expect("the directory is readable");
        file.file_name().into_string().expect("the names are UTF-8")
    });
    let strip = |name: String| name.strip_suffix(extension).map(str::to_string);
    let mut names: Vec<String> = names.filter_map(strip).collect();
    names.sort();
    names
}

fn text(name: &str) -> String {
    std::fs::read_to_string(directory().join(format!("{name}.txt")))
        .expect("the script is readable")
}

fn trace(name: &str) -> String {
    script::run(&text(name), |_| {}).unwrap_or_else(|why| panic!("script {name} failed: {why}"))
}

#[test]
fn every_script_produces_its_golden_trace() {
    let mut settings = Settings::clone_current();
    settings.set_snapshot_path(directory());
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    let differs = |name: &String| {
        let compare = || settings.bind(|| insta::assert_snapshot!(name.as_str(), trace(name)));
        catch_unwind(AssertUnwindSafe(compare)).is_err()
    };
    let different: Vec<String> = names(".txt").into_iter().filter(differs).collect();
    assert!(different.is_empty(), "the traces of these scripts have changed: {different:?}");
}

/// Scripts, a bug that each script detects, and a line that only the trace with the bug contains.
/// This proves that these scripts can fail.
#[cfg(feature = "zoo")]
const SPOILED: &[(&str, Bug, &str)] = &[
    ("append-reordered", Bug::AeTruncatesAlways, "S2  truncates its log from 2"),
    ("append-reordered", Bug::MatchFromCurrentLog, "S1  applies 1@1 a 2@1 b 3@1 c"),
    (
        "conflict-back-up",
        Bug::BacktrackStuck,
        "S2  follower       term 7, vote S1  log 4 5 5  commit 0  durable 3",
    ),
    ("figure-7", Bug::MatchGuessOnElection, "S3  notices that S3 has lost entries 5 to 10"),
    ("figure-8", Bug::CommitOldTerm, "!! S5 applies 2@3, but S1 has applied 2@2"),
    ("figure-8-own-term", Bug::VoteIgnoresLog, "!! S2 applies 2@3, but S1 has applied 2@2"),
    ("membership-correction", Bug::ChangeBeforeTermCommit, "!! S"),
    ("persist-ack", Bug::AckBeforeDurable, "!! S2 applies 1@2, but S1 has applied 1@1"),
    ("persist-candidate", Bug::SelfVoteNotDurable, "!! both S1 and S2 lead term 1"),
    (
        "persist-leader",
        Bug::LeaderCountsUndurableSelf,
        "S1  leader         term 1, vote S1  log 1  commit 1  durable 0",
    ),
    ("persist-vote", Bug::VoteNotDurable, "!! both S1 and S2 lead term 1"),
    (
        "read-index-late-answer",
        Bug::StaleRoundConfirmsReads,
        "!! S1 reads at 2, but entry 4 was already applied",
    ),
    ("snapshot-chunks", Bug::SnapshotNeverSentWhenIdle, "no such message is in flight"),
    (
        "snapshot-conflict",
        Bug::BoundaryTermWrong,
        "S1 -> S3  append term 4, after 3@0: no entries, commit 4",
    ),
    (
        "snapshot-conflict",
        Bug::InstallKeepsConflict,
        "S3  installs snapshot 3@3 and keeps the entries after it",
    ),
    (
        "snapshot-conflict",
        Bug::StaleInstallRollsBack,
        "S3  installs snapshot 3@3 and keeps the entries after it",
    ),
    ("split-vote", Bug::ElectionQuorumEven, "!! both S1 and S4 lead term 1"),
    ("vote-denied", Bug::VoteIndexBeforeTerm, "S3  becomes leader"),
    (
        "vote-denied",
        Bug::VoteRejectsIfEitherGreater,
        "S3  denies S1 a vote for term 4: the candidate's log is behind",
    ),
    ("vote-denied-shorter", Bug::VoteIgnoresLog, "S2  becomes leader"),
];

#[cfg(feature = "zoo")]
#[test]
fn each_listed_script_detects_its_bug() {
    let mut undetected = Vec::new();
    for (name, bug, line) in SPOILED {
        assert!(!trace(name).contains(line), "{name} contains {line:?} without {}", bug.name());
        let plant = |config: &mut shardlab::raft::Config| config.bug = Some(*bug);
        let spoiled = script::run(&text(name), plant).unwrap_or_else(|trace| trace);
        if !spoiled.contains(line) {
            undetected.push(format!("{name} with {} lacks {line:?}:\n{spoiled}", bug.name()));
        }
    }
    assert!(undetected.is_empty(), "{}", undetected.join("\n"));
}

/// `insta` fails for a script without a golden file.
#[test]
fn every_golden_file_belongs_to_a_script() {
    let scripts = names(".txt");
    let is_orphan = |name: &String| !scripts.contains(name);
    let orphans: Vec<String> = names(".snap").into_iter().filter(is_orphan).collect();
    assert!(orphans.is_empty(), "these golden files have no script: {orphans:?}");
}
