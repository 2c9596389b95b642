//! Runs the common past of several forks once, and copies the process for each future.
//!
//! Tasks cannot be cloned, but `fork(2)` copies them with all other memory. A child process has
//! only the calling thread, and would wait forever for a lock that another one held. So only a
//! process with one thread is copied: first the caller, and then that child at the event of the
//! forks.

#![allow(unsafe_code, reason = "no safe function copies a process")]

use super::ExplainOptions;
use crate::campaign::HangLimits;
use crate::plan::Plan;
use crate::runner::{RunFork, RunReport};
use crate::system::System;
use labrpc::sim::Fork;
use sim_runner::run_chosen_fork_here;
use std::collections::VecDeque;
use std::io::{PipeWriter, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// An answer is added to this exit code, which differs from those of panics and of the command.
const ANSWERED: i32 = 200;
/// In the pipe, this byte stands for a copy that has not answered.
const NO_ANSWER: u8 = u8::MAX;

/// Runs forks that begin at the same event, and that all keep or all redraw the plan. Returns what
/// `judge` says about each, a number below 50. `None`: that fork did not run to its end, or this
/// process has several threads.
pub fn run(
    system: &System,
    plan: &Plan,
    forks: &[RunFork],
    options: ExplainOptions,
    judge: impl FnOnce(&RunReport) -> u8 + Send + 'static,
) -> Vec<Option<u8>> {
    let first = forks[0];
    let futures = Vec::from_iter(forks.iter().map(|it| it.fork));
    // Nothing watches a copy. One that takes this long may hang, and so may the next ones.
    let hang_after = HangLimits::of(options.hang_after, system.options().has_short_steps).step();
    let system = system.clone();
    let plan = plan.clone();
    let answers = output_of_child(move |mut pipe| {
        end_after(options.hang_after.saturating_mul(futures.len() as u32 + 1));
        let options = ExplainOptions { hang_after, ..options };
        let choose = Box::new(move || copy_for_each(&futures, options, &mut pipe));
        ANSWERED + i32::from(judge(&run_chosen_fork_here(&system, &plan, first, choose)))
    });
    let answer = |nth| answers.as_ref()?.get(nth).copied().filter(|it| *it != NO_ANSWER);
    (0..forks.len()).map(answer).collect()
}

/// Calls `work` on the only thread of a child process, which then exits with the result. Returns
/// what it has written.
fn output_of_child(work: impl FnOnce(PipeWriter) -> i32 + Send + 'static) -> Option<Vec<u8>> {
    let (mut reader, writer) = has_one_thread().then(std::io::pipe)?.ok()?;
    // SAFETY: no other thread exists that could hold a lock.
    let child = unsafe { libc::fork() };
    if child == 0 {
        continue_on_new_thread(move || work(writer));
    }
    drop(writer);
    let mut output = Vec::new();
    _ = reader.read_to_end(&mut output);
    answer_of(child);
    Some(output)
}

/// The kernel lists a thread for a moment after it was joined, so this function tries again.
fn has_one_thread() -> bool {
    let is_alone = || std::fs::read_dir("/proc/self/task").is_ok_and(|all| all.count() == 1);
    is_alone() || {
        std::thread::sleep(Duration::from_millis(20));
        is_alone()
    }
}

/// Ends the only thread of the process. A simulation needs one that has run nothing else.
fn continue_on_new_thread(work: impl FnOnce() -> i32 + Send + 'static) -> ! {
    let is_alone = Arc::new(AtomicBool::new(false));
    let may_begin = is_alone.clone();
    let thread = std::thread::Builder::new().spawn(move || {
        while !may_begin.load(Ordering::SeqCst) {
            std::thread::yield_now();
        }
        exit(std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).unwrap_or(1))
    });
    if thread.is_ok() {
        is_alone.store(true, Ordering::SeqCst);
        #[cfg(target_os = "linux")]
        // SAFETY: this thread holds no lock, and nothing refers to its stack.
        unsafe {
            libc::syscall(libc::SYS_exit, 0)
        };
    }
    exit(1)
}

/// Ends a child process without the exit handlers of its parent.
fn exit(code: i32) -> ! {
    // SAFETY: the call has no preconditions.
    unsafe { libc::_exit(code) }
}

fn end_after(limit: Duration) {
    // SAFETY: the call has no preconditions.
    unsafe { libc::alarm(u32::try_from(limit.as_secs().max(1)).unwrap_or(u32::MAX)) };
}

/// Returns in each copy with its fork. The original exits after all have answered.
fn copy_for_each(forks: &[Fork], options: ExplainOptions, pipe: &mut PipeWriter) -> Option<Fork> {
    let mut pass_on = |copy| {
        let answer = answer_of(copy);
        pipe.write_all(&[answer.unwrap_or(NO_ANSWER)]).is_ok() && answer.is_some()
    };
    let mut running = VecDeque::new();
    for fork in forks {
        if running.len() >= options.jobs && running.pop_front().is_some_and(|it| !pass_on(it)) {
            break;
        }
        // SAFETY: no other thread exists that could hold a lock.
        let copy = unsafe { libc::fork() };
        if copy == 0 {
            end_after(options.hang_after);
            return Some(*fork);
        }
        running.push_back(copy);
    }
    running.into_iter().for_each(|copy| _ = pass_on(copy));
    exit(0)
}

/// `copy` is negative if the system could not make it.
fn answer_of(copy: libc::pid_t) -> Option<u8> {
    let mut status = 0;
    // SAFETY: `status` is valid for the write.
    let has_ended = copy > 0 && unsafe { libc::waitpid(copy, &raw mut status, 0) } == copy;
    let code = (has_ended && libc::WIFEXITED(status)).then(|| libc::WEXITSTATUS(status))?;
    u8::try_from(code - ANSWERED).ok()
}
