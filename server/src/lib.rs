//! Real nodes: the servers of the labs as processes with sockets and files, their client, and a
//! load test.
//!
//! A node boots the same server as the simulator, a [`shardlab::shardmaster::Server`] or a
//! [`shardlab::shardkv::Server`]. Only its [`labrpc::Env`] differs: it has real sockets, files and
//! clocks.
//!
//! A program uses a cluster through [`client::Client`]. `examples/client.rs` in this package shows
//! how to write and read.
//!
//! | module or type | purpose |
//! |---|---|
//! | [`client`] | the client of a cluster |
//! | [`gateway`] | what a node offers to other programs: HTTP, gRPC, Redis and memcached |
//! | [`node`] | runs one node in this process |
//! | [`ring`] | nodes and clients of a ring, the store without a leader |
//! | [`processes`] | starts, stops and finds node processes on this machine |
//! | [`hosts`] | which machine an address belongs to |
//! | [`names`] | puts the operator's names of nodes into logs and errors |
//! | [`log_queue`] | writes the log of a node without ever making the node wait |
//! | [`metrics`] | the metrics of a node, for Prometheus |
//! | [`mod@bench`] | the load test |
//! | [`backup`] | saves the keys of a running cluster, and restores them |
//! | [`upgrade`] | converts a stopped cluster of an earlier release |
//! | [`StorageConfig`] | the engine of a node, and its memory |
//! | [`ClusterConfig`] | the nodes of a cluster, and the file that lists them |
//! | [`CertificateAuthority`] | signs the certificates of a cluster that uses TLS |
//! | [`DataDir`] | the data directory of a node, which a running node locks |
//! | [`inspection`] | the content of a data directory, without changing it |
//! | [`key_text`] | keys in URLs and on terminals |
//! | [`Registry`] | the known nodes and their addresses, which nodes exchange with each other |
//! | [`Status`] | the reply to a status request |
//! | [`PlantedBug`] | a known bug to plant in a node, to show that a test detects bugs |
//!
//! Each of these folders imports only those before it: `files`, `cluster`, `client`, `metrics`,
//! `gateway`, `node`, `ring`, `bench`.

// The body of an `async fn` is compiled in each package that awaits it, with the optimization level
// of that package. So large functions off the path of a request are `#[inline(never)]` and return a
// `BoxFuture`, which is compiled once, here.

pub mod backup;
pub mod bench;
pub mod client;
mod cluster;
mod files;
pub mod gateway;
pub mod hosts;
pub mod inspection;
pub mod key_text;
pub mod log_queue;
pub mod metrics;
mod migrate;
pub mod node;
pub mod processes;
pub mod ring;
mod runtime;
mod stop;

pub use backup::file::{examine_complete, protection_of_backup};
pub use backup::neighbors::fullest_neighbor;
pub use backup::recovering::{StoppedServers, save_survivors};
pub use backup::restoring::{inventory, restore_shards};
pub use client::disks::{disk_problems, explain_refusal, urgent_disk_problems};
pub use client::report::ClusterReport;
pub use cluster::certificate_authority::provide_certificate;
pub use cluster::disks::ask_for_disk_problems;
pub use cluster::room::{NodeRooms, ask_for_rooms};
pub use kvapi::NO_ROOM;
pub use node::exposure::PortExposure;
pub use node::listeners::cluster_exposure;
pub use ring::connection::{ring_access, with_ring_access};
pub use ring::old_files::RingDataDir;
pub use ring::service::ring_exposure;
pub use runtime::block_on;

pub use cluster::admin::MembershipChangeReply;
pub use cluster::certificate_authority::{CertificateAuthority, CertificateError};
pub use cluster::config::{ClusterConfig, HttpConfig, NodeConfig, NodeRole, RemovedNode};
pub use cluster::data_dir::{DataDir, NodeIdentity};
pub use cluster::grpc_config::GrpcConfig;
pub use cluster::health::GroupHealth;
pub use cluster::names;
pub use cluster::protocol_config::{MemcachedConfig, ProtocolAddresses, RedisConfig};
pub use cluster::registry::{NodeInfo, Registry};
pub use cluster::status::{
    DiskSpace, GroupMembers, LogStatus, NodeCounters, ServiceStatus, Status, format_details,
    status_to_json, status_to_json_with, table, table_with,
};
pub use cluster::storage_config::{Engine, StorageConfig};
pub use files::{ConfigError, DataDirError, Protection};
pub use history::json_text;
pub use labrpc::net::TlsFiles;
pub use migrate::upgrade;
pub use node::planted_bug::PlantedBug;
pub use shardlab::operations::{DrainState, DrainStates};
