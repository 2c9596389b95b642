//! Nobody reaches the data of a store without its credentials, or without being its owner.

use crate::http::has_curl;
use crate::protocols::{addresses, config, port, redis};
use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, text};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

const NOBODY: u32 = 65_534;
const VALUE: &str = "confidential";

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// Returns all that a script prints.
fn run_as(user: u32, dir: &Path, script: &str) -> String {
    let mut command = Command::new("bash");
    command.args(["-c", script]).current_dir(dir).env_clear().env("PATH", "/usr/bin:/bin");
    let output = command.uid(user).gid(user).output().unwrap();
    text(&[output.stdout, output.stderr].concat())
}

#[test]
fn another_user_reaches_no_data_of_a_default_cluster_or_ring() {
    if !has_curl() || !rustix::process::geteuid().is_root() {
        return println!("SKIPPED: only root can become another user");
    }
    let shared = tempfile::tempdir_in("/tmp").unwrap();
    let (home, mut sandbox) = (shared.path(), Sandbox::for_ring("second-user"));
    set_mode(home, 0o755);
    fs::copy(env!("CARGO_BIN_EXE_shardlab"), home.join("shardlab")).unwrap();
    for dir in ["data", "r"] {
        fs::create_dir(home.join(dir)).unwrap();
        set_mode(&home.join(dir), 0o755);
        symlink(home.join(dir), sandbox.root.join(dir)).unwrap();
    }
    let (http, grpc) = (free_http_ports(), free_http_ports());
    let up = format!("cluster up --groups 1 --replicas 1 --http {http} --grpc {grpc} --dir data");
    let cluster = sandbox.start_cluster(&args(&up), "cluster");
    sandbox.run_ok(&args(&format!("kv put key {VALUE} --dir data")));
    // Earlier releases left their files open.
    sandbox.stop(cluster, "-TERM");
    sandbox.run_script("chmod -R a+rX data/");
    sandbox.start_cluster(&args("cluster up --dir data"), "cluster");
    let (_, ring) = crate::ring::start(&mut sandbox, "--nodes 3");
    crate::ring::ring(&sandbox, &format!("put key {VALUE}"));
    let saved = home.display();
    sandbox.run_ok(&args(&format!("cluster backup {saved}/cluster.backup --dir data")));
    crate::ring::ring(&sandbox, &format!("backup {saved}/ring.backup"));

    let ports = addresses(&sandbox, "g1-1");
    let endpoint = config(&sandbox).find("g1-1").unwrap().address.clone();
    let talk = |address: &Option<String>, request: &str| {
        let port = port(address);
        format!("exec 3<>/dev/tcp/127.0.0.1/{port}; printf '{request}' >&3; timeout 1 cat <&3")
    };
    let grpc_get = format!(
        "printf '\\0\\0\\0\\0\\5\\n\\3key' | curl -s --http2-prior-knowledge --data-binary @- -H \
         'content-type: application/grpc' 127.0.0.1:{}/shardlab.v1.Kv/Get",
        grpc + 1
    );
    let reads = [
        format!("grep -rah {VALUE} data"),
        format!("grep -rah {VALUE} r"),
        "cat cluster.backup".into(),
        "cat ring.backup".into(),
        format!("./shardlab kv get key --endpoint {endpoint} --timeout 5s"),
        "./shardlab ring get key --dir r".into(),
        format!("curl -s 127.0.0.1:{}/v1/kv/key", http + 1),
        format!("curl -s {ring}/v1/ring/key"),
        grpc_get,
        talk(&ports.redis, "GET key\\r\\n"),
        talk(&ports.redis, "AUTH guess\\r\\nGET key\\r\\n"),
        talk(&ports.memcached, "get key\\r\\n"),
    ];
    for script in reads {
        let printed = run_as(NOBODY, home, &script);
        assert!(!printed.contains(VALUE), "{script}: {printed}");
        // The script does work.
        assert!(run_as(0, home, &script).contains(VALUE), "{script}");
    }
    for script in [
        format!("./shardlab kv put key x --endpoint {endpoint} --timeout 5s"),
        "./shardlab ring put key x --blind --dir r".into(),
        format!("curl -s -X PUT -d x 127.0.0.1:{}/v1/kv/key", http + 1),
        format!("curl -s -X PUT -d x {ring}/v1/ring/key"),
        // These close the connection at once, after which the kernel may not know their user.
        format!("printf 'SET key x\\r\\n' >/dev/tcp/127.0.0.1/{}", port(&ports.redis)),
        format!("printf 'delete key\\r\\n' >/dev/tcp/127.0.0.1/{}", port(&ports.memcached)),
    ] {
        run_as(NOBODY, home, &script);
    }
    assert_eq!(sandbox.run_ok(&args("kv get key --dir data")).trim(), VALUE);
    assert_eq!(crate::ring::ring(&sandbox, "get key").trim(), VALUE);
    let refusal = run_as(NOBODY, home, &format!("./shardlab kv get key --endpoint {endpoint}"));
    assert!(refusal.lines().count() == 1 && refusal.contains("user"), "{refusal}");
    assert!(run_as(NOBODY, home, "cat data/http-token").contains("Permission denied"));
    // The sandbox finds its nodes through the links.
    drop(sandbox);
}

#[test]
fn a_secret_protects_every_port_also_after_a_restore() {
    if !has_curl() || !has_tool("redis-cli", "redis-tools") {
        return;
    }
    let (mut sandbox, http) = (Sandbox::new("secret-everywhere"), free_http_ports());
    fs::write(sandbox.root.join("secret"), "0123456789abcdef0123").unwrap();
    let small = "--groups 1 --replicas 1";
    let up = format!("cluster up {small} --secret-file secret --http {http} --redis --dir data");
    let up = sandbox.start_cluster(&args(&up), "up");
    sandbox.run_ok(&args(&format!("kv put key {VALUE} --dir data")));
    let check_ports = |sandbox: &Sandbox| {
        let url = format!("127.0.0.1:{}/v1/kv/key", http + 1);
        sandbox.run_script(&format!(
            "test $(curl -s -o /dev/null -w '%{{http_code}}' {url}) = 401
             test $(curl -s -H \"Authorization: Bearer $(cat data/http-token)\" {url}) = {VALUE}"
        ));
        assert!(redis(sandbox, "m1", "", "get key").starts_with("NOAUTH"));
        let endpoint = config(sandbox).find("m1").unwrap().address.clone();
        let (_, line) = sandbox.run_err(&args(&format!("kv get key --endpoint {endpoint}")));
        assert!(line.contains("secret"), "{line}");
    };
    check_ports(&sandbox);
    sandbox.run_ok(&args("cluster backup saved --dir data"));
    sandbox.stop(up, "-TERM");
    fs::remove_dir_all(sandbox.root.join("data")).unwrap();
    sandbox.run_ok(&args(&format!("cluster restore saved {small} --dir data")));
    sandbox.start_cluster(&args(&format!("cluster up --http {http} --redis --dir data")), "up");
    check_ports(&sandbox);
    let (code, line) = sandbox
        .run_err(&args(&format!("cluster up {small} --secret-file secret --memcached --dir bad")));
    assert!(code == 2 && line.contains("memcached has no passwords"), "{line}");

    sandbox.start_cluster(&args(&format!("cluster up {small} --dir open")), "up-open");
    let open = server::ClusterConfig::load(&sandbox.root.join("open/cluster.toml")).unwrap();
    let restore = format!("cluster restore saved --endpoint {}", open.find("m1").unwrap().address);
    let (_, line) = sandbox.run_err(&args(&restore));
    assert!(line.contains("with a shared secret, which this one lacks"), "{line}");
    sandbox.run_ok(&args(&format!("{restore} --drop-protection")));
}

#[test]
fn the_backup_of_a_cluster_with_tls_is_restored_with_tls_on_every_port() {
    let mut sandbox = Sandbox::new("restore-tls");
    let up = "cluster up --groups 1 --replicas 1 --tls-all --dir old";
    let up = sandbox.start_cluster(&args(up), "up");
    sandbox.run_ok(&args("cluster backup saved --dir old"));
    sandbox.stop(up, "-TERM");
    sandbox.run_ok(&args("cluster restore saved --groups 1 --replicas 1 --dir data"));
    let config = config(&sandbox);
    assert!(config.tls.is_some() && config.redis.tls && config.memcached.tls && config.http.tls);
}
