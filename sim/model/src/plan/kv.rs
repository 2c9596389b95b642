//! The operations of clients of a key/value service or of a shard controller, as data.
//!
//! A plan cannot contain the expected value of a compare-and-set, because it is unknown before the
//! run. The client compares with the value or version that it last observed. For the same reason, a
//! client continues a scan after the last key that it received.
//!
//! In keys, prefixes and values, a character up to U+00FF stands for one byte: the byte with the
//! same number. So a plan can contain keys that are not valid UTF-8.

use super::txn::{PlannedOp, PlannedTxn};
use crate::plan::ring::RingQuorums;
use serde::{Deserialize, Serialize};

/// One operation on a key/value service, or on the controller of a sharded one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum KvOp {
    /// Read a key.
    Get {
        /// The key.
        key: String,
    },
    /// Write a key.
    Put {
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// Append to the value of a key.
    Append {
        /// The key.
        key: String,
        /// The suffix.
        value: String,
    },
    /// Delete a key.
    Delete {
        /// The key.
        key: String,
    },
    /// Write a key if it still has the value that this client last observed.
    Cas {
        /// The key.
        key: String,
        /// Compare versions instead of values.
        #[serde(default)]
        by_version: bool,
        /// The new value.
        value: String,
    },
    /// Read the keys with a prefix, and their values.
    Scan {
        /// The prefix.
        prefix: String,
        /// Maximum number of keys.
        limit: u32,
    },
    /// Shard controller: add groups.
    Join {
        /// Numbers of the groups in the plan.
        groups: Vec<u32>,
    },
    /// Shard controller: remove groups.
    Leave {
        /// Numbers of the groups in the plan.
        groups: Vec<u32>,
    },
    /// Shard controller: assign a shard to a group.
    Move {
        /// Number of the shard, from 0.
        shard: u32,
        /// Number of the new owner in the plan.
        group: u32,
    },
    /// Shard controller: read a configuration.
    Config {
        /// Number of the configuration. `None`: the latest.
        #[serde(default)]
        num: Option<u64>,
    },
    /// Continue the last successful scan of this client after the last key that it returned. If no
    /// more keys match the prefix, begin again at the first key. Without an earlier scan, begin to
    /// scan all keys.
    NextPage {
        /// Maximum number of keys.
        limit: u32,
    },
    /// Shard controller: replace the list of a group's servers, after a membership change.
    SetServers {
        /// Number of the group in the plan.
        group: u32,
        /// Numbers of the servers. Clients look for the leader in this order.
        servers: Vec<u32>,
    },
    /// Write a key if it exists.
    Update {
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// Read a key at any server of its group, not only at the leader.
    GetAnywhere {
        /// The key.
        key: String,
        /// Accept a value that is out of date.
        #[serde(default)]
        stale: bool,
    },
    /// Append to the value of a key, and repeat the operation through another clerk. If the service
    /// recognizes no such repetition, the client appends only once.
    AppendTwice {
        /// The key.
        key: String,
        /// The suffix.
        value: String,
    },
    /// Execute a transaction.
    Txn(PlannedTxn),
    /// Read the changes of the keys with a prefix, after those that this client has received for
    /// the same prefix and store. If the store no longer has them, the next `watch` continues with
    /// the oldest changes that the store had.
    Watch {
        /// The prefix.
        prefix: String,
        /// A sharded store reports the changes in the shard of this key. `None`: of the prefix.
        #[serde(default)]
        store_of: Option<String>,
        /// Skip all changes so far.
        #[serde(default)]
        from_now: bool,
    },
    /// Ring: use these quorums for the later operations of this client.
    UseQuorums(RingQuorums),
    /// Ring: let a server join, leave, or change its weight. Do not wait until the keys have moved.
    SetVirtualNodes {
        /// Number of the server.
        server: u32,
        /// Its new number of virtual nodes. With 0, it leaves.
        count: u32,
        /// The range of the circle for the new virtual nodes, from 0 to 31. `None`: anywhere.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        range: Option<u32>,
    },
    /// An operation that a [black box](crate::system::black_box) defines, or a command of Redis
    /// that is no [`KvOp::Txn`].
    Custom(serde_json::Value),
}

impl KvOp {
    /// A transaction without guards.
    pub fn txn(ops: impl IntoIterator<Item = PlannedOp>) -> KvOp {
        KvOp::Txn(PlannedTxn { ops: ops.into_iter().collect(), ..PlannedTxn::default() })
    }

    /// Reads the next changes of the keys with a prefix, in the store of this prefix.
    pub fn watch(prefix: &str) -> KvOp {
        KvOp::Watch { prefix: prefix.into(), store_of: None, from_now: false }
    }

    /// Whether only a ring has this operation.
    pub fn is_only_for_ring(&self) -> bool {
        matches!(self, KvOp::UseQuorums(_) | KvOp::SetVirtualNodes { .. })
    }

    /// Whether a ring has this operation. There, a put or a delete replaces the values that its
    /// client has last read.
    pub fn is_for_ring(&self) -> bool {
        self.is_only_for_ring()
            || matches!(self, KvOp::Get { .. } | KvOp::Put { .. } | KvOp::Delete { .. })
    }

    /// Whether this operation is for a shard controller.
    pub fn is_for_controller(&self) -> bool {
        matches!(
            self,
            KvOp::Join { .. }
                | KvOp::Leave { .. }
                | KvOp::Move { .. }
                | KvOp::Config { .. }
                | KvOp::SetServers { .. }
        )
    }
}
