//! What the commands do when the majority of a group or of the controller is gone.

use crate::sandbox::{Sandbox, args};

const KEYS: usize = 12;

fn cluster_with_keys(test: &str, options: &str) -> Sandbox {
    let mut sandbox = Sandbox::new(test);
    sandbox.start_cluster(&args(&format!("cluster up --shards 4 {options} --dir data")), "up");
    (0..KEYS).for_each(|key| _ = run(&sandbox, &format!("kv put k{key} v{key}")));
    sandbox
}

fn run(sandbox: &Sandbox, line: &str) -> String {
    sandbox.run_ok(&args(&format!("{line} --dir data")))
}

fn fails(sandbox: &Sandbox, line: &str, expected: (i32, &str)) {
    let (code, error) = sandbox.run_err(&args(&format!("{line} --dir data")));
    assert!(code == expected.0 && error.contains(expected.1), "{line}: {code} {error}");
}

#[test]
fn a_recovery_saves_the_log_of_a_restarted_survivor_without_the_controller() {
    // Both servers of a group have each acknowledged write, and neither is a majority.
    let mut sandbox = cluster_with_keys("recover", "--groups 2 --replicas 2");
    let keys = run(&sandbox, "kv scan");
    fails(&sandbox, "cluster recover saved", (1, "nothing to recover"));
    run(&sandbox, "cluster kill g1-1");
    // After its restart, the survivor does not know that any entry is committed.
    run(&sandbox, "cluster kill g1-2");
    run(&sandbox, "cluster restart g1-2");
    for command in ["members 1", "replace g1-1 --timeout 300ms", "backup full --timeout 300ms"] {
        fails(&sandbox, &format!("cluster {command}"), (3, "`cluster recover`"));
    }
    let report = run(&sandbox, "cluster recover saved --dry-run");
    assert!(
        report.contains("survivor is g1-2") && report.contains("would save 12 keys"),
        "{report}"
    );
    sandbox.run_script("test ! -e saved");

    run(&sandbox, "cluster kill m1");
    run(&sandbox, "cluster kill m2");
    for command in ["move 0 2", "leave 1", "join 3"] {
        fails(&sandbox, &format!("cluster {command} --timeout 300ms"), (3, "`cluster recover`"));
    }
    let report = run(&sandbox, "cluster recover saved --timeout 1s");
    assert!(report.contains("controller has no majority"), "{report}");
    fails(&sandbox, "cluster recover saved", (2, "exists"));
    sandbox.run_ok(&args("cluster restore saved --groups 1 --replicas 1 --dir new"));
    sandbox.start_cluster(&args("cluster up --dir new"), "new-up");
    assert_eq!(sandbox.run_ok(&args("kv scan --dir new")), keys);
}

#[test]
fn no_shard_is_sent_to_a_group_that_is_down() {
    let sandbox = cluster_with_keys("dead-recipient", "--groups 2 --replicas 1");
    run(&sandbox, "cluster move 0 1");
    let before = sandbox.status_rows("data")[1].pop();
    run(&sandbox, "cluster kill g2-1");
    for command in ["move 0 2", "leave 1"] {
        fails(&sandbox, &format!("cluster {command} --timeout 300ms"), (1, "nothing has changed"));
    }
    assert_eq!(sandbox.status_rows("data")[1].pop(), before);
    let report = run(&sandbox, "cluster recover half");
    assert!(report.contains("have no copy") && report.contains("--rest-from"), "{report}");
    let (_, error) = sandbox.run_err(&args("cluster backup --verify half"));
    assert!(error.contains("the backup is partial"), "{error}");
}

#[test]
fn a_recovery_takes_the_survivor_with_the_latest_log() {
    let sandbox = cluster_with_keys("recover-latest", "--groups 1 --replicas 4");
    run(&sandbox, "cluster stop g1-4");
    run(&sandbox, "kv put late v");
    (1..=3).for_each(|nth| _ = run(&sandbox, &format!("cluster kill g1-{nth}")));
    run(&sandbox, "cluster restart g1-4");
    assert!(run(&sandbox, "cluster recover --dry-run").contains("is g1-4"));
    run(&sandbox, "cluster restart g1-2");
    let report = run(&sandbox, "cluster recover --dry-run");
    assert!(report.contains("is g1-2") && report.contains("would save 13 keys"), "{report}");
}

#[test]
fn a_stopped_cluster_with_a_lost_majority_names_the_way_to_its_recovery() {
    let mut sandbox = Sandbox::new("recover-stopped");
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --replicas 2 --dir data"), "up");
    run(&sandbox, "kv put k v");
    sandbox.stop(up, "-TERM");
    sandbox.run_script("rm -r data/g1-1");
    fails(&sandbox, "cluster up", (1, "`cluster restart NODE`, and use `cluster recover`"));
    ["m1", "m2", "g1-2"].iter().for_each(|it| _ = run(&sandbox, &format!("cluster restart {it}")));
    assert!(run(&sandbox, "cluster recover --dry-run").contains("would save 1 key"));
}
