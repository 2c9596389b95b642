//! Tests of a lane without a cluster: each test takes the batches and invents their results.

use super::*;
use crate::cluster::config::ClusterConfig;
use crate::cluster::load::LoadRecorder;
use crate::cluster::registry::NodeInfo;
use crate::metrics::Metrics;
use bytes::Bytes;
use kvapi::{MAX_VALUE, OpKind, OpResult, OpStatus, TxnOp};
use shardlab::rsm::Failure;

const TIMEOUT: Duration = Duration::from_secs(3_600);
const COMMITTED: TxnReply = TxnReply::Committed(Vec::new());

struct TestLane {
    lane: Lane,
    backlog: LaneBacklog,
    observer: RequestObserver,
}

impl TestLane {
    fn new(memory: &Arc<LaneMemory>) -> TestLane {
        let mut config = ClusterConfig::new(7);
        config.add_named("m1", "127.0.0.1:1", "m1".into(), false).unwrap();
        let metrics = Arc::new(Metrics::new(&NodeInfo::all_from_config(&config)[0]));
        let (lane, backlog) = Lane::new(memory, TIMEOUT);
        TestLane { lane, backlog, observer: RequestObserver::new(metrics, LoadRecorder::new(), 0) }
    }

    fn submit(&self, txn: &Txn) -> Result<TxnFuture, String> {
        self.lane.submit(txn.clone(), "redis", "put")
    }

    fn batch(&mut self) -> Vec<Txn> {
        self.backlog.next_batch(Instant::now(), &self.observer)
    }

    fn finish(&mut self, sent: usize, result: Result<Vec<TxnReply>, Failure>) {
        self.backlog.finish_batch(sent, result.map_err(ClientError::from), &self.observer);
    }
}

fn incr(by: i64) -> Txn {
    TxnOp::new("a", OpKind::Incr(by)).into()
}

fn large() -> Txn {
    TxnOp::new("a", OpKind::set(Bytes::from(vec![0; MAX_VALUE - 1]))).into()
}

#[test]
fn the_unexecuted_rest_of_a_batch_precedes_later_transactions() {
    let mut lane = TestLane::new(&Arc::default());
    let [first, second, mut third] = [1, 2, 3].map(|by| lane.submit(&incr(by)).unwrap());
    assert_eq!(lane.batch(), [1, 2, 3].map(incr));
    // A client that does not wait for the result still expects the effect.
    drop(lane.submit(&incr(4)));
    lane.finish(3, Ok(vec![COMMITTED, TxnReply::Aborted]));
    assert_eq!(first.now_or_never(), Some(Ok(COMMITTED)));
    assert_eq!(second.now_or_never(), Some(Ok(TxnReply::Aborted)));
    assert_eq!((&mut third).now_or_never(), None);
    assert_eq!(lane.batch(), [3, 4].map(incr));
}

#[test]
fn a_batch_ends_at_the_limits_of_operations_and_bytes() {
    for (txn, fitting) in [(incr(1), MAX_BATCH_OPS), (large(), 4)] {
        let mut lane = TestLane::new(&Arc::default());
        (0..=fitting).for_each(|_| drop(lane.submit(&txn)));
        assert_eq!(lane.batch().len(), fitting);
        lane.finish(fitting, Ok(vec![COMMITTED; fitting]));
        assert_eq!(lane.batch().len(), 1);
    }
}

#[test]
fn a_failed_batch_is_not_sent_again_and_only_its_writes_can_have_an_unknown_outcome() {
    for failure in [Failure::Unknown, Failure::Unavailable] {
        let mut lane = TestLane::new(&Arc::default());
        let results = [incr(1), TxnOp::get("a").into()].map(|txn| lane.submit(&txn).unwrap());
        assert_eq!(lane.batch().len(), 2);
        drop(lane.submit(&incr(2)));
        lane.finish(2, Err(failure));
        let [write, read] = results.map(|result| result.now_or_never().unwrap().unwrap_err());
        assert_eq!(write == BackendError::Unknown, failure == Failure::Unknown);
        assert_eq!(read.to_string().matches("not executed").count(), 1, "{read}");
        assert_eq!(lane.batch(), [incr(2)]);
    }
}

#[test]
fn a_transaction_that_has_waited_too_long_is_not_executed() {
    let mut lane = TestLane::new(&Arc::default());
    let result = lane.submit(&incr(1)).unwrap();
    assert_eq!(lane.backlog.next_batch(Instant::now() + 2 * TIMEOUT, &lane.observer), []);
    assert!(matches!(result.now_or_never(), Some(Err(BackendError::NotExecuted(_)))));
}

#[test]
fn a_write_in_a_lane_that_ends_has_an_unknown_outcome() {
    let lane = TestLane::new(&Arc::default());
    let result = lane.submit(&incr(1)).unwrap();
    drop(lane);
    assert_eq!(result.now_or_never(), Some(Err(BackendError::Unknown)));
}

#[test]
fn a_full_lane_refuses_transactions_and_leaves_room_for_another_lane() {
    let (memory, txn) = (Arc::default(), large());
    let mut lanes = [(); 3].map(|()| TestLane::new(&memory));
    let fill = |lane: &TestLane| (0..1_000).take_while(|_| lane.submit(&txn).is_ok()).count();
    assert_eq!(lanes.each_ref().map(fill), [127, 127, 1]);
    assert_eq!(lanes[0].batch().len(), 4);
    lanes[0].finish(4, Err(Failure::Unavailable));
    assert_eq!(fill(&lanes[0]), 4);
}

#[test]
fn large_results_fail_while_clients_leave_too_many_unread() {
    let mut lane = TestLane::new(&Arc::default());
    let value = Some(Bytes::from(vec![0; MAX_VALUE]));
    let reply = TxnReply::Committed(vec![OpResult { status: OpStatus::Done, before: None, value }]);
    let mut execute = |txn: Txn| {
        let result = lane.submit(&txn).unwrap();
        lane.batch();
        lane.finish(1, Ok(vec![reply.clone()]));
        result
    };
    let get = || Txn::from(TxnOp::get("a"));
    let mut unread: Vec<_> = (0..MAX_UNREAD / MAX_VALUE).map(|_| execute(get())).collect();
    assert!(matches!(execute(get()).now_or_never(), Some(Err(BackendError::NotExecuted(_)))));
    assert!(execute(incr(1)).now_or_never() == Some(Err(BackendError::Unknown)));
    assert!(matches!(unread.pop().unwrap().now_or_never(), Some(Ok(_))));
    assert!(matches!(execute(get()).now_or_never(), Some(Ok(_))));
}

#[test]
fn transactions_time_out_while_their_batch_is_still_in_flight() {
    let mut lane = TestLane::new(&Arc::default());
    let in_flight = lane.submit(&incr(1)).unwrap();
    assert_eq!(lane.batch().len(), 1);
    let queued = lane.submit(&incr(2)).unwrap();
    lane.backlog.time_out(1, Instant::now() + 2 * TIMEOUT, &lane.observer);
    assert_eq!(in_flight.now_or_never(), Some(Err(BackendError::Unknown)));
    assert!(matches!(queued.now_or_never(), Some(Err(BackendError::NotExecuted(_)))));
    let mut later = lane.submit(&incr(3)).unwrap();
    lane.finish(1, Ok(vec![COMMITTED]));
    assert_eq!((&mut later).now_or_never(), None, "the late reply belongs to the first one");
    assert_eq!(lane.batch(), [incr(3)]);
}
