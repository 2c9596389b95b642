//! Code shared by the fuzz targets and the tests of several packages.

pub mod gauge;
pub mod tape;
pub mod tool;

#[cfg(feature = "web")]
pub use {fantoccini, http_body_util, hyper, hyper_util, url};
