//! What the stories about operators share, on a ring and on a sharded cluster.

use crate::kv::{add_client, get, put};
use crate::nemesis::NemesisSteps;
use labrpc::sim::SimDuration;
use labrpc::{NodeId, Rng};
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::plan::{Action, KvOp, Op, Plan};
use sim_model::{Operator, OperatorCommand, Procedure};

/// What a story is about, and the function that adds it to a plan.
pub(crate) type OperatorStory = (&'static str, fn(&mut Stage<'_>));

/// What a story adds its operators and faults to. Times are in milliseconds.
pub(crate) struct Stage<'a> {
    pub builder: &'a mut PlanBuilder,
    pub plan: &'a mut Plan,
    /// The first members of a ring, in a random order.
    pub servers: Vec<NodeId>,
}

/// One undisturbed attempt, after this many milliseconds.
pub(crate) fn command(after: u64, run: impl Into<Procedure>) -> OperatorCommand {
    OperatorCommand::new(SimDuration::millis(after), run.into())
}

/// A client writes keys once, the `early` ones quickly. From a time on, another reads and deletes
/// the first, one every `pause`. No later write hides that such a key is lost, or has returned.
pub(crate) fn add_lasting_keys(plan: &mut Plan, early: u64, from: SimDuration, pause: u64) {
    let op = |millis, op| Op::Kv { after: SimDuration::millis(millis), op };
    let key = |nth| format!("once{nth}");
    let write = |nth| op(if nth < early { 40 } else { 275 }, put(&key(nth), "v"));
    let delete = |nth| [op(pause, get(&key(nth))), op(0, KvOp::Delete { key: key(nth) })];
    add_client(plan, SimDuration::ZERO, (0..50 + early / 2).map(write).collect());
    add_client(plan, from, (0..9).flat_map(delete).collect());
}

impl Stage<'_> {
    pub(crate) fn rng(&mut self) -> &mut Rng {
        &mut self.builder.rng
    }

    pub(crate) fn at(&mut self, millis: u64, action: Action) {
        self.plan.at(SimDuration::millis(millis), action);
    }

    pub(crate) fn add_operator(&mut self, commands: Vec<OperatorCommand>) {
        self.plan.operators.push(Operator { commands });
    }

    /// One undisturbed attempt, after a pause of up to this length.
    pub(crate) fn plain(&mut self, pause: u64, run: impl Into<Procedure>) -> OperatorCommand {
        if self.builder.ring.is_some() {
            return command(self.rng().in_range(pause / 2..=pause), run);
        }
        let after = self.rng().in_range(0..=pause);
        OperatorCommand { timeout: SimDuration::secs(3), ..command(after, run) }
    }

    /// A command that may time out, be interrupted and be repeated. It may also miss a server of a
    /// sharded cluster.
    pub(crate) fn rough(&mut self, pause: u64, run: impl Into<Procedure>) -> OperatorCommand {
        let mut command = self.plain(pause, run);
        let rng = &mut self.builder.rng;
        let interruption = SimDuration::millis(size_between(rng, 2, 2_000));
        command.timeout = SimDuration::millis(*rng.pick(&[300, 2_000, 4_000, 4_000]));
        command.interrupt_after = rng.chance(300_000).then_some(interruption);
        command.retries = *rng.pick(&[0, 1, 1]);
        if self.plan.groups > 1 && rng.chance(200_000) {
            command.cut_from.push(*rng.pick(&self.plan.all_servers()));
        }
        command
    }
}
