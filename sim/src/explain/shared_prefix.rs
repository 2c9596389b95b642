//! Runs the common past of several forks once, and copies the process for each future.
//!
//! Tasks cannot be cloned, but `fork(2)` copies them with all other memory. A copy has only the
//! thread of the run, and answers with its exit code. If another thread held a lock at that moment,
//! the copy may wait for it. An alarm then ends the copy, and the caller repeats that fork.

#![allow(unsafe_code, reason = "no safe function copies a process")]

use super::ExplainOptions;
use crate::campaign::{HangLimits, watch};
use crate::plan::Plan;
use crate::runner::{RunFork, RunReport};
use crate::system::SystemUnderTest;
use labrpc::sim::Fork;
use sim_runner::run_chosen_fork_here;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

/// An answer is added to this exit code, which differs from those of panics and of the command.
const ANSWERED: i32 = 200;

/// Runs forks that begin at the same event, and that all keep or all redraw the plan. Returns what
/// `judge` says about each, a number below 50. `None`: that fork did not run to its end.
pub fn run(
    system: Arc<dyn SystemUnderTest>,
    plan: Arc<Plan>,
    forks: &[RunFork],
    options: ExplainOptions,
    judge: impl FnOnce(&RunReport) -> u8 + Send + 'static,
) -> Vec<Option<u8>> {
    let (first, futures) = (forks[0], Vec::from_iter(forks.iter().map(|it| it.fork)));
    let (sender, answers) = channel();
    // Nothing watches a copy. One that takes this long may hang, and so may the next ones.
    let hang_after = HangLimits::of(options.hang_after, system.has_short_steps()).step();
    let of_copies = ExplainOptions { hang_after, ..options };
    let choose = Box::new(move || copy_for_each(&futures, of_copies, &sender));
    // The original waits for all its copies in one step.
    let limit = options.hang_after.saturating_mul(forks.len() as u32 + 1);
    _ = watch(HangLimits::of(limit, false), false, move || {
        let mut exit = ExitOfCopy { original: std::process::id(), code: 1 };
        let report = run_chosen_fork_here(&system, plan, first, choose);
        exit.code = ANSWERED + i32::from(judge(&report));
        report
    });
    forks.iter().map(|_| answers.try_recv().ok().flatten()).collect()
}

/// Ends a copy, even after a panic, without the exit handlers of the original.
struct ExitOfCopy {
    original: u32,
    code: i32,
}

impl Drop for ExitOfCopy {
    fn drop(&mut self) {
        if std::process::id() != self.original {
            // SAFETY: the call has no preconditions.
            unsafe { libc::_exit(self.code) }
        }
    }
}

/// Returns in each copy with its fork, and in the original with `None` after all have answered.
fn copy_for_each(
    forks: &[Fork],
    options: ExplainOptions,
    answers: &Sender<Option<u8>>,
) -> Option<Fork> {
    let seconds = u32::try_from(options.hang_after.as_secs().max(1)).unwrap_or(u32::MAX);
    let mut running = VecDeque::new();
    for fork in forks {
        if running.len() >= options.jobs
            && let Some(oldest) = running.pop_front()
        {
            let answer = answer_of(oldest);
            _ = answers.send(answer);
            if answer.is_none() {
                break;
            }
        }
        // SAFETY: the copy only continues the simulation, which shares no mutable state with other
        // threads except the allocator and the standard streams. Locks guard those.
        let copy = unsafe { libc::fork() };
        if copy == 0 {
            // SAFETY: the call has no preconditions.
            unsafe { libc::alarm(seconds) };
            return Some(*fork);
        }
        running.push_back(copy);
    }
    running.into_iter().for_each(|copy| _ = answers.send(answer_of(copy)));
    None
}

/// `copy` is negative if the system could not make it.
fn answer_of(copy: libc::pid_t) -> Option<u8> {
    let mut status = 0;
    // SAFETY: `status` is valid for the write.
    let has_ended = copy > 0 && unsafe { libc::waitpid(copy, &raw mut status, 0) } == copy;
    let code = (has_ended && libc::WIFEXITED(status)).then(|| libc::WEXITSTATUS(status))?;
    u8::try_from(code - ANSWERED).ok()
}
