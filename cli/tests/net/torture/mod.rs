//! A cluster of real processes under faults and load.
//!
//! * `plan`: the faults and configuration changes, generated from a seed;
//! * `nemesis`: executes the plan;
//! * `links`: cuts links between nodes, if the machine supports it;
//! * `small_disk`: a file system that fills up, if the machine supports it;
//! * `load`: the clients and their operations;
//! * `shared_keys`: the operations on the keys that clients of all interfaces share;
//! * `text_client`: clients for the protocols of Redis and memcached;
//! * `bank`: transactions across groups, and backups;
//! * `expiry_check`: checks that no key expires early;
//! * `append_check`: checks that every acknowledged append is present once;
//! * `run`: a complete test.

mod append_check;
mod bank;
mod expiry_check;
mod extended;
pub mod links;
mod load;
mod nemesis;
mod plan;
mod run;
mod shared_keys;
pub mod small_disk;
pub mod tests;
mod text_client;
