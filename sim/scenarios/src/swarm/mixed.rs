//! The swarms in which every choice can meet every other.
//!
//! Each of the other swarms has its own workloads, settings and operators. A mixed swarm takes a
//! plan of one of them, and then draws each further ingredient independently. So TTLs meet backups,
//! and full disks meet any nemesis.

use super::{KV_SWARMS, SHARD_SWARMS};
use crate::{replicas, shard};
use labrpc::Rng;
use labrpc::settings::{self, Setting};
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::builder::{FocusChoice, PlanBuilder};
use sim_model::kit::small_limits::{self, size_between};
use sim_model::plan::{Engines, Plan};
use sim_model::{ClusterProcedure, Operator, OperatorCommand, Procedure};

const ABOUT: &str =
    "A plan of another swarm also gets rare decisions, small limits, full disks or operators.";

/// For this repository's key/value store.
pub(crate) const OF_KV: &[Scenario] = &[Scenario::swarm("kv-mixed-swarm", ABOUT, |builder| {
    mix(builder, KV_SWARMS[0], replicas::OF_KV[0])
})];
/// For this repository's sharded store.
pub(crate) const OF_SHARDS: &[Scenario] =
    &[Scenario::swarm("shard-mixed-swarm", ABOUT, |builder| {
        mix(builder, SHARD_SWARMS[0], shard::operations::SCENARIOS[0])
    })];

/// The free space that a server keeps, in bytes. It is large beside the data of a run.
const MARGIN: u64 = 256 << 10;

/// Most plans come from the `general` swarm, and the rest from the `special` one.
fn mix(builder: &mut PlanBuilder, general: Scenario, special: Scenario) -> Plan {
    let mut rng = builder.separate_rng("mixture");
    if rng.chance(600_000) {
        builder.focus = FocusChoice::Only("none");
    }
    let base = if rng.chance(800_000) { general } else { special };
    let mut plan = base.draw(builder);
    plan.sampled.insert(0, format!("a plan of {}", base.name));
    let base_settings = plan.settings.clone();
    small_limits::make_rare_decisions_frequent(builder, &mut plan);
    if !builder.is_focused && rng.chance(500_000) {
        small_limits::lower(builder, &mut plan);
    }
    if plan.knobs.retained_log_bytes == 0 && rng.chance(500_000) {
        // With this knob, a leader also archives entries for a follower that catches up.
        plan.knobs.retained_log_bytes = size_between(&mut rng, 16, 1_000) as u32;
    }
    let has = |setting: Setting| base_settings.contains_key(setting.name);
    // A server that converts its files when it starts needs free space for a second copy.
    let converts = plan.knobs.engines == Engines::Alternating;
    if !has(settings::DISK_ROOM_LEFT) && !converts && rng.chance(600_000) {
        plan.set(settings::ROOM_MARGIN_BYTES.name, MARGIN);
        plan.set(settings::DISK_ROOM_LEFT.name, rng.in_range(MARGIN / 10..=MARGIN / 5));
    }
    // The settings of the base plan take precedence.
    plan.settings.extend(base_settings);
    if plan.groups > 1 && plan.operators.is_empty() && rng.chance(700_000) {
        plan.operators.push(backups(&mut rng));
    }
    plan
}

/// An operator who takes backups throughout the faults.
fn backups(rng: &mut Rng) -> Operator {
    let backup = |_| {
        let after = SimDuration::millis(rng.in_range(1_000..=5_000));
        let run = ClusterProcedure::Backup { partial: rng.chance(300_000) };
        let timeout = SimDuration::secs(2);
        OperatorCommand { timeout, ..OperatorCommand::new(after, Procedure::Cluster(run)) }
    };
    Operator { commands: (0..5).map(backup).collect() }
}
