//! Draws the load and the faults. A server does not say whether it leads, so the seed picks the
//! victims.

use super::operation::{GET, MethodCall, PUT};
use super::workload::{ServerFault, ServerWorkload};
use labrpc::Rng;
use labrpc::settings::{CONNECTION_RESETS, LINUX_TCP};
use labrpc::sim::{
    CrashTiming, DiskConditions, DurationRange, Effect, NetConditions, RunLimits, SimDuration,
    TRUE_RATE,
};
use serde::Deserialize;
use sim_model::plan::{Action, Client, Fault, KvOp, Op, Plan, Selector};
use sim_scenarios::{PlanBuilder, Scenario};

pub const NO_FAULTS: &str = "no-faults";
pub const SWARM: &str = "swarm";
/// The scenarios with one kind of fault. A description names the kinds by the same words.
const SINGLE_FAULTS: [(ServerFault, &str, &str); 8] = [
    (ServerFault::Partitions, "partitions", "Cut links between servers, and restore them."),
    (ServerFault::Lossy, "lossy", "Lose and delay packets, which TCP sends again."),
    (ServerFault::Pauses, "pauses", "Stop a server, and continue it later."),
    (ServerFault::Kills, "kills", "Kill servers, also between two writes, and start them again."),
    (ServerFault::PowerFailures, "power-failures", "The same, but unsynced writes may be lost."),
    (ServerFault::SlowDisks, "slow-disks", "Let the syncs of a server take up to half a second."),
    (ServerFault::Clocks, "clocks", "Let a clock run fast or slow, or jump ahead."),
    (ServerFault::Resets, "resets", "Reset connections while data is in flight."),
];

pub fn scenarios(load: &ServerWorkload, about_swarm: &'static str) -> Vec<Scenario> {
    // The system replaces this plan with that of `draw`.
    let empty = |builder: &mut PlanBuilder| builder.plan(1);
    let chosen = SINGLE_FAULTS.iter().filter(|it| load.faults.contains(&it.0));
    let mut all = vec![Scenario::extended(NO_FAULTS, "Run only the load.", empty)];
    all.extend(chosen.map(|(_, name, about)| Scenario::extended(name, about, empty)));
    all.push(Scenario::swarm(SWARM, about_swarm, empty));
    all
}

pub fn draw(load: &ServerWorkload, scenario: &str, seed: u64) -> Plan {
    let mut plan = Plan::new(scenario, seed, load.nodes);
    let mut rng = Plan::rng(scenario, seed);
    plan.suite.clone_from(&load.name);
    (plan.knobs.noop, plan.final_phase.converge) = (false, false);
    // The last client has a shorter limit for each operation, whose report says more.
    plan.final_phase.within = SimDuration::secs(1_800);
    plan.limits =
        RunLimits { time: SimDuration::secs(3_600), events_per_ms: 100_000, ..plan.limits };
    plan.set(LINUX_TCP.name, 1);
    // With a slower sync, more crashes interrupt one.
    plan.disk.sync = DurationRange::millis(1, *rng.pick(&[2, 5, 10]));
    if !load.strict_disk {
        // Each page is a write of its own, so a longer write can still survive in part.
        (plan.disk.keep, plan.disk.tear) = (500_000, 0);
    }
    let start = load.start.0;
    let duration = load.duration.0;
    let end = (start + duration).as_millis() as u64;
    let start = start.as_millis() as u64;
    plan.clients =
        clients(load, &mut Plan::rng(&format!("load of {scenario}"), seed), scenario == SWARM);
    plan.sleep(SimDuration::millis(end));
    let is_drawn =
        |it: &&(_, &str, _)| it.1 == scenario || (scenario == SWARM && load.faults.contains(&it.0));
    let mut kinds = Vec::from_iter(SINGLE_FAULTS.iter().filter(is_drawn));
    rng.shuffle(&mut kinds);
    kinds.truncate(rng.in_range(1..=3) as usize);
    // Each kind has its own times, so faults of different kinds overlap.
    for (kind, name, _) in &kinds {
        plan.sampled.push(format!("faults: {name}"));
        if *kind == ServerFault::Resets {
            plan.set(CONNECTION_RESETS.name, *rng.pick(&[2_000, 10_000, 50_000]));
            continue;
        }
        let tenth = (end - start) / 10;
        let mut at = start + rng.below(3 * tenth);
        while at < end {
            let length = *rng.pick(&[tenth / 4, tenth, 3 * tenth]);
            let until = end.min(at + rng.in_range(length / 4..=length));
            let (fault, remedy) = fault_and_remedy(*kind, &plan, &mut rng, until - at);
            for (at, action) in [(at, Some(fault)), (until, remedy)] {
                plan.faults
                    .extend(action.map(|action| Fault { at: SimDuration::millis(at), action }));
            }
            at = until + rng.in_range(tenth / 2..=2 * tenth * kinds.len() as u64);
        }
    }
    plan.faults.sort_by_key(|it| it.at.0);
    plan
}

/// Checks a plan from a file. `operations` says where the user names the operations.
pub fn check(load: &ServerWorkload, plan: &Plan, operations: &str) -> Result<(), String> {
    if (plan.groups, plan.servers) != (1, load.nodes) {
        return Err(format!("`{}` has one group of {} servers", load.name, load.nodes));
    }
    for op in plan.service_ops() {
        let KvOp::Custom(op) = op else { continue };
        let MethodCall { call, key, value } =
            MethodCall::deserialize(op).map_err(|why| format!("the operation `{op}`: {why}"))?;
        if !load.operations.contains_key(&call) {
            return Err(format!("`{op}` calls none of {operations}"));
        } else if (key + &value).contains(char::is_control) {
            return Err(format!("`{op}` has a control character"));
        }
    }
    Ok(())
}

/// Whether this is an unchanged plan without faults, in which a system has no excuse to be idle.
pub(crate) fn is_undisturbed(load: &ServerWorkload, plan: &Plan) -> bool {
    let drawn = draw(load, NO_FAULTS, plan.seed);
    (&plan.clients, &plan.script, &plan.faults) == (&drawn.clients, &drawn.script, &drawn.faults)
        && !plan.settings().contains_key(CONNECTION_RESETS.name)
}

/// A swarm leaves some operations out and favours others, since some bugs need long series of few.
fn clients(load: &ServerWorkload, rng: &mut Rng, is_swarm: bool) -> Vec<Client> {
    let mut names = Vec::new();
    for (name, weight) in &load.operations {
        let factor = if is_swarm { *rng.pick(&[0, 1, 1, 4]) } else { 1 };
        let is_needed = [GET, PUT].contains(&&**name) || !load.operations.contains_key(PUT);
        names.extend(vec![name; *weight as usize * factor.max(usize::from(is_needed))]);
    }
    let keys = if is_swarm { rng.in_range(1..=load.keys.into()) } else { load.keys.into() };
    let pause = 1_000_000 * u64::from(load.clients) / u64::from(load.rate);
    let count = (load.duration.0.as_micros() as u64).div_ceil(pause);
    let mut values = 1..;
    Vec::from_iter((0..load.clients).map(|nth| {
        let ops = (0..count).zip(&mut values).map(|(_, value)| {
            let op = MethodCall::new(rng.pick(&names).as_str(), rng.below(keys), value);
            // Half of the operations follow the previous one at once.
            let after = SimDuration::micros(rng.below(2) * rng.below(4 * pause));
            Op::Kv { after, op: KvOp::Custom(serde_json::json!(op)) }
        });
        Client { talks_to: Selector::s(nth % load.nodes + 1), from: load.start, ops: ops.collect() }
    }))
}

/// The remedy is due after `millis`.
fn fault_and_remedy(
    kind: ServerFault,
    plan: &Plan,
    rng: &mut Rng,
    millis: u64,
) -> (Action, Option<Action>) {
    let mut servers = Vec::from_iter((1..=plan.servers).map(Selector::s));
    rng.shuffle(&mut servers);
    let who = servers[0].clone();
    let other = servers[servers.len() - 1].clone();
    let (fault, remedy) = match kind {
        ServerFault::Partitions if plan.servers > 1 && rng.below(4) == 0 => {
            (Action::Cut { from: who, to: other }, Action::Heal)
        }
        ServerFault::Partitions => {
            let more = rng.below((plan.servers / 2).max(1).into()) as usize;
            let part = servers.into_iter().skip(1).take(more).fold(who, Selector::or);
            (Action::Partition(vec![part]), Action::Heal)
        }
        ServerFault::Lossy => {
            let delay = DurationRange::millis(1, 25);
            let drop = *rng.pick(&[10_000, 50_000, 200_000]);
            (
                Action::Net(NetConditions { delay, drop, ..plan.net.clone() }),
                Action::Net(plan.net.clone()),
            )
        }
        ServerFault::Pauses => (Action::Pause(who.clone()), Action::Resume(who)),
        ServerFault::Kills => return crash(who, false, rng, millis),
        ServerFault::PowerFailures => return crash(who, true, rng, millis),
        ServerFault::SlowDisks => {
            let sync = DurationRange::millis(10, *rng.pick(&[100, 500]));
            let disk = |conditions| Action::Disk { who: who.clone(), conditions };
            (disk(DiskConditions { sync, ..plan.disk.clone() }), disk(plan.disk.clone()))
        }
        ServerFault::Clocks if rng.below(2) == 0 => {
            return (Action::ClockJump { who, by: SimDuration::millis(millis) }, None);
        }
        ServerFault::Clocks => {
            let rate = |ppm| Action::ClockRate { who: who.clone(), ppm };
            (rate(*rng.pick(&[TRUE_RATE / 2, 2 * TRUE_RATE])), rate(TRUE_RATE))
        }
        ServerFault::Resets => unreachable!("resets are a setting of the whole run"),
    };
    (fault, Some(remedy))
}

fn crash(who: Selector, power: bool, rng: &mut Rng, millis: u64) -> (Action, Option<Action>) {
    // The other servers can make up for what a minority loses.
    let who = if rng.below(3) == 0 { Selector::All } else { who };
    if rng.below(2) == 0 {
        return (Action::Crash { who: who.clone(), power }, Some(Action::Restart(who)));
    }
    let effect = *rng.pick(&[Effect::Write, Effect::Sync, Effect::Send]);
    let nth = rng.in_range(1..=8) as u32;
    let edge = *rng.pick(&[CrashTiming::Before, CrashTiming::After]);
    let back_after = Some(SimDuration::millis(millis));
    (Action::CrashAt { who, effect, on: String::new(), nth, edge, power, back_after }, None)
}
