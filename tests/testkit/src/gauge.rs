//! Measures the memory use of a computation at the allocator.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct Gauge;

thread_local! {
    /// Bytes that this thread has allocated and not freed.
    static HELD: Cell<isize> = const { Cell::new(0) };
    /// The maximum of `HELD` since the last call to [`peak_memory_of`].
    static MOST: Cell<isize> = const { Cell::new(0) };
    /// The largest single allocation since the last call to [`largest_allocation_of`].
    static LARGEST: Cell<usize> = const { Cell::new(0) };
}

fn note(size: usize) {
    let _ = LARGEST.try_with(|largest| largest.set(largest.get().max(size)));
}

/// Changes the number of allocated bytes. `on_top` bytes are allocated only for a moment.
fn change(by: isize, on_top: usize) {
    let _ = HELD.try_with(|held| {
        held.set(held.get() + by);
        let _ = MOST.try_with(|most| most.set(most.get().max(held.get() + on_top as isize)));
    });
}

#[allow(unsafe_code)] // a global allocator cannot be written without it
unsafe impl GlobalAlloc for Gauge {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        note(layout.size());
        change(layout.size() as isize, 0);
        unsafe { System.alloc(layout) }
    }
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        note(layout.size());
        change(layout.size() as isize, 0);
        unsafe { System.alloc_zeroed(layout) }
    }
    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        change(-(layout.size() as isize), 0);
        unsafe { System.dealloc(at, layout) }
    }
    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        note(size);
        // While the content is moved, both allocations exist.
        change(size as isize - layout.size() as isize, layout.size());
        unsafe { System.realloc(at, layout, size) }
    }
}

#[global_allocator]
static GAUGE: Gauge = Gauge;

/// The number of bytes that this thread has allocated and not freed.
pub fn allocated_bytes() -> isize {
    HELD.get()
}

/// Runs a computation. Returns its result and its peak memory use in bytes.
pub fn peak_memory_of<T>(compute: impl FnOnce() -> T) -> (T, usize) {
    let before = allocated_bytes();
    MOST.set(before);
    let outcome = compute();
    (outcome, usize::try_from(MOST.get() - before).expect("the peak is at least the initial value"))
}

/// Runs a computation and returns its result with the size of its largest single allocation.
pub fn largest_allocation_of<T>(compute: impl FnOnce() -> T) -> (T, usize) {
    LARGEST.set(0);
    let result = compute();
    (result, LARGEST.get())
}
