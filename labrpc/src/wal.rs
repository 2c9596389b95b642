//! The write-ahead log as bytes: how records are framed, and what a reader may conclude from
//! damage.
//!
//! A log is a sequence of [`labgob::frame`]s, each around one record. Three numbers precede the
//! record in each frame, and make recovery safe:
//!
//! * The **offset** of the frame. It exposes a frame that a misdirected write put in the wrong
//!   place.
//! * The **mark**: the offset up to which the log was known to be durable when the frame was
//!   written.
//! * The **chain**: the checksum of the previous frame. It exposes a stale frame that a lost
//!   truncation has left after a newer one.
//!
//! A power failure can tear the end of a log: data that was written but not synced survives
//! completely, in part or not at all. The reader drops such a torn tail, because the node has not
//! acknowledged the records in this tail. Damage before a mark is different: those bytes *were*
//! durable, so the disk has lost acknowledged data. A node that continued could break its own
//! promises (vote twice, forget an acknowledged entry). The reader therefore refuses the log.
//!
//! Only the mark of a later frame distinguishes damage from a torn tail. So damage in the last
//! synced batch looks like a torn tail, and a log whose end is missing looks like a shorter log,
//! however much is missing. Only the beginning of a log is protected: the persister seals it (see
//! [`crate::persister`]).
//!
//! This module is pure: bytes in, bytes out. [`crate::persister`] reads and writes the files.

use labgob::frame::{self, FrameError};
use std::ops::Range;

/// offset (8), mark (8), chain (4), all little endian.
const HEAD: usize = 20;

/// The largest record, in bytes.
pub const MAX_RECORD: usize = labgob::LIMIT as usize;

/// The end of a log, with what the next frame must contain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tail {
    /// Length of the log in bytes.
    pub end: u64,
    /// The log is known to be durable up to this offset.
    pub mark: u64,
    chain: u32,
}

impl Tail {
    /// The end of an empty log. The first frame has `salt` as its chain value, so a reader with
    /// another salt does not accept the frame.
    pub fn new(salt: u32) -> Tail {
        Tail { end: 0, mark: 0, chain: salt }
    }

    /// Appends to `out` the frame that adds `record` to the log.
    ///
    /// # Panics
    /// If the record is larger than [`MAX_RECORD`]. Callers must enforce the limit.
    pub fn write_next(&mut self, out: &mut Vec<u8>, record: &[u8]) {
        assert!(
            record.len() <= MAX_RECORD,
            "a record of {} bytes is too large for the log",
            record.len()
        );
        let start = out.len();
        frame::append_with(out, |out| {
            out.extend_from_slice(&self.end.to_le_bytes());
            out.extend_from_slice(&self.mark.to_le_bytes());
            out.extend_from_slice(&self.chain.to_le_bytes());
            out.extend_from_slice(record);
        });
        self.chain = chain_after(&out[start..]);
        self.end += (out.len() - start) as u64;
    }

    /// Records that the log is durable up to its end.
    pub fn synced(&mut self) {
        self.mark = self.end;
    }

    /// Reads the next record. `self` is the end of the part read so far, and `bytes` is the whole
    /// log. Returns `None` at the end of the log, or if the following bytes do not continue the
    /// log.
    ///
    /// For readers that follow a growing log.
    pub fn read_next<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        self.try_read_next(bytes).ok()
    }

    #[inline]
    fn try_read_next<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], InvalidFrame> {
        self.read_first(bytes.get(self.end as usize..).unwrap_or_default())
    }

    /// Reads the record at the start of `rest`, the bytes after the part read so far.
    #[inline]
    pub(crate) fn read_first<'a>(&mut self, rest: &'a [u8]) -> Result<&'a [u8], InvalidFrame> {
        let frame = frame::parse(rest, MAX_RECORD + HEAD).map_err(InvalidFrame::Frame)?;
        let head = Head::of(frame.payload).ok_or(InvalidFrame::Frame(FrameError::NotAFrame))?;
        if head.offset != self.end || head.chain != self.chain {
            return Err(InvalidFrame::Chain);
        }
        self.end += frame.size as u64;
        self.mark = head.mark;
        self.chain = chain_after(rest);
        Ok(&frame.payload[HEAD..])
    }
}

/// The size in bytes of a frame around a record of this size.
pub(crate) const fn framed(record: usize) -> usize {
    frame::HEADER + HEAD + record
}

/// The chain value of the frame that follows this one.
fn chain_after(frame: &[u8]) -> u32 {
    frame::stored_checksum(frame).expect("the frame was just written or read")
}

struct Head {
    offset: u64,
    mark: u64,
    chain: u32,
}

impl Head {
    fn of(payload: &[u8]) -> Option<Head> {
        let (offset, rest) = payload.split_first_chunk::<8>()?;
        let (mark, rest) = rest.split_first_chunk::<8>()?;
        let (chain, _) = rest.split_first_chunk::<4>()?;
        let head = Head {
            offset: u64::from_le_bytes(*offset),
            mark: u64::from_le_bytes(*mark),
            chain: u32::from_le_bytes(*chain),
        };
        // When a frame is written, nothing after its start is durable, so a mark above the offset
        // is invalid. With such a mark, `scan` would report the loss of bytes that the log never
        // contained.
        (head.mark <= head.offset).then_some(head)
    }
}

/// Why the bytes after the valid part of a log are not a frame of that log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidFrame {
    /// The bytes are not a valid frame.
    #[error("{0}")]
    Frame(FrameError),
    /// The frame is valid, but belongs to another position or to an older version of the log.
    #[error("the frame does not continue the previous one")]
    Chain,
    /// The file is longer than it was when the persister sealed it (see [`crate::persister`]).
    #[error("there are bytes after the sealed content")]
    Trailing,
}

/// A sequence of records in one buffer.
#[derive(Clone, Debug, Default)]
pub struct Records {
    bytes: Vec<u8>,
    ranges: Vec<Range<usize>>,
}

impl Records {
    /// Has room for this many records, of this total size in bytes.
    pub fn with_capacity(records: usize, bytes: usize) -> Records {
        Records { bytes: Vec::with_capacity(bytes + 128), ranges: Vec::with_capacity(records) }
    }

    /// Appends the record that `write` writes.
    pub fn push_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        // Most records are this small. From 0, the buffer would grow in several steps.
        self.bytes.reserve(128);
        write(&mut self.bytes);
        self.ranges.push(start..self.bytes.len());
    }

    /// Records at these ranges of a log.
    ///
    /// # Panics
    /// When a record is read, if its range is outside the log.
    pub fn from_ranges(log: Vec<u8>, ranges: Vec<Range<usize>>) -> Records {
        Records { bytes: log, ranges }
    }

    /// The number of records.
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The total size of the records in bytes.
    pub fn size(&self) -> usize {
        self.ranges.iter().map(ExactSizeIterator::len).sum()
    }

    /// Iterates over the records.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> + Clone {
        self.ranges.iter().map(|range| &self.bytes[range.clone()])
    }
}

/// The valid part of a log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scan {
    /// The range of each record within the log, in order.
    pub records: Vec<Range<usize>>,
    /// The end of the valid part.
    pub tail: Tail,
    /// Why the bytes after the valid part are not a frame; `None` if there are no such bytes. They
    /// are a torn tail: remove them before the next append.
    pub torn: Option<InvalidFrame>,
}

/// Durable bytes are damaged: the disk has lost data that it had confirmed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "damaged at offset {offset} ({why}), but it was known to be durable up to offset {durable}"
)]
pub struct Corruption {
    /// Offset of the first invalid frame.
    pub offset: u64,
    /// The log was known to be durable up to this offset.
    pub durable: u64,
    /// What is wrong at that offset.
    pub why: InvalidFrame,
}

/// Reads a whole log.
///
/// # Errors
/// [`Corruption`] if the damage is before a mark: the log must not be used.
pub fn scan(bytes: &[u8], salt: u32) -> Result<Scan, Corruption> {
    let mut tail = Tail::new(salt);
    let mut records = Vec::with_capacity((bytes.len() / framed(0)).min(256));
    loop {
        if tail.end as usize == bytes.len() {
            return Ok(Scan { records, tail, torn: None });
        }
        match tail.try_read_next(bytes) {
            Ok(record) => {
                let end = tail.end as usize;
                records.push(end - record.len()..end);
            }
            Err(why) => {
                let durable = largest_mark(bytes, tail.end as usize);
                if durable > tail.end {
                    return Err(Corruption { offset: tail.end, durable, why });
                }
                return Ok(Scan { records, tail, torn: Some(why) });
            }
        }
    }
}

/// The largest mark of all valid frames that start at or after `from`, at the offset that they
/// contain. Lengths in a damaged log cannot be trusted, so a frame may start at any byte.
fn largest_mark(bytes: &[u8], from: usize) -> u64 {
    let mut largest = 0;
    for at in from..bytes.len() {
        if let Ok(frame) = frame::parse(&bytes[at..], MAX_RECORD + HEAD)
            && let Some(head) = Head::of(frame.payload)
            && head.offset == at as u64
        {
            largest = largest.max(head.mark);
        }
    }
    largest
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of several batches of records, and the end of each batch. Each batch is synced before
    /// the next one is written.
    fn log(batches: &[&[&str]]) -> (Vec<u8>, Vec<usize>) {
        let (mut bytes, mut tail, mut ends) = (Vec::new(), Tail::new(7), Vec::new());
        for batch in batches {
            for record in *batch {
                tail.write_next(&mut bytes, record.as_bytes());
            }
            tail.synced();
            ends.push(bytes.len());
        }
        (bytes, ends)
    }

    fn texts(bytes: &[u8], scan: &Scan) -> Vec<String> {
        let text = |range: &Range<usize>| String::from_utf8(bytes[range.clone()].to_vec()).unwrap();
        scan.records.iter().map(text).collect()
    }

    #[test]
    fn a_log_is_read_back_and_can_be_continued() {
        let (mut bytes, _) = log(&[&["a", "b"], &["c"]]);
        let scanned = scan(&bytes, 7).unwrap();
        assert_eq!((texts(&bytes, &scanned).concat(), scanned.torn), ("abc".into(), None));
        let mut tail = scanned.tail;
        tail.write_next(&mut bytes, b"d");
        assert_eq!(texts(&bytes, &scan(&bytes, 7).unwrap()), ["a", "b", "c", "d"]);
        assert!(scan(&bytes, 8).is_err(), "a log with another salt is refused");
    }

    #[test]
    fn a_reader_can_follow_a_growing_log() {
        let (bytes, ends) = log(&[&["a", "b"], &["c"]]);
        let mut tail = Tail::new(7);
        let mut seen = Vec::new();
        while let Some(record) = tail.read_next(&bytes[..ends[0]]) {
            seen.push(record.to_vec());
        }
        assert_eq!(seen, [b"a", b"b"]);
        assert_eq!(tail.read_next(&bytes), Some(&b"c"[..]));
    }

    #[test]
    fn truncation_within_the_last_batch_is_a_torn_tail() {
        let (bytes, ends) = log(&[&["a", "b"], &["c", "d"]]);
        for cut in ends[0]..bytes.len() {
            let scanned = scan(&bytes[..cut], 7).unwrap();
            assert!(texts(&bytes, &scanned).starts_with(&["a".into(), "b".into()]));
            assert_eq!(scanned.torn.is_some(), cut as u64 != scanned.tail.end);
        }
    }

    #[test]
    fn even_the_largest_record_shows_that_earlier_damage_is_corruption() {
        let (mut bytes, ends) = log(&[&["a"], &[&"b".repeat(MAX_RECORD)]]);
        bytes[ends[0] - 1] ^= 1;
        assert!(scan(&bytes, 7).is_err());
    }

    #[test]
    fn a_flipped_bit_is_a_torn_tail_in_the_last_batch_and_corruption_before_it() {
        let (bytes, ends) = log(&[&["aaaa", "b"], &["c"], &["d", "e"]]);
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x20;
            let outcome = scan(&damaged, 7);
            if at < ends[1] {
                let damage = outcome.expect_err("durable bytes changed");
                assert!(damage.offset <= at as u64 && damage.durable == ends[1] as u64, "{damage}");
            } else {
                assert!(outcome.unwrap().torn.is_some(), "byte {at} changed and was not detected");
            }
        }
    }

    #[test]
    fn stale_frames_from_before_a_truncation_are_ignored() {
        // "b" and "c" were written but not synced, and then truncated. Then "B", which has the same
        // size, replaced "b", and a power failure lost the truncation: "c" still follows "B".
        let (mut old, mut tail) = (Vec::new(), Tail::new(7));
        tail.write_next(&mut old, b"a");
        tail.synced();
        let mut new = old.clone();
        let mut other = tail;
        tail.write_next(&mut old, b"b");
        tail.write_next(&mut old, b"c");
        other.write_next(&mut new, b"B");
        new.extend_from_slice(&old[new.len()..]);
        let scanned = scan(&new, 7).unwrap();
        assert_eq!(
            (texts(&new, &scanned).concat(), scanned.torn),
            ("aB".into(), Some(InvalidFrame::Chain))
        );
    }

    #[test]
    fn a_frame_with_a_mark_above_its_offset_is_invalid() {
        let (mut bytes, ends) = log(&[&["a"]]);
        let (end, chain) = (ends[0] as u64, frame::stored_checksum(&bytes).unwrap());
        for mark in [end + 1, u64::MAX] {
            let head = [&end.to_le_bytes()[..], &mark.to_le_bytes(), &chain.to_le_bytes()].concat();
            bytes.truncate(ends[0]);
            frame::append(&mut bytes, &head);
            let scanned = scan(&bytes, 7).unwrap();
            assert_eq!(
                (texts(&bytes, &scanned).concat(), scanned.tail.mark),
                ("a".into(), 0),
                "{scanned:?}"
            );
            assert!(scanned.torn.is_some());
        }
    }

    #[test]
    fn zeros_after_the_end_are_a_torn_tail() {
        let (mut bytes, _) = log(&[&["a"]]);
        bytes.extend_from_slice(&[0; 700]);
        let scanned = scan(&bytes, 7).unwrap();
        assert_eq!(texts(&bytes, &scanned), ["a"]);
        assert!(scanned.torn.is_some());
    }

    #[test]
    fn the_largest_record_is_read_back() {
        let (mut bytes, mut tail) = (Vec::new(), Tail::new(7));
        tail.write_next(&mut bytes, &vec![0; MAX_RECORD]);
        assert_eq!(Tail::new(7).read_next(&bytes).map(<[u8]>::len), Some(MAX_RECORD));
    }

    #[test]
    fn records_report_their_number_and_their_total_size() {
        let measure = |records: &Records| (records.is_empty(), records.len(), records.size());
        let mut records = Records::default();
        assert_eq!(measure(&records), (true, 0, 0));
        records.push_with(|_| {});
        assert_eq!(measure(&records), (false, 1, 0), "an empty record is a record");
        records.push_with(|out| out.extend_from_slice(b"abc"));
        assert_eq!(measure(&records), (false, 2, 3));
        let in_a_log = Records::from_ranges(vec![0; 20], vec![2..5, 10..14]);
        assert_eq!(measure(&in_a_log), (false, 2, 7), "the bytes between records do not count");
    }
}
