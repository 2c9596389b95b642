//! One running Raft server, as its service sees it: when its driver wakes, how much it does at
//! once, and when it rewrites the log file. The test plays the service and the peer S2.

use crate::common::bare_world::{S1, S2, boot_fn, start, world};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{FutureExt, StreamExt};
use labrpc::sim::{
    DiskConditions, DurationRange, NetConditions, SimCommand, SimDuration, SimHandle,
};
use labrpc::{Env, NodeId};
use shardlab::raft::message::{AppendEntries, Message};
use shardlab::raft::{
    Config, Delivery, DriverOptions, EntryId, Index, MembershipChange, Node, ProposeError,
    ReplyFuture, Term,
};
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

const HEALTHY: &str = "the disk has no faults";
const TIMEOUT: Duration = Duration::from_millis(300);

/// Long enough for a message and a write, and much shorter than any timer.
const MOMENT: Duration = Duration::from_millis(10);

fn simulate<T: Send + 'static, F: Future<Output = T>>(
    main: impl FnOnce(SimHandle) -> F + Send + 'static,
) -> T {
    world(1, NetConditions::default(), main).0
}

/// The settings of S1. Each election timeout starts a term, and the log contains only commands.
fn config(voters: &[NodeId]) -> Config {
    Config {
        election_timeout: (TIMEOUT, TIMEOUT),
        pre_vote: false,
        noop_on_election: false,
        ..Config::new(S1, voters.iter().copied())
    }
}

/// Boots a node that does nothing, and returns its environment.
async fn environment(lab: &SimHandle, node: NodeId) -> Env {
    let (sender, mut booted) = mpsc::unbounded();
    let report = move |env| {
        _ = sender.unbounded_send(env);
        async {}
    };
    start(lab, node, boot_fn(report));
    booted.next().await.expect("the node boots")
}

/// S1, its environment, and the environment of S2.
struct RunningNode {
    node: Node,
    env: Env,
    peer: Env,
}

impl RunningNode {
    async fn boot(lab: &SimHandle, config: Config, inputs_per_ready: Option<usize>) -> RunningNode {
        let (env, peer) = (environment(lab, S1).await, environment(lab, S2).await);
        let options = DriverOptions { inputs_per_ready, ..DriverOptions::new("raft S1") };
        let node = Node::boot(env.clone(), config, options).await.expect(HEALTHY);
        RunningNode { node, env, peer }
    }

    /// S2 sends a heartbeat as the leader of this term.
    fn heartbeat(&self, term: u64) {
        let message = Message::AppendEntries(AppendEntries {
            term: Term(term),
            prev_log: EntryId::ZERO,
            leader_commit: Index(0),
            round: 0,
            match_index: Index(0),
            entries: Vec::new(),
            match_term: Term(0),
        });
        self.peer.send(S1, message.kind(), labgob::encode(&message).expect("the message is small"));
    }

    /// The name and the size of the log file.
    async fn log_file(&self) -> (String, u64) {
        let names = self.env.disk().list().await.expect(HEALTHY);
        let logs = names.into_iter().filter(|name| name.starts_with("log-"));
        let name = logs.max().expect("there is a log");
        let size = self.env.disk().len(&name).await.expect(HEALTHY);
        (name, size)
    }
}

struct OnWake<F>(F);

impl<F: Fn()> Wake for OnWake<F> {
    fn wake(self: Arc<Self>) {
        (self.0)();
    }
}

/// A waker that acts at once, like another thread, while the driver is still at work.
fn on_wake(action: impl Fn() + Send + Sync + 'static) -> Waker {
    Arc::new(OnWake(action)).into()
}

/// Makes a call, and runs `action` at the moment at which the driver replies.
fn call_then(node: &Node, action: impl Fn() + Send + Sync + 'static) -> ReplyFuture<Index> {
    let mut reply = node.read_owned();
    assert!(reply.poll_unpin(&mut Context::from_waker(&on_wake(action))).is_pending());
    reply
}

// --- leadership

#[test]
fn each_new_leader_is_counted_but_only_its_own_leadership_wakes_an_idle_service() {
    simulate(|lab| async move {
        let server = RunningNode::boot(&lab, config(&[S1]), None).await;
        for (what, heartbeat, wakes, leader_changes) in [
            ("S2 leads", Some(1), false, 1),
            ("S1 is elected", None, true, 2),
            ("S1 still leads", None, false, 2),
            ("S1 is deposed", Some(5), true, 3),
            ("S2 still leads", Some(5), false, 3),
            ("S2 is elected again", Some(6), false, 4),
        ] {
            let is_woken = Arc::new(AtomicBool::new(false));
            let flag = is_woken.clone();
            let waker = on_wake(move || flag.store(true, Ordering::Relaxed));
            assert!(server.node.poll_deliver(&mut Context::from_waker(&waker)).is_pending());
            match heartbeat {
                Some(term) => server.heartbeat(term),
                None => lab.sleep(TIMEOUT).await,
            }
            lab.sleep(MOMENT).await;
            let seen = (is_woken.load(Ordering::Relaxed), server.node.totals().leader_changes);
            assert_eq!(seen, (wakes, leader_changes), "{what}");
        }
    });
}

#[test]
fn a_membership_is_reconciled_only_when_it_is_committed() {
    simulate(|lab| async move {
        let config = Config { noop_on_election: true, ..config(&[S1]) };
        let node = RunningNode::boot(&lab, config, None).await.node;
        let service = node.clone();
        lab.spawn(async move {
            while let Delivery::Entry(entry) = service.deliver().await {
                service.applied(entry.id.index);
            }
        });
        assert_eq!(node.reconcile_membership(&[S1]).await, Err(ProposeError::NotLeader(None)));
        lab.sleep(TIMEOUT + MOMENT).await;
        node.propose_membership_change(MembershipChange::AddLearner(S2)).await.expect("S1 leads");
        lab.sleep(MOMENT).await;
        assert_eq!(node.reconcile_membership(&[S1]).await, Ok(false), "S1 removes the learner");
        assert_eq!(node.reconcile_membership(&[S1]).await, Ok(false), "the disk is still busy");
        lab.sleep(MOMENT).await;
        assert_eq!(node.reconcile_membership(&[S1]).await, Ok(true));
    });
}

// --- the timer

/// A heartbeat moves the deadline, but the timer still fires at the old one. This clock is so slow
/// that it then shows exactly the old deadline.
#[test]
fn a_follower_with_a_coarse_clock_times_out_after_the_last_heartbeat() {
    simulate(|lab| async move {
        let timeout = Duration::from_millis(1);
        let config = Config { election_timeout: (timeout, timeout), ..config(&[S1, S2]) };
        let server = RunningNode::boot(&lab, config, None).await;
        // The timeout now takes 10 seconds.
        lab.execute(SimCommand::ClockRate { node: S1, ppm: 100 });
        lab.sleep(Duration::from_secs(3)).await;
        server.heartbeat(1);
        lab.sleep(Duration::from_secs(9)).await;
        assert_eq!(server.node.view().term, Term(1));
        lab.sleep(Duration::from_secs(2)).await;
        assert_eq!(server.node.view().term, Term(2));
    });
}

#[test]
fn a_server_that_stalls_for_many_timeouts_starts_only_one_election() {
    simulate(|lab| async move {
        let node = RunningNode::boot(&lab, config(&[S1, S2]), None).await.node;
        let (clock, by) = (lab.clone(), SimDuration(10 * TIMEOUT));
        let _reply =
            call_then(&node, move || clock.execute(SimCommand::ClockJump { node: S1, by }));
        lab.sleep(MOMENT).await;
        assert_eq!(node.view().term, Term(1));
    });
}

// --- batches

#[test]
fn one_write_contains_at_most_as_many_commands_as_the_limit_for_inputs() {
    for (limit, written) in [(Some(0), 1), (Some(1), 1), (Some(2), 2), (None, 3)] {
        let durable = simulate(move |lab| async move {
            let node = RunningNode::boot(&lab, config(&[S1]), limit).await.node;
            lab.sleep(TIMEOUT + MOMENT).await;
            let sync = DurationRange::exactly(SimDuration(MOMENT));
            let conditions = DiskConditions { sync, ..DiskConditions::default() };
            lab.execute(SimCommand::Disk { node: S1, conditions });
            let _replies = ["a", "b", "c"].map(|command| node.start_owned(command.into()));
            lab.sleep(MOMENT + MOMENT / 2).await;
            node.view().durable
        });
        assert_eq!(durable, Index(written), "with the limit {limit:?}");
    }
}

#[test]
fn a_service_that_always_calls_again_at_once_does_not_starve_other_tasks() {
    const CALLS: usize = 100;
    fn call_again(node: &Node, replies: &Arc<Mutex<Vec<ReplyFuture<Index>>>>) {
        let mut so_far = replies.lock().unwrap();
        if so_far.len() < CALLS {
            let (caller, replies) = (node.clone(), replies.clone());
            so_far.push(call_then(node, move || call_again(&caller, &replies)));
        }
    }
    simulate(|lab| async move {
        let node = RunningNode::boot(&lab, config(&[S1, S2]), None).await.node;
        let replies = Arc::default();
        call_again(&node, &replies);
        let next_turn = poll_fn(|context| {
            context.waker().wake_by_ref();
            let calls = replies.lock().unwrap().len();
            if calls > 1 { Poll::Ready(calls) } else { Poll::Pending }
        });
        assert!(next_turn.await < CALLS, "this task ran only after the last call");
    });
}

// --- the log file

/// A rewrite costs as much as the state that remains, so it must save much more than that.
#[test]
fn a_snapshot_rewrites_the_log_file_only_if_the_file_is_large_and_mostly_obsolete() {
    const SMALL: u64 = 8 << 10;
    const FIRST: u64 = 1_000;
    for (size, covered, rewrites) in
        [(SMALL, 2, false), (SMALL + 1, 2, true), (SMALL + 1, 1, false)]
    {
        simulate(move |lab| async move {
            let server = RunningNode::boot(&lab, config(&[S1]), None).await;
            lab.sleep(TIMEOUT + MOMENT).await;
            let append = async |length: u64| {
                server.node.start(vec![0; length as usize].into()).await.expect("S1 leads");
                lab.sleep(MOMENT).await;
                server.log_file().await
            };
            let (_, empty) = server.log_file().await;
            let (_, with_first) = append(FIRST).await;
            let overhead = with_first - empty - FIRST;
            let (name, with_both) = append(size - with_first - overhead).await;
            assert_eq!(with_both, size);
            server.node.snapshot(Index(covered), Bytes::from_static(b"state"));
            lab.sleep(MOMENT).await;
            let is_new = server.log_file().await.0 != name;
            assert_eq!(is_new, rewrites, "{size} bytes, snapshot at {covered}");
        });
    }
}
