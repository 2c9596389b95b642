//! A request means what its client thinks: tags do not repeat, no header is ignored, and a printed
//! key names only that key.

use crate::browser::Browser;
use crate::http::{HttpCluster, has_curl};
use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, text, wait_until};
use kvapi::{OpKind, Precondition, TxnOp};
use serde_json::Value;
use server::ClusterConfig;
use server::client::{CasResult, Client, ClientOptions};
use shardlab::kvraft::{Expect, KvCommand};
use std::process::Command;
use tokio::runtime::Runtime;

const KEY: &str = "/v1/kv/k";
/// No write honours these headers. Each comes with the status of its refusal.
const REFUSED: [(&str, u16); 11] = [
    ("Content-Range: bytes 0-4/5", 400),
    ("Content-Range: bytes 6-6/10", 400),
    ("Range: bytes=6-", 400),
    ("Transfer-Encoding: gzip, chunked", 400),
    ("If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT", 400),
    ("If-Range: \"9\"", 400),
    ("If: ([\"9\"])", 400),
    ("Expect: 202-accepted", 417),
    ("X-HTTP-Method-Override: PATCH", 400),
    ("Content-MD5: AAAA", 400),
    ("Content-Digest: sha-256=:AAAA:", 400),
];
const ENCODED: &str = "Content-Encoding: gzip";

fn with_client(cluster: &HttpCluster, work: impl AsyncFnOnce(Client)) {
    let config = ClusterConfig::load(&cluster.sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoints = Vec::from_iter(config.nodes.values().map(|node| node.address.clone()));
    Runtime::new().unwrap().block_on(async {
        work(Client::connect(&endpoints, ClientOptions::default()).await.unwrap()).await;
    });
}

#[test]
fn an_entity_tag_does_not_match_the_successor_of_its_key() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::small("http-tags", 1);
    let create = ["-X", "PUT", "-d", "new", "-H", "If-None-Match: *"];
    let mut tag = cluster.header(KEY, &create, "etag");
    for ending in ["put k old --ttl 1ms", "delete k"] {
        cluster.sandbox.run_ok(&args(&format!("kv {ending} --dir data")));
        wait_until("the key is new", || (cluster.curl(2, KEY, &create).0 == 201).then_some(()));
        let condition = format!("If-Match: {tag}");
        for (method, query) in [("PUT", ""), ("POST", "?append"), ("DELETE", ""), ("GET", "")] {
            cluster.check(2, &format!("{KEY}{query}"), &["-X", method, "-H", &condition], 412, "");
        }
        cluster.check(2, KEY, &["-H", &format!("If-None-Match: {tag}")], 200, "new");
        tag = cluster.header(KEY, &[], "etag");
    }
    for path in [KEY, "/read/k"] {
        cluster.check(2, path, &["-H", &format!("If-None-Match: \"x\", W/{tag}")], 304, "");
    }
    cluster.check_condition(2, KEY, &format!("If-Match: {tag}"), 204);
    let append = ["-d", "y", "-H", "If-Match: 2", "-H", "Idempotency-Key: a"];
    let tag = cluster.header("/v1/kv/k?append", &append, "etag");
    assert_eq!(cluster.header("/v1/kv/k?append", &append, "etag"), tag);
    assert_eq!(cluster.curl(2, KEY, &[]), (200, "xy".into()));
    cluster.check(2, KEY, &["-X", "DELETE", "-H", &format!("If-Match: {tag}")], 204, "");
    // A node of the last release has executed the first attempt.
    with_client(&cluster, async |client| {
        let command = KvCommand::Append { key: "k".into(), value: "z".into() };
        client.execute(command, Some("b".into())).await.unwrap();
    });
    cluster.check(2, "/v1/kv/k?append", &["-d", "z", "-H", "Idempotency-Key: b"], 201, "");
    assert_eq!(cluster.curl(2, KEY, &[]), (200, "z".into()));
}

#[test]
fn a_header_or_parameter_is_honoured_or_changes_nothing() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::small("http-headers", 1);
    let digest = "Content-MD5: eB5eJF1ptWaXm4bijSPyxw==";
    cluster.check(1, KEY, &["-X", "PUT", "-d", "0123456789", "-H", digest], 201, "");
    let writes = [
        ("PUT", KEY),
        ("DELETE", KEY),
        ("POST", "/write"),
        ("POST", "/update"),
        ("GET", "/delete/k"),
    ];
    for (method, path) in writes {
        let write = ["-X", method, "-d", "key=k&value=x"];
        for (header, status) in REFUSED.into_iter().chain([("Ring-Context: 00", 400)]) {
            cluster.check(1, path, &[&write[..], &["-H", header]].concat(), status, "{");
        }
        cluster.check(1, &format!("{path}?ttl=5"), &write, 400, "{");
        if ["PUT", "POST"].contains(&method) {
            cluster.check(1, path, &[&write[..], &["-H", ENCODED]].concat(), 415, "{");
        }
    }
    cluster.check(1, KEY, &["-d", "x"], 405, "{");
    cluster.check(1, "/v1/kv", &["-H", "If-Match: 1"], 400, "{");
    assert_eq!(cluster.header("/delete/k", &["-I"], "allow"), "GET");
    for (range, part) in [("2-3", "23"), ("8-", "89"), ("-3", "789"), ("9-99", "9")] {
        assert_eq!(cluster.curl(1, KEY, &["-r", range]), (206, part.into()));
    }
    cluster.check(1, KEY, &["-r", "10-"], 416, "{");
    cluster.check(1, KEY, &["-r", "2-3", "-H", "If-Range: \"9\""], 200, "0123456789");
    cluster.check(1, &format!("{KEY}{}", "k".repeat(2_000)), &[], 404, "{");
    let output = cluster.sandbox.run(&args("kv get k --raw --json --dir data"));
    assert!(output.stdout.starts_with(b"{") && text(&output.stderr).contains("--raw"));
    for path in ["/write?_=1", "/update?_=1"] {
        cluster.check(1, path, &["-d", "key=k&value=x"], 200, "{");
    }
    for header in ["Content-Encoding: UTF-8", "Content-Range: bytes 0-2/3"] {
        cluster.check(1, KEY, &["-X", "PUT", "-d", "abc", "-H", header], 204, "");
    }
}

#[test]
fn an_entity_tag_works_wherever_a_version_is_expected() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::small("http-tag-as-version", 1);
    let tag = |options: &[&str]| -> u64 {
        cluster.header(KEY, options, "etag").trim_matches('"').parse().unwrap()
    };
    let cas = |tag: u64| format!("kv cas k two --version {tag} --dir data");
    let first = tag(&["-X", "PUT", "-d", "one"]);
    assert_eq!(cluster.sandbox.run_ok(&args(&cas(first))), "version 2\n");
    let (code, error) = cluster.sandbox.run_err(&args(&cas(first)));
    assert!(code == 1 && error.contains("has the value `two` and version 2"), "{error}");

    cluster.check(1, KEY, &["-X", "DELETE"], 204, "");
    assert!(cluster.sandbox.run_err(&args(&cas(first))).1.contains("is absent"));
    let successor = tag(&["-X", "PUT", "-d", "one"]);
    with_client(&cluster, async |client| {
        let mismatch = CasResult::Mismatch { value: Some("one".into()), version: 1 };
        assert_eq!(client.cas("k", Expect::Version(first), "x").await.unwrap(), mismatch);
        for tag in [first, successor, successor] {
            let append = TxnOp::new("k", OpKind::Append("+".into()));
            client.transact(append.only_if(Precondition::Version(tag)).into()).await.unwrap();
        }
        // Logs contain `SETRANGE` in this form, but for a client it is a version like any other.
        let prepend = TxnOp::new("k", OpKind::Prepend("-".into()));
        let unreached = Precondition::Version(0xff6f_7006_0000_0000);
        client.transact(prepend.only_if(unreached).into()).await.unwrap();
        // That form has no room for a condition, which must not be dropped.
        let overwrite = TxnOp::new("k", OpKind::SetRange { offset: 0, bytes: "-".into() });
        let refusal = client.transact(overwrite.only_if(unreached).into()).await.unwrap_err();
        assert!(refusal.to_string().contains("cannot have a condition"), "{refusal}");
    });
    assert_eq!(cluster.curl(1, KEY, &[]), (200, "one+".into()));
}

/// Release 0.1.1 answers each of these requests correctly.
#[test]
fn a_header_or_parameter_that_cannot_change_the_result_is_accepted() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::small("http-harmless", 1);
    let date = "Sat, 01 Jan 2000 00:00:00 GMT";
    for header in [
        &*format!("If-Modified-Since: {date}"),
        "Content-Encoding: binary",
        "Content-Digest: crc32c=:Nks/tw==:",
        "Digest: SHA=qZk+NkcGgWq6PiVxeFDCbJzQ2J0=",
        "Content-MD5: 900150983CD24FB0D6963F7D28E17F72",
    ] {
        cluster.check(1, KEY, &["-X", "PUT", "-d", "abc", "-H", header], 201, "");
        cluster.check(1, KEY, &["-H", &format!("If-Unmodified-Since: {date}")], 200, "abc");
        cluster.check(1, KEY, &["-X", "DELETE", "-H", ENCODED], 204, "");
    }
    cluster.check(1, "/write?consistency=linearizable", &["-d", "key=k&value=x"], 200, "{");
    cluster.check(1, "/delete/k", &["-H", ENCODED], 200, "{");
}

/// What a command prints on a terminal.
fn on_terminal(sandbox: &Sandbox, command: &str) -> String {
    let line = format!("'{}' {command}", sandbox.command(&[]).get_program().display());
    let mut script = Command::new("script");
    script.args(["-qc", &line, "/dev/null"]).current_dir(&sandbox.root);
    let printed = String::from_utf8(script.output().unwrap().stdout).unwrap().replace("\r\n", "\n");
    let is_control = |it: char| it.is_control() && !"\t\n".contains(it);
    assert!(!printed.contains(is_control), "{command}: {printed:?}");
    printed
}

#[test]
fn a_printed_key_reaches_only_that_key() {
    if !has_curl() || !has_tool("python3", "python3") || !has_tool("script", "bsdutils") {
        return;
    }
    let cluster = HttpCluster::small("http-keys", 1);
    let keys =
        b"tmp/../keep|keep|d/../../../delete/keep||.|..|./a|a/|/a|a//b|%2e%2e|?key=.|a\\..\\b|\
                 {a}[1-2]#b |\xff|\xfe|a\nkeep|a\0b|keep;|\x1b[2J|\xc2\x9b2J";
    let keys = Vec::from_iter(keys.split(|byte| *byte == b'|'));
    with_client(&cluster, async |client| {
        for (nth, key) in keys.iter().enumerate() {
            client.put(*key, format!("{nth};")).await.unwrap();
        }
    });
    let json = |path| cluster.curl(1, path, &[]).1.parse::<Value>().unwrap();
    let listing = json("/v1/kv");
    let items = listing["items"].as_array().unwrap();
    let field = |name| Vec::from_iter(items.iter().map(|item| item[name].as_str().unwrap()));
    let (listed, values) = (field("key"), field("value").concat());
    let base = format!("http://127.0.0.1:{}", cluster.port + 1);
    let urls = Vec::from_iter(listed.iter().map(|key| format!("{base}/v1/kv/{key}")));
    let run = |program, options: &[&str]| {
        text(&Command::new(program).args(options).args(&urls).output().unwrap().stdout)
    };
    assert_eq!(run("curl", &["-s"]), values);
    let python = "import sys, urllib.request as r\n\
                  for u in sys.argv[1:]: print(r.urlopen(r.urljoin(u, u)).read().decode(), end='')";
    assert_eq!(run("python3", &["-c", python]), values);
    if let Some(browser) = Browser::start() {
        browser.open(&base);
        let script = "const read = async (key) => (await fetch('/v1/kv/' + key)).text();
                      return Promise.all([...arguments].map(read)).then((all) => all.join(''));";
        assert_eq!(browser.run(script, &listed), values);
    }
    let (_, changes) = cluster.curl(1, &format!("/v1/watch?from=0&limit={}", keys.len()), &[]);
    assert!(listed.iter().all(|key| changes.contains(&format!("\"key\":\"{key}\""))), "{changes}");
    let pairs = json("/read");
    let with_path = pairs.as_array().unwrap().iter().filter(|pair| pair["path"].is_string());
    assert_eq!(with_path.clone().count(), keys.len() - 1);
    for pair in with_path {
        let (_, found) = cluster.curl(1, &format!("/read/{}", pair["path"].as_str().unwrap()), &[]);
        assert_eq!(found.parse::<Value>().unwrap(), *pair);
        cluster.check(1, "/update", &["-d", &found], 200, "{");
    }
    cluster.check(1, "/v1/kv/?key=.?append", &["-X", "PUT"], 400, "{");
    check_commands(&cluster.sandbox, &listed, &values);
    assert_eq!(run("curl", &["-s", "-X", "DELETE"]), "");
    assert_eq!(cluster.sandbox.run_ok(&args("kv scan --dir data")), "");
}

fn check_commands(sandbox: &Sandbox, listed: &[&str], values: &str) {
    let scanned = sandbox.run_ok(&args("kv scan --encoded --dir data"));
    assert_eq!(Vec::from_iter(scanned.lines().flat_map(|line| line.split('\t').next())), listed);
    let reads: String = listed.iter().map(|key| format!("get --raw '{key}'\n")).collect();
    let output = sandbox.run_with_input(&args("kv shell --encoded --dir data"), &reads);
    assert_eq!(text(&output.stdout), values);
    sandbox.run_ok(&args("kv put keep \x1b[1m --dir data"));
    assert_eq!(
        sandbox.run_ok(&args("kv scan keep --limit 1 --dir data")),
        "keep\t\x1b[1m\n",
        "in a pipe"
    );
    for (command, expected) in [
        ("kv scan --dir data", "\na%0Akeep\t"),
        ("kv scan --json --dir data", "\\u009b2J"),
        ("kv watch %1B --encoded --from 0 --limit 1 --dir data", "put\t%1B%5B2J\t"),
        ("kv watch keep --from 0 --limit 4 --dir data", "put\tkeep\t\\x1b[1m"),
        ("kv get keep --dir data", "\\x1b[1m"),
        ("kv cas keep x --absent --dir data", "`\\x1b[1m`"),
        ("kv get '\x07' --dir data", "`%07`"),
        ("inspect data/g1-1 --keys", "\n%252e%252e\t"),
        ("inspect data/g1-1", "\\x1b[2J"),
    ] {
        let printed = on_terminal(sandbox, command);
        assert!(printed.contains(expected), "{command}: {printed}");
    }
}

#[test]
fn a_ring_ignores_no_condition_and_an_old_context_replaces_nothing() {
    if !has_curl() || !has_tool("script", "bsdutils") {
        return;
    }
    let (mut sandbox, port) = (Sandbox::for_ring("ring-semantics"), free_http_ports());
    let up = format!("ring up --nodes 1 --zones 1 --n 1 --r 1 --w 1 --http {port} --dir r");
    let first = sandbox.start_cluster(&args(&up), "up");
    let (mut ring, path) = (HttpCluster { sandbox, port }, "/v1/ring/k");
    ring.check(1, path, &["-X", "PUT", "-d", "old"], 204, "");
    let of_clusters = ["If-Match: 1", "If-None-Match: *", "Idempotency-Key: a"].map(|it| (it, 400));
    for (header, status) in REFUSED.into_iter().chain(of_clusters).chain([(ENCODED, 415)]) {
        ring.check_condition(1, path, header, status);
    }
    ring.check(1, path, &[], 200, "{\"values\":[\"old\"]}");
    ring.check(1, "/v1/ring/?key=..&w=1", &["-X", "PUT", "-d", "\x1b[1m"], 204, "");
    assert_eq!(on_terminal(&ring.sandbox, "ring get %2E. --encoded --dir r"), "\\x1b[1m\n");

    let context = format!("Ring-Context: {}", ring.header(path, &[], "ring-context"));
    let delete = ["-X", "DELETE", "-H", &context];
    let assert_successor_stays = |ring: &HttpCluster| {
        ring.check(1, path, &["-X", "PUT", "-d", "new"], 204, "");
        ring.check(1, path, &delete, 204, "");
        ring.check(1, path, &[], 200, "{\"values\":[\"new\"]}");
    };
    ring.check(1, path, &delete, 204, "");
    assert_successor_stays(&ring);
    ring.sandbox.stop(first, "-INT");
    ring.sandbox.run_script("mv r old; mkdir r; cp old/ring.toml r");
    ring.sandbox.start_cluster(&args("ring up --dir r"), "again");
    assert_successor_stays(&ring);
}
