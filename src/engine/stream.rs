//! A head and its rows as a sequence of bytes: the form in which a checkpoint or a shard travels.
//!
//! ```text
//! length (8 bytes) | head | length (4 bytes) | table, key, value | length | table, key, value | ...
//! ```
//!
//! The rows are sorted, so equal states have equal streams, whatever their engines. Neither side
//! needs the whole stream in memory.

use super::table::{Changes, RowValue};
use super::types::{Batch, Checkpoint, Label, Malformed, TableId};
use bytes::{Bytes, BytesMut};
use labgob::size_of_number;
use labrpc::Tuning;
use labrpc::settings;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// An [`Encoder`] remembers one position for about this many bytes.
const MARK_DISTANCE: u64 = 1 << 20;

/// The size of the chunks in which a server copies a stream of its own into an engine.
pub(crate) fn copy_chunk_size(tuning: &Tuning) -> usize {
    settings::COPY_CHUNK_BYTES.limit(tuning, 1 << 20)
}

/// Serializes a byte string as a whole. For a slice, serde gives the same result more slowly, byte
/// by byte.
pub struct ByteSlice<'a>(pub &'a [u8]);

impl Serialize for ByteSlice<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// The bytes that a row takes in a stream, from the sizes of its key and its value.
pub fn row_size(table: TableId, key: u64, value: u64) -> u64 {
    4 + [table.0, table.1, key, value].map(size_of_number).iter().sum::<u64>() + key + value
}

/// The size of the stream of a checkpoint. Reads all its rows.
pub fn size(checkpoint: &Checkpoint) -> u64 {
    let rows = checkpoint.view.rows(TableId::default(), Bytes::new());
    let sizes =
        rows.map(|(table, key, value)| row_size(table, key.len() as u64, value.len() as u64));
    Encoder::new(checkpoint.head.clone()).head_size() + sizes.sum::<u64>()
}

/// Produces any part of a stream on request.
#[derive(Clone, Debug)]
pub struct Encoder {
    head: Bytes,
    head_len: u64,
    /// The rows that begin at some offsets. A read continues from the nearest one.
    marks: BTreeMap<u64, (TableId, Bytes)>,
    mark_distance: u64,
}

impl Encoder {
    pub fn new(head: Bytes) -> Encoder {
        let head_len = head.len() as u64;
        Encoder { head, ..Encoder::without_head(head_len) }
    }

    /// An encoder for [`Encoder::read_with_head`].
    pub(crate) fn without_head(head_len: u64) -> Encoder {
        let (head, marks) = Default::default();
        let mut encoder = Encoder { head, head_len, marks, mark_distance: MARK_DISTANCE };
        encoder.marks.insert(encoder.head_size(), Default::default());
        encoder
    }

    pub(crate) fn tune(&mut self, tuning: &Tuning) -> &mut Encoder {
        self.mark_distance = settings::STREAM_MARK_BYTES.limit(tuning, MARK_DISTANCE);
        self
    }

    /// The size of the stream before its first row.
    pub fn head_size(&self) -> u64 {
        8 + self.head_len
    }

    /// Returns at most `length` bytes from `offset`, and whether the stream ends with them. `rows`
    /// lists the rows from a key of a table on. It must list the same rows in each call.
    ///
    /// The first read at a far offset passes over all rows before that offset.
    pub fn read<I: Iterator<Item = (TableId, Bytes, Bytes)>>(
        &mut self,
        part: (u64, u64),
        rows: impl FnOnce(TableId, Bytes) -> I,
    ) -> (Bytes, bool) {
        let head = self.head.clone();
        self.read_with_head(part, |range| head.slice(range), rows)
    }

    /// Like [`Encoder::read`]. `head` returns a part of the head.
    pub(crate) fn read_with_head<I: Iterator<Item = (TableId, Bytes, Bytes)>>(
        &mut self,
        (offset, length): (u64, u64),
        head: impl FnOnce(Range<usize>) -> Bytes,
        rows: impl FnOnce(TableId, Bytes) -> I,
    ) -> (Bytes, bool) {
        let end = offset.saturating_add(length);
        // Only a later chunk is likely to be full.
        let mut chunk =
            Vec::with_capacity(length.min(offset.saturating_mul(2)).min(MARK_DISTANCE) as usize);
        let mut copy = |at: u64, bytes: &[u8]| {
            let within = |position: u64| position.saturating_sub(at).min(bytes.len() as u64);
            chunk.extend_from_slice(&bytes[within(offset) as usize..within(end) as usize]);
        };
        copy(0, &self.head_len.to_le_bytes());
        let [from, to] = [offset, end].map(|at| at.saturating_sub(8).min(self.head_len));
        if from < to {
            copy(8 + from, &head(from as usize..to as usize));
        }
        if end < self.head_size() {
            return (chunk.into(), false);
        }
        let mark = self.marks.range(..=offset.max(self.head_size())).next_back();
        let (&(mut at), (table, key)) = mark.expect("the first row has a mark");
        let mut record = Vec::new();
        for (table, key, value) in rows(*table, key.clone()) {
            let next = at + row_size(table, key.len() as u64, value.len() as u64);
            if offset < next && at < end {
                record.clear();
                record.extend_from_slice(&((next - at - 4) as u32).to_le_bytes());
                labgob::encode_into(&mut record, &(table, &key, value.len() as u64))
                    .expect("a row is bounded");
                copy(at, &record);
                copy(at + record.len() as u64, &value);
            }
            if next > end {
                self.mark(at, (table, key));
                return (chunk.into(), false);
            }
            at = next;
        }
        (chunk.into(), true)
    }

    /// The nearest offset at or before this one from which a read can begin without a search.
    pub fn known_before(&self, offset: u64) -> u64 {
        self.marks.range(..=offset).next_back().map_or(offset, |(known, _)| *known)
    }

    /// Adds a mark. It replaces the mark before it, if that one is close to its own predecessor.
    fn mark(&mut self, offset: u64, row: (TableId, Bytes)) {
        let mut earlier = self.marks.range(..offset).rev().map(|(offset, _)| *offset);
        if let (Some(last), Some(before)) = (earlier.next(), earlier.next())
            && last - before < self.mark_distance
        {
            self.marks.remove(&last);
        }
        self.marks.insert(offset, row);
    }
}

/// A part of a stream.
pub enum Item<'a> {
    Head(&'a [u8]),
    /// A table, a key and a value.
    Row(TableId, &'a [u8], &'a [u8]),
}

/// Splits a stream that arrives in chunks into its items.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Decoder {
    pub has_head: bool,
    /// The beginning of an incomplete item.
    pub pending: Vec<u8>,
}

impl Decoder {
    /// Takes the next chunk, and calls `visit` for each item that is now complete.
    ///
    /// # Errors
    /// [`Malformed`], from `visit` or for a row that does not decode.
    pub fn push(
        &mut self,
        chunk: &[u8],
        mut visit: impl FnMut(Item<'_>) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        self.pending.extend_from_slice(chunk);
        let mut rest = &self.pending[..];
        while let Some((item, after)) = split_item(rest, if self.has_head { 4 } else { 8 }) {
            if std::mem::replace(&mut self.has_head, true) {
                let (table, key, value) = labgob::decode(item).map_err(|_| Malformed)?;
                visit(Item::Row(table, key, value))?;
            } else {
                visit(Item::Head(item))?;
            }
            rest = after;
        }
        let used = self.pending.len() - rest.len();
        self.pending.drain(..used);
        if used > 0 {
            // The head can be far larger than all later items.
            self.pending.shrink_to(2 * chunk.len());
        }
        Ok(())
    }

    /// # Errors
    /// [`Malformed`], if the stream cannot end here.
    pub fn check_end(&self) -> Result<(), Malformed> {
        if self.has_head && self.pending.is_empty() { Ok(()) } else { Err(Malformed) }
    }
}

/// Splits off an item whose length takes `width` bytes. `None` if it is incomplete.
fn split_item(bytes: &[u8], width: usize) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_at_checked(width)?;
    let length = length.iter().rfold(0, |length, byte| length << 8 | u64::from(*byte));
    rest.split_at_checked(usize::try_from(length).ok()?)
}

/// A value that shares its allocation with others. An engine gets a copy, which it can keep.
#[derive(Clone)]
struct LoadedValue(Bytes);

impl RowValue for LoadedValue {
    fn encode(&self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }

    fn decode(bytes: &[u8]) -> Result<LoadedValue, Malformed> {
        Bytes::decode(bytes).map(LoadedValue)
    }
}

/// Turns the stream of a checkpoint into batches for an empty engine.
#[derive(Default)]
pub struct Loader {
    decoder: Decoder,
    head: Option<Bytes>,
    rows: BTreeMap<TableId, Vec<(Bytes, Option<LoadedValue>)>>,
    /// The number of bytes pushed so far.
    offset: u64,
}

impl Loader {
    /// A loader that continues at an offset that [`Loader::loaded`] has returned.
    pub fn resume(offset: u64) -> Loader {
        let decoder = Decoder { has_head: offset > 0, pending: Vec::new() };
        Loader { decoder, offset, ..Loader::default() }
    }

    /// # Errors
    /// [`Malformed`].
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), Malformed> {
        self.offset += chunk.len() as u64;
        if self.decoder.has_head {
            return self.push_rows(chunk);
        }
        // The head can be large, so it stays in the buffer in which it has arrived.
        self.decoder.pending.extend_from_slice(chunk);
        let Some((head, _)) = split_item(&self.decoder.pending, 8) else { return Ok(()) };
        let end = 8 + head.len();
        let bytes = Bytes::from(std::mem::take(&mut self.decoder.pending));
        self.head = Some(bytes.slice(8..end));
        self.decoder.has_head = true;
        self.push_rows(&bytes[end..])
    }

    fn push_rows(&mut self, chunk: &[u8]) -> Result<(), Malformed> {
        let mut values = BytesMut::new();
        self.decoder.push(chunk, |item| {
            let Item::Row(table, key, value) = item else { return Err(Malformed) };
            if values.capacity() < value.len() {
                values = BytesMut::with_capacity(value.len().max(chunk.len() / 16));
            }
            values.extend_from_slice(value);
            let row = (Bytes::copy_from_slice(key), Some(LoadedValue(values.split().freeze())));
            self.rows.entry(table).or_default().push(row);
            Ok(())
        })
    }

    /// The offset after the last complete item.
    pub fn loaded(&self) -> u64 {
        self.offset - self.decoder.pending.len() as u64
    }

    /// The complete items since the last call.
    pub fn take_batch(&mut self, label: Label) -> Batch {
        let tables = std::mem::take(&mut self.rows).into_iter();
        let rows = tables
            .map(|(table, rows)| (table, Arc::new(BTreeMap::from_iter(rows)) as Arc<dyn Changes>));
        Batch { label, head: self.head.take(), dropped: Vec::new(), rows: rows.collect() }
    }

    /// # Errors
    /// [`Malformed`], if the stream cannot end here.
    pub fn check_end(&self) -> Result<(), Malformed> {
        self.decoder.check_end()
    }
}
