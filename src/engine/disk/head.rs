//! Writes only the new parts of a head.
//!
//! A head is opaque to the engine, and its unchanged parts shift: the changes for watchers are
//! queues. So the engine looks for the pieces of the old head at any offset of the new one, with
//! a rolling sum. (Tridgell and Mackerras, *The rsync algorithm*, 1996.)

use super::records::size_at;
use super::space::Appender;
use bytes::Bytes;
use labrpc::DiskError;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The size of a whole piece, in bytes. A shorter piece is never reused, so they do not accumulate.
pub const HEAD_PIECE: usize = 8 << 10;

#[derive(Clone, Serialize, Deserialize)]
pub struct HeadPiece {
    pub place: Bytes,
    sum: u32,
}

/// The sum of the bytes in a window, and the sum of its prefix sums.
#[derive(Clone, Copy)]
struct RollingSum(u32, u32);

impl RollingSum {
    fn of(window: &[u8]) -> RollingSum {
        // In this form, the compiler uses vector instructions.
        let mut bytes = 0_i32;
        let mut prefixes = 0_i32;
        let mut weight = window.len() as i16;
        for byte in window {
            bytes += i32::from(*byte);
            prefixes = prefixes.wrapping_add(i32::from(*byte) * i32::from(weight));
            weight -= 1;
        }
        RollingSum(bytes as u32, prefixes as u32)
    }

    #[inline]
    fn roll(self, leaving: u8, entering: u8, size: usize) -> RollingSum {
        let bytes = self.0 + u32::from(entering) - u32::from(leaving);
        RollingSum(bytes, self.1.wrapping_add(bytes.wrapping_sub(size as u32 * u32::from(leaving))))
    }

    #[inline]
    fn value(self, mask: u32) -> u32 {
        (self.1 ^ self.0 << 20) & mask
    }
}

/// The pieces of the old head.
struct OldPieces<'a> {
    pieces: &'a [HeadPiece],
    /// The content of each piece; `None` once it is reused.
    unused: Vec<Option<&'a [u8]>>,
    /// The number of a piece, by the low bits of its sum.
    by_sum: Vec<u32>,
    size: usize,
    sum_mask: u32,
}

impl<'a> OldPieces<'a> {
    fn new(
        (mut head, pieces): (&'a [u8], &'a [HeadPiece]),
        size: usize,
        sum_mask: u32,
    ) -> OldPieces<'a> {
        let content = |piece: &HeadPiece| head.split_off(..size_at(&piece.place)).or(Some(&[]));
        let slots = (32 * pieces.len()).next_power_of_two();
        let mut by_sum = vec![u32::MAX; slots];
        for (nth, piece) in pieces.iter().enumerate().rev() {
            by_sum[piece.sum as usize % slots] = nth as u32;
        }
        OldPieces { pieces, unused: pieces.iter().map(content).collect(), by_sum, size, sum_mask }
    }

    /// Takes a piece if it is whole, and these bytes begin with it.
    fn take(&mut self, nth: usize, bytes: &[u8]) -> bool {
        let is_equal = |content: &mut &[u8]| bytes.get(..self.size) == Some(content);
        self.unused.get_mut(nth).and_then(|it| it.take_if(is_equal)).is_some()
    }

    /// Takes a piece that begins within the first window of these bytes, and returns its offset and
    /// number.
    fn find(&mut self, bytes: &[u8]) -> Option<(usize, usize)> {
        let size = self.size;
        let mask = self.by_sum.len() - 1;
        let (first, rest) = bytes.split_at_checked(size)?;
        let mut rolling = RollingSum::of(first);
        for (at, (leaving, entering)) in first.iter().zip(rest).enumerate() {
            let sum = rolling.value(self.sum_mask);
            let slot = sum as usize & mask;
            let nth = self.by_sum[slot] as usize;
            if self.pieces.get(nth).is_some_and(|piece| piece.sum == sum) {
                // One comparison for each piece bounds the time, whatever the content.
                self.by_sum[slot] = u32::MAX;
                if self.take(nth, &bytes[at..]) {
                    return Some((at, nth));
                }
            }
            rolling = rolling.roll(*leaving, *entering, size);
        }
        None
    }

    /// Takes the next run of old pieces in these bytes, and returns its offset and their numbers.
    /// One hit reveals a whole run, so the search takes strides through a long new part.
    fn find_run(&mut self, bytes: &[u8], expected: usize) -> Option<(usize, Range<usize>)> {
        let size = self.size;
        let mut from = 0;
        let mut found = self.take(expected, bytes).then_some((0, expected));
        while found.is_none() {
            found = self.find(bytes.get(from..)?).map(|(at, nth)| (from + at, nth));
            from += from.clamp(size, 8 * size);
        }
        let (mut at, mut run) = found.map(|(at, nth)| (at, nth..nth + 1))?;
        while at >= size && run.start > 0 && self.take(run.start - 1, &bytes[at - size..]) {
            at -= size;
            run.start -= 1;
        }
        while self.take(run.end, &bytes[at + run.len() * size..]) {
            run.end += 1;
        }
        Some((at, run))
    }
}

/// Replaces the old head, and returns the pieces of the new one.
pub fn write(
    out: &mut Appender<'_>,
    old: (&[u8], &[HeadPiece]),
    mut head: &[u8],
    size: usize,
    sum_mask: u32,
) -> Result<Vec<HeadPiece>, DiskError> {
    let mut old = OldPieces::new(old, size, sum_mask);
    let mut pieces = Vec::new();
    let mut expected = 0;
    while !head.is_empty() {
        let (at, run) = old.find_run(head, expected).unwrap_or((head.len(), 0..0));
        for new in head[..at].chunks(size) {
            let sum = RollingSum::of(new).value(sum_mask);
            pieces.push(HeadPiece { place: out.append(new)?.into(), sum });
        }
        head = &head[at + run.len() * size..];
        expected = run.end;
        pieces.extend_from_slice(&old.pieces[run]);
    }
    let unused = old.pieces.iter().zip(old.unused).filter(|(_, content)| content.is_some());
    unused.for_each(|(piece, _)| out.usage.release(&piece.place));
    Ok(pieces)
}
