//! The allocator of the command: fast by default, and compact under a memory budget.
//!
//! A simulation allocates many short-lived objects, for which mimalloc is faster. But it has a heap
//! for each thread. The cached pages and the log of a node pass from thread to thread, so each heap
//! grows to their size, and the process takes up to twice what the node uses. Such a node runs on
//! the system's allocator instead, with one heap for all threads.

#![allow(unsafe_code, reason = "a global allocator cannot be written without it")]

use libmimalloc_sys::mi_malloc;
use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::{CStr, c_char, c_int, c_long};
use std::sync::OnceLock;

/// With the value `system`, this variable chooses the system's allocator.
const CHOICE: &CStr = c"SHARDLAB_ALLOCATOR";

unsafe extern "C" {
    /// Unlike the functions of `std::env`, this one does not allocate.
    fn getenv(name: *const c_char) -> *const c_char;

    /// The environment overrides this value.
    fn mi_option_set_default(option: c_int, value: c_long);
}

/// Passes all calls to the allocator that the environment chooses at the first one.
struct ChosenAllocator;

#[global_allocator]
static ALLOCATOR: ChosenAllocator = ChosenAllocator;

#[inline]
fn uses_system() -> bool {
    static USES_SYSTEM: OnceLock<bool> = OnceLock::new();
    *USES_SYSTEM.get_or_init(|| {
        // SAFETY: `getenv` returns null or a C string, and this program never changes its
        // environment.
        unsafe {
            let value = getenv(CHOICE.as_ptr());
            !value.is_null() && CStr::from_ptr(value) == c"system"
        }
    })
}

macro_rules! delegate {
    ($method:ident($($name:ident: $type:ty),+) -> $result:ty) => {
        #[inline]
        unsafe fn $method(&self, $($name: $type),+) -> $result {
            // SAFETY: the choice never changes, so each block returns to its allocator.
            unsafe {
                match uses_system() {
                    true => System.$method($($name),+),
                    false => MiMalloc.$method($($name),+),
                }
            }
        }
    };
}

unsafe impl GlobalAlloc for ChosenAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: each block of mimalloc is aligned for a word, and one function frees all of them.
        unsafe {
            match uses_system() {
                true => System.alloc(layout),
                // `MiMalloc` always asks for an alignment, which takes a slower path.
                false if layout.align() <= align_of::<usize>() => mi_malloc(layout.size()).cast(),
                false => MiMalloc.alloc(layout),
            }
        }
    }

    delegate!(alloc_zeroed(layout: Layout) -> *mut u8);
    delegate!(dealloc(block: *mut u8, layout: Layout) -> ());
    delegate!(realloc(block: *mut u8, layout: Layout, size: usize) -> *mut u8);
}

/// Lets mimalloc keep freed memory for 30 s. A node frees its log at each snapshot, and would pay
/// with page faults to get that memory back. Call this before a second thread starts.
pub fn keep_freed_memory() {
    /// `mi_option_purge_delay`, in milliseconds. Versions 2 and 3 give it this number.
    const PURGE_DELAY: c_int = 15;
    // SAFETY: the function checks the number of the option, and stores one integer.
    unsafe { mi_option_set_default(PURGE_DELAY, 30_000) }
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
    // A block of this size gets its own mapping. In the heap, freed heads would leave large holes.
    let large = (4 << 20).to_string();
    again.env("MALLOC_MMAP_THRESHOLD_", &large).env("MALLOC_TRIM_THRESHOLD_", &large);
    Err(again.exec())
}
