//! Reads that any server may answer: targeted scenarios for planted bugs, and a plan that measures
//! the throughput.

use super::targeted::cluster;
use super::{idle_clients, put};
use crate::messages::sent;
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::plan::{Action, Client, KvOp, Op, Plan, Selector};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "kv-read-at-a-lagging-follower",
        "A follower lacks an acknowledged write; it must not answer a read before it has applied the write.",
        lagging_follower,
    ),
    Scenario::targeted(
        "kv-read-at-a-follower-of-a-deposed-leader",
        "A follower asks a deposed leader for the index of a read; the read must not return stale data.",
        deposed_leader,
    ),
    Scenario::targeted(
        "kv-read-index-that-comes-late",
        "The index of an earlier read arrives during the next read; that read must not return stale data.",
        late_index,
    ),
    Scenario::targeted(
        "kv-stale-read-after-a-restart",
        "A follower restarts while it is isolated; it must not show a client an older state than before.",
        restarted_follower,
    ),
];

/// A read that any server may answer.
fn read(stale: bool) -> KvOp {
    KvOp::GetAnywhere { key: "k".into(), stale }
}

/// S3 does not receive the new entry, but it can ask the leader for the index of the read.
fn lagging_follower(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, s(3)]);
    plan.hold("entries", MessageClass::Append, s(1), s(3)).invoke(1, put("k", "new;"));
    plan.await_completed(1, 2);
    plan.invoke(2, read(false)).sleep(SETTLE).release("entries");
    plan.await_completed(2, 1);
    plan
}

/// S1 and S2 do not know that S3 leads by now. S1 cannot confirm its leadership. When the partition
/// ends, S2 asks S3.
fn deposed_leader(builder: &mut PlanBuilder) -> Plan {
    let rest = servers([3, 4, 5]);
    let mut plan = controlled_cluster(builder, 5);
    plan.clients = idle_clients(&[s(1), s(2), rest.clone()]);
    plan.elect(1).invoke(1, put("k", "old;"));
    plan.await_completed(1, 1);
    plan.sleep(SETTLE).split(servers([1, 2]), rest).elect(3).invoke(3, put("k", "new;"));
    plan.await_completed(3, 1);
    plan.invoke(2, read(false)).sleep(SimDuration::secs(1)).act(Action::Heal);
    plan.await_completed(2, 1);
    plan
}

/// The leader's first reply is held back, so S3 repeats its request and answers the first read. The
/// held reply arrives while S3 waits for the index of the second read.
fn late_index(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, s(3)]);
    plan.act(sent(s(1), s(3)).of([MessageClass::ReadIndexReply]).take(1).hold("first index"));
    plan.invoke(2, read(false));
    plan.await_completed(2, 1);
    plan.hold("entries", MessageClass::Append, s(1), s(3)).invoke(1, put("k", "new;"));
    plan.await_completed(1, 2);
    plan.hold("request", MessageClass::ReadIndex, s(3), s(1)).invoke(2, read(false)).sleep(SETTLE);
    plan.release("first index").release("request").release("entries");
    plan.await_completed(2, 2);
    plan
}

/// S3 answers the first read only when its leader has confirmed an index, and the second read from
/// its state. After the restart, this state is empty until S3 hears from a leader.
fn restarted_follower(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, s(3)]);
    plan.sleep(SimDuration::secs(1)).invoke(2, read(true)).invoke(2, read(true));
    plan.await_completed(2, 2);
    plan.disconnect(s(3)).crash(s(3)).boot(s(3)).invoke(2, read(true)).sleep(SETTLE).connect(s(3));
    plan.await_completed(2, 3);
    plan
}

/// Enough clients to keep every server busy.
const CLIENTS: u32 = 64;
/// Number of reads of each client.
const READS: u32 = 100;
/// Processing time of a client request on a server. It dominates the latency of a read.
const EACH: SimDuration = SimDuration::millis(20);

/// A plan that measures how fast three servers answer linearizable reads: all of them, or only the
/// leader.
///
/// Each server processes client requests sequentially, for 20 ms each, which limits its capacity.
/// Messages between servers cost nothing. Under load, the reads of a follower share these messages,
/// so a cost would depend on the number of clients.
pub fn read_throughput(anywhere: bool, seed: u64) -> Plan {
    let mut plan = Plan::new("kv-read-throughput", seed, 3);
    plan.suite = "kvraft".into();
    // At times all clients wait for the same server.
    plan.knobs.attempt_timeout = SimDuration::secs(20);
    plan.knobs.operation_timeout = SimDuration::secs(60);
    let rng = &mut Plan::rng("kv-read-throughput", seed);
    let mut get = || {
        let key = format!("k{}", rng.below(CLIENTS.into()));
        if anywhere { KvOp::GetAnywhere { key, stale: false } } else { KvOp::Get { key } }
    };
    for client in 0..CLIENTS {
        let write = put(&format!("k{client}"), "value");
        let ops = std::iter::once(write).chain((0..READS).map(|_| get()));
        let ops = ops.map(|op| Op::Kv { after: SimDuration::ZERO, op }).collect();
        let from = SimDuration::secs(2);
        plan.clients.push(Client { talks_to: Selector::All, from, ops });
    }
    plan.wait_leader(Selector::All);
    let classes = vec![MessageClass::ClientRequest];
    plan.act(Action::Busy { who: Selector::All, each: EACH, classes });
    plan.await_clients();
    plan
}
