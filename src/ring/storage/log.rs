//! The records in the log of a node.

use crate::engine::{Checkpoint, EngineError, TableId};
use crate::ring::stamps::StampTable;
use crate::ring::store::ObjectStore;
use crate::ring::{MemberTable, Object, RingConfig, RingView, StoreRecord};
use bytes::Bytes;
use labrpc::wal::Records;
use labrpc::{Index, NodeId};
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// The first three have the encodings of [`StoreRecord`].
#[derive(Serialize, Deserialize)]
pub(super) enum RingLogRecord {
    Put(Bytes, Object),
    Remove(Bytes),
    Members(MemberTable),
    /// The log has all changes since the checkpoint with this number.
    Checkpoint(Index),
    Stamps(StampTable),
    Refusal(String),
}

/// What the log of a node says.
#[derive(Default)]
#[non_exhaustive]
pub struct RingLog {
    /// The number of the checkpoint that the changes follow. 0: the empty state.
    pub checkpoint: Index,
    /// The changes to objects.
    pub changes: Vec<StoreRecord>,
    /// `None`: the members are those with which the ring began.
    pub members: Option<MemberTable>,
    /// Why the node must never use these files again.
    pub refusal: Option<String>,
    pub(super) stamps: StampTable,
}

impl RingLog {
    /// The owner that the files of a node name.
    pub fn owner(ring: &str, config: &RingConfig) -> String {
        format!("{} of {ring}, N = {}", config.me, config.n)
    }

    /// Decodes the records of a log.
    ///
    /// # Errors
    /// A message for an operator.
    pub fn read(records: &Records) -> Result<RingLog, String> {
        let mut log = RingLog::default();
        for record in records.iter().map(labgob::decode) {
            match record.map_err(|why| format!("the log is from another version: {why}"))? {
                RingLogRecord::Put(key, object) => log.changes.push(StoreRecord::Put(key, object)),
                RingLogRecord::Remove(key) => log.changes.push(StoreRecord::Remove(key)),
                RingLogRecord::Members(table) => log.members = Some(table),
                RingLogRecord::Checkpoint(number) => log.checkpoint = number,
                RingLogRecord::Stamps(table) => log.stamps = table,
                RingLogRecord::Refusal(why) => log.refusal = Some(why),
            }
        }
        Ok(log)
    }

    /// Verifies all rows of the checkpoint that this log follows. Visits the objects after the last
    /// change, in the order of their keys.
    ///
    /// # Errors
    /// [`EngineError`]. Some objects are then missing.
    pub fn visit_objects(
        &self,
        checkpoint: &Checkpoint,
        visit: &mut dyn FnMut(Bytes, Object),
    ) -> Result<(), EngineError> {
        // No object depends on the members.
        let config = RingConfig::new(NodeId(0), MemberTable::new());
        let view = RingView::new(&config.into(), MemberTable::new());
        let mut store = ObjectStore::open(checkpoint, &view, false)?;
        checkpoint.view.rows(TableId::default(), Bytes::new()).for_each(drop);
        self.changes.iter().for_each(|record| store.replay(&view, record.clone()));
        store.objects(Bound::Unbounded).for_each(|(key, object)| visit(key, object));
        store.check()
    }
}
