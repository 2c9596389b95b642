//! Scenarios of key/value services: those of the course, and extended ones. Every client history is
//! checked for linearizability.

pub(crate) mod availability;
pub(crate) mod course;
pub(crate) mod efficiency;
pub(crate) mod engines;
pub(crate) mod extended;
pub(crate) mod extended_load;
pub(crate) mod follower_reads;
pub(crate) mod large_state;
pub(crate) mod limits;
pub(crate) mod load;
pub(crate) mod node_knobs;
pub(crate) mod pipeline_load;
pub(crate) mod settings;
pub(crate) mod targeted;
pub(crate) mod transaction_load;
pub(crate) mod transactions;

pub use follower_reads::read_throughput;

use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Client, KvOp, Op, Plan, Selector};

pub(crate) fn get(key: &str) -> KvOp {
    KvOp::Get { key: key.into() }
}

pub(crate) fn put(key: &str, value: &str) -> KvOp {
    KvOp::Put { key: key.into(), value: value.into() }
}

pub(crate) fn add_client(plan: &mut Plan, from: SimDuration, ops: Vec<Op>) {
    plan.clients.push(Client { talks_to: Selector::All, from, ops });
}

/// Adds a client whose pauses add up to `duration`.
pub(crate) fn add_steady_client(
    plan: &mut Plan,
    duration: SimDuration,
    ops: Vec<KvOp>,
) -> &mut Client {
    let after = SimDuration(duration.0 / ops.len() as u32);
    let ops = ops.into_iter().map(|op| Op::Kv { after, op }).collect();
    plan.clients.push_mut(Client { ops, ..idle_client(Selector::All) })
}

/// Returns one idle client for each selector. The client contacts only the selected servers.
fn idle_clients(talks_to: &[Selector]) -> Vec<Client> {
    talks_to.iter().cloned().map(idle_client).collect()
}

trait ServiceFaultSteps {
    /// Creates `times` random partitions into two parts, one after another, and then restores all
    /// links.
    fn partition_randomly(&mut self, builder: &mut PlanBuilder, times: u32) -> &mut Plan;

    /// Pauses all clients for 500 to 2,000 ms. The script continues after at most 500 ms.
    fn pause_clients(&mut self, builder: &mut PlanBuilder) -> &mut Plan;

    /// Crashes all servers at once and restarts them half a second later.
    fn restart_all(&mut self, power: bool) -> &mut Plan;
}

impl ServiceFaultSteps for Plan {
    fn partition_randomly(&mut self, builder: &mut PlanBuilder, times: u32) -> &mut Plan {
        for _ in 0..times {
            let part = builder.rng.in_range(1..=u64::from(self.servers) - 1) as usize;
            self.act(Action::Partition(vec![Selector::All.any(part as u32)]));
            let pause = ELECTION_TIMEOUT.0.as_millis() as u64 + builder.rng.below(200);
            self.sleep_millis(pause);
        }
        self.act(Action::Heal)
    }

    fn pause_clients(&mut self, builder: &mut PlanBuilder) -> &mut Plan {
        let span = SimDuration::millis(builder.rng.in_range(500..=2_000));
        self.act(Action::PauseClients(span)).sleep_millis(builder.rng.below(500))
    }

    fn restart_all(&mut self, power: bool) -> &mut Plan {
        self.act(Action::Crash { who: Selector::All, power })
            .sleep_millis(500)
            .restart(Selector::All)
    }
}
