//! Swarm scenarios: the faults, nemeses, knobs, cluster size, and load of a plan are drawn from the
//! seed.
//!
//! A plan with every fault hides bugs: when all messages are late, a single late message has no
//! effect, and when leaders crash constantly, no log grows long. So the seed also decides which
//! kinds of faults are absent (Groce et al., *Swarm Testing*, 2012). The ranges in this file leave
//! a correct system enough time to make progress in the final phase. `Plan::sampled` summarizes the
//! choices.

mod minorities;
pub(crate) mod mixed;
mod replacements;
mod stragglers;
mod transitions;

use crate::focus::{self, FOCUSES};
use crate::kv::extended_load::add_extended_calls;
use crate::kv::large_state::add_large_state;
use crate::kv::load::{Load, Mix};
use crate::kv::node_knobs::enable_what_nodes_enable;
use crate::kv::pipeline_load::add_pipelines;
use crate::kv::transaction_load::{add_long_clock_jumps, add_transactions};
use crate::nemesis::{self, AppliesTo, Nemesis};
use crate::raft::membership;
use crate::shard::transactions::add_transactions_across_shards;
use labrpc::settings;
use labrpc::sim::{DiskConditions, DurationRange, NetConditions, SimDuration};
use sim_model::kit::Requirement;
use sim_model::kit::builder::{FocusChoice, PlanBuilder};
use sim_model::kit::dsl::idle_client;
use sim_model::kit::{FaultKind, FaultProfile, SystemShape};
use sim_model::kit::{Origin, Scenario, Suite, faults, small_limits};
use sim_model::plan::{Action, Engines, Fault, Knobs, KvOp, Op, Plan, ReadMode, Selector};
use std::time::Duration;

/// Scenarios for implementations of Raft.
pub const RAFT_SWARMS: &[Scenario] = &[Scenario::swarm(
    "swarm",
    "Faults, nemeses, and load are drawn from the seed; the cluster must stay safe and recover.",
    raft,
)];
/// Scenarios for implementations of Raft with snapshots and membership changes.
pub const TRANSITION_SWARMS: &[Scenario] = &[Scenario::swarm(
    "transition-swarm",
    "Faults interrupt changes of the voters and transfers of snapshots; the cluster must recover.",
    transitions::draw,
)
.requires(&[Requirement::MembershipChanges, Requirement::Snapshots, Requirement::RequestKinds])];

/// Scenarios for implementations of Raft with snapshots, in which a few servers fall behind.
pub const MINORITY_SWARMS: &[Scenario] = &[
    Scenario::swarm(
        "straggler-swarm",
        "Late messages reach a follower, and a replaced leader with a slow clock; all must stay safe.",
        stragglers::draw,
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::swarm(
        "minority-swarm",
        "A minority of followers is faulty; each command must commit within one election timeout.",
        minorities::draw,
    )
    .requires(&[Requirement::Snapshots]),
];

/// The short swarms for the suite of Raft. A Raft for a course may be slow, so the deadlines apply
/// only to a system that claims efficiency.
pub(crate) const SHORT_SWARMS: &[Scenario] = &[
    TRANSITION_SWARMS[0],
    MINORITY_SWARMS[0],
    MINORITY_SWARMS[1].requires(&[Requirement::Snapshots, Requirement::Efficiency]),
];

/// Scenarios of a key/value service.
pub const KV_SWARMS: &[Scenario] = &[Scenario::swarm(
    "kv-swarm",
    "Faults, nemeses, and load are drawn from the seed; the history must be linearizable.",
    kv,
)];
/// Scenarios of a shard controller.
pub const MASTER_SWARMS: &[Scenario] = &[Scenario::swarm(
    "master-swarm",
    "Faults, nemeses, and load are drawn from the seed; the history must be linearizable.",
    master,
)];
/// Scenarios of a sharded store.
pub const SHARD_SWARMS: &[Scenario] = &[Scenario::swarm(
    "shard-swarm",
    "Faults, nemeses, and load are drawn from the seed; the history must be linearizable.",
    shards,
)];

/// Faults begin within this time after the start of the run.
const FAULT_DURATION: SimDuration = SimDuration::secs(20);
/// Operations of each client, and maximum pause before an operation or a wave of operations. With
/// the average pause, the clients are active about as long as the faults.
const OPS: u32 = 100;
const PAUSE: SimDuration = SimDuration::millis(360);
/// Operations that a client runs in one burst if the service keeps few sessions.
const BURST: usize = 20;
/// The share of plans for a service in which servers are replaced, in parts per million.
const REPLACEMENTS: u32 = 200_000;
/// The share of plans for a store with the disk engine, in parts per million.
const ENGINES: u32 = 200_000;

fn raft(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[5, 5, 5, 5, 5, 7, 4, 3]);
    let mut plan = builder.plan_with_sampled_knobs(servers);
    if builder.abilities.snapshots && builder.rng.chance(600_000) {
        plan.knobs = plan.knobs.sample_snapshots(&mut builder.rng);
    }
    let clients = builder.rng.in_range(5..=6) as u32;
    plan.clients = builder.clients_with_pause(clients, OPS, PAUSE, Selector::All, true);
    plan.clients.extend(builder.clients_with_pause(1, OPS, PAUSE, Selector::s(1), true));
    let clients = plan.clients.len();
    summarize(&mut plan, format!("{servers} servers, {clients} clients"));
    if focus::install(builder, &mut plan, FAULT_DURATION) {
        return plan;
    }
    let mut plan = add_faults(builder, plan, &[AppliesTo::Raft]);
    if builder.abilities.membership && builder.rng.chance(200_000) {
        membership::add_changes(builder, &mut plan, FAULT_DURATION);
        let voters = plan.voters.unwrap_or_default();
        summarize(&mut plan, format!("membership: {voters} initial members, then changing voters"));
    } else if let Some(rng) = replacements::draw(builder, 100_000) {
        replacements::add(rng, &mut plan, FAULT_DURATION);
    }
    plan
}

fn kv(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[5, 5, 5, 5, 5, 7, 4, 3]);
    let mut plan = service_plan(builder, servers);
    plan.knobs.reads = *builder.rng.pick(&[ReadMode::Index, ReadMode::Index, ReadMode::Log]);
    add_store_clients(builder, &mut plan, 0);
    limit_sessions(builder, &mut plan);
    choose_engines(builder, &mut plan);
    enable_what_nodes_enable(builder, &mut plan);
    if focus::install(builder, &mut plan, FAULT_DURATION) {
        return plan;
    }
    let mut plan = add_faults(builder, plan, &[AppliesTo::Raft, AppliesTo::Service]);
    add_extended_calls(builder, &mut plan);
    add_pipelines(builder, &mut plan);
    replace_servers(builder, plan)
}

fn shards(builder: &mut PlanBuilder) -> Plan {
    let replaces = replacements::draw(builder, REPLACEMENTS).is_some();
    let mut plan = service_plan(builder, if replaces { 4 } else { 3 });
    plan.groups = *builder.rng.pick(&[3, 3, 3, 4]);
    plan.knobs.shards = *builder.rng.pick(&[10, 10, 4, 16]);
    plan.knobs.shard_chunk = *builder.rng.pick(&[200, 200, 50, 2_000]);
    plan.clients = vec![idle_client(Selector::All)];
    let groups: Vec<u32> = (2..=plan.groups).collect();
    let (first, rest) = groups.split_at(builder.rng.in_range(1..=groups.len() as u64) as usize);
    // A request may time out, and without a group the run would test nothing.
    for second in 0..4 {
        plan.invoke_at(SimDuration::secs(second), KvOp::Join { groups: first.to_vec() });
    }
    if !rest.is_empty() {
        let at = SimDuration::micros(builder.rng.below(10_000_000));
        plan.invoke_at(at, KvOp::Join { groups: rest.to_vec() });
    }
    let summary =
        format!("a controller and {} groups, {} shards", plan.groups - 1, plan.knobs.shards);
    summarize(&mut plan, summary);
    add_store_clients(builder, &mut plan, 1);
    add_transactions_across_shards(builder, &mut plan, FAULT_DURATION, Mix::ALL);
    limit_sessions(builder, &mut plan);
    choose_engines(builder, &mut plan);
    enable_what_nodes_enable(builder, &mut plan);
    if focus::install(builder, &mut plan, FAULT_DURATION) {
        return plan;
    }
    let systems = [AppliesTo::Raft, AppliesTo::Service, AppliesTo::Shards];
    let mut plan = add_faults(builder, plan, &systems);
    add_extended_calls(builder, &mut plan);
    add_pipelines(builder, &mut plan);
    replace_servers(builder, plan)
}

fn master(builder: &mut PlanBuilder) -> Plan {
    let mut plan = service_plan(builder, 5);
    plan.clients = crate::shard::controller_clients(builder, 5, OPS, PAUSE);
    let clients = plan.clients.len();
    summarize(&mut plan, format!("5 servers, {clients} clients"));
    limit_sessions(builder, &mut plan);
    if focus::install(builder, &mut plan, FAULT_DURATION) {
        return plan;
    }
    let plan = add_faults(builder, plan, &[AppliesTo::Raft]);
    replace_servers(builder, plan)
}

/// For some seeds, adds membership changes to a plan for a service. Call this function after all
/// other choices, because the changes restrict the knobs.
fn replace_servers(builder: &PlanBuilder, mut plan: Plan) -> Plan {
    if let Some(rng) = replacements::draw(builder, REPLACEMENTS) {
        replacements::add(rng, &mut plan, FAULT_DURATION);
    }
    plan
}

/// A plan for a service that decides for itself when to take a snapshot.
fn service_plan(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan_with_sampled_knobs(servers);
    plan.knobs.snapshot_every = None;
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(200), Some(1_000), Some(4_000)]);
    plan.knobs.operation_timeout =
        *builder.rng.pick(&[SimDuration::secs(8), SimDuration::secs(8), SimDuration::secs(1)]);
    plan
}

/// Adds clients of a store. `before` is the number of clients that the plan already has.
fn add_store_clients(builder: &mut PlanBuilder, plan: &mut Plan, before: usize) {
    let mix = *builder.rng.pick(&[Mix::COURSE, Mix::ALL, Mix::ALL, Mix::READS]);
    let keys = if plan.groups > 1 { 20 } else { *builder.rng.pick(&[1, 3, 3, 6]) };
    let wave = *builder.rng.pick(&[1, 1, 5, 20]);
    let pause = SimDuration(PAUSE.0 * wave);
    let clients = builder.rng.in_range(5..=6) as u32;
    let edge_keys = builder.separate_rng("keys").chance(500_000);
    // Only a sharded store recognizes an operation of another clerk.
    let has_repeats = plan.groups > 1 && builder.separate_rng("repeated appends").chance(500_000);
    let repeated_appends = if has_repeats { 200_000 } else { 0 };
    let load =
        Load { keys, edge_keys, mix, pause, wave, repeated_appends, ..Load::of(clients, OPS) };
    plan.clients.extend(load.clients(builder, before + 1));
    let mut pinned = 0;
    if plan.groups == 1 {
        // Each of these clients contacts only one server, which may be on the minority side of a
        // partition.
        pinned = builder.rng.below(3) as u32;
        for node in 1..=pinned.min(plan.servers) {
            let own = Load { clients: 1, talks_to: Selector::s(node), ..load.clone() };
            let first = plan.clients.len() + 1;
            plan.clients.extend(own.clients(builder, first));
        }
    }
    let servers = plan.servers;
    let edges = if edge_keys { ", some of them edge cases for scans" } else { "" };
    summarize(
        plan,
        format!(
            "{servers} servers in each group, {clients} clients, {pinned} more that contact one server each, {keys} keys{edges}, waves of {wave}"
        ),
    );
    add_transactions(builder, plan);
}

/// For some seeds, the service keeps fewer sessions than there are clients. The clients then work
/// in bursts: a client loses its session while it pauses, because other clients evict the session.
/// Without bursts, each client would lose its session every few operations.
fn limit_sessions(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("sessions");
    if !rng.chance(250_000) {
        return;
    }
    plan.knobs.max_sessions = rng.in_range(2..=4) as u32;
    for client in plan.clients.iter_mut().filter(|client| !client.ops.is_empty()) {
        // In some plans, clients pause equally long. Their bursts must not coincide.
        client.from = SimDuration::micros(rng.below(3_000_000));
        for burst in client.ops.chunks_mut(BURST) {
            let mut pauses = burst.iter_mut().map(|op| {
                let (Op::Write { after, .. } | Op::Read { after } | Op::Kv { after, .. }) = op;
                after
            });
            let Some(first) = pauses.next() else { continue };
            first.0 += pauses.map(|pause| std::mem::take(pause).0).sum::<Duration>();
        }
    }
    let sessions = plan.knobs.max_sessions;
    summarize(plan, format!("{sessions} client sessions, clients work in bursts of {BURST}"));
}

/// For some seeds, servers keep their state in files, and send snapshots in small chunks.
fn choose_engines(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("engines");
    if !builder.abilities.engines || !rng.chance(ENGINES) {
        return;
    }
    let knobs = &mut plan.knobs;
    knobs.engines = *rng.pick(&[Engines::Disk, Engines::Disk, Engines::Alternating]);
    // A commit to a file costs the simulator as much time as a hundred messages.
    knobs.snapshot_bytes = Some(*rng.pick(&[1_000, 4_000]));
    knobs.cache_bytes = *rng.pick(&[0, 16 << 10, 1 << 20]);
    knobs.buffer_bytes = *rng.pick(&[3_000, 20_000, 1 << 20]);
    knobs.chunk = *rng.pick(&[4 << 10, 512, 512, 128]);
    knobs.retained_log_bytes = *rng.pick(&[0, 0, 0, 2_000]);
    let Knobs { engines, cache_bytes, chunk, .. } = *knobs;
    let engines = if engines == Engines::Disk { "disk" } else { "memory and disk, in turns" };
    summarize(plan, format!("engines: {engines}; cache of {cache_bytes} bytes, chunks of {chunk}"));
    small_limits::vary_engine(builder, plan);
    if rng.chance(500_000) {
        add_large_state(rng, plan, FAULT_DURATION);
    }
}

fn summarize(plan: &mut Plan, what: String) {
    plan.sampled.push(what);
}

/// Adds sampled networks, disks, clocks, nemeses, and families of faults.
fn add_faults(builder: &mut PlanBuilder, mut plan: Plan, systems: &[AppliesTo]) -> Plan {
    let earlier_faults = plan.faults.len();
    if builder.rng.chance(600_000) {
        plan.net = faults::network(builder);
        let NetConditions { delay, drop, duplicate, ref tails, bandwidth, .. } = plan.net;
        let tails = if tails.is_empty() { "no" } else { "some" };
        let band = bandwidth.map_or("unlimited".into(), |rate| format!("{rate} bytes/s"));
        let lost = format!("{} % dropped, {} % duplicated", drop / 10_000, duplicate / 10_000);
        summarize(
            &mut plan,
            format!(
                "network: {} to {}, {lost}, {tails} long delays, bandwidth {band}",
                delay.min, delay.max
            ),
        );
    }
    if builder.rng.chance(600_000) {
        plan.disk = faults::disk(builder);
        let DiskConditions { write, sync, tear, .. } = plan.disk;
        summarize(
            &mut plan,
            format!(
                "disk: writes to {}, syncs to {}, {} % torn",
                write.max,
                sync.max,
                tear / 10_000
            ),
        );
    }
    if builder.rng.chance(300_000) {
        for node in plan.all_servers() {
            plan.clocks.push((node, builder.rng.in_range(700_000..=1_500_000) as u32));
        }
        summarize(&mut plan, "clocks: 0.7 to 1.5 times the true rate".into());
    }
    add_nemeses(builder, &mut plan, systems);
    // Leases require clocks that stay within a range of rates and never jump.
    let leases = plan.knobs.reads == ReadMode::Lease;
    let excluded = leases.then_some(FaultKind::Clocks);
    let mut profile = FaultProfile::all_except(SystemShape::Raft, excluded.as_slice());
    profile.survives_stale_cache = builder.supports(settings::FAILED_SYNC_KEEPS_CACHE.name);
    profile.add_some(&mut plan, &mut builder.rng, FAULT_DURATION, 250_000);
    if !leases {
        add_long_clock_jumps(builder, &mut plan, FAULT_DURATION);
    }
    if builder.rng.chance(150_000) {
        busy_servers(builder, &mut plan);
        summarize(&mut plan, "faults: servers with limited throughput".into());
    }
    // A system with its own state machine controls the speed at which it applies entries.
    if !builder.abilities.own_state && builder.rng.chance(300_000) {
        slow_services(builder, &mut plan);
        summarize(&mut plan, "faults: slow services".into());
    }
    if plan.clients.iter().any(|client| client.is_kv()) {
        start_calmly(&mut plan, earlier_faults);
    }
    small_limits::add_to_some(builder, &mut plan);
    plan.sleep(FAULT_DURATION);
    plan.final_phase.core = plan.default_core_servers();
    plan
}

/// Delays the triggers, and the faults from this position on. Some nemeses let no leader live long
/// enough to open sessions and to assign shards.
fn start_calmly(plan: &mut Plan, first_fault: usize) {
    let millis = if plan.groups > 1 { 3_000 } else { 2_000 };
    plan.set(settings::TRIGGERS_FROM_MILLIS.name, millis);
    let strikes_first_start =
        |it: &Fault| it.at == SimDuration::ZERO && matches!(it.action, Action::CrashAt { .. });
    for fault in plan.faults[first_fault..].iter_mut().filter(|it| !strikes_first_start(it)) {
        fault.at.0 += Duration::from_millis(millis);
    }
    for op in plan.clients.iter_mut().filter_map(|client| client.ops.first_mut()) {
        let (Op::Write { after, .. } | Op::Read { after } | Op::Kv { after, .. }) = op;
        *after = PAUSE.min(*after);
    }
}

/// Adds sampled nemeses that apply to these systems.
fn add_nemeses(builder: &mut PlanBuilder, plan: &mut Plan, systems: &[AppliesTo]) {
    let knows_messages = builder.knows_messages();
    let is_usable = |nemesis: &&Nemesis| {
        systems.contains(&nemesis.applies_to) && (!nemesis.targets_messages || knows_messages)
    };
    let usable: Vec<&Nemesis> = nemesis::SAMPLED_TOGETHER.iter().filter(is_usable).collect();
    let mut sampled: Vec<&Nemesis> =
        usable.iter().copied().filter(|_| builder.rng.chance(180_000)).collect();
    if sampled.is_empty() && builder.rng.chance(700_000) {
        sampled.push(*builder.rng.pick(&usable));
    }
    for nemesis in sampled {
        add_nemesis(builder, plan, nemesis);
    }
    for nemesis in nemesis::SAMPLED_ALONE.iter().filter(is_usable) {
        let own = builder.separate_rng(&format!("nemesis {}", nemesis.name));
        let shared = std::mem::replace(&mut builder.rng, own);
        if builder.rng.chance(150_000) {
            add_nemesis(builder, plan, nemesis);
        }
        builder.rng = shared;
    }
}

fn add_nemesis(builder: &mut PlanBuilder, plan: &mut Plan, nemesis: &Nemesis) {
    (nemesis.install)(builder, plan, FAULT_DURATION);
    summarize(plan, format!("nemesis {}: {}", nemesis.name, nemesis.about));
}

/// Slows down some services, so that a snapshot can arrive while earlier entries are still waiting.
fn slow_services(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut at = builder.rng.in_range(100_000..=3_000_000);
    while at < FAULT_DURATION.0.as_micros() as u64 {
        let who = builder
            .rng
            .pick(&[Selector::Followers.any(1), Selector::All.any(1), Selector::Leader])
            .clone();
        let lag = DurationRange::of(
            SimDuration::millis(10),
            SimDuration::millis(builder.rng.in_range(20..=200)),
        );
        let mut fast = at + builder.rng.in_range(500_000..=4_000_000);
        let name = format!("slow {}", plan.faults.len());
        let slow = Selector::bound(&name);
        plan.faults.push(Fault { at: SimDuration::micros(at), action: Action::Bind { name, who } });
        plan.faults.push(Fault {
            at: SimDuration::micros(at),
            action: Action::SlowService { who: slow.clone(), lag },
        });
        if builder.rng.chance(500_000) {
            // The service should still have entries to apply when its server is disconnected, and
            // when the server returns and receives a snapshot.
            let leaves = at + builder.rng.in_range(100_000..=1_000_000);
            let back = leaves + builder.rng.in_range(300_000..=1_500_000);
            plan.faults.push(Fault {
                at: SimDuration::micros(leaves),
                action: Action::DisconnectFromServers(slow.clone()),
            });
            plan.faults
                .push(Fault { at: SimDuration::micros(back), action: Action::Connect(slow) });
            fast = fast.max(back + 500_000);
        }
        let action = Action::SlowService { who: Selector::All, lag: plan.knobs.apply_lag };
        plan.faults.push(Fault { at: SimDuration::micros(fast), action });
        at = fast + builder.rng.in_range(100_000..=2_000_000);
    }
}

/// One server or all servers process their messages sequentially, in a fixed time for each message.
fn busy_servers(builder: &mut PlanBuilder, plan: &mut Plan) {
    let who = builder.rng.pick(&[Selector::All, Selector::All.any(1), Selector::s(1)]).clone();
    let each = SimDuration::micros(builder.rng.in_range(50..=1_000));
    plan.faults.push(Fault {
        at: SimDuration::micros(1),
        action: Action::Busy { who, each, classes: Vec::new() },
    });
}

/// A plan with a single nemesis and no other faults. `None` if the nemesis does not exist or does
/// not apply to the suite, or if the suite has no swarm scenario.
pub fn single_nemesis(suite: &Suite, nemesis: &str, seed: u64) -> Option<Plan> {
    let swarm = suite.scenarios.iter().find(|scenario| scenario.origin == Origin::Swarm)?;
    let (name, _) = nemesis_descriptions().find(|(name, _)| *name == nemesis)?;
    let mut builder = PlanBuilder::new(swarm.name, seed, &suite.system);
    builder.focus = FocusChoice::Only(name);
    let is_focus = focus::choose(&builder).is_some();
    let mut plan = suite.plan_by(builder, swarm, None);
    if is_focus {
        return Some(plan);
    }
    let nemesis = nemesis::all().find(|one| one.name == name)?;
    let fits = match nemesis.applies_to {
        AppliesTo::Raft => true,
        AppliesTo::Service => suite.system.as_kv().is_some() && plan.groups == 1,
        AppliesTo::Shards => plan.groups > 1,
    };
    if !fits {
        return None;
    }
    let calm = Plan::default();
    plan.voters = None;
    plan.settings.clear();
    plan.final_phase.core = plan.default_core_servers();
    (plan.net, plan.disk, plan.clocks, plan.triggers) =
        (calm.net, calm.disk, calm.clocks, calm.triggers);
    // The initial configuration of the controller is not a fault.
    plan.faults.retain(|fault| {
        matches!(&fault.action, Action::Invoke { op: KvOp::Join { .. }, .. }) && plan.groups > 1
    });
    plan.sampled = vec![format!("nemesis {}: {}", nemesis.name, nemesis.about)];
    let mut builder = PlanBuilder::new(swarm.name, seed, &suite.system);
    (nemesis.install)(&mut builder, &mut plan, FAULT_DURATION);
    Some(plan)
}

/// The name and description of each nemesis.
pub fn nemesis_descriptions() -> impl Iterator<Item = (&'static str, &'static str)> {
    let focuses = FOCUSES.iter().map(|one| (one.name, one.about));
    nemesis::all().map(|one| (one.name, one.about)).chain(focuses)
}
