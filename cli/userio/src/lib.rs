//! The package `userio`, at its place in release 0.1.2.

pub use current::*;
