//! The form of a plan, for processes and modules alike.
//!
//! The first step hands the [`RunRules`] to client 1, which waits until the cluster serves. The
//! load and the faults begin after that, except for crashes in the first start.

mod faults;
mod load;
pub mod options;
mod scenarios;
#[cfg(test)]
mod tests;

pub use scenarios::{NemesisKind, NodeScenario};

use crate::plans::options::MAX_NODES;
use crate::topology::BroadcastTopology;
use crate::wire::FirstNode;
use crate::workload::{Workload, WorkloadOp};
use labrpc::Rng;
use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sim::ConsistencyModel;
use sim::plan::{Action, Condition, KvOp, OnTimeout, Op, Plan, RuleAction, Selector, Step};
use sim::scenario::dsl::idle_client;
use std::time::Duration;

/// The longest load, and the longest `--wait`.
const LONGEST: SimDuration = SimDuration::secs(600);
pub const ONLY_PARTITIONS: &str =
    "--availability allows only partitions, because other faults keep requests from any program";

/// The options that act during a run. A plan has them, so that it replays without them.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunRules {
    /// A program may be correct for only one size, so the shrinker must keep it.
    pub servers: u32,
    pub first_node: FirstNode,
    pub wait: SimDuration,
    /// To and from a service. Between servers, a rule of the script adds the same.
    pub latency: DurationRange,
    /// Whether `latency` is only the mean. No rule can draw such delays, so each sender does.
    pub is_exponential: bool,
    pub topology: BroadcastTopology,
    pub consistency_model: ConsistencyModel,
    pub availability_ppm: u32,
    pub min_successes: u64,
    /// Counts of successes are judged only for the load and the faults that were drawn. With fewer
    /// operations, or a partition that never heals, a correct program would miss them too.
    pub fingerprint: u64,
}

/// An operation of the load.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedOp {
    /// The earliest start, from the end of the warm-up. A pause would add the latencies of the
    /// earlier operations, and so lower the rate.
    pub at: SimDuration,
    pub op: WorkloadOp,
}

impl RunRules {
    pub fn of(plan: &Plan) -> Result<RunRules, String> {
        let Some(Step::Do(Action::Invoke { op: KvOp::Custom(rules), .. })) = plan.script.first()
        else {
            return Err("the script must begin with the warm-up (see `plan`)".into());
        };
        RunRules::deserialize(rules).map_err(|why| format!("script[0]: {why}"))
    }

    pub fn draw_latency(&self, rng: &mut Rng) -> Duration {
        let latency = rng.duration_between(self.latency.min.0, self.latency.max.0);
        if !self.is_exponential {
            return latency;
        }
        // A logarithm could differ between machines. On average, this takes 12 steps and a half.
        let step = latency * 2 / 25;
        let steps = (0..200).take_while(|_| rng.below(13) > 0).count() as u32;
        steps * step + rng.duration_between(Duration::ZERO, step)
    }

    fn warm_up(&self) -> [Step; 2] {
        let wait = Step::Await {
            condition: Condition::Completed { client: 1, count: 1 },
            // The client and the relays have limits of their own, with messages that explain more.
            within: SimDuration(2 * self.wait.0 + Duration::from_secs(120)),
            on_timeout: OnTimeout::Violation,
        };
        [Step::Do(Action::Invoke { client: 1, op: KvOp::Custom(json!(self)) }), wait]
    }
}

/// A hash of the load and the faults, small enough for any reader of JSON.
pub fn fingerprint(plan: &Plan) -> u64 {
    let mut script = plan.script[2..].to_vec();
    script.extend(plan.faults.iter().map(|fault| Step::Do(fault.action.clone())));
    for step in &mut script {
        // The suite draws these two after the fingerprint is taken.
        if let Step::Do(Action::Disk { conditions, .. }) = step {
            conditions.keep = 0;
            conditions.tear = 0;
        }
    }
    let text = serde_json::to_string(&(&plan.clients, &script));
    Plan::rng(&text.expect("a plan serializes to JSON"), 0).below(1 << 53)
}

fn actions(plan: &Plan) -> impl Iterator<Item = &Action> {
    let steps = plan.script.iter().skip(2);
    let scripted = steps.filter_map(|it| if let Step::Do(it) = it { Some(it) } else { None });
    plan.faults.iter().map(|fault| &fault.action).chain(scripted)
}

fn networks(plan: &Plan) -> impl Iterator<Item = &NetConditions> {
    let later =
        actions(plan).filter_map(|it| if let Action::Net(it) = it { Some(it) } else { None });
    later.chain([&plan.net])
}

/// Whether a request may get no reply from any program.
pub fn loses_requests(plan: &Plan) -> bool {
    use Action::*;
    networks(plan).any(|net| net.drop > 0)
        || actions(plan).any(|it| {
            matches!(it, Pause(_) | Crash { .. } | CrashAt { .. } | Disk { .. } | StallDisk { .. })
        })
}

pub fn has_faults(plan: &Plan) -> bool {
    use Action::*;
    loses_requests(plan)
        || actions(plan)
            .any(|it| matches!(it, Partition(_) | Cut { .. } | DisconnectFromServers(_)))
        || actions(plan).any(|it| matches!(it, ClockJump { .. } | ClockRate { .. }))
}

/// Refuses a plan that the clients cannot execute, or whose verdict would be false.
pub fn check(workload: Workload, plan: &Plan) -> Result<(), String> {
    let rules = RunRules::of(plan)?;
    let require = |holds: bool, rule: &str| if holds { Ok(()) } else { Err(rule.to_owned()) };
    let in_range = (SimDuration::secs(1)..=LONGEST).contains(&rules.wait)
        && (rules.latency.min..=SimDuration::secs(10)).contains(&rules.latency.max)
        && rules.availability_ppm <= 1_000_000;
    require(in_range, "script[0]: `wait`, `latency` or `availability_ppm` is out of range")?;
    let has_warm_up = plan.script.starts_with(&rules.warm_up())
        && plan.clients.first() == Some(&idle_client(Selector::All));
    require(has_warm_up, "the first client and the first two steps must be as in `plan`")?;
    let has_size = plan.groups == 1 && plan.voters.is_none() && plan.servers == rules.servers;
    require(has_size, "the plan must have one group, with the `servers` of script[0]")?;
    require(plan.spare_node().0 <= MAX_NODES + 2, "the plan has too many clients")?;
    require(plan.final_phase.serve, "`final_phase.serve` must be true, because it has the checks")?;
    let is_in_first_start = plan.faults.iter().all(|fault| {
        fault.at == SimDuration::ZERO
            && matches!(fault.action, Action::CrashAt { back_after: Some(_), .. })
    });
    require(
        is_in_first_start && plan.triggers.is_empty(),
        "`faults` and `triggers` must be empty, except as in `first-start`; put faults into the \
         script",
    )?;
    require(awaits_stalls(plan), "each `stall-disk` must be followed by a `sleep` that covers it")?;
    let is_unique = networks(plan).all(|net| net.duplicate == 0);
    require(is_unique, "`duplicate` must be 0, because a node cannot detect a repeated request")?;
    require(rules.availability_ppm == 0 || !loses_requests(plan), ONLY_PARTITIONS)?;
    if let Some(nth) = (2..plan.script.len()).find(|nth| !is_supported(&plan.script[*nth])) {
        return Err(format!("script[{nth}]: the workloads of Maelstrom do not have this step"));
    }
    let fits = |op: &Op| {
        let Op::Kv { op: KvOp::Custom(op), .. } = op else { return false };
        TimedOp::deserialize(op).is_ok_and(|it| it.at <= LONGEST && workload.allows(&it.op))
    };
    for (nth, client) in plan.clients.iter().enumerate().skip(1) {
        if !matches!(client.talks_to, Selector::Server(_)) {
            return Err(format!("clients[{nth}].talks_to: must be one server"));
        }
        if let Some(op) = client.ops.iter().position(|op| !fits(op)) {
            return Err(format!("clients[{nth}].ops[{op}]: no operation of `{}`", workload.name()));
        }
    }
    Ok(())
}

/// A disk that still hangs at a restart or in the final phase would make any program time out.
fn awaits_stalls(plan: &Plan) -> bool {
    plan.script.iter().enumerate().all(|(nth, step)| {
        let Step::Do(Action::StallDisk { span, .. }) = step else { return true };
        matches!(plan.script.get(nth + 1), Some(Step::Sleep(time)) if time >= span)
    })
}

fn is_supported(step: &Step) -> bool {
    use Action::*;
    match step {
        Step::Do(Cut { .. } | Restore { .. } | Partition(_) | Heal | Net(_))
        | Step::Do(Crash { .. } | Restart(_) | Pause(_) | Resume(_))
        | Step::Do(DisconnectFromServers(_) | CrashAt { .. } | ClockJump { .. })
        | Step::Do(ClockRate { .. } | Disk { .. } | StallDisk { .. })
        | Step::Do(Corrupt { safely: false, .. } | Wipe { safely: false, .. })
        | Step::Sleep(_) => true,
        Step::Do(Rule { classes, action: RuleAction::Delay(_), .. }) => classes.is_empty(),
        _ => false,
    }
}
