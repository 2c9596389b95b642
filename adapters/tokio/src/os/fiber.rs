//! A thread of a node, as a coroutine on the real thread of the run.
//!
//! A switch between real threads would take microseconds. But each thread needs its own
//! thread-locals, which only the C library can create. So a real thread is started and ends at
//! once, without the clean-up of the C library. The coroutine inherits its stack, and each switch
//! exchanges the register that points to the thread-locals.
//!
//! A coroutine that is dropped just never continues. No destructor runs, and its memory stays,
//! because statics can point into it.

use super::call::SystemCall;
use super::machine::{set_thread_pointer, thread_pointer};
use corosensei::stack::{MIN_STACK_SIZE, STACK_ALIGNMENT, Stack, StackPointer};
use corosensei::{Coroutine, CoroutineResult, Yielder};
use libc::{c_int, c_void, pthread_attr_t, pthread_t};
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::atomic::{AtomicI64, AtomicU32, AtomicU64, AtomicUsize};

thread_local! {
    /// Null in the host. Has no destructor, because allocators and signal handlers read it.
    static GUEST: Cell<*const Guest> = const { Cell::new(std::ptr::null()) };
}

type HostWork<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send + 'a)>;

/// What a thread asks of the host. The answer is a number.
pub(crate) enum Request {
    Call(SystemCall),
    /// The answer is the new thread's `pthread_t`.
    Spawn(ThreadStart),
    /// The answer is the result of the thread with this `pthread_t`.
    Join(usize),
    /// The answer is the IPv4 address, or an error of `getaddrinfo`.
    Resolve(String),
    /// See [`on_host`].
    Await(HostWork<'static>),
    /// The thread has finished with this result.
    Finish(usize),
    End(Box<Ending>),
}

/// Why a process ends.
pub(crate) enum Ending {
    /// What the main function has returned.
    Return(Result<(), String>),
    Exit(c_int),
    Panic {
        message: String,
        place: Option<String>,
        stack: Backtrace,
    },
    Abort,
    StackOverflow,
    /// With the name of the signal, such as `SIGSEGV`.
    Signal(&'static str),
    EndlessLoop,
    /// What it has done although that is not simulated, as the end of a sentence.
    Unsupported(String),
}

enum Answer {
    Number(isize),
    /// The thread stays where it is.
    CaptureStack,
}

enum Suspension {
    Request(Request),
    Stack(Box<Backtrace>),
}

pub(crate) struct ThreadStart {
    /// A `pthread_attr_t` that lasts until the answer, or 0.
    pub(super) attributes: usize,
    pub(crate) body: Box<dyn FnOnce() -> usize + Send>,
}

impl ThreadStart {
    pub(crate) fn new(body: impl FnOnce() + Send + 'static) -> ThreadStart {
        let body = Box::new(|| {
            body();
            0
        });
        ThreadStart { attributes: 0, body }
    }
}

/// What the threads of a process read without asking the host.
#[derive(Default)]
pub(crate) struct GuestClocks {
    /// In nanoseconds. Each reading adds one, because programs expect that time passes.
    pub(crate) monotonic: AtomicU64,
    pub(crate) wall_offset: AtomicI64,
}

impl GuestClocks {
    /// The counter of the processor runs at 1 GHz. Some libraries draw entropy from its jitter, and
    /// stop if it has none.
    pub(super) fn read_counter(&self) -> u64 {
        let before = self.monotonic.load(Relaxed);
        let mixed = (before ^ before >> 7).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let now = before + 1 + ((mixed ^ mixed >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 56);
        self.monotonic.store(now, Relaxed);
        now
    }
}

type Destructor = (unsafe extern "C" fn(*mut c_void), *mut c_void);

/// The state of a thread on its own side.
pub(super) struct Guest {
    yielder: *const Yielder<Answer, Suspension>,
    pub(super) clocks: Arc<GuestClocks>,
    /// These two count since the last request.
    pub(super) clock_readings: Cell<u32>,
    pub(super) timer_ticks: Cell<u32>,
    /// Those of its thread-locals.
    pub(super) destructors: RefCell<Vec<Destructor>>,
    /// A panic takes the place of the next request. Its hook holds a lock, so it cannot stop.
    panic: Cell<Option<Box<Ending>>>,
}

impl Guest {
    #[inline(always)]
    pub(super) fn current() -> Option<&'static Guest> {
        // SAFETY: the target is on the stack of this thread, which is never freed.
        unsafe { GUEST.get().as_ref() }
    }

    pub(super) fn ask(&self, request: Request) -> isize {
        let mut suspension = Suspension::Request(self.panic.take().map_or(request, Request::End));
        self.clock_readings.set(0);
        loop {
            self.timer_ticks.set(0);
            // SAFETY: the yielder lasts as long as the coroutine.
            match unsafe { &*self.yielder }.suspend(suspension) {
                Answer::Number(number) => return number,
                Answer::CaptureStack => suspension = Suspension::Stack(self.stack().into()),
            }
        }
    }

    pub(super) fn end(&self, ending: Ending) -> ! {
        self.ask(Request::End(ending.into()));
        unreachable!("the host does not answer that")
    }

    /// A backtrace takes a lock that real threads share.
    fn stack(&self) -> Backtrace {
        GUEST.set(std::ptr::null());
        let stack = Backtrace::force_capture();
        GUEST.set(self);
        stack
    }

    pub(super) fn note_panic(&self, info: &PanicHookInfo<'_>) {
        let ending = || Ending::Panic {
            message: info.payload_as_str().unwrap_or("a panic without a message").into(),
            place: info.location().map(ToString::to_string),
            stack: self.stack(),
        };
        self.panic.set(self.panic.take().or_else(|| Some(ending().into())));
    }

    pub(super) fn finish(&self, result: usize) -> ! {
        let next = || self.destructors.borrow_mut().pop();
        while let Some((destructor, value)) = next() {
            // SAFETY: this thread has registered the pair for its end.
            unsafe { destructor(value) };
        }
        self.ask(Request::Finish(result));
        unreachable!("the host does not answer that")
    }
}

fn guest() -> &'static Guest {
    Guest::current().expect("only a node calls this")
}

/// Lets the host run a future while this thread of a node waits. Only the host may use the
/// simulator, and only a guest may use the values of a node.
pub(crate) fn on_host<T: Send>(work: impl Future<Output = T> + Send) -> T {
    let mut result = None;
    {
        let work = pin!(async { result = Some(work.await) });
        // SAFETY: the future stays on this stack until the host has finished with it.
        let work = unsafe { std::mem::transmute::<HostWork<'_>, HostWork<'static>>(work) };
        guest().ask(Request::Await(work));
    }
    result.expect("the host has awaited it")
}

/// Ends the process of this thread.
pub(crate) fn end(ending: Ending) -> ! {
    guest().end(ending)
}

/// As `sched_yield`.
pub(crate) fn yield_turn() {
    guest().ask(Request::Call(SystemCall::new(libc::SYS_sched_yield, [])));
}

/// What the real thread leaves behind.
#[derive(Default)]
struct Inheritance {
    thread_pointer: AtomicUsize,
    stack_top: AtomicUsize,
    /// The kernel clears this when the thread has ended.
    is_alive: AtomicU32,
    thread_id: AtomicU32,
}

extern "C" fn bequeath(inheritance: *mut c_void) -> *mut c_void {
    // SAFETY: the host keeps the value until this thread has ended.
    let inheritance = unsafe { &*inheritance.cast::<Inheritance>() };
    inheritance.thread_pointer.store(thread_pointer(), Relaxed);
    inheritance.stack_top.store((&raw const inheritance).addr(), Relaxed);
    let word = inheritance.is_alive.as_ptr() as usize;
    let id = SystemCall::new(libc::SYS_set_tid_address, [word]).on_real_machine();
    inheritance.thread_id.store(id as u32, Relaxed);
    SystemCall::new(libc::SYS_exit, []).on_real_machine();
    unreachable!("the thread has ended")
}

struct InheritedStack(usize);

// SAFETY: no other code uses the stack, and the C library has put a guard page below it.
unsafe impl Stack for InheritedStack {
    fn base(&self) -> StackPointer {
        StackPointer::new(self.0 / STACK_ALIGNMENT * STACK_ALIGNMENT).expect("it is an address")
    }

    fn limit(&self) -> StackPointer {
        StackPointer::new(self.base().get() - MIN_STACK_SIZE).expect("it is an address")
    }
}

/// A thread of a node, as the host sees it.
pub(crate) struct Fiber {
    coroutine: ManuallyDrop<Coroutine<Answer, Suspension, (), InheritedStack>>,
    thread_pointer: usize,
    /// Its `pthread_t`.
    pub(crate) handle: usize,
    /// The number by which a lock of the C library knows its owner.
    pub(crate) owner_id: u32,
}

// SAFETY: the simulator wants tasks that are `Send`, but it has only one thread.
unsafe impl Send for Fiber {}
// SAFETY: a request stays on that thread too, and a shared one gives no access to its future.
unsafe impl Sync for Request {}

impl Fiber {
    /// The thread begins at the first answer. Fails as `pthread_create` does.
    pub(crate) fn new(start: ThreadStart, clocks: Arc<GuestClocks>) -> Result<Fiber, c_int> {
        type Entry = extern "C" fn(*mut c_void) -> *mut c_void;
        let inheritance = Inheritance { is_alive: 1.into(), ..Inheritance::default() };
        let mut handle = 0;
        // SAFETY: all pointers stay valid until the thread has ended.
        let error = unsafe {
            let create = real!(
                pthread_create(*mut pthread_t, *const pthread_attr_t, Entry, *mut c_void) -> c_int
            );
            let argument = (&raw const inheritance).cast_mut().cast();
            create(&raw mut handle, start.attributes as _, bequeath, argument)
        };
        if error != 0 {
            return Err(error);
        }
        while inheritance.is_alive.load(Acquire) == 1 {
            let word = inheritance.is_alive.as_ptr() as usize;
            SystemCall::new(libc::SYS_futex, [word, libc::FUTEX_WAIT as usize, 1])
                .on_real_machine();
        }
        let body = move |yielder: &Yielder<_, _>, _| {
            let guest = Guest {
                yielder,
                clocks,
                clock_readings: Cell::default(),
                timer_ticks: Cell::default(),
                destructors: RefCell::default(),
                panic: Cell::default(),
            };
            GUEST.set(&raw const guest);
            match catch_unwind(AssertUnwindSafe(start.body)) {
                Ok(result) => guest.finish(result),
                // Unless the hook has seen the panic, which then takes the place of this.
                Err(_) => guest.end(Ending::Exit(101)),
            }
        };
        let stack = InheritedStack(inheritance.stack_top.into_inner());
        Ok(Fiber {
            coroutine: ManuallyDrop::new(Coroutine::with_stack(stack, body)),
            thread_pointer: inheritance.thread_pointer.into_inner(),
            handle: handle as usize,
            owner_id: inheritance.thread_id.into_inner(),
        })
    }

    /// Runs the thread until its next request.
    pub(crate) fn answer(&mut self, number: isize) -> Request {
        match self.switch(Answer::Number(number)) {
            CoroutineResult::Yield(Suspension::Request(request)) => request,
            _ => unreachable!("a thread ends with a request"),
        }
    }

    /// The calls that have led to the last request.
    pub(crate) fn stack(&mut self) -> Backtrace {
        match self.coroutine.started().then(|| self.switch(Answer::CaptureStack)) {
            Some(CoroutineResult::Yield(Suspension::Stack(stack))) => *stack,
            _ => Backtrace::disabled(),
        }
    }

    /// The compiler assumes that the thread-locals of a function never move, so this one has none.
    #[inline(never)]
    fn switch(&mut self, answer: Answer) -> CoroutineResult<Suspension, ()> {
        let own = thread_pointer();
        // SAFETY: the thread that had these thread-locals has ended.
        unsafe {
            set_thread_pointer(self.thread_pointer);
            let suspension = self.coroutine.resume(answer);
            set_thread_pointer(own);
            suspension
        }
    }
}
