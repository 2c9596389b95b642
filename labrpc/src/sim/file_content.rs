//! The bytes of a simulated file.

use std::borrow::Cow;
use std::sync::Arc;

/// Programs reserve many megabytes for a log. If a file is extended by this much, the new zeros
/// take no memory. A smaller extension is stored, so that readers can borrow the whole file.
const LONG_HOLE: usize = 1 << 20;

/// The content of a file. Clones share their bytes until one of them changes.
#[derive(Clone, Default)]
pub(super) struct FileContent {
    stored: Arc<Vec<u8>>,
    /// The number of zeros that follow the stored bytes.
    hole: usize,
}

impl FileContent {
    pub(super) fn len(&self) -> usize {
        self.stored.len() + self.hole
    }

    /// The start of the file. All bytes after it are zero.
    pub(super) fn stored(&self) -> &[u8] {
        &self.stored
    }

    pub(super) fn whole(&self) -> Cow<'_, [u8]> {
        match self.hole {
            0 => Cow::Borrowed(&self.stored),
            _ => Cow::Owned(padded(&self.stored, self.len())),
        }
    }

    pub(super) fn into_shared(self) -> Arc<Vec<u8>> {
        if self.hole == 0 { self.stored } else { Arc::new(self.whole().into_owned()) }
    }

    pub(super) fn has_at(&self, offset: usize, bytes: &[u8]) -> bool {
        let rest = self.stored.get(offset..).unwrap_or_default();
        let (front, in_hole) = bytes.split_at(bytes.len().min(rest.len()));
        let fits = bytes.len() <= self.len().saturating_sub(offset);
        fits && rest.starts_with(front) && are_zeros(in_hole)
    }

    /// The bytes from `start` up to `end`, or up to the end of the file if that comes first.
    pub(super) fn part_mut(&mut self, start: usize, end: usize) -> &mut [u8] {
        let end = end.min(self.len());
        if start >= end {
            return &mut [];
        }
        &mut self.store_up_to(end)[start..end]
    }

    /// Extends the file if necessary. A gap before the offset reads as zeros.
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let len = self.len().max(offset + bytes.len());
        let stored = self.store_up_to(offset);
        let (inside, beyond) = bytes.split_at(bytes.len().min(stored.len() - offset));
        stored[offset..offset + inside.len()].copy_from_slice(inside);
        stored.extend_from_slice(beyond);
        self.hole = len - stored.len();
    }

    pub(super) fn set_len(&mut self, len: usize) {
        if len < self.stored.len() + LONG_HOLE {
            Arc::make_mut(&mut self.stored).resize(len, 0);
        }
        self.hole = len - self.stored.len();
    }

    fn store_up_to(&mut self, end: usize) -> &mut Vec<u8> {
        let stored = Arc::make_mut(&mut self.stored);
        self.hole = self.hole.saturating_sub(end.saturating_sub(stored.len()));
        if end >= 2 * stored.len() + LONG_HOLE {
            *stored = padded(stored, end);
        } else if end > stored.len() {
            stored.resize(end, 0);
        }
        stored
    }
}

impl PartialEq for FileContent {
    fn eq(&self, other: &FileContent) -> bool {
        let (longer, shorter) = if self.hole < other.hole { (self, other) } else { (other, self) };
        self.len() == other.len() && shorter.has_at(0, &longer.stored)
    }
}

/// Unlike `resize`, this lets the allocator provide pages that take no memory until they are used.
fn padded(start: &[u8], len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    bytes[..start.len()].copy_from_slice(start);
    bytes
}

fn are_zeros(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::hash_rng::HashRng;

    #[test]
    fn reserved_space_takes_no_memory() {
        let mut content = FileContent::default();
        content.set_len(64 << 20);
        content.write(10, b"entry");
        assert_eq!((content.len(), content.stored().len()), (64 << 20, 15));
    }

    #[test]
    fn a_file_with_holes_behaves_like_a_vector() {
        let mut rng = HashRng::new(1, [0; 3]);
        let mut content = FileContent::default();
        let mut model = Vec::new();
        for step in 0..300 {
            // Near a multiple of the limit, so that changes often meet each other and the hole.
            let at = rng.below(3) as usize * LONG_HOLE + rng.below(8) as usize;
            let bytes = vec![rng.below(3) as u8; rng.below(6) as usize];
            let end = at + bytes.len();
            let before = (content.clone(), model.clone());
            let has_bytes = model.get(at..).unwrap_or_default().starts_with(&bytes);
            assert_eq!(content.has_at(at, &bytes), has_bytes, "step {step}");
            match rng.below(3) {
                0 => {
                    content.set_len(at);
                    model.resize(at, 0);
                }
                1 => {
                    content.write(at, &bytes);
                    model.resize(model.len().max(end), 0);
                    model[at..end].copy_from_slice(&bytes);
                }
                _ => {
                    content.part_mut(at, end).fill(7);
                    model.iter_mut().take(end).skip(at).for_each(|byte| *byte = 7);
                }
            }
            assert!(*content.clone().into_shared() == model, "step {step}");
            assert_eq!(content == before.0, model == before.1, "step {step}");
        }
    }
}
