//! The commands with extended operations, where the comparison with Redis cannot reach.

use super::directed::{EXECABORT, RedisClient, redirecting, two_groups};
use crate::backend::MemoryBackend;
use protocols::BackendError;

#[test]
fn the_counter_of_a_rate_limiter_expires_after_its_first_window() {
    let backend = MemoryBackend::new(1).at(1_000_000);
    let mut client = RedisClient::new(&backend);
    let hit = "multi;incr hits;expire hits 60 nx;exec;expiretime hits";
    for replies in [":1 :1 :1060", ":2 :0 :1060", ":1 :1 :1140"] {
        assert_eq!(client.ask(hit), format!("+OK +QUEUED +QUEUED *2 {replies}"));
        backend.advance(40_000);
    }
    assert_eq!(client.ask("expire hits 20 gt;expire hits 20 lt;rename hits old"), ":0 :0 +OK");
    backend.advance(20_000);
    assert_eq!(client.ask("dbsize"), ":0");
}

#[test]
fn an_owner_whose_lock_has_expired_can_neither_renew_nor_release_it() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    assert_eq!(client.ask("set l ann nx px 50;set l ann ifeq ann px 90"), "+OK +OK");
    backend.advance(90);
    assert_eq!(client.ask("set l ann ifeq ann px 90;set l bob nx px 50"), "$-1 +OK");
    assert_eq!(client.ask("set l ann ifeq ann;delex l ifeq ann;delex l ifeq bob"), "$-1 :0 :1");
}

fn assert_aborts(backend: &MemoryBackend, command: &str, error: &str) {
    let mut client = RedisClient::new(backend);
    assert!(client.ask(&format!("get a;{command}")).contains(error), "{command}");
    let replies = client.ask(&format!("multi;incr a;{command};exec"));
    assert!(replies.ends_with(EXECABORT), "{command}: {replies}");
    assert!(backend.submitted().iter().all(kvapi::Txn::is_read_only), "{command}");
}

#[test]
fn a_command_beyond_a_limit_aborts_its_transaction() {
    let backend = MemoryBackend::new(4);
    assert_aborts(&backend, "setrange a 1048576 x", "value is too large");
    assert_aborts(&backend, &format!("msetnx{}", " a 1".repeat(2_049)), "is too large");
    let mut client = RedisClient::new(&backend);
    let replies = client.ask(&format!("multi;{}exec;dbsize", "setrange a 1048575 x;".repeat(4)));
    assert!(replies.contains("transaction is too large") && replies.ends_with(":0"), "{replies}");
    assert_eq!(client.ask("setrange a 1048575 x"), ":1048576");
    for command in ["setrange b 0 x;", "rename {c}1 {c}2;"] {
        for count in [63, 64] {
            let replies = client.ask(&format!("multi;{}exec", command.repeat(count)));
            assert_eq!(replies.contains("transaction is too large"), count == 64, "{command}");
        }
    }
}

#[test]
fn a_flush_empties_the_shards_of_its_mode_and_reports_those_that_fail() {
    let backend = two_groups();
    let mut client = RedisClient::new(&backend);
    client.ask("mset a 1 b 1 c 1");
    assert_eq!(RedisClient::of(&redirecting(), &backend).ask("flushall"), "+OK");
    assert_eq!(client.ask("keys *;set b 1"), "*1 $1 a +OK");
    backend.fail_next(BackendError::NotExecuted("no leader".into()));
    let replies = client.ask("flushdb;keys *");
    assert!(replies.ends_with("3 of 4 shards: no leader *1 $1 b"), "{replies}");
    client.ask(&String::from_iter((0..1_100).map(|key| format!("setex {{b}}{key} 1 v;"))));
    assert_eq!(client.ask("watch b;flushdb;set {b}7 v;multi;exec"), "+OK +OK +OK +OK *-1");
    backend.advance(2_000);
    assert_eq!(client.ask("keys *;dbsize"), "*1 $4 {b}7 :1");
    backend.fail_next(BackendError::Unknown);
    assert!(client.ask("flushdb").ends_with("END"));
}
