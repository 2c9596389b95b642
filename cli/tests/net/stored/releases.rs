//! Everything that any release has stored opens with the same content. Rings are tested in
//! `ring`, because they cannot run beside these tests.

use super::fixture::{Fixture, served, wait_until_settled};
use crate::sandbox::{Sandbox, args};
use shardlab::shardmaster::shard_of;

#[test]
fn each_cluster_serves_its_keys_and_versions_and_continues() {
    let clusters: Vec<_> = Fixture::all(".tar.gz").into_iter().filter(|it| !it.is_ring()).collect();
    assert!(clusters.len() >= 15, "{clusters:?}");
    for fixture in clusters {
        let mut sandbox = Sandbox::new("stored-cluster");
        fixture.unpack(&sandbox, "data");
        let config = sandbox.read("data/cluster.toml");
        sandbox.run_ok(&args("cluster upgrade --dir data"));
        let up = sandbox.start_cluster(&args("cluster up --dir data"), "up");
        // A cluster with a secret gets a token for its plain ports.
        let settings = |text: &str| {
            let is_kept =
                |line: &&str| !["", "[http]", "token_file = \"http-token\""].contains(line);
            Vec::from_iter(text.lines().filter(is_kept)).join("\n")
        };
        assert_eq!(settings(&sandbox.read("data/cluster.toml")), settings(&config));
        let run = |command: &str| sandbox.run_ok(&args(&format!("{command} --dir data")));
        if fixture.file("tsv").ends_with("no-groups.tsv") {
            run("cluster join 1");
        }
        assert_eq!(served(&sandbox, "data"), fixture.expected(), "{fixture:?}");
        if config.contains("g2-4") {
            assert_eq!(run("cluster members 2"), "group 2: g2-1 g2-3 g2-4\n");
        }
        if config.contains("g2-1") {
            run("cluster leave 1");
            wait_until_settled(&sandbox, "data");
            assert_eq!(served(&sandbox, "data"), fixture.expected(), "{fixture:?} after moves");
        }
        assert_eq!(run("kv cas first/1 next --version 2"), "version 3\n");
        sandbox.stop(up, "-INT");
    }
}

#[test]
fn each_backup_restores_its_keys() {
    let backups = Fixture::all(".backup");
    assert!(!backups.is_empty());
    for fixture in backups {
        let mut sandbox = Sandbox::new("stored-backup");
        let file = fixture.file("backup");
        let options = args("--replicas 1 --dir data");
        sandbox.run_ok(&[&["cluster", "restore", file.to_str().unwrap()], &options[..]].concat());
        sandbox.start_cluster(&args("cluster up --dir data"), "up");
        let scanned = sandbox.run_ok(&args("kv scan --dir data"));
        assert_eq!(scanned, without_versions(&fixture), "{fixture:?}");
    }
}

/// A backup has no versions.
fn without_versions(fixture: &Fixture) -> String {
    let expected = fixture.expected();
    let columns = expected.lines().map(|line| line.splitn(3, '\t').collect::<Vec<_>>());
    columns.map(|it| format!("{}\t{}\n", it[0], it[2])).collect()
}

#[test]
fn each_partial_backup_restores_the_keys_of_its_shards() {
    let backups = Fixture::all(".partial");
    assert!(!backups.is_empty());
    for fixture in backups {
        let mut sandbox = Sandbox::new("stored-partial");
        let file = fixture.file("partial");
        let restore = format!("cluster restore {} --replicas 1 --dir data", file.display());
        assert!(sandbox.run_err(&args(&restore)).1.contains("it lacks 2 of 6 shards"));
        sandbox.run_ok(&args(&format!("{restore} --partial")));
        sandbox.start_cluster(&args("cluster up --dir data"), "up");
        // The third of three groups was down.
        let is_saved =
            |line: &&str| shard_of(line.split('\t').next().unwrap().as_bytes(), 6).0 % 3 != 2;
        let (all, scanned) =
            (without_versions(&fixture), sandbox.run_ok(&args("kv scan --dir data")));
        assert_eq!(Vec::from_iter(scanned.lines()), Vec::from_iter(all.lines().filter(is_saved)));
    }
}
