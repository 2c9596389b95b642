//! Writes only the new parts of a head.
//!
//! A head is opaque to the engine, and its unchanged parts shift: the changes for watchers are
//! queues. So the engine looks for the pieces of the old head at every offset of the new one, with
//! a rolling sum. (Tridgell and Mackerras, *The rsync algorithm*, 1996.)

use super::records::size_at;
use super::space::Appender;
use labrpc::DiskError;
use serde::{Deserialize, Serialize};

/// The size of a whole piece, in bytes. A shorter piece is never reused, so they do not accumulate.
pub const HEAD_PIECE: usize = 8 << 10;

#[derive(Clone, Serialize, Deserialize)]
pub struct HeadPiece {
    pub place: Vec<u8>,
    sum: u32,
}

/// The sum of the bytes in a window, and the sum of its prefix sums.
#[derive(Clone, Copy)]
struct RollingSum(u32, u32);

impl RollingSum {
    fn of(window: &[u8]) -> RollingSum {
        window.iter().fold(RollingSum(0, 0), |sum, byte| sum.roll(0, *byte, 0))
    }

    #[inline(always)]
    fn roll(self, leaving: u8, entering: u8, size: usize) -> RollingSum {
        let bytes = self.0 + u32::from(entering) - u32::from(leaving);
        RollingSum(bytes, self.1.wrapping_add(bytes.wrapping_sub(size as u32 * u32::from(leaving))))
    }

    #[inline(always)]
    fn value(self) -> u32 {
        self.1 ^ self.0 << 20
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
}

impl<'a> OldPieces<'a> {
    fn new((mut head, pieces): (&'a [u8], &'a [HeadPiece]), size: usize) -> OldPieces<'a> {
        let content = |piece: &HeadPiece| head.split_off(..size_at(&piece.place)).or(Some(&[]));
        let slots = (32 * pieces.len()).next_power_of_two();
        let mut by_sum = vec![u32::MAX; slots];
        for (nth, piece) in pieces.iter().enumerate().rev() {
            by_sum[piece.sum as usize % slots] = nth as u32;
        }
        OldPieces { pieces, unused: pieces.iter().map(content).collect(), by_sum, size }
    }

    /// Takes a piece if it is whole, and these bytes begin with it.
    fn take(&mut self, nth: usize, bytes: &[u8]) -> bool {
        let is_equal = |content: &mut &[u8]| bytes.get(..self.size) == Some(content);
        self.unused.get_mut(nth).and_then(|it| it.take_if(is_equal)).is_some()
    }

    /// Takes a piece that begins within the first window of these bytes, and returns its offset and
    /// number. Otherwise `sum` advances from the first window to the second.
    fn find(&mut self, bytes: &[u8], sum: &mut RollingSum) -> Option<(usize, usize)> {
        let (size, mask, mut rolling) = (self.size, self.by_sum.len() - 1, *sum);
        let (first, rest) = bytes.split_at_checked(size)?;
        for (at, (leaving, entering)) in first.iter().zip(rest).enumerate() {
            let slot = rolling.value() as usize & mask;
            let nth = self.by_sum[slot] as usize;
            if self.pieces.get(nth).is_some_and(|piece| piece.sum == rolling.value()) {
                // One comparison for each piece bounds the time, whatever the content.
                self.by_sum[slot] = u32::MAX;
                if self.take(nth, &bytes[at..]) {
                    return Some((at, nth));
                }
            }
            rolling = rolling.roll(*leaving, *entering, size);
        }
        *sum = rolling;
        None
    }
}

/// Replaces the old head, and returns the pieces of the new one.
pub fn write(
    out: &mut Appender<'_>,
    old: (&[u8], &[HeadPiece]),
    mut head: &[u8],
    size: usize,
) -> Result<Vec<HeadPiece>, DiskError> {
    let (mut old, mut pieces) = (OldPieces::new(old, size), Vec::new());
    let (mut expected, mut rolling) = (0, None);
    while !head.is_empty() {
        if !old.take(expected, head) {
            let window = &head[..size.min(head.len())];
            let rolling = rolling.get_or_insert_with(|| RollingSum::of(window));
            let (sum, found) = (rolling.value(), old.find(head, rolling));
            let new;
            (new, head) = head.split_at(found.map_or(window.len(), |(at, _)| at));
            if !new.is_empty() {
                pieces.push(HeadPiece { place: out.append(new)?, sum });
            }
            let Some((_, nth)) = found else { continue };
            expected = nth;
        }
        pieces.push(old.pieces[expected].clone());
        (head, expected, rolling) = (&head[size..], expected + 1, None);
    }
    let unused = old.pieces.iter().zip(old.unused).filter(|(_, content)| content.is_some());
    unused.for_each(|(piece, _)| out.usage.release(&piece.place));
    Ok(pieces)
}
