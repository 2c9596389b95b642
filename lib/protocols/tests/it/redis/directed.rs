//! What the comparison with Redis cannot show: shards, failures, passing time, and limits.

use super::script::{PASSWORD, RedisScript, array};
use crate::backend::{MemoryBackend, converse};
use bytes::BytesMut;
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use kvapi::{MAX_BATCH_OPS, MAX_KEY, MAX_VALUE, Txn};
use protocols::redis::{RedisConnection, RedisNode, RedisOptions};
use protocols::{
    Backend, BackendError, BatchFuture, Connection, Endpoint, Flow, Permission, ShardOwner,
};
use std::sync::Arc;
use testkit::gauge::peak_memory_of;

const CROSSSLOT: &str = "-CROSSSLOT Keys in request don't hash to the same slot: use hash tags, as \
    in `{user7}.name` and `{user7}.mail`, or turn off redirects";
pub const EXECABORT: &str = "-EXECABORT Transaction discarded because of previous errors.";

pub struct RedisClient<'a> {
    connection: RedisConnection,
    backend: &'a MemoryBackend,
}

impl<'a> RedisClient<'a> {
    pub fn new(backend: &'a MemoryBackend) -> RedisClient<'a> {
        RedisClient::of(&Arc::default(), backend)
    }

    pub fn of(node: &Arc<RedisNode>, backend: &'a MemoryBackend) -> RedisClient<'a> {
        RedisClient { connection: RedisConnection::new(node.clone()), backend }
    }

    /// Sends inline commands, separated by `;`, as one pipeline.
    pub fn ask(&mut self, commands: &str) -> String {
        self.send(format!("{}\n", commands.replace(';', "\n")).as_bytes())
    }

    /// Returns the lines of the replies, separated by spaces, and `END` if the connection ends.
    pub fn send(&mut self, bytes: &[u8]) -> String {
        let (output, flow) = converse(&mut self.connection, self.backend, [bytes]);
        let end = if flow == Flow::Close { "END" } else { "" };
        (String::from_utf8(output).unwrap().replace("\r\n", " ") + end).trim_end().into()
    }
}

pub fn no_leader() -> BackendError {
    BackendError::NotExecuted("no leader".into())
}

/// Group 1, with this node, owns the shards 0 and 1 (the keys `b` and `c`). Group 2 owns shard 3
/// (the key `a`). Shard 2 (the key `d`) has no known owner.
pub fn two_groups() -> MemoryBackend {
    let endpoint =
        |node| Endpoint { node, host: "host".into(), port: 7000 + node as u16, is_own: node == 2 };
    let own = Some(ShardOwner { group: 1, nodes: vec![endpoint(1), endpoint(2)] });
    let other = Some(ShardOwner { group: 2, nodes: vec![endpoint(3)] });
    MemoryBackend::new(4).with_owners(vec![own.clone(), own, None, other])
}

pub fn redirecting() -> Arc<RedisNode> {
    Arc::new(RedisNode::new(RedisOptions { redirects: true }))
}

#[test]
fn keys_of_several_shards_are_refused_with_redirects() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::of(&redirecting(), &backend);
    for command in ["mset a 1 b 2", "mget a b", "del a b", "exists a b", "rename a b"] {
        assert_eq!(client.ask(command), CROSSSLOT);
    }
    assert_eq!(client.ask("watch a b;multi;incr a;exec"), format!("{CROSSSLOT} +OK +QUEUED *-1"));
    assert_eq!(client.ask("multi;incr a;incr b;exec"), format!("+OK +QUEUED +QUEUED {CROSSSLOT}"));
    assert_eq!(client.ask("multi;del a b;exec"), format!("+OK {CROSSSLOT} {EXECABORT}"));
    assert_eq!(backend.submitted(), []);
    assert_eq!(client.ask("watch a;multi;incr b;exec"), format!("+OK +OK +QUEUED {CROSSSLOT}"));
    // The values of `MSET` are no keys, and different slots of one shard are allowed.
    assert_eq!(client.ask("mset {a}1 b {a}2 b;mset b 1 c 2"), "+OK +OK");
}

#[test]
fn only_a_redirecting_node_answers_moved() {
    let backend = two_groups();
    let mut client = RedisClient::of(&redirecting(), &backend);
    let moved = "-MOVED 15495 host:7003";
    assert_eq!(client.ask("incr b;incr a;incr d"), format!(":1 {moved} :1"));
    assert_eq!(client.ask("multi;incr a;exec"), format!("+OK {moved} {EXECABORT}"));
    assert!(client.ask("hello").contains("mode $7 cluster"));
    assert!(client.ask("info").contains("cluster_enabled:1"));
    assert_eq!(RedisClient::new(&backend).ask("incr a;dbsize"), ":1 :3");
    assert_eq!(client.ask("dbsize;keys *;scan 0"), ":2 *2 $1 b $1 d *2 $1 0 *2 $1 b $1 d");
}

#[test]
fn the_cluster_commands_describe_the_groups() {
    let backend = two_groups();
    let mut client = RedisClient::of(&redirecting(), &backend);
    let mut ask = |command| client.ask(command).replace(&"0".repeat(39), "id");
    assert_eq!(
        ask("cluster slots"),
        "*2 *4 :0 :8191 *4 $4 host :7001 $40 id1 *0 *4 $4 host :7002 $40 id2 *0 \
         *3 :12288 :16383 *4 $4 host :7003 $40 id3 *0"
    );
    assert_eq!(
        ask("cluster nodes"),
        "$298 id1 host:7001@0 master - 0 0 0 connected 0-8191\n\
         id2 host:7002@0 myself,slave id1 0 0 0 connected\n\
         id3 host:7003@0 master - 0 0 0 connected 12288-16383"
    );
    assert!(ask("cluster shards").ends_with(
        "*4 $5 slots *2 :12288 :16383 $5 nodes *1 *14 $2 id $40 id3 $4 port :7003 $2 ip $4 host \
         $8 endpoint $4 host $4 role $6 master $18 replication-offset :0 $6 health $6 online"
    ));
    assert!(ask("cluster info").contains("cluster_state:fail cluster_slots_assigned:12288"));
    assert_eq!(ask("cluster myid;cluster keyslot a;readonly"), "$40 id2 :15495 +OK");
}

#[test]
fn command_info_states_the_positions_of_the_keys() {
    let backend = MemoryBackend::new(1);
    assert_eq!(
        RedisClient::new(&backend).ask("command info MSET client|id"),
        "*2 *10 $4 mset :-3 *1 +write :1 :-1 :2 *1 +@write *0 *0 *0 \
         *10 $9 client|id :2 *0 :0 :0 :0 *0 *0 *0 *0"
    );
}

#[test]
fn the_documentation_lists_every_command() {
    let page = include_str!("../../../../../docs/reference/redis.md");
    let backend = MemoryBackend::new(1);
    let reply = RedisClient::new(&backend).ask("command");
    let names: Vec<_> = reply.split("*10 ").skip(1).map(|row| row.split(' ').nth(1)).collect();
    assert!(names.len() > 60);
    for name in names.into_iter().map(|name| name.unwrap().replace('|', " ").to_uppercase()) {
        assert!(
            page.contains(&format!("`{name}`")) || page.contains(&format!("`{name} ")),
            "{name}"
        );
    }
}

#[test]
fn a_reader_cannot_write_even_in_a_pipeline_or_a_transaction() {
    let backend = MemoryBackend::new(1).with_passwords("reader", "writer");
    let mut client = RedisClient::new(&backend);
    let refused = "-NOPERM this user has no permissions to run the 'del' command";
    assert_eq!(client.ask("get a"), "-NOAUTH Authentication required.");
    assert_eq!(client.ask("auth reader;get a;del a"), format!("+OK $-1 {refused}"));
    assert_eq!(client.ask("multi;del a;exec"), format!("+OK {refused} {EXECABORT}"));
    assert!(backend.submitted().iter().all(Txn::is_read_only));
    assert_eq!(client.ask("auth writer;del a;reset"), "+OK :0 +RESET");
    assert_eq!(client.ask("del a"), "-NOAUTH Authentication required.");
}

#[test]
fn no_script_of_a_reader_reaches_the_store_with_a_write() {
    let backend = MemoryBackend::new(1).with_passwords(PASSWORD, "writer");
    for script in (0..100).map(RedisScript::random) {
        converse(&mut RedisConnection::new(Arc::default()), &backend, script.pieces());
    }
    let submitted = backend.submitted();
    assert!(submitted.len() > 100 && submitted.iter().all(Txn::is_read_only));
}

#[test]
fn an_http_request_ends_the_connection_before_its_body() {
    let backend = MemoryBackend::new(1);
    assert_eq!(RedisClient::new(&backend).ask("POST / HTTP/1.1;;set a 1"), "END");
    assert_eq!(RedisClient::new(&backend).ask("ping;Host: x;;set a 1"), "+PONG END");
    assert_eq!(backend.submitted(), []);
}

#[test]
fn an_unknown_outcome_ends_the_connection_and_nothing_is_sent_again() {
    let backend = MemoryBackend::new(1);
    backend.fail_next(no_leader());
    backend.fail_next(BackendError::Unknown);
    let refusal =
        "-TRYAGAIN not executed: an earlier command of this connection has an unknown outcome";
    assert_eq!(
        RedisClient::new(&backend).ask("incr a;incr a;ping;incr a"),
        format!(
            "-TRYAGAIN not executed: no leader -ERR {} {refusal} {refusal} END",
            BackendError::Unknown
        )
    );
    assert_eq!(backend.submitted().len(), 2);
}

#[test]
fn exec_is_one_transaction_and_fails_after_a_write_of_another_client() {
    let backend = MemoryBackend::new(1);
    let (mut client, mut other) = (RedisClient::new(&backend), RedisClient::new(&backend));
    assert_eq!(
        client.ask("multi;incr a;ping;incr b;exec").split_once('*').unwrap().1,
        "3 :1 +PONG :1"
    );
    assert_eq!(backend.submitted().iter().map(Txn::op_count).collect::<Vec<_>>(), [2]);
    client.ask("watch a");
    other.ask("del a;set a 1");
    // The second `WATCH` must not hide the change.
    assert_eq!(client.ask("watch a;multi;incr b;exec;get b"), "+OK +OK +QUEUED *-1 $1 1");
}

#[test]
fn exec_returns_null_after_a_failed_watch_and_if_it_needs_a_new_watch() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    backend.fail_next(no_leader());
    assert!(client.ask("watch a;multi;incr a;exec").ends_with("leader +OK +QUEUED *-1"));
    client.ask("watch a");
    backend.fail_next(no_leader());
    assert_eq!(client.ask("multi;incr a;exec"), "+OK +QUEUED *-1");
    assert_eq!(client.ask("multi;incr a;exec"), "+OK +QUEUED *1 :1");
}

#[test]
fn keys_expire_after_relative_and_absolute_times() {
    let backend = MemoryBackend::new(1).at(1_000_000);
    let mut client = RedisClient::new(&backend);
    client.ask("set a 1 px 1500;set b 1 exat 1002;set c 1;pexpireat c 1001499");
    assert_eq!(client.ask("pttl a;ttl a;pttl b;pttl c;ttl c"), ":1500 :2 :2000 :1499 :1");
    backend.advance(1_499);
    assert_eq!(client.ask("keys *"), "*2 $1 a $1 b");
    backend.advance(1);
    assert_eq!(client.ask("keys *;pttl b"), "*1 $1 b :500");
}

#[test]
fn a_scan_continues_on_any_connection_of_its_node_only() {
    let (node, backend) = (Arc::default(), MemoryBackend::new(4));
    let ask = |command: &str| RedisClient::of(&node, &backend).ask(command);
    ask("incr a;incr k1;incr k2;incr k3;incr z");
    let first = ask("scan 0 match k* count 2");
    assert!(first.ends_with("*2 $2 k1 $2 k2"), "{first}");
    let next = format!("scan {} match k* count 2", first.split(' ').nth(2).unwrap());
    assert_eq!(ask(&format!("del k2;{next}")), ":1 *2 $1 0 *1 $2 k3");
    let mut elsewhere = RedisClient::new(&backend);
    elsewhere.ask("scan 0 count 1");
    assert!(elsewhere.ask(&next).starts_with("-ERR invalid cursor: it is too old"));
}

#[test]
fn a_node_forgets_old_cursors() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    let first = client.ask("mset a 1 z 1;scan 0 count 1;del a");
    let next = format!("scan {}", first.split(' ').nth(3).unwrap());
    let mut scan_others = |keys: std::ops::Range<u32>| {
        keys.for_each(|key| drop(client.ask(&format!("incr {key};scan 0 count 1;del {key}"))));
        client.ask(&next)
    };
    assert_eq!(scan_others(0..8_192), "*2 $1 0 *1 $1 z");
    assert!(scan_others(8_192..16_384).starts_with("-ERR invalid cursor"));
}

#[test]
fn a_pattern_with_many_stars_does_not_take_exponential_time() {
    let backend = MemoryBackend::new(1);
    let commands = format!("incr {};keys {}b", "a".repeat(MAX_KEY), "*a".repeat(200));
    assert_eq!(RedisClient::new(&backend).ask(&commands), ":1 *0");
}

#[test]
fn a_costly_pattern_reads_small_pages() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    (0..17).for_each(|key| drop(client.ask(&format!("incr {key}"))));
    let mut is_complete = |pattern: &str| {
        client.ask(&format!("scan 0 count 100 match {pattern}")).contains(" $1 0 *")
    };
    assert!(is_complete("*x"));
    assert!(!is_complete(&format!("*{}", "x".repeat(1_000))));
}

#[test]
fn sizes_beyond_the_limits_get_an_error_and_the_connection_continues() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    let (key, value) = ("k".repeat(MAX_KEY), "v".repeat(MAX_VALUE));
    assert_eq!(client.send(&array(&["set", &key, &value])), "+OK");
    let many = |count| (0..count).map(|key| format!(" {key}")).collect::<String>();
    for (commands, what) in [
        (format!("get {key}k"), "key"),
        (format!("append {key} v"), "value"),
        (format!("mget {key} {key} {key} {key} {key}"), "reply"),
        (format!("keys {key}*"), "pattern"),
        (format!("exists{}", many(MAX_BATCH_OPS + 1)), "request"),
        (format!("command info{}", many(1_025)), "request"),
        (format!("watch{};watch a;unwatch", many(MAX_BATCH_OPS)), "set of watched keys"),
        (format!("watch{};multi;incr a;exec", many(MAX_BATCH_OPS)), "transaction"),
        (format!("multi;{}exec", "ping;".repeat(MAX_BATCH_OPS + 1)), "transaction"),
    ] {
        let reply = client.ask(&format!("{commands};ping"));
        assert!(reply.contains(&format!("-ERR {what} is too large")), "{what}: {reply:.200}");
        assert!(reply.ends_with("+PONG"), "{what}");
    }
    let reply = client.send(&array(&["echo"].repeat(8 * MAX_BATCH_OPS + 2)));
    assert!(reply.starts_with("-ERR request is too large"), "{reply}");
    client.ask("multi");
    let replies = client.send(&array(&["set", "a", &value]).repeat(4));
    assert!(replies.starts_with("+QUEUED +QUEUED +QUEUED -ERR transaction is too large"));
    assert_eq!(client.ask("exec;exists a"), format!("{EXECABORT} :0"));
}

#[test]
fn the_replies_of_keys_and_exec_are_bounded() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    for key in 0..4_200 {
        client.send(&array(&["incr", &format!("{key:01024}")]));
    }
    assert!(client.ask("keys *").starts_with("-ERR reply is too large"));
    assert!(client.ask("keys 0*7").starts_with("*420 "));
    client.send(&array(&["client", "setname", &"n".repeat(MAX_VALUE)]));
    let reply = client.ask(&format!("multi;{}exec", "client getname;".repeat(100)));
    assert!(reply.len() < 10 * MAX_VALUE && reply.contains("-ERR reply is too large"));
}

#[test]
fn a_request_that_is_too_large_is_discarded_as_it_arrives() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    let piece = vec![b'v'; 1 << 16];
    let (reply, memory) = peak_memory_of(|| {
        client.send(format!("*3\r\n$3\r\nset\r\n$1\r\na\r\n${}\r\n", 100 << 16).as_bytes());
        (0..100).for_each(|_| assert_eq!(client.send(&piece), ""));
        client.send(b"\r\nexists a\r\n")
    });
    assert!(reply.starts_with("-ERR request is too large") && reply.ends_with(" :0"), "{reply}");
    assert!(memory < 4 * piece.len(), "{memory} bytes");
}

#[test]
fn one_call_writes_a_bounded_part_of_the_replies() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    client.send(&array(&["set", "a", &"v".repeat(MAX_VALUE)]));
    let mut input = BytesMut::from("get a\nget a\nget a\n");
    for _ in 0..3 {
        let mut output = Vec::new();
        let flow = client.connection.serve(&backend, &mut input, &mut output).now_or_never();
        assert!(flow.is_some() && output.len() / MAX_VALUE == 1);
    }
    assert_eq!(client.ask("ping"), "+PONG");
}

/// Accepts transactions, and never delivers their results.
struct SilentBackend(MemoryBackend);

impl Backend for SilentBackend {
    fn shards(&self) -> u32 {
        1
    }

    fn execute(&self, batch: Vec<Txn>) -> BatchFuture<'_> {
        drop(self.0.execute(batch));
        pending().boxed()
    }

    fn keys(
        &self,
        _: bytes::Bytes,
        _: Option<bytes::Bytes>,
        _: u64,
    ) -> BoxFuture<'_, Result<(Vec<bytes::Bytes>, bool), BackendError>> {
        panic!("a scan has overtaken a write")
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        panic!("a count has overtaken a write")
    }

    fn unix_millis(&self) -> u64 {
        0
    }

    fn permission(&self, _: Option<&[u8]>) -> Permission {
        Permission::Write
    }

    fn owners(&self) -> Vec<Option<ShardOwner>> {
        Vec::new()
    }

    fn redirection(&self, _: u32) -> Option<Endpoint> {
        None
    }
}

#[test]
fn a_pipeline_submits_one_window_before_it_waits() {
    let submitted = |commands: &str| {
        let backend = SilentBackend(MemoryBackend::new(1));
        let (mut input, mut output) = (BytesMut::from(commands), Vec::new());
        let mut connection = RedisConnection::new(Arc::default());
        assert_eq!(connection.serve(&backend, &mut input, &mut output).now_or_never(), None);
        backend.0.batches()
    };
    assert_eq!(submitted(&"incr a\n".repeat(2_000)), [1_024]);
    for waiting in ["dbsize", "scan 0", "watch a", "quit", "flushall"] {
        assert_eq!(submitted(&format!("incr a\nget b\n{waiting}\nincr a\n")), [2]);
    }
}
