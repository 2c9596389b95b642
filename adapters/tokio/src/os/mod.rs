//! Runs unchanged code so that each of its system calls comes to the simulator. This module has
//! all the `unsafe` code of the package, and knows nothing of files or sockets.
//!
//! A run has one real thread. Its code is either that of the simulator, which is the *host*, or
//! that of a node, which is a *guest*.
//!
//! * [`fiber`]: each thread of a node is a coroutine with thread-locals of its own. It runs until
//!   it has a [`Request`], which the host answers.
//! * [`traps`]: a seccomp filter turns each system call of the real thread into a signal. For a
//!   guest, the handler makes it a request. So nothing escapes, not even inline assembly.
//! * [`library`]: the program defines a few functions of the C library itself, and the linker
//!   prefers those. Some of them make no system call, and the others are too frequent for a signal.
//! * [`call`]: the arguments of a system call, through which the host reaches a guest's memory.
//! * [`machine`]: the registers of each kind of processor.

#![allow(unsafe_code, reason = "see above")]

/// The function of the C library that has this name and these types.
macro_rules! real {
    ($name:ident($($argument:ty),*) -> $result:ty) => {{
        static ADDRESS: crate::os::RealFunction = crate::os::RealFunction::new();
        let address = ADDRESS.get(concat!(stringify!($name), "\0"));
        std::mem::transmute::<usize, unsafe extern "C" fn($($argument),*) -> $result>(address)
    }};
}

mod call;
mod fiber;
mod library;
mod machine;
mod traps;

pub(crate) use call::{Address, CallOrigin, MappingSpace, SystemCall, close_real};
pub(crate) use fiber::{
    Ending, Fiber, GuestClocks, Request, ThreadStart, end, on_host, yield_turn,
};
pub(crate) use library::{SignalHandler, check_linking};
pub(crate) use traps::{LOOP_SECONDS, watch_this_thread};

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Turns off the randomization of addresses for a new process.
pub(crate) fn keep_addresses(command: &mut std::process::Command) {
    // SAFETY: the closure makes one system call.
    unsafe {
        std::os::unix::process::CommandExt::pre_exec(command, || {
            libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
            Ok(())
        });
    }
}

/// Keeps the allocator from mapping large blocks. The thread that watches a run allocates one at a
/// moment that varies, which would move the stacks of all later threads.
pub(crate) fn allocate_only_from_heaps() {
    // SAFETY: the call has no preconditions.
    unsafe { libc::mallopt(libc::M_MMAP_MAX, 0) };
}

/// Takes no lock, because a lock would call `syscall`.
struct RealFunction(AtomicUsize);

impl RealFunction {
    const fn new() -> RealFunction {
        RealFunction(AtomicUsize::new(0))
    }

    fn get(&self, name: &str) -> usize {
        if self.0.load(Relaxed) == 0 {
            // SAFETY: the macro ends the name with a zero.
            let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()) };
            assert!(!address.is_null(), "the C library lacks {name:?}");
            self.0.store(address as usize, Relaxed);
        }
        self.0.load(Relaxed)
    }
}
