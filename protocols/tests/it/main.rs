//! The tests of the protocols, in one binary because linking dominates the build.

mod backend;
mod redis;
