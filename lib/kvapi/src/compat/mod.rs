//! Forms and names that the releases have fixed.

mod encoding;
pub(crate) mod extended;
mod released;
