//! `shardlab inspect`, on the disks of running and of stopped nodes.

use crate::sandbox::{Sandbox, args, text, wait_until};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

fn inspect(sandbox: &Sandbox, command: &str) -> String {
    sandbox.run_ok(&args(&format!("inspect {command}")))
}

/// Returns the file whose name starts with `prefix`, if there is exactly one.
fn only_file(disk: &Path, prefix: &str) -> Option<PathBuf> {
    let files = fs::read_dir(disk).unwrap().map(|file| file.unwrap().path());
    let mut found = files.filter(|path| {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.starts_with(prefix) && !name.ends_with(".tmp")
    });
    found.next().filter(|_| found.next().is_none())
}

#[test]
fn the_disk_of_a_running_node_shows_its_log_and_its_keys() {
    let mut sandbox = Sandbox::new("inspect");
    sandbox.start_cluster(&args("cluster up --groups 1 --dir data"), "up");
    let run = |command: &str| sandbox.run_ok(&args(&format!("{command} --dir data")));
    for command in ["kv put a 1", "kv put b 2", "kv update a 3", "kv delete b", "kv put c 4"] {
        run(command);
    }
    let scanned = run("kv scan");
    assert_eq!(scanned, "a\t3\nc\t4\n");
    for node in ["g1-1", "g1-2", "g1-3"] {
        wait_until("the node has the last entry on its disk", || {
            (inspect(&sandbox, &format!("data/{node} --keys")) == scanned).then_some(())
        });
    }
    let found: Value = serde_json::from_str(&inspect(&sandbox, "data/g1-1 --keys --json")).unwrap();
    assert_eq!(found["node"]["role"], "group 1");
    assert!(found["pid"].is_u64() && found["term"].as_u64() > Some(0), "{found}");
    assert_eq!((&found["problems"], &found["snapshot"]), (&Value::Array(vec![]), &Value::Null));
    let keys = found["keys"].as_array().unwrap();
    let row = |row: &Value| [&row["key"], &row["value"], &row["version"]].map(Value::to_string);
    assert_eq!(
        keys.iter().map(row).collect::<Vec<_>>(),
        [["\"a\"", "\"3\"", "2"], ["\"c\"", "\"4\"", "1"]]
    );
    // The state after an earlier entry.
    let entries = found["entries"].as_array().unwrap();
    let update = entries.iter().find(|entry| {
        entry["command"].as_str().unwrap().starts_with("put \"a\" \"3\" if present (session ")
    });
    let index = update.expect("the update is in the log")["index"].as_u64().unwrap();
    let earlier = |index: u64| inspect(&sandbox, &format!("data/g1-1 --keys --at {index}"));
    assert_eq!([earlier(index - 1), earlier(index)], ["a\t1\nb\t2\n", "a\t3\nb\t2\n"]);
    let (code, error) = sandbox.run_err(&args("inspect data/g1-1 --at 1000000"));
    assert!(code == 2 && error.contains("use an index from 0 to "), "{code} {error}");
    // The controller has no keys.
    let report = inspect(&sandbox, "data/m1");
    assert!(report.contains("1 group in configuration 1, after entry "), "{report}");
    assert!(report.contains("join group 1 with S101 S102 S103"), "{report}");
    assert_eq!(inspect(&sandbox, "data/m1 --keys"), "");
    let (code, error) = sandbox.run_err(&args("inspect data"));
    assert!(code == 2 && error.contains("inspect one of its nodes, such as `data/m1`"), "{error}");
}

/// The node replaces its log and its snapshot again and again.
#[test]
fn a_busy_node_never_seems_damaged() {
    let mut sandbox = Sandbox::new("inspect-busy");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    let disk = sandbox.root.join("data/g1-1/disk");
    let load = "bench --keys 20 --value-size 50000 --reads 0 --for 8s --timeout 60s --dir data";
    let load = sandbox.spawn(&args(load), "load");
    let mut inspected = 0;
    while !sandbox.has_exited(load) {
        inspect(&sandbox, "data/g1-1");
        inspected += 1;
    }
    assert!(sandbox.wait(load).success(), "{}", sandbox.read("load"));
    assert!(inspected > 3, "only {inspected} inspections took place during the load");
    let log = wait_until("the node has one log", || only_file(&disk, "log-"));
    assert_ne!(log, disk.join("log-00000001"), "the node never replaced its log");
}

#[test]
fn damage_is_reported_with_file_and_offset() {
    let mut sandbox = Sandbox::new("inspect-damaged");
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    fs::write(sandbox.root.join("large"), "x".repeat(900_000)).unwrap();
    let disk = sandbox.root.join("data/g1-1/disk");
    for key in ["a", "b", "c"] {
        sandbox.run_ok(&["kv", "put", key, "@large", "--dir", "data"]);
    }
    let snapshot = wait_until("the node has a snapshot", || only_file(&disk, "snap-"));
    sandbox.run_ok(&args("kv put d 1 --dir data"));
    sandbox.run_ok(&args("kv put d 2 --dir data"));
    assert!(sandbox.stop(up, "-INT").success());
    let keys = inspect(&sandbox, "data/g1-1 --keys");
    assert!(keys.len() > 2_700_000 && keys.ends_with("\nd\t2\n"), "{} bytes", keys.len());
    // Damages the second frame of a file. Its header begins with the length of the first frame.
    let damage = |path: &Path| {
        let intact = fs::read(path).unwrap();
        let at = 12 + u32::from_le_bytes(intact[8..12].try_into().unwrap()) as usize;
        let mut damaged = intact.clone();
        damaged[at + 20] ^= 1;
        fs::write(path, damaged).unwrap();
        let output = sandbox.run(&args("inspect data/g1-1"));
        fs::write(path, intact).unwrap();
        let (report, error) = (text(&output.stdout), text(&output.stderr));
        let name = path.file_name().unwrap().to_str().unwrap();
        let line = report.lines().find(|line| line.starts_with(name)).unwrap();
        assert!(line.ends_with(&format!("damaged at offset {at}")), "{report}");
        assert_eq!((output.status.code(), error.lines().count()), (Some(1), 1), "{error}");
        let expected = format!("error: `{name}` is damaged at offset {at} ");
        assert!(error.starts_with(&expected), "{error}");
        report
    };
    let log = only_file(&disk, "log-").expect("a server has one log");
    damage(&snapshot);
    // The snapshot is still readable, although the log no longer names it.
    assert!(damage(&log).contains("\nservice "));
    fs::rename(&snapshot, sandbox.root.join("moved")).unwrap();
    let output = sandbox.run(&args("inspect data/g1-1 --json"));
    let found: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &found["service"]), (Some(1), &Value::Null));
    let problem = found["problems"][0]["message"].as_str().unwrap();
    assert!(problem.contains("is missing, but a log that names it exists"), "{problem}");
}
