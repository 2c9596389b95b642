//! Ends the run with a message if a node panics.
//!
//! A panic that reaches madsim would unwind the whole simulation. Each task of a node is therefore
//! polled inside a guard. The guard ends the run and reports the node, the panic message and its
//! source location.

use super::inspection::show_threads;
use super::limits::Ending;
use super::probe::{Activity, is_traced};
use super::task_stacks::{self, Wait};
use super::world::SharedWorld;
use crate::id::NodeId;
use crate::inspection::{Blockage, PANICS, Thread};
use std::any::Any;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;
use std::task::Poll;

// tidy: allow(pure): the panic hook needs static data; each run has its own thread.
thread_local! {
    /// On a thread that runs a simulation: the location of the last panic.
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
    /// Its calls, if the run traces its activity.
    static CALLS: RefCell<Option<Wait>> = const { RefCell::new(None) };
    static WATCHED: RefCell<bool> = const { RefCell::new(false) };
}

/// While this value exists, panics on this thread are recorded and not printed.
pub(crate) struct Watch;

impl Drop for Watch {
    fn drop(&mut self) {
        WATCHED.with(|watched| *watched.borrow_mut() = false);
    }
}

/// Starts to record panics on this thread.
pub(crate) fn watch_this_thread() -> Watch {
    // tidy: allow(pure): a process has one panic hook; the data that it records is thread-local.
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if WATCHED.try_with(|watched| *watched.borrow()).unwrap_or(false) {
                let place = info.location().map(ToString::to_string);
                PLACE.with(|slot| *slot.borrow_mut() = place);
                CALLS.set(is_traced().then(|| Wait::here(Blockage::Running, String::new())));
            } else {
                previous(info);
            }
        }));
    });
    WATCHED.with(|watched| *watched.borrow_mut() = true);
    Watch
}

/// The message of a caught panic, which ends with its source location, and that location alone.
pub(crate) fn describe(payload: &(dyn Any + Send)) -> (String, Option<String>) {
    let message = payload
        .downcast_ref::<&str>()
        .map(ToString::to_string)
        .or_else(|| payload.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".into());
    match PLACE.with(|slot| slot.borrow_mut().take()) {
        Some(place) => (format!("{message} (at {place})"), Some(place)),
        None => (message, None),
    }
}

/// Polls a task, and ends the run if the task panics. A task without a node belongs to the
/// simulator, and its panic continues.
#[inline(always)]
pub(crate) fn end_run_on_panic(
    shared: &SharedWorld,
    node: Option<NodeId>,
    poll: impl FnOnce() -> Poll<()>,
) -> Poll<()> {
    catch_unwind(AssertUnwindSafe(poll)).unwrap_or_else(|payload| {
        let Some(node) = node else { resume_unwind(payload) };
        let (message, place) = describe(&*payload);
        let stack =
            task_stacks::thread(Activity::task(node, None), None, Vec::from_iter(CALLS.take()));
        show_threads(Vec::from_iter(stack.map(|it| Thread { activity: PANICS.into(), ..it })));
        shared.probe.output.end_poll(shared);
        shared.lock().end(Ending::Panic { node, message, place });
        Poll::Ready(())
    })
}
