//! Clusters with TLS: only nodes and clients with the right certificates can connect.

use crate::sandbox::{Sandbox, args};
use server::{CertificateAuthority, ClusterConfig, NodeRole};
use shardlab::shardmaster::GroupId;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

const REPLICAS: &str = "2";

fn start(sandbox: &mut Sandbox) -> usize {
    sandbox.start_cluster(
        &["cluster", "up", "--tls", "--groups", "1", "--replicas", REPLICAS, "--dir", "data"],
        "up",
    )
}

/// Returns the options that select a CA certificate, a certificate and its key.
fn files(ca: &str, cert: &str) -> Vec<String> {
    let (cert, key) = (format!("{cert}.pem"), format!("{cert}.key"));
    ["--ca-file", ca, "--cert-file", &cert, "--key-file", &key].map(String::from).into()
}

fn with<'a>(args: &[&'a str], more: &'a [String]) -> Vec<&'a str> {
    args.iter().copied().chain(more.iter().map(String::as_str)).collect()
}

#[test]
fn only_clients_with_a_certificate_of_the_cluster_can_connect() {
    let mut sandbox = Sandbox::new("tls");
    let up = start(&mut sandbox);
    // With --dir, the configuration selects the certificates.
    assert_eq!(sandbox.run_ok(&["kv", "put", "a", "1", "--dir", "data"]), "version 1\n");
    assert_eq!(sandbox.run_ok(&["kv", "get", "a", "--dir", "data"]), "1\n");
    let rows = sandbox.status_rows("data");
    assert!(rows.len() == 4 && rows.iter().all(|row| row[3] != "down"), "{rows:?}");
    sandbox.run_ok(&args("bench --dir data --clients 2 --keys 2 --for 200ms --warm-up 0s"));
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoint = config.with_role(NodeRole::Group(GroupId(1))).next().unwrap().address.clone();
    let get = ["kv", "get", "a", "--endpoint", &endpoint];
    // Other clients need three files.
    let client_files = files("data/tls/ca.pem", "data/tls/client");
    assert!(
        sandbox.read("up").contains(&format!(" with {}\n", client_files.join(" "))),
        "{}",
        sandbox.read("up")
    );
    assert_eq!(sandbox.run_ok(&with(&get, &client_files)), "1\n");
    assert_eq!(
        sandbox
            .run_ok(&with(&["cluster", "status", "--endpoint", &endpoint], &client_files))
            .lines()
            .count(),
        5
    );
    // The CA of another cluster with the same id has the same name, but a different key.
    for (other, cluster) in [("other", 99), ("same", config.cluster)] {
        CertificateAuthority::create(&mut ClusterConfig::new(cluster), &sandbox.root.join(other))
            .unwrap();
    }
    let cases = [
        (vec![], 3, "speaks TLS, but this node does not: configure certificates on both sides"),
        (
            files("data/tls/ca.pem", "other/client"),
            3,
            "rejected the certificate of this node: another authority signed it",
        ),
        (
            files("data/tls/ca.pem", "same/client"),
            3,
            "rejected the certificate of this node: the peer sent DecryptError",
        ),
        (files("other/ca.pem", "other/client"), 3, "sent a certificate from another authority"),
        (files("same/ca.pem", "same/client"), 3, "sent a certificate with an invalid signature"),
        (
            files("data/tls/ca.pem", "data/tls/missing"),
            2,
            "data/tls/missing.pem: certificate cannot be read",
        ),
        (client_files[..4].to_vec(), 2, "TLS needs all of --ca-file, --cert-file and --key-file"),
    ];
    for (more, code, expected) in cases {
        let (exit_code, error) = sandbox.run_err(&with(&get, &more));
        assert!(exit_code == code && error.contains(expected), "{more:?}: {exit_code} {error}");
    }
    let (code, error) = sandbox.run_err(&with(&["kv", "get", "a", "--dir", "data"], &client_files));
    assert!(
        code == 2 && error.contains("--dir already selects the certificates"),
        "{code} {error}"
    );
    assert!(sandbox.stop(up, "-TERM").success());
}

/// Runs a command until it exits. Returns its exit code and output.
fn run_to_exit(sandbox: &mut Sandbox, args: &[&str]) -> (Option<i32>, String) {
    let child = sandbox.spawn(args, "refused");
    (sandbox.wait(child).code(), sandbox.read("refused"))
}

#[test]
fn certificates_identify_nodes_across_restarts_and_joins() {
    let mut sandbox = Sandbox::new("tls-nodes");
    let up = start(&mut sandbox);
    sandbox.run_ok(&["kv", "put", "a", "1", "--dir", "data"]);
    let mode =
        |path: &str| fs::metadata(sandbox.root.join(path)).unwrap().permissions().mode() & 0o777;
    assert_eq!(
        (mode("data/tls"), mode("data/tls/ca.key"), mode("data/tls/g1-1.key")),
        (0o700, 0o600, 0o600)
    );
    // The same CA signs the certificates of a new group.
    sandbox.run_ok(&args("cluster join 2 --replicas 1 --timeout 60s --dir data"));
    sandbox.run_ok(&["cluster", "kill", "g1-2", "--dir", "data"]);
    let start = ["node", "start", "--config", "data/cluster.toml", "--name", "g1-2"];
    let (code, error) =
        run_to_exit(&mut sandbox, &with(&start, &files("data/tls/ca.pem", "data/tls/g1-1")));
    assert!(
        code == Some(1)
            && error.contains("this certificate does not name g1-2: add node-102.cluster-"),
        "{error}"
    );
    let key = sandbox.root.join("data/tls/g1-2.key");
    fs::set_permissions(&key, Permissions::from_mode(0o604)).unwrap();
    let (code, error) = run_to_exit(&mut sandbox, &start);
    assert!(
        code == Some(2)
            && error.contains(
                "data/tls/g1-2.key: all users of this machine can access the private key"
            ),
        "{error}"
    );
    fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    sandbox.run_ok(&["cluster", "restart", "g1-2", "--timeout", "60s", "--dir", "data"]);
    assert_eq!(sandbox.run_ok(&["kv", "get", "a", "--timeout", "60s", "--dir", "data"]), "1\n");
    // Without the key of the CA, no node can be added, and the configuration stays unchanged.
    fs::remove_file(sandbox.root.join("data/tls/ca.key")).unwrap();
    let before = sandbox.read("data/cluster.toml");
    let (code, error) = sandbox.run_err(&["cluster", "join", "3", "--dir", "data"]);
    assert!(
        code == 1 && error.contains("cannot use the CA key `data/tls/ca.key`"),
        "{code} {error}"
    );
    assert_eq!(sandbox.read("data/cluster.toml"), before);
    assert!(sandbox.stop(up, "-TERM").success());
    // An existing cluster keeps its TLS setting.
    let up = sandbox.start_cluster(&["cluster", "up", "--tls", "--dir", "data"], "up-again");
    assert_eq!(sandbox.run_ok(&["kv", "get", "a", "--timeout", "60s", "--dir", "data"]), "1\n");
    assert!(sandbox.stop(up, "-TERM").success());
    let text = sandbox.read("data/cluster.toml");
    let (before, after) = (text.find("[tls]").unwrap(), text.find("[[node]]").unwrap());
    fs::write(sandbox.root.join("data/cluster.toml"), [&text[..before], &text[after..]].concat())
        .unwrap();
    let (code, error) = run_to_exit(&mut sandbox, &["cluster", "up", "--tls", "--dir", "data"]);
    assert!(code == Some(2) && error.contains("was created without --tls"), "{error}");
}

#[test]
fn after_a_ca_rotation_a_replacement_asks_for_a_certificate_and_uses_it() {
    let mut sandbox = Sandbox::new("rotated-ca");
    let up = start(&mut sandbox);
    sandbox.stop(up, "-TERM");
    let tls = sandbox.root.join("data/tls");
    let old_key = fs::read(tls.join("ca.key")).unwrap();
    let mut config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let new_ca = CertificateAuthority::create(&mut config, &tls).unwrap();
    config.nodes.values().for_each(|node| new_ca.sign_node(&config, node).unwrap());
    fs::write(tls.join("ca.key"), old_key).unwrap();
    start(&mut sandbox);

    let saved = sandbox.read("data/cluster.toml");
    let replace = args("cluster replace g1-2 --timeout 60s --dir data");
    let (code, error) = sandbox.run_err(&replace);
    let advice = "create `data/tls/g1-3.pem` and `data/tls/g1-3.key` for the DNS name node-103.";
    assert!(code == 1 && error.contains(advice), "{code} {error}");
    assert_eq!(sandbox.read("data/cluster.toml"), saved);
    assert_eq!(sandbox.status_rows("data").len(), 4);

    config.add_named("g1-3", "127.0.0.1:1", sandbox.root.join("unused"), true).unwrap();
    new_ca.sign_node(&config, config.find("g1-3").unwrap()).unwrap();
    assert_eq!(sandbox.run_ok(&replace), "g1-3 is running\ng1-3 has replaced g1-2\n");
}
