//! The tests in `tests`, with the edits that `build.rs` lists, and further tests of the adapter.

extern crate foreign_220e376 as foreign;

mod adapter;

mod bugs {
    include!(concat!(env!("OUT_DIR"), "/bugs.rs"));
}

mod suite {
    include!(concat!(env!("OUT_DIR"), "/suite.rs"));
}
