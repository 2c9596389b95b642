//! Requests that Redis would execute, and a node cannot.

use super::directed::{EXECABORT, RedisClient};
use crate::backend::MemoryBackend;

#[test]
fn a_missing_feature_is_named_and_aborts_its_transaction() {
    let backend = MemoryBackend::new(1);
    let mut client = RedisClient::new(&backend);
    for (command, error) in [
        ("EVAL x 0", "unknown command 'EVAL': scripts are not supported"),
        ("blpop a 0", "unknown command 'blpop': blocking commands are not supported"),
        ("JSON.GET a", "unknown command 'JSON.GET': modules are not supported"),
        ("set a 1 ex 9 ifdeq 2", "the option IFDEQ is not supported"),
        ("select 1", "DB index is out of range"),
        ("client reply off", "unknown subcommand 'reply'"),
    ] {
        assert!(client.ask(command).starts_with(&format!("-ERR {error}")), "{command}");
        client.ask("select 0");
        let replies = client.ask(&format!("multi;incr a;{command};exec"));
        assert!(replies.starts_with(&format!("+OK +QUEUED -ERR {error}")), "{replies}");
        assert!(replies.ends_with(EXECABORT), "{replies}");
    }
    assert_eq!(backend.submitted(), []);
    assert_eq!(client.ask("multi;select 0;set ifdeq ifdeq;exec"), "+OK +QUEUED +QUEUED *2 +OK +OK");
}

#[test]
fn commands_for_another_database_do_not_reach_the_only_one() {
    let backend = MemoryBackend::new(2);
    let mut client = RedisClient::new(&backend);
    client.ask("set a 1;select 1");
    for command in ["set a 2", "get a", "del a", "flushdb", "flushall", "dbsize", "keys *"] {
        assert!(client.ask(command).ends_with("send `SELECT 0` first"), "{command}");
    }
    assert_eq!(client.ask("select 0;get a"), "+OK $1 1");
}
