//! Tells the plans in which a library may rely on time from those in which it may not.

use sim_model::plan::{Action, Plan, Step};

/// Whether no clock drifts or jumps, and no server pauses. Most libraries promise reads under a
/// lease only then.
pub fn has_exact_clocks(plan: &Plan) -> bool {
    let timed = plan.faults.iter().map(|it| &it.action);
    let triggered = plan.triggers.iter().flat_map(|it| &it.then).map(|it| &it.action);
    let is_disturbed = timed.chain(triggered).any(disturbs_time) || has_disturbance(&plan.script);
    !is_disturbed && plan.clocks.is_empty()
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
