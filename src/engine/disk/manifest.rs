//! The manifest: the last record of a commit, from which all others are reached.

use super::head::HeadPiece;
use super::header;
use super::records::{EXTENT, RecordFile};
use super::space::{Appender, Usage};
use crate::bugs::bug;
use crate::engine::{EngineError, Label, TableId};
use labrpc::{BlockingFile, Tuning};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The version of the file's layout.
pub const FORMAT: u8 = 2;
/// The longest place in a header. A longer one becomes a record itself.
const MAX_PLACE: usize = 4 * EXTENT;

#[derive(Clone, Serialize, Deserialize)]
pub struct Manifest {
    pub owner: String,
    pub label: Label,
    pub head: Vec<HeadPiece>,
    /// The place of the root of each table.
    pub roots: BTreeMap<TableId, Vec<u8>>,
    /// In the file, it omits `own_places`.
    pub usage: Usage,
    /// The places of the manifest itself.
    #[serde(skip)]
    pub own_places: Vec<u8>,
    /// Where the next commit begins.
    #[serde(skip)]
    pub tail: u64,
    /// Counts the commits, so that no two have the same header.
    #[serde(skip)]
    number: u64,
}

impl Manifest {
    pub fn new(owner: &str, segment_bytes: u64) -> Manifest {
        let (label, head, roots, own_places, tail, number) = Default::default();
        let usage = Usage { segment_bytes, live: Vec::new() };
        Manifest { owner: owner.into(), label, head, roots, usage, own_places, tail, number }
    }

    pub fn read(records: &RecordFile, header: &[u8]) -> Result<Manifest, EngineError> {
        let (_, number, tail, depth, mut bytes): (u8, u64, u64, u8, Vec<u8>) =
            labgob::decode(header).map_err(|why| records.damaged(why))?;
        let mut own_places = Vec::new();
        for _ in 0..depth {
            own_places.extend_from_slice(&bytes);
            bytes = records.read(&bytes)?;
        }
        let mut manifest: Manifest = labgob::decode(&bytes).map_err(|why| records.damaged(why))?;
        manifest.usage.add(&own_places);
        Ok(Manifest { own_places, tail, number, ..manifest })
    }

    /// Ends a commit, and makes it durable.
    #[allow(unused_variables, reason = "only a planted bug uses `tuning`")]
    pub fn write(
        &mut self,
        out: &mut Appender<'_>,
        file: &dyn BlockingFile,
        tuning: &Tuning,
    ) -> Result<(), EngineError> {
        out.usage.release(&std::mem::take(&mut self.own_places));
        self.usage = out.usage.clone();
        let mut bytes = labgob::encode(self).expect("the file is within its limit");
        let mut depth = 0_u8;
        while depth == 0 || bytes.len() > MAX_PLACE {
            bytes = out.append(&bytes)?;
            depth += 1;
            self.own_places.extend_from_slice(&bytes);
        }
        self.usage.add(&self.own_places);
        self.tail = out.finish()?;
        self.number += 1;
        if !bug!(in tuning, HeaderBeforeRecords) {
            file.sync()?;
        }
        let header = labgob::encode(&(FORMAT, self.number, self.tail, depth, bytes));
        Ok(header::write(file, &header.expect("a header is small"))?)
    }

    /// The places of the head, joined.
    pub fn head_places(&self) -> Vec<u8> {
        self.head.iter().flat_map(|piece| &piece.place).copied().collect()
    }
}
