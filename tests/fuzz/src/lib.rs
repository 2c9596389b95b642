//! Properties of shardlab's decoders for arbitrary input.
//!
//! Each module has a function `holds`, which checks the properties of one decoder for one input.
//! The function interprets the input as a tape of decisions: what to encode, and how to damage and
//! fragment the result. A fuzzer searches for an input that violates a property. The tests of
//! `labrpc` and `shardlab` include the same files and run them on random bytes, so the properties
//! are also checked without a fuzzer.
//!
//! The modules refer to each other with `super`, because those tests include them at other paths.

pub mod draw;
pub mod frames;
pub mod handshake;
pub mod memcached;
pub mod messages;
pub mod null_backend;
pub mod parsers;
pub mod redis;
pub mod wal;

pub use testkit::{gauge, tape};
