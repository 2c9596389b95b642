//! What an operator can do to a running program from outside: send SIGTERM, and arm a failpoint.

use super::GuestHost;
use super::failure::GuestStop;
use super::imports::{CallFailure, OWN, define, parts};
use super::memory::{Errno, WasiResult};
use super::sockets::Pollable;
use futures::channel::oneshot;
use labrpc::lock;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wasmtime::{Caller, Linker, Result};

/// Controls the programs that run on one machine, one after another. A clone controls the same.
#[derive(Clone, Default)]
pub struct ProcessControl(Arc<Mutex<ControlState>>);

#[derive(Default)]
struct ControlState {
    /// Leads to the package `os/signal`, if the program contains that.
    sigterm: Option<oneshot::Sender<()>>,
    armed: Option<(String, FailpointAction)>,
    has_fired: bool,
}

/// What happens when a program reaches a failpoint.
#[derive(Clone, Copy)]
pub enum FailpointAction {
    /// The process ends at once. This disarms the failpoint.
    Kill,
    /// The goroutine sleeps, at each visit.
    Delay(Duration),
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

    fn visit(&self, failpoint: &[u8]) -> Option<(String, FailpointAction)> {
        let state = &mut *lock(&self.0);
        let armed = state.armed.as_ref().filter(|it| it.0.as_bytes() == failpoint)?.clone();
        state.has_fired = true;
        state.armed.take_if(|it| matches!(it.1, FailpointAction::Kill));
        Some(armed)
    }
}

impl GuestHost {
    fn control(&self) -> Option<&ProcessControl> {
        self.machine.as_ref()?.control.as_ref()
    }
}

/// Returns the nanoseconds for which the goroutine must sleep.
fn visit_failpoint(mut caller: Caller<'_, GuestHost>, at: u32, len: u32) -> Result<u64> {
    let (mut memory, host) = parts(&mut caller);
    let name = memory.slice(at, len).ok();
    match host.control().zip(name).and_then(|(control, name)| control.visit(name)) {
        None => Ok(0),
        Some((_, FailpointAction::Delay(span))) => Ok(span.as_nanos() as u64),
        Some((name, FailpointAction::Kill)) => Err(GuestStop::Failpoint(name).into()),
    }
}

pub(super) fn define_control(linker: &mut Linker<GuestHost>) -> Result<()> {
    linker.func_wrap(OWN, "is_controlled", |it: Caller<'_, GuestHost>| {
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
