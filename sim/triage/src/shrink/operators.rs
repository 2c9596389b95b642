//! Removes and simplifies the commands of operators.

use super::search::Edit;
use labrpc::sim::SimDuration;
use sim_model::OperatorCommand;
use sim_model::plan::Plan;
use std::ops::Range;

pub(super) fn commands(plan: &Plan) -> impl Iterator<Item = &OperatorCommand> {
    plan.operators.iter().flat_map(|operator| &operator.commands)
}

/// Removes a range of all commands. The next command of an operator inherits their pauses.
pub(super) fn remove(plan: &mut Plan, part: &Range<usize>) {
    let mut numbers = 0..;
    for operator in &mut plan.operators {
        let mut pause = SimDuration::ZERO;
        operator.commands.retain_mut(|command| {
            command.after.0 += std::mem::take(&mut pause).0;
            let is_removed = numbers.next().is_some_and(|nth| part.contains(&nth));
            if is_removed {
                pause = command.after;
            }
            !is_removed
        });
    }
    plan.operators.retain(|operator| !operator.commands.is_empty());
}

/// Edits that each take one disturbance from one command, or shorten its pause.
pub(super) fn simplifications(plan: &Plan) -> Vec<Edit> {
    let changes: [fn(&mut OperatorCommand); 5] = [
        |command| command.interrupt_after = None,
        |command| command.retries = 0,
        |command| command.cut_from.clear(),
        |command| command.after = SimDuration::ZERO,
        |command| command.after = SimDuration::millis(command.after.0.as_millis() as u64 / 2),
    ];
    let edit = |nth: usize, change: fn(&mut OperatorCommand)| -> Edit {
        Box::new(move |plan| {
            let mut all = plan.operators.iter_mut().flat_map(|operator| &mut operator.commands);
            all.nth(nth).into_iter().for_each(change);
        })
    };
    (0..commands(plan).count()).flat_map(|nth| changes.map(|change| edit(nth, change))).collect()
}
