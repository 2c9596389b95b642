//! The contents of a key as numbers, so that states are small.
//!
//! The content of a key is a chain of written byte strings. If a key is only appended to, every
//! value that was read is a prefix of the longest value, so the length identifies the value.

use super::prefix_tree::Tree;
use super::table::{Table, hash_bytes, mix};

/// A value, or [`ABSENT`]. Equal numbers mean equal values. Different numbers can mean equal values
/// if these were built in different ways.
pub type ContentId = u32;

/// The key does not exist.
pub const ABSENT: ContentId = 0;

/// Any value that no client observed, and that no observed value can be built from.
pub const UNOBSERVED: ContentId = 1;

/// Marks contents that are identified by their length.
const BY_LENGTH: u32 = 1 << 31;
const NONE: u32 = u32::MAX;

struct Piece<'h> {
    /// The content that this piece extends.
    before: u32,
    bytes: &'h [u8],
    /// The length of the whole value.
    len: usize,
    /// The observed value that the whole value equals, once that is known.
    observed_as: u32,
}

/// Gives numbers to the contents that one key may have.
pub struct ContentInterner<'h> {
    pieces: Vec<Piece<'h>>,
    by_piece: Table,
    observed: Vec<&'h [u8]>,
    by_bytes: Table,
    /// The longest value that was read, if the key is only appended to.
    longest: Option<&'h [u8]>,
    /// The tree of the observed values, if there is one. Contents are then its nodes.
    tree: Option<Tree<'h>>,
}

impl Default for ContentInterner<'_> {
    fn default() -> Self {
        let absent = Piece { before: NONE, bytes: &[], len: 0, observed_as: NONE };
        // Longer than every observed value.
        let unobserved = Piece { before: NONE, bytes: &[], len: usize::MAX, observed_as: NONE };
        ContentInterner {
            pieces: vec![absent, unobserved],
            by_piece: Table::default(),
            observed: Vec::new(),
            by_bytes: Table::default(),
            longest: None,
            tree: None,
        }
    }
}

impl<'h> ContentInterner<'h> {
    /// Declares the key append-only. `longest` is the longest value that was read.
    pub fn set_append_only(&mut self, longest: &'h [u8]) {
        self.longest = (longest.len() < BY_LENGTH as usize).then_some(longest);
    }

    /// Identifies contents by the nodes of a tree from now on. There must be no contents yet.
    pub fn use_tree(&mut self, tree: Tree<'h>) {
        self.tree = Some(tree);
    }

    /// The tree of the observed values, if there is one.
    pub fn tree(&self) -> Option<&Tree<'h>> {
        self.tree.as_ref()
    }

    /// The observed values by their numbers. Empty for an append-only key.
    pub fn observed(&self) -> &[&'h [u8]] {
        &self.observed
    }

    /// The number of an observed value; `u32::MAX` if an append-only key never had this value.
    pub fn observe(&mut self, value: &'h [u8]) -> u32 {
        if let Some(longest) = self.longest {
            // A value that is not a prefix of the longest one never existed.
            return if longest.starts_with(value) { value.len() as u32 } else { NONE };
        }
        let hash = hash_bytes(value);
        let known = self.by_bytes.find(hash, |id| self.observed[id as usize] == value);
        known.unwrap_or_else(|| {
            let id = self.observed.len() as u32;
            self.observed.push(value);
            self.by_bytes.insert(hash, id);
            id
        })
    }

    /// The content after a put. `bytes` is `None` for a value that no client observed.
    pub fn put(&mut self, bytes: Option<&'h [u8]>) -> ContentId {
        let Some(bytes) = bytes else { return UNOBSERVED };
        match &self.tree {
            Some(tree) => tree.after_write(ABSENT, bytes).unwrap_or(UNOBSERVED),
            None => self.piece(NONE, bytes),
        }
    }

    /// The content after an append; `None` if a later read contradicts the append.
    pub fn append(&mut self, before: ContentId, bytes: Option<&'h [u8]>) -> Option<ContentId> {
        let (true, Some(bytes)) = (before != UNOBSERVED, bytes) else {
            let to_be_read = self.longest.is_some_and(|longest| {
                before != UNOBSERVED && self.value_len(before) < longest.len()
            });
            return (!to_be_read).then_some(UNOBSERVED);
        };
        if let Some(tree) = &self.tree {
            return Some(tree.after_write(before, bytes).unwrap_or(UNOBSERVED));
        }
        let Some(longest) = self.longest else {
            return Some(self.piece(if before == ABSENT { NONE } else { before }, bytes));
        };
        let len = self.value_len(before);
        let after = len + bytes.len();
        if after <= longest.len() {
            return longest[len..].starts_with(bytes).then_some(BY_LENGTH | after as u32);
        }
        // The longest value must exist before anything else is appended to it.
        (len == longest.len()).then_some(UNOBSERVED)
    }

    fn piece(&mut self, before: u32, bytes: &'h [u8]) -> ContentId {
        let hash = mix(hash_bytes(bytes) ^ u64::from(before));
        let is_it = |id: u32| {
            let piece = &self.pieces[id as usize];
            piece.before == before && piece.bytes == bytes
        };
        if let Some(id) = self.by_piece.find(hash, is_it) {
            return id;
        }
        let id = self.pieces.len() as u32;
        let len = if before == NONE { 0 } else { self.value_len(before) } + bytes.len();
        self.pieces.push(Piece { before, bytes, len, observed_as: NONE });
        self.by_piece.insert(hash, id);
        id
    }

    /// The length of the value in bytes.
    pub fn value_len(&self, content: ContentId) -> usize {
        match &self.tree {
            _ if content & BY_LENGTH != 0 => (content & !BY_LENGTH) as usize,
            Some(tree) if content > UNOBSERVED => tree.len(content),
            _ => self.pieces[content as usize].len,
        }
    }

    /// Whether the content equals an observed value.
    pub fn equals(&mut self, content: ContentId, observed: u32) -> bool {
        if self.longest.is_some() {
            // Every observed value is a prefix of the longest one.
            return content & BY_LENGTH != 0 && content & !BY_LENGTH == observed;
        }
        if content <= UNOBSERVED || observed == NONE {
            return false;
        }
        if let Some(tree) = &self.tree {
            return tree.observed_node(observed) == content;
        }
        let piece = &self.pieces[content as usize];
        if piece.observed_as != NONE {
            return piece.observed_as == observed;
        }
        let value = self.observed[observed as usize];
        let same = piece.len == value.len() && self.matches_bytes(content, value);
        if same {
            self.pieces[content as usize].observed_as = observed;
        }
        same
    }

    /// Whether an observed value contains these bytes.
    pub fn is_part_of_observed(&self, bytes: &[u8]) -> bool {
        let is_part = |value: &[u8]| {
            bytes.is_empty() || value.windows(bytes.len()).any(|window| window == bytes)
        };
        self.longest.is_some_and(is_part) || self.observed.iter().any(|value| is_part(value))
    }

    /// The total length of the observed values.
    pub fn observed_bytes(&self) -> usize {
        self.longest.map_or(0, <[u8]>::len)
            + self.observed.iter().map(|value| value.len()).sum::<usize>()
    }

    /// Compares the content with a value, from the end back to a piece that was compared before.
    fn matches_bytes(&self, content: ContentId, value: &[u8]) -> bool {
        let mut rest = value;
        let mut at = content;
        loop {
            let piece = &self.pieces[at as usize];
            if piece.observed_as != NONE {
                return self.observed[piece.observed_as as usize] == rest;
            }
            let Some(shorter) = rest.strip_suffix(piece.bytes) else { return false };
            rest = shorter;
            if piece.before == NONE {
                return rest.is_empty();
            }
            at = piece.before;
        }
    }

    /// The memory in use, in bytes.
    pub fn bytes(&self) -> usize {
        let tree = self.tree.as_ref().map_or(0, Tree::bytes);
        self.pieces.len() * size_of::<Piece<'_>>() + self.by_piece.bytes() + tree
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_are_equal_if_their_pieces_are() {
        let mut contents = ContentInterner::default();
        let (ab, abc, b) =
            (contents.observe(b"ab"), contents.observe(b"abc"), contents.observe(b"b"));
        let a = contents.append(ABSENT, Some(b"a")).expect("nothing excludes it");
        let once = contents.append(a, Some(b"b")).expect("nothing excludes it");
        assert_eq!(contents.append(a, Some(b"b")), Some(once));
        assert!(
            contents.equals(once, ab) && !contents.equals(once, abc) && !contents.equals(once, b)
        );
        let twice = contents.append(once, Some(b"c")).expect("nothing excludes it");
        assert!(contents.equals(twice, abc) && !contents.equals(twice, ab));
        let put = contents.put(Some(b"b"));
        assert!(contents.equals(put, b) && !contents.equals(ABSENT, b));
    }

    #[test]
    fn appends_to_an_append_only_key_must_lead_to_the_longest_value() {
        let mut contents = ContentInterner::default();
        contents.set_append_only(b"abc");
        let (ab, other) = (contents.observe(b"ab"), contents.observe(b"b"));
        assert_eq!(contents.append(ABSENT, Some(b"b")), None);
        let a = contents.append(ABSENT, Some(b"a")).expect("the longest value starts with it");
        assert_eq!(contents.append(a, Some(b"c")), None);
        assert_eq!(contents.append(a, Some(b"bcd")), None, "the longest value would never exist");
        let two = contents.append(a, Some(b"b")).expect("the longest value continues with it");
        assert!(
            contents.equals(two, ab) && !contents.equals(two, other) && !contents.equals(a, ab)
        );
        let three = contents.append(two, Some(b"c")).expect("the longest value ends with it");
        let four = contents.append(three, Some(b"x")).expect("no read contradicts it");
        assert_eq!((four, contents.append(four, Some(b"y"))), (UNOBSERVED, Some(UNOBSERVED)));
        assert!(!contents.equals(four, ab));
    }
}
