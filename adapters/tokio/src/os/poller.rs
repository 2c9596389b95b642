//! Runs the runtime of a service only when it has work, so that an idle node takes no steps.
//!
//! tokio's event loop tells when its next timer is due. Whoever wakes one of its tasks between two
//! steps writes to its `eventfd`.

use super::{NodeOs, for_node};
use crate::ticks::{ROUNDS, TICK};
use futures::task::AtomicWaker;
use libc::{c_int, c_uint, c_void, epoll_event, size_t, ssize_t};
use std::cell::{Cell, RefCell};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::Relaxed};
use std::sync::{Arc, Once};
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::runtime::event_loop::EventLoop;

/// The tasks in one round. `Runtime` looks at its timers after as many.
const TASKS_IN_ROUND: usize = 61;

thread_local! {
    /// The driver of each runtime of the run, by its `eventfd`.
    static DRIVERS: RefCell<Vec<(c_int, Arc<AtomicWaker>)>> = const { RefCell::new(Vec::new()) };
    /// Other threads must not touch `DRIVERS`, because its first use allocates.
    static HAS_DRIVERS: Cell<bool> = const { Cell::new(false) };
    static LATEST_EVENTFD: Cell<c_int> = const { Cell::new(-1) };
}

#[derive(Default)]
pub(super) struct Poller {
    eventfd: AtomicI32,
    is_stepping: AtomicBool,
}

/// Each runtime holds a few descriptors, and many tests may run at once.
fn raise_limit_of_files() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is valid for both calls.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) == 0 {
            limit.rlim_cur = limit.rlim_max;
            libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
        }
    }
}

impl NodeOs {
    pub(crate) fn build_runtime(&self, builder: &mut Builder) -> io::Result<EventLoop> {
        static RAISE: Once = Once::new();
        RAISE.call_once(raise_limit_of_files);
        let runtime = builder.enable_io().build_event_loop()?;
        self.poller.eventfd.store(LATEST_EVENTFD.get(), Relaxed);
        let driver = self.machine.driver.clone();
        DRIVERS.with_borrow_mut(|all| all.push((LATEST_EVENTFD.get(), driver)));
        HAS_DRIVERS.set(true);
        Ok(runtime)
    }

    pub(super) fn is_stepping(&self) -> bool {
        self.poller.is_stepping.load(Relaxed)
    }

    pub(crate) fn forget_runtime(&self) {
        let eventfd = self.poller.eventfd.load(Relaxed);
        _ = DRIVERS.try_with(|all| all.borrow_mut().retain(|it| it.0 != eventfd));
    }

    /// Returns the time until the runtime has work again, or `None` if it has no timer.
    pub(crate) fn run_until_idle(&self, runtime: &mut EventLoop) -> Option<Duration> {
        self.poller.is_stepping.store(true, Relaxed);
        for _ in 0..ROUNDS {
            runtime.tick(TASKS_IN_ROUND);
            if runtime.next_sleep() != Some(Duration::ZERO) {
                break;
            }
        }
        self.poller.is_stepping.store(false, Relaxed);
        runtime.next_sleep().map(|pause| {
            let millis = pause.as_nanos().div_ceil(TICK.as_nanos()).max(1);
            Duration::from_millis(millis as u64)
        })
    }
}

/// # Safety
/// As for the real function.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    poller: c_int,
    events: *mut epoll_event,
    capacity: c_int,
    timeout: c_int,
) -> c_int {
    if for_node(|_, os| os.is_stepping()) == Some(true) {
        return 0;
    }
    // SAFETY: the caller vouches for the arguments.
    unsafe {
        let real = real!(epoll_wait(c_int, *mut epoll_event, c_int, c_int) -> c_int);
        real(poller, events, capacity, timeout)
    }
}

#[unsafe(no_mangle)]
extern "C" fn eventfd(count: c_uint, flags: c_int) -> c_int {
    // SAFETY: the call has no preconditions.
    LATEST_EVENTFD.set(unsafe { real!(eventfd(c_uint, c_int) -> c_int)(count, flags) });
    LATEST_EVENTFD.get()
}

/// # Safety
/// As for the real function.
#[unsafe(no_mangle)]
unsafe extern "C" fn write(file: c_int, bytes: *const c_void, len: size_t) -> ssize_t {
    let find = |all: &RefCell<Vec<(c_int, Arc<AtomicWaker>)>>| {
        Some(all.try_borrow().ok()?.iter().find(|it| it.0 == file)?.1.clone())
    };
    if HAS_DRIVERS.get()
        && let Ok(Some(driver)) = DRIVERS.try_with(find)
    {
        driver.wake();
        return len as ssize_t;
    }
    // SAFETY: the caller vouches for the arguments.
    unsafe { real!(write(c_int, *const c_void, size_t) -> ssize_t)(file, bytes, len) }
}
