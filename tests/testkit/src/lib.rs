//! Code shared by the fuzz targets and the tests of several packages.

pub mod gauge;
pub mod tape;
pub mod tool;
