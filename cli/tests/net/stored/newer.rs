//! The files of a newer release are refused with a line that says so, and stay unchanged.

use super::fixture::{Fixture, SECOND, files};
use crate::sandbox::{Sandbox, args};
use std::fs;

fn assert_refused(sandbox: &Sandbox, format: u32, commands: &[&str]) {
    let before = files(&sandbox.root);
    for command in commands {
        let (_, error) = sandbox.run_err(&args(command));
        assert!(
            error.contains(&format!("format {format} of a newer release")),
            "{command}: {error}"
        );
        assert!(!error.contains("replace") && !error.contains("damaged"), "{command}: {error}");
    }
    assert!(files(&sandbox.root) == before);
}

/// Gives a TOML file a newer format, with a key that this release does not know.
fn make_newer(sandbox: &Sandbox, file: &str, format: u32) {
    let text = sandbox.read(file).replace("format = 2\n", "");
    fs::write(sandbox.root.join(file), format!("future = true\nformat = {format}\n{text}"))
        .unwrap();
}

#[test]
fn a_newer_cluster_is_refused() {
    let sandbox = Sandbox::new("newer-cluster");
    let commands = [
        "cluster up --dir data",
        "cluster upgrade --dir data",
        "kv get k --dir data",
        "node start --config data/cluster.toml --name g1-1",
        "inspect data/g1-1",
    ];
    for (file, format, commands) in
        [("data/cluster.toml", 3, &commands[..4]), ("data/g1-1/owner", 5, &commands)]
    {
        Fixture::of(SECOND, "no-groups").unpack(&sandbox, "data");
        make_newer(&sandbox, file, format);
        assert_refused(&sandbox, format, commands);
    }
}

#[test]
fn a_newer_ring_is_refused() {
    let sandbox = Sandbox::new("newer-ring");
    for (file, format) in [("ring/ring.toml", 3), ("ring/S1/format", 4)] {
        Fixture::of(SECOND, "ring").unpack(&sandbox, "ring");
        make_newer(&sandbox, file, format);
        assert_refused(&sandbox, format, &["ring run S1 --dir ring"]);
    }
}

#[test]
fn a_newer_backup_is_refused() {
    let sandbox = Sandbox::new("newer-backup");
    let mut backup = Vec::new();
    // Part 0 is a header.
    labgob::frame::append(&mut backup, &labgob::encode(&(0, 0, "shardlab backup 5")).unwrap());
    fs::write(sandbox.root.join("backup"), backup).unwrap();
    assert_refused(&sandbox, 5, &["cluster restore backup --dir data"]);
}
