//! Transactions, expiry and changes at their limits. The laboratory compares the ordinary cases
//! with its reference model.

use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{
    KvAnswer, KvCommand, KvQuery, KvReply, MAX_KEY, MAX_SCAN, MAX_SCAN_BYTES, MAX_VALUE,
};
use crate::kvraft::store::change_log::{CHANGE_OVERHEAD, ChangeLog};
use crate::kvraft::store::expiry::ClockStatus;
use crate::rsm::config::ServiceConfig;
use crate::rsm::machine::StateMachine;
use crate::rsm::replica::{LogCommand, Replica, through_snapshot};
use crate::rsm::sessions::SessionId;
use bytes::Bytes;
use kvapi::{
    ChangeKind, ChangePage, ClockTick, KeyGuard, MAX_BATCH_OPS, MAX_TTL_MILLIS, OpKind, OpResult,
    OpStatus, Precondition, Ttl, Txn, TxnOp, TxnReply,
};
use labrpc::{Index, Rng};

fn config(change_log_bytes: u64) -> ServiceConfig {
    ServiceConfig { change_log_bytes, ..ServiceConfig::default() }
}

fn batch(kv: &mut Kv, batch: Vec<Txn>) -> Vec<TxnReply> {
    match kv.apply(Index(1), &KvCommand::Batch(batch)) {
        KvReply::Batch(replies) => replies,
        other => panic!("{other:?}"),
    }
}

fn results(kv: &mut Kv, ops: Vec<TxnOp>) -> Vec<OpResult> {
    match batch(kv, vec![Txn { guards: Vec::new(), ops }]).remove(0) {
        TxnReply::Committed(results) => results,
        TxnReply::Aborted => panic!("the transaction has no guards"),
    }
}

fn run(kv: &mut Kv, key: &str, kind: OpKind) -> OpResult {
    results(kv, vec![TxnOp::new(key.to_string(), kind)]).remove(0)
}

fn expiring(millis: u64) -> OpKind {
    OpKind::Set { value: "1".into(), flags: 7, ttl: Ttl::Millis(millis) }
}

fn tick(kv: &mut Kv, from: u64, to: u64) {
    kv.apply(Index(1), &KvCommand::Tick(ClockTick { from, to }));
}

fn ttl(kv: &mut Kv, key: &str) -> Option<u64> {
    run(kv, key, OpKind::Read).before.expect("the key exists").ttl_millis
}

fn page(kv: &Kv, prefix: &'static str, after: u64) -> ChangePage {
    match kv.query(&KvQuery::Changes { prefix: prefix.into(), after }) {
        KvAnswer::Changes(page) => page,
        other => panic!("{other:?}"),
    }
}

/// The revisions of the changes in a page, and the revision after which the next page begins.
fn revisions(page: ChangePage) -> (Vec<u64>, u64) {
    let ChangePage::Changes { changes, until, .. } = page else { panic!("{page:?}") };
    (changes.iter().map(|change| change.revision).collect(), until)
}

#[test]
fn counters_accept_only_their_own_form_and_stop_at_their_limits() {
    let max = i64::MAX.to_string();
    let min = i64::MIN.to_string();
    let cases = [
        ("-5", OpKind::Incr(7), OpStatus::Counted(2)),
        (&max, OpKind::Incr(1), OpStatus::Overflow),
        (&min, OpKind::Incr(-1), OpStatus::Overflow),
        ("+1", OpKind::Incr(1), OpStatus::NotANumber),
        ("01", OpKind::Incr(1), OpStatus::NotANumber),
        ("-0", OpKind::Incr(1), OpStatus::NotANumber),
        ("", OpKind::Incr(1), OpStatus::NotANumber),
        (" +01 ", OpKind::IncrUnsigned(1), OpStatus::Counted(2)),
        ("2", OpKind::IncrUnsigned(u64::MAX), OpStatus::Counted(1)),
        ("2", OpKind::DecrUnsigned(3), OpStatus::Counted(0)),
        ("-1", OpKind::DecrUnsigned(3), OpStatus::NotANumber),
    ];
    for (value, kind, status) in cases {
        let mut kv = Kv::default();
        run(&mut kv, "k", OpKind::set(value.to_string()));
        assert_eq!(run(&mut kv, "k", kind).status, status, "{value:?}");
        let after = if let OpStatus::Counted(n) = status { n.to_string() } else { value.into() };
        assert_eq!(kv.get(b"k").0, Some(after.into()));
    }
}

#[test]
fn a_guard_notices_a_key_that_was_deleted_and_written_again() {
    let mut kv = Kv::default();
    run(&mut kv, "k", OpKind::set("a"));
    let seen = run(&mut kv, "k", OpKind::Read).before.unwrap();
    let guarded = |kind| Txn {
        guards: vec![KeyGuard { key: "k".into(), revision: seen.revision }],
        ops: vec![TxnOp::new("other", kind)],
    };
    assert_ne!(batch(&mut kv, vec![guarded(OpKind::Read)]), [TxnReply::Aborted]);
    run(&mut kv, "k", OpKind::Delete);
    run(&mut kv, "k", OpKind::set("a"));
    assert_eq!(kv.get(b"k").1, seen.version);
    assert_eq!(batch(&mut kv, vec![guarded(OpKind::set("b"))]), [TxnReply::Aborted]);
    assert_eq!(kv.get(b"other").0, None);
    let cas = TxnOp::new("k", OpKind::Delete);
    let cas = cas.only_if(Precondition::ValueRevision(seen.value_revision));
    assert_eq!(results(&mut kv, vec![cas])[0].status, OpStatus::ConditionFailed);
}

#[test]
fn a_time_to_live_begins_at_the_next_tick_and_no_interval_counts_twice() {
    let mut kv = Kv::default();
    assert_eq!(kv.clock_status(), None);
    run(&mut kv, "k", expiring(2));
    tick(&mut kv, 0, 0);
    assert_eq!(kv.clock_status(), Some(ClockStatus { clock: 0, due: 0, stamp: None }));
    tick(&mut kv, 0, 5_000);
    assert_eq!(kv.clock_status(), Some(ClockStatus { clock: 5_000, due: 7_000, stamp: None }));
    tick(&mut kv, 0, 9_000);
    tick(&mut kv, 5_000, 4_000);
    assert_eq!((kv.clock(), ttl(&mut kv, "k")), (5_000, Some(2)));
    tick(&mut kv, 5_000, 6_999);
    assert_eq!(ttl(&mut kv, "k"), Some(1));
    assert!(Kv::admit(&KvCommand::Tick(ClockTick { from: 6_999, to: 7_000 })).unwrap().is_internal);
    tick(&mut kv, 6_999, 7_000);
    assert_eq!((kv.len(), kv.clock_status()), (0, None));
}

#[test]
fn the_longest_time_to_live_does_not_overflow() {
    let mut kv = Kv::default();
    run(&mut kv, "k", expiring(u64::MAX));
    tick(&mut kv, 0, 1);
    assert_eq!(ttl(&mut kv, "k"), Some(MAX_TTL_MILLIS));
}

#[test]
fn a_reply_has_a_bounded_size_and_says_what_was_not_executed() {
    let mut kv = Kv::default();
    run(&mut kv, "large", OpKind::set(vec![0; MAX_VALUE]));
    assert_eq!(run(&mut kv, "large", OpKind::Prepend("x".into())).status, OpStatus::ValueTooLarge);
    let get_and_delete = TxnOp::new("large", OpKind::Delete).returning_value();
    let ops = [vec![TxnOp::get("large"); 4], vec![get_and_delete.clone()]].concat();
    let statuses: Vec<_> = results(&mut kv, ops.clone()).iter().map(|it| it.status).collect();
    assert_eq!(statuses[3..], [OpStatus::Done, OpStatus::ReplyTooLarge]);
    assert_eq!(batch(&mut kv, ops.into_iter().map(Txn::from).collect()).len(), 4);
    assert_eq!(kv.len(), 1, "neither deletion was executed");
}

#[test]
fn a_full_reply_has_room_for_a_key_that_does_not_exist() {
    let mut kv = Kv::default();
    run(&mut kv, "large", OpKind::set(vec![0; MAX_VALUE]));
    let get_and_set = TxnOp::new("new", OpKind::set("1")).returning_value();
    let ops = [vec![TxnOp::get("large"); 4], vec![get_and_set; 2]].concat();
    let statuses: Vec<_> = results(&mut kv, ops).iter().map(|it| it.status).collect();
    assert_eq!(statuses[4..], [OpStatus::Done, OpStatus::ReplyTooLarge]);
}

#[test]
fn a_batch_beyond_a_limit_is_refused() {
    let is_accepted = |op: TxnOp, count| KvCommand::Batch(vec![op.into(); count]).admit().is_ok();
    let set = |size| TxnOp::new("", OpKind::set(vec![0; size]));
    assert!(is_accepted(set(0), MAX_BATCH_OPS) && !is_accepted(set(0), MAX_BATCH_OPS + 1));
    assert!(is_accepted(set(MAX_VALUE), 4) && !is_accepted(set(MAX_VALUE), 5));
    assert!(!is_accepted(set(MAX_VALUE + 1), 1));
    let long_key = vec![set(0).into(), TxnOp::get(vec![0; MAX_KEY + 1]).into()];
    assert!(KvCommand::Batch(long_key).admit().is_err());
    let reads = KvQuery::Batch(vec![TxnOp::get("a").into(); MAX_BATCH_OPS + 1]);
    assert_eq!(Kv::default().query(&reads), KvAnswer::Batch(Vec::new()));
}

#[test]
fn a_store_keeps_the_changes_that_fit_and_says_when_others_are_gone() {
    let mut kv = Kv::new(&config(2 * (CHANGE_OVERHEAD + 2)));
    ["a", "b", "a"].into_iter().for_each(|key| _ = run(&mut kv, key, OpKind::set("1")));
    assert_eq!(page(&kv, "", 0), ChangePage::Compacted { oldest: 1 });
    assert_eq!(revisions(page(&kv, "", 1)), (vec![2, 3], 3));
    assert_eq!(revisions(page(&kv, "b", 1)), (vec![2], 3));
    assert_eq!(revisions(page(&kv, "", u64::MAX)), (vec![], 3));
    run(&mut kv, "a", OpKind::set(vec![0; 999]));
    assert_eq!(revisions(page(&kv, "", 3)), (vec![4], 4), "the last change stays");

    let mut kv = Kv::default();
    run(&mut kv, "a", OpKind::set("1"));
    assert_eq!(page(&kv, "", 0), ChangePage::Compacted { oldest: 1 });
}

#[test]
fn a_full_page_of_changes_says_where_the_next_one_begins() {
    let mut kv = Kv::new(&config(u64::MAX));
    (0..=MAX_SCAN).for_each(|_| _ = run(&mut kv, "a", OpKind::Incr(1)));
    assert_eq!(revisions(page(&kv, "", 0)), ((1..=MAX_SCAN).collect(), MAX_SCAN));
    (0..5).for_each(|_| _ = run(&mut kv, "b", OpKind::set(vec![0; MAX_VALUE])));
    let (large, until) = revisions(page(&kv, "b", 0));
    assert_eq!((large.len(), until), (4, MAX_SCAN + 5));
}

#[test]
fn a_page_of_changes_is_full_at_exactly_its_limit_of_bytes() {
    let mut kv = Kv::new(&config(u64::MAX));
    let value = vec![0; MAX_SCAN_BYTES / 4 - CHANGE_OVERHEAD as usize - "a".len()];
    (0..5).for_each(|_| _ = run(&mut kv, "a", OpKind::set(value.clone())));
    assert_eq!(revisions(page(&kv, "", 0)), (vec![1, 2, 3, 4], 4));
}

#[test]
fn a_limit_of_zero_removes_the_changes_that_an_earlier_limit_has_kept() {
    let mut log = ChangeLog::default();
    [1_000, 0].into_iter().for_each(|limit| {
        log.record(&"a".into(), 1, crate::kvraft::store::change_log::KindRef::Touch, limit)
    });
    assert_eq!(log.page(b"", 1, &Default::default()), ChangePage::Compacted { oldest: 2 });
}

#[test]
fn keys_expire_in_the_order_of_their_deadlines() {
    let mut kv = Kv::new(&config(u64::MAX));
    [("a", 2), ("c", 1), ("b", 1)].into_iter().for_each(|(k, t)| _ = run(&mut kv, k, expiring(t)));
    tick(&mut kv, 0, 1);
    tick(&mut kv, 1, 9_000);
    let ChangePage::Changes { changes, .. } = page(&kv, "", 3) else { panic!("compacted") };
    let expired = changes.into_iter().map(|change| (change.key, change.kind));
    assert!(expired.eq(["b", "c", "a"].map(|key| (Bytes::from(key), ChangeKind::Expire))));
}

#[test]
fn a_restored_store_equals_the_original() {
    let config = config(300);
    let mut rng = Rng::new(1, "operations");
    let mut kv = Kv::new(&config);
    for _ in 0..2_000 {
        let kinds = [
            expiring(rng.below(9)),
            OpKind::Touch(*rng.pick(&[Ttl::Keep, Ttl::Never, Ttl::Millis(3)])),
            OpKind::Append("0".into()),
            OpKind::Prepend("1".into()),
            OpKind::Incr(1),
            OpKind::Delete,
        ];
        let kind = rng.pick(&kinds).clone();
        run(&mut kv, rng.pick::<&str>(&["a", "b", "c"]), kind);
        let from = kv.clock();
        tick(&mut kv, from, from + rng.below(2) * 1_000);
        let (restored, snapshot) = through_snapshot(&kv, config);
        assert_eq!((restored.digest(), restored.clock_status()), (kv.digest(), kv.clock_status()));
        assert_eq!(through_snapshot(&restored, config).1, snapshot);
        // The next commands read their keys from the engine.
        kv = restored;
    }
}

#[test]
fn the_zeros_of_a_small_command_count_towards_a_checkpoint() {
    let mut replica = Replica::<Kv>::new(ServiceConfig::default(), ServiceConfig::default());
    let write = TxnOp::new("k", kvapi::OpKind::SetRange { offset: 9_000, bytes: "x".into() });
    let command = KvCommand::Batch(vec![write.into()]);
    let entry = LogCommand::Operate { session: SessionId(1), seq: 1, command };
    replica.apply(Index(2), &labgob::encode(&entry).unwrap());
    assert_eq!(replica.row_bytes(), 9_000);
}
