//! Tests that build Go programs and run them on the host.

mod builds;
mod host;
mod races;
