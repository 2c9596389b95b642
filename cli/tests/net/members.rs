//! Membership changes: replacing servers, invalid requests, and stopping nodes over the network.

use crate::sandbox::{Sandbox, args, free_port, text, wait_until};
use server::client::{Client, ClientOptions};
use server::{ClusterConfig, NodeRole, processes};
use shardlab::shardmaster::GroupId;
use std::fs;

fn in_dir<'a>(args: &[&'a str]) -> Vec<&'a str> {
    [args, &["--timeout", "60s", "--dir", "data"]].concat()
}

/// Kills the initial members of group 1 one after another, deletes their disks, and replaces them.
/// Then replaces the servers of the controller.
#[test]
fn all_initial_members_can_be_replaced_without_losing_data() {
    let mut sandbox = Sandbox::new("members");
    let up = sandbox.start_cluster(
        &["cluster", "up", "--groups", "2", "--replicas", "3", "--dir", "data"],
        "up",
    );
    for key in 0..20 {
        sandbox.run_ok(&in_dir(&["kv", "put", &format!("k{key}"), &format!("v{key}")]));
    }
    assert_eq!(sandbox.run_ok(&in_dir(&["cluster", "members", "1"])), "group 1: g1-1 g1-2 g1-3\n");
    for (dead, new) in [("g1-2", "g1-4"), ("g1-1", "g1-5"), ("g1-3", "g1-6")] {
        sandbox.run_ok(&in_dir(&["cluster", "kill", dead]));
        fs::remove_dir_all(sandbox.root.join("data").join(dead)).unwrap();
        let printed = sandbox.run_ok(&in_dir(&["cluster", "replace", dead]));
        assert_eq!(printed, format!("{new} is running\n{new} has replaced {dead}\n"));
        // New clients find the current members.
        sandbox.run_ok(&in_dir(&["kv", "append", "k0", new]));
    }
    assert_eq!(sandbox.run_ok(&in_dir(&["cluster", "members", "g1"])), "group 1: g1-4 g1-5 g1-6\n");
    let (code, error) = sandbox.run_err(&in_dir(&["cluster", "replace", "g1-2"]));
    assert!(code == 2 && error.contains("there is no node `g1-2`"), "{error}");
    // Replaces the whole controller. Running groups find its new members.
    for old in ["m1", "m2", "m3"] {
        sandbox.run_ok(&in_dir(&["cluster", "replace", old]));
    }
    sandbox.run_ok(&in_dir(&["cluster", "leave", "2"]));
    wait_until("group 1 serves all shards", || {
        let rows = sandbox.status_rows("data");
        let mut all = rows.iter().filter(|row| row[1] == "group 1");
        all.all(|row| row.last().is_some_and(|it| it.starts_with("0-15 in"))).then_some(())
    });
    // Restarts the cluster from its disks.
    assert!(sandbox.stop(up, "-INT").success());
    let up = sandbox.start_cluster(&["cluster", "up", "--dir", "data"], "up-again");
    assert_eq!(sandbox.run_ok(&in_dir(&["kv", "get", "k0"])), "v0g1-4g1-5g1-6\n");
    for key in 1..20 {
        assert_eq!(
            sandbox.run_ok(&in_dir(&["kv", "get", &format!("k{key}")])),
            format!("v{key}\n")
        );
    }
    assert_eq!(sandbox.run_ok(&in_dir(&["cluster", "members", "1"])), "group 1: g1-4 g1-5 g1-6\n");
    assert!(sandbox.stop(up, "-TERM").success());
}

/// The name of a removed node cannot be reused.
#[test]
fn invalid_membership_requests_change_nothing() {
    let mut sandbox = Sandbox::new("members-refused");
    sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", "1", "--dir", "data"],
        "up",
    );
    for (args, code, expected) in [
        (&["cluster", "members", "0"][..], 2, "use a positive group number"),
        (
            &["cluster", "members", "1", "--set", "m1"],
            2,
            "m1 has the role `controller`, not `group 1`",
        ),
        (&["cluster", "members", "1", "--set", "g1-7"], 2, "there is no node `g1-7`"),
    ] {
        let (exit_code, error) = sandbox.run_err(&in_dir(args));
        assert!(exit_code == code && error.contains(expected), "{args:?}: {exit_code} {error}");
    }
    assert_eq!(sandbox.run_ok(&in_dir(&["cluster", "members", "1"])), "group 1: g1-1\n");
    sandbox.run_ok(&in_dir(&["cluster", "replace", "g1-1"]));
    let config = sandbox.read("data/cluster.toml");
    assert!(config.contains("[[removed]]"), "{config}");
    let reused = format!("{config}\n[[node]]\nname = \"g1-1\"\naddress = \"127.0.0.1:9\"\n");
    fs::write(sandbox.root.join("reused.toml"), reused).unwrap();
    let (code, error) =
        sandbox.run_err(&["node", "start", "--config", "reused.toml", "--name", "g1-1"]);
    assert!(code == 2 && error.contains("the removed node `g1-1` had this name"), "{code} {error}");
}

/// The leader starts no change that the reachable voters could not commit: such a change could not
/// be undone either.
#[test]
fn a_change_without_a_reachable_majority_is_not_started() {
    let mut sandbox = Sandbox::new("members-unreachable");
    sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", "3", "--dir", "data"],
        "up",
    );
    sandbox.run_ok(&in_dir(&["cluster", "kill", "g1-3"]));
    let command =
        ["cluster", "members", "1", "--set", "g1-1,g1-3", "--timeout", "3s", "--dir", "data"];
    let output = sandbox.run(&command);
    let printed = text(&output.stderr);
    assert!(
        !output.status.success() && printed.contains("majority of the new voters"),
        "{printed}"
    );
    sandbox.run_ok(&in_dir(&["kv", "put", "a", "1"]));
    assert_eq!(sandbox.run_ok(&in_dir(&["cluster", "members", "1"])), "group 1: g1-1 g1-2 g1-3\n");
    sandbox.run_ok(&in_dir(&["cluster", "replace", "g1-3"]));
    assert_eq!(sandbox.run_ok(&in_dir(&["cluster", "members", "1"])), "group 1: g1-1 g1-2 g1-4\n");
}

/// A server that has just started may not have reached the leader yet.
#[test]
fn a_change_waits_for_a_server_that_only_the_command_knows() {
    let mut sandbox = Sandbox::new("members-late");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    let file = sandbox.root.join("data/cluster.toml");
    let address = format!("127.0.0.1:{}", free_port());
    let node = format!("\n[[node]]\nname = 'g1-2'\naddress = '{address}'\njoins = true\n");
    let config = sandbox.read("data/cluster.toml");
    fs::write(&file, config.clone() + &node).unwrap();
    let change = sandbox.spawn(&in_dir(&args("cluster members 1 --set g1-1,g1-2")), "change");
    wait_until("the command waits", || {
        assert!(!sandbox.has_exited(change), "{}", sandbox.read("change"));
        sandbox.read("change").contains("waiting: ").then_some(())
    });
    fs::write(&file, &config).unwrap();
    let leader = ClusterConfig::load(&file).unwrap().find("g1-1").unwrap().address.clone();
    let status = sandbox.run_ok(&["cluster", "status", "--endpoint", &leader]);
    assert!(!status.contains("g1-2"), "a server that never ran is registered: {status}");
    fs::write(&file, config + &node).unwrap();
    sandbox.spawn(&args("node start --config data/cluster.toml --name g1-2"), "g1-2");
    assert!(sandbox.wait(change).success(), "{}", sandbox.read("change"));
    assert!(sandbox.read("change").ends_with("group 1: g1-1 g1-2\n"));
}

/// The command line checks the voters, but other clients might not. So the node checks them too.
#[test]
fn a_node_rejects_voters_that_are_not_servers_of_its_group() {
    let mut sandbox = Sandbox::new("members-invalid");
    sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", "1", "--dir", "data"],
        "up",
    );
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoint = config.find("m1").unwrap().address.clone();
    let [group, controller] = ["g1-1", "m1"].map(|name| config.find(name).unwrap().id);
    let reconfigure = |voters: Vec<_>| {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let client = Client::connect(std::slice::from_ref(&endpoint), ClientOptions::default())
                .await
                .unwrap();
            client
                .reconfigure(NodeRole::Group(GroupId(1)), &voters, |_| {})
                .await
                .map_err(|error| error.to_string())
        })
    };
    assert!(reconfigure(vec![]).unwrap_err().contains("a group needs at least one voter"));
    let error = reconfigure(vec![group, controller]).unwrap_err();
    assert!(error.contains("S1 is not configured as a server of this group"), "{error}");
    assert_eq!(reconfigure(vec![group]), Ok(()), "the group already has this member");
}

/// Without the cluster's directory, the command cannot send a signal, so it sends an admin request.
#[test]
fn a_node_on_another_machine_can_be_stopped() {
    let mut sandbox = Sandbox::new("stop-remote");
    sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", "3", "--dir", "data"],
        "up",
    );
    let file = sandbox.root.join("data/cluster.toml");
    let config = ClusterConfig::load(&file).unwrap();
    let endpoint = config.find("m1").unwrap().address.clone();
    // Hides the configuration, which the command would find through the nodes' data directories.
    let hidden = sandbox.root.join("hidden.toml");
    fs::rename(&file, &hidden).unwrap();
    let printed =
        sandbox.run_ok(&["cluster", "stop", "g1-2", "--endpoint", &endpoint, "--timeout", "60s"]);
    assert_eq!(printed, "g1-2 has stopped\n");
    let (code, error) = sandbox.run_err(&["cluster", "stop", "g1-2", "--endpoint", &endpoint]);
    assert!(code == 3 && error.contains("g1-2 does not reply"), "{code} {error}");
    let printed = sandbox.run_ok(&[
        "cluster",
        "stop",
        "g1-leader",
        "--endpoint",
        &endpoint,
        "--timeout",
        "60s",
    ]);
    assert!(printed.starts_with("g1-") && printed.ends_with(" has stopped\n"), "{printed}");
    let (code, error) = sandbox.run_err(&["cluster", "kill", "g1-1", "--endpoint", &endpoint]);
    assert!(code == 1 && error.contains("not on this machine"), "{code} {error}");
    fs::rename(&hidden, &file).unwrap();
    wait_until("the process has exited", || {
        processes::running_pid(config.find("g1-2").unwrap()).unwrap().is_none().then_some(())
    });
    assert!(sandbox.read("data/g1-2/log").contains("has stopped"), "the stop was graceful");
}
