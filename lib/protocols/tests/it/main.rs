//! The tests of the protocols, in one binary because linking dominates the build.

mod backend;
mod memcached;
#[path = "../../../../tests/fuzz/src/null_backend.rs"]
mod null_backend;
mod parsers;
mod redis;
