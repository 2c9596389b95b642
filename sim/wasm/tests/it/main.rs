//! Tests that build Go programs and run them on the host.

mod builds;
#[cfg(target_os = "linux")]
mod conformance;
mod host;
mod races;
