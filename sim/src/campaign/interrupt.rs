//! Ctrl-C: the first one ends a campaign, which then reports its results. The second one ends the
//! process at once.
//!
//! A terminal sends the signal to the workers too. The workers must survive the first signal:
//! otherwise the campaign could report that their runs died.

use signal_hook::consts::SIGINT;
use signal_hook::flag;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The exit code of an interrupted command: 128 plus the number of SIGINT, which is 2.
pub const INTERRUPTED: u8 = 130;

/// Whether the first Ctrl-C has arrived. Empty if this process does not handle Ctrl-C.
static ARRIVED: OnceLock<Arc<AtomicBool>> = OnceLock::new();

/// Makes the first Ctrl-C end the campaign instead of the process. In a worker, the first Ctrl-C
/// then has no effect.
///
/// # Errors
/// If the signal handler cannot be installed.
pub fn handle_interrupts() -> std::io::Result<()> {
    let arrived = Arc::new(AtomicBool::new(false));
    // The actions run in this order, so only the second Ctrl-C finds the flag set.
    if ARRIVED.set(arrived.clone()).is_ok() {
        flag::register_conditional_shutdown(SIGINT, INTERRUPTED.into(), arrived.clone())?;
        flag::register(SIGINT, arrived)?;
    }
    Ok(())
}

/// Whether this process handles Ctrl-C.
pub(super) fn handles_interrupts() -> bool {
    ARRIVED.get().is_some()
}

/// Whether Ctrl-C has arrived, so that the campaign must end.
pub fn is_interrupted() -> bool {
    ARRIVED.get().is_some_and(|arrived| arrived.load(Ordering::Relaxed))
}
