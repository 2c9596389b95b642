//! Everything that any release has stored opens with the same content. Rings are tested in
//! `ring`, because they cannot run beside these tests.

use super::fixture::{Fixture, served, wait_until_settled};
use crate::sandbox::{Sandbox, args};

#[test]
fn each_cluster_serves_its_keys_and_versions_and_continues() {
    let clusters: Vec<_> = Fixture::all(".tar.gz").into_iter().filter(|it| !it.is_ring()).collect();
    assert!(clusters.len() >= 7, "{clusters:?}");
    for fixture in clusters {
        let mut sandbox = Sandbox::new("compat-cluster");
        fixture.unpack(&sandbox, "data");
        let config = sandbox.read("data/cluster.toml");
        sandbox.run_ok(&args("cluster upgrade --dir data"));
        let up = sandbox.start_cluster(&args("cluster up --dir data"), "up");
        assert_eq!(sandbox.read("data/cluster.toml"), config);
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
        let mut sandbox = Sandbox::new("compat-backup");
        let file = fixture.file("backup");
        let options = args("--replicas 1 --dir data");
        sandbox.run_ok(&[&["cluster", "restore", file.to_str().unwrap()], &options[..]].concat());
        sandbox.start_cluster(&args("cluster up --dir data"), "up");
        // A backup has no versions.
        let expected = fixture.expected();
        let columns = expected.lines().map(|line| line.splitn(3, '\t').collect::<Vec<_>>());
        let expected: String = columns.map(|it| format!("{}\t{}\n", it[0], it[2])).collect();
        assert_eq!(sandbox.run_ok(&args("kv scan --dir data")), expected, "{fixture:?}");
    }
}
