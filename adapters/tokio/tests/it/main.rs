//! The tests of the package, as one program.

#![cfg(target_os = "linux")]

mod clients;
mod conformance;
mod endings;
mod escapes;
mod example;
mod faults;
mod files;
mod http;
mod lab;
mod planted;
mod redb_store;
mod repeats;
mod runtime;
mod sockets;
mod threads;
mod verdicts;
