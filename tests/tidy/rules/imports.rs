//! Restricts imports to one direction: each of `labgob`, `labrpc`, `sim`, the labs and the tests
//! may import only those before it. Pure files of a lab import only data and functions without I/O.

use super::{Report, caught};
use crate::area::{self, WATCHED, World};
use crate::path::Path;
use crate::source::{Code, Source};

/// The imports that a pure file may use: plain data, and operations on it.
const PURE: &[&str] = &[
    "clippy",
    "crc",
    "kvapi",
    "bytes",
    "crc32fast",
    "labgob",
    "labrpc::Boot",
    "labrpc::DiskError",
    "labrpc::EntryPayload",
    "labrpc::Event",
    "labrpc::Index",
    "labrpc::Members",
    "labrpc::Kind",
    "labrpc::NodeId",
    "labrpc::VoteRefusal",
    "labrpc::Rng",
    "labrpc::Role",
    "labrpc::PartStage",
    "labrpc::ShardChange",
    "labrpc::SourceLine",
    "labrpc::Term",
    "labrpc::Time",
    "labrpc::Tuning",
    "labrpc::settings",
    "labrpc::persister::Directory",
    "labrpc::persister::PersisterBug",
    "labrpc::persister::SnapshotId",
    "labrpc::wal::Records",
    "rpds",
    "serde",
    "sim_model::system::DurableChange",
    "sim_model::system::Recovered",
    "std::array",
    "std::borrow",
    "std::cmp",
    "std::collections",
    "std::convert",
    "std::error",
    "std::fmt",
    "std::hash",
    "std::hint",
    "std::iter",
    "std::marker",
    "std::mem",
    "std::num",
    "std::ops",
    // A constant that the compiler provides.
    "std::panic::Location",
    "std::slice",
    "std::str",
    "std::sync::Arc",
    "std::time::Duration",
    "thiserror",
    "xxhash_rust",
];

/// Primitive types, which look like crates at the start of a path.
const PRIMITIVES: &[&str] = &[
    "bool", "char", "f32", "f64", "i8", "i16", "i32", "i64", "i128", "isize", "str", "u8", "u16",
    "u32", "u64", "u128", "usize",
];

/// Checks a file.
pub fn check(source: &Source, code: &Code, report: Report<'_>) {
    let Some(area) = area::of(&source.path) else {
        return report(
            1,
            "this file belongs to no area: add it to one in tests/tidy/area.rs".into(),
        );
    };
    for path in &code.paths {
        let text = path.text();
        let watched = WATCHED
            .iter()
            .filter(|watched| path.reaches(watched))
            .max_by_key(|watched| watched.len());
        if let Some(watched) = watched.filter(|watched| !area.may_name.contains(watched)) {
            let allowed = area.may_name.join(", ");
            report(
                path.line,
                format!("`{text}`: this file must not import `{watched}`, only {allowed}"),
            );
        } else if area.world == World::Pure
            && let Some(why) = impure(path)
        {
            report(path.line, format!("`{text}`: {why}"));
        }
    }
}

/// Returns the reason why a pure file must not use this path, or `None` if it may.
fn impure(path: &Path) -> Option<&'static str> {
    let first = &*path.segments[0];
    if first == "shardlab" {
        return local(path);
    }
    let is_type = first.starts_with(char::is_uppercase);
    if path.segments.len() == 1
        || is_type
        || PRIMITIVES.contains(&first)
        || PURE.iter().any(|pure| path.reaches(pure))
    {
        return None;
    }
    Some("a pure file must not use this: pass the value as input, or move the code to the driver")
}

/// A pure file may import only pure files, and only directly: a re-export in `mod.rs` could belong
/// to the driver.
fn local(path: &Path) -> Option<&'static str> {
    let [_, lab, name, ..] = &*path.segments else {
        return Some("a pure file imports single files, not the whole lab");
    };
    if lab == "bugs" {
        // The table of planted bugs is data.
        return None;
    }
    if name == "*" || name.starts_with(char::is_uppercase) {
        return Some("a pure file imports a name from the file that defines it, not from mod.rs");
    }
    let inner = path.segments.get(3).map(|inner| format!("src/{lab}/{name}/{inner}.rs"));
    let inner = inner.filter(|file| crate::repository().join(file).exists());
    match area::of(&inner.unwrap_or_else(|| format!("src/{lab}/{name}.rs"))) {
        Some(area) if area.world == World::Pure => None,
        _ => Some("a pure file must not import the driver: reverse the dependency"),
    }
}

#[test]
fn a_pure_file_imports_no_driver_backend_simulator_or_runtime() {
    let code = "use super::node::Node;\nuse labrpc::Env;\nuse labrpc::sim::Lab;\nuse madsim::time;\nuse sim::plan::Plan;\n\
                use tokio::sync::Notify;\nuse std::sync::Mutex;\nuse super::Node;\nuse super::*;\nuse futures::Stream;";
    assert_eq!(caught("imports", "src/raft/core.rs", code), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    let fine = "use super::log::Log; use labrpc::{NodeId, Time}; use std::collections::BTreeMap; use bytes::Bytes;
                fn f() -> u64 { u64::MAX.max(Log::new()) }";
    assert_eq!(caught("imports", "src/raft/core.rs", fine), [0; 0]);
}

#[test]
fn imports_inside_macros_and_under_other_names_are_reported() {
    assert_eq!(caught("imports", "src/raft/node.rs", "fn f() { g!(madsim::time::now()); }"), [1]);
    assert_eq!(
        caught(
            "imports",
            "src/raft/node.rs",
            "use labrpc as below;\n\nfn f() { below::sim::run(); }"
        ),
        [3]
    );
    assert_eq!(
        caught(
            "imports",
            "src/raft/node.rs",
            "//! About madsim::time.\n\nconst A: &str = \"madsim::b\";"
        ),
        [0; 0]
    );
}

#[test]
fn a_campaign_imports_no_command_and_only_adapters_import_the_laboratory() {
    assert_eq!(caught("imports", "sim/src/campaign/pool.rs", "use crate::cli::main;"), [1]);
    assert_eq!(caught("imports", "src/raft/node.rs", "use sim_model::plan::Plan;"), [1]);
    assert_eq!(caught("imports", "src/kvraft/lab.rs", "use sim_model::plan::Plan;"), [0; 0]);
    assert_eq!(caught("imports", "tests/foreign/src/lib.rs", "use shardlab::raft::Raft;"), [1]);
}

#[test]
fn the_disk_decoder_of_the_oracle_shares_no_code_with_the_servers() {
    let code = "use labgob::frame;\nuse labrpc::wal::scan;\nuse labrpc::persister::read_records;\n\
                use super::storage::Record;\nuse labrpc::persister::Directory;";
    assert_eq!(caught("imports", "src/raft/lab/disk_decoder.rs", code), [1, 2, 3, 4]);
}

#[test]
fn only_the_sim_backend_imports_madsim_and_only_the_environment_imports_the_backend() {
    let code = "use madsim::time::Sleep;";
    assert_eq!(caught("imports", "labrpc/src/sim/madsim_timer.rs", code), [0; 0]);
    assert_eq!(caught("imports", "labrpc/src/disk.rs", code), [1]);
    assert_eq!(caught("imports", "labrpc/src/wal.rs", "use crate::sim::World;"), [1]);
    assert_eq!(caught("imports", "labrpc/src/env.rs", "use crate::sim::World;"), [0; 0]);
    assert_eq!(caught("imports", "labgob/src/lib.rs", "use labrpc::Time;"), [1]);
}

#[test]
fn only_the_net_backend_imports_tokio() {
    let code = "use tokio::sync::Notify;\nuse tokio_util::codec::Decoder;\nuse crate::net::Host;";
    assert_eq!(caught("imports", "labrpc/src/net/peer.rs", code), [0; 0]);
    assert_eq!(caught("imports", "labrpc/src/disk.rs", code), [1, 2, 3]);
    assert_eq!(caught("imports", "labrpc/src/sim/madsim_timer.rs", code), [1, 2, 3]);
    assert_eq!(caught("imports", "labrpc/src/env.rs", code), [1, 2]);
    assert_eq!(
        caught("imports", "labrpc/src/net/peer.rs", "use crate::sim::World;\nuse madsim::time;"),
        [1, 2]
    );
    assert_eq!(
        caught("imports", "src/raft/node.rs", code.replace("crate::", "labrpc::").as_str()),
        [1, 2, 3]
    );
}

#[test]
fn the_labs_do_not_import_real_nodes() {
    let code = "use server::Layout;\nuse server::client::Client;";
    assert_eq!(caught("imports", "src/raft/core.rs", code), [1, 2]);
    assert_eq!(caught("imports", "src/shardkv/server_config.rs", code), [1, 2]);
    assert_eq!(caught("imports", "server/src/node/mod.rs", code), [0; 0]);
    let outside = "use labrpc::net::Host;\nuse std::time::Instant;\nuse tokio::time::sleep;";
    assert_eq!(caught("imports", "src/shardkv/server_config.rs", outside), [1, 3]);
    assert_eq!(
        caught("imports", "server/src/node/mod.rs", outside),
        [3],
        "nodes get the time from their environment"
    );
}

#[test]
fn a_file_without_an_area_is_reported() {
    assert_eq!(caught("imports", "attic/old.rs", "fn f() {}"), [1]);
}
