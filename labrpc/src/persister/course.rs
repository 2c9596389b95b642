//! The persister with the interface of the course: `save(state, snapshot)`, both at once.
//!
//! For a Raft that keeps its whole persistent state in one blob. Each save writes one log record
//! with the blob and the number of its snapshot, which makes the pair atomic.

use super::{
    Directory, Persister, PersisterBug, RecoveryError, SnapshotId, read_records, read_snapshot,
};
use crate::disk::Disk;
use crate::disk_op::DiskError;
use crate::settings;
use serde::{Deserialize, Serialize};

/// The log is rewritten when it exceeds both this size in bytes and [`REWRITE_FACTOR`] times the
/// size of the new record.
const REWRITE_ABOVE: u64 = 16 << 10;
const REWRITE_FACTOR: u64 = 4;

/// The state and snapshot of the last save. Both are empty on a fresh disk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LastSave {
    /// The state.
    pub state: Vec<u8>,
    /// The snapshot that belongs to the state.
    pub snapshot: Vec<u8>,
}

impl LastSave {
    /// Reads what a node would recover from this directory.
    ///
    /// # Panics
    /// If the last record of the log was not written by a [`Saver`].
    ///
    /// # Errors
    /// [`RecoveryError`].
    pub fn recover(directory: &dyn Directory, identity: &str) -> Result<LastSave, RecoveryError> {
        let records = read_records(directory, identity)?.unwrap_or_default();
        let Some(last) = records.iter().next_back().map(Save::decode) else {
            return Ok(LastSave::default());
        };
        let snapshot = match last.snapshot {
            0 => Vec::new(),
            number => read_snapshot(directory, SnapshotId(number, 0), identity)?,
        };
        Ok(LastSave { state: last.state, snapshot })
    }
}

/// One save. Snapshot 0 stands for an empty snapshot.
#[derive(Serialize, Deserialize)]
struct Save {
    snapshot: u64,
    state: Vec<u8>,
}

impl Save {
    fn decode(record: &[u8]) -> Save {
        labgob::decode(record).expect("a record with a valid checksum was written by a `Saver`")
    }
}

/// Saves a state and a snapshot together.
pub struct Saver {
    persister: Persister,
    snapshot: u64,
}

impl Saver {
    /// Opens the files on the disk, or initializes an empty disk. Also returns the last save.
    ///
    /// # Panics
    /// As for [`LastSave::recover`].
    ///
    /// # Errors
    /// [`RecoveryError`]: the node must not start.
    pub async fn open(
        disk: Disk,
        identity: &str,
        bug: Option<PersisterBug>,
    ) -> Result<(Saver, LastSave), RecoveryError> {
        let (persister, records) = Persister::open(disk, identity, bug).await?;
        let last = records.iter().next_back().map(Save::decode);
        let (number, state) = last.map(|save| (save.snapshot, save.state)).unwrap_or_default();
        let id = (number > 0).then_some(SnapshotId(number, 0));
        let snapshot = match id {
            Some(id) => persister.snapshots().read(id).await?,
            None => Vec::new(),
        };
        persister.snapshots().remove_others(id).await?;
        Ok((Saver { persister, snapshot: number }, LastSave { state, snapshot }))
    }

    /// Saves the state with a new snapshot, or with the previous one if `snapshot` is `None`. Both
    /// are durable on return. A crash leaves either the previous pair or the new one.
    ///
    /// # Errors
    /// [`DiskError`]: the node must stop.
    pub async fn save(&mut self, state: &[u8], snapshot: Option<&[u8]>) -> Result<(), DiskError> {
        if let Some(content) = snapshot {
            self.snapshot += 1;
            self.persister.snapshots().write(SnapshotId(self.snapshot, 0), content).await?;
        }
        let save = Save { snapshot: self.snapshot, state: state.to_vec() };
        let record = labgob::encode(&save)
            .map_err(|_| DiskError::Full("a state above labgob's limit".into()))?;
        let records = std::iter::once(&record[..]);
        let least =
            settings::LOG_REWRITE_BYTES.limit(&self.persister.disk.env.tuning(), REWRITE_ABOVE);
        let large = least.max(REWRITE_FACTOR * record.len() as u64);
        if self.persister.log_size() > large {
            self.persister.rewrite(records).await?;
        } else {
            self.persister.append(records).await?;
            self.persister.sync().await?;
        }
        if snapshot.is_some() {
            self.persister.snapshots().remove_others(Some(SnapshotId(self.snapshot, 0))).await?;
        }
        Ok(())
    }
}
