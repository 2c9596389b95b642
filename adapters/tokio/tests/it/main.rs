//! The tests of the package, as one program.

#[cfg(target_os = "linux")]
mod conformance;
mod faults;
mod files;
mod http;
mod lab;
mod planted;
mod runtime;
mod sockets;
