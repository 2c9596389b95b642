//! The formats and names of earlier releases. This module converts them to today's, so that no
//! other module knows them.

#[cfg(feature = "net")]
pub(crate) mod release_mark;
