//! What can be wrong with the files of a node, and which of these problems its group can repair.

use super::SnapshotId;
use crate::Index;
use crate::disk_op::DiskError;
use crate::wal::Corruption;
use std::fmt;

/// Why a node must not start from the files on its disk.
#[derive(Debug, PartialEq, Eq, Clone, thiserror::Error)]
pub enum RecoveryError {
    /// Bytes that were durable are damaged.
    #[error(
        "`{file}` is {damage}. The disk lost data that it had confirmed. Starting without this \
         data, or from an older copy of the files, could break promises to other nodes. Remove this \
         node from the cluster, and add a new node with a new name"
    )]
    Damaged {
        /// The damaged file.
        file: String,
        /// Where the damage is, and its kind.
        damage: Corruption,
    },
    /// Something that was durable is missing.
    #[error(
        "the {missing} is missing, but {present} exists. Starting without the {missing}, or from \
         an older copy of the files, could break promises to other nodes. Remove this node from the \
         cluster, and add a new node with a new name"
    )]
    Missing {
        /// What is missing.
        missing: MissingPart,
        /// The evidence that it existed.
        present: String,
    },
    /// The files belong to another node, or have another format.
    #[error(
        "`{file}` was written by {found}, not by {expected}: check the directory and the release"
    )]
    WrongOwner {
        /// The file.
        file: String,
        /// The owner or format found in the file.
        found: String,
        /// The expected owner or format.
        expected: String,
    },
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl RecoveryError {
    /// A bad sector stays bad, so what the device cannot read is lost.
    pub(super) fn unreadable(missing: MissingPart, file: &str) -> RecoveryError {
        let present = format!("a file `{file}`, which the device cannot read,");
        RecoveryError::Missing { missing, present }
    }

    /// What is wrong, without the advice of the full message.
    pub fn problem(&self) -> String {
        match self {
            RecoveryError::Damaged { file, damage } => format!("`{file}` is {damage}"),
            RecoveryError::Missing { missing, present } => {
                format!("the {missing} is missing, but {present} exists")
            }
            RecoveryError::WrongOwner { file, found, expected } => {
                format!("`{file}` was written by {found}, not by {expected}")
            }
            RecoveryError::Disk(error) => error.to_string(),
        }
    }

    /// Whether the files belong to this node, but their log is damaged or incomplete. Then the node
    /// may [replace](super::Persister::replace) the log.
    pub fn is_lost_log(&self) -> bool {
        match self {
            RecoveryError::Damaged { file, .. } => super::log_generation(file).is_some(),
            RecoveryError::Missing { missing, .. } => !matches!(missing, MissingPart::Snapshot(_)),
            RecoveryError::WrongOwner { .. } | RecoveryError::Disk(_) => false,
        }
    }

    /// Whether other nodes can replace what is lost: the log or a snapshot, but not the identity.
    pub fn is_repairable(&self) -> bool {
        match self {
            RecoveryError::Damaged { file, .. } if SnapshotId::parse(file).is_some() => true,
            RecoveryError::Missing { .. } => true,
            error => error.is_lost_log(),
        }
    }
}

/// What [`RecoveryError::Missing`] refers to.
#[derive(Debug, PartialEq, Eq, Clone, Copy)]
pub enum MissingPart {
    /// The whole log.
    Log,
    /// An entry that the log once had.
    Entry(Index),
    /// The snapshot at which the log begins.
    Snapshot(SnapshotId),
}

impl fmt::Display for MissingPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MissingPart::Log => f.write_str("log"),
            MissingPart::Entry(index) => write!(f, "end of the log (entry {index})"),
            MissingPart::Snapshot(id) => write!(f, "snapshot `{}`", id.file()),
        }
    }
}
