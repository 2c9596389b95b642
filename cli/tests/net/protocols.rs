//! The real clients of Redis and memcached against real nodes.

use crate::http_client::get;
use crate::sandbox::{Sandbox, TIMEOUT, args, free_http_ports, has_tool, text, wait_until};
use server::{ClusterConfig, ProtocolAddresses};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use testkit::tool::python_with;

/// With 16 shards, the key `a` is in the last shard, and `b` in shard 3.
const SHARD_OF_A: u32 = 15;
/// Python libraries: the module, its Debian package, and a script that uses it.
pub const REDIS_PY: [&str; 3] = ["redis", "python3-redis", include_str!("clients/use_redis.py")];
const PYMEMCACHE: [&str; 3] =
    ["pymemcache", "python3-pymemcache", include_str!("clients/use_memcached.py")];

pub fn config(sandbox: &Sandbox) -> ClusterConfig {
    ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap()
}

pub fn addresses(sandbox: &Sandbox, node: &str) -> ProtocolAddresses {
    let config = config(sandbox);
    config.protocols_advertised(config.find(node).unwrap())
}

pub fn port(address: &Option<String>) -> &str {
    address.as_ref().unwrap().rsplit_once(':').unwrap().1
}

/// Runs a program with this input. Returns whether it succeeded, and the words that it printed.
fn run(sandbox: &Sandbox, command: &str, input: &str) -> (bool, String) {
    let words = args(command);
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).current_dir(&sandbox.root).env_remove("REDISCLI_AUTH");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let printed = text(&[output.stdout, output.stderr].concat());
    (output.status.success(), args(&printed).join(" "))
}

/// Sends commands, which `;` separates, on one connection of redis-cli to a node.
pub fn redis(sandbox: &Sandbox, node: &str, options: &str, commands: &str) -> String {
    let command = format!("redis-cli -p {} {options}", port(&addresses(sandbox, node).redis));
    run(sandbox, &command, &(commands.replace(';', "\n") + "\n")).1
}

/// Runs a script that checks the replies which its library gets.
pub fn run_python(sandbox: &Sandbox, [module, package, script]: [&str; 3], arguments: &str) {
    let Some(python) = python_with(module, package) else { return };
    let (passed, report) = run(sandbox, &format!("{python} - {arguments}"), script);
    assert!(passed && report.ends_with("passed"), "{module}: {report}");
}

pub fn connect(address: &Option<String>, sent: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address.as_ref().unwrap()).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(sent.as_bytes()).unwrap();
    stream
}

/// Returns everything that a node sends until it closes the connection.
fn until_closed(mut stream: TcpStream) -> String {
    let mut received = String::new();
    stream.read_to_string(&mut received).unwrap();
    received
}

/// Moves the shard of the key `a` to a group, unless it is there.
fn move_a_to(sandbox: &Sandbox, group: u32) {
    sandbox.run(&args(&format!("cluster move {SHARD_OF_A} {group} --dir data")));
}

#[test]
fn every_node_serves_real_clients_of_redis_and_memcached() {
    if !has_tool("redis-cli", "redis-tools") || !has_tool("memccapable", "libmemcached-tools") {
        return;
    }
    let mut sandbox = Sandbox::new("protocols");
    let http = free_http_ports();
    let command = format!("cluster up --groups 1 --replicas 1 --http {http} --dir data");
    let up = sandbox.start_cluster(&args(&command), "up");
    let first = addresses(&sandbox, "m1");
    let hint = format!("redis-cli -h 127.0.0.1 -p {}\n", port(&first.redis));
    assert!(sandbox.read("up").contains(&hint), "{}", sandbox.read("up"));
    check_commands(&sandbox);
    check_metrics(http + 1);
    check_expiry_during_a_move(&sandbox);
    check_redis_benchmark(&sandbox);
    run_python(&sandbox, REDIS_PY, &format!("single {}", port(&first.redis)));
    run_python(&sandbox, PYMEMCACHE, port(&first.memcached));
    let (passed, report) = run(
        &sandbox,
        &format!("memccapable -a -t 60 -h 127.0.0.1 -p {}", port(&first.memcached)),
        "",
    );
    assert!(passed && report.contains("All tests passed"), "{report}");
    check_the_loss_of_a_group(&sandbox);
    assert!(sandbox.stop(up, "-TERM").success());
}

fn check_commands(sandbox: &Sandbox) {
    // Some libraries fail unless the version is three numbers.
    let version = until_closed(connect(&addresses(sandbox, "m1").memcached, "version\r\nquit\r\n"));
    assert_eq!(version, "VERSION 1.6.18\r\n");
    assert_eq!(redis(sandbox, "m1", "", "set b 5; incr b; get b"), "OK 6 6");
    assert_eq!(sandbox.run_ok(&args("kv incr b -8 --dir data")), "-2\n");
    let commands = format!("get b\r\nset b 0 0 1\r\n0\r\nincr b {}\r\nquit\r\n", u64::MAX);
    let replies = until_closed(connect(&addresses(sandbox, "g1-1").memcached, &commands));
    assert_eq!(replies, format!("VALUE b 0 2\r\n-2\r\nEND\r\nSTORED\r\n{}\r\n", u64::MAX));
    let replies = redis(sandbox, "g1-1", "", "mset a 1 b 2 c 3; mget c a b; del a c d");
    assert_eq!(replies, "OK 3 1 2 2");
    let replies = redis(sandbox, "m1", "", "multi; set {t}x one; incr {t}y; exec");
    assert_eq!(replies, "OK QUEUED QUEUED OK 1");
    assert_eq!(redis(sandbox, "m1", "", "dbsize; keys *"), "3 b {t}x {t}y");
    let (code, error) = sandbox.run_err(&args("kv incr {t}x --dir data"));
    assert!(code == 1 && error.contains("not a 64-bit integer"), "{code} {error}");
    // Both nodes have forwarded commands to g1-1, but only the other node needed a connection.
    let line = "connected to g1-1 at";
    assert!(sandbox.read("data/m1/log").contains(line));
    assert!(!sandbox.read("data/g1-1/log").contains(line), "a node has connected to itself");
}

#[test]
fn a_node_executes_the_commands_of_a_client_that_does_not_wait_for_replies() {
    let mut sandbox = Sandbox::new("protocols-closing");
    let command = "cluster up --groups 1 --replicas 1 --any-ports --dir data";
    let up = sandbox.start_cluster(&args(command), "up");
    let ProtocolAddresses { redis, memcached, .. } = addresses(&sandbox, "m1");
    let half_closed = |address, commands: &str| {
        let stream = connect(address, commands);
        stream.shutdown(Shutdown::Write).unwrap();
        until_closed(stream)
    };
    for (address, command, replies) in [
        (&redis, "INCR n\r\n", 1),
        (&memcached, "incr n 1\r\n", 1),
        (&memcached, "incr n 1 noreply\r\n", 0),
        (&memcached, "incr n 1 noreply\r\nversion\r\n", 1),
    ] {
        assert_eq!(half_closed(&redis, "SET n 0\r\n"), "+OK\r\n");
        assert_eq!(half_closed(address, &command.repeat(1_000)).lines().count(), 1_000 * replies);
        // A node can tell the user only of a socket that is still open.
        let mut stream =
            connect(address, if address == &redis { "PING\r\n" } else { "version\r\n" });
        BufReader::new(&stream).read_line(&mut String::new()).unwrap();
        stream.write_all(command.repeat(1_000).as_bytes()).unwrap();
        drop(stream);
        wait_until(&format!("each {command:?} is executed"), || {
            (half_closed(&redis, "GET n\r\n") == "$4\r\n2000\r\n").then_some(())
        });
    }
    assert!(sandbox.stop(up, "-TERM").success());
}

/// redis-benchmark fails at the first reply that is an error.
fn check_redis_benchmark(sandbox: &Sandbox) {
    let address = addresses(sandbox, "m1").redis;
    // It has no test for `MGET`, but repeats any command.
    for load in ["-t set,get,incr,mset", "mget {t}x {t}y"] {
        let command = format!("redis-benchmark -p {} -n 480 -c 5 -P 4 -q {load}", port(&address));
        let (passed, report) = run(sandbox, &command, "");
        assert!(passed, "{load}: {report}");
    }
    assert_eq!(redis(sandbox, "g2-1", "", "get counter:__rand_int__"), "480");
}

/// The first node has served one `INCR` so far.
fn check_metrics(port: u16) {
    let sample = r#"interface="redis",command="incr",outcome="ok"} 1"#;
    wait_until("the metrics count the command", || {
        get(port, "/metrics")?.lines().any(|line| line.ends_with(sample)).then_some(())
    });
}

fn check_expiry_during_a_move(sandbox: &Sandbox) {
    assert_eq!(sandbox.run_ok(&args("kv put a 1 --ttl 1h --dir data")), "version 1\n");
    sandbox.run_ok(&args("cluster join 2 --replicas 1 --dir data"));
    move_a_to(sandbox, 1);
    let start = Instant::now();
    assert_eq!(redis(sandbox, "m1", "", "set {a}short 1 px 1500"), "OK");
    move_a_to(sandbox, 2);
    // The node of the new group serves Redis clients like the first ones.
    wait_until("the key expires", || {
        (redis(sandbox, "g2-1", "", "exists {a}short") == "0").then_some(())
    });
    assert!(start.elapsed() >= Duration::from_millis(1_500), "the key has expired early");
    wait_until("the disk of group 2 has the shard without the expired key", || {
        let keys = sandbox.run_ok(&args("inspect data/g2-1 --keys"));
        (keys.lines().any(|line| line == "a\t1") && !keys.contains("short")).then_some(())
    });
    let ttl: u32 = redis(sandbox, "g1-1", "", "ttl a").parse().unwrap();
    assert!((3_000..3_600).contains(&ttl), "{ttl}");
}

/// Group 2 owns the key `a`, and stops.
fn check_the_loss_of_a_group(sandbox: &Sandbox) {
    let [first, second, third] = ["m1", "g1-1", "g2-1"].map(|node| addresses(sandbox, node));
    let discovers = |nodes: &[&ProtocolAddresses]| {
        let reply = until_closed(connect(&first.discovery, "get-servers\r\nquit\r\n"));
        let is_named = |node: &&ProtocolAddresses| {
            reply.lines().any(|line| Some(line) == node.memcached.as_deref())
        };
        (reply.lines().count() == nodes.len() + 1 && nodes.iter().all(is_named)).then_some(())
    };
    wait_until("discovery names all nodes", || discovers(&[&first, &second, &third]));
    // These nodes get a session and a connection to the group, so that they send the next write.
    for node in ["m1", "g1-1"] {
        assert_eq!(redis(sandbox, node, "", "set a 1"), "OK");
    }
    let mut idle = BufReader::new(connect(&third.redis, "PING\r\n"));
    idle.read_line(&mut String::new()).unwrap();
    sandbox.run_ok(&args("cluster stop g2-1 --dir data"));
    assert_eq!(until_closed(idle.into_inner()), "");
    let redis_write = connect(&first.redis, "INCR a\r\nPING\r\n");
    let memcached_write = connect(&second.memcached, "incr a 1\r\nversion\r\n");
    wait_until("discovery omits the stopped node", || discovers(&[&first, &second]));
    for (stream, error, lines) in [(redis_write, "-ERR", 2), (memcached_write, "SERVER_ERROR", 1)] {
        let reply = until_closed(stream);
        let is_unknown = reply.starts_with(&format!("{error} outcome unknown"));
        assert!(is_unknown && reply.lines().count() == lines, "{reply}");
    }
}

#[test]
fn a_protected_cluster_redirects_redis_clients_and_demands_its_token_or_certificates() {
    if !has_tool("redis-cli", "redis-tools") {
        return;
    }
    let mut sandbox = Sandbox::new("protocols-protected");
    let command = "cluster up --replicas 1 --tls --redis --redis-redirects --dir data";
    let up = sandbox.start_cluster(&args(command), "up");
    assert_eq!(addresses(&sandbox, "m1").memcached, None, "memcached would bypass TLS");
    let password = format!("--no-auth-warning -a {}", sandbox.read("data/http-token"));
    for (group, owner, other) in [(1, "g1-1", "g2-1"), (2, "g2-1", "g1-1")] {
        move_a_to(&sandbox, group);
        let moved = format!("MOVED 15495 {}", addresses(&sandbox, owner).redis.unwrap());
        for node in ["m1", other] {
            wait_until(&moved, || {
                (redis(&sandbox, node, &password, "get a") == moved).then_some(())
            });
        }
        let slots = redis(&sandbox, "m1", &password, "cluster slots");
        let last = format!(" 16383 127.0.0.1 {} ", port(&addresses(&sandbox, owner).redis));
        assert!(slots.contains(&last), "{slots}");
        let replies = redis(&sandbox, "m1", &format!("{password} -c"), "incr a");
        assert!(replies.ends_with(&format!(" {group}")), "{replies}");
    }
    let address = addresses(&sandbox, "m1").redis;
    run_python(&sandbox, REDIS_PY, &format!("cluster {}", port(&address)));
    let restart = |change: &dyn Fn(&mut ClusterConfig)| {
        let mut config = config(&sandbox);
        change(&mut config);
        config.save(&sandbox.root.join("data/cluster.toml")).unwrap();
        sandbox.run(&args("cluster stop g2-1 --dir data"));
        sandbox.run(&args("cluster restart g2-1 --dir data"))
    };
    let refused = restart(&|config| {
        config.http.token_file = None;
        let node = config.nodes.values_mut().find(|node| node.name == "g2-1").unwrap();
        node.protocols.redis = Some(format!("0.0.0.0:{}", port(&node.protocols.redis)));
    });
    assert!(text(&refused.stderr).contains("other machines could use Redis"), "{refused:?}");
    let token = sandbox.root.join("data/token");
    fs::write(&token, "0123456789abcdef").unwrap();
    assert!(restart(&|config| config.http.token_file = Some(token.clone())).status.success());
    assert!(redis(&sandbox, "g2-1", "", "get a").starts_with("NOAUTH "));
    let replies = redis(&sandbox, "g2-1", "", "auth 0123456789abcdeg; get a");
    assert!(replies.starts_with("WRONGPASS ") && replies.contains(" NOAUTH "), "{replies}");
    assert_eq!(redis(&sandbox, "g2-1", "", "auth 0123456789abcdef; get a"), "OK 2");
    assert!(restart(&|config| config.redis.tls = true).status.success());
    let tls = "--tls --cacert data/tls/ca.pem";
    let certified = format!("{tls} --cert data/tls/client.pem --key data/tls/client.key");
    assert_eq!(redis(&sandbox, "g2-1", &format!("{certified} get a"), ""), "2");
    for options in ["", tls] {
        assert_ne!(redis(&sandbox, "g2-1", &format!("{options} get a"), ""), "2");
    }
    assert!(sandbox.stop(up, "-TERM").success());
}
