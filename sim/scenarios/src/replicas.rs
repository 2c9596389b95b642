//! The focuses that strain one mechanism of a replica for a whole run. Random faults reach
//! these situations too seldom, and the other replicas then hide the mistake.
//!
//! Each run ends with a quiet period, after which nothing may be left over.

use crate::feature::{Aspect, Feature, Lab};
use crate::kv::{add_steady_client, get, put};
use crate::messages::{Messages, sent};
use crate::nemesis::NemesisSteps;
use crate::ring::story::ring_plan;
use crate::small_limits::lower;
use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, SimDuration};
use labrpc::{Rng, settings};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::kit::dsl::commit;
use sim_model::plan::{Action, Engines, KvOp, Plan, RuleAction, Selector, TriggerEvent};
use sim_model::system::MessageClass::{AntiEntropy, Collection, ReadRepair, Replicate};
use sim_model::system::ring::RingKnobs;

/// For a key/value store with the state engines.
pub(crate) const OF_STORE: Feature = Feature {
    name: "strained-replica",
    about: "one mechanism of a replica is strained; it needs no repair, and nothing is left over",
    labs: &[Lab::Store],
    needs: |it| it.has_extended_ops,
    weight: 6,
    excludes: &[Aspect::Cluster, Aspect::Limits, Aspect::FreeSpace],
    install: |builder, plan, _| *plan = strain_store(builder),
    ..Feature::FOCUS
};
pub(crate) const OF_RING: Feature = Feature {
    name: "strained-node",
    about: "one mechanism of a ring's node is strained; it needs no repair, and nothing is left over",
    labs: &[Lab::Ring],
    needs: |it| it.supports(settings::RING_ENGINES.name),
    weight: 9,
    install: |builder, plan, _| *plan = strain_ring(builder),
    ..OF_STORE
};

/// What a story is about, and the function that adds it to a plan.
type ReplicaStory = (&'static str, fn(&mut PlanBuilder, &mut Plan));

const CRASHES: ReplicaStory = ("the power fails at the steps of checkpoints", crash_at_steps);
const KV_STORIES: &[ReplicaStory] = &[
    CRASHES,
    ("the state grows and shrinks during slow transfers", shrink_during_transfers),
    ("the engine of a server is damaged, and it is restarted whenever it stops", repair_engine),
];
const RING_STORIES: &[ReplicaStory] = &[
    CRASHES,
    ("the engine of a node is damaged, often while it serves", damage_engine),
    ("reads take longer than the collection of a tombstone", delay_reads),
    ("objects arrive after their keys are deleted and forgotten", delay_objects),
    ("a node with a slow disk loses its power while hints return", lose_power_in_handoffs),
];

/// The clients and the faults are active for this many milliseconds.
const MILLIS: u64 = 8_000;
/// The records of a disk engine begin after its two headers.
const HEADERS: u64 = 8 << 10;

fn strain_store(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    let rng = &mut builder.rng;
    let knobs = &mut plan.knobs;
    knobs.engines = *rng.pick(&[Engines::Disk, Engines::Disk, Engines::Disk, Engines::Alternating]);
    (knobs.snapshot_every, knobs.snapshot_bytes) = (None, Some(*rng.pick(&[500, 2_000])));
    (knobs.buffer_bytes, knobs.cache_bytes) = (3_000, *rng.pick(&[0, 4 << 10, 1 << 20]));
    (knobs.pre_vote, knobs.chunk, knobs.change_log_bytes) = (true, 512, 0);
    tell(builder, plan, KV_STORIES)
}

fn strain_ring(builder: &mut PlanBuilder) -> Plan {
    let rewrite_bytes = *builder.rng.pick(&[500, 2_000]);
    let servers = *builder.rng.pick(&[3, 3, 4]);
    let mut plan = ring_plan(builder, servers, RingKnobs { rewrite_bytes, ..RingKnobs::default() });
    plan.set(settings::RING_ENGINES.name, *builder.rng.pick(&[0, 1, 1, 2]));
    let buffer_bytes = size_between(&mut builder.rng, 2_000, 16_000);
    plan.set(settings::RING_BUFFER_BYTES.name, buffer_bytes);
    tell(builder, plan, RING_STORIES)
}

fn tell(builder: &mut PlanBuilder, mut plan: Plan, stories: &[ReplicaStory]) -> Plan {
    let (about, story) = stories[builder.seed as usize % stories.len()];
    plan.sampled.push(about.into());
    if builder.rng.chance(500_000) {
        lower(builder, &mut plan);
    }
    // These would refuse the values, or replace a snapshot before its transfer ends.
    plan.unset(settings::RING_OBJECT_BYTES.name);
    plan.unset(settings::STALE_SNAPSHOT_BYTES.name);
    let rng = &mut builder.rng;
    plan.set(settings::ENGINE_SEGMENT_BYTES.name, size_between(rng, 256, 2_000));
    plan.set(settings::ENGINE_NODE_BYTES.name, size_between(rng, 32, 400));
    plan.set(settings::REPAIR_NEEDS_DAMAGE.name, 1);
    plan.set(settings::EXPECT_REST.name, 1);
    // As on a real node, a server also takes a checkpoint when it is idle, and must not stop.
    plan.set(settings::DISK_ROOM_LEFT.name, 0);
    plan.set(settings::ROOM_MARGIN_BYTES.name, 4 << 10);
    plan.sleep_millis(MILLIS + 500);
    story(builder, &mut plan);
    plan.act(Action::Heal).restart(Selector::All).await_clients();
    plan
}

/// Adds a client whose operations are spread over the run.
fn add_client(plan: &mut Plan, talks_to: Selector, ops: Vec<KvOp>) {
    add_steady_client(plan, SimDuration::millis(MILLIS), ops).talks_to = talks_to;
}

/// Adds clients that each fill their own keys and delete them again, in waves of different lengths.
fn add_waves(rng: &mut Rng, plan: &mut Plan) {
    for client in ["a", "b"] {
        let keys = rng.in_range(8..=45);
        let size = size_between(rng, 40, 400) as usize;
        let step = |nth: u64| {
            let key = format!("{client}{:02}", nth % keys);
            match (nth / keys).is_multiple_of(2) {
                true => vec![put(&key, &"v".repeat(size))],
                // A client of a ring deletes only what it has read.
                false => vec![get(&key), KvOp::Delete { key }],
            }
        };
        add_client(plan, Selector::All, (0..110).flat_map(step).collect());
    }
}

/// Most writes that are not synced are torn.
fn crash_at_steps(builder: &mut PlanBuilder, plan: &mut Plan) {
    use Effect::{Rename, Sync, SyncDir, Truncate, Write};
    let rng = &mut builder.rng;
    add_waves(rng, plan);
    (plan.disk.keep, plan.disk.tear) = *rng.pick(&[(0, 1_000_000), (300_000, 600_000)]);
    plan.set(settings::WRITES_TEAR_EARLY.name, rng.below(2));
    for at in (600..MILLIS).step_by(rng.in_range(80..=250) as usize) {
        let (effect, on, most) = *rng.pick(&[
            (Sync, "state", 3),
            (Sync, "state", 3),
            (Sync, "state", 3),
            (Write, "state", 6),
            (Truncate, "", 1),
            (Rename, "", 2),
            (SyncDir, "", 2),
            (Sync, "", 6),
        ]);
        let role = Selector::Up.and(if rng.chance(80_000) {
            Selector::All
        } else {
            Selector::Leader.not()
        });
        let crash = Action::CrashAt {
            who: role.any(rng.in_range(1..=2) as u32),
            effect,
            on: on.into(),
            nth: rng.in_range(1..=most) as u32,
            edge: *rng.pick(&[CrashTiming::Before, CrashTiming::Before, CrashTiming::After]),
            power: rng.chance(850_000),
            back_after: Some(SimDuration::millis(rng.below(30))),
        };
        plan.at(SimDuration::millis(at), crash);
    }
}

/// A follower is away several times. The transfer after its return outlasts many checkpoints.
fn shrink_during_transfers(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    add_waves(rng, plan);
    plan.knobs.transfer_rate = Some(*rng.pick(&[2_000, 4_000, 8_000]));
    // After the faults, a follower may need the rest of one snapshot and two more. At the lowest
    // rate, each takes ten seconds.
    plan.final_phase.within = SimDuration::secs(40);
    plan.knobs.snapshot_bytes = Some(*rng.pick(&[500, 2_000, 4_000]));
    let absent = || Selector::bound("absent");
    let mut at = rng.in_range(700..=2_000);
    while at < MILLIS {
        let who = Selector::Followers.any(1);
        plan.at(SimDuration::millis(at), Action::Bind { name: "absent".into(), who });
        let (leave, back) = match rng.chance(700_000) {
            true => (Action::DisconnectFromServers(absent()), Action::Heal),
            false => (Action::Crash { who: absent(), power: true }, Action::Restart(absent())),
        };
        plan.at(SimDuration::millis(at + 1), leave);
        at += rng.in_range(400..=1_500);
        plan.at(SimDuration::millis(at), back);
        at += rng.in_range(500..=3_000);
    }
}

/// Damages the records of the first server, whether or not it runs.
fn flip_bits(builder: &mut PlanBuilder, plan: &mut Plan, at: SimDuration) {
    let rng = &mut builder.rng;
    plan.set(settings::DAMAGE_WHILE_SERVING.name, 1);
    plan.set(settings::DAMAGE_IS_UNREADABLE.name, rng.below(2));
    for _ in 0..rng.in_range(1..=6) {
        let file = "state-".into();
        let offset = HEADERS + rng.below(12_000);
        plan.at(at, Action::Corrupt { who: Selector::s(1), file, offset, safely: false });
    }
}

/// The server must get a copy from the others, and apply commands again.
fn repair_engine(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    add_waves(rng, plan);
    (plan.knobs.engines, plan.knobs.cache_bytes) = (Engines::Disk, 0);
    let at = SimDuration::millis(rng.in_range(2_000..=5_000));
    flip_bits(builder, plan, at);
    let restart = [(DurationRange::millis(100, 400), Action::Restart(Selector::s(1)))];
    plan.whenever(TriggerEvent::Crashed, SimDuration::ZERO, 1_000_000, restart);
    plan.await_clients().then(commit(1, Selector::All, Selector::All, SimDuration::secs(30)));
}

/// The node keeps what it can still read. It restarts in the end, and then scrubs its file.
fn damage_engine(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    add_waves(rng, plan);
    let lasting = |nth: u64| format!("once{nth}");
    let ops = (0..20).map(|nth| put(&lasting(nth), &"v".repeat(200)));
    add_client(
        plan,
        Selector::All,
        ops.chain((0..60).map(|nth| get(&lasting(nth % 20)))).collect(),
    );
    plan.set(settings::RING_ENGINES.name, 1);
    // A file that the node cannot open at all stays for the operator.
    plan.unset(settings::EXPECT_REST.name);
    let who = Selector::s(1);
    let at = SimDuration::millis(rng.in_range(2_500..=6_000));
    let is_serving = rng.chance(600_000);
    if !is_serving {
        plan.at(at, Action::Crash { who: who.clone(), power: true });
    }
    flip_bits(builder, plan, at);
    plan.at(at, Action::Restart(who.clone()));
    plan.power_off(who.clone()).restart(who).sleep_millis(5_000);
}

/// One node misses most writes, and its requests for the other copies are late.
fn delay_reads(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    add_turns(rng, plan, 1);
    for client in 0..6 {
        add_client(plan, stale(), vec![get(&format!("k{}", client % 2)); 12]);
    }
    let late = DurationRange::millis(*rng.pick(&[300, 600]), 900);
    let quickly = RuleAction::Delay(DurationRange::millis(1, 2));
    add_rule(plan, sent(stale(), others()).of([Collection]).share(1_000_000), quickly);
    add_rule(plan, sent(stale(), others()).share(1_000_000), RuleAction::Delay(late));
    add_rule(plan, sent(others(), stale()).of([Replicate]).share(500_000), RuleAction::Drop);
    let repairs = sent(others(), stale()).of([ReadRepair, AntiEntropy]);
    add_rule(plan, repairs.share(900_000), RuleAction::Drop);
}

/// Some objects for one node are late: large writes, or the small ones that it misses and fetches.
fn delay_objects(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    let late = RuleAction::Delay(DurationRange::millis(500, 2_500));
    if rng.chance(500_000) {
        add_turns(rng, plan, 5_000);
        return add_rule(plan, sent(others(), stale()).of([Replicate]).share(400_000), late);
    }
    add_turns(rng, plan, 1);
    plan.set(settings::RING_OFFERED_KEYS.name, 1);
    add_rule(plan, sent(others(), stale()).of([Replicate]).share(1_000_000), RuleAction::Drop);
    let share = *rng.pick(&[200_000, 400_000]);
    add_rule(plan, sent(others(), stale()).of([AntiEntropy]).share(share), late);
}

/// Two nodes miss large writes, so two fallbacks offer the same objects. The second offer reaches
/// the first node before its sync has ended.
fn lose_power_in_handoffs(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    (plan.servers, plan.knobs.ring.quorums.sloppy, plan.disk.keep) = (5, true, 0);
    let value = "v".repeat(*rng.pick(&[200, 5_000, 5_000]));
    add_client(plan, Selector::s(3), (0..16).map(|nth| put(&format!("k{nth}"), &value)).collect());
    let sync = DurationRange::millis(300, *rng.pick(&[400, 900]));
    let conditions = DiskConditions { sync, ..plan.disk.clone() };
    plan.at(SimDuration::millis(300), Action::DisconnectFromServers(stale().or(Selector::s(2))));
    let mut at = rng.in_range(3_000..=4_500);
    plan.at(SimDuration::millis(at), Action::Disk { who: stale(), conditions });
    plan.at(SimDuration::millis(at), Action::Heal);
    at += rng.in_range(200..=1_200);
    while at < MILLIS {
        plan.at(SimDuration::millis(at), Action::Crash { who: stale(), power: true });
        plan.at(SimDuration::millis(at + 1), Action::Restart(stale()));
        at += rng.in_range(1_000..=2_500);
    }
    plan.act(Action::Disk { who: stale(), conditions: plan.disk.clone() });
}

fn stale() -> Selector {
    Selector::s(1)
}

fn others() -> Selector {
    stale().not()
}

/// A client of another node writes and deletes two keys in turns.
fn add_turns(rng: &mut Rng, plan: &mut Plan, size: usize) {
    let turn = |nth: u64| {
        let key = format!("k{}", nth % 2);
        [put(&key, &"v".repeat(size)), get(&key), KvOp::Delete { key }]
    };
    add_client(plan, Selector::s(2), (0..rng.in_range(6..=16)).flat_map(turn).collect());
}

/// Adds a rule that lasts as long as the clients.
fn add_rule(plan: &mut Plan, messages: Messages, action: RuleAction) {
    let name = format!("rule {}", plan.faults.len());
    plan.act(Action::RemoveRule(name.clone()));
    plan.at(SimDuration::millis(500), messages.rule(name, action));
}
