//! Notices a node that uses the real machine, which no fault reaches.
//!
//! Sockets, processes and changes to files fail the run before they take effect. A read of a file
//! only earns a warning, because servers read their configuration and certificates.

use super::{NodeOs, for_node};
use crate::caller::UserCall;
use crate::checks::STAYS_SIMULATED;
use crate::machine::BootMachine;
use crate::panics::{self, REAL_SOCKET};
use crate::std_fs;
use labrpc::lock;
use libc::{DIR, c_char, c_int, c_uint, c_void, mode_t, pid_t};
use std::backtrace::Backtrace;
use std::env::current_exe;
use std::ffi::{CStr, OsStr};
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Once;

/// The C library and other packages read these on their own.
const SYSTEM_PATHS: [&str; 6] = ["/dev", "/etc", "/lib", "/proc", "/sys", "/usr"];
const REAL_IO: &str = "tokio cannot wait for a real socket or pipe; use `sim_tokio::net`";
const REAL_SLEEP: &str = "no simulated time passes during this sleep; use `tokio::time::sleep`";
const REAL_PROCESS: &str = "a simulated node cannot start a process";

fn with_caller(what: &str) -> String {
    let call = UserCall::of(&Backtrace::force_capture());
    call.map_or(what.into(), |call| format!("{call}: {what}"))
}

/// Fails the run, and returns true.
fn refuse(machine: &BootMachine, why: &str) -> bool {
    if let Some(service) = machine.service.as_ref().filter(|_| !machine.has_crashed()) {
        service.referee.violate(STAYS_SIMULATED, with_caller(why));
    }
    true
}

/// # Safety
/// The path is a C string or null.
unsafe fn refuses_path(machine: &BootMachine, path: *const c_char, changes: bool) -> bool {
    let Some(service) = machine.service.as_ref().filter(|_| !path.is_null()) else { return false };
    // SAFETY: the caller vouches for it.
    let path = Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes()));
    // An empty path stands for a file that is already open.
    let Ok(whole) = std::path::absolute(path) else { return false };
    let is_device = whole.parent() == Some("/dev".as_ref());
    if is_device || service.options.real_paths.iter().any(|it| whole.starts_with(it)) {
        return false;
    }
    let shown = path.display();
    if changes {
        let cure = "use `sim_tokio::std_fs` in place of `std::fs`";
        return refuse(machine, &format!("`{shown}` would change on the real disk; {cure}"));
    }
    if std_fs::has_file(machine, path) {
        let cure = "use `sim_tokio::std_fs` in place of `std::fs` and the methods of `Path`";
        return refuse(
            machine,
            &format!("`{shown}` is not on the real disk, but on the simulated one; {cure}"),
        );
    }
    // A backtrace reads the program, and the files beside it.
    let is_ours = |program: PathBuf| program.parent() == whole.parent();
    if !SYSTEM_PATHS.iter().any(|it| whole.starts_with(it)) && !current_exe().is_ok_and(is_ours) {
        let warning = format!("`{shown}` is read from the real disk, where no fault reaches it");
        lock(&service.counts).warnings.insert(warning);
    }
    false
}

/// Defines functions of the C library that fail with `EPERM` if the condition holds for a node.
macro_rules! guarded {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty = $failure:expr,
        if |$machine:ident $(, $os:ident)?| $is_refused:expr;)*) => {$(
        /// # Safety
        /// As for the real function.
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $kind),*) -> $result {
            // SAFETY: the caller vouches for the arguments.
            unsafe {
                if for_node(|$machine, _os| { $(let $os = _os;)? $is_refused }) == Some(true) {
                    *libc::__errno_location() = libc::EPERM;
                    return $failure;
                }
                real!($name($($kind),*) -> $result)($($argument),*)
            }
        }
    )*};
}

const CHANGING_FLAGS: c_int = libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC;

/// Libraries in C call this function. So do allocators, whose reads must not cause an allocation.
///
/// # Safety
/// As for the real function.
#[unsafe(no_mangle)]
unsafe extern "C" fn open(path: *const c_char, flags: c_int, mut rest: ...) -> c_int {
    let creates = flags & libc::O_CREAT != 0 || flags & libc::O_TMPFILE == libc::O_TMPFILE;
    // SAFETY: the caller vouches for the arguments, which include a mode if it creates a file.
    unsafe {
        let mode: c_uint = if creates { rest.next_arg() } else { 0 };
        let changes = flags & CHANGING_FLAGS != 0;
        if for_node(|machine, _| changes && refuses_path(machine, path, true)) == Some(true) {
            *libc::__errno_location() = libc::EPERM;
            return -1;
        }
        real!(open(*const c_char, c_int, c_uint) -> c_int)(path, flags, mode)
    }
}

// The functions that Rust's standard library calls. `open64` is variadic, as `syscall` is.
guarded! {
    open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int = -1,
        if |machine| refuses_path(machine, path, flags & CHANGING_FLAGS != 0);
    mkdir(path: *const c_char, mode: mode_t) -> c_int = -1,
        if |machine| refuses_path(machine, path, true);
    rmdir(path: *const c_char) -> c_int = -1,
        if |machine| refuses_path(machine, path, true);
    unlink(path: *const c_char) -> c_int = -1,
        if |machine| refuses_path(machine, path, true);
    rename(from: *const c_char, to: *const c_char) -> c_int = -1,
        if |machine| refuses_path(machine, from, true) || refuses_path(machine, to, true);
    linkat(from_at: c_int, from: *const c_char, at: c_int, to: *const c_char, flags: c_int)
        -> c_int = -1,
        if |machine| refuses_path(machine, to, true);
    symlink(target: *const c_char, path: *const c_char) -> c_int = -1,
        if |machine| refuses_path(machine, path, true);
    chmod(path: *const c_char, mode: mode_t) -> c_int = -1,
        if |machine| refuses_path(machine, path, true);
    // `remove_dir_all` opens its directory in this way, and then names only the entries.
    openat64(at: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int = -1,
        if |machine| at == libc::AT_FDCWD
            && refuses_path(machine, path, flags & (CHANGING_FLAGS | libc::O_DIRECTORY) != 0);
    opendir(path: *const c_char) -> *mut DIR = std::ptr::null_mut(),
        if |machine| refuses_path(machine, path, false);
    statx(at: c_int, path: *const c_char, flags: c_int, mask: c_uint, out: *mut c_void)
        -> c_int = -1,
        if |machine| at == libc::AT_FDCWD && refuses_path(machine, path, false);
    socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int = -1,
        if |machine| refuse(machine, REAL_SOCKET);
    epoll_ctl(poller: c_int, action: c_int, file: c_int, event: *mut c_void) -> c_int = -1,
        if |machine, os| action == libc::EPOLL_CTL_ADD && os.is_stepping()
            && refuse(machine, REAL_IO);
    fork() -> pid_t = -1,
        if |machine| refuse(machine, REAL_PROCESS);
    posix_spawnp(
        child: *mut pid_t, file: *const c_char, actions: *const c_void, options: *const c_void,
        arguments: *const c_void, variables: *const c_void
    ) -> c_int = libc::EPERM,
        if |machine| refuse(machine, REAL_PROCESS);
}

/// Returns 0, the result of a sleep that is over.
fn skip_sleep(machine: &BootMachine, _: &NodeOs) -> c_int {
    if let Some(service) = &machine.service
        && !lock(&service.counts).warnings.iter().any(|it| it.ends_with(REAL_SLEEP))
    {
        let warning = with_caller(REAL_SLEEP);
        lock(&service.counts).warnings.insert(warning);
    }
    0
}

/// # Safety
/// As for the real function.
#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(time: *const c_void, rest: *mut c_void) -> c_int {
    // SAFETY: the caller vouches for the arguments.
    let sleep = || unsafe { real!(nanosleep(*const c_void, *mut c_void) -> c_int)(time, rest) };
    for_node(skip_sleep).unwrap_or_else(sleep)
}

/// # Safety
/// As for the real function.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: c_int,
    flags: c_int,
    time: *const c_void,
    rest: *mut c_void,
) -> c_int {
    // SAFETY: the caller vouches for the arguments.
    for_node(skip_sleep).unwrap_or_else(|| unsafe {
        let real = real!(clock_nanosleep(c_int, c_int, *const c_void, *mut c_void) -> c_int);
        real(clock, flags, time, rest)
    })
}

/// The report of a run that has died shows its last events, so this adds the cause to them.
#[unsafe(no_mangle)]
extern "C" fn abort() -> ! {
    for_node(|_, _| {
        let cause = panics::take_latest().map(|it| format!(" after the panic: {it}"));
        let what = with_caller(&format!("the process aborts{}", cause.unwrap_or_default()));
        labrpc::sim::print(format_args!("{what}\n"));
    });
    // SAFETY: the call has no preconditions.
    unsafe { real!(abort() -> !)() }
}

/// `exit` in a node would end all tests, and with the status 0 they would seem to have passed.
pub(super) fn watch_exit() {
    extern "C" fn at_exit() {
        for_node(|_, os| {
            let why = with_caller("a simulated node cannot exit; return an error instead");
            _ = writeln!(std::io::stderr(), "error in {}: {why}", os.run_name);
            // SAFETY: the call has no preconditions.
            unsafe { libc::_exit(101) }
        });
    }
    static INSTALL: Once = Once::new();
    // SAFETY: the function lives as long as the program.
    INSTALL.call_once(|| _ = unsafe { libc::atexit(at_exit) });
}
