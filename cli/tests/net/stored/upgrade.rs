//! `cluster upgrade` as an operator uses it, also with missing, damaged and mixed directories.

use super::fixture::{FIRST, Fixture, SECOND, files, stored};
use crate::sandbox::{Sandbox, args};
use std::fs::{self, File};
use std::path::Path;

const UPGRADE: &str = "cluster upgrade --dir data";

/// The upgrade must fail, also as a dry run, and leave all files as they are.
fn assert_refused(sandbox: &Sandbox, expected: &str) {
    let before = files(&sandbox.root.join("data"));
    for command in [UPGRADE, "cluster upgrade --dry-run --dir data"] {
        let (code, error) = sandbox.run_err(&args(command));
        assert!(code == 1 && error.contains(expected), "{error}");
        assert!(!error.contains("cluster replace"), "{error}");
    }
    assert!(files(&sandbox.root.join("data")) == before);
}

fn damage(disk: &Path, prefix: &str) {
    let mut names = fs::read_dir(disk).unwrap().map(|file| file.unwrap().file_name());
    let file = disk.join(names.find(|it| it.to_str().unwrap().starts_with(prefix)).unwrap());
    let mut content = fs::read(&file).unwrap();
    content[90] ^= 1;
    fs::write(file, content).unwrap();
}

#[test]
fn commands_name_the_upgrade_and_change_nothing() {
    let sandbox = Sandbox::new("upgrade-named");
    let dir = Fixture::of(FIRST, "memory").unpack(&sandbox, "data");
    // This node would start with an empty directory.
    fs::remove_dir_all(dir.join("m1")).unwrap();
    let before = files(&dir);
    let id = sandbox.read("data/cluster.toml").lines().next().unwrap().replace("cluster = ", "");
    for command in [
        "cluster up --http --dir data",
        "cluster restart m1 --dir data",
        "cluster status --dir data",
        "kv get first/1 --dir data",
        "node start --config data/cluster.toml --name g1-1",
        &format!("node start --cluster {id} --dir data/m2 --name m2 --node m2=127.0.0.1:1"),
        "inspect data/g1-1",
    ] {
        let (code, error) = sandbox.run_err(&args(command));
        assert!(code == 1 && error.contains("`shardlab cluster upgrade --dir data`"), "{error}");
        assert!(!error.contains("replace"), "{error}");
    }
    let found = sandbox.run_ok(&args("cluster upgrade --dry-run --dir data"));
    assert!(
        found.contains("has format 1: 73 keys") && found.contains("m1 is not needed"),
        "{found}"
    );
    assert!(files(&dir) == before && !dir.join("m1").exists());
}

#[test]
fn the_old_files_stay_and_a_second_upgrade_changes_nothing() {
    let sandbox = Sandbox::new("upgrade-twice");
    let fixture = Fixture::of(FIRST, "moving");
    let dir = fixture.unpack(&sandbox, "data");
    let old = files(&dir);
    let report = sandbox.run_ok(&args(UPGRADE));
    for moving in ["shard 0 was moving: group 1 has", "shard 2 was moving: group 3 has"] {
        assert!(report.contains(moving), "{report}");
    }
    let new = files(&dir);
    for (path, content) in old {
        let path = path.to_str().unwrap();
        let kept = path.replace("/owner", "/owner.format-1").replace("/disk", "/disk.format-1");
        assert!(new[Path::new(&kept)] == content, "{path}");
    }
    assert_eq!(sandbox.read("data/cluster.toml.format-1"), sandbox.read("data/cluster.toml"));
    assert!(sandbox.run_ok(&args(UPGRADE)).contains("nothing to convert"));
    assert!(files(&dir) == new);
    assert_eq!(stored(&dir), fixture.expected());
}

#[test]
fn a_minority_can_be_behind_missing_or_damaged_but_no_majority() {
    let sandbox = Sandbox::new("upgrade-minority");
    let fixture = Fixture::of(FIRST, "memory");
    let prepare = || {
        let dir = fixture.unpack(&sandbox, "data");
        // g1-1 lacks the last writes.
        damage(&dir.join("g1-2/disk"), "snap-");
        fs::remove_dir_all(dir.join("g2-1")).unwrap();
        fs::write(dir.join("m1/owner"), "?").unwrap();
        dir
    };
    let dir = prepare();
    let report = sandbox.run_ok(&args(UPGRADE));
    assert!(report.contains("group 1: g1-3 has the most up-to-date log"), "{report}");
    assert_eq!(report.matches("is not needed").count(), 3, "{report}");
    assert_eq!(stored(&dir), fixture.expected());

    damage(&prepare().join("g1-3/disk"), "log-");
    assert_refused(&sandbox, "cannot read a majority of the servers (group 1)");
    fs::remove_dir_all(prepare().join("m2/disk")).unwrap();
    assert_refused(&sandbox, "cannot read a majority of the servers (controller)");
}

#[test]
fn running_foreign_and_mixed_directories_are_refused() {
    let sandbox = Sandbox::new("upgrade-refused");
    let prepare = || Fixture::of(FIRST, "memory").unpack(&sandbox, "data");
    let pid = prepare().join("g2-3/pid");
    fs::write(&pid, "4711\n").unwrap();
    let running = File::open(pid).unwrap();
    running.lock().unwrap();
    assert_refused(&sandbox, "g2-3 is running as process 4711");

    let dir = prepare();
    fs::copy(dir.join("g1-1/owner"), dir.join("g1-2/owner")).unwrap();
    assert_refused(&sandbox, "the directory of g1-2, was created with node g1-1");

    let dir = prepare();
    let owner = sandbox.read("data/m2/owner").replace("format = 1", "format = 2");
    fs::write(dir.join("m2/owner"), owner).unwrap();
    assert_refused(&sandbox, "has created `data/m2`: move `data/m2` aside");

    let dir = prepare();
    sandbox.run_ok(&args(UPGRADE));
    for name in ["owner", "disk"] {
        fs::rename(dir.join("m3").join(name), dir.join(name)).unwrap();
    }
    let (_, error) = sandbox.run_err(&args("node start --config data/cluster.toml --name m3"));
    assert!(error.contains("only the files from before its upgrade"), "{error}");
    for name in ["m3/owner", "m3/disk"] {
        fs::rename(dir.join(name).with_extension("format-1"), dir.join(name)).unwrap();
    }
    assert_refused(&sandbox, "`data/m3` has format 1: move `data/m3` aside");

    let dir = prepare();
    let config = sandbox.read("data/cluster.toml");
    let without_new = config.split("\n\n").filter(|table| !table.contains("g2-4"));
    fs::write(dir.join("cluster.toml"), without_new.collect::<Vec<_>>().join("\n\n")).unwrap();
    assert_refused(&sandbox, "the node with id 204 is a member");

    let (code, error) = sandbox.run_err(&args("cluster upgrade --dir elsewhere"));
    assert!(code == 2 && error.contains("there is no `elsewhere/cluster.toml`"), "{error}");
}

#[test]
fn gathered_directories_count_instead_of_those_on_the_machines() {
    let sandbox = Sandbox::new("upgrade-gathered");
    let fixture = Fixture::of(FIRST, "memory");
    let dir = fixture.unpack(&sandbox, "data");
    let elsewhere = sandbox.root.join("on-each-machine");
    let with_dir = format!("dir = \"{}\"\naddress = ", elsewhere.display());
    let config = sandbox.read("data/cluster.toml").replace("address = ", &with_dir);
    // The keys of format 1.
    let config = config.replace("name = \"g1-1\"", "name = \"g1-1\"\npart = \"group 1\"");
    fs::write(dir.join("cluster.toml"), format!("me = \"m1\"\n{config}")).unwrap();
    fs::remove_dir_all(dir.join("g2-3")).unwrap();
    let report = sandbox.run_ok(&args(UPGRADE));
    assert!(report.contains("copy each gathered directory back"), "{report}");
    assert!(!elsewhere.exists());
    assert_eq!(stored(&dir), fixture.expected());
}

#[test]
fn a_copy_counts_only_if_it_equals_the_stopped_original() {
    let sandbox = Sandbox::new("upgrade-copies");
    let fixture = Fixture::of(FIRST, "no-groups");
    let (dir, moved) = (fixture.unpack(&sandbox, "data"), fixture.unpack(&sandbox, "moved"));
    let config = sandbox.read("data/cluster.toml");
    let config = config.replace("\"g1-1\"", "\"g1-1\"\ndir = \"../moved/g1-1\"");
    fs::write(dir.join("cluster.toml"), config).unwrap();
    fs::write(moved.join("g1-1/pid"), "4711\n").unwrap();
    let running = File::open(moved.join("g1-1/pid")).unwrap();
    running.lock().unwrap();
    assert_refused(&sandbox, "g1-1 is running");
    running.unlock().unwrap();
    fs::write(moved.join("g1-1/disk/BOOTS"), "2\n").unwrap();
    assert_refused(&sandbox, "`data/g1-1` has other files of this node");
    fs::write(dir.join("g1-1/disk/BOOTS"), "2\n").unwrap();
    sandbox.run_ok(&args(UPGRADE));
    assert_refused(&sandbox, "copy the converted directories back");
}

#[test]
fn a_rewritten_configuration_gets_no_key_that_its_release_refuses() {
    let sandbox = Sandbox::new("upgrade-config");
    let file = Fixture::of(SECOND, "memory").unpack(&sandbox, "data").join("cluster.toml");
    let before = sandbox.read("data/cluster.toml");
    let config = server::ClusterConfig::load(&file).unwrap();
    config.save(&file).unwrap();
    assert_eq!(sandbox.read("data/cluster.toml"), before);
    for _ in 0..2 {
        config.save(&file.with_file_name("new.toml")).unwrap();
        assert!(sandbox.read("data/new.toml").contains("\nformat = 2\n"));
    }
}
