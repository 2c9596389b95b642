//! The program of `src/main.rs`.

extern crate foreign_220e376 as foreign;

include!(concat!(env!("OUT_DIR"), "/main.rs"));
