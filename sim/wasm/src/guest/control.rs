//! What an operator can do to a running program from outside: send SIGTERM, and arm a failpoint.

use super::failure::GuestStop;
use super::imports::{CallFailure, OWN, define, parts};
use super::{GuestEnd, GuestHost};
use futures::channel::oneshot;
use labrpc::lock;
use sim_posix::{CallResult, Errno, Pollable};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wasmtime::{Caller, Linker, Result};

/// The value that the code of a failpoint gets for a string.
pub const INJECTED_ERROR: &str = "error injected at a failpoint";

/// Controls the programs that run on one machine, one after another. A clone controls the same.
#[derive(Clone, Default)]
pub struct ProcessControl(Arc<Mutex<ControlState>>);

#[derive(Default)]
struct ControlState {
    /// Leads to the package `os/signal`, if the program contains that.
    sigterm: Option<oneshot::Sender<()>>,
    armed: Option<(String, FailpointAction)>,
    has_fired: bool,
    /// Whether the current process has run the code of a failpoint.
    has_failed: bool,
}

/// What happens when a program reaches a failpoint.
#[derive(Clone, Copy)]
pub enum FailpointAction {
    /// The process ends at once. This disarms the failpoint.
    Kill,
    /// The goroutine sleeps, at each visit.
    Delay(Duration),
    /// The code in the comment lines below the failpoint runs, at each visit.
    Fail,
}

impl ProcessControl {
    /// Returns false if the program cannot handle signals, so that the caller has to end it.
    pub fn send_sigterm(&self) -> bool {
        let sender = lock(&self.0).sigterm.take();
        sender.is_some_and(|it| it.send(()).is_ok())
    }

    /// Arms the failpoint with this name, in place of any other.
    pub fn arm(&self, failpoint: &str, action: FailpointAction) {
        let state = &mut *lock(&self.0);
        state.armed = Some((failpoint.into(), action));
        state.has_fired = false;
    }

    /// Whether a failpoint is still armed.
    pub fn is_armed(&self) -> bool {
        lock(&self.0).armed.is_some()
    }

    /// Returns whether a program has reached the failpoint since it was armed.
    pub fn disarm(&self) -> bool {
        let state = &mut *lock(&self.0);
        state.armed = None;
        state.has_fired
    }

    /// Whether an injected error explains the end of the current process. Stopping is a correct
    /// response to an error, but it must cite that error, or be an exit soon after it.
    pub fn explains(&self, end: &GuestEnd, is_soon: bool) -> bool {
        lock(&self.0).has_failed
            && (is_soon && end.exit_code.is_some() || end.failure.detail.contains(INJECTED_ERROR))
    }

    fn visit(&self, failpoint: &[u8]) -> Option<(String, FailpointAction)> {
        let state = &mut *lock(&self.0);
        let armed = state.armed.as_ref().filter(|it| it.0.as_bytes() == failpoint)?.clone();
        state.has_fired = true;
        state.has_failed |= matches!(armed.1, FailpointAction::Fail);
        state.armed.take_if(|it| matches!(it.1, FailpointAction::Kill));
        Some(armed)
    }
}

impl GuestHost {
    fn control(&self) -> Option<&ProcessControl> {
        self.machine.as_ref()?.control.as_ref()
    }
}

/// Returns the nanoseconds for which the goroutine must sleep, or -1 if it must run the code.
fn visit_failpoint(mut caller: Caller<'_, GuestHost>, at: u32, len: u32) -> Result<i64> {
    let (mut memory, host) = parts(&mut caller);
    let name = memory.slice(at, len).ok();
    match host.control().zip(name).and_then(|(control, name)| control.visit(name)) {
        None => Ok(0),
        Some((_, FailpointAction::Delay(span))) => Ok(span.as_nanos() as i64),
        Some((_, FailpointAction::Fail)) => Ok(-1),
        Some((name, FailpointAction::Kill)) => Err(GuestStop::Failpoint(name).into()),
    }
}

pub(super) fn define_control(linker: &mut Linker<GuestHost>) -> Result<()> {
    // Each process asks this once, as it starts.
    linker.func_wrap(OWN, "is_controlled", |it: Caller<'_, GuestHost>| {
        it.data().control().into_iter().for_each(|control| lock(&control.0).has_failed = false);
        u32::from(it.data().control().is_some())
    })?;
    linker.func_wrap(OWN, "failpoint", visit_failpoint)?;
    define! { linker, OWN, host, memory;
        await_sigterm(out: u32) {
            let (sender, signal) = oneshot::channel();
            lock(&host.control().ok_or(Errno::NotImplemented)?.0).sigterm = Some(sender);
            let wait = Pollable::Pending(Box::pin(async { signal.await.or(Err(Errno::Io)) }));
            memory.put_size(out, host.sockets.add(wait)?)
        }
    }
    Ok(())
}
