//! The disk engine on real nodes: restarts, conversion, scrubbing, repair, backups.

use crate::sandbox::{Sandbox, args, wait_until};
use serde_json::Value;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;

fn run(sandbox: &Sandbox, command: &str) -> String {
    sandbox.run_ok(&args(command))
}

/// Writes 300 keys of 1,000 bytes each.
fn load(sandbox: &Sandbox) {
    let load = "--keys 300 --value-size 1000 --clients 8 --warm-up 0s --for 200ms";
    run(sandbox, &format!("bench --dir data {load}"));
}

fn find_file(sandbox: &Sandbox, node: &str, prefix: &str) -> PathBuf {
    let files = fs::read_dir(sandbox.root.join(format!("data/{node}/disk"))).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    paths
        .filter(|path| path.file_name().unwrap().to_str().unwrap().starts_with(prefix))
        .max()
        .unwrap()
}

/// Waits until the files of a node contain exactly these keys and values.
fn wait_until_stored(sandbox: &Sandbox, node: &str, scanned: &str) {
    wait_until("the node has all keys", || {
        let found = sandbox.run(&args(&format!("inspect data/{node} --keys")));
        (found.status.success() && found.stdout == scanned.as_bytes()).then_some(())
    });
}

#[test]
fn a_node_converts_its_files_and_repairs_its_engine_and_its_log_from_its_group() {
    let mut sandbox = Sandbox::new("engine");
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --dir data"), "up");
    load(&sandbox);
    let scanned = run(&sandbox, "kv scan --dir data");
    assert_eq!(scanned.lines().count(), 300);
    // A backup causes a checkpoint at the server that it reads from.
    run(&sandbox, "cluster backup backup --dir data");
    let mut nodes = ["g1-1", "g1-2", "g1-3"];
    let scrub =
        |sandbox: &Sandbox, node: &str| run(sandbox, &format!("node scrub {node} --dir data"));
    let with_snapshot = wait_until("a node has a snapshot", || {
        nodes.iter().position(|node| scrub(&sandbox, node).contains("snap-"))
    });
    nodes.rotate_left(with_snapshot);
    let [first, second, third] = nodes;
    sandbox.stop(up, "-INT");

    sandbox.start_cluster(&args("cluster up --memory 64MiB --dir data"), "on-disk");
    assert_eq!(run(&sandbox, "kv scan --dir data"), scanned);
    assert!(scrub(&sandbox, first).contains("state-"));
    let status: Value =
        serde_json::from_str(&run(&sandbox, &format!("cluster status {first} --json --dir data")))
            .unwrap();
    assert!(status.to_string().contains("\"misses\":"), "{status}");

    // Damages every block of records, but not the header.
    let file = find_file(&sandbox, first, "state-");
    let mut content = fs::read(&file).unwrap();
    content.iter_mut().skip(2 << 12).step_by(1 << 12).for_each(|byte| *byte ^= 1);
    fs::write(&file, content).unwrap();
    let (code, error) = sandbox.run_err(&args(&format!("node scrub {first} --dir data")));
    assert!(code == 1 && error.contains("wrong checksum; restart the node"), "{error}");
    run(&sandbox, &format!("cluster restart {first} --dir data"));
    assert!(sandbox.read(&format!("data/{first}/log")).contains("has repaired its state"));
    assert!(scrub(&sandbox, first).starts_with(&format!("{first} is intact")));
    wait_until_stored(&sandbox, first, &scanned);

    let file = find_file(&sandbox, second, "log-");
    OpenOptions::new().write(true).open(file).unwrap().write_all(b"damage").unwrap();
    let (code, error) = sandbox.run_err(&args(&format!("node scrub {second} --dir data")));
    assert!(code == 1 && error.contains("`log-") && error.contains("restart the node"), "{error}");
    run(&sandbox, &format!("cluster restart {second} --dir data"));
    assert!(sandbox.read(&format!("data/{second}/log")).contains("has LOST its log"));
    wait_until_stored(&sandbox, second, &scanned);
    // The two repaired servers are a majority.
    run(&sandbox, &format!("cluster stop {third} --dir data"));
    run(&sandbox, "kv put after repair --dir data");
}

#[test]
fn a_backup_restores_to_a_new_cluster_and_a_damaged_one_to_nothing() {
    let mut sandbox = Sandbox::new("backup");
    let up = "cluster up --engine disk --replicas 1 --shards 4 --dir data";
    let up = sandbox.start_cluster(&args(up), "up");
    load(&sandbox);
    run(&sandbox, "kv put lease held --ttl 1h --dir data");
    let scanned = run(&sandbox, "kv scan --dir data");
    // Shards move while they are saved.
    let leaving = sandbox.spawn(&args("cluster leave 1 --dir data"), "leave");
    assert!(run(&sandbox, "cluster backup backup --dir data").starts_with("saved 301 keys"));
    sandbox.wait(leaving);
    run(&sandbox, "kv put later 1 --dir data");
    sandbox.stop(up, "-INT");

    let backup = fs::read(sandbox.root.join("backup")).unwrap();
    let mut flipped = backup.clone();
    flipped[backup.len() / 2] ^= 1;
    for damaged in [&flipped, &backup[..backup.len() - 1], &[&backup[..], b"x"].concat(), b""] {
        fs::write(sandbox.root.join("damaged"), damaged).unwrap();
        let (code, error) = sandbox.run_err(&args("cluster restore damaged --dir new"));
        assert!(code == 1 && error.contains("is corrupt or is not a backup"), "{error}");
        assert!(!sandbox.root.join("new").exists());
    }
    let (code, error) = sandbox.run_err(&args("cluster restore backup --dir data"));
    assert!(code == 2 && error.contains("already contains a cluster"), "{error}");

    let restored = run(&sandbox, "cluster restore backup --dir new --replicas 1 --shards 3");
    assert!(restored.starts_with("restored 301 keys"), "{restored}");
    sandbox.start_cluster(&args("cluster up --dir new"), "new-up");
    assert_eq!(run(&sandbox, "kv scan --dir new"), scanned);
    let id =
        |dir: &str| sandbox.read(&format!("{dir}/cluster.toml")).lines().next().map(String::from);
    assert_ne!(id("data"), id("new"));
}

#[test]
fn memory_cannot_be_limited_with_the_memory_engine() {
    let sandbox = Sandbox::new("memory-limit");
    for (options, expected) in
        [("--engine memory --memory 1GB", "use the engine `disk`"), ("--memory 1MB", "at least")]
    {
        let (code, error) = sandbox.run_err(&args(&format!("cluster up --dir data {options}")));
        assert!(code == 2 && error.contains(expected), "{error}");
    }
}

/// With a heap for each thread, a busy node outgrows its budget. Only the system's allocator uses
/// the mapping `[heap]`.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn a_node_with_a_budget_keeps_its_data_in_one_heap() {
    let mut sandbox = Sandbox::new("one-heap");
    sandbox.start_cluster(&args("cluster up --groups 1 --memory 64MiB --dir data"), "up");
    load(&sandbox);
    let status: Value =
        serde_json::from_str(&run(&sandbox, "cluster status g1-leader --json --dir data")).unwrap();
    let pid = &status["nodes"][0]["status"]["pid"];
    let mappings = fs::read_to_string(format!("/proc/{pid}/smaps")).unwrap();
    let mut heap = mappings.lines().skip_while(|line| !line.ends_with("[heap]"));
    let resident = heap.find_map(|line| line.strip_prefix("Rss:")?.strip_suffix("kB"));
    let kilobytes: u64 = resident.map_or(0, |size| size.trim().parse().unwrap());
    // The log, the write buffer and the changes for watchers each have the 300 kB of values.
    assert!(kilobytes > 900, "the heap has only {kilobytes} kB");
}

#[cfg(target_os = "linux")]
#[test]
fn a_node_that_switches_to_the_disk_engine_does_not_load_its_snapshot() {
    let mut sandbox = Sandbox::new("convert-large");
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    let load = "--value-size 100000 --clients 4 --rate 10 --warm-up 0s --for 100ms";
    run(&sandbox, &format!("bench --dir data --keys 1500 {load}"));
    let size = |prefix: &str| {
        let files = fs::read_dir(sandbox.root.join("data/g1-1/disk")).unwrap().flatten();
        let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
        files.filter_map(|file| file.metadata().ok()).map(|it| it.len() >> 20).sum::<u64>()
    };
    // A node does read its whole log, and a backup makes it take a snapshot.
    run(&sandbox, "cluster backup saved --dir data");
    wait_until("a snapshot has replaced most of the log", || {
        (size("snap-") > 130 && size("log-") < 30).then_some(())
    });
    sandbox.stop(up, "-TERM");
    sandbox.start_cluster(&args("cluster up --memory 64MiB --dir data"), "up");
    let kilobytes = sandbox.memory_bytes("g1-1", "VmHWM") >> 10;
    assert!(kilobytes < 140 << 10, "the node has used {kilobytes} kB");
    assert_eq!(run(&sandbox, "kv scan --dir data").lines().count(), 1_500);
}
