//! The functions of the C library that the program defines itself. In the host, each passes the
//! call on. Their callers vouch for the arguments, as they do for the real functions.

use super::call::{Address, SystemCall};
use super::fiber::{Ending, Guest, Request, ThreadStart, on_host, yield_turn};
use super::traps::{_end, answer, etext};
use libc::{addrinfo, c_char, c_int, c_long, c_uint, c_void, clockid_t, pthread_attr_t, pthread_t};
use libc::{epoll_event, iovec, off64_t, size_t, ssize_t, timespec};
use madsim::rand::RngCore;
use madsim::time::TimeHandle;
use std::cell::Cell;
use std::ffi::{CStr, CString};
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// A thread that reads the clock this often without a request seems to wait for it.
const READINGS_PER_TURN: u32 = 256;

thread_local! {
    static HAS_READ_CLOCK: Cell<bool> = const { Cell::new(false) };
}

/// Checks that the linker has followed the script of `build.rs`.
pub(crate) fn check_linking() -> Result<(), String> {
    black_box(Instant::now());
    let advice = "the nodes would read the real clock; link with lld or GNU ld, and without LTO";
    if HAS_READ_CLOCK.get() { Ok(()) } else { Err(advice.into()) }
}

/// A result of the kernel as the C library returns it.
#[inline]
fn with_errno(result: isize) -> isize {
    if (-4095..0).contains(&result) {
        // SAFETY: each thread has an `errno`.
        unsafe { *libc::__errno_location() = -result as c_int };
        return -1;
    }
    result
}

/// Defines functions that only make a system call, which then needs no signal.
macro_rules! shortcuts {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty = $number:ident;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $kind),*) -> $result {
            with_errno(answer(SystemCall::new(libc::$number, [$($argument as usize),*]))) as $result
        }
    )*};
}

shortcuts! {
    read(file: c_int, into: *mut c_void, len: size_t) -> ssize_t = SYS_read;
    write(file: c_int, from: *const c_void, len: size_t) -> ssize_t = SYS_write;
    writev(file: c_int, parts: *const iovec, count: c_int) -> ssize_t = SYS_writev;
    pread64(file: c_int, into: *mut c_void, len: size_t, at: off64_t) -> ssize_t = SYS_pread64;
    pwrite64(file: c_int, from: *const c_void, len: size_t, at: off64_t) -> ssize_t = SYS_pwrite64;
    recv(file: c_int, into: *mut c_void, len: size_t, flags: c_int) -> ssize_t = SYS_recvfrom;
    send(file: c_int, from: *const c_void, len: size_t, flags: c_int) -> ssize_t = SYS_sendto;
    epoll_wait(file: c_int, into: *mut epoll_event, len: c_int, ms: c_int) -> c_int = SYS_epoll_pwait;
    sched_yield() -> c_int = SYS_sched_yield;
}

/// Also serves the handler that stops a hung run, in which a signal would be fatal.
#[unsafe(no_mangle)]
unsafe extern "C" fn poll(files: *mut libc::pollfd, count: libc::nfds_t, millis: c_int) -> c_int {
    let ms = c_long::from(millis);
    let mut timeout = timespec { tv_sec: ms / 1_000, tv_nsec: ms % 1_000 * 1_000_000 };
    let timeout = if ms < 0 { 0 } else { (&raw mut timeout) as usize };
    let call = SystemCall::new(libc::SYS_ppoll, [files as usize, count as usize, timeout]);
    with_errno(answer(call)) as c_int
}

/// The real function is variadic, but Linux passes integers in the same way to both.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> c_long {
    with_errno(answer(SystemCall::new(number, [a, b, c, d, e, f]))) as c_long
}

/// `None` outside a run. Within one, the host has madsim's time.
fn simulated_time(clock: clockid_t) -> Option<Duration> {
    let is_wall = [libc::CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE].contains(&clock);
    let Some(guest) = Guest::current() else {
        let run = TimeHandle::try_current()?;
        let date = || run.now_time().duration_since(UNIX_EPOCH).unwrap_or_default();
        return Some(if is_wall { date() } else { run.elapsed() });
    };
    if guest.clock_readings.replace(guest.clock_readings.get() + 1) == READINGS_PER_TURN {
        yield_turn();
    }
    let offset = if is_wall { guest.clocks.wall_offset.load(Relaxed) } else { 0 };
    let nanos = guest.clocks.monotonic.load(Relaxed) + 1;
    guest.clocks.monotonic.store(nanos, Relaxed);
    Some(Duration::from_nanos(nanos.saturating_add_signed(offset)))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sim_tokio_clock_gettime(clock: clockid_t, out: *mut timespec) -> c_int {
    HAS_READ_CLOCK.set(true);
    // SAFETY: see the head of this file.
    unsafe {
        let Some(time) = simulated_time(clock) else {
            return real!(clock_gettime(clockid_t, *mut timespec) -> c_int)(clock, out);
        };
        out.write(timespec { tv_sec: time.as_secs() as _, tv_nsec: time.subsec_nanos().into() });
    }
    0
}

fn wall_time() -> timespec {
    let mut now = timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is valid.
    unsafe { sim_tokio_clock_gettime(libc::CLOCK_REALTIME, &raw mut now) };
    now
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sim_tokio_gettimeofday(out: *mut libc::timeval, _: *mut c_void) -> c_int {
    let timespec { tv_sec, tv_nsec } = wall_time();
    _ = Address::of(out).write(libc::timeval { tv_sec, tv_usec: tv_nsec / 1_000 });
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn time(out: *mut libc::time_t) -> libc::time_t {
    let seconds = wall_time().tv_sec;
    _ = Address::of(out).write(seconds);
    seconds
}

/// Since version 2.41, the real function makes no system call.
#[unsafe(no_mangle)]
unsafe extern "C" fn sim_tokio_getrandom(into: *mut u8, len: size_t, flags: c_uint) -> ssize_t {
    match Address::of(into).buffer(len) {
        Ok(bytes) if Guest::current().is_none() && TimeHandle::try_current().is_some() => {
            madsim::rand::thread_rng().fill_bytes(bytes);
        }
        // The keys of a host's hash maps, which std draws just before a run begins.
        Ok(bytes) if Guest::current().is_none() && len == 16 && flags == libc::GRND_INSECURE => {
            bytes.fill(0);
        }
        _ => {
            let arguments = [into as usize, len, flags as usize];
            return with_errno(answer(SystemCall::new(libc::SYS_getrandom, arguments)));
        }
    }
    len as ssize_t
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    host: *const c_char,
    port: *const c_char,
    hints: *const addrinfo,
    out: *mut *mut addrinfo,
) -> c_int {
    let [port, hints, out] = [port as usize, hints as usize, out as usize];
    // SAFETY: see the head of this file.
    let look_up = move |host: usize| unsafe {
        real!(getaddrinfo(usize, usize, usize, usize) -> c_int)(host, port, hints, out)
    };
    let Some(guest) = Guest::current() else { return look_up(host as usize) };
    // SAFETY: see the head of this file.
    let mut name = (!host.is_null()).then(|| unsafe { CStr::from_ptr(host) }.to_owned());
    // The real function only has to parse an address, and to allocate the result.
    let is_name = |it: &&str| it.parse::<std::net::IpAddr>().is_err();
    if let Some(text) = name.as_deref().map(CStr::to_string_lossy).as_deref().filter(is_name) {
        match guest.ask(Request::Resolve(text.into())) {
            error @ ..0 => return error as c_int,
            ip => name = CString::new(Ipv4Addr::from_bits(ip as u32).to_string()).ok(),
        }
    }
    on_host(async { look_up(name.as_ref().map_or(0, |it| it.as_ptr() as usize)) })
}

type ThreadEntry = unsafe extern "C" fn(usize) -> usize;

/// Defines functions whose body runs only in a guest.
macro_rules! for_guests {
    ($($name:ident($guest:pat, $($argument:ident: $kind:ty),*) -> $result:ty $body:block)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $kind),*) -> $result {
            // SAFETY: see the head of this file.
            unsafe {
                match Guest::current() {
                    Some($guest) => $body,
                    None => real!($name($($kind),*) -> $result)($($argument),*),
                }
            }
        }
    )*};
}

for_guests! {
    pthread_create(
        guest, out: *mut pthread_t, options: *const pthread_attr_t, entry: ThreadEntry, value: usize
    ) -> c_int {
        let body = Box::new(move || entry(value));
        match guest.ask(Request::Spawn(ThreadStart { attributes: options as usize, body })) {
            error @ ..0 => -error as c_int,
            thread => {
                out.write(thread as pthread_t);
                0
            }
        }
    }
    pthread_join(guest, thread: pthread_t, out: *mut usize) -> c_int {
        _ = Address::of(out).write(guest.ask(Request::Join(thread as usize)));
        0
    }
    pthread_detach(_, thread: pthread_t) -> c_int { 0 }
    pthread_exit(guest, result: usize) -> ! { guest.finish(result) }
    __cxa_thread_atexit_impl(
        guest, destructor: unsafe extern "C" fn(*mut c_void), value: *mut c_void, owner: usize
    ) -> c_int {
        guest.destructors.borrow_mut().push((destructor, value));
        0
    }
    // The real functions would take the locks of the allocator, or leave no stack to show.
    fork(guest,) -> libc::pid_t { refuse_process(guest) }
    posix_spawn(guest, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_int {
        refuse_process(guest)
    }
    posix_spawnp(guest, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_int {
        refuse_process(guest)
    }
    abort(guest,) -> ! { guest.end(Ending::Abort) }
    exit(guest, status: c_int) -> ! {
        allow_another_exit();
        guest.end(Ending::Exit(status))
    }
}

fn refuse_process(guest: &Guest) -> ! {
    guest.end(Ending::Unsupported("starts a process".into()))
}

/// std lets only the first thread exit, and stops all later ones for good, including the host. A
/// private static identifies that thread by the address of its `errno`, so this clears the static.
fn allow_another_exit() {
    let statics = (&raw const __bss_start).addr().next_multiple_of(8)..(&raw const _end).addr() - 7;
    // SAFETY: these words are aligned, and belong to the statics that begin as zero.
    unsafe {
        let own = libc::__errno_location() as usize;
        let words = statics.step_by(8).map(|it| AtomicUsize::from_ptr(it as *mut usize));
        words.filter(|it| it.load(Relaxed) == own).for_each(|it| it.store(0, Relaxed));
    }
}

unsafe extern "C" {
    static __bss_start: u8;
}

impl Address {
    /// Whether this is in a static of the program.
    pub(crate) fn is_static(self) -> bool {
        (Address::of(&raw const etext)..Address::of(&raw const _end)).contains(&self)
    }
}

/// The function that a guest has registered for a signal.
#[derive(Clone, Copy)]
pub(crate) struct SignalHandler(usize);

impl SignalHandler {
    /// From the second argument of `rt_sigaction`. `None` unless the action is a function.
    pub(crate) fn of(action: Address) -> Option<SignalHandler> {
        action.read().ok().filter(|it| *it > libc::SIG_IGN).map(SignalHandler)
    }

    /// Call this in a guest.
    pub(crate) fn call(self, signal: c_int) {
        type Handler = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);
        // SAFETY: a handler has this type, or one with only the first argument.
        unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            info.si_signo = signal;
            std::mem::transmute::<usize, Handler>(self.0)(
                signal,
                &raw mut info,
                std::ptr::null_mut(),
            );
        }
    }
}
