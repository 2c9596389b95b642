//! Backups of a running cluster, and their restoration into another one.
//!
//! A backup has all shards as they were at one instant after the backup began, and each transaction
//! completely or not at all. It keeps keys, values, flags and expiry times. Versions,
//! revisions and sessions start again in the restored cluster.

pub(crate) mod file;
pub(crate) mod neighbors;
pub(crate) mod recovering;
pub(crate) mod restoring;
pub mod ring;
mod saving;

pub use file::{examine, stage, verify};
pub use restoring::restore;
pub use saving::{save, save_available};

use crate::client::ClientError;
use serde::{Deserialize, Serialize};
use shardlab::operations::Inventory;
use shardlab::rsm::download::Unavailable;
use shardlab::shardmaster::{GroupId, ShardId};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

/// Why a backup was not written or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot use `{}`: {error}", .path.display())]
    File { path: PathBuf, error: io::Error },
    #[error("`{}` is corrupt or is not a backup: {detail}", .path.display())]
    Damaged { path: PathBuf, detail: String },
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("{0}: {1}; check `cluster status`")]
    Unavailable(GroupId, Unavailable),
    #[error("cannot read the state of {0}: use the version of this command that its nodes run")]
    Unreadable(GroupId),
    #[error("shard {0} is still moving, or no group owns it; check `cluster status` and retry")]
    NotServed(u32),
}

/// What a backup contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The id of the cluster.
    pub cluster: u64,
    pub shards: u32,
    pub keys: u64,
    /// The size of all keys and values.
    pub bytes: u64,
}

/// What a backup contains, and what it lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Coverage {
    pub summary: Summary,
    /// The shards that were unavailable. If there are any, the backup is *partial*.
    pub missing: BTreeSet<ShardId>,
    pub(crate) inventory: Inventory,
}

impl Coverage {
    fn new(summary: Summary, inventory: Inventory) -> Coverage {
        Coverage { summary, missing: inventory.missing(), inventory }
    }
}
