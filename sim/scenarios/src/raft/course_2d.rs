//! Part 2D of the course: log compaction.

use sim_model::kit::builder::{PlanBuilder, unreliable_network};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Plan, Selector};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "snapshot-basic",
        "Servers take snapshots under load; all of them must apply the same commands.",
        |builder| snapshots(builder, Outage::None, false),
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::course(
        "snapshot-install",
        "A disconnected server misses compacted entries; it must catch up from a snapshot.",
        |builder| snapshots(builder, Outage::Disconnected, false),
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::course(
        "snapshot-install-unreliable",
        "A disconnected server must catch up from a snapshot over a lossy network.",
        |builder| snapshots(builder, Outage::Disconnected, true),
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::course(
        "snapshot-install-crash",
        "A crashed server misses compacted entries; it must catch up from a snapshot.",
        |builder| snapshots(builder, Outage::Crashed, false),
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::course(
        "snapshot-install-uncrash",
        "A crashed server must catch up from a snapshot over a lossy network.",
        |builder| snapshots(builder, Outage::Crashed, true),
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::course(
        "snapshot-all-crash",
        "All servers crash at once; they must continue from their snapshots.",
        all_crash,
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::course(
        "snapshot-init",
        "All servers crash twice soon after a snapshot; they must elect a leader and continue.",
        init,
    )
    .requires(&[Requirement::Snapshots]),
];

/// What happens to one server in each round.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outage {
    None,
    Disconnected,
    Crashed,
}

fn snapshots(builder: &mut PlanBuilder, outage: Outage, is_unreliable: bool) -> Plan {
    let mut plan = builder.plan_with_snapshots(3);
    if is_unreliable {
        plan.net = unreliable_network();
    }
    plan.agree(Selector::All).check_one_leader();
    let every = plan.knobs.snapshot_every.unwrap_or(10).min(20);
    for round in 0..30 {
        // In one of three rounds the leader is the victim.
        let (name, who) = (
            format!("victim-{round}"),
            if round % 3 == 1 { Selector::Leader } else { Selector::Followers.any(1) },
        );
        let victim = Selector::bound(&name);
        plan.bind(&name, who);
        match outage {
            Outage::None => {}
            Outage::Disconnected => _ = plan.disconnect(victim.clone()),
            Outage::Crashed => _ = plan.crash(victim.clone()),
        }
        let rest = if outage == Outage::None { Selector::All } else { victim.clone().not() };
        plan.agree_among(1, rest.clone())
            .propose(Selector::Leader, every + 1, "many")
            .agree_among(1, rest);
        match outage {
            Outage::None => {}
            Outage::Disconnected => _ = plan.connect(victim).agree(Selector::All),
            Outage::Crashed => _ = plan.restart(victim).agree(Selector::All),
        }
        plan.check_one_leader();
    }
    plan
}

fn all_crash(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_snapshots(3);
    let every = plan.knobs.snapshot_every.unwrap_or(10).min(20);
    plan.agree(Selector::All);
    for _ in 0..5 {
        let commands = u64::from(every / 2) + builder.rng.below(every.into()) + 1;
        plan.agree_many(commands as u32, 16, Selector::All);
        plan.crash(Selector::All).restart(Selector::All).agree(Selector::All);
    }
    plan
}

fn init(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_snapshots(3);
    let every = plan.knobs.snapshot_every.unwrap_or(10).min(20);
    plan.agree_many(every + 1, 16, Selector::All);
    plan.crash(Selector::All).restart(Selector::All).agree_many(1, 16, Selector::None);
    plan.crash(Selector::All).restart(Selector::All).agree(Selector::All);
    plan
}
