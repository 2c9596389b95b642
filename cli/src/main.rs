//! The `shardlab` command: runs the labs in the simulator (feature `sim`) and as real clusters
//! (feature `net`).

mod allocator;
#[cfg(feature = "net")]
mod commands;

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: allocator::ChosenAllocator = allocator::ChosenAllocator;

#[cfg(all(feature = "sim", feature = "net"))]
fn main() -> ExitCode {
    commands::main()
        .unwrap_or_else(|| sim::cli::main_with_help(&shardlab::suites::all(), commands::ABOUT))
}

#[cfg(all(feature = "sim", not(feature = "net")))]
fn main() -> ExitCode {
    sim::cli::main(&shardlab::suites::all())
}

#[cfg(not(feature = "sim"))]
fn main() -> ExitCode {
    commands::main_alone()
}
