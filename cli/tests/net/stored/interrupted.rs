//! An upgrade that dies at any point, and is repeated, loses nothing.

use super::fixture::{FIRST, Fixture, stored};
use crate::sandbox::{Sandbox, args, has_tool};
use server::upgrade::upgrade;
use server::{ClusterConfig, DataDir};
use std::os::unix::process::ExitStatusExt;
use std::panic::resume_unwind;
use std::path::Path;
use std::process::Command;

/// Runs an upgrade that ends after this many steps. Returns whether it has finished.
fn upgrade_for(dir: &Path, steps: usize) -> bool {
    let (file, mut done) = (dir.join("cluster.toml"), 0);
    let die = move |_| {
        done += 1;
        if done == steps {
            resume_unwind(Box::new(Died));
        }
    };
    let runtime = || tokio::runtime::Runtime::new().unwrap();
    match std::thread::spawn(move || runtime().block_on(upgrade(&file, die)).unwrap()).join() {
        Ok(_) => true,
        Err(panic) if panic.is::<Died>() => false,
        Err(panic) => resume_unwind(panic),
    }
}

struct Died;

/// No node of the new release can start while one of the old release can.
fn assert_one_release_at_a_time(dir: &Path) {
    let config = ClusterConfig::load(&dir.join("cluster.toml")).unwrap();
    let nodes = || config.nodes.values().map(|node| &node.dir);
    let is_old = |dir: &Path| {
        std::fs::read_to_string(dir.join("owner")).is_ok_and(|it| it.contains("format = 1"))
    };
    let errors = nodes().filter(|dir| dir.exists()).map(|dir| DataDir::check_format(dir).err());
    for error in errors {
        match error {
            Some(error) => assert!(error.to_string().contains("cluster upgrade"), "{error}"),
            None => assert!(!nodes().any(|dir| is_old(dir))),
        }
    }
}

#[test]
fn an_upgrade_that_dies_after_any_step_can_be_repeated() {
    let sandbox = Sandbox::new("upgrade-steps");
    for (name, nodes) in [("moving", 4), ("memory", 9)] {
        let fixture = Fixture::of(FIRST, name);
        let has_finished_within = |steps| {
            let dir = fixture.unpack(&sandbox, "data");
            let has_finished = upgrade_for(&dir, steps);
            assert_one_release_at_a_time(&dir);
            // The second attempt dies too, with other steps done.
            upgrade_for(&dir, 1 + steps % 3);
            assert_one_release_at_a_time(&dir);
            assert!(upgrade_for(&dir, usize::MAX));
            assert_eq!(stored(&dir), fixture.expected(), "{name} after {steps} steps");
            has_finished
        };
        assert_eq!((1..).find(|steps| has_finished_within(*steps)), Some(6 * nodes + 1));
    }
}

/// strace sends SIGKILL when any thread begins its nth call of a kind.
#[test]
fn an_upgrade_that_is_killed_at_any_change_of_a_file_can_be_repeated() {
    if !has_tool("strace", "strace") {
        return;
    }
    let sandbox = Sandbox::new("upgrade-killed");
    let fixture = Fixture::of(FIRST, "no-groups");
    for calls in ["/^rename", "/^mkdir", "/^(unlink|rmdir)", "/^p?write", "/^f(data)?sync"] {
        let is_killed_at = |nth: &u32| {
            let dir = fixture.unpack(&sandbox, "data");
            let mut strace = Command::new("strace");
            strace.args(["-f", "-o", "/dev/null", "-e", &format!("trace={calls}"), "-e"]);
            strace.arg(format!("inject={calls}:signal=KILL:when={nth}"));
            strace
                .arg(env!("CARGO_BIN_EXE_shardlab"))
                .args(args("cluster upgrade --dir"))
                .arg(&dir);
            let output = strace.output().unwrap();
            assert!(output.status.success() || output.status.signal() == Some(9), "{output:?}");
            assert_one_release_at_a_time(&dir);
            sandbox.run_ok(&args("cluster upgrade --dir data"));
            assert_eq!(stored(&dir), fixture.expected(), "killed at {calls} number {nth}");
            !output.status.success()
        };
        assert!((1..).take_while(is_killed_at).count() >= 2, "{calls}");
    }
}
