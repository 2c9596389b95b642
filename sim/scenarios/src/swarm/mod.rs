//! The swarms: one generator for each lab, which combines independent [features](Feature).
//!
//! A plan with every fault hides bugs: when all messages are late, a single late message has no
//! effect, and when leaders crash constantly, no log grows long. So the seed decides which features
//! are absent (Groce et al., *Swarm Testing*, 2012). `Plan::sampled` summarizes the choices.

mod choice;
mod clusters;
mod data_loss;
mod minorities;
mod replacements;
mod stragglers;
mod transitions;

use crate::feature::{Aspect, Feature, Lab};
use crate::kv::{
    extended_load, large_state, node_knobs, pipeline_load, settings, transaction_load,
};
use crate::raft::membership::{self, enable_requirements};
use crate::{conditions, disks, focus, nemesis, replicas, ring, shard, small_limits};
use choice::Selection::{self, All, With};
use choice::{Choice, choose};
use labrpc::settings::{EXPORT_LEASE_MILLIS, TRIGGERS_FROM_MILLIS};
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::{Requirement, Scenario, Suite};
use sim_model::plan::{Action, Fault, Op, Plan, SETTINGS};

/// All features, in the order in which they change a plan. Each may rely on the earlier ones.
const FEATURES: &[&[Feature]] = &[
    &[
        clusters::LONE_SERVERS,
        transaction_load::FEATURE,
        shard::transactions::FEATURE,
        extended_load::FEATURE,
        pipeline_load::FEATURE,
        settings::FEW_SESSIONS,
        settings::FEW_RECEIPTS,
        settings::ENGINES,
        large_state::FEATURE,
        node_knobs::FEATURE,
        conditions::NETWORK,
        conditions::DISKS,
        replacements::FEATURE,
        membership::FEATURE,
    ],
    focus::FOCUSES,
    &[
        transitions::FOCUS,
        stragglers::FOCUS,
        minorities::FOCUS,
        disks::OF_STORE,
        disks::OF_SHARDS,
        disks::OF_RING,
        replicas::OF_STORE,
        replicas::OF_RING,
        shard::operations::FOCUS,
        ring::operations::FOCUS,
        conditions::CLOCK_RATES,
    ],
    nemesis::NEMESES,
    &[conditions::RANDOM_FAULTS, conditions::BUSY_SERVERS, conditions::SLOW_SERVICES],
    &[transaction_load::LONG_CLOCK_JUMPS, large_state::BRIEF_RETURNS],
    ring::features::FEATURES,
    data_loss::FEATURES,
    small_limits::FEATURES,
    &[settings::RETAINED_LOG, settings::LITTLE_SPACE, settings::BACKUPS],
];

/// How long the faults of a run last, in seconds. Most bugs need a certain combination of features
/// rather than a long time, and short runs try more of those.
const LENGTHS: &[u64] = &[4, 4, 6, 6, 6, 8, 12, 20];

const ABOUT: &str =
    "The seed combines workloads, settings, faults and operators; all checks must hold.";

/// The swarm for implementations of Raft, and its selections.
pub const RAFT_SWARMS: &[Scenario] = &[
    Scenario::swarm("swarm", ABOUT, |it| draw(Lab::Raft, All, it)).paced(8),
    Scenario::selection(
        "transition-swarm",
        "Faults interrupt changes of the voters and transfers of snapshots; the cluster must recover.",
        |it| draw(Lab::Raft, With(&transitions::FOCUS), it),
    )
    .requires(&[Requirement::MembershipChanges, Requirement::Snapshots, Requirement::RequestKinds]),
    Scenario::selection(
        "straggler-swarm",
        "Late messages reach a follower, and a replaced leader with a slow clock; all must stay safe.",
        |it| draw(Lab::Raft, With(&stragglers::FOCUS), it),
    )
    .requires(&[Requirement::Snapshots]),
];

/// A Raft for a course may be slow, so `swarm` has these runs only for a system that claims
/// efficiency. A library needs this scenario to get them.
pub const MINORITY_SWARM: Scenario = Scenario::swarm(
    "minority-swarm",
    "A minority of followers is faulty; each command must commit within one election timeout.",
    |it| draw(Lab::Raft, With(&minorities::FOCUS), it),
)
.requires(&[Requirement::Snapshots]);

pub(crate) const OF_EFFICIENT_RAFT: &[Scenario] =
    &[MINORITY_SWARM.paced(0).requires(&[Requirement::Snapshots, Requirement::Efficiency])];

/// The swarm of a key/value service.
pub const KV_SWARMS: &[Scenario] =
    &[Scenario::swarm("kv-swarm", ABOUT, |it| draw(Lab::Store, All, it)).paced(3)];
pub(crate) const MASTER_SWARMS: &[Scenario] =
    &[Scenario::swarm("master-swarm", ABOUT, |it| draw(Lab::Controller, All, it))];
pub(crate) const SHARD_SWARMS: &[Scenario] =
    &[Scenario::swarm("shard-swarm", ABOUT, |it| draw(Lab::Shards, All, it)).paced(2)];
pub(crate) const RING_SWARMS: &[Scenario] =
    &[Scenario::swarm("ring-swarm", ABOUT, |it| draw(Lab::Ring, All, it)).paced(4)];

const DISKS: &str =
    "Clients and other programs fill the disks; no server stops, and deletes free up space.";
const REPLICAS: &str =
    "Each seed strains one mechanism of a replica; it needs no repair, and nothing is left over.";
const MIXED: &str = "Servers and clients often take decisions that are legal but rare.";

/// The selections that depend on the files and settings of shardlab's own key/value service.
pub const KV_INTERNALS: &[Scenario] = &[
    Scenario::selection("kv-disk-swarm", DISKS, |it| draw(Lab::Store, With(&disks::OF_STORE), it)),
    Scenario::selection("kv-replica-swarm", REPLICAS, |it| {
        draw(Lab::Store, With(&replicas::OF_STORE), it)
    }),
    Scenario::selection("kv-mixed-swarm", MIXED, |it| {
        draw(Lab::Store, With(&small_limits::RARE_DECISIONS), it)
    }),
];
/// The selections that depend on the files and procedures of shardlab's own sharded store.
pub const SHARD_INTERNALS: &[Scenario] = &[
    Scenario::selection(
        "operations-swarm",
        "Operators move shards, change members, back up and watch under faults; each command does what it says.",
        |it| draw(Lab::Shards, With(&shard::operations::FOCUS), it),
    ),
    Scenario::selection(
        "transaction-swarm",
        "Clients contend with transactions across shards; the history must be strictly serializable.",
        |it| draw(Lab::Shards, With(&shard::transactions::FEATURE), it),
    ),
    Scenario::selection("shard-disk-swarm", DISKS, |it| {
        draw(Lab::Shards, With(&disks::OF_SHARDS), it)
    }),
    Scenario::selection("shard-mixed-swarm", MIXED, |it| {
        draw(Lab::Shards, With(&small_limits::RARE_DECISIONS), it)
    }),
];
/// The selections that depend on the files and procedures of shardlab's own ring.
pub const RING_INTERNALS: &[Scenario] = &[
    Scenario::selection("ring-disk-swarm", DISKS, |it| draw(Lab::Ring, With(&disks::OF_RING), it)),
    Scenario::selection("ring-replica-swarm", REPLICAS, |it| {
        draw(Lab::Ring, With(&replicas::OF_RING), it)
    }),
    Scenario::selection(
        "ring-operations-swarm",
        "Operators move, replace, remove, back up and restore under faults; each command does what it says.",
        |it| draw(Lab::Ring, With(&ring::operations::FOCUS), it),
    ),
];

fn features() -> impl Iterator<Item = &'static Feature> {
    FEATURES.iter().copied().flatten()
}

fn draw(lab: Lab, selection: Selection, builder: &mut PlanBuilder) -> Plan {
    let Choice { focus, features } = choose(lab, selection, builder);
    let length = match selection {
        Selection::Only(_) => SimDuration::secs(20),
        _ => SimDuration::secs(*builder.separate_rng("length").pick(LENGTHS)),
    };
    let has_usual_cluster = focus.is_none_or(|it| !it.excludes.contains(&Aspect::Cluster));
    let calm = if focus.is_none() { calm_start(lab) } else { SimDuration::ZERO };
    let whole = nemesis::later(calm, length);
    let mut plan =
        if has_usual_cluster { clusters::usual(lab, builder, whole) } else { Plan::default() };
    let first_fault = plan.faults.len();
    for feature in &features {
        let position = plan.sampled.len();
        (feature.install)(builder, &mut plan, length);
        plan.sampled.insert(position, format!("{}: {}", feature.name, feature.about));
    }
    if has_usual_cluster {
        small_limits::vary_engine(builder, &mut plan);
        if plan.script.is_empty() {
            plan.sleep(whole);
        }
    }
    if focus.is_none() {
        delay_faults(&mut plan, first_fault, calm);
        if plan.voters.is_some() {
            // A nemesis may have changed the knobs.
            enable_requirements(&mut plan);
        }
        // A random majority could include a server that needs the others for its repair.
        if !features.iter().any(|it| it.changes.contains(&Aspect::DataLoss)) && lab != Lab::Ring {
            plan.final_phase.core = plan.default_core_servers();
        }
    }
    // The ending waits for the exports that backups and repairs have left behind.
    if builder.abilities.engines && builder.rng.chance(900_000) {
        plan.set(EXPORT_LEASE_MILLIS.name, builder.rng.in_range(1_500..=8_000));
    }
    // The runner itself reads this setting, so it applies to every system.
    let is_known = |name| builder.supports(name) || name == TRIGGERS_FROM_MILLIS.name;
    SETTINGS.iter().filter(|it| !is_known(it.name)).for_each(|it| plan.unset(it.name));
    plan
}

/// Some nemeses let no leader live long enough to open sessions and to assign shards, so services
/// get this time without faults.
fn calm_start(lab: Lab) -> SimDuration {
    SimDuration::secs(match lab {
        Lab::Raft | Lab::Ring => 0,
        Lab::Store | Lab::Controller => 2,
        Lab::Shards => 3,
    })
}

/// Delays the triggers, and the faults from this position on.
fn delay_faults(plan: &mut Plan, first_fault: usize, calm: SimDuration) {
    if calm == SimDuration::ZERO {
        return;
    }
    plan.set(TRIGGERS_FROM_MILLIS.name, calm.0.as_millis() as u64);
    let strikes_first_start =
        |it: &Fault| it.at == SimDuration::ZERO && matches!(it.action, Action::CrashAt { .. });
    for fault in plan.faults[first_fault..].iter_mut().filter(|it| !strikes_first_start(it)) {
        fault.at.0 += calm.0;
    }
    for op in plan.clients.iter_mut().filter_map(|client| client.ops.first_mut()) {
        let (Op::Write { after, .. } | Op::Read { after } | Op::Kv { after, .. }) = op;
        *after = clusters::PAUSE.min(*after);
    }
}

/// The swarm of one of the labs, and its kind.
fn swarm_of(suite: &Suite) -> Option<(&Scenario, Lab)> {
    let labs = [
        (RAFT_SWARMS, Lab::Raft),
        (KV_SWARMS, Lab::Store),
        (MASTER_SWARMS, Lab::Controller),
        (SHARD_SWARMS, Lab::Shards),
        (RING_SWARMS, Lab::Ring),
    ];
    labs.into_iter().find_map(|(swarms, lab)| Some((suite.scenario(swarms[0].name)?, lab)))
}

/// A long plan with this feature and a workload, but no other faults. `None` if the swarm of the
/// suite has no such feature.
pub fn single_feature(suite: &Suite, name: &str, seed: u64) -> Option<Plan> {
    let (swarm, lab) = swarm_of(suite)?;
    let mut builder = PlanBuilder::new(swarm.name, seed, &suite.system);
    let feature = features().find(|it| it.name == name && it.fits(lab, &builder))?;
    let plan = draw(lab, Selection::Only(feature), &mut builder);
    Some(suite.complete(&builder, swarm, plan, None))
}

/// The pairs of features that no run of the suite's swarm has with these seeds, although they go
/// together.
pub fn unmet_pairs(suite: &Suite, seeds: std::ops::Range<u64>) -> Vec<[&'static str; 2]> {
    let Some((swarm, lab)) = swarm_of(suite) else { return Vec::new() };
    let builder = |seed| PlanBuilder::new(swarm.name, seed, &suite.system);
    let all = Vec::from_iter(features().filter(|it| it.fits(lab, &builder(0))));
    let can_meet = |one: &Feature, other: &Feature| match one.percent {
        0 => other.goes_with_focus(one),
        _ => one.goes_with(other) && one.name < other.name,
    };
    let mut unmet = Vec::new();
    for one in &all {
        let others = all.iter().filter(|other| other.percent > 0 && can_meet(one, other));
        unmet.extend(others.map(|other| [one.name, other.name]));
    }
    for seed in seeds {
        let chosen = choose(lab, All, &builder(seed)).features;
        unmet.retain(|pair| !pair.iter().all(|name| chosen.iter().any(|it| it.name == *name)));
    }
    unmet
}

/// The name and description of each feature.
pub fn feature_descriptions() -> impl Iterator<Item = (&'static str, &'static str)> {
    features().map(|it| (it.name, it.about))
}

/// The name and description of each feature that aims its faults at one kind of mistake.
pub fn nemesis_descriptions() -> impl Iterator<Item = (&'static str, &'static str)> {
    nemesis::NEMESES.iter().chain(focus::FOCUSES).map(|it| (it.name, it.about))
}
