//! What the adapters of openraft 0.9 and 0.10 share. This package must not depend on either.

pub mod clock;
mod log;
mod parts;
mod requests;
pub mod settings;
mod snapshots;

pub use parts::{IDS, ServerNotes, ServerParts, ShownState};
pub use requests::Replied;
pub use snapshots::PendingSnapshot;
