//! The runs in which operators run the procedures of a sharded cluster: under faults, two at once,
//! interrupted and repeated. Each seed tells one story, which backups and watchers may accompany.

use super::transactions::add_transactions_across_shards;
use crate::conditions::{DISKS, NETWORK, STOPPING, add_conditions, add_random_faults};
use crate::feature::{Aspect, Feature, Lab};
use crate::kv::add_client;
use crate::kv::load::{Load, Mix};
use crate::messages::sent;
use crate::raft::membership::enable_requirements;
use crate::stage::{OperatorStory, Stage, add_lasting_keys, command};
use labrpc::sim::{DurationRange, SimDuration};
use labrpc::{NodeId, Rng, settings};
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::kit::dsl::{ScriptSteps, s};
use sim_model::plan::{
    Action, Engines, Knobs, KvOp, MessageClass, Op, Plan, ReadMode, Selector, Trigger, TriggerEvent,
};
use sim_model::{ClusterProcedure, OperatorCommand};

pub(crate) const FOCUS: Feature = Feature {
    name: "cluster-operators",
    about: "operators move shards, change members, back up and watch under faults",
    labs: &[Lab::Shards],
    needs: |it| it.has_extended_ops,
    weight: 36,
    excludes: &[Aspect::Cluster, Aspect::FreeSpace, Aspect::Operators],
    install: |builder, plan, _| *plan = draw(builder),
    ..Feature::FOCUS
};

const DURATION: SimDuration = SimDuration::secs(14);
/// Each group has three voters and one spare.
const SERVERS: u32 = 4;
/// The groups join first, and the faults begin after this many milliseconds.
const CALM: u64 = 2_500;

const STORIES: [OperatorStory; 6] = [
    ("members change", members),
    ("groups join and leave", handovers),
    ("members change right after a crash", change_after_crash),
    ("a majority is lost", lost_majority),
    ("backups follow each other on a slow network, while shards move", hurried_backups),
    ("a group gets a new leader while others wait for its shards", new_source),
];

/// These change nothing that a story relies on.
const COMPANIONS: [OperatorStory; 2] =
    [("backups, scans and restores", backups), ("watchers", watchers)];

fn draw(builder: &mut PlanBuilder) -> Plan {
    // One story more has no faults, because every operation of its clients must succeed.
    let story = STORIES.get(builder.seed as usize % (STORIES.len() + 1));
    let about = story.map_or("new servers get the number of a group that has left", |it| it.0);
    let mut plan = builder.plan_with_knobs(SERVERS);
    let rng = &mut builder.rng;
    (plan.groups, plan.voters) = (*rng.pick(&[3, 3, 4]), Some(SERVERS - 1));
    plan.knobs.shards = *rng.pick(&[4, 4, 4, 6, 10, 20]);
    plan.knobs.shard_chunk = *rng.pick(&[50, 200, 2_000]);
    // Leases save a quarter of the messages, but rule out jumps of clocks.
    plan.knobs.reads = *rng.pick(&[ReadMode::Index, ReadMode::Lease]);
    plan.knobs.snapshot_every = None;
    plan.knobs.snapshot_bytes = *rng.pick(&[None, Some(1_000), Some(4_000)]);
    plan.knobs.chunk = *rng.pick(&[128, 512, 4 << 10]);
    plan.knobs.change_log_bytes = *rng.pick(&[2_000, 1 << 20, 1 << 20]);
    plan.knobs.engines = if rng.chance(150_000) { Engines::Disk } else { Engines::Memory };
    if rng.chance(600_000) {
        plan.set(settings::PAGE_ITEMS.name, size_between(rng, 1, 8));
    }
    // As real nodes do, the servers see how much room they have.
    plan.set(settings::DISK_ROOM_LEFT.name, 0);
    plan.set(settings::EXPECT_REST.name, 1);
    enable_requirements(&mut plan);
    plan.final_phase.core = plan.default_core_servers();
    plan.sampled.push(format!("operators: {about}"));
    add_clients(builder, &mut plan);
    let mut stage = Stage { builder, plan: &mut plan, servers: Vec::new() };
    let joins = [2, 3].map(|group| OperatorCommand {
        retries: 2,
        ..stage.plain(200, ClusterProcedure::Join { group, force: false })
    });
    stage.add_operator(joins.into());
    let Some((_, tell)) = story else {
        reused_number(&mut stage);
        return plan;
    };
    if stage.rng().chance(600_000) {
        // A scan would find restored keys, whose writes are not in the history.
        let mix = Mix { scan: 0, ..Mix::ALL };
        add_transactions_across_shards(stage.builder, stage.plan, DURATION, mix);
    }
    stage.add_faults_after_calm();
    tell(&mut stage);
    let mut rng = stage.builder.separate_rng("disaster");
    let has_disaster = rng.chance(250_000);
    // A plan has at most eight operators, and a disaster takes four.
    let places = if has_disaster { 4 } else { 8 };
    for (about, add) in COMPANIONS {
        if stage.plan.operators.len() < places && stage.rng().chance(650_000) {
            stage.plan.sampled.push(format!("operators: {about}"));
            add(&mut stage);
        }
    }
    let extra = if has_disaster { disaster(&mut stage, &mut rng) } else { 0 };
    plan.sleep(SimDuration(DURATION.0 + SimDuration::millis(extra).0));
    plan
}

/// Only puts and deletes, so that the oracle can tell each possible value of a key.
fn add_clients(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mix = Mix { append: 0, put: 600, cas: 0, delete: 200, scan: 0 };
    let (pause, wave) = *builder.rng.pick(&[(500, 1), (2_500, 5)]);
    let load = Load { keys: 8, mix, pause: SimDuration::millis(pause), wave, ..Load::of(2, 50) };
    plan.clients = load.clients(builder, 1);
    add_lasting_keys(plan, 0, SimDuration::ZERO, 900);
}

fn backups(stage: &mut Stage<'_>) {
    let mut commands = Vec::new();
    for _ in 0..3 {
        let partial = stage.rng().chance(300_000);
        let page = stage.rng().in_range(1..=30) as u32;
        let prefix = stage.rng().pick(&["", "once", "once1"]).to_string();
        let next = [ClusterProcedure::Restore, ClusterProcedure::Scan { prefix, page }];
        let next = stage.rng().pick(&next).clone();
        commands.extend([
            stage.rough(2_500, ClusterProcedure::Backup { partial }),
            stage.rough(500, next),
        ]);
    }
    stage.add_later(commands);
}

/// The join must be refused, or else work.
fn reused_number(stage: &mut Stage<'_>) {
    let (old, force) = (stage.rng().in_range(2..=3) as u32, stage.rng().chance(500_000));
    let leave = stage.plain(500, ClusterProcedure::Leave { group: old, force: false });
    let join = stage.plain(500, ClusterProcedure::Join { group: 4, force });
    stage.add_later(vec![leave, join]);
    let plan = &mut *stage.plan;
    plan.groups = 4;
    plan.final_phase.core = plan.default_core_servers();
    plan.set(settings::REUSED_NUMBER.name, old.into());
    plan.knobs.operation_timeout = SimDuration::secs(10);
    plan.knobs.max_sessions = Knobs::default().max_sessions;
    plan.sleep(DURATION).expect_failures(0);
    plan.sleep(plan.knobs.operation_timeout).expect_failures(0);
}

/// A shard often leaves a group between two requests of a backup.
fn hurried_backups(stage: &mut Stage<'_>) {
    stage.plan.net.delay = DurationRange::millis(10, 40);
    let backups = (0..8).map(|_| stage.plain(100, ClusterProcedure::Backup { partial: false }));
    let backups = backups.collect();
    stage.add_later(backups);
    for _ in 0..2 {
        let moves = (0..8).map(|_| stage.handover(100)).collect();
        stage.add_later(moves);
    }
}

/// The others know only the servers that the group had when its shards left.
fn new_source(stage: &mut Stage<'_>) {
    let at = CALM + stage.rng().below(2_000);
    let old = stage.voter_of(2);
    let new = stage.plan.group_servers(2)[3];
    let name = "no transfers";
    stage.at(at, lose_service_requests(name, Selector::Group(3)));
    let change = match stage.rng().chance(500_000) {
        true => ClusterProcedure::Leave { group: 2, force: false },
        false => ClusterProcedure::Move { shard: 0, group: 3, force: false },
    };
    stage.add_operator(vec![command(at, change)]);
    let replacement = command(at + 500, ClusterProcedure::Replace { server: old, by: new });
    stage.add_operator(vec![OperatorCommand { retries: 1, ..replacement }]);
    stage.at(at + 4_000, Action::Transfer { to: s(new.0) });
    stage.at(at + 4_500, Action::RemoveRule(name.into()));
}

/// The requests of these servers reach the controller, but no other group.
fn lose_service_requests(name: &str, from: Selector) -> Action {
    let groups = Selector::All.and(Selector::Group(1).not());
    sent(from, groups).of([MessageClass::ServiceRequest]).lose(name)
}

fn watchers(stage: &mut Stage<'_>) {
    let rng = stage.rng();
    let lasting = SimDuration::secs(11);
    let prefix = rng.pick(&["", "", "once"]).to_string();
    let watchers = *rng.pick(&[1, 4, 5]);
    if rng.chance(500_000) {
        // Few changes fill the queue of a slow watcher.
        let bytes = size_between(rng, 50, 400);
        stage.plan.set(settings::PAGE_BYTES.name, bytes);
    }
    let mut command = stage.plain(500, ClusterProcedure::Watch { prefix, watchers, lasting });
    // A server that the gateway cannot reach becomes a leader, and serves the clients.
    if stage.rng().chance(500_000) {
        let server = stage.voter_of(2);
        let at = CALM + stage.rng().in_range(1_000..=3_000);
        command.cut_from.push(server);
        stage.at(at, Action::Transfer { to: s(server.0) });
    }
    stage.add_later(vec![command]);
    // Bursts of writes to one shard fill more than a page. Others displace them from its changes.
    let put = |nth: u64| {
        let (name, size) = if nth % 15 < 10 { ("once", 1) } else { ("busy", 300) };
        let op = KvOp::Put { key: format!("{name}{{burst}}{nth}"), value: "v".repeat(size) };
        Op::Kv { after: SimDuration::millis(if nth.is_multiple_of(15) { 1_500 } else { 0 }), op }
    };
    add_client(stage.plan, SimDuration::ZERO, (0..90).map(put).collect());
}

fn members(stage: &mut Stage<'_>) {
    let groups = stage.plan.groups;
    let first = stage.rng().below(groups.into()) as u32;
    // Two operators work on different groups, because the commands lock the list of servers.
    for group in [first + 1, (first + 1) % groups + 1] {
        let commands = stage.change_members(group);
        stage.add_later(commands);
    }
    let commands = (0..2).map(|_| stage.handover(3_000)).collect();
    stage.add_later(commands);
}

fn handovers(stage: &mut Stage<'_>) {
    for _ in 0..2 {
        let commands = (0..4).map(|_| stage.handover(2_000)).collect();
        stage.add_later(commands);
    }
}

/// The operator keeps a server that has just crashed, and removes a running one.
fn change_after_crash(stage: &mut Stage<'_>) {
    let groups = stage.plan.groups;
    let group = stage.rng().in_range(1..=groups.into()) as u32;
    let mut voters = stage.plan.voter_ids(group);
    stage.rng().shuffle(&mut voters);
    voters.pop();
    let at = CALM + stage.rng().below(5_000);
    let dead = s(voters[0].0);
    stage.at(at, Action::Crash { who: dead.clone(), power: false });
    stage.at(at + 3_000, Action::Restart(dead));
    let after = SimDuration::millis(at + size_between(stage.rng(), 1, 400));
    let command = stage.rough(0, ClusterProcedure::Members { group, voters });
    stage.add_operator(vec![OperatorCommand { after, ..command }]);
    let backup = stage.rough(6_000, ClusterProcedure::Backup { partial: true });
    stage.add_later(vec![backup]);
}

/// Two voters stay down for the rest of the story. The third may restart, and then does not know
/// which of its entries are committed. If there is a fourth, it lags, so a recovery has to choose.
fn lost_majority(stage: &mut Stage<'_>) {
    if stage.rng().chance(500_000) {
        stage.plan.voters = Some(SERVERS);
        stage.plan.final_phase.core = stage.plan.default_core_servers();
    }
    let at = CALM + stage.rng().in_range(1_000..=5_000);
    let groups = stage.plan.groups;
    // Mostly a group that has keys.
    let first = *stage.rng().pick(&[1, 2, 2, 3, 3, groups]);
    for group in 1..=groups {
        if group != first && !stage.rng().chance(200_000) {
            continue;
        }
        let mut voters = stage.plan.voter_ids(group);
        stage.rng().shuffle(&mut voters);
        let survivor = s(voters[0].0);
        let lost = s(voters[1].0).or(s(voters[2].0));
        if stage.rng().chance(500_000) {
            let early = size_between(stage.rng(), 1, 1_000);
            stage.at(at - early, Action::Crash { who: survivor.clone(), power: true });
            stage.at(at + 100, Action::Restart(survivor));
        }
        if let Some(fourth) = voters.get(3) {
            stage.at(at - 1_500, Action::DisconnectFromServers(s(fourth.0)));
            stage.at(at + 7_000, Action::Connect(s(fourth.0)));
        }
        stage.at(at, Action::Crash { who: lost.clone(), power: true });
        stage.at(at + 7_000, Action::Restart(lost));
    }
    if first > 1 && stage.rng().chance(600_000) {
        keep_old_copies(stage, first);
    }
    let recovery = stage.rough(0, ClusterProcedure::Recover);
    let recovery = OperatorCommand { after: SimDuration::millis(at + 1_000), ..recovery };
    let restore = stage.rough(7_000, ClusterProcedure::Restore);
    stage.add_operator(vec![recovery, restore]);
    let commands = (0..4).map(|_| stage.handover(2_500)).collect();
    stage.add_later(commands);
}

/// Can follow any story. A server goes down, and misses writes, moves and a backup. Then it is all
/// that is left of its group. Returns the milliseconds that this takes.
fn disaster(stage: &mut Stage<'_>, rng: &mut Rng) -> u64 {
    const LOSS: u64 = 7_000;
    const RETURN: u64 = 12_000;
    let start = DURATION.0.as_millis() as u64;
    let (group, other) = *rng.pick(&[(2, 3), (3, 2)]);
    let survivor = s(rng.pick(&stage.plan.voter_ids(group)).0);
    let down = *rng.pick(&[0, 0, 1_000, LOSS - 500]);
    stage.at(start + down, Action::Crash { who: survivor.clone(), power: true });
    for (lost, chance) in [(group, 1_000_000), (other, 500_000), (1, 200_000)] {
        if rng.chance(chance) {
            for server in stage.plan.voter_ids(lost) {
                stage.at(start + LOSS, Action::Crash { who: s(server.0), power: true });
                stage.at(start + RETURN, Action::Restart(s(server.0)));
            }
        }
    }
    stage.at(start + LOSS + 100, Action::Restart(survivor));
    let put = |nth: u64| Op::Kv {
        after: SimDuration::millis(if nth == 0 { start } else { 250 }),
        op: KvOp::Put { key: format!("late{nth}"), value: "v".into() },
    };
    add_client(stage.plan, SimDuration::ZERO, (0..20).map(put).collect());
    let shard = rng.below(stage.plan.knobs.shards.into()) as u32;
    let changes = [
        ClusterProcedure::Move { shard, group: other, force: false },
        ClusterProcedure::Leave { group, force: false },
    ];
    for (after, run) in [
        (100, rng.pick(&changes).clone()),
        (rng.in_range(500..=3_000), ClusterProcedure::Backup { partial: false }),
        (LOSS + 1_000, ClusterProcedure::Recover),
        (RETURN + 1_000, ClusterProcedure::Restore),
    ] {
        let timeout = SimDuration::secs(3);
        stage.add_operator(vec![OperatorCommand {
            timeout,
            retries: 1,
            ..command(start + after, run)
        }]);
    }
    stage.plan.sampled.push("operators: then only one server of a group survives".into());
    RETURN + 2_000
}

/// Shards move to a group, and their earlier owners are never told to delete them.
fn keep_old_copies(stage: &mut Stage<'_>, group: u32) {
    let leave = ClusterProcedure::Leave { group: if group == 2 { 3 } else { 2 }, force: false };
    let command = OperatorCommand { after: SimDuration::millis(1_500), ..stage.plain(0, leave) };
    stage.add_operator(vec![command]);
    let rule = lose_service_requests("no deletions", Selector::Group(group));
    let trigger = Trigger::on(TriggerEvent::ShardInstalled, [(DurationRange::ZERO, rule)]);
    stage.plan.triggers.push(Trigger { take: Some(1), ..trigger });
}

/// What the stories about a sharded cluster choose from.
impl Stage<'_> {
    fn voter_of(&mut self, group: u32) -> NodeId {
        *self.builder.rng.pick(&self.plan.voter_ids(group))
    }

    /// Adds an operator that begins when the groups have probably joined.
    fn add_later(&mut self, mut commands: Vec<OperatorCommand>) {
        commands[0].after.0 += SimDuration::millis(CALM).0;
        self.add_operator(commands);
    }

    fn handover(&mut self, pause: u64) -> OperatorCommand {
        let groups = self.plan.groups;
        let shards = self.plan.knobs.shards;
        let rng = self.rng();
        let group = rng.in_range(2..=groups.into()) as u32;
        let shard = rng.below(shards.into()) as u32;
        let force = rng.chance(300_000);
        let run = match rng.below(3) {
            0 => ClusterProcedure::Join { group, force },
            // Without any group, the clients could make no progress in the end.
            1 => ClusterProcedure::Leave { group, force: false },
            _ => ClusterProcedure::Move { shard, group, force },
        };
        self.rough(pause, run)
    }

    /// Replaces a server, or changes the voters twice. Two of them always stay or return, so the
    /// group keeps a server that the controller knows.
    fn change_members(&mut self, group: u32) -> Vec<OperatorCommand> {
        let mut servers = self.plan.group_servers(group);
        if self.rng().chance(500_000) {
            let run = ClusterProcedure::Replace { server: self.voter_of(group), by: servers[3] };
            let mut first = self.rough(4_000, run.clone());
            // It changes the members, but cannot tell the controller.
            if group > 1 && self.rng().chance(400_000) {
                (first.cut_from, first.retries) = (self.plan.group_servers(1), 0);
            }
            return vec![first, self.rough(2_000, run)];
        }
        let change = |_| {
            self.rng().shuffle(&mut servers);
            let voters = servers[..self.rng().in_range(3..=4) as usize].into();
            self.rough(4_000, ClusterProcedure::Members { group, voters })
        };
        (0..2).map(change).collect()
    }

    fn add_faults_after_calm(&mut self) {
        let builder = &mut *self.builder;
        let plan = &mut *self.plan;
        add_conditions(builder, plan, [(NETWORK, 30), (DISKS, 40)]);
        add_random_faults(builder, plan, SimDuration::secs(10), 200_000, STOPPING);
        plan.faults.iter_mut().for_each(|fault| fault.at.0 += SimDuration::millis(CALM).0);
    }
}
