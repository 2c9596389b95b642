//! The names of release 220e376, so that programs of that release compile.
//!
//! Enums, traits and tuple structs have re-exports, because a type alias offers no constructor and
//! no import of a variant. The compiler does not yet warn about a deprecated re-export.
//!
//! A system of that release implements the traits in [`raft`] and [`kv`]. These cannot be aliases:
//! its code names fields that have other names today, and matches enums that have grown.

// The old names refer to each other. Constants and functions stand in for renamed variants.
#![allow(deprecated, non_snake_case, non_upper_case_globals)]

mod adapter;
mod checks;
pub mod items;
pub mod kv;
pub mod lab;
mod members;
mod oracle_members;
pub mod raft;
mod raft_data;
