//! A thread that another thread can stop for good.
//!
//! It stops in a signal handler that does not return. Nothing is unwound or freed, so the thread
//! keeps its locks. A stop is therefore undone and repeated until the thread holds none that the
//! rest of the process needs.
//!
//! On request, a thread that aborts stops too, so that the process can report the crash before it
//! ends. `SIGSEGV` and `SIGBUS` stay with their handlers: that of wasmtime turns them into traps,
//! and that of Rust turns a stack overflow into an abort.

#![allow(unsafe_code, reason = "no safe function stops a thread")]

use labrpc::lock;
use libc::c_int;
use std::cell::Cell;
use std::os::unix::thread::JoinHandleExt;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Other threads and debuggers ignore this signal.
const STOP: c_int = libc::SIGURG;
/// The stack that Rust gives to the handlers of a thread has no room for a second signal.
const HANDLER_STACK_BYTES: usize = 256 << 10;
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
    reports_crash: bool,
    /// From the heap of the thread. To grow it takes the lock of that heap.
    block: Mutex<Vec<u8>>,
}

thread_local! {
    static STATE: Cell<*const ThreadState> = const { Cell::new(std::ptr::null()) };
}

static EARLIER_ABORT_HANDLER: OnceLock<libc::sigaction> = OnceLock::new();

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
        let state = Arc::new(ThreadState { reports_crash, ..Default::default() });
        let own = state.clone();
        let handle = thread::Builder::new().name(name).spawn(move || {
            let own = StateInUse(own);
            if reports_crash {
                enlarge_handler_stack();
                EARLIER_ABORT_HANDLER.get_or_init(|| install(libc::SIGABRT, 0));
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
        install(STOP, libc::SA_ONSTACK);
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
            // SAFETY: the thread has not been joined.
            unsafe { libc::pthread_kill(self.handle.as_pthread_t() as _, STOP) };
        }
        wait_until(PATIENCE, || is_paused() || self.handle.is_finished());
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

/// Returns the earlier handler.
fn install(signal: c_int, flags: c_int) -> libc::sigaction {
    // SAFETY: zero is valid for all fields, and the handler calls only signal-safe functions.
    unsafe {
        let [mut action, mut earlier]: [libc::sigaction; 2] = std::mem::zeroed();
        action.sa_sigaction = on_signal as extern "C" fn(c_int) as usize;
        action.sa_flags = flags | libc::SA_RESTART;
        libc::sigfillset(&raw mut action.sa_mask);
        libc::sigaction(signal, &raw const action, &raw mut earlier);
        earlier
    }
}

extern "C" fn on_signal(signal: c_int) {
    // SAFETY: the pointer is null unless a `StateInUse` of this thread exists.
    let state = unsafe { STATE.get().as_ref() };
    let Some(state) = state else { return pass_on(signal) };
    // SAFETY: the list of files is empty.
    let sleep = |millis| unsafe { libc::poll(std::ptr::null_mut(), 0, millis) };
    if signal == STOP {
        _ = state.phase.compare_exchange(ASKED_TO_PAUSE, PAUSED, SeqCst, SeqCst);
        while state.phase.load(SeqCst) == PAUSED {
            sleep(1);
        }
        if state.phase.load(SeqCst) != STOPPED {
            _ = state.phase.compare_exchange(RESUMING, RUNNING, SeqCst, SeqCst);
            return;
        }
    } else if state.reports_crash {
        // This handler asks for no stack of its own. So it is on one only inside that of Rust.
        let crash = if is_on_handler_stack() { Crash::StackOverflow } else { Crash::Abort };
        state.crash.store(crash as u8, SeqCst);
    } else {
        return pass_on(signal);
    }
    loop {
        if sleep(-1) < 0 {
            // The sandbox of the grader allows only this way to wait: a futex.
            thread::park();
        }
    }
}

/// Leaves the abort of another thread to the earlier handler.
fn pass_on(signal: c_int) {
    let Some(earlier) = EARLIER_ABORT_HANDLER.get().filter(|_| signal == libc::SIGABRT) else {
        return;
    };
    // SAFETY: the system has returned this action.
    unsafe {
        libc::sigaction(signal, earlier, std::ptr::null_mut());
        libc::raise(signal);
    }
}

/// The memory is never freed. A process that reports a crash executes only a few runs.
fn enlarge_handler_stack() {
    let memory = vec![0_u8; HANDLER_STACK_BYTES].leak();
    let stack =
        libc::stack_t { ss_sp: memory.as_mut_ptr().cast(), ss_flags: 0, ss_size: memory.len() };
    // SAFETY: the memory lives forever, and nothing else uses it.
    unsafe { libc::sigaltstack(&raw const stack, std::ptr::null_mut()) };
}

fn is_on_handler_stack() -> bool {
    // SAFETY: zero is valid for all fields, and `stack` is valid for the write.
    unsafe {
        let mut stack: libc::stack_t = std::mem::zeroed();
        libc::sigaltstack(std::ptr::null(), &raw mut stack);
        stack.ss_flags & libc::SS_ONSTACK != 0
    }
}
