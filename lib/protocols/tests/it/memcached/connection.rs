//! What a comparison with memcached cannot show: transactions, failures of the store, and bounds.

use super::LocalClient;
use crate::backend::MemoryBackend;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use kvapi::{MAX_VALUE, OpKind, Ttl, Txn, TxnOp};
use protocols::memcached::MAX_LINE;
use protocols::{
    Backend, BackendError, BatchFuture, BatchOutcome, Endpoint, Permission, ShardOwner,
};
use std::sync::Mutex;

const NOW_MILLIS: u64 = 1_800_000_000_400;
const UNKNOWN: &str = "SERVER_ERROR outcome unknown: the command may have been executed, or may \
                       be executed later\r\n";
const NOT_EXECUTED: &str = "SERVER_ERROR not executed: no leader\r\n";

/// Records the operations. Transactions with the key `unknown` or `refused` fail.
struct ObservedBackend {
    store: MemoryBackend,
    ops: Mutex<Vec<TxnOp>>,
}

impl ObservedBackend {
    fn new() -> ObservedBackend {
        ObservedBackend { store: MemoryBackend::new(4), ops: Mutex::default() }
    }

    fn take_ops(&self) -> Vec<TxnOp> {
        std::mem::take(&mut self.ops.lock().unwrap())
    }
}

impl Backend for ObservedBackend {
    fn shards(&self) -> u32 {
        self.store.shards()
    }

    fn execute(&self, batch: Vec<Txn>) -> BatchFuture<'_> {
        let results = batch.iter().map(|txn| {
            self.ops.lock().unwrap().extend_from_slice(&txn.ops);
            let has = |key: &str| txn.keys().any(|it| it == key);
            if has("unknown") {
                Err(BackendError::Unknown)
            } else if has("refused") {
                Err(BackendError::NotExecuted("no leader".into()))
            } else {
                self.store.transact(txn)
            }
        });
        let results = results.collect();
        ready(BatchOutcome::new(batch, results)).boxed()
    }

    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        self.store.keys(prefix, after, limit)
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        self.store.count()
    }

    fn unix_millis(&self) -> u64 {
        NOW_MILLIS
    }

    fn permission(&self, _: Option<&[u8]>) -> Permission {
        Permission::Nothing
    }

    fn owners(&self) -> Vec<Option<ShardOwner>> {
        self.store.owners()
    }

    fn redirection(&self, _: u32) -> Option<Endpoint> {
        None
    }
}

#[test]
fn an_expiry_time_is_relative_up_to_thirty_days_and_then_absolute() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    for (exptime, ttl) in [
        ("0", Ttl::Never),
        ("1", Ttl::Millis(1_000)),
        ("2592000", Ttl::Millis(2_592_000_000)),
        ("2592001", Ttl::Millis(0)),
        ("1800000000", Ttl::Millis(0)),
        ("1800000001", Ttl::Millis(600)),
        ("4294967296", Ttl::Millis(4_294_967_296_000 - NOW_MILLIS)),
        ("9223372036854775807", Ttl::Millis(u64::MAX - NOW_MILLIS)),
        ("-1", Ttl::Millis(0)),
    ] {
        client
            .say(&format!("set a 5 {exptime} 1\r\nx\r\ntouch a {exptime}\r\ngat {exptime} a\r\n"));
        let kinds: Vec<OpKind> = backend.take_ops().into_iter().map(|op| op.kind).collect();
        let set = OpKind::Set { value: "x".into(), flags: 5, ttl };
        assert_eq!(kinds, [set, OpKind::Touch(ttl), OpKind::Touch(ttl)], "{exptime}");
    }
}

#[test]
fn numbers_out_of_range_are_refused_and_not_truncated() {
    let backend = ObservedBackend::new();
    for line in ["set a 4294967296 0 1", "set a 0 0 4294967297", "incr a -18446744073709551615"] {
        let reply = LocalClient::new(&backend).say(&format!("{line}\r\n"));
        assert!(reply.starts_with("CLIENT_ERROR "), "{line}: {reply}");
    }
    let reply = LocalClient::new(&backend).say("set a 4294967296 0 9\r\nflush_all\r\nget a\r\n");
    assert_eq!(reply, "CLIENT_ERROR bad command line format\r\nEND\r\n");
}

#[test]
fn an_unknown_outcome_is_reported_and_ends_the_connection() {
    for command in ["incr unknown 1", "incr unknown 1 noreply", "gat 9 unknown a"] {
        let backend = ObservedBackend::new();
        let mut client = LocalClient::new(&backend);
        let replies = client.say(&format!("delete a\r\n{command}\r\nversion\r\n"));
        assert_eq!((replies, client.is_closed), (format!("NOT_FOUND\r\n{UNKNOWN}"), true));
        assert_eq!(backend.take_ops().iter().filter(|op| op.key == "unknown").count(), 1);
    }
}

#[test]
fn a_command_that_was_not_executed_gets_one_error() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    assert_eq!(
        client.say("incr refused 1\r\nset a 0 0 1\r\nx\r\n"),
        [NOT_EXECUTED, "STORED\r\n"].concat()
    );
    let value = "VALUE a 0 1\r\nx\r\n";
    let replies = client.say("get a refused a refused\r\nget a\r\n");
    assert_eq!(replies, [NOT_EXECUTED, value, "END\r\n"].concat());
    assert!(!client.is_closed);
    // The client takes the error for the reply to `delete a`, which is executed.
    assert_eq!(client.say("delete refused noreply\r\ndelete a\r\n"), UNKNOWN);
    assert!(client.is_closed);
}

#[test]
fn a_failed_retrieval_submits_no_further_window_but_the_next_command_is_complete() {
    let backend = ObservedBackend::new();
    let (mut client, keys) = (LocalClient::new(&backend), " a".repeat(5_000));
    for (first, submitted) in [(format!("gat -1 refused{keys}"), 4_096), ("get refused".into(), 1)]
    {
        let replies = client.say(&format!("{first}\r\nget{keys}\r\n"));
        assert_eq!(replies, [NOT_EXECUTED, "END\r\n"].concat());
        assert_eq!(backend.take_ops().len(), submitted + 5_000);
    }
}

#[test]
fn pipelines_and_long_lists_of_keys_are_submitted_in_windows() {
    let get = |keys| format!("get{}\r\n", " a".repeat(keys));
    let pipeline = |commands| "incr a 1\r\n".repeat(commands);
    for (commands, batches) in [
        (pipeline(2_000), vec![1_024, 976]),
        (get(4_096), vec![1]),
        (get(5_000), vec![1, 1]),
        (pipeline(5) + &get(1) + &get(100) + &get(1), vec![7, 1]),
    ] {
        let backend = MemoryBackend::new(4);
        LocalClient::new(&backend).say(&commands);
        assert_eq!(backend.batches(), batches);
    }
}

#[test]
fn keys_that_one_transaction_cannot_read_are_read_separately_before_the_next_command() {
    let backend = MemoryBackend::new(4);
    let mut client = LocalClient::new(&backend);
    let value = "x".repeat(MAX_VALUE);
    client.say(&format!("set a 0 0 {MAX_VALUE}\r\n{value}\r\nset b 0 0 1\r\ny\r\n"));
    backend.fail_next(BackendError::Refused("an upgrade is in progress".into()));
    backend.batches();
    assert_eq!(client.say("get c b\r\n"), "VALUE b 0 1\r\ny\r\nEND\r\n");
    assert_eq!(backend.batches(), [1, 2]);
    let values = format!("VALUE a 0 {MAX_VALUE}\r\n{value}\r\n").repeat(6);
    assert!(client.say("get a a a a a c a\r\ndelete a\r\n") == values + "END\r\nDELETED\r\n");
    assert_eq!(backend.batches(), [1, 3, 1]);
}

#[test]
fn the_rest_of_a_batch_precedes_later_commands() {
    let backend = MemoryBackend::new(4).with_prefixes_of(2);
    let commands =
        "set a 0 0 1\r\n0\r\nincr a 1\r\nverbosity 1\r\nincr a 1\r\nflush_all\r\nget a\r\n";
    assert_eq!(LocalClient::new(&backend).say(commands), "STORED\r\n1\r\nOK\r\n2\r\nOK\r\nEND\r\n");
    assert_eq!(backend.batches(), [3, 1, 4, 2, 1]);
}

#[test]
fn one_call_writes_at_most_one_large_value() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    let value = "x".repeat(MAX_VALUE);
    assert_eq!(client.say(&format!("set a 0 0 {MAX_VALUE}\r\n{value}\r\n")), "STORED\r\n");
    let expected = format!("VALUE a 0 {MAX_VALUE}\r\n{value}\r\n").repeat(3) + "END\r\n";
    assert!(client.say("get a a a\r\n") == expected);
    assert!(client.largest_output < MAX_VALUE + 100, "{}", client.largest_output);
}

#[test]
fn an_oversized_value_is_discarded_as_it_arrives() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    let part = "quit\r\n".repeat(10_000);
    let reply = client.say(&format!("add a 0 0 {}\r\n", 100 * part.len()));
    assert_eq!(reply, "SERVER_ERROR object too large for cache\r\n");
    for _ in 0..100 {
        assert_eq!((client.say(&part), client.input.len()), (String::new(), 0));
    }
    assert_eq!(client.say("\r\nget a\r\n"), "END\r\n");
}

#[test]
fn a_line_is_searched_once_and_has_a_limit() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    assert_eq!(client.say("get a b"), "");
    // Only a connection that searches the old bytes again finds this line feed.
    client.input[5] = b'\n';
    assert_eq!(client.say(" c"), "");
    assert_eq!(client.say(&(" ".repeat(MAX_LINE - 10) + "\n")), "END\r\n");
    assert_eq!(client.say(&" ".repeat(MAX_LINE - 1)), "");
    assert_eq!(client.say(" \n"), "CLIENT_ERROR line too long\r\n");
    assert!(client.is_closed);
}

#[test]
fn other_protocols_end_the_connection_before_they_can_write() {
    let backend = ObservedBackend::new();
    for (start, reply) in [
        (&b"POST / HTTP/1.1"[..], ""),
        (b"set / HTTP/1.1", ""),
        (b"\x80\x0b", "CLIENT_ERROR the binary protocol is not supported\r\n"),
    ] {
        let mut client = LocalClient::new(&backend);
        let replies = client.send(&[start, b"\r\n\r\nset a 0 0 1\r\nx\r\n"].concat());
        assert_eq!((replies, client.is_closed), (reply.into(), true));
    }
    assert_eq!(backend.take_ops(), []);
}

#[test]
fn each_binary_request_gets_an_error_that_its_client_can_read() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    let request = b"\x80\x0d\0\x0a\0\0\0\0\0\0\0\x0aabcd\0\0\0\0\0\0\0\0\ndelete a\n";
    let reply = b"\x81\x0d\0\0\0\0\0\x83\0\0\0\x33abcd\0\0\0\0\0\0\0\0\
                  CLIENT_ERROR the binary protocol is not supported\r\n";
    assert_eq!(client.send(&request.repeat(2)), reply.repeat(2));
    assert_eq!(request.chunks(1).flat_map(|byte| client.send(byte)).collect::<Vec<_>>(), reply);
    client.say("delete a\r\n");
    assert_eq!((client.is_closed, backend.take_ops()), (true, vec![]));
}

#[test]
fn a_meta_command_is_refused_and_its_value_does_not_run_as_a_command() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    let refusal = "CLIENT_ERROR meta commands are not supported\r\n";
    assert_eq!(client.say("ms a 8 T0\r\ndelete a\r\nmg a v q\r\nmn\r\n"), refusal.repeat(3));
    assert_eq!(client.say("ms a S8\r\ndelete a\r\n"), refusal);
    assert_eq!((client.is_closed, backend.take_ops()), (true, vec![]));
}

#[test]
fn flush_all_reaches_every_earlier_key_and_no_later_one() {
    let backend = ObservedBackend::new();
    let mut client = LocalClient::new(&backend);
    let sets: String = (0..600).map(|key| format!("set {key} 0 0 0 noreply\r\n\r\n")).collect();
    assert_eq!(client.say(&sets), "");
    let replies = client.say("flush_all\r\nset a 0 0 0\r\n\r\nget a 7\r\nstats\r\ndelete a\r\n");
    assert!(replies.starts_with("OK\r\nSTORED\r\nVALUE a 0 0\r\n\r\nEND\r\n"), "{replies}");
    for stat in ["pid 7", "curr_items 1", "cmd_set 601", "cmd_flush 1", "cmd_get 2", "get_hits 1"] {
        assert!(replies.contains(&format!("STAT {stat}\r\n")), "{stat}: {replies}");
    }
}

#[test]
fn a_delayed_flush_all_is_refused_and_changes_nothing() {
    let backend = MemoryBackend::new(2);
    let mut client = LocalClient::new(&backend);
    let refusal = "SERVER_ERROR not executed: flush_all takes no delay here\r\n";
    assert_eq!(client.say("set a 0 0 0 noreply\r\n\r\nflush_all 30\r\n"), refusal);
    backend.advance(60_000);
    assert_eq!(client.say("get a\r\n"), "VALUE a 0 0\r\n\r\nEND\r\n");
    assert_eq!(client.say("flush_all 30 noreply\r\n"), refusal);
    assert!(client.is_closed);
}

#[test]
fn a_failed_flush_all_reports_its_worst_outcome() {
    let refused = || BackendError::NotExecuted("no leader".into());
    let incomplete = NOT_EXECUTED.replace("ERROR", "ERROR flush_all is incomplete:");
    for (failures, reply) in [
        (vec![refused(), refused()], NOT_EXECUTED),
        (vec![refused(), BackendError::Unknown], UNKNOWN),
        (vec![refused()], &incomplete),
    ] {
        let backend = MemoryBackend::new(2);
        failures.into_iter().for_each(|error| backend.fail_next(error));
        let mut client = LocalClient::new(&backend);
        assert_eq!(client.say("flush_all\r\n"), reply);
        assert_eq!(client.is_closed, reply == UNKNOWN);
    }
}
