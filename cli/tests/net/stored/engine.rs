//! A node converts the disk engine of 0.1.1 when it starts, whatever goes wrong meanwhile.

use super::fixture::{Fixture, SECOND, files, served};
use crate::sandbox::{Sandbox, args, has_tool, wait_until};
use server::inspection::inspect;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const START: &str = "node start --config data/cluster.toml --name g1-1";

/// Returns the directory of g1-1.
fn unpack(sandbox: &Sandbox) -> PathBuf {
    Fixture::of(SECOND, "disk").unpack(sandbox, "data").join("g1-1")
}

/// The only file of the engine.
fn engine(node: &Path) -> PathBuf {
    let files = fs::read_dir(node.join("disk")).unwrap().map(Result::unwrap);
    let engines = files.filter(|file| file.file_name().to_str().unwrap().starts_with("state"));
    let [engine] = Vec::from_iter(engines.map(|file| file.path())).try_into().unwrap();
    engine
}

fn format(node: &Path) -> u8 {
    fs::read(engine(node)).unwrap()[labgob::frame::HEADER]
}

fn keys(sandbox: &Sandbox) -> String {
    sandbox.run_ok(&args("inspect data/g1-1 --keys"))
}

fn assert_converts(sandbox: &mut Sandbox, dir: &Path, expected: &str) {
    let node = sandbox.spawn(&args(START), "node");
    wait_until("the node serves", || sandbox.read("node").contains("is serving").then_some(()));
    sandbox.stop(node, "-KILL");
    assert_eq!((format(dir), &*keys(sandbox)), (2, expected));
    assert!(sandbox.read("data/g1-1/owner").contains("format = 4"));
}

/// Runs the node until strace makes one of its calls on the copy fail. Returns its output.
fn start_with_fault(sandbox: &mut Sandbox, dir: &Path, calls: &str, fault: &str) -> String {
    let mut strace = Command::new("strace");
    strace.args(["-f", "-o", "/dev/null", "-e", &format!("inject={calls}:{fault}")]);
    strace.arg("-P").arg(dir.join("disk/state.incoming"));
    strace.arg(env!("CARGO_BIN_EXE_shardlab")).args(["node", "start", "--name", "g1-1"]);
    strace.arg("--config").arg(dir.with_file_name("cluster.toml"));
    let node = sandbox.spawn_command(strace, "faulty");
    assert!(!sandbox.wait(node).success());
    sandbox.read("faulty")
}

#[test]
fn a_node_converts_its_engine_when_it_starts() {
    let mut sandbox = Sandbox::new("stored-engine");
    let dir = unpack(&sandbox);
    let unchanged = files(&dir);
    let before = keys(&sandbox);
    assert!(format(&dir) == 1 && !before.is_empty() && files(&dir) == unchanged);
    assert_converts(&mut sandbox, &dir, &before);
}

#[test]
fn a_conversion_that_is_killed_can_be_repeated() {
    if !has_tool("strace", "strace") {
        return;
    }
    let mut sandbox = Sandbox::new("engine-killed");
    for (calls, nth) in [("/^p?write", 1), ("/^p?write", 2), ("/^f(data)?sync", 1), ("/^rename", 1)]
    {
        let dir = unpack(&sandbox);
        let before = keys(&sandbox);
        start_with_fault(&mut sandbox, &dir, calls, &format!("signal=KILL:when={nth}"));
        assert_eq!(keys(&sandbox), before, "killed at {calls} number {nth}");
        assert_converts(&mut sandbox, &dir, &before);
    }
}

#[test]
fn a_node_without_space_for_the_copy_says_so_and_keeps_its_files() {
    if !has_tool("strace", "strace") {
        return;
    }
    let mut sandbox = Sandbox::new("engine-full");
    let dir = unpack(&sandbox);
    let before = keys(&sandbox);
    let output = start_with_fault(&mut sandbox, &dir, "/^p?write", "error=ENOSPC");
    assert!(output.contains("not enough disk space to convert the state"), "{output}");
    assert!(format(&dir) == 1 && sandbox.read("data/g1-1/owner").contains("format = 2"));
    assert_converts(&mut sandbox, &dir, &before);
}

#[test]
fn a_corrupt_page_is_noticed_or_unused() {
    let sandbox = Sandbox::new("engine-flipped");
    let dir = unpack(&sandbox);
    let expected = inspect(&dir, None, true).unwrap().state.unwrap().keys;
    let intact = fs::read(engine(&dir)).unwrap();
    let is_noticed = |at: &usize| {
        let mut corrupt = intact.clone();
        corrupt[*at] ^= 1;
        fs::write(engine(&dir), corrupt).unwrap();
        let found = inspect(&dir, None, true).unwrap();
        let is_noticed = !found.problems.is_empty();
        assert!(is_noticed || found.state.unwrap().keys == expected, "byte {at}");
        is_noticed
    };
    assert!((20..intact.len()).step_by(4_096).take(64).filter(is_noticed).count() > 0);
}

#[test]
fn a_corrupt_engine_is_replaced_with_a_copy_from_the_group() {
    let mut sandbox = Sandbox::new("engine-corrupt");
    let dir = unpack(&sandbox);
    let file = fs::OpenOptions::new().write(true).open(engine(&dir)).unwrap();
    // Only the headers and the first checksums remain.
    file.set_len(3 * 4_096).unwrap();
    sandbox.start_cluster(&args("cluster up --dir data"), "up");
    wait_until("g1-1 serves", || {
        sandbox.read("data/g1-1/log").contains("is serving").then_some(())
    });
    assert_eq!(served(&sandbox, "data"), Fixture::of(SECOND, "disk").expected());
    assert_eq!(format(&dir), 2);
}
