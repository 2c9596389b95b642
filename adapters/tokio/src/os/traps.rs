//! The signals that interrupt a guest: for a system call, a reading of the processor's counter, a
//! crash, or a loop without an end.

use super::call::{CallOrigin, MAPPING_SPACES, SystemCall, gate};
use super::fiber::{Ending, Guest, Request};
use super::machine::{can_switch_thread_locals, read_counter, registers, set_result, trap_counter};
use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_W};
use libc::{c_int, c_void, siginfo_t, sock_filter, ucontext_t};
use std::cell::OnceCell;
use std::io;
use std::sync::OnceLock;

/// These concern only memory and the real threads of the host, so the filter lets them through.
const HARMLESS: [libc::c_long; 6] = [
    libc::SYS_rt_sigreturn,
    libc::SYS_brk,
    libc::SYS_membarrier,
    libc::SYS_rseq,
    libc::SYS_set_robust_list,
    libc::SYS_exit,
];
/// It also lets these through, unless they concern a mapped file.
const OF_MEMORY: [libc::c_long; 4] =
    [libc::SYS_madvise, libc::SYS_mprotect, libc::SYS_mremap, libc::SYS_munmap];
/// The instruction of the [gate] is within this many bytes of its start.
const GATE_BYTES: u32 = 48;

const CRASHES: [(c_int, &str); 3] =
    [(libc::SIGSEGV, "SIGSEGV"), (libc::SIGBUS, "SIGBUS"), (libc::SIGILL, "SIGILL")];
/// An invalid address this close to the stack pointer is in the guard of the stack.
const FRAME_BYTES: usize = 64 << 10;
/// The stack for the signal of a crash is large enough to capture a backtrace.
const SIGNAL_STACK_BYTES: usize = 256 << 10;

/// The code that Linux maps into each process has at most this size. It reads the real clocks.
const KERNEL_CODE_BYTES: usize = 8 << 10;
const REAL_CLOCK: &str = "reads the real clock without the C library, as `rustix::time` does unless \
                          it is built with `--cfg rustix_use_libc`";

/// Debuggers pass this signal on without stopping.
const TIMER: c_int = libc::SIGVTALRM;
const TICKS_PER_SECOND: u32 = 4;
/// A thread may compute for this many seconds without a request.
pub(crate) const LOOP_SECONDS: u32 = 20;

static EARLIER_HANDLERS: OnceLock<[libc::sigaction; CRASHES.len()]> = OnceLock::new();

unsafe extern "C" {
    /// The linker defines these: the start of the program, and the ends of its code and statics.
    static __executable_start: u8;
    pub(super) static etext: u8;
    pub(super) static _end: u8;
}

fn is_in_program(instruction: usize) -> bool {
    ((&raw const __executable_start).addr()..(&raw const etext).addr()).contains(&instruction)
}

/// The timer and the signal stack of a real thread.
struct Watch(libc::timer_t, #[expect(dead_code, reason = "the kernel uses it")] Vec<u8>);

impl Drop for Watch {
    fn drop(&mut self) {
        // SAFETY: the timer exists.
        unsafe { libc::timer_delete(self.0) };
    }
}

thread_local! {
    static WATCH: OnceCell<Result<Watch, String>> = const { OnceCell::new() };
}

/// Lives in the panic hook. tokio catches panics, so only the hook sees them all.
struct PanicWatch;

impl PanicWatch {
    fn install() {
        let earlier = std::panic::take_hook();
        let watch = PanicWatch;
        std::panic::set_hook(Box::new(move |info| {
            let _watch = &watch;
            Guest::current().map_or_else(|| earlier(info), |guest| guest.note_panic(info));
        }));
    }
}

/// The program has replaced the hook.
impl Drop for PanicWatch {
    fn drop(&mut self) {
        PanicWatch::install();
    }
}

/// Prepares this real thread for guests. That cannot be undone, but each run has its own thread.
pub(crate) fn watch_this_thread() -> Result<(), String> {
    EARLIER_HANDLERS.get_or_init(|| {
        PanicWatch::install();
        install(libc::SIGSYS, on_call, 0);
        install(TIMER, on_tick, libc::SA_RESTART);
        CRASHES.map(|(signal, _)| install(signal, on_crash, libc::SA_ONSTACK))
    });
    let begin = || match can_switch_thread_locals() {
        true => begin_watch().map_err(|why| format!("Linux refuses a timer or seccomp: {why}")),
        false => Err("the test needs Linux 5.9 or later, and a processor with FSGSBASE".into()),
    };
    WATCH.with(|it| it.get_or_init(begin).as_ref().map(drop).map_err(String::clone))
}

fn begin_watch() -> io::Result<Watch> {
    let check = |result: c_int| if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) };
    let mut stack = Vec::<u8>::with_capacity(SIGNAL_STACK_BYTES);
    let mut filter = filter();
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    let tick = libc::timespec { tv_sec: 0, tv_nsec: (1_000_000_000 / TICKS_PER_SECOND).into() };
    // SAFETY: all pointers are valid, and the thread keeps the stack until it ends.
    unsafe {
        let ss_sp = stack.as_mut_ptr().cast();
        let range = libc::stack_t { ss_sp, ss_flags: 0, ss_size: SIGNAL_STACK_BYTES };
        check(libc::sigaltstack(&raw const range, std::ptr::null_mut()))?;

        let mut event: libc::sigevent = std::mem::zeroed();
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_notify_thread_id = libc::gettid();
        event.sigev_signo = TIMER;
        let mut timer = std::ptr::null_mut();
        check(libc::timer_create(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut event, &raw mut timer))?;
        let watch = Watch(timer, stack);
        let ticks = libc::itimerspec { it_interval: tick, it_value: tick };
        check(libc::timer_settime(timer, 0, &raw const ticks, std::ptr::null_mut()))?;

        check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize))?;
        let mode = libc::SECCOMP_MODE_FILTER as usize;
        check(libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program))?;
        trap_counter(true);
        Ok(watch)
    }
}

/// A classic BPF program over `seccomp_data`.
fn filter() -> Vec<sock_filter> {
    const NUMBER: u32 = 0;
    const INSTRUCTION: u32 = 8;
    const ARGUMENTS: u32 = 16;
    let step = |code: u32, k, jt, jf| sock_filter { code: code as u16, jt, jf, k };
    let load = |offset| step(BPF_LD | BPF_W | BPF_ABS, offset, 0, 0);
    let skip_unless = |test, value, steps| step(BPF_JMP | test, value, 0, steps);
    let allow = step(BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0);
    let mut steps = vec![
        load(INSTRUCTION + 4),
        skip_unless(BPF_JEQ, (gate() >> 32) as u32, 4),
        load(INSTRUCTION),
        skip_unless(BPF_JGE, gate() as u32, 2),
        step(BPF_JMP | BPF_JGE, gate() as u32 + GATE_BYTES, 1, 0),
        allow,
        load(NUMBER),
    ];
    steps.extend(HARMLESS.iter().flat_map(|it| [skip_unless(BPF_JEQ, *it as u32, 1), allow]));
    // A new thread cannot begin in a signal handler. The filter cannot read the flags of `clone3`,
    // so the C library must use the older call.
    let missing = step(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32, 0, 0);
    steps.extend([skip_unless(BPF_JEQ, libc::SYS_clone3 as u32, 1), missing]);
    let flags =
        [(libc::SYS_mmap, 3, libc::MAP_ANONYMOUS), (libc::SYS_clone, 0, libc::CLONE_THREAD)];
    for (number, nth, flag) in flags {
        steps.extend([load(NUMBER), skip_unless(BPF_JEQ, number as u32, 3)]);
        steps.extend([load(ARGUMENTS + 8 * nth), skip_unless(BPF_JSET, flag as u32, 1), allow]);
    }
    let [first, end] = [MAPPING_SPACES.start, MAPPING_SPACES.end].map(|it| (it >> 32) as u32);
    for number in OF_MEMORY {
        steps.extend([load(NUMBER), skip_unless(BPF_JEQ, number as u32, 4), load(ARGUMENTS + 4)]);
        steps.extend([skip_unless(BPF_JGE, first, 1), skip_unless(BPF_JGE, end, 1), allow]);
    }
    steps.push(step(BPF_RET, libc::SECCOMP_RET_TRAP, 0, 0));
    steps
}

type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// Returns the earlier handler. A guest is suspended within these, so they must block no signal.
fn install(signal: c_int, handler: Handler, flags: c_int) -> libc::sigaction {
    // SAFETY: zero is valid for all fields.
    unsafe {
        let [mut action, mut earlier]: [libc::sigaction; 2] = std::mem::zeroed();
        action.sa_sigaction = handler as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER | flags;
        libc::sigaction(signal, &raw const action, &raw mut earlier);
        earlier
    }
}

/// # Safety
/// Here and below, the arguments are those of a signal to this thread.
unsafe extern "C" fn on_call(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the caller vouches for the context, and each thread has an `errno`.
    unsafe {
        let saved = &mut (*context.cast::<ucontext_t>()).uc_mcontext;
        let registers = registers(saved);
        let mut call = SystemCall::new(registers.call.0, registers.call.1);
        if !is_in_program(registers.instruction) {
            call.origin = CallOrigin::Library;
        }
        let errno = *libc::__errno_location();
        set_result(saved, answer(call));
        *libc::__errno_location() = errno;
    }
}

/// Makes a system call for whichever code runs.
#[inline]
pub(super) fn answer(call: SystemCall) -> isize {
    let Some(guest) = Guest::current() else { return call.on_real_machine() };
    // The allocator reads such a file while it holds a lock that the host may need.
    let is_setting = |path: &[u8]| path.starts_with(b"/proc/sys/");
    if call.number == libc::SYS_openat && call.address(1).text().is_ok_and(is_setting) {
        return -libc::ENOENT as isize;
    }
    guest.ask(Request::Call(call))
}

unsafe extern "C" fn on_tick(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    let Some(guest) = Guest::current() else { return };
    guest.timer_ticks.update(|it| it + 1);
    // SAFETY: the caller vouches for the context.
    let place = registers(unsafe { &(*context.cast::<ucontext_t>()).uc_mcontext }).instruction;
    // Within the C library, the thread may hold the lock of the allocator.
    if guest.timer_ticks.get() > LOOP_SECONDS * TICKS_PER_SECOND && is_in_program(place) {
        guest.end(Ending::EndlessLoop);
    }
}

unsafe extern "C" fn on_crash(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    let nth = CRASHES.iter().position(|it| it.0 == signal).expect("it is installed for these");
    // SAFETY: the caller vouches for the arguments, and the flag gives the type of a handler.
    unsafe {
        let saved = &mut (*context.cast::<ucontext_t>()).uc_mcontext;
        let kernel = libc::getauxval(libc::AT_SYSINFO_EHDR) as usize;
        let is_in_kernel = registers(saved).instruction.wrapping_sub(kernel) < KERNEL_CODE_BYTES;
        let counter = || match Guest::current()? {
            guest if is_in_kernel => guest.end(Ending::Unsupported(REAL_CLOCK.into())),
            guest => Some(guest.clocks.read_counter()),
        };
        if (*info).si_code == libc::SI_KERNEL && read_counter(saved, counter) {
            return;
        } else if let Some(guest) = Guest::current() {
            let stack = registers(saved).stack;
            let is_overflow = (*info).si_addr().addr().abs_diff(stack) < FRAME_BYTES;
            guest.end(if is_overflow {
                Ending::StackOverflow
            } else {
                Ending::Signal(CRASHES[nth].1)
            });
        }
        match EARLIER_HANDLERS.get().map(|all| &all[nth]) {
            Some(earlier) if earlier.sa_flags & libc::SA_SIGINFO != 0 => {
                std::mem::transmute::<usize, Handler>(earlier.sa_sigaction)(signal, info, context);
            }
            // The instruction fails again, and the process ends.
            _ => _ = libc::signal(signal, libc::SIG_DFL),
        }
    }
}
