//! A thread that another thread can stop for good.
//!
//! It stops in a signal handler that does not return. Nothing is unwound or freed, so the thread
//! keeps its locks. A stop is therefore undone and repeated until the thread holds none that the
//! rest of the process needs.
//!
//! On request, a thread that aborts or overflows its stack stops too, so that the process can
//! report the crash before it ends. Any other invalid address goes to the earlier handler, such as
//! that of wasmtime, which turns it into a trap.

#![allow(unsafe_code, reason = "no safe function stops a thread")]

use labrpc::lock;
use libc::{c_int, c_void, siginfo_t};
use std::cell::Cell;
use std::ops::Range;
use std::os::unix::thread::JoinHandleExt;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Other threads and debuggers ignore this signal.
const STOP: c_int = libc::SIGURG;
/// A stack overflow raises one of the first two.
const FATAL: [c_int; 3] = [libc::SIGSEGV, libc::SIGBUS, libc::SIGABRT];
/// The size of a thread's stack, unless `RUST_MIN_STACK` sets another.
const STACK_BYTES: usize = 2 << 20;
/// The pages that guard the end of a stack lie within this distance.
const GUARD_BYTES: usize = 128 << 10;
/// For how long a stop is repeated.
const ATTEMPTS_FOR: Duration = Duration::from_secs(2);
/// How long a thread may wait for a core.
const PATIENCE: Duration = Duration::from_secs(30);
/// Larger than the blocks that allocators cache for each thread without a lock.
const BLOCK_BYTES: usize = 2_048;

const RUNNING: u8 = 0;
const ASKED_TO_PAUSE: u8 = 1;
const PAUSED: u8 = 2;
const RESUMING: u8 = 3;
const STOPPED: u8 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    Abort = 1,
    StackOverflow,
}

#[derive(Default)]
struct ThreadState {
    phase: AtomicU8,
    /// A [`Crash`], or 0.
    crash: AtomicU8,
    /// The kernel's id of the thread, on Linux.
    id: AtomicI32,
    /// The addresses of the stack and its guard, if the thread reports a crash.
    stack: OnceLock<Range<usize>>,
    /// From the heap of the thread. To grow it takes the lock of that heap.
    block: Mutex<Vec<u8>>,
}

thread_local! {
    static STATE: Cell<*const ThreadState> = const { Cell::new(std::ptr::null()) };
}

static EARLIER_HANDLERS: OnceLock<[libc::sigaction; FATAL.len()]> = OnceLock::new();

/// Keeps the target of [`STATE`] alive.
struct StateInUse(Arc<ThreadState>);

impl Drop for StateInUse {
    fn drop(&mut self) {
        STATE.set(std::ptr::null());
    }
}

pub struct StoppableThread {
    pub handle: JoinHandle<()>,
    state: Arc<ThreadState>,
}

impl StoppableThread {
    pub fn spawn(
        name: String,
        reports_crash: bool,
        work: impl FnOnce() + Send + 'static,
    ) -> StoppableThread {
        let state = Arc::new(ThreadState::default());
        let own = state.clone();
        let handle = thread::Builder::new().name(name).spawn(move || {
            let own = StateInUse(own);
            if reports_crash {
                let size = std::env::var("RUST_MIN_STACK").ok().and_then(|it| it.parse().ok());
                let top = (&raw const own).addr();
                _ = own
                    .0
                    .stack
                    .set(top.saturating_sub(size.unwrap_or(STACK_BYTES) + GUARD_BYTES)..top);
                EARLIER_HANDLERS.get_or_init(|| FATAL.map(install));
            }
            lock(&own.0.block).reserve_exact(BLOCK_BYTES);
            #[cfg(target_os = "linux")]
            // SAFETY: the call has no preconditions.
            own.0.id.store(unsafe { libc::syscall(libc::SYS_gettid) } as i32, SeqCst);
            STATE.set(Arc::as_ptr(&own.0));
            work();
        });
        StoppableThread { handle: handle.expect("a thread can be started"), state }
    }

    pub fn crash(&self) -> Option<Crash> {
        let crash = self.state.crash.load(SeqCst);
        [Crash::Abort, Crash::StackOverflow].into_iter().find(|it| *it as u8 == crash)
    }

    /// The time that the thread has spent on a core, if the system tells.
    #[cfg(target_os = "macos")]
    pub fn cpu_time(&self) -> Option<Duration> {
        super::macos::cpu_time(&self.handle)
    }

    /// The time that the thread has spent on a core, if the system tells.
    #[cfg(not(target_os = "macos"))]
    pub fn cpu_time(&self) -> Option<Duration> {
        #[cfg(target_os = "linux")]
        // SAFETY: the thread has not been joined, and both pointers are valid for the writes.
        unsafe {
            let (mut clock, mut time) = (0, std::mem::zeroed::<libc::timespec>());
            if libc::pthread_getcpuclockid(self.handle.as_pthread_t() as _, &raw mut clock) == 0
                && libc::clock_gettime(clock, &raw mut time) == 0
            {
                return Some(Duration::new(time.tv_sec as u64, time.tv_nsec as u32));
            }
        }
        None
    }

    /// Whether the thread is known to wait for a core, the disk, or the reader of its output.
    pub fn waits_for_machine(&self) -> bool {
        #[cfg(target_os = "macos")]
        if super::macos::is_asleep(&self.handle) {
            return false;
        }
        let id = self.state.id.load(SeqCst);
        let read = |file| {
            std::fs::read_to_string(format!("/proc/self/task/{id}/{file}")).unwrap_or_default()
        };
        id == 0
            || read("stat").rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with('S'))
            || read("wchan").contains("pipe_write")
    }

    /// Stops the thread, if possible at a moment that `is_good`. Returns whether it holds no lock
    /// of the process, or `None` if it has not stopped.
    pub fn stop(&self, is_good: impl Fn() -> bool) -> Option<bool> {
        // A program whose runs all end keeps its own handler.
        install(STOP);
        let since = Instant::now();
        loop {
            let is_late = || self.crash().is_some() || since.elapsed() > ATTEMPTS_FOR;
            let check = LockCheck::prepare(self.state.clone());
            self.pause()?;
            while !is_good() && !is_late() {
                self.resume();
                self.pause()?;
            }
            let is_clean =
                check.passes_within(since.elapsed().clamp(ATTEMPTS_FOR / 40, ATTEMPTS_FOR));
            let is_last = self.crash().is_some() || since.elapsed() > 5 * ATTEMPTS_FOR;
            if is_clean || is_last {
                self.state.phase.store(STOPPED, SeqCst);
                return Some(is_clean || check.passes_within(ATTEMPTS_FOR));
            }
            self.resume();
        }
    }

    fn pause(&self) -> Option<()> {
        let is_paused = || self.crash().is_some() || self.state.phase.load(SeqCst) == PAUSED;
        if !is_paused() {
            self.state.phase.store(ASKED_TO_PAUSE, SeqCst);
        }
        // The signal has no effect while the thread runs the code of a tokio service, which has
        // thread-locals of its own. So it is repeated.
        wait_until(PATIENCE, || {
            let is_done = is_paused() || self.handle.is_finished();
            if !is_done {
                // SAFETY: the thread has not been joined.
                unsafe { libc::pthread_kill(self.handle.as_pthread_t() as _, STOP) };
            }
            is_done
        });
        is_paused().then_some(())
    }

    fn resume(&self) {
        self.state.phase.store(RESUMING, SeqCst);
        wait_until(PATIENCE, || self.state.phase.load(SeqCst) == RUNNING);
    }
}

/// Another thread, which tries the locks of the process while the stoppable one is paused.
struct LockCheck {
    may_begin: Arc<AtomicBool>,
    /// `None` if the system has no room for it.
    thread: Option<JoinHandle<()>>,
}

impl LockCheck {
    fn prepare(state: Arc<ThreadState>) -> LockCheck {
        let [may_begin, is_ready] = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
        let (begins, ready) = (may_begin.clone(), is_ready.clone());
        let thread = thread::Builder::new().spawn(move || {
            // A loop that prints nearly always holds one of these, so take them before the pause.
            let streams = (std::io::stdout().lock(), std::io::stderr().lock());
            ready.store(true, SeqCst);
            wait_until(Duration::MAX, || begins.load(SeqCst));
            drop(streams);
            // tidy: allow(macros): only a macro takes the lock of a test's captured output.
            eprint!("");
            let mut block = lock(&state.block);
            let larger = block.capacity() + BLOCK_BYTES;
            block.reserve_exact(larger);
        });
        wait_until(ATTEMPTS_FOR, || is_ready.load(SeqCst));
        LockCheck { may_begin, thread: thread.ok() }
    }

    fn passes_within(&self, limit: Duration) -> bool {
        self.may_begin.store(true, SeqCst);
        wait_until(limit, || self.thread.as_ref().is_none_or(JoinHandle::is_finished))
    }
}

impl Drop for LockCheck {
    fn drop(&mut self) {
        self.may_begin.store(true, SeqCst);
    }
}

/// Allocates nothing, and needs no system call that the grader's sandbox refuses.
pub fn wait_until(limit: Duration, is_done: impl Fn() -> bool) -> bool {
    let since = Instant::now();
    while !is_done() && since.elapsed() < limit {
        thread::park_timeout(Duration::from_millis(1));
    }
    is_done()
}

type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// Returns the earlier handler.
fn install(signal: c_int) -> libc::sigaction {
    // SAFETY: zero is valid for all fields, and the handler calls only signal-safe functions.
    unsafe {
        let [mut action, mut earlier]: [libc::sigaction; 2] = std::mem::zeroed();
        action.sa_sigaction = on_signal as Handler as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_RESTART;
        if matches!(signal, libc::SIGSEGV | libc::SIGBUS) {
            // The handler of wasmtime may jump out of ours, so no signal may stay blocked.
            action.sa_flags |= libc::SA_NODEFER;
        } else {
            // std gives each thread a second stack, which has room for one signal.
            libc::sigfillset(&raw mut action.sa_mask);
        }
        libc::sigaction(signal, &raw const action, &raw mut earlier);
        earlier
    }
}

/// # Safety
/// The arguments are those of a signal to this thread.
unsafe extern "C" fn on_signal(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the pointer is null unless a `StateInUse` of this thread exists.
    let state = unsafe { STATE.get().as_ref() };
    // SAFETY: the list of files is empty.
    let sleep = |millis| unsafe { libc::poll(std::ptr::null_mut(), 0, millis) };
    if signal == STOP {
        let Some(state) = state else { return };
        _ = state.phase.compare_exchange(ASKED_TO_PAUSE, PAUSED, SeqCst, SeqCst);
        while state.phase.load(SeqCst) == PAUSED {
            sleep(1);
        }
        if state.phase.load(SeqCst) != STOPPED {
            _ = state.phase.compare_exchange(RESUMING, RUNNING, SeqCst, SeqCst);
            return;
        }
    } else {
        let crash = state.and_then(|state| state.stack.get()).and_then(|stack| match signal {
            libc::SIGABRT => Some(Crash::Abort),
            // SAFETY: these signals have an address.
            _ => {
                stack.contains(&unsafe { (*info).si_addr() }.addr()).then_some(Crash::StackOverflow)
            }
        });
        match state.zip(crash) {
            Some((state, crash)) => state.crash.store(crash as u8, SeqCst),
            // SAFETY: the arguments are unchanged.
            None => return unsafe { pass_on(signal, info, context) },
        }
    }
    loop {
        if sleep(-1) < 0 {
            // The sandbox of the grader allows only this way to wait: a futex.
            thread::park();
        }
    }
}

/// Leaves a signal to the earlier handler.
///
/// # Safety
/// As for [`on_signal`].
unsafe fn pass_on(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    let position = FATAL.iter().position(|fatal| *fatal == signal);
    let Some(earlier) = EARLIER_HANDLERS.get().zip(position).map(|(all, at)| &all[at]) else {
        return;
    };
    let is_function = ![libc::SIG_DFL, libc::SIG_IGN].contains(&earlier.sa_sigaction);
    // SAFETY: the system has returned this action, and its flag says which type its function has.
    unsafe {
        if is_function && earlier.sa_flags & libc::SA_SIGINFO != 0 {
            let handler = std::mem::transmute::<usize, Handler>(earlier.sa_sigaction);
            return handler(signal, info, context);
        }
        libc::sigaction(signal, earlier, std::ptr::null_mut());
        // The other signals repeat with their instruction.
        if signal == libc::SIGABRT {
            libc::raise(signal);
        }
    }
}
