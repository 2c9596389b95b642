//! A disk whose syncs do not return, as those of a failing device.

use crate::sandbox::{Sandbox, args, has_tool, text, wait_until};
use std::process::Command;

#[test]
fn a_stalled_disk_is_named_by_the_status_the_log_and_a_timeout() {
    if !has_tool("strace", "strace") {
        return;
    }
    let mut sandbox = Sandbox::new("stalled-disk");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    let mut strace = Command::new("strace");
    strace.args(["-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=600s", "-p"]);
    strace.arg(sandbox.read("data/g1-1/pid").trim());
    let strace = sandbox.spawn_command(strace, "strace");
    wait_until("strace has started", || Some(()).filter(|()| !sandbox.read("strace").is_empty()));
    if !sandbox.read("strace").contains(" attached") {
        return testkit::tool::skip(&format!("cannot trace a node: {}", sandbox.read("strace")));
    }

    let stderr = |command: &str| text(&sandbox.run(&args(command)).stderr);
    let dir = sandbox.root.join("data/g1-1");
    let expected = format!("g1-1 has a stalled disk: a write or sync in `{}` has ", dir.display());
    for command in ["kv put a b --timeout 1s --dir data", "cluster status --dir data"] {
        wait_until(command, || stderr(command).contains(&expected).then_some(()));
    }
    wait_until("it is logged", || sandbox.read("data/g1-1/log").contains(&expected).then_some(()));

    sandbox.stop(strace, "-KILL");
    let status = || text(&sandbox.run(&args("cluster status --dir data")).stderr);
    wait_until("the warning ends", || (!status().contains("stalled")).then_some(()));
}
