//! What the nodes and the clients of a cluster share. This module runs neither.
//!
//! * `config`, `protocol_config` and `storage_config`: the configuration; `file`: its TOML form;
//! * `certificate_authority`: the certificates; `data_dir`: the directory of a node;
//! * `names`: the names of nodes in messages;
//! * `pings` and `survey`: which nodes are down; `health`: what that means for a group;
//! * `admin`: requests about a node itself; `features`: the release that it runs;
//! * `registry`, `status`, `disks`, `load`, `top_keys` and `scrub`: what the replies contain.

pub(crate) mod admin;
pub(crate) mod certificate_authority;
pub(crate) mod config;
pub(crate) mod data_dir;
pub(crate) mod disks;
pub(crate) mod features;
pub(crate) mod file;
pub(crate) mod grpc_config;
pub(crate) mod health;
pub mod load;
pub mod names;
pub(crate) mod pings;
pub(crate) mod protocol_config;
pub(crate) mod registry;
pub(crate) mod room;
pub(crate) mod scrub;
pub(crate) mod status;
pub(crate) mod storage_config;
pub(crate) mod survey;
pub mod top_keys;

use shardlab::shardkv;
use shardlab::shardmaster::GroupId;

/// How much of its latest changes each shard keeps for watchers, in bytes.
const CHANGE_LOG_BYTES: u64 = 1 << 20;

/// The settings of a group. They determine its state, so all its servers must have the same ones.
pub(crate) fn group_settings(group: GroupId, shards: u32) -> shardkv::GroupSettings {
    let change_log_bytes = CHANGE_LOG_BYTES;
    shardkv::GroupSettings { group, shards, change_log_bytes, ..Default::default() }
}
