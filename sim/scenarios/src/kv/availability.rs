//! Scenarios in which the operations of clients must succeed. Linearizability alone does not
//! demand that: it holds even if every operation times out.

use super::load::{Load, Mix};
use super::targeted::cluster;
use super::{get, idle_clients, put};
use labrpc::sim::SimDuration;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, KvOp, Plan, ReadMode, Selector};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "kv-available-with-index-reads",
        "The leader crashes for good while clients read with ReadIndex; every operation must succeed.",
        |builder| leader_crashes(builder, ReadMode::Index),
    ),
    Scenario::extended(
        "kv-available-with-log-reads",
        "The leader crashes for good while clients read through the log; every operation must succeed.",
        |builder| leader_crashes(builder, ReadMode::Log),
    ),
    Scenario::extended(
        "kv-available-after-eviction",
        "The service evicts the session of a client; only the next write of this client may fail.",
        after_eviction,
    ),
    Scenario::extended(
        "kv-available-under-a-lease",
        "A leader with a lease loses contact with its followers; it must still answer a read.",
        under_a_lease,
    )
    .requires(&[Requirement::Leases]),
    Scenario::extended(
        "kv-available-at-a-follower",
        "A client reaches only a follower, which loses a message; the follower must answer every read.",
        at_a_follower,
    )
    .requires(&[Requirement::FollowerReads]),
];

fn leader_crashes(builder: &mut PlanBuilder, reads: ReadMode) -> Plan {
    let mut plan = builder.kv_plan(3);
    plan.knobs.reads = reads;
    plan.knobs.snapshot_bytes = Some(1_000);
    // Long enough for many elections.
    plan.knobs.operation_timeout = SimDuration::secs(20);
    let pause = SimDuration::millis(100);
    let load = Load { mix: Mix::ALL, replica_reads: Some(500_000), pause, ..Load::of(3, 50) };
    plan.clients = load.clients(builder, 1);
    plan.wait_leader(Selector::All).sleep(ELECTION_TIMEOUT).crash(Selector::Leader);
    plan.await_clients().expect_failures(0);
    plan
}

fn after_eviction(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    plan.knobs.max_sessions = 2;
    plan.clients = idle_clients(&[Selector::All, Selector::All, Selector::All]);
    plan.check_one_leader().evict_and_return([1, 2, 3]);
    plan
}

/// The lease lasts about ten seconds, because that is the shortest election timeout.
fn under_a_lease(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.reads = ReadMode::Lease;
    plan.clients = idle_clients(&[s(1)]);
    // No server votes in its first ten seconds.
    plan.sleep(SimDuration::secs(10)).elect(1).invoke(1, put("k", "1;")).await_completed(1, 1);
    plan.sleep(SimDuration::secs(1)).disconnect(s(1)).sleep(SimDuration::secs(1));
    plan.invoke(1, get("k")).await_completed(1, 2).expect_failures(0);
    plan
}

/// The client cannot fall back on the leader, and waits for each attempt until its deadline.
fn at_a_follower(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1), s(3)]);
    plan.knobs.attempt_timeout = SimDuration::secs(40);
    let read = |stale| KvOp::GetAnywhere { key: "k".into(), stale };
    plan.invoke(2, read(false)).await_completed(2, 1);
    plan.act(Action::Cut { from: s(3), to: s(1) }).invoke(2, read(false)).sleep(SETTLE);
    plan.act(Action::Heal).await_completed(2, 2);
    // A stale read needs no other server.
    plan.disconnect(s(3)).invoke(2, read(true)).await_completed(2, 3).expect_failures(0);
    plan
}

pub(crate) trait EvictionSteps {
    /// Three clients write in turn to a table of two sessions, so the service evicts the first
    /// client. This client then writes three more times, and needs a new session for that.
    fn evict_and_return(&mut self, clients: [u32; 3]) -> &mut Plan;
}

impl EvictionSteps for Plan {
    fn evict_and_return(&mut self, clients: [u32; 3]) -> &mut Plan {
        for client in clients {
            self.invoke(client, put("k", &format!("{client};"))).await_completed(client, 1);
        }
        self.expect_failures(0);
        for value in ["a;", "b;", "c;"] {
            self.invoke(clients[0], put("k", value));
        }
        self.await_completed(clients[0], 4).expect_failures(1)
    }
}
