//! Plans with operators: their format, their errors, and the waivers that `replay` prints.

use crate::commands::{refused, shardlab_in, unused_path};
use serde_json::{Value, json};
use sim::plan::Plan;
use std::path::Path;

/// A client writes `early`, all disks are lost, and the client writes `late`.
fn plan(format: u32, run: Value) -> String {
    let put =
        |after, key| json!({"kv": {"after": after, "op": {"put": {"key": key, "value": "v"}}}});
    let at = |action| json!({"at": "2s", "action": action});
    json!({
        "format": format, "suite": "ring", "scenario": "custom", "seed": 0, "schedule": 0,
        "servers": 3,
        "clients": [{"talks_to": "all", "ops": [put("1s", "early"), put("3s", "late")]}],
        "faults": [
            at(json!({"crash": {"who": "all"}})),
            at(json!({"wipe": {"who": "all"}})),
            at(json!({"restart": "all"})),
        ],
        "operators": [{"commands": [
            {"after": "5s", "run": {"ring": run}, "expect_success": true},
        ]}],
        "script": [{"sleep": "6s"}],
    })
    .to_string()
}

/// Tests run in parallel, so each needs a name of its own.
fn saved(name: &str, plan: &str) -> String {
    let path = unused_path(&format!("operators-{name}.json"));
    std::fs::write(&path, plan).unwrap();
    path.to_str().unwrap().into()
}

#[test]
fn replay_names_only_the_writes_that_a_waiver_covers() {
    let ended =
        shardlab_in(Path::new("."), &["replay", &saved("waived", &plan(4, json!({"backup": {}})))]);
    let waivers = Vec::from_iter(ended.out.lines().filter(|line| line.contains("check skipped: ")));
    assert_eq!((ended.code, waivers.len()), (0, 2), "{}{}", ended.out, ended.err);
    assert!(waivers.iter().all(|it| it.contains("(the write of `early` at 1.")), "{waivers:?}");
}

#[test]
fn only_a_run_with_operators_has_format_4() {
    let format = |scenario| {
        let printed = shardlab_in(Path::new("."), &["plan", scenario]).out;
        serde_json::from_str::<Value>(&printed).unwrap()["format"].as_u64()
    };
    assert_eq!((format("ring-operations-swarm"), format("ring-basic")), (Some(4), Some(2)));
    let read = Plan::from_json(&plan(4, json!({"backup": {}}))).unwrap();
    assert_eq!(read.operators.len(), 1);
}

#[test]
fn a_command_that_cannot_run_is_refused_with_its_place() {
    let unknown = saved("unknown", &plan(4, json!({"remove": {"servers": [2, 9]}})));
    refused(&["replay", &unknown], &["operators[0].commands[0].run", "unknown server S9"]);
    let of_raft = json!({
        "format": 4, "suite": "raft", "scenario": "custom", "seed": 0, "schedule": 0, "servers": 3,
        "operators": [{"commands": [{"run": {"ring": {"backup": {}}}}]}],
    });
    refused(&["replay", &saved("raft", &of_raft.to_string())], &["ring backup"]);
}
