//! Tests of a lane without a cluster: each test takes the batches and invents their results.

use super::*;
use crate::client::ClientError;
use futures::FutureExt;
use futures::future::BoxFuture;
use kvapi::{MAX_VALUE, OpKind, TxnOp};
use protocols::BackendError;
use shardlab::rsm::Failure;

const TIMEOUT: Duration = Duration::from_secs(3_600);
const COMMITTED: TxnReply = TxnReply::Committed(Vec::new());

struct TestLane {
    lane: Lane,
    backlog: LaneBacklog,
}

impl TestLane {
    fn new() -> TestLane {
        TestLane::of(Reach::OneShard)
    }

    fn of(reach: Reach) -> TestLane {
        let (lane, backlog) = Lane::new(reach, Arc::default());
        TestLane { lane, backlog }
    }

    fn submit(&self, window: &[Txn]) -> BoxFuture<'static, Attempt> {
        self.lane.submit(window.into(), Instant::now() + TIMEOUT).map(|(_, it)| it).boxed()
    }

    fn batch(&mut self) -> Vec<Txn> {
        self.backlog.next_batch(Instant::now())
    }

    fn commit(&mut self, transactions: usize) {
        self.backlog.finish_batch(Ok(Some(vec![COMMITTED; transactions])));
    }

    fn fail(&mut self, failure: Failure) {
        self.backlog.finish_batch(Err(ClientError::from(failure)));
    }
}

fn incr(by: i64) -> Txn {
    TxnOp::new("a", OpKind::Incr(by)).into()
}

fn get() -> Txn {
    TxnOp::get("a").into()
}

fn committed(transactions: usize) -> Option<Attempt> {
    Some(Attempt::Finished(vec![Ok(COMMITTED); transactions]))
}

fn errors(attempt: BoxFuture<'_, Attempt>) -> Vec<BackendError> {
    let Some(Attempt::Finished(results)) = attempt.now_or_never() else { panic!("no results") };
    results.into_iter().map(Result::unwrap_err).collect()
}

#[test]
fn a_window_gets_the_results_of_its_prefix_and_the_later_windows_begin_the_next_batch() {
    let mut lane = TestLane::new();
    let first = lane.submit(&[incr(1)]);
    let second = lane.submit(&[incr(2), incr(3)]);
    let mut third = lane.submit(&[incr(4)]);
    assert_eq!(lane.batch(), [1, 2, 3, 4].map(incr));
    drop(lane.submit(&[incr(5)]));
    lane.commit(2);
    assert_eq!(first.now_or_never(), committed(1));
    assert_eq!(second.now_or_never(), committed(1));
    assert_eq!((&mut third).now_or_never(), None);
    assert_eq!(lane.batch(), [4, 5].map(incr));
}

#[test]
fn a_batch_ends_before_the_window_that_exceeds_the_limit_of_operations_or_bytes() {
    let large = TxnOp::new("a", OpKind::set(vec![0; MAX_VALUE - 1])).into();
    for (window, fitting) in [(vec![incr(1); 1_000], 4_000), (vec![large; 2], 4)] {
        let mut lane = TestLane::new();
        (0..=fitting / window.len()).for_each(|_| drop(lane.submit(&window)));
        assert_eq!(lane.batch().len(), fitting);
        lane.commit(fitting);
        assert_eq!(lane.batch().len(), window.len());
    }
}

#[test]
fn a_failed_batch_is_not_sent_again_and_only_its_writes_can_have_an_unknown_outcome() {
    for failure in [Failure::Unknown, Failure::Unavailable] {
        let mut lane = TestLane::new();
        let attempt = lane.submit(&[incr(1), get()]);
        assert_eq!(lane.batch().len(), 2);
        drop(lane.submit(&[incr(2)]));
        lane.fail(failure);
        let [write, read] = &errors(attempt)[..] else { panic!("not two results") };
        assert_eq!(*write == BackendError::Unknown, failure == Failure::Unknown);
        assert_eq!(read.to_string().matches("not executed").count(), 1, "{read}");
        assert_eq!(lane.batch(), [incr(2)]);
    }
}

#[test]
fn the_windows_that_may_have_blocked_a_batch_leave_the_lane() {
    for (reach, blocked) in [(Reach::OneShard, 1), (Reach::SeveralGroups, 2)] {
        let mut lane = TestLane::of(reach);
        let attempts = [1, 2].map(|by| lane.submit(&[incr(by)]));
        lane.batch();
        drop(lane.submit(&[incr(3)]));
        lane.backlog.finish_batch(Ok(None));
        let answered = Vec::from_iter(attempts.into_iter().filter_map(FutureExt::now_or_never));
        assert!(answered.len() == blocked && answered.iter().all(|it| *it == Attempt::Blocked));
        assert_eq!(lane.batch(), [1, 2, 3].map(incr)[blocked..]);
    }
}

#[test]
fn a_refusal_reaches_only_the_first_transaction_of_a_window_that_was_sent_alone() {
    let mut lane = TestLane::new();
    let attempts = [1, 2].map(|by| lane.submit(&[incr(by)]));
    lane.batch();
    lane.fail(Failure::CrossShard);
    assert!(attempts.into_iter().all(|it| it.now_or_never() == Some(Attempt::Blocked)));
    let alone = lane.submit(&[incr(1), incr(2)]);
    lane.batch();
    lane.fail(Failure::CrossShard);
    assert!(matches!(errors(alone)[..], [BackendError::Refused(_)]));
}

#[test]
fn a_window_that_has_waited_too_long_is_not_executed() {
    let mut lane = TestLane::new();
    let attempt = lane.submit(&[incr(1)]);
    assert_eq!(lane.backlog.next_batch(Instant::now() + 2 * TIMEOUT), []);
    assert!(matches!(errors(attempt)[..], [BackendError::NotExecuted(_)]));
}

#[test]
fn windows_time_out_while_their_batch_is_still_in_flight() {
    let mut lane = TestLane::new();
    let in_flight = lane.submit(&[incr(1)]);
    assert_eq!(lane.batch().len(), 1);
    let queued = lane.submit(&[incr(2)]);
    lane.backlog.time_out(Instant::now() + 2 * TIMEOUT);
    assert_eq!(errors(in_flight), [BackendError::Unknown]);
    assert!(matches!(errors(queued)[..], [BackendError::NotExecuted(_)]));
    let mut later = lane.submit(&[incr(3)]);
    lane.commit(1);
    assert_eq!((&mut later).now_or_never(), None, "the late reply belongs to the first one");
    assert_eq!(lane.batch(), [incr(3)]);
}

#[test]
fn a_stalled_lane_of_a_group_keeps_only_the_writes_that_it_has_sent() {
    let mut it = TestLane::of(Reach::OneGroup);
    let [mut sent_write, sent_read] = [incr(1), get()].map(|txn| it.submit(&[txn]));
    assert_eq!(it.batch().len(), 2);
    let unsent = it.submit(&[incr(2)]);
    let now = Instant::now();
    assert!(!it.backlog.trouble.is_recent(now));

    it.backlog.on_trouble(now);
    assert!(it.backlog.trouble.is_recent(now));
    assert_eq!(sent_read.now_or_never(), Some(Attempt::Blocked));
    assert_eq!(unsent.now_or_never(), Some(Attempt::Blocked));
    assert_eq!((&mut sent_write).now_or_never(), None);
    it.commit(2);
    assert_eq!(sent_write.now_or_never(), committed(1));
}

#[test]
fn a_lane_of_a_group_hands_back_the_windows_that_the_group_leaves_out() {
    let mut it = TestLane::of(Reach::OneGroup);
    let [executed, left_out, behind] = [1, 2, 3].map(|by| it.submit(&[incr(by)]));
    it.batch();
    it.commit(1);
    assert_eq!(executed.now_or_never(), committed(1));
    assert_eq!(left_out.now_or_never(), Some(Attempt::Blocked));
    assert_eq!(behind.now_or_never(), Some(Attempt::Blocked));
    assert!(it.batch().is_empty());
    assert!(it.backlog.trouble.is_recent(Instant::now()));
}
