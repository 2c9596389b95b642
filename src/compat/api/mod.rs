//! The names of release 220e376, so that programs of that release compile.
//!
//! Enums, traits and tuple structs have re-exports, because a type alias offers no constructor and
//! no import of a variant. The compiler does not yet warn about a deprecated re-export.

// The old names refer to each other. Constants and functions stand in for renamed variants.
#![allow(deprecated, non_snake_case, non_upper_case_globals)]

pub mod items;
mod raft_members;
mod services_members;

// In release 0.1.1, the compiler implements these traits by itself. A node reads its engine only
// through views that never change, and a table pins no value.
impl std::panic::UnwindSafe for crate::ring::RingNode {}
impl std::panic::RefUnwindSafe for crate::ring::RingNode {}
impl<V> Unpin for crate::engine::Table<V> {}
