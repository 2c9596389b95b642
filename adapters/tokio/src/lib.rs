//! Tests a tokio service in a deterministic simulator, with faults of the network, the disks and
//! the clocks. This complete test checks a small key/value server:
//!
#![doc = concat!("```ignore\n", include_str!("../tests/it/example.rs"), "```")]
//!
//! Run it with `RUSTFLAGS='--cfg madsim --cfg tokio_unstable' cargo test`.
//!
//! * [`TokioService`] describes the servers and their client, and runs the test.
//! * The package can take the place of `tokio`. Its [`net`], [`fs`], [`task`] and `signal` are
//!   simulated, and the other modules are tokio's own.
//! * [`std_fs`] takes the place of `std::fs`.
//! * [`BootRuntime`] is the runtime alone, for the adapter of a library.
//!
//! `docs/how-to/test-a-tokio-service.md` is the guide.

#![warn(missing_docs, unreachable_pub)]

#[cfg(not(tokio_unstable))]
compile_error!(
    "sim-tokio needs `--cfg tokio_unstable`: run cargo inside the directory `adapters`, or copy \
     its `.cargo/config.toml`"
);

mod boot;
mod caller;
mod checks;
mod client;
mod counts;
pub mod fs;
mod live_tasks;
mod logs;
mod machine;
pub mod net;
mod open_files;
#[cfg_attr(not(simulated_os), path = "os/unsupported.rs")]
mod os;
mod padding;
mod panics;
mod service;
mod settings;
#[cfg(feature = "signal")]
pub mod signal;
pub mod std_fs;
mod system;
pub mod task;
mod testing;
mod ticks;

pub use boot::BootRuntime;
pub use client::{NotExecuted, ServiceResult};
pub use machine::wall_clock;
pub use service::TokioService;
pub use sim_streams::FaultKind as ServerFault;
pub use system::ServiceNode;

#[cfg(feature = "process")]
#[doc(no_inline)]
pub use tokio::process;
#[doc(no_inline)]
pub use tokio::{io, pin, runtime, spawn, sync, task_local, time};
#[cfg(feature = "macros")]
#[doc(no_inline)]
pub use tokio::{join, main, select, test, try_join};
