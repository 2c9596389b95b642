//! Tests of the `shardlab` command in the simulator: its output, and whether its runs equal those
//! of the library.

mod command_tree;
mod commands;
#[cfg(feature = "zoo")]
mod course;
mod debugging;
mod determinism;
#[cfg(feature = "zoo")]
mod forks;
mod go_assertions;
mod go_course_limits;
mod go_deployments;
mod go_faults;
mod go_labs;
mod go_mapreduce;
mod go_servers;
mod inspection;
mod installation;
mod planted_store;
#[cfg(feature = "zoo")]
mod reference;
mod report;
mod ring_operators;
#[cfg(feature = "zoo")]
mod shrink;
mod stored;
mod stored_versions;
#[cfg(feature = "zoo")]
mod timelines;
#[cfg(feature = "zoo")]
mod user_files;
