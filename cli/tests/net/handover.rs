//! A change of the owners of shards counts as done only when the shards have moved.

use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, text};
use serde_json::Value;
use std::process::Command;

/// Group 2 leaves while it still waits for a shard of group 3, which is down.
#[test]
fn a_group_is_safe_to_switch_off_only_when_the_others_have_its_shards() {
    let (mut sandbox, port) = (Sandbox::new("handover"), free_http_ports());
    let up = format!("cluster up --groups 4 --replicas 1 --shards 6 --http {port} --dir data");
    sandbox.start_cluster(&args(&up), "up");
    let run = |line: &str| sandbox.run_ok(&args(&format!("{line} --dir data")));
    let shards_of = |group: usize| sandbox.status_rows("data")[group].pop().unwrap();
    let is_safe = || {
        let status: Value = serde_json::from_str(&run("cluster status --json")).unwrap();
        [1, 2, 3].map(|group| status["nodes"][group]["safe_to_switch_off"] == true)
    };
    run("cluster leave 4");
    (0..12).for_each(|key| _ = run(&format!("kv put k{key} v")));
    let keys = run("kv scan");
    run("cluster kill g3-1");
    let outage = "group 3 is down (no reply from g3-1)";
    let fails = |change: &str, expected: i32, advice: &str| {
        let line = format!("cluster {change} --timeout 2s --dir data");
        let (code, error) = sandbox.run_err(&args(&line));
        assert!(code == expected, "{change}: {code} {error}");
        assert!(error.contains(outage) && error.contains(advice), "{change}: {error}");
    };
    fails("leave 3", 3, "`cluster recover`");
    // The shards of these changes are still available.
    fails("leave 2", 1, "nothing has changed");
    fails("join 4", 1, "no shard has moved");
    for change in ["leave 2 --force", "move 2 1 --force", "join 4 --force"] {
        fails(change, 3, "`cluster recover`");
    }
    assert!(shards_of(2).ends_with("3 outgoing, keep running"), "{}", shards_of(2));
    assert_eq!(is_safe(), [false; 3]);
    assert!(run("cluster leave 2 --no-wait").starts_with("group 2 is leaving"));
    let (code, error) = sandbox.run_err(&args("cluster replace g2-1 --dir data"));
    assert!(code == 1 && error.contains("would not find its shards"), "{code} {error}");
    if has_tool("curl", "curl") {
        let mut curl = Command::new("curl");
        curl.args(["-si", "--oauth2-bearer", &sandbox.read("data/http-token")]);
        curl.args([
            "-H",
            "Content-Type: application/json",
            "-d",
            r#"{"action":"leave","group":2}"#,
        ]);
        let reply = curl.arg(format!("http://127.0.0.1:{}/v1/control", port + 1)).output();
        let reply = text(&reply.unwrap().stdout);
        assert!(reply.starts_with("HTTP/1.1 504") && reply.contains(outage), "{reply}");
    }

    run("cluster restart g3-1");
    for group in [2, 3] {
        assert!(run(&format!("cluster leave {group}")).ends_with("safe to switch off\n"));
        assert!(shards_of(group).ends_with(", safe to switch off"), "{}", shards_of(group));
        run(&format!("cluster kill g{group}-1"));
    }
    assert_eq!(run("kv scan"), keys);
    assert_eq!(is_safe(), [false, true, true]);
    let top = run("cluster top");
    assert!(
        top.contains("group 2 are safe to switch off") && !top.contains("unavailable"),
        "{top}"
    );
    run("cluster leave 4");
    assert!(!run("cluster leave 1 --force").contains("safe"));
    assert!(shards_of(1).ends_with("6 outgoing, keep running"), "{}", shards_of(1));
    assert_eq!(is_safe(), [false, true, true], "a later change needs no drained group");
}
