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
    commands::main().unwrap_or_else(|| laboratory(&[commands::ABOUT]))
}

#[cfg(all(feature = "sim", not(feature = "net")))]
fn main() -> ExitCode {
    laboratory(&[])
}

#[cfg(not(feature = "sim"))]
fn main() -> ExitCode {
    commands::main_alone()
}

/// Runs the commands that use the simulator. `others` describes further commands for the help.
#[cfg(feature = "sim")]
fn laboratory(others: &[&str]) -> ExitCode {
    course::main().or_else(maelstrom::main).unwrap_or_else(|| {
        let suites = [&shardlab::suites::all()[..], &course::reference_suites()].concat();
        let help = [&[course::ABOUT, maelstrom::ABOUT], others].concat().join("\n\n");
        sim::cli::main_as("shardlab", env!("CARGO_PKG_VERSION"), &suites, &help)
    })
}
