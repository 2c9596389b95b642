//! A set of coverage marks, with which a recording learns at which event each mark is reached.

use super::{Mark, OF_EVENTS};

/// A set of marks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MarkSet(u128);

const _: () = assert!(OF_EVENTS.len() <= u128::BITS as usize);

impl MarkSet {
    pub(crate) fn insert(&mut self, mark: Mark) {
        self.0 |= 1 << mark as u32;
    }

    /// The union of two sets.
    pub fn or(self, other: MarkSet) -> MarkSet {
        MarkSet(self.0 | other.0)
    }

    /// Whether the set has no mark.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The labels of its marks.
    pub fn labels(self) -> impl Iterator<Item = &'static str> {
        (0..OF_EVENTS.len()).filter(move |mark| self.0 >> mark & 1 == 1).map(|mark| OF_EVENTS[mark])
    }
}
