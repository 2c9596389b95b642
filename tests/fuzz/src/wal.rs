//! Properties of the write-ahead log reader, for logs that are valid, torn, damaged, forged, or
//! contain stale frames.
//!
//! * An unmodified log is read as it was written.
//! * For any other log, the reader returns a valid part that can be continued, or an error.
//! * A flipped bit before the last mark is an error. A mark is the offset up to which the log was
//!   known to be durable: see `labrpc::wal`.
//! * Reading a log takes at most about twice its size in memory: see [`bound`].

use super::gauge::peak_memory_of;
use super::tape::Tape;
use labgob::frame;
use labrpc::wal::{Scan, Tail, scan};

/// The memory limit for reading a log of this size. A framed record takes at least 32 bytes, and
/// its range 16 bytes, in a vector that grows by doubling.
pub fn bound(bytes: usize) -> usize {
    2 * bytes + 4_096
}

/// Checks the properties for one input.
pub fn holds(data: &[u8]) {
    let mut tape = Tape::new(data);
    let salt = u32::from(tape.byte());
    let log = IntactLog::write(&mut tape, salt);
    let mut bytes = log.bytes.clone();
    match tape.below(6) {
        0 => bytes.extend(tape.all()),
        2 => log.forge(&mut tape, salt, &mut bytes),
        1 => return log.notices_a_flip(&mut tape, salt),
        _ => {
            let older = IntactLog::write(&mut tape, salt).bytes;
            tape.damage(&mut bytes, &older);
        }
    }
    let (read, cost) = peak_memory_of(|| scan(&bytes, salt));
    assert!(
        cost <= bound(bytes.len()),
        "a log of {} bytes used {cost} bytes of memory",
        bytes.len()
    );
    match read {
        Ok(scan) => is_sound(&bytes, salt, &scan),
        Err(damage) => {
            assert!(
                damage.offset < damage.durable && damage.offset <= bytes.len() as u64,
                "{damage:?}"
            );
            assert!(bytes != log.bytes, "an unmodified log was refused: {damage}");
        }
    }
    if bytes == log.bytes {
        let scan = scan(&bytes, salt).expect("an unmodified log is valid");
        assert_eq!((records(&bytes, &scan), scan.torn), (log.records.clone(), None));
    }
}

/// An undamaged log, and the records in it.
struct IntactLog {
    bytes: Vec<u8>,
    records: Vec<Vec<u8>>,
    /// Offset of the last frame.
    last: Option<usize>,
    /// The mark of the last frame.
    mark: usize,
}

impl IntactLog {
    fn write(tape: &mut Tape<'_>, salt: u32) -> IntactLog {
        let mut tail = Tail::new(salt);
        let mut log = IntactLog { bytes: Vec::new(), records: Vec::new(), last: None, mark: 0 };
        for _ in 0..tape.below(8) {
            if tape.below(2) == 1 {
                tail.synced();
            }
            let record = tape.bytes(100);
            (log.last, log.mark) = (Some(log.bytes.len()), tail.mark as usize);
            tail.write_next(&mut log.bytes, &record);
            log.records.push(record);
        }
        log
    }

    /// Appends a valid frame that continues the chain but contains an arbitrary mark.
    fn forge(&self, tape: &mut Tape<'_>, salt: u32, bytes: &mut Vec<u8>) {
        let end = self.bytes.len() as u64;
        let chain = self.last.map_or(salt, |last| {
            frame::stored_checksum(&self.bytes[last..]).expect("the log ends with a frame")
        });
        let mark = if tape.below(2) == 1 { tape.number() } else { end + tape.number() };
        let head = [&end.to_le_bytes()[..], &mark.to_le_bytes(), &chain.to_le_bytes()].concat();
        frame::append(bytes, &[head, tape.bytes(20)].concat());
    }

    fn notices_a_flip(&self, tape: &mut Tape<'_>, salt: u32) {
        if self.bytes.is_empty() {
            return;
        }
        let mut bytes = self.bytes.clone();
        let at = tape.below(bytes.len());
        bytes[at] ^= 1 << tape.below(8);
        match scan(&bytes, salt) {
            Ok(scan) => {
                assert!(
                    at >= self.mark,
                    "damage at byte {at} was not detected, but bytes up to {} were durable",
                    self.mark
                );
                assert!(scan.torn.is_some() && scan.tail.end <= at as u64, "byte {at}: {scan:?}");
                is_sound(&bytes, salt, &scan);
            }
            Err(damage) => {
                assert!(damage.offset <= at as u64 && at < self.mark, "byte {at}: {damage:?}")
            }
        }
    }
}

fn records(bytes: &[u8], scan: &Scan) -> Vec<Vec<u8>> {
    scan.records.iter().map(|range| bytes[range.clone()].to_vec()).collect()
}

/// Checks that the valid part of a log is itself a valid log.
fn is_sound(bytes: &[u8], salt: u32, found: &Scan) {
    let end = found.tail.end as usize;
    assert_eq!(found.torn.is_some(), end < bytes.len(), "{found:?} of {} bytes", bytes.len());
    assert!(found.tail.mark <= found.tail.end, "the mark is after the end of the log: {found:?}");
    let ascends = found.records.windows(2).all(|pair| pair[0].end <= pair[1].start);
    assert!(ascends && found.records.last().is_none_or(|last| last.end == end), "{found:?}");
    let good = &bytes[..end];
    assert_eq!(scan(good, salt), Ok(Scan { torn: None, ..found.clone() }));
    // A reader that follows the log as it grows gets the same records.
    let (mut tail, mut followed) = (Tail::new(salt), Vec::new());
    while let Some(record) = tail.read_next(bytes) {
        followed.push(record.to_vec());
    }
    assert_eq!((followed, tail), (records(bytes, found), found.tail));
    // The log can be continued.
    let (mut longer, mut tail) = (good.to_vec(), found.tail);
    tail.write_next(&mut longer, b"next");
    let continued = scan(&longer, salt).expect("the continued log is valid");
    assert_eq!((continued.tail, continued.torn), (tail, None));
    assert_eq!(
        records(&longer, &continued).split_last(),
        Some((&b"next".to_vec(), &records(bytes, found)[..]))
    );
}
