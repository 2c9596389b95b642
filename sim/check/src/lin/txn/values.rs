//! The values of keys, reduced to what the clients of a history can distinguish.
//!
//! A value is *hidden* if it can never become a counter or a value that a client saw, whatever is
//! added to it. Only its length matters. So the unobserved writes become equal, and the search
//! does not try their combinations.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A value, or the bytes that an operation adds to one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ValueId {
    pub len: usize,
    /// The position in [`ValueTable::all`]; `None` if the value is hidden.
    position: Option<u32>,
}

impl ValueId {
    pub fn is_hidden(self) -> bool {
        self.position.is_none()
    }
}

/// The values that occur in a search.
#[derive(Default)]
pub struct ValueTable {
    all: Vec<Bytes>,
    ids: BTreeMap<Bytes, ValueId>,
    /// The values that clients saw or expected, sorted, without the prefixes of others.
    observed: Vec<Bytes>,
    /// Whether any operation prepends. If none does, a value stays a prefix of its successors.
    has_prepends: bool,
    /// Whether any operation overwrites a part of a value, or reads it as a decimal. Then no value
    /// is hidden.
    pub has_rewrites: bool,
    bytes: usize,
}

impl ValueTable {
    pub fn new(observed: BTreeSet<Bytes>, has_prepends: bool) -> ValueTable {
        let mut table = ValueTable { has_prepends, ..ValueTable::default() };
        for value in observed {
            table.exact(value.clone());
            table.observed.pop_if(|last| value.starts_with(last));
            table.observed.push(value);
        }
        table
    }

    /// The id of a whole value.
    pub fn whole(&mut self, value: Bytes) -> ValueId {
        if let Some(id) = self.ids.get(&value) {
            return *id;
        }
        if self.has_prepends {
            return self.part(value);
        }
        let next = self.observed.get(self.observed.partition_point(|other| *other < value));
        let is_visible = next.is_some_and(|next| next.starts_with(&value));
        self.hidden_unless(is_visible, value)
    }

    /// The id of bytes that can be anywhere in a value.
    pub fn part(&mut self, part: Bytes) -> ValueId {
        let is_visible = self.observed.iter().any(|value| contains(value, &part));
        self.hidden_unless(is_visible, part)
    }

    fn hidden_unless(&mut self, is_visible: bool, bytes: Bytes) -> ValueId {
        let is_numeric = |byte: &u8| b"0123456789+- \t\n\x0b\x0c\r".contains(byte);
        if is_visible || self.has_rewrites || bytes.iter().all(is_numeric) {
            return self.exact(bytes);
        }
        ValueId { len: bytes.len(), position: None }
    }

    /// An id that is not hidden. That is always correct, and saves the time for the test.
    pub fn exact(&mut self, bytes: Bytes) -> ValueId {
        *self.ids.entry(bytes).or_insert_with_key(|bytes| {
            self.bytes += bytes.len() + 4 * size_of::<Bytes>();
            self.all.push(bytes.clone());
            ValueId { len: bytes.len(), position: Some(self.all.len() as u32 - 1) }
        })
    }

    /// The id of one value followed by another.
    pub fn join(&mut self, first: ValueId, second: ValueId) -> ValueId {
        match (self.get(first), self.get(second)) {
            (Some(first), Some(second)) => self.whole([first, second].concat().into()),
            _ => ValueId { len: first.len + second.len, position: None },
        }
    }

    /// The bytes of a value that is not hidden.
    pub fn get(&self, id: ValueId) -> Option<&[u8]> {
        id.position.map(|position| &self.all[position as usize][..])
    }

    /// The bytes of any value, in a table that [has rewrites](ValueTable::has_rewrites).
    pub fn rewritten(&self, id: ValueId) -> &[u8] {
        self.get(id).expect("with rewrites, no value is hidden")
    }

    /// Whether operations can add bytes to `value` so that it becomes `goal`.
    pub fn can_grow_into(&self, value: &[u8], goal: &[u8]) -> bool {
        if self.has_prepends { contains(goal, value) } else { goal.starts_with(value) }
    }

    /// The memory in use, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

fn contains(value: &[u8], part: &[u8]) -> bool {
    let Some(first) = part.first() else { return true };
    value.windows(part.len()).any(|window| window[0] == *first && window == part)
}
