//! Tests an unchanged Rust service in a deterministic simulator, with faults of the network, the
//! disks and the clocks. This complete test checks a small key/value server:
//!
#![doc = concat!("```ignore\n", include_str!("../tests/it/example.rs"), "```")]
//!
//! Run it with `RUSTFLAGS='--cfg madsim --cfg tokio_unstable' cargo test`.
//!
//! * [`TokioService`] describes the servers and their client, and runs the test. The system calls
//!   of their threads reach a simulated network and disk.
//! * [`BootRuntime`] is a runtime of tokio alone, for the adapter of a library.
//!
//! `docs/how-to/test-a-tokio-service.md` is the guide.

#![warn(missing_docs, unreachable_pub)]
#![deny(unsafe_code)]
#![cfg_attr(not(simulated_os), allow(dead_code, reason = "no test runs"))]

#[cfg(not(tokio_unstable))]
compile_error!(
    "sim-tokio needs `--cfg tokio_unstable`: run RUSTFLAGS='--cfg madsim --cfg tokio_unstable' \
     cargo test"
);

mod boot;
#[cfg(simulated_os)]
mod checks;
#[cfg(simulated_os)]
mod client;
#[cfg(simulated_os)]
mod counts;
mod launch;
#[cfg(simulated_os)]
mod live_tasks;
mod logs;
#[cfg(simulated_os)]
mod nodes;
#[cfg(simulated_os)]
mod os;
mod padding;
#[cfg(simulated_os)]
mod process;
mod service;
mod settings;
#[cfg(simulated_os)]
mod stacks;
#[cfg(simulated_os)]
mod system;
#[cfg_attr(not(simulated_os), path = "unsupported.rs")]
mod testing;
mod user_code;

pub use boot::BootRuntime;
pub use service::TokioService;
pub use sim_streams::FaultKind as ServerFault;
pub use user_code::{NotExecuted, ServiceNode, ServiceResult};
