//! Keeps reads under a lease out of the plans for which the library does not promise them.

use crate::settings::LEASE_READS;
use sim::plan::{Action, Plan, Step};

/// `ReadOnlyOption::LeaseBased` needs check quorum, and clocks that neither drift nor pause.
pub(crate) fn restrict(plan: &mut Plan) {
    let timed = plan.faults.iter().map(|it| &it.action);
    let triggered = plan.triggers.iter().flat_map(|it| &it.then).map(|it| &it.action);
    let is_disturbed = timed.chain(triggered).any(disturbs_time) || has_disturbance(&plan.script);
    if is_disturbed || !plan.clocks.is_empty() || !plan.knobs.check_quorum {
        plan.unset(LEASE_READS.name);
    }
}

fn has_disturbance(script: &[Step]) -> bool {
    script.iter().any(|step| match step {
        Step::Do(action) => disturbs_time(action),
        Step::Repeat { steps, .. } => has_disturbance(steps),
        _ => false,
    })
}

fn disturbs_time(action: &Action) -> bool {
    match action {
        Action::ClockRate { ppm, .. } => *ppm != 1_000_000,
        Action::ClockJump { .. } | Action::Pause(_) => true,
        _ => false,
    }
}
