//! A node of the index. It is searched and copied in its encoded form.

use std::ops::Range;

/// What the index has for a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum KeyTarget<'a> {
    /// A value that is too small for a record of its own.
    Inline(&'a [u8]),
    /// The place of a value, or of the child that begins with the key.
    Place(&'a [u8]),
}

impl<'a> KeyTarget<'a> {
    /// Empty for an inline value.
    pub fn place(self) -> &'a [u8] {
        if let KeyTarget::Place(place) = self { place } else { &[] }
    }
}

/// Keys with their targets, in order.
pub struct IndexNode {
    /// The height, and then the entries.
    bytes: Vec<u8>,
    /// Where each entry begins.
    starts: Vec<u32>,
}

impl IndexNode {
    /// An empty node. A leaf has the height 0.
    pub fn new(height: u8) -> IndexNode {
        IndexNode { bytes: vec![height], starts: Vec::new() }
    }

    /// `None` unless the bytes are a node with at least one entry.
    pub fn decode(bytes: Vec<u8>) -> Option<IndexNode> {
        let mut starts = Vec::with_capacity(bytes.len() / 20);
        let mut rest = bytes.get(1..)?;
        while !rest.is_empty() {
            starts.push((bytes.len() - rest.len()) as u32);
            take_entry(&mut rest)?;
        }
        (!starts.is_empty()).then_some(IndexNode { bytes, starts })
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The approximate memory of a cached node, in bytes.
    pub fn memory(&self) -> u64 {
        (self.bytes.capacity() + 4 * self.starts.capacity() + 128) as u64
    }

    pub fn height(&self) -> u8 {
        self.bytes[0]
    }

    pub fn count(&self) -> usize {
        self.starts.len()
    }

    #[inline]
    pub fn entry(&self, nth: usize) -> (&[u8], KeyTarget<'_>) {
        self.entry_at(self.starts[nth])
    }

    #[inline]
    fn entry_at(&self, start: u32) -> (&[u8], KeyTarget<'_>) {
        take_entry(&mut &self.bytes[start as usize..]).expect("the node was checked")
    }

    /// The position of a key, or where it would be inserted.
    pub fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.starts.binary_search_by(|start| self.entry_at(*start).0.cmp(key))
    }

    /// The child that has this key, or would get it.
    pub fn child_for(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|after| after.saturating_sub(1))
    }

    pub fn push(&mut self, key: &[u8], target: KeyTarget<'_>) {
        let (KeyTarget::Inline(bytes) | KeyTarget::Place(bytes)) = target;
        let is_inline = matches!(target, KeyTarget::Inline(_));
        self.starts.push(self.bytes.len() as u32);
        for mut number in [key.len(), 2 * bytes.len() + usize::from(is_inline)] {
            while number >= 0x80 {
                self.bytes.push(number as u8 | 0x80);
                number >>= 7;
            }
            self.bytes.push(number as u8);
        }
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(bytes);
    }

    fn start(&self, nth: usize) -> usize {
        self.starts.get(nth).map_or(self.bytes.len(), |start| *start as usize)
    }

    /// Appends entries of another node.
    pub fn extend(&mut self, other: &IndexNode, entries: Range<usize>) {
        let from = other.start(entries.start);
        let to = other.start(entries.end);
        let here = self.bytes.len();
        self.starts.extend(other.starts[entries].iter().map(|at| at - from as u32 + here as u32));
        self.bytes.extend_from_slice(&other.bytes[from..to]);
    }

    /// Moves the entries into nodes of similar size, each of at most about `most` bytes. However
    /// long the keys are, a split gives each node at least two entries.
    pub fn split(&mut self, most: usize) -> Vec<IndexNode> {
        let size = self.bytes.len().div_ceil(self.bytes.len().div_ceil(most));
        let mut parts = Vec::new();
        let mut from = 0;
        while from < self.count() {
            let to = self.starts.partition_point(|at| (*at as usize) < self.start(from) + size);
            let to =
                Some(to.max(from + 3)).filter(|to| to + 2 <= self.count()).unwrap_or(self.count());
            let mut part = IndexNode::new(self.height());
            part.extend(self, from..to);
            parts.push(part);
            from = to;
        }
        self.bytes.truncate(1);
        self.starts.clear();
        parts
    }
}

#[inline]
fn take_entry<'a>(bytes: &mut &'a [u8]) -> Option<(&'a [u8], KeyTarget<'a>)> {
    let key = take_number(bytes)?;
    let target = take_number(bytes)?;
    let key = bytes.split_off(..key)?;
    let content = bytes.split_off(..target / 2)?;
    Some((
        key,
        if target % 2 == 1 { KeyTarget::Inline(content) } else { KeyTarget::Place(content) },
    ))
}

#[inline]
fn take_number(bytes: &mut &[u8]) -> Option<usize> {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = *bytes.split_off_first()?;
        number |= usize::from(byte & 0x7f).checked_shl(shift)?;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}
