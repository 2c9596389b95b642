//! Extended scenarios of key/value services, which go beyond the course's tests.

use super::ServiceFaultSteps;
use super::load::{Load, Mix};
use crate::nemesis::{NemesisSteps, draw_clock_rates};
use crate::raft::chaos::chaos;
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
use sim_model::plan::{Action, LEASE_RATES, Plan, ReadMode, Selector};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "kv-minority-clients",
        "Some clients reach only one server, on either side of a partition; the history must be linearizable.",
        minority_clients,
    ),
    Scenario::extended(
        "kv-all-sorts",
        "Clients also compare-and-set, delete, and scan under partitions; the history must be linearizable.",
        all_sorts,
    ),
    Scenario::extended(
        "kv-reads-by-index",
        "Leaders are cut off while clients read with ReadIndex; no read may return stale data.",
        |builder| reads(builder, ReadMode::Index, None),
    ),
    Scenario::extended(
        "kv-reads-through-the-log",
        "Leaders are cut off while clients read through the log; no read may return stale data.",
        |builder| reads(builder, ReadMode::Log, None),
    ),
    Scenario::extended(
        "kv-reads-by-lease",
        "Leaders are cut off while clients read under leases and clocks drift; no read may return stale data.",
        |builder| reads(builder, ReadMode::Lease, None),
    ),
    Scenario::extended(
        "kv-expiring-sessions",
        "The service keeps fewer sessions than there are clients; no write may be applied twice.",
        expiring_sessions,
    ),
    Scenario::extended(
        "kv-chaos",
        "Network, disks, and faults are drawn from the seed; the history must be linearizable.",
        kv_chaos,
    ),
    Scenario::extended(
        "kv-reads-at-followers",
        "Leaders are cut off while clients read at followers; no linearizable read may return stale data.",
        |builder| reads(builder, ReadMode::Index, Some(900_000)),
    ),
];

fn minority_clients(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.kv_plan(5);
    plan.clients = Load::of(3, 80).clients(builder, 1);
    for node in 1..=5 {
        let load = Load { talks_to: Selector::s(node), ..Load::of(1, 60) };
        plan.clients.extend(load.clients(builder, plan.clients.len() + 1));
    }
    for _ in 0..3 {
        plan.partition_randomly(builder, 3).pause_clients(builder).sleep(ELECTION_TIMEOUT);
    }
    plan.sleep(ELECTION_TIMEOUT);
    plan
}

fn all_sorts(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.kv_plan(5);
    plan.net = unreliable_network();
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(1_000), Some(4_000)]);
    plan.clients = Load { mix: Mix::ALL, ..Load::of(8, 80) }.clients(builder, 1);
    for _ in 0..3 {
        plan.partition_randomly(builder, 2);
        let power = builder.rng.chance(500_000);
        // The clients pause, so that in most rounds the servers restart without new commands.
        plan.pause_clients(builder).restart_all(power).sleep(ELECTION_TIMEOUT);
    }
    plan.await_clients();
    plan
}

/// `replica_reads`: see [`Load::replica_reads`].
fn reads(builder: &mut PlanBuilder, mode: ReadMode, replica_reads: Option<u32>) -> Plan {
    let mut plan = builder.kv_plan(5);
    plan.knobs.reads = mode;
    if mode == ReadMode::Lease {
        draw_clock_rates(builder, &mut plan, LEASE_RATES);
    }
    let talks_to = [Selector::All, Selector::s(1), Selector::s(2), Selector::s(3)];
    for to in talks_to {
        let load = Load {
            mix: Mix::READS,
            keys: 2,
            pause: SimDuration::millis(25),
            replica_reads,
            talks_to: to,
            ..Load::of(2, 150)
        };
        plan.clients.extend(load.clients(builder, plan.clients.len() + 1));
    }
    let old = Selector::bound("old");
    for _ in 0..6 {
        plan.wait_leader(Selector::All).bind("old", Selector::Leader);
        let act = match builder.rng.below(5) {
            0 => Action::Pause(old.clone()),
            1 => Action::Cut { from: Selector::All, to: old.clone() },
            2 => Action::Cut { from: old.clone(), to: Selector::All },
            3 => Action::Transfer { to: Selector::Followers.any(1) },
            _ => Action::DisconnectFromServers(old.clone()),
        };
        plan.act(act).sleep(SimDuration::millis(builder.rng.in_range(300..=1_500)));
        plan.act(Action::Resume(old.clone())).connect(old.clone()).act(Action::Heal);
        plan.sleep(SimDuration::millis(builder.rng.in_range(100..=500)));
        if builder.rng.chance(300_000) {
            plan.pause_clients(builder);
        }
    }
    plan.sleep(ELECTION_TIMEOUT);
    plan
}

fn expiring_sessions(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.kv_plan(3);
    plan.net = unreliable_network();
    plan.knobs.max_sessions = 6;
    plan.clients = Load { pause: SimDuration::millis(200), ..Load::of(12, 30) }.clients(builder, 1);
    plan.sleep(ELECTION_TIMEOUT).await_clients();
    plan
}

fn kv_chaos(builder: &mut PlanBuilder) -> Plan {
    let mut plan = chaos(builder, false);
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(300), Some(1_000), Some(4_000)]);
    plan.knobs.operation_timeout =
        *builder.rng.pick(&[SimDuration::secs(8), SimDuration::secs(8), SimDuration::secs(1)]);
    plan.knobs.reads = *builder.rng.pick(&[ReadMode::Index, ReadMode::Index, ReadMode::Log]);
    plan.clients = Load { mix: Mix::ALL, pause: SimDuration::millis(100), ..Load::of(6, 60) }
        .clients(builder, 1);
    for _ in 0..builder.rng.below(3) {
        let at = SimDuration::micros(builder.rng.below(12_000_000));
        plan.at(at, Action::PauseClients(SimDuration::millis(builder.rng.in_range(500..=3_000))));
    }
    let pinned =
        Load { talks_to: Selector::s(1), pause: SimDuration::millis(100), ..Load::of(1, 60) };
    plan.clients.extend(pinned.clients(builder, plan.clients.len() + 1));
    plan
}
