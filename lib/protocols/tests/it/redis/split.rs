//! Commands for several shards. Of two shards, the first has `b` and `c`, the second `a` and `d`.

use super::directed::{RedisClient, no_leader};
use super::script::array;
use crate::backend::MemoryBackend;
use kvapi::{MAX_BATCH_OPS, MAX_KEY, MAX_VALUE, Txn};
use protocols::BackendError;

#[test]
fn a_command_is_one_transaction_for_each_shard() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    assert_eq!(client.ask("mset a 0 b 2 a 1 c 3 d 4"), "+OK");
    assert_eq!(backend.submitted().iter().map(Txn::op_count).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(client.ask("mget a b x d c"), "*5 $1 1 $1 2 $-1 $1 4 $1 3");
    assert_eq!(client.ask("exists a b a x;del a b a;unlink a b c d"), ":3 :2 :2");
}

#[test]
fn an_error_says_whether_some_shards_have_executed_a_write() {
    let again = "-TRYAGAIN not executed: no leader";
    let partly = "-ERR partly executed: only for 1 of 3 keys: no leader";
    let refusal =
        "-TRYAGAIN not executed: an earlier command of this connection has an unknown outcome";
    let unknown = format!("-ERR {} {refusal} END", BackendError::Unknown);
    for (command, failures, expected) in [
        ("mset a 1 b 1 c 1", vec![no_leader()], format!("{partly} *1 $1 a")),
        ("del a b c", vec![no_leader()], format!("{partly} *0")),
        ("mset a 1 b 1", vec![no_leader(), no_leader()], format!("{again} *0")),
        ("mset a 1 b 1", vec![no_leader(), BackendError::Unknown], unknown.clone()),
        ("mset a 1 b 1", vec![BackendError::Unknown], unknown),
        ("mget a b", vec![no_leader()], format!("{again} *0")),
        ("exists a b", vec![no_leader()], format!("{again} *0")),
    ] {
        let backend = MemoryBackend::new(2);
        failures.into_iter().for_each(|error| backend.fail_next(error));
        assert_eq!(RedisClient::new(&backend).ask(&format!("{command};keys *")), expected);
        assert_eq!(backend.submitted().len(), 2, "{command}");
    }
}

#[test]
fn the_limits_apply_to_the_whole_command() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    let (key, value) = ("k".repeat(MAX_KEY + 1), "v".repeat(MAX_VALUE));
    assert!(client.ask(&format!("del a b {key}")).starts_with("-ERR key is too large"));
    assert_eq!(backend.submitted(), []);
    assert_eq!(client.send(&array(&["mset", "a", &value, "b", &value])), "+OK");
    assert!(client.ask("mget a b a b d").starts_with("*5 "));
    assert!(client.ask("mget a b a b a").starts_with("-ERR reply is too large"));
}

#[test]
fn a_deletion_has_the_limit_of_keys_for_each_shard() {
    // Of four shards, `a`, `b` and `c` each have their own.
    let backend = MemoryBackend::new(4);
    let mut client = RedisClient::new(&backend);
    let keys = " a b c".repeat(MAX_BATCH_OPS);
    for name in ["del", "unlink"] {
        assert_eq!(client.ask("mset a 1 b 1 c 1"), "+OK");
        assert!(client.ask(&format!("{name}{keys} a")).starts_with("-ERR request is too large"));
        assert_eq!(client.ask(&format!("{name}{keys}")), ":3");
    }
}
