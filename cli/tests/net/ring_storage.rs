//! The files of a ring's nodes: more data than memory, damage, old copies and backups.

use crate::ring::{await_copies, fails, ring, start};
use crate::sandbox::{Sandbox, args, text, wait_until};
use crate::torture::tests::read_variable;
use bytes::Bytes;
use futures::{StreamExt, stream};
use serde_json::Value;
use server::processes::running_pid_in;
use server::ring::{RingConnection, RingFile};
use shardlab::ring::{CausalContext, WriteRequest};
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const MEMORY: u64 = 64 << 20;

fn key_and_value(number: u64) -> (Bytes, Bytes) {
    let value = format!("{number:09},").repeat(100);
    (format!("lww/{number:09}").into(), value.into())
}

fn with_connection<T>(sandbox: &Sandbox, job: impl AsyncFnOnce(&RingConnection) -> T) -> T {
    let file = RingFile::load(&sandbox.root.join("r")).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let connection = RingConnection::new(&file, None, Duration::from_secs(30)).unwrap();
        job(&connection.with_placement().await.unwrap()).await
    })
}

/// Writes each key until the ring acknowledges it. Returns their number.
fn write(sandbox: &Sandbox, numbers: impl Iterator<Item = u64>, clients: usize) -> u64 {
    with_connection(sandbox, async |ring| {
        let put = |number| async move {
            let ((key, value), deadline) = (key_and_value(number), ring.deadline());
            let (value, context) = (Some(value), CausalContext::default());
            let write = WriteRequest { key, value, context, quorums: None };
            while let Err(error) = ring.clerk().write(write.clone(), deadline).await {
                assert!(ring.env().now() < deadline, "{error}");
            }
        };
        stream::iter(numbers).map(put).buffer_unordered(clients).count().await as u64
    })
}

fn assert_has_keys(sandbox: &Sandbox, count: u64) {
    let (mut expected, mut next) = ((0..count).map(key_and_value), Some(None));
    with_connection(sandbox, async |ring| {
        while let Some(after) = next.take() {
            let page = ring.scan("lww/".into(), after).await.unwrap();
            for (key, object) in page.objects {
                assert_eq!(Some((key, object.values().concat().into())), expected.next());
            }
            next = page.next.map(Some);
        }
    });
    assert_eq!(expected.next(), None);
}

/// A number from a file in `/proc` about the process of a node.
fn of_process(sandbox: &Sandbox, node: &str, file: &str, name: &str) -> Option<u64> {
    let pid = running_pid_in(&sandbox.root.join("r").join(node)).unwrap()?;
    let text = fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap();
    Some(text.split_once(name).unwrap().1.split_whitespace().next().unwrap().parse().unwrap())
}

fn assert_within_memory(sandbox: &Sandbox, step: &str, since: Instant) {
    let status: Value = serde_json::from_str(&ring(sandbox, "status --json")).unwrap();
    println!("{step}: {:.1?}", since.elapsed());
    for member in status["members"].as_array().unwrap() {
        let (name, data) = (member["name"].as_str().unwrap(), member["load"]["bytes"].as_u64());
        let Some(peak) = of_process(sandbox, name, "status", "VmHWM:") else { continue };
        println!("  {name}: {} MiB of data, peak {} MiB", data.unwrap_or(0) >> 20, peak >> 10);
        assert!(peak << 10 <= MEMORY, "{name} has exceeded its memory");
    }
}

/// `SHARDLAB_RING_KEYS=900000` gives each node ten times its memory, and `--nocapture` prints the
/// figures.
#[test]
fn a_ring_keeps_its_keys_and_its_memory_limit_while_zones_come_and_go() {
    let mut count = read_variable("SHARDLAB_RING_KEYS").unwrap_or(15_000);
    let mut sandbox = Sandbox::for_ring("ring-memory");
    let (up, _) = start(&mut sandbox, "--nodes 3 --zones 3 --memory 64MiB");
    let since = Instant::now();
    write(&sandbox, 0..count, 64);
    assert_within_memory(&sandbox, "load", since);
    for step in ["join --zone 4", "kill S2", "replace S2", "kill S1", "remove S1"] {
        let (since, is_over) = (Instant::now(), AtomicBool::new(false));
        let numbers = (count..count + count / 50).take_while(|_| !is_over.load(Ordering::Relaxed));
        count += std::thread::scope(|scope| {
            let writer = scope.spawn(|| write(&sandbox, numbers, 1));
            let output = sandbox.command(&args(&format!("ring {step} --dir r"))).output().unwrap();
            is_over.store(true, Ordering::Relaxed);
            assert!(output.status.success(), "{output:?}");
            writer.join().unwrap()
        });
        count += write(&sandbox, count..count + count / 20, 64);
        assert_within_memory(&sandbox, step, since);
    }
    await_copies(&sandbox, 3 * count);
    assert_within_memory(&sandbox, "all so far", since);
    ["S2", "S3", "S4"].iter().for_each(|node| _ = ring(&sandbox, &format!("kill {node}")));
    assert!(sandbox.stop(up, "-TERM").success());
    let since = Instant::now();
    sandbox.start_cluster(&args("ring up --dir r"), "up");
    let read = of_process(&sandbox, "S3", "io", "rchar:").unwrap();
    println!("restart: {:.1?}, in which S3 reads {} MiB", since.elapsed(), read >> 20);
    assert!(read < MEMORY / 2);
    assert_has_keys(&sandbox, count);
    assert_within_memory(&sandbox, "restart and scan", since);
    fails(&sandbox, "ring remove S2", 1, "S2 still replies");
    ring(&sandbox, "kill S2");
    fails(&sandbox, "ring remove S2", 1, "fewer than N = 3 nodes would remain");
}

/// Damages the value of a key in the engine of a node.
fn damage(sandbox: &Sandbox, node: &str, number: u64) {
    use std::os::unix::fs::FileExt;
    let files = fs::read_dir(sandbox.root.join(format!("r/{node}/disk"))).unwrap().flatten();
    let mut files = files.filter(|file| file.file_name().to_string_lossy().starts_with("state-"));
    let (path, text) = (files.next().unwrap().path(), key_and_value(number).1.slice(..20));
    let content = fs::read(&path).unwrap();
    let at = content.windows(20).position(|it| it == text).expect("a checkpoint has the key");
    fs::File::options().write(true).open(path).unwrap().write_all_at(b"!", at as u64).unwrap();
}

#[test]
fn two_replicas_with_damaged_records_repair_each_other() {
    let mut sandbox = Sandbox::for_ring("ring-damage");
    start(&mut sandbox, "--nodes 2 --n 2 --r 2 --w 2 --strict --memory 64MiB");
    // More than three write buffers, so the first keys are only in the file.
    let count = write(&sandbox, 0..7_500, 64);
    damage(&sandbox, "S1", 5);
    damage(&sandbox, "S2", 6);
    let line = text(&sandbox.run(&args("inspect r/S1")).stderr);
    assert!(line.contains("wrong checksum; the node repairs this"), "{line}");
    fails(&sandbox, "ring scrub S1", 1, "the node repairs it by itself");
    // Only this read shows S2 its damage.
    assert_eq!(ring(&sandbox, "get lww/000000006 --timeout 60s").trim(), key_and_value(6).1);
    for node in ["S1", "S2"] {
        wait_until("the node has all keys again", || {
            let output = sandbox.run(&args(&format!("inspect r/{node} --json")));
            let found: Value = serde_json::from_slice(&output.stdout).unwrap();
            (found["key_count"] == count).then_some(())
        });
        assert!(ring(&sandbox, &format!("scrub {node}")).contains("is intact"));
    }
    assert_has_keys(&sandbox, count);
}

#[test]
fn a_node_on_an_old_copy_of_its_files_stops_and_brings_no_key_back() {
    let mut sandbox = Sandbox::for_ring("ring-old-copy");
    start(&mut sandbox, "--nodes 3 --w 3");
    ring(&sandbox, "put kept v");
    ring(&sandbox, "put deleted v");
    await_copies(&sandbox, 6);
    sandbox.run_script("cp -r r/S1 copy; shardlab ring delete deleted --dir r");
    await_copies(&sandbox, 3);
    sandbox.run_script("shardlab ring kill S1 --dir r; rm -r r/S1; mv copy r/S1");
    for _ in 0..2 {
        let node = sandbox.spawn(&args("ring run S1 --dir r --events events"), "S1");
        assert!(!sandbox.wait(node).success());
        assert!(sandbox.read("S1").contains("are an old copy"), "{}", sandbox.read("S1"));
    }
    ring(&sandbox, "replace S1");
    assert_eq!(ring(&sandbox, "scan --r 3"), "kept\tv\n");
    assert!(sandbox.read("events").contains(r#""peer":"S"#));
    sandbox.run_ok(&args("view events --out events.html"));
}

#[test]
fn a_backup_brings_siblings_from_a_ring_with_tls_to_another_ring() {
    let mut sandbox = Sandbox::for_ring("ring-backup");
    fails(&sandbox, "ring up --memory 1MiB", 2, "use at least 64");
    let (up, _) = start(&mut sandbox, "--nodes 3 --tls --strict");
    let count = write(&sandbox, 0..1_500, 64);
    for command in ["put cart milk", "put cart eggs --blind", "put cat v", "join", "kill S1"] {
        ring(&sandbox, command);
    }
    ring(&sandbox, "delete cat");
    let cart = ring(&sandbox, "get cart --json");
    assert_eq!(ring(&sandbox, "scan ca").lines().count(), 2);
    assert!(ring(&sandbox, "scan --after cart --limit 1").starts_with("lww/000000000\t"));
    assert!(ring(&sandbox, "backup saved").starts_with("saved 1501 keys"));
    fails(&sandbox, "ring backup saved --r 3 --timeout 1s", 1, "too few homes");
    sandbox.run_script(
        "mkdir plain; sed '/^.tls/d; /_file/d' r/ring.toml > plain/ring.toml; head -c -9 saved > cut",
    );
    assert!(
        sandbox.run_err(&args("ring get cart --dir plain --via S2 --timeout 1s")).1.contains("TLS")
    );
    assert!(sandbox.stop(up, "-TERM").success());
    fs::remove_dir_all(sandbox.root.join("r")).unwrap();
    sandbox.run_ok(&args("ring backup --verify saved"));
    fails(&sandbox, "cluster restore saved", 1, "use `ring restore`");
    start(&mut sandbox, "--nodes 2 --engine disk");
    fails(&sandbox, "ring restore cut", 1, "ends early");
    fails(&sandbox, "ring restore saved", 1, "with TLS, which this one lacks");
    ring(&sandbox, "restore saved --drop-protection");
    assert_eq!(ring(&sandbox, "get cart --json"), cart);
    assert_has_keys(&sandbox, count);
    ring(&sandbox, "put cart tea");
    fails(&sandbox, "ring restore saved --drop-protection", 1, "already has keys");
    ring(&sandbox, "restore saved --drop-protection --force");
    assert_eq!(ring(&sandbox, "scan ca --json"), "{\"key\":\"cart\",\"values\":[\"tea\"]}\n");
}
