//! The allocator of the command: fast by default, and compact for a node with a memory budget.
//!
//! A simulation allocates many short-lived objects, for which mimalloc is faster. But it has a heap
//! for each thread. The cached pages and the log of a node pass from thread to thread, so each heap
//! grows to their size, and the process takes up to twice what the node uses. Such a node runs on
//! the system's allocator instead, with one heap for all threads.

#![allow(unsafe_code, reason = "a global allocator cannot be written without it")]

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::{CStr, c_char};
use std::sync::OnceLock;

/// With the value `system`, this variable chooses the system's allocator.
const CHOICE: &CStr = c"SHARDLAB_ALLOCATOR";

unsafe extern "C" {
    /// Unlike the functions of `std::env`, this one does not allocate.
    fn getenv(name: *const c_char) -> *const c_char;
}

/// Passes all calls to the allocator that the environment chooses at the first one.
struct ChosenAllocator;

#[global_allocator]
static ALLOCATOR: ChosenAllocator = ChosenAllocator;

#[inline]
fn uses_system() -> bool {
    static USES_SYSTEM: OnceLock<bool> = OnceLock::new();
    // SAFETY: `getenv` returns null or a C string, and this program never changes its environment.
    *USES_SYSTEM.get_or_init(|| unsafe {
        let value = getenv(CHOICE.as_ptr());
        !value.is_null() && CStr::from_ptr(value) == c"system"
    })
}

macro_rules! delegate {
    ($method:ident($($argument:expr),+)) => {
        // SAFETY: the choice never changes, so each block returns to the allocator that made it.
        unsafe {
            if uses_system() {
                System.$method($($argument),+)
            } else {
                MiMalloc.$method($($argument),+)
            }
        }
    };
}

unsafe impl GlobalAlloc for ChosenAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        delegate!(alloc(layout))
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        delegate!(alloc_zeroed(layout))
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        delegate!(dealloc(block, layout))
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        delegate!(realloc(block, layout, size))
    }
}

/// Changes to the compact allocator, unless the environment has chosen another. An allocator cannot
/// change while it has blocks, so this function executes the program again, in the same process.
///
/// # Errors
/// If the program cannot be executed again.
pub fn make_compact() -> std::io::Result<()> {
    use std::os::unix::process::CommandExt;
    use std::{env, process};

    /// Limits the number of heaps of the GNU C library.
    const HEAPS: &str = "MALLOC_ARENA_MAX";
    #[cfg(target_os = "linux")]
    {
        // Where this is not allowed, the node only takes a little more memory.
        _ = rustix::thread::disable_transparent_huge_pages(true);
    }
    let choice = CHOICE.to_str().expect("the name is ASCII");
    let is_compact = uses_system() && env::var_os(HEAPS).is_some();
    if is_compact || (!uses_system() && env::var_os(choice).is_some()) {
        return Ok(());
    }
    let mut again = process::Command::new(env::current_exe()?);
    again.args(env::args_os().skip(1)).env(choice, "system").env(HEAPS, "1");
    Err(again.exec())
}
