//! Divides the time and the memory of a grading among its parts and jobs.

use crate::limits::ChildLimits;
use sim::campaign::parallel_map;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tester::worker::MEMORY_LIMIT;

/// For the grader itself, and for the code of the compiler.
const RESERVED_MIB: u64 = 256;
/// With less, the compiler cannot build a solution.
pub const MIN_MEMORY_MIB: u64 = 512;

/// What the machine can give to a grading.
#[derive(Clone, Copy, Default)]
pub struct GradingBudget {
    /// The real time for one submission.
    pub deadline: Option<Duration>,
    /// The memory of all processes together. At least [`MIN_MEMORY_MIB`].
    pub memory_mib: Option<u64>,
}

impl GradingBudget {
    /// The limits for a submission whose grading begins at this moment.
    pub fn start(&self) -> ChildLimits {
        ChildLimits {
            until: self.deadline.and_then(|time| Instant::now().checked_add(time)),
            // A job's memory does not depend on the number of jobs, because grades must not.
            memory: self.memory_mib.map(|all| (all - RESERVED_MIB).min(MEMORY_LIMIT >> 20) << 20),
        }
    }

    /// As many of the wanted jobs as fit into the memory.
    pub fn jobs(&self, wanted: usize) -> usize {
        let fitting = self.memory_mib.map(|all| (all - RESERVED_MIB) / (MEMORY_LIMIT >> 20));
        fitting.map_or(wanted, |fitting| wanted.min(fitting.max(1) as usize))
    }
}

/// Gives each part turns until `turn` returns that the part is done, or the time is over.
///
/// In a round, each part gets an equal share of the time that is left for it and the parts after
/// it. So a slow part cannot starve the others, and the next round has what the quick ones saved.
/// Without a deadline, there is one round.
pub fn take_turns<P: Send>(
    parts: &mut [P],
    jobs: usize,
    limits: ChildLimits,
    turn: impl Fn(&mut P, ChildLimits) -> Result<bool, String> + Sync,
) -> Result<(), String> {
    let mut waiting = Vec::from_iter(parts.iter_mut().map(Mutex::new));
    while !waiting.is_empty() && !limits.is_out_of_time() {
        let take_turn = |&nth: &usize| {
            let (now, shares) = (Instant::now(), (waiting.len() - nth).div_ceil(jobs.max(1)));
            let until = limits.until.map(|end| now + end.duration_since(now) / shares as u32);
            let mut part = waiting[nth].lock().expect("only this turn has the part");
            turn(&mut part, ChildLimits { until, ..limits })
        };
        let done = parallel_map(&Vec::from_iter(0..waiting.len()), jobs, take_turn, Result::is_err);
        let mut done = done.into_iter().collect::<Result<Vec<_>, _>>()?.into_iter();
        waiting.retain(|_| done.next() == Some(false));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_part_gets_its_share_first_and_then_what_the_others_have_left() {
        const HOUR: f64 = 3_600.0;
        let budget = GradingBudget {
            deadline: Some(Duration::from_secs_f64(12.0 * HOUR)),
            memory_mib: None,
        };
        let turns = Mutex::new(Vec::new());
        let turn = |(name, needed): &mut (char, u32), limits: ChildLimits| {
            let hours = (limits.until.unwrap() - Instant::now()).as_secs_f64() / HOUR;
            turns.lock().unwrap().push(format!("{name}{hours:.0}"));
            *needed -= 1;
            Ok(*needed == 0)
        };
        take_turns(&mut [('a', 2), ('b', 1), ('c', 1)], 1, budget.start(), turn).unwrap();
        assert_eq!(turns.into_inner().unwrap(), ["a4", "b6", "c12", "a12"]);
    }

    #[test]
    fn all_jobs_together_fit_into_the_memory() {
        for (all, jobs, each) in [(768, 1, 512), (3_072, 1, 2_048), (6_144, 2, 2_048)] {
            let budget = GradingBudget { deadline: None, memory_mib: Some(all) };
            assert_eq!((budget.jobs(64), budget.start().memory), (jobs, Some(each << 20)));
        }
    }
}
