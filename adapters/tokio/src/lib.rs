//! Runs a service on real tokio in the laboratory.
//!
//! * [`TokioService`] gives servers and their client the faults, the checks and the reports.
//! * [`net`] and [`fs`] take the place of `tokio::net` and `tokio::fs`.
//! * [`BootRuntime`] is the runtime alone, for the adapter of a library.
//!
//! `docs/how-to/test-a-tokio-service.md` is the guide.

#![warn(missing_docs, unreachable_pub)]

#[cfg(not(tokio_unstable))]
compile_error!(
    "sim-tokio needs `--cfg tokio_unstable`: run cargo inside the directory `adapters`, or copy \
     its `.cargo/config.toml`"
);

mod client;
pub mod fs;
mod machine;
pub mod net;
mod panics;
mod runtime;
mod service;
mod system;
mod testing;

pub use client::ServiceResult;
pub use machine::wall_clock;
pub use runtime::BootRuntime;
pub use service::TokioService;
pub use sim_streams::internal::FaultKind as ServerFault;
pub use system::ServiceNode;
