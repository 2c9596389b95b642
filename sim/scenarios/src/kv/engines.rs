//! Scenarios for a service that keeps its state in a file: checkpoints, snapshots that are streamed
//! from them, and damage.

use super::load::{Load, Mix};
use super::targeted::cluster;
use super::{get, put};
use labrpc::settings;
use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, s};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Condition, Engines, KvOp, Plan, Selector};
use sim_model::system::MessageClass;

const ENGINES: &[Requirement] = &[Requirement::Engines, Requirement::RequestKinds];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "kv-power-failure-in-a-checkpoint",
        "The power fails at writes and syncs of an engine; the server must restart with a whole state.",
        power_failures,
    )
    .requires(ENGINES),
    Scenario::targeted(
        "kv-commands-during-a-checkpoint",
        "A client continues while a slow disk commits checkpoints; it must see all earlier writes.",
        slow_checkpoints,
    )
    .requires(ENGINES),
    Scenario::targeted(
        "kv-crash-before-compaction",
        "A server crashes between a checkpoint and the compaction of its log; it must apply no entry twice.",
        crash_before_compaction,
    )
    .requires(ENGINES),
    Scenario::targeted(
        "kv-snapshot-sent-under-load",
        "A leader takes checkpoints while it slowly sends an earlier one; the follower must get one state.",
        transfer_under_load,
    )
    .requires(ENGINES),
    Scenario::targeted(
        "kv-snapshot-replaced-in-transit",
        "A transfer is interrupted and keys are deleted; the next snapshot must not bring them back.",
        replaced_transfer,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-power-failure-in-a-conversion",
        "The power fails while servers move their state to another engine; no key may be lost.",
        interrupted_conversion,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-snapshot-resumed",
        "A follower loses power while it receives a snapshot; the transfer must continue where it was.",
        resumed_transfer,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-snapshot-resumed-by-the-leader",
        "A leader loses power while it sends a snapshot; the transfer must continue where it was.",
        resumed_by_leader,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-damaged-state",
        "The state on one disk is damaged; its server must serve none of it, and get a new copy.",
        damaged_state,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-damaged-log",
        "One of the two logs with a committed entry is damaged; its server must wait for the other copy.",
        damaged_log,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-truncated-log",
        "A log loses entries that the engine has applied; its server must notice, and get a new copy.",
        truncated_log,
    )
    .requires(ENGINES),
    Scenario::extended(
        "kv-damaged-logs-under-load",
        "Logs are damaged in turn, amid elections and power failures; each server must rejoin by itself.",
        damaged_logs,
    )
    .requires(ENGINES),
];

/// The number of keys that [`fill`] writes, and the usual size of a value in bytes.
const KEYS: u32 = 40;
const VALUE: usize = 200;
const EDGES: &[CrashTiming] = &[CrashTiming::Before, CrashTiming::After];

/// S1 leads three servers with small caches and frequent checkpoints. Client 1 is idle.
fn cluster_on_disk(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    plan.knobs.engines = Engines::Disk;
    plan.knobs.snapshot_bytes = Some(500);
    (plan.knobs.cache_bytes, plan.knobs.buffer_bytes, plan.knobs.chunk) = (16 << 10, 2_000, 256);
    crate::small_limits::vary_engine(builder, &mut plan);
    plan
}

/// Like [`cluster_on_disk`], but the servers replace a leader by themselves.
fn cluster_with_elections(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    plan.knobs.election = DurationRange::millis(500, 1_000);
    plan
}

/// Adds three clients that change a few keys for some seconds.
fn add_load(builder: &mut PlanBuilder, plan: &mut Plan, pause: u64) {
    let pause = SimDuration::millis(pause);
    let load = Load { keys: 6, mix: Mix::ALL, pause, ..Load::of(3, 80) };
    plan.clients.extend(load.clients(builder, plan.clients.len() + 1));
}

fn key(nth: u32) -> String {
    format!("f{nth:02}")
}

/// Client 1 writes enough keys for a snapshot of many chunks.
fn fill(plan: &mut Plan, size: usize) {
    (0..KEYS).for_each(|nth| _ = plan.invoke(1, put(&key(nth), &format!("{nth:size$}"))));
    plan.await_done(1);
}

fn power_failures(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    plan.disk = DiskConditions { keep: 400_000, tear: 400_000, ..plan.disk };
    // A commit has about 10 writes and 3 syncs; with pages in place of records, 25 and 5.
    for round in 0..8 {
        let (effect, most) = *builder.rng.pick(&[
            (Effect::Write, 12),
            (Effect::Write, 30),
            (Effect::Sync, 6),
            (Effect::Sync, 6),
        ]);
        let nth = builder.rng.in_range(1..=most) as u32;
        plan.power_off_at(2 + round % 2, effect, "state", nth, *builder.rng.pick(EDGES));
        // Enough for several checkpoints. An append that is applied twice shows in its value.
        for nth in 0..20 {
            let key = key(nth % 4);
            let value = format!("{round}.{nth:60};");
            plan.invoke(1, KvOp::Append { key, value });
        }
        plan.await_done(1).sleep_millis(400);
    }
    plan
}

fn interrupted_conversion(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_with_elections(builder);
    plan.disk = DiskConditions { keep: 400_000, tear: 400_000, ..plan.disk };
    plan.knobs.engines = Engines::Alternating;
    if builder.supports(settings::COPY_CHUNK_BYTES.name) {
        plan.set(settings::COPY_CHUNK_BYTES.name, 3_000);
    }
    fill(&mut plan, VALUE);
    for server in 1..=3 {
        let effect = *builder.rng.pick(&[Effect::Write, Effect::Sync]);
        let nth = builder.rng.in_range(1..=16) as u32;
        plan.sleep_millis(300).power_off(s(server));
        plan.power_off_at(server, effect, "state", nth, *builder.rng.pick(EDGES));
        plan.restart(s(server)).sleep_millis(2_000);
    }
    (0..KEYS).for_each(|nth| _ = plan.invoke(1, get(&key(nth))));
    plan.await_done(1);
    plan
}

fn slow_checkpoints(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    let conditions = DiskConditions { sync: DurationRange::millis(20, 30), ..plan.disk.clone() };
    plan.act(Action::Disk { who: Selector::All, conditions });
    // Some of these writes begin a checkpoint, and the read arrives before the disk is done.
    for nth in 0..30 {
        plan.invoke(1, put("k", &format!("{nth:50}"))).invoke(1, get("k"));
        plan.await_done(1).sleep_millis(200);
    }
    plan
}

fn crash_before_compaction(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    plan.power_off_at(2, Effect::Emit, "compacted", 1, CrashTiming::Before);
    add_load(builder, &mut plan, 20);
    plan.await_clients();
    plan
}

/// S3 misses the keys of [`fill`], and begins to receive them at this rate.
fn start_transfer(plan: &mut Plan, bytes_per_second: u32) {
    plan.knobs.transfer_rate = Some(bytes_per_second);
    plan.sleep_millis(500).disconnect(s(3));
    fill(plan, VALUE);
    plan.start_count().connect(s(3));
}

fn transfer_under_load(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    start_transfer(&mut plan, 10_000);
    // The values keep their size, so that chunks of different checkpoints would fit together.
    // The last keys change first, before the transfer has reached them.
    for nth in (0..2 * KEYS).rev() {
        plan.invoke(1, put(&key(nth % KEYS), &format!("{nth:<VALUE$}"))).sleep_millis(30);
    }
    plan.await_done(1).expect_soon(Condition::CaughtUp(s(3)), 5_000);
    plan
}

fn replaced_transfer(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    start_transfer(&mut plan, 4_000);
    plan.sleep_millis(1_200).disconnect(s(3));
    (0..KEYS).for_each(|nth| _ = plan.invoke(1, KvOp::Delete { key: key(nth) }));
    // The leader gives up the first snapshot after 20 heartbeats.
    plan.await_done(1).sleep_millis(5_000).connect(s(3));
    plan.expect_soon(Condition::CaughtUp(s(3)), 5_000);
    plan
}

fn resumed_transfer(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    start_transfer(&mut plan, 4_000);
    // The transfer takes more than two seconds. To start it again would take as long.
    plan.sleep_millis(1_900).power_off(s(3)).boot(s(3));
    plan.expect_soon(Condition::CaughtUp(s(3)), 1_600);
    plan.expect_bytes(MessageClass::Install, 3 * u64::from(KEYS) * VALUE as u64 / 2 + 2_000);
    plan
}

fn resumed_by_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_with_elections(builder);
    plan.knobs.transfer_rate = Some(2_000);
    plan.sleep_millis(500).disconnect(s(3));
    fill(&mut plan, VALUE);
    // The transfer takes more than four seconds. Without S2, only S1 can win the next election.
    plan.sleep_millis(500).start_count().connect(s(3)).sleep_millis(3_800);
    plan.crash(s(2)).power_off(s(1)).boot(s(1)).wait_leader(s(1));
    plan.expect_soon(Condition::CaughtUp(s(3)), 3_000);
    plan.expect_bytes(MessageClass::Install, 2 * u64::from(KEYS) * VALUE as u64);
    plan
}

fn damaged_state(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_on_disk(builder);
    plan.knobs.engines = *builder.rng.pick(&[Engines::Disk, Engines::Disk, Engines::Memory]);
    plan.clients.extend(super::idle_clients(&[s(3)]));
    // With large values, most blocks have rows, and a start does not read them.
    (plan.knobs.buffer_bytes, plan.knobs.chunk) = (20_000, 4 << 10);
    plan.knobs.snapshot_bytes = Some(20_000);
    fill(&mut plan, 2_000);
    plan.sleep_millis(500).crash(s(3));
    // Damages headers, or records that may or may not be in use.
    let (file, blocks) = match plan.knobs.engines {
        Engines::Memory => ("snap-", 0..=0),
        _ if builder.rng.chance(600_000) => {
            let last = *builder.rng.pick(&[24, 50]);
            let block = builder.rng.in_range(3..=last);
            ("state-", block..=block)
        }
        _ => ("state-", builder.rng.pick(&[0..=0, 0..=1, 2..=2, 3..=40]).clone()),
    };
    for block in blocks {
        let offset = block * 4_096 + builder.rng.below(100);
        plan.act(Action::Corrupt { who: s(3), file: file.into(), offset, safely: false });
    }
    // The server stops when it meets the damage, at the latest when it changes all keys.
    plan.restart(s(3)).sleep_millis(500);
    fill(&mut plan, VALUE);
    plan.sleep_millis(500).restart(s(3)).expect_soon(Condition::CaughtUp(s(3)), 5_000);
    plan.sleep_millis(1_000).act(Action::Transfer { to: s(3) }).wait_leader(s(3));
    (0..KEYS).for_each(|nth| _ = plan.invoke(2, get(&key(nth))));
    plan.await_done(2).expect_failures(0);
    plan
}

/// Damages the beginning of a log, which is sealed. So the damage never looks like a torn write.
fn damage_log(builder: &mut PlanBuilder, plan: &mut Plan, server: u32) {
    let offset = builder.rng.below(40);
    // An acknowledgement that is still in flight would commit an entry that has only one copy left.
    plan.power_off(s(server)).sleep_millis(50);
    plan.act(Action::Corrupt { who: s(server), file: "log-".into(), offset, safely: false });
}

fn damaged_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_with_elections(builder);
    plan.knobs.engines = *builder.rng.pick(&[Engines::Disk, Engines::Memory]);
    fill(&mut plan, 20);
    plan.sleep_millis(500).disconnect(s(2)).invoke(1, put("k", "only on S1 and S3"));
    plan.await_done(1).disconnect(s(1));
    damage_log(builder, &mut plan, 3);
    // S2 and S3 are a majority, but neither has the last write.
    plan.connect(s(2)).restart(s(3)).sleep_millis(5_000).connect(s(1));
    plan.expect_soon(Condition::CaughtUp(s(3)), 10_000);
    // S3 must be a full member again.
    plan.crash(s(1)).invoke(1, get("k")).await_done(1).expect_failures(0);
    plan
}

fn truncated_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_with_elections(builder);
    // S3 stops right after its first checkpoint, which covers nearly all of its log.
    plan.act(Action::CrashAt {
        who: s(3),
        effect: Effect::Emit,
        on: "compacted".into(),
        nth: 1,
        edge: CrashTiming::Before,
        power: true,
        back_after: None,
    });
    for nth in 0..KEYS {
        plan.invoke(1, put(&key(nth), "value")).await_done(1).sleep_millis(50);
    }
    let records = builder.rng.in_range(2..=4) as u32;
    plan.act(Action::TruncateLog { who: s(3), records, safely: false }).restart(s(3));
    plan.expect_soon(Condition::CaughtUp(s(3)), 10_000);
    plan.crash(s(1)).invoke(1, get(&key(0))).await_done(1).expect_failures(0);
    plan
}

fn damaged_logs(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster_with_elections(builder);
    plan.knobs.engines = *builder.rng.pick(&[Engines::Disk, Engines::Memory, Engines::Alternating]);
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(2_000)]);
    add_load(builder, &mut plan, 100);
    for _ in 0..4 {
        let damaged = builder.rng.in_range(1..=3) as u32;
        let other = (damaged + builder.rng.below(2) as u32) % 3 + 1;
        // The damaged server may have voted, or may hold one of the two copies of an entry.
        plan.disconnect(s(other)).sleep_millis(builder.rng.below(800));
        damage_log(builder, &mut plan, damaged);
        plan.restart(s(damaged)).sleep_millis(builder.rng.below(500)).connect(s(other));
        // The power fails before, during or after the repair.
        let victim = *builder.rng.pick(&[damaged, damaged, other]);
        plan.sleep_millis(builder.rng.below(1_000)).power_off(s(victim)).restart(s(victim));
        plan.sleep_millis(100).expect_soon(Condition::CaughtUp(Selector::All), 15_000);
    }
    plan.await_clients();
    plan
}
