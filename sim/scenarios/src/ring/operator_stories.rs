//! What the operators of a ring do. Times are in milliseconds.

use super::features::stale_replicas;
use super::load::{DURATION, partition};
use crate::messages::sent;
use crate::stage::{OperatorStory, Stage, command};
use labrpc::sim::{DurationRange, SimDuration};
use labrpc::{NodeId, settings};
use sim_model::RingProcedure::{Backup, Join, Leave, Remove, Replace, Restore, Spread};
use sim_model::kit::dsl::nodes;
use sim_model::kit::faults::add_family;
use sim_model::plan::{Action, Client, KvOp, Op, Selector};
use sim_model::system::MessageClass::{self, AntiEntropy, Handoff, ReadRepair, Replicate};
use sim_model::system::ring::RingQuorums;
use sim_model::{MoveFailure, OperatorCommand, RingProcedure};

pub(super) const STORIES: &[OperatorStory] = &[
    ("any commands, two at once", any_commands),
    ("backups while replicas differ", backups),
    ("members are lost, and removed", lost_members),
    ("disks are replaced, one soon after another", replacements),
    ("a server leaves, joins again, and returns with an old disk", rejoin),
    ("each command succeeds without faults", calm_day),
    ("any commands, two at once", any_commands),
    ("backups while replicas differ", backups),
    ("all disks are lost, and a backup is restored", disaster),
    ("several operators replace disks at the same moment", replacements_at_once),
    ("a member is lost while another one is removed", second_loss),
    ("a zone is cut off, and takes writes that a backup cannot see", isolated_zone),
    ("a move is slow, a member is away, and another change follows", slow_move),
    ("a move is slow, a member is away, and another change follows", slow_move),
    ("a member falls silent just before a move ends", silent_at_the_end),
];

/// Cuts these servers off for the time before `until`, so that they alone have some writes.
fn isolate_before(stage: &mut Stage<'_>, servers: &[NodeId], until: u64) {
    let span = stage.rng().in_range(500..=until.min(2_500));
    stage.at(until - span, Action::Partition(vec![nodes(servers)]));
    stage.at(until + 1, Action::Heal);
}

/// With W = 1, a procedure refuses to give up any server.
fn need_two_copies(stage: &mut Stage<'_>) {
    let quorums = &mut stage.plan.knobs.ring.quorums;
    if quorums.w == 1 {
        quorums.w = 2;
        stage.plan.sampled.push(format!("instead: {quorums}"));
    }
}

fn calm_day(stage: &mut Stage<'_>) {
    let accept_loss = stage.plan.knobs.ring.quorums.w == 1;
    let replaced = stage.servers[0];
    let gone = stage.dispensable()[0];
    let mut spread = stage.spread();
    if let Spread { to, .. } = &mut spread {
        *to = to.and(Some(stage.servers[1]));
    }
    let mut all = vec![
        Join { server: stage.spare(), virtual_nodes: 8 },
        Replace { server: replaced, accept_loss, unmovable_files: None },
        spread,
        stage.scan(),
        Backup { r: None },
    ];
    stage.rng().shuffle(&mut all);
    let is_removed = stage.rng().chance(500_000);
    let removal = Remove { servers: vec![gone], accept_loss };
    all.extend([
        Restore { force: true },
        if is_removed { removal } else { Leave { server: gone } },
    ]);
    let command = |run| OperatorCommand {
        cut_from: if matches!(run, Remove { .. }) { vec![gone] } else { Vec::new() },
        timeout: SimDuration::secs(60),
        expect_success: true,
        ..stage.plain(1_200, run)
    };
    let commands = all.into_iter().map(command).collect();
    stage.add_operator(commands);
}

fn any_commands(stage: &mut Stage<'_>) {
    for _ in 0..2 {
        let mut commands = Vec::new();
        for _ in 0..stage.rng().in_range(2..=4) {
            commands.push(any_command(stage));
            if stage.rng().chance(150_000) {
                commands.extend(commands.last().cloned());
            }
        }
        stage.add_operator(commands);
    }
    stage.add_faults(120_000);
}

fn any_command(stage: &mut Stage<'_>) -> OperatorCommand {
    let dispensable = [stage.dispensable(), vec![stage.spare()]].concat();
    let any = stage.any_server();
    let server = *stage.rng().pick(&dispensable);
    let run = match stage.rng().below(12) {
        0 | 1 => Join { server: stage.spare(), virtual_nodes: 16 },
        2 => Join { server, virtual_nodes: *stage.rng().pick(&[2, 32]) },
        3 | 4 => Leave { server },
        5 => stage.spread(),
        6 => Remove { servers: vec![server], accept_loss: stage.rng().chance(300_000) },
        7 => stage.replace(any),
        8 => stage.scan(),
        9 => Backup { r: None },
        10 => Backup { r: stage.rng().chance(500_000).then_some(2) },
        _ => Restore { force: stage.rng().chance(700_000) },
    };
    // The operator takes a running member for lost.
    let cut_from = if matches!(run, Remove { .. }) { vec![server] } else { Vec::new() };
    OperatorCommand { cut_from, ..stage.rough(2_000, run) }
}

fn backups(stage: &mut Stage<'_>) {
    for _ in 0..2 {
        let mut commands = Vec::new();
        for _ in 0..4 {
            let run = match stage.rng().below(10) {
                0 | 1 => stage.scan(),
                2 => Restore { force: stage.rng().chance(500_000) },
                _ => Backup { r: None },
            };
            stage.builder.rng.shuffle(&mut stage.servers);
            let silent = stage.rng().below(3) as usize;
            let cut_from = stage.servers[..silent].into();
            let timeout = SimDuration::millis(1_500);
            commands.push(OperatorCommand {
                cut_from,
                timeout,
                retries: 0,
                ..stage.rough(2_000, run)
            });
        }
        stage.add_operator(commands);
    }
    if stage.rng().chance(400_000) {
        stale_replicas(stage.builder, stage.plan, DURATION);
    } else if stage.rng().chance(500_000) {
        add_family(stage.builder, stage.plan, partition, DURATION);
    } else {
        // Only the side that the last backup cannot reach has its own writes.
        let side = stage.servers[..2].to_vec();
        stage.at(1_500, Action::Partition(vec![nodes(&side)]));
        let last = OperatorCommand { cut_from: side, ..stage.rough(10_000, Backup { r: None }) };
        stage.add_operator(vec![last]);
    }
    stage.add_faults(80_000);
}

fn lost_members(stage: &mut Stage<'_>) {
    let mut lost = stage.dispensable();
    match stage.rng().below(8) {
        0 => lost.push(stage.servers[0]),
        1 | 2 => lost.truncate(1),
        _ => {}
    }
    let at = stage.rng().in_range(1_500..=6_000);
    if stage.rng().chance(600_000) {
        isolate_before(stage, &lost, at);
    }
    let crash = Action::Crash { who: nodes(&lost), power: true };
    stage.at(at, crash);
    let remove = |servers: &[NodeId], accept_loss| Remove { servers: servers.into(), accept_loss };
    let first = stage.rough(0, remove(&lost[..1], false));
    let mut commands = vec![OperatorCommand { after: SimDuration::millis(at + 10), ..first }];
    commands.push(stage.rough(200, remove(&lost, false)));
    if stage.rng().chance(600_000) {
        commands.push(stage.rough(200, remove(&lost, true)));
    }
    commands.push(stage.rough(500, Backup { r: None }));
    stage.add_operator(commands);
    if stage.rng().chance(300_000) {
        let replacement = stage.replace(stage.servers[1]);
        let other = stage.rough(10_000, replacement);
        stage.add_operator(vec![other]);
    }
    stage.add_faults(60_000);
}

/// Two servers alone have a write. Both are given up: together, or one before the other has passed
/// the write on.
fn second_loss(stage: &mut Stage<'_>) {
    need_two_copies(stage);
    let (key, [one, other]) = choose_holders(stage);
    let at = stage.rng().in_range(2_000..=5_000);
    let put = Op::Kv { after: SimDuration::ZERO, op: KvOp::Put { key, value: "v".into() } };
    let talks_to = Selector::Server(one);
    let from = SimDuration::millis(at - 480);
    stage.plan.clients.push(Client { talks_to, from, ops: vec![put] });
    stage.at(300, withhold_objects(&[one, other]));
    stage.at(at, Action::Crash { who: Selector::Server(other), power: true });
    isolate_before(stage, &[one, other], at);
    let remove = |servers: &[NodeId]| Remove { servers: servers.into(), accept_loss: false };
    let runs = match stage.rng().below(6) {
        0..3 => vec![remove(&[one, other])],
        3 | 4 => vec![remove(&[other]), remove(&[one])],
        _ => vec![stage.replace(other), stage.replace(one)],
    };
    let timed = |(run, after): (RingProcedure, u64)| {
        let is_removed = matches!(&run, Remove { servers, .. } if servers.contains(&one));
        OperatorCommand {
            cut_from: Vec::from_iter(is_removed.then_some(one)),
            timeout: SimDuration::secs(2),
            ..command(after, run)
        }
    };
    stage.add_operator(runs.into_iter().zip([at + 10, 50]).map(timed).collect());
    stage.add_faults(30_000);
}

/// A key, and two servers that can be a quorum for it: two homes, or two servers of one zone. The
/// ring grows until N members remain without them.
fn choose_holders(stage: &mut Stage<'_>) -> (String, [NodeId; 2]) {
    let key = format!("held{}", stage.rng().below(100));
    let is_sloppy = stage.rng().chance(400_000);
    let plan = &mut *stage.plan;
    let n = 3;
    let knobs = &mut plan.knobs.ring;
    (knobs.n, knobs.zones, knobs.quorums) =
        (n, n, RingQuorums { r: n - 1, w: 2, sloppy: is_sloppy });
    plan.servers = plan.servers.max(n + 2 + knobs.spares);
    let members = plan.servers - knobs.spares;
    plan.sampled.push(format!("instead: {members} members, {n} zones, N = {n}, {}", knobs.quorums));
    let ring = stage.builder.ring.as_ref().expect("the system is a ring");
    let homes = ring.preference_list(knobs, plan.servers, key.as_bytes());
    (key, if is_sloppy { [NodeId(1), NodeId(1 + n)] } else { [homes[0], homes[1]] })
}

/// These servers take part in writes, but no background work brings their objects to others.
fn withhold_objects(servers: &[NodeId]) -> Action {
    sent(nodes(servers), Selector::All).of([ReadRepair, Handoff, AntiEntropy]).lose("withheld")
}

/// Few keys fit into a handoff, and nothing else brings a key to its new home. Each read asks only
/// one home, so it shows if that one lacks the key.
fn slow_move(stage: &mut Stage<'_>) {
    let window = stage.rng().in_range(160..=600);
    let at = stage.rng().in_range(2_000..=3_000);
    stage.plan.set(settings::RING_HANDOFF_BYTES.name, window);
    let knobs = &mut stage.plan.knobs.ring;
    knobs.quorums = RingQuorums { r: 1, w: knobs.n, sloppy: false };
    stage.plan.sampled.push(format!("instead: {}", knobs.quorums));
    let spare = stage.spare();
    let leaving = stage.dispensable()[0];
    let late = stage.servers[0];
    let get = |nth| KvOp::Get { key: format!("once{}", nth % 24) };
    let ops = (0..72).map(|nth| Op::Kv { after: SimDuration::millis(60), op: get(nth) }).collect();
    let from = SimDuration::millis(at + 4_500);
    stage.plan.clients.push(Client { talks_to: Selector::Server(spare), from, ops });
    let join = |virtual_nodes| Join { server: spare, virtual_nodes };
    let kind = stage.rng().below(5);
    let span = stage.rng().in_range(2_500..=4_500);
    let one = Selector::Server(late);
    let others = Selector::Server(late).not();
    let repairs = sent(Selector::All, Selector::All).of([ReadRepair, AntiEntropy]);
    stage.at(at, repairs.lose("no repairs"));
    let runs = if kind < 2 {
        // The new home is away so long that it counts as dead.
        stage.at(at, sent(Selector::All, Selector::All).of([Handoff]).lose("held"));
        stage.at(at + 900, Action::DisconnectFromServers(Selector::Server(spare)));
        stage.at(at + 900, Action::RemoveRule("held".into()));
        stage.at(at + 900 + span, Action::Heal);
        vec![join(16)]
    } else {
        // All members but one have sent their keys when the move changes. Then they are slow.
        stage.at(at, sent(one, Selector::All).of([Handoff]).lose("held"));
        stage.at(at + 2_000, sent(others, Selector::All).of([Handoff]).lose("slow"));
        stage.at(at + 2_500, Action::RemoveRule("held".into()));
        stage.at(at + 2_500 + span, Action::RemoveRule("slow".into()));
        let removal = Remove { servers: vec![leaving], accept_loss: true };
        vec![join(2), if kind == 2 { removal } else { join(32) }]
    };
    for (run, millis) in runs.into_iter().zip([at, at + 2_100]) {
        let cut_from = Vec::from_iter(matches!(run, Remove { .. }).then_some(leaving));
        let timeout = SimDuration::secs(9);
        stage.add_operator(vec![OperatorCommand { cut_from, timeout, ..command(millis, run) }]);
    }
}

/// The member has done its part, so the move ends without it. It does not learn that for long.
fn silent_at_the_end(stage: &mut Stage<'_>) {
    let at = stage.rng().in_range(2_000..=3_000);
    let silent = stage.servers[0];
    let slow = stage.servers[1];
    let (run, sender) = match stage.rng().chance(500_000) {
        true => (Join { server: stage.spare(), virtual_nodes: 16 }, slow),
        false => (Leave { server: stage.dispensable()[0] }, stage.dispensable()[0]),
    };
    let who = Selector::Server(silent);
    let span = stage.rng().in_range(3_000..=6_000);
    stage.at(at, sent(Selector::Server(sender), Selector::All).of([Handoff]).lose("held"));
    stage.at(at + 2_500, Action::Pause(who.clone()));
    stage.at(at + 2_500, Action::RemoveRule("held".into()));
    stage.at(at + 2_500 + span, Action::Resume(who));
    stage
        .add_operator(vec![OperatorCommand { timeout: SimDuration::secs(11), ..command(at, run) }]);
    stage.add_faults(30_000);
}

fn replacements(stage: &mut Stage<'_>) {
    let one = stage.servers[0];
    let other = stage.servers[1];
    if stage.rng().chance(700_000) {
        need_two_copies(stage);
    }
    if stage.rng().chance(500_000) {
        stale_replicas(stage.builder, stage.plan, DURATION);
    }
    let at = stage.rng().in_range(1_000..=2_400);
    let kind = stage.rng().below(5);
    if kind < 2 {
        isolate_before(stage, &[one, other], at);
    }
    let who = Selector::Server(other);
    if kind < 3 {
        let crashed = if kind < 2 { nodes(&[one, other]) } else { who.clone() };
        stage.at(at, Action::Crash { who: crashed, power: true });
        stage.at(at, Action::Wipe { who: who.clone(), safely: false });
    }
    if kind == 1 {
        // It looks healthy, but lacks what it has shared with the stopped server.
        stage.at(at + 50, Action::Restart(who));
    }
    // This one can know that it must fail, so it must stop nothing.
    let unmovable_files = Some(MoveFailure::Foreseeable);
    let hopeless = Replace { server: one, accept_loss: true, unmovable_files };
    let mut commands = vec![command(400, hopeless)];
    for (pause, server) in [(4_600, one), (20, other), (20, stage.servers[2]), (20, one)] {
        let replacement = stage.replace(server);
        commands.push(stage.rough(pause, replacement));
    }
    stage.add_operator(commands);
    if stage.rng().chance(300_000) {
        let commands = vec![any_command(stage), any_command(stage)];
        stage.add_operator(commands);
    }
    stage.add_faults(60_000);
}

/// Each operator finds all servers up. Between them, they may empty every copy of a key.
fn replacements_at_once(stage: &mut Stage<'_>) {
    need_two_copies(stage);
    let at = stage.rng().in_range(2_000..=8_000);
    let n = stage.plan.knobs.ring.n as usize;
    let count = if stage.rng().chance(600_000) { stage.servers.len() } else { n };
    let spread = *stage.rng().pick(&[0, 0, 5, 40, 600]);
    let chosen = stage.servers[..count].to_vec();
    for server in chosen {
        let run = Replace { server, accept_loss: false, unmovable_files: None };
        let after = SimDuration::millis(at + stage.rng().in_range(0..=spread));
        let command = OperatorCommand { after, retries: 1, ..stage.plain(0, run) };
        stage.add_operator(vec![command]);
    }
    stage.add_faults(40_000);
}

/// Each key has its other homes in the other zones, so they alone satisfy a scan. Backups follow
/// each other closely when the hints return.
fn isolated_zone(stage: &mut Stage<'_>) {
    let knobs = &mut stage.plan.knobs.ring;
    (knobs.zones, knobs.quorums) = (knobs.n, RingQuorums { r: knobs.n - 1, w: 2, sloppy: true });
    stage.plan.sampled.push(format!("instead: {} zones, {}", knobs.zones, knobs.quorums));
    let in_zone = |server: &NodeId| knobs.zone_of(*server) == knobs.zone_of(NodeId(1));
    let zone = Vec::from_iter(stage.servers.iter().copied().filter(in_zone));
    let from = stage.rng().in_range(200..=2_000);
    let span = stage.rng().in_range(5_000..=8_000);
    stage.at(from, Action::Partition(vec![nodes(&zone)]));
    stage.at(from + span, Action::Heal);
    let timeout = SimDuration::millis(1_500);
    let backup = |after| OperatorCommand { timeout, ..command(after, Backup { r: None }) };
    stage.add_operator(vec![OperatorCommand {
        cut_from: zone.clone(),
        ..backup(from + span - 1_500)
    }]);
    for first in [0, 300, 600].map(|delay| from + span - 600 + delay) {
        stage.add_operator([first, 40, 40, 40].map(backup).into());
    }
    if stage.rng().chance(600_000) {
        // The fallbacks get the request for a page long after the homes have answered it.
        let action = sent(Selector::All, nodes(&zone))
            .of([MessageClass::ClientRequest])
            .delay("slow requests", DurationRange::millis(700, 1_000));
        stage.at(from + span - 1_000, action);
    }
    stage.add_faults(60_000);
}

/// Keys are deleted only while the server is away, so no collection marks its old disk as outdated.
fn rejoin(stage: &mut Stage<'_>) {
    let server = stage.servers[0];
    let is_kept = stage.plan.clients.len() - 1;
    for client in &mut stage.plan.clients[..is_kept] {
        client.ops.retain(|op| !matches!(op, Op::Kv { op: KvOp::Delete { .. }, .. }));
    }
    let who = || Selector::Server(server);
    let back = stage.rng().in_range(7_400..=11_400);
    stage.at(1_400, Action::TakeImage { who: who(), name: "member".into() });
    stage.at(back, Action::Crash { who: who(), power: true });
    stage.at(back, Action::RollBack { who: who(), to: "member".into(), safely: false });
    stage.at(back + 100, Action::Restart(who()));
    let leave = Leave { server };
    let join = Join { server, virtual_nodes: 16 };
    for (millis, run) in [(1_500, leave), (7_000, join)] {
        let command = OperatorCommand { after: SimDuration::millis(millis), ..stage.rough(0, run) };
        stage.add_operator(vec![OperatorCommand { retries: 1, ..command }]);
    }
    stage.add_faults(40_000);
}

fn disaster(stage: &mut Stage<'_>) {
    let at = stage.rng().in_range(7_000..=13_000);
    stage.at(at, Action::Crash { who: Selector::All, power: true });
    stage.at(at, Action::Wipe { who: Selector::All, safely: false });
    stage.at(at + 100, Action::Restart(Selector::All));
    let backups =
        vec![stage.rough(3_000, Backup { r: None }), stage.rough(5_000, Backup { r: None })];
    stage.add_operator(backups);
    let first = stage.rough(0, Restore { force: false });
    let first = OperatorCommand { after: SimDuration::millis(at + 150), ..first };
    let rest = [stage.rough(300, Restore { force: true }), stage.rough(300, Backup { r: None })];
    stage.add_operator([first].into_iter().chain(rest).collect());
    if stage.rng().chance(600_000) {
        // The restore has seen that the ring is empty, but its writes find no quorum.
        let rule = "no copies";
        let span = stage.rng().in_range(1_200..=3_000);
        let copies = sent(Selector::All, Selector::All).of([Replicate, Handoff, AntiEntropy]);
        stage.at(at, copies.lose(rule));
        stage.at(at + span, Action::RemoveRule(rule.into()));
    }
    stage.add_faults(120_000);
    // No connection outlasts the old ring. Its messages would make new disks look like old copies.
    stage.plan.net.tails.clear();
    stage.plan.faults.retain(|it| {
        !matches!(&it.action, Action::Rule { name, .. } | Action::RemoveRule(name) if name == "late")
    });
}
