//! Draws how much unsynced data survives the power failures of a run.
//!
//! Linux can hold a dirty page for half a minute, so a real power failure often loses everything
//! since the last sync. If each write had the same fair chance in every run, a long series of
//! writes would almost never be lost as a whole.

use crate::kit::builder::PlanBuilder;
use crate::plan::{Action, Plan, Step};

/// The word for reports, and the shares of unsynced writes that are kept and torn, in ppm.
type Survival = (&'static str, u32, u32);

const NOTHING: Survival = ("none", 0, 0);
/// There is no entry that keeps everything, because killing a process already does that.
const SOMETHING: [Survival; 3] =
    [("few", 100_000, 300_000), ("some", 500_000, 300_000), ("most", 800_000, 100_000)];
/// The share of runs in which nothing survives, in ppm.
const NOTHING_SURVIVES: u32 = 400_000;

/// Replaces the `keep` and `tear` of the disks of a plan.
pub(crate) fn draw(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("power failures");
    let (amount, keep, tear) =
        if rng.chance(NOTHING_SURVIVES) { NOTHING } else { *rng.pick(&SOMETHING) };
    // A disk that writes whole pages must not begin to tear them.
    let tear = if plan.disk.tear == 0 { 0 } else { tear };
    let inherited = (plan.disk.keep, plan.disk.tear);
    plan.disk.keep = keep;
    plan.disk.tear = tear;
    let mut loses_power = false;
    for action in actions(plan) {
        match action {
            // A fault such as a slow disk replaces all conditions, and would undo the draw.
            Action::Disk { conditions, .. } if (conditions.keep, conditions.tear) == inherited => {
                conditions.keep = keep;
                conditions.tear = tear;
            }
            Action::Crash { power, .. } | Action::CrashAt { power, .. } => loses_power |= *power,
            _ => {}
        }
    }
    if loses_power {
        plan.sampled.push(format!("unsynced writes that survive a power failure: {amount}"));
    }
}

fn actions(plan: &mut Plan) -> Vec<&mut Action> {
    let mut actions = Vec::from_iter(plan.faults.iter_mut().map(|fault| &mut fault.action));
    for trigger in &mut plan.triggers {
        actions.extend(trigger.then.iter_mut().map(|delayed| &mut delayed.action));
    }
    let mut unvisited = Vec::from_iter(plan.script.iter_mut());
    while let Some(step) = unvisited.pop() {
        match step {
            Step::Do(action) => actions.push(action),
            Step::Repeat { steps, .. } => unvisited.extend(steps.iter_mut()),
            _ => {}
        }
    }
    actions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kit::{Scenario, Suite};
    use crate::plan::{Fault, Selector};
    use crate::system::System;
    use crate::system::SystemOptions;
    use crate::system::black_box::{BlackBox, BlackBoxRun, Referee};
    use labrpc::settings::FileSystem;
    use labrpc::sim::SimDuration;
    use std::sync::Arc;

    /// Replaces each plan and never tears a write, as a Go server does.
    struct PagedStore(Option<FileSystem>);

    impl BlackBox for PagedStore {
        fn name(&self) -> &'static str {
            "store"
        }

        fn options(&self) -> SystemOptions {
            SystemOptions { file_system: self.0, ..SystemOptions::default() }
        }

        fn check_plan(&self, _: &Plan) -> Result<(), String> {
            Ok(())
        }

        fn adapt_plan(&self, plan: &mut Plan) {
            *plan = Plan::new("power", plan.seed, 1);
            plan.disk.keep = 500_000;
            plan.disk.tear = 0;
            let action = Action::Disk { who: Selector::All, conditions: plan.disk.clone() };
            plan.faults.push(Fault { at: SimDuration::secs(1), action });
        }

        fn begin(&self, _: Arc<Plan>, _: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
            unreachable!("the tests only draw plans")
        }
    }

    fn plans(file_system: Option<FileSystem>) -> Vec<Plan> {
        let scenario = Scenario::extended("power", "", |builder| builder.plan(1));
        let system = System::BlackBox(Arc::new(PagedStore(file_system)));
        let suite = Suite::of(system, std::iter::once(&scenario));
        (0..200).map(|seed| suite.plan(&scenario, seed, None)).collect()
    }

    #[test]
    fn many_runs_lose_all_unsynced_data() {
        let plans = plans(Some(FileSystem::Ext4));
        let count = plans.iter().filter(|plan| plan.disk.keep == 0).count();
        assert!((50..110).contains(&count), "{count} of 200 runs keep nothing");
    }

    #[test]
    fn the_draw_holds_for_the_whole_run_and_adds_no_torn_writes() {
        for model in [FileSystem::Ext4, FileSystem::Posix] {
            for plan in plans(Some(model)) {
                assert_eq!(plan.disk.tear, 0);
                let same = Action::Disk { who: Selector::All, conditions: plan.disk.clone() };
                assert_eq!(plan.faults[0].action, same);
            }
        }
    }

    #[test]
    fn a_system_without_a_file_system_keeps_its_plans() {
        for plan in plans(None) {
            assert_eq!(plan.disk.keep, 500_000);
        }
    }
}
