//! Commands and pipelines for several shards. Of two shards, the first has `b` and `c`, the second
//! `a` and `d`.

use super::directed::{EXECABORT, RedisClient, no_leader, redirecting};
use super::script::array;
use crate::backend::MemoryBackend;
use kvapi::{MAX_BATCH_OPS, MAX_KEY, MAX_VALUE};
use protocols::BackendError;

#[test]
fn a_command_is_one_transaction_whichever_shards_have_its_keys() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    for (command, reply) in [
        ("mset a 0 b 2 a 1 c 3 d 4", "+OK"),
        ("mget a b x d c", "*5 $1 1 $1 2 $-1 $1 4 $1 3"),
        ("exists a b a x", ":3"),
        ("rename a b", "+OK"),
        ("msetnx a 1 b 1", ":0"),
        ("watch a b", "+OK"),
        ("multi;incr a;incr b;exec", "+OK +QUEUED +QUEUED *2 :1 :2"),
        ("del a b a", ":2"),
    ] {
        assert_eq!(client.ask(command), reply);
        assert_eq!(backend.submitted().len(), 1, "{command}");
    }
}

#[test]
fn a_pipeline_is_one_batch_in_both_modes() {
    for node in [Default::default(), redirecting()] {
        let backend = MemoryBackend::new(2);
        let replies = RedisClient::of(&node, &backend).ask("incr a;incr b;get a;del b");
        assert_eq!(replies, ":1 :1 $1 1 :1");
        assert_eq!(backend.batches(), [4]);
    }
}

#[test]
fn the_rest_of_a_batch_precedes_later_commands() {
    let backend = MemoryBackend::new(2).with_prefixes_of(2);
    let replies = RedisClient::new(&backend).ask(&format!("{}ping;incr a", "incr a;".repeat(5)));
    assert_eq!(replies, ":1 :2 :3 :4 :5 +PONG :6");
    assert_eq!(backend.batches(), [5, 3, 1, 1]);
}

#[test]
fn the_rest_of_a_batch_is_not_executed_after_an_unknown_outcome() {
    let backend = MemoryBackend::new(2).with_prefixes_of(2);
    backend.fail_next(BackendError::Unknown);
    let unknown = format!("-ERR {}", BackendError::Unknown);
    let refusal =
        "-TRYAGAIN not executed: an earlier command of this connection has an unknown outcome";
    let replies = RedisClient::new(&backend).ask("incr a;incr b;incr c");
    assert_eq!(replies, format!("{unknown} {unknown} {refusal} END"));
    assert_eq!(backend.submitted().len(), 2);
}

#[test]
fn a_command_that_does_not_fit_into_the_batch_gets_the_next_one() {
    let backend = MemoryBackend::new(2);
    let commands = format!("incr a;exists{}", " a".repeat(MAX_BATCH_OPS));
    assert_eq!(RedisClient::new(&backend).ask(&commands), format!(":1 :{MAX_BATCH_OPS}"));
    assert_eq!(backend.batches(), [1, 1]);
}

#[test]
fn a_lasting_refusal_does_not_invite_a_retry() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    client.ask("watch a");
    backend.fail_next(BackendError::Refused("too large".into()));
    assert_eq!(client.ask("multi;incr b;exec"), "+OK +QUEUED -ERR not executed: too large");
}

#[test]
fn the_limits_apply_to_the_whole_command() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    let key = "k".repeat(MAX_KEY + 1);
    assert!(client.ask(&format!("del a b {key}")).starts_with("-ERR key is too large"));
    let pairs = " a 1 b 1".repeat(MAX_BATCH_OPS / 2);
    assert!(client.ask(&format!("mset{pairs} c 1")).starts_with("-ERR request is too large"));
    assert_eq!(backend.submitted(), []);
    let value = "v".repeat(MAX_VALUE);
    assert_eq!(client.send(&array(&["mset", "a", &value, "b", &value])), "+OK");
    assert!(client.ask("mget a b a b d").starts_with("*5 "));
    assert!(client.ask("mget a b a b a").starts_with("-ERR reply is too large"));
}

#[test]
fn a_deletion_beyond_the_limit_is_a_series_of_transactions() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    let keys = format!("{} c", " a b".repeat(MAX_BATCH_OPS));
    for name in ["del", "unlink"] {
        assert_eq!(client.ask(&format!("mset a 1 b 1 c 1;{name}{keys};incr c")), "+OK :3 :1");
        assert_eq!(backend.batches(), [1; 5]);
    }
    assert!(client.ask(&format!("multi;del{keys};exec")).ends_with(EXECABORT));
    backend.fail_next(no_leader());
    assert_eq!(client.ask(&format!("del{keys}")), "-TRYAGAIN not executed: no leader");
    backend.pass_next();
    backend.fail_next(no_leader());
    let partly = "-ERR partly executed: only for 4096 of 8193 keys: no leader";
    assert_eq!(client.ask(&format!("del{keys};exists c")), format!("{partly} :1"));
}

#[test]
fn a_flush_is_a_batch_of_its_own() {
    let backend = MemoryBackend::new(16);
    assert_eq!(RedisClient::new(&backend).ask("incr a;flushall;incr a"), ":1 +OK :1");
    assert_eq!(backend.batches(), [1, 16, 1]);
}
