//! Correct and wrong replies, compared with the log entries that they name.

use super::*;
use bytes::Bytes;

fn append(value: &'static str) -> Call {
    Call::Append { key: "k".into(), value: value.into() }
}

fn get(key: &'static str) -> Call {
    Call::Get { key: key.into() }
}

fn value(value: &'static str, version: u64) -> Reply {
    Reply::Value { value: Some(value.into()), version }
}

fn entries(keys: &[(&'static str, &'static str)], more: bool) -> Reply {
    let items = keys.iter().map(|(key, value)| (Bytes::from(*key), Bytes::from(*value), 0));
    Reply::Entries { items: items.collect(), more, index: 0 }
}

const LIMITS: StoreLimits = StoreLimits { sessions: 10, change_bytes: 0, has_revisions: true };
const NOTHING: Reply = Reply::Value { value: None, version: 0 };
const WRITTEN: Reply = Reply::Written { version: 1 };

fn place(group: u32, index: u64) -> LogPosition {
    LogPosition { group, index: Index(index) }
}

/// Groups and the check of their replies.
struct CheckedService {
    check: ReplyMatchesLog,
    applied: BTreeMap<u32, Index>,
}

impl CheckedService {
    fn of(groups: u32, shard_of: impl Fn(&Key) -> Option<u32> + Send + 'static) -> CheckedService {
        CheckedService {
            check: ReplyMatchesLog::new(groups, LIMITS, Box::new(shard_of)),
            applied: BTreeMap::new(),
        }
    }

    fn new() -> CheckedService {
        CheckedService::of(1, |_| None)
    }

    /// Keys that begin with `k` belong to shard 0, all others to shard 1. Group 2 creates both
    /// shards at its entry 1.
    fn sharded() -> CheckedService {
        let mut service = CheckedService::of(3, |key| Some(u32::from(!key.starts_with(b"k"))));
        (0..2).for_each(|shard| service.change_shard(2, 1, shard, ShardChange::Created));
        service
    }

    fn change_shard(&mut self, group: u32, index: u64, shard: u32, change: ShardChange) {
        self.check.shard_changed(place(group, index), shard, 1, &change);
        self.applied.insert(group, Index(index));
    }

    /// One group freezes a shard and another installs it, each at the given entry.
    fn move_shard(&mut self, shard: u32, (from, frozen): (u32, u64), (to, installed): (u32, u64)) {
        self.change_shard(
            from,
            frozen,
            shard,
            ShardChange::Frozen { to: Some(to.into()), hash: 0 },
        );
        self.change_shard(
            to,
            installed,
            shard,
            ShardChange::Installed { from: from.into(), frozen: 1, hash: 0 },
        );
    }

    fn execute_in(&mut self, group: u32, index: u64, seq: u64, call: Call) -> CheckResult {
        self.applied.insert(group, Index(index));
        let operation = LoggedOperation { id: [1, seq], call, has_receipt: false };
        self.check.operation_executed(At::default(), place(group, index), &operation)
    }

    /// Group 1 applies an entry. `None`: the entry contains no operation.
    fn execute(&mut self, index: u64, seq: u64, call: Option<Call>) -> CheckResult {
        self.applied.insert(1, Index(index));
        call.map_or(Ok(()), |call| self.execute_in(1, index, seq, call))
    }

    fn invoke(&mut self, client: u32) {
        self.check.invoked(client);
    }

    fn complete_from(
        &mut self,
        client: u32,
        call: &Call,
        reply: Reply,
        positions: Vec<LogPosition>,
    ) -> CheckResult {
        let applied = &self.applied;
        let reply = ClerkReply { reply, positions };
        let has = |place: LogPosition| {
            applied.get(&place.group).copied().unwrap_or_default() >= place.index
        };
        self.check.completed(client, call, &reply, has)
    }

    fn complete(&mut self, client: u32, call: &Call, reply: Reply, index: u64) -> CheckResult {
        self.complete_from(client, call, reply, vec![place(1, index)])
    }

    fn complete_in(
        &mut self,
        client: u32,
        call: &Call,
        reply: Reply,
        group: u32,
        index: u64,
    ) -> CheckResult {
        self.complete_from(client, call, reply, vec![place(group, index)])
    }
}

#[test]
fn an_operation_is_executed_once() {
    let mut service = CheckedService::new();
    assert_eq!(service.execute(1, 1, Some(append("a"))), Ok(()));
    assert!(service.execute(2, 1, Some(append("a"))).unwrap_err().contains("again"));
}

#[test]
fn a_write_is_acknowledged_with_the_result_of_its_own_entry() {
    let mut service = CheckedService::new();
    (1..=3).for_each(|client| service.invoke(client));
    service.execute(1, 1, Some(append("a"))).unwrap();
    service.execute(2, 2, None).unwrap();
    assert!(service.complete(1, &append("a"), WRITTEN, 3).unwrap_err().contains("no server"));
    assert!(
        service.complete(1, &append("a"), WRITTEN, 2).unwrap_err().contains("not its operation")
    );
    assert!(
        service.complete(1, &append("b"), WRITTEN, 1).unwrap_err().contains("not its operation")
    );
    assert!(
        service
            .complete_from(1, &append("a"), WRITTEN, Vec::new())
            .unwrap_err()
            .contains("does not name")
    );
    assert_eq!(service.complete(1, &append("a"), WRITTEN, 1), Ok(()));
    assert!(
        service.complete(2, &append("a"), WRITTEN, 1).unwrap_err().contains("another operation")
    );
    let mut service = CheckedService::new();
    service.invoke(1);
    service.execute(1, 1, Some(append("a"))).unwrap();
    assert!(
        service
            .complete(1, &append("a"), Reply::Written { version: 2 }, 1)
            .unwrap_err()
            .contains("#1 must return")
    );
}

#[test]
fn no_reply_is_older_than_an_earlier_acknowledgement() {
    let mut service = CheckedService::new();
    service.invoke(1);
    service.execute(1, 1, Some(append("a"))).unwrap();
    service.execute(2, 2, Some(append("b"))).unwrap();
    assert_eq!(service.complete(1, &append("b"), Reply::Written { version: 2 }, 2), Ok(()));
    service.invoke(2);
    assert!(
        service
            .complete(2, &get("k"), value("a", 1), 1)
            .unwrap_err()
            .contains("a later entry was acknowledged")
    );
    assert!(
        service
            .complete(2, &append("a"), WRITTEN, 1)
            .unwrap_err()
            .contains("a later entry was acknowledged")
    );
    assert_eq!(service.complete(2, &get("k"), value("ab", 2), 2), Ok(()));
}

#[test]
fn a_read_returns_the_state_after_the_entry_that_it_names() {
    let mut service = CheckedService::new();
    service.invoke(1);
    service.execute(1, 1, Some(append("a"))).unwrap();
    service.execute(2, 2, Some(Call::Put { key: "l".into(), value: "z".into() })).unwrap();
    assert!(service.complete(1, &get("k"), NOTHING, 1).is_err());
    assert!(service.complete(1, &get("k"), value("a", 2), 1).is_err());
    assert!(service.complete(1, &get("k"), WRITTEN, 1).unwrap_err().contains("of the wrong kind"));
    let scan = Call::Scan { prefix: Bytes::new(), limit: 10, after: None };
    let all = [("k", "a"), ("l", "z")];
    assert_eq!(service.complete(1, &scan, entries(&all, false), 2), Ok(()));
    assert_eq!(service.complete(1, &scan, entries(&all[..1], true), 2), Ok(()));
    service.invoke(3);
    assert!(
        service.complete(3, &scan, entries(&all[..1], false), 2).is_err(),
        "there is another key"
    );
    assert!(service.complete(3, &scan, entries(&all, true), 2).is_err(), "there is no other key");
    assert!(
        service.complete(4, &scan, entries(&all, false), 1).is_err(),
        "one key was written later"
    );
}

#[test]
fn the_pages_of_a_scan_contain_the_next_keys() {
    let mut service = CheckedService::new();
    for (nth, key) in (1..).zip(["k", "k1", "k2", "l"]) {
        let put = Call::Put { key: key.into(), value: "x".into() };
        service.execute(nth, nth, Some(put)).unwrap();
    }
    service.invoke(1);
    let mut page = |after: Option<&'static str>, keys: &[&'static str], more| {
        let call = Call::Scan { prefix: "k".into(), limit: 2, after: after.map(Bytes::from) };
        let items: Vec<_> = keys.iter().map(|key| (*key, "x")).collect();
        service.complete(1, &call, entries(&items, more), 4)
    };
    assert_eq!(page(None, &["k", "k1"], true), Ok(()));
    assert_eq!(page(Some("k1"), &["k2"], false), Ok(()));
    assert_eq!(page(None, &["k"], true), Ok(()), "a page may be short");
    assert!(page(None, &["k1", "k2"], false).is_err(), "the key `k` starts with itself");
    assert!(page(None, &["k", "k1", "k2"], false).unwrap_err().contains("the limit is 2"));
    assert!(page(None, &[], true).unwrap_err().contains("scanned no key"));
    assert!(page(Some("k1"), &["k1", "k2"], false).is_err(), "k1 is not after k1");
    assert!(page(Some("k"), &["k1", "k2"], true).is_err(), "l has another prefix");
}

/// Each group has its own sessions and keys.
#[test]
fn without_shards_every_group_is_a_separate_store() {
    let mut service = CheckedService::of(2, |_| None);
    (1..=3).for_each(|client| service.invoke(client));
    service.execute_in(1, 5, 1, append("a")).unwrap();
    assert_eq!(service.execute_in(2, 1, 1, append("b")), Ok(()));
    assert_eq!(service.complete_in(1, &append("a"), WRITTEN, 1, 5), Ok(()));
    assert_eq!(
        service.complete_in(2, &append("b"), WRITTEN, 2, 1),
        Ok(()),
        "indexes of different logs are not comparable"
    );
    assert!(
        service
            .complete_in(3, &get("k"), value("a", 1), 2, 1)
            .unwrap_err()
            .contains("#1 of group 2")
    );
    assert_eq!(service.complete_in(3, &get("k"), value("b", 1), 2, 1), Ok(()));
    assert!(
        service.execute_in(2, 2, 1, append("b")).unwrap_err().contains("again at #2 of group 2")
    );
}

#[test]
fn a_moved_shard_keeps_its_content_and_is_read_from_its_new_owner() {
    let mut service = CheckedService::sharded();
    (1..=6).for_each(|client| service.invoke(client));
    service.execute_in(2, 9, 1, append("a")).unwrap();
    service.move_shard(0, (2, 10), (3, 4));
    service.execute_in(3, 5, 2, append("b")).unwrap();
    service.change_shard(2, 12, 1, ShardChange::Deleted);
    assert_eq!(service.complete_in(1, &get("k"), value("a", 1), 3, 4), Ok(()));
    assert_eq!(service.complete_in(2, &append("b"), Reply::Written { version: 2 }, 3, 5), Ok(()));
    assert_eq!(
        service.complete_in(3, &append("a"), WRITTEN, 2, 9),
        Ok(()),
        "the reply was late, but the operation was invoked early"
    );
    assert!(
        service
            .complete_in(4, &get("k"), NOTHING, 3, 4)
            .unwrap_err()
            .contains("other than the state of its key")
    );
    assert!(
        service
            .complete_in(5, &get("k"), value("a", 1), 2, 10)
            .unwrap_err()
            .contains("may not serve the shard")
    );
    assert!(
        service
            .complete_in(5, &get("k"), NOTHING, 3, 3)
            .unwrap_err()
            .contains("may not serve the shard")
    );
    // The entry that was acknowledged has a smaller index, but it is later in the life of the
    // shard.
    service.invoke(6);
    assert!(
        service
            .complete_in(6, &get("k"), value("a", 1), 2, 9)
            .unwrap_err()
            .contains("a later entry was acknowledged")
    );
    assert!(
        service
            .complete_in(6, &get("k"), value("a", 1), 3, 4)
            .unwrap_err()
            .contains("a later entry was acknowledged")
    );
    assert_eq!(
        service.complete_in(6, &get("l"), NOTHING, 2, 9),
        Ok(()),
        "no operation on the other shard has completed"
    );
}

#[test]
fn a_group_owns_a_shard_from_its_installation_until_it_freezes_it() {
    let mut service = CheckedService::sharded();
    service.move_shard(0, (2, 10), (3, 4));
    let owns = |group, index, key| service.check.owns_shard_of(place(group, index), &get(key));
    assert_eq!([1, 9, 10, 11].map(|index| owns(2, index, "k")), [true, true, false, false]);
    assert_eq!([3, 4, 5].map(|index| owns(3, index, "k")), [false, true, true]);
    assert_eq!([owns(2, 11, "l"), owns(3, 11, "l"), owns(1, 1, "k")], [true, false, false]);
    assert!(
        !CheckedService::new().check.owns_shard_of(place(1, 1), &get("k")),
        "shards do not move here"
    );
}

#[test]
fn an_operation_is_executed_once_across_all_groups() {
    let mut service = CheckedService::sharded();
    service.execute_in(2, 9, 1, append("a")).unwrap();
    service.move_shard(0, (2, 10), (3, 4));
    let why = service.execute_in(3, 5, 1, append("a")).unwrap_err();
    assert!(why.contains("executed at #9 of group 2 is executed again at #5 of group 3"), "{why}");
}

/// A group may execute an operation on a shard that it does not own, if no client receives the
/// reply.
#[test]
fn no_reply_comes_from_a_group_that_did_not_own_the_shard() {
    for (group, index) in [(2, 11), (3, 3), (1, 1)] {
        let mut service = CheckedService::sharded();
        service.invoke(1);
        service.change_shard(2, 10, 0, ShardChange::Frozen { to: Some(3), hash: 0 });
        assert_eq!(service.execute_in(group, index, 1, append("a")), Ok(()));
        let why = service.complete_in(1, &append("a"), WRITTEN, group, index).unwrap_err();
        assert!(why.contains("may not serve the shard"), "{why}");
    }
}

#[test]
fn a_scan_reads_every_shard_from_its_owner() {
    let mut service = CheckedService::sharded();
    (1..=4).for_each(|client| service.invoke(client));
    service.execute_in(2, 9, 1, append("a")).unwrap();
    service.move_shard(0, (2, 10), (3, 4));
    service.execute_in(2, 11, 2, Call::Put { key: "c".into(), value: "z".into() }).unwrap();
    let scan = Call::Scan { prefix: Bytes::new(), limit: 10, after: None };
    let all = [("c", "z"), ("k", "a")];
    let mut complete = |client, reply, places| service.complete_from(client, &scan, reply, places);
    assert!(complete(1, entries(&all, false), vec![]).unwrap_err().contains("does not name"));
    assert!(
        complete(1, entries(&all[1..], false), vec![place(3, 4)])
            .unwrap_err()
            .contains("leaves out shard 1")
    );
    assert!(
        complete(1, entries(&all, false), vec![place(2, 11), place(2, 11)])
            .unwrap_err()
            .contains("may not serve the shard")
    );
    assert!(
        complete(1, entries(&all, false), vec![place(3, 4), place(2, 9)])
            .unwrap_err()
            .contains("does not match the state")
    );
    assert_eq!(complete(1, entries(&all[1..], false), vec![place(3, 4), place(2, 9)]), Ok(()));
    assert_eq!(complete(1, entries(&all, false), vec![place(3, 4), place(2, 11)]), Ok(()));
    assert_eq!(complete(2, entries(&all[..1], true), vec![place(2, 9), place(2, 11)]), Ok(()));
    service.invoke(3);
    assert!(
        service
            .complete_from(3, &scan, entries(&all, false), vec![place(2, 9), place(2, 11)])
            .is_err()
    );
}

#[test]
fn a_read_only_transaction_shows_the_state_after_its_entry() {
    use kvapi::TxnOp;
    use kvapi::{KeyInfo, OpResult, OpStatus, TxnReply};
    let mut service = CheckedService::new();
    service.invoke(1);
    service.execute(1, 1, Some(append("a"))).unwrap();
    service.execute(2, 2, Some(append("b"))).unwrap();
    let read = Call::Txn(TxnOp::get("k").into());
    let first =
        KeyInfo { len: 1, flags: 0, version: 1, revision: 1, value_revision: 1, ttl_millis: None };
    let reply = |info| {
        let result =
            OpResult { status: OpStatus::Done, before: Some(info), value: Some("a".into()) };
        Reply::Txn(TxnReply::Committed(vec![result]))
    };
    assert!(service.complete(1, &read, reply(first), 2).is_err());
    assert!(service.complete(1, &read, reply(KeyInfo { flags: 1, ..first }), 1).is_err());
    assert_eq!(service.complete(1, &read, reply(first), 1), Ok(()));
}
