//! Tests of the environment of a node: `conformance` for both backends, the other modules for one
//! backend each.

#[cfg(feature = "sim")]
mod boots;
#[cfg(feature = "net")]
mod certificates;
mod conformance;
#[cfg(feature = "net")]
mod host_metrics;
#[cfg(feature = "net")]
mod hostile;
#[cfg(feature = "net")]
mod logs;
#[cfg(feature = "net")]
mod machine;
#[cfg(feature = "sim")]
mod madsim_calls;
#[cfg(feature = "net")]
mod net_host;
#[cfg(feature = "sim")]
mod network;
#[cfg(feature = "sim")]
mod outdated;
#[cfg(feature = "sim")]
mod persister;
#[cfg(feature = "sim")]
mod persister_files;
#[cfg(feature = "sim")]
mod runs;
#[cfg(feature = "net")]
mod strangers;
#[cfg(feature = "net")]
mod tls;
#[cfg(feature = "net")]
mod wire;
#[cfg(feature = "sim")]
mod world;
