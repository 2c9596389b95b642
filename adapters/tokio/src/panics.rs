//! Carries the panic of a task out of tokio, which keeps the message for the `JoinHandle` and
//! raises a panic of its own.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

const TOKIOS_OWN: &str = "a spawned task panicked";
const NO_IO_DRIVER: &str = "IO is disabled";
const REAL_SOCKET: &str = "`tokio::net` would leave the simulation; use `sim_tokio::net`";

tokio::task_local! {
    static LAST_MESSAGE: Cell<Option<String>>;
}

/// Runs a step of a runtime. If a task panics, this function does too, with the same message,
/// unless `is_excused` accepts that message.
pub(crate) fn forwarded(step: impl FnOnce(), is_excused: impl FnOnce(&str) -> bool) {
    // tidy: allow(pure): a process has one panic hook; what it records belongs to one step.
    static INSTALL: Once = Once::new();
    // A run has begun, so the previous hook is that of the simulator, which notes the place.
    INSTALL.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if LAST_MESSAGE.try_with(|last| record(info, last)).unwrap_or(true) {
                previous(info);
            }
        }));
    });
    LAST_MESSAGE.sync_scope(Cell::new(None), || {
        if let Err(payload) = panic::catch_unwind(AssertUnwindSafe(step)) {
            match LAST_MESSAGE.with(Cell::take) {
                Some(message) if is_excused(&message) => {}
                Some(message) => panic::resume_unwind(Box::new(message)),
                None => panic::resume_unwind(payload),
            }
        }
    });
}

/// Returns whether the panic is that of a task.
fn record(info: &PanicHookInfo<'_>, last: &Cell<Option<String>>) -> bool {
    let formatted = info.payload().downcast_ref::<String>().map(String::as_str);
    let message = match formatted.or(info.payload().downcast_ref().copied()) {
        Some(text) if text.starts_with(TOKIOS_OWN) => return false,
        Some(text) if text.contains(NO_IO_DRIVER) => Some(REAL_SOCKET),
        other => other,
    };
    last.set(message.map(String::from));
    true
}
