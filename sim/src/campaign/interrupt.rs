//! Ctrl-C: the first one ends a campaign, which then reports its results. The second one ends the
//! process at once.
//!
//! A terminal sends the signal to the workers too. The workers must survive the first signal:
//! otherwise the campaign could report that their runs died.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::signal::unix::{SignalKind, signal};

/// The exit code of an interrupted command: 128 plus the number of SIGINT, which is 2.
pub const INTERRUPTED: u8 = 130;

/// Whether the first Ctrl-C has arrived. Empty if this process does not handle Ctrl-C.
static ARRIVED: OnceLock<AtomicBool> = OnceLock::new();

/// Makes the first Ctrl-C end the campaign instead of the process. In a worker, the first Ctrl-C
/// then has no effect.
///
/// # Errors
/// If the signal handler cannot be installed.
pub fn handle_interrupts() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let context = runtime.enter();
    let mut interrupts = signal(SignalKind::interrupt())?;
    drop(context);
    let arrived = ARRIVED.get_or_init(AtomicBool::default);
    std::thread::spawn(move || {
        runtime.block_on(async {
            while interrupts.recv().await.is_some() {
                if arrived.swap(true, Ordering::Relaxed) {
                    std::process::exit(INTERRUPTED.into());
                }
            }
        });
    });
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
