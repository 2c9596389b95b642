//! The tests of the package, as one program.

mod files;
mod http;
mod lab;
mod runtime;
mod sockets;
