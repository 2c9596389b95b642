//! What the commands do when the majority of a group or of the controller is gone.

use crate::sandbox::{Sandbox, args, text, wait_until};
use server::ClusterConfig;
use std::fs;
use std::path::Path;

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
    let piped = sandbox.run(&args("cluster recover - --timeout 3s --dir data"));
    let notes = text(&piped.stderr);
    for expected in ["waiting up to 3s", "saved 12 keys to standard output", "restore FILE --dir"] {
        assert!(piped.status.success() && notes.contains(expected), "{notes}");
    }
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
    assert!(report.contains("it lacks ") && report.contains("--rest-from"), "{report}");
    let (_, error) = sandbox.run_err(&args("cluster backup --verify half"));
    assert!(error.contains("the backup is partial"), "{error}");
    let report = run(&sandbox, "cluster recover --dry-run --from-disk data/g2-1");
    assert!(report.contains("survivor is g2-1") && report.contains("save 12 keys"), "{report}");
    fails(&sandbox, "cluster recover --dry-run --from-disk data/m1", (1, "not the data directory"));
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

#[test]
fn a_restore_prefers_a_newer_backup_to_an_outdated_survivor_and_keeps_the_protection() {
    let mut sandbox = Sandbox::new("recover-outdated");
    sandbox.run_script("echo 0123456789abcdef0123456789abcdef > secret");
    let up = "cluster up --shards 4 --groups 1 --tls-all --secret-file secret --dir data";
    let up = sandbox.start_cluster(&args(up), "up");
    // One key in each shard.
    let put =
        |value| ["a", "b", "c", "d"].map(|key| run(&sandbox, &format!("kv put {key} {value}")));
    put("oldest");
    run(&sandbox, "cluster backup older");
    put("old");
    let survivor = || text(&sandbox.run(&args("inspect data/g1-3 --keys")).stdout);
    wait_until("g1-3 has the keys", || (survivor().matches("old\n").count() == 4).then_some(()));
    run(&sandbox, "cluster kill g1-3");
    run(&sandbox, "cluster join 2");
    put("new");
    run(&sandbox, "cluster backup nightly");
    for node in ["g1-1", "g1-2", "g2-1", "g2-2", "g2-3"] {
        run(&sandbox, &format!("cluster kill {node}"));
    }
    run(&sandbox, "cluster restart g1-3");
    let report = run(&sandbox, "cluster recover rescued");
    sandbox.stop(up, "-TERM");

    let moved = "2 of 4 shards (2-3) may have moved to another group";
    assert!(report.contains(moved) && report.contains("(0-1) may lack the latest"), "{report}");
    for command in ["restore rescued --dir new", "backup --verify rescued"] {
        let (_, error) = sandbox.run_err(&args(&format!("cluster {command}")));
        assert!(error.contains(moved), "{error}");
    }
    let advice = report.lines().last().unwrap().split('`').nth(1).unwrap();
    let restore = |backup: &str, options: &str| {
        let command = advice.replace("LATEST_BACKUP", backup).replace("NEW_DIR", options);
        sandbox.run(&args(&format!("{command} --groups 1 --replicas 1")))
    };
    without_versions(&sandbox.root.join("nightly"), &sandbox.root.join("format-1"));
    let error = text(&restore("format-1", "undecided").stderr);
    assert!(error.contains("`format-1` does not record whether it is newer"), "{error}");
    for (backup, options, source, value) in [
        ("nightly", "a", "`nightly`: its copy is newer", "new"),
        ("older", "b", "`rescued`: its copy is at least as new", "old"),
        ("format-1", "c --prefer rest-from", "`format-1`: it is unknown", "new"),
    ] {
        let printed = text(&restore(backup, options).stdout);
        assert!(
            printed.contains(&format!("4 keys in 4 of 4 shards (0-3) from {source}")),
            "{printed}"
        );
        assert_eq!(printed.contains(moved), value == "old", "{printed}");
        let dir = &options[..1];
        let keys = sandbox.run_ok(&args(&format!("inspect {dir}/g1-1 --keys")));
        assert_eq!(keys, ["a", "b", "c", "d"].map(|key| format!("{key}\t{value}\n")).concat());
        let config = ClusterConfig::load(&sandbox.root.join(dir).join("cluster.toml")).unwrap();
        assert!(config.tls.is_some() && config.redis.tls && config.secret_file.is_some());
    }
}

/// Rewrites a backup as release 0.1.3 would have written it.
fn without_versions(backup: &Path, to: &Path) {
    let summary = server::backup::verify(backup).unwrap();
    let bytes = fs::read(backup).unwrap();
    let mut rest = &bytes[..];
    let mut parts = Vec::new();
    while let Ok(frame) = labgob::frame::parse(rest, bytes.len()) {
        parts.push(frame.payload.to_vec());
        rest = &rest[frame.size..];
    }
    // Each part has its number and its kind.
    let last = parts.len() - 1;
    parts[0] = labgob::encode(&(0, 0, "shardlab backup 1")).unwrap();
    parts[last] = labgob::encode(&(last, 2u32, summary)).unwrap();
    let mut file = Vec::new();
    parts.iter().for_each(|part| labgob::frame::append(&mut file, part));
    fs::write(to, file).unwrap();
}

#[test]
fn a_survivor_with_a_corrupt_log_gives_up_the_keys_before_the_corruption() {
    for engine in ["memory", "disk"] {
        let options = format!("--groups 1 --replicas 1 --engine {engine}");
        let sandbox = cluster_with_keys(&format!("recover-corrupt-{engine}"), &options);
        for key in ["flipped", "after", "last"] {
            run(&sandbox, &format!("kv put {key} value-of-{key}"));
        }
        run(&sandbox, "cluster kill g1-1");
        let files = fs::read_dir(sandbox.root.join("data/g1-1/disk")).unwrap();
        let mut files = files.map(|file| file.unwrap());
        let log = files.find(|it| it.file_name().to_str().unwrap().starts_with("log-")).unwrap();
        let mut bytes = fs::read(log.path()).unwrap();
        let at = bytes.windows(16).position(|it| it == b"value-of-flipped").unwrap();
        bytes[at] ^= 1;
        fs::write(log.path(), bytes).unwrap();

        let inspected = sandbox.run(&args("inspect data/g1-1 --keys"));
        let error = text(&inspected.stderr);
        assert_eq!(text(&inspected.stdout).lines().count(), KEYS, "{error}");
        assert!(inspected.status.code() == Some(1) && error.contains("is damaged at"), "{error}");
        let report = run(&sandbox, "cluster recover saved");
        assert!(
            report.contains("survivor is g1-1") && report.contains("saved 12 keys"),
            "{report}"
        );
        let verified = sandbox.run_ok(&args("cluster backup --verify saved"));
        assert!(verified.contains("4 of 4 shards (0-3) may lack the latest writes"), "{verified}");
    }
}

#[test]
fn a_failed_backup_advises_no_command_that_would_refuse() {
    let sandbox = cluster_with_keys("backup-advice", "--groups 1 --replicas 1");
    run(&sandbox, "cluster leave 1 --force");
    fails(&sandbox, "cluster recover saved", (1, "use `cluster backup`"));
    let (_, error) = sandbox.run_err(&args("cluster backup saved --timeout 1s --dir data"));
    assert!(error.contains("no group owns it"), "{error}");
    assert!(!error.contains("recover") && !error.contains("--partial"), "{error}");
}
