//! The observed values of a key as a tree: each value, and every prefix from which it was built.
//!
//! One write starts a value, and appends extend it. Splitting the observed values into written byte
//! strings (*tokens*) shows which contents of the key matter: those from which an observed value
//! can still be built. All others are equivalent, since no client can distinguish them. If a value
//! can be split in only one way, and only one operation could have written a token of the value,
//! the tree also knows the contents before and after that operation.

use super::interner::{ABSENT, ContentId};
use super::split::written_prefixes;
use super::table::{Table, hash_bytes, mix};

/// No content, or unknown content.
pub const UNKNOWN_CONTENT: ContentId = u32::MAX;

/// The result of an operation for which the observations contradict each other.
pub const IMPOSSIBLE: ContentId = u32::MAX - 1;

/// A version that no content has, since the reported versions contradict each other.
pub const CONTRADICTION: u64 = u64::MAX;

/// How many token lookups the construction may take.
const MAX_LOOKUPS: usize = 4 << 20;

/// A byte string that operations write.
#[derive(Clone, Debug)]
struct Token<'h> {
    /// The byte string.
    bytes: &'h [u8],
    /// The number of operations that write the byte string, and one of these.
    starts: (u32, u32),
    /// The number of operations that append the byte string, and one of these.
    appends: (u32, u32),
    /// Whether an observed value can start with it.
    starts_observed: bool,
    /// Whether an observed value can contain it.
    in_observed: bool,
}

/// A prefix of a value that a client observed or expected.
#[derive(Clone, Debug)]
struct PrefixNode<'h> {
    bytes: &'h [u8],
    /// The least and the greatest number of tokens that it can consist of.
    pieces: (u64, u64),
    /// The content that the first token left, if exactly one operation could have written this
    /// token.
    root: ContentId,
    /// Whether this content existed exactly once: a value that existed was built from it, and only
    /// one operation could have produced it.
    unique: bool,
    /// If it existed exactly once: the content before it.
    before: ContentId,
    /// If it existed exactly once: the longest value that existed and extends it.
    goal: ContentId,
    /// For a root: the version before it, if known.
    base: Option<u64>,
    /// The operations that observed exactly this content.
    observers: Vec<u32>,
}

/// A value that a client observed or expected.
#[derive(Clone, Copy, Debug)]
pub struct Observed<'h> {
    /// The value.
    pub bytes: &'h [u8],
    /// Whether a reply proves that the value existed. If not, a client only expected the value.
    pub certain: bool,
}

/// The contents of a key that matter. Node `n` has the number `FIRST + n`.
pub struct Tree<'h> {
    nodes: Vec<PrefixNode<'h>>,
    tokens: Vec<Token<'h>>,
    by_token: Table,
    /// Transitions: content before, token, content after.
    edges: Vec<(ContentId, u32, ContentId)>,
    by_edge: Table,
    /// The nodes of the observed values.
    observed_node: Vec<ContentId>,
    /// The known results of operations: operation, content after it.
    results: Vec<(u32, ContentId)>,
}

/// The first number of a node. [`ABSENT`] and `UNOBSERVED` come before it.
const FIRST: u32 = 2;

/// A token in a value: start, end, token.
type Piece = (usize, usize, u32);

impl<'h> Tree<'h> {
    /// Builds the tree of the observed values. A write is an operation, its bytes, and whether it
    /// appends. Returns `None` if the construction takes too many lookups, or if a write is empty.
    pub fn build(writes: &[(u32, &'h [u8], bool)], seen: &[Observed<'h>]) -> Option<Tree<'h>> {
        let mut tree = Tree {
            nodes: Vec::new(),
            tokens: Vec::new(),
            by_token: Table::default(),
            edges: Vec::new(),
            by_edge: Table::default(),
            observed_node: Vec::new(),
            results: Vec::new(),
        };
        for (op, bytes, appends) in writes {
            if bytes.is_empty() {
                return None;
            }
            tree.add_token(*op, bytes, *appends);
        }
        let mut lengths: Vec<usize> = tree.tokens.iter().map(|token| token.bytes.len()).collect();
        lengths.sort_unstable();
        lengths.dedup();
        let mut lookups = MAX_LOOKUPS;
        for value in seen {
            let pieces = tree.pieces(value.bytes, &lengths, &mut lookups)?;
            let node = tree.insert_value(value, &pieces);
            tree.observed_node.push(node);
        }
        tree.results.sort_unstable();
        tree.results.dedup();
        Some(tree)
    }

    fn add_token(&mut self, op: u32, bytes: &'h [u8], appends: bool) {
        let id = self.token(bytes).unwrap_or_else(|| {
            let id = self.tokens.len() as u32;
            let none = (0, UNKNOWN_CONTENT);
            let (starts_observed, in_observed) = (false, false);
            self.tokens.push(Token {
                bytes,
                starts: none,
                appends: none,
                starts_observed,
                in_observed,
            });
            self.by_token.insert(hash_bytes(bytes), id);
            id
        });
        let token = &mut self.tokens[id as usize];
        token.starts = (token.starts.0 + 1, op);
        if appends {
            token.appends = (token.appends.0 + 1, op);
        }
    }

    fn token(&self, bytes: &[u8]) -> Option<u32> {
        self.by_token.find(hash_bytes(bytes), |id| self.tokens[id as usize].bytes == bytes)
    }

    /// Returns every token that occurs in some way of splitting the value, ordered by start. `None`
    /// after too many lookups.
    fn pieces(&self, value: &[u8], lengths: &[usize], lookups: &mut usize) -> Option<Vec<Piece>> {
        let mut pieces = Vec::new();
        written_prefixes(value, lengths, lookups, |from, to| {
            let token = self.token(&value[from..to]);
            let token =
                token.filter(|token| from == 0 || self.tokens[*token as usize].appends.0 > 0);
            pieces.extend(token.map(|token| (from, to, token)));
            token.is_some()
        })?;
        let mut leads = vec![false; value.len() + 1];
        leads[value.len()] = !value.is_empty();
        for (from, to, _) in pieces.iter().rev() {
            leads[*from] |= leads[*to];
        }
        pieces.retain(|(_, to, _)| leads[*to]);
        Some(pieces)
    }

    /// Inserts a value and its prefixes.
    ///
    /// How a prefix can be built depends only on its bytes. So wherever the prefix occurs, it is
    /// reached from the same contents, and equal bytes share a node.
    fn insert_value(&mut self, value: &Observed<'h>, pieces: &[Piece]) -> ContentId {
        let mut at = vec![UNKNOWN_CONTENT; value.bytes.len() + 1];
        at[0] = ABSENT;
        for (from, to, token) in pieces {
            let before = at[*from];
            let known = self.edge(before, *token);
            if at[*to] == UNKNOWN_CONTENT {
                at[*to] = known.unwrap_or_else(|| self.node(&value.bytes[..*to]));
            }
            if known.is_none() {
                self.link(before, *token, at[*to]);
            }
            let one = self.tokens.get_mut(*token as usize).expect("it was found there");
            one.in_observed = true;
            one.starts_observed |= *from == 0;
        }
        let node = if value.bytes.is_empty() { UNKNOWN_CONTENT } else { at[value.bytes.len()] };
        if value.certain && node != UNKNOWN_CONTENT {
            self.infer_results(pieces, &at, node);
        }
        node
    }

    fn node(&mut self, bytes: &'h [u8]) -> ContentId {
        self.nodes.push(PrefixNode {
            bytes,
            pieces: (u64::MAX, 0),
            root: UNKNOWN_CONTENT,
            unique: false,
            before: UNKNOWN_CONTENT,
            goal: UNKNOWN_CONTENT,
            base: None,
            observers: Vec::new(),
        });
        FIRST + self.nodes.len() as u32 - 1
    }

    fn link(&mut self, before: ContentId, token: u32, after: ContentId) {
        let (few, many) = if before == ABSENT { (0, 0) } else { self.at(before).pieces };
        let pieces = &mut self.nodes[(after - FIRST) as usize].pieces;
        *pieces = (pieces.0.min(few + 1), pieces.1.max(many + 1));
        let hash = mix(u64::from(before) << 32 | u64::from(token));
        self.by_edge.insert(hash, self.edges.len() as u32);
        self.edges.push((before, token, after));
    }

    fn edge(&self, before: ContentId, token: u32) -> Option<ContentId> {
        let hash = mix(u64::from(before) << 32 | u64::from(token));
        let is_it =
            |id: u32| (self.edges[id as usize].0, self.edges[id as usize].1) == (before, token);
        self.by_edge.find(hash, is_it).map(|id| self.edges[id as usize].2)
    }

    /// Derives the results of operations from a value that existed.
    ///
    /// A token that no other one overlaps occurs in every way of splitting the value. If only one
    /// operation could have written it there, that operation took effect and left exactly the
    /// prefix that ends with the token. No other operation produces this prefix, and an operation
    /// takes effect at most once. So the prefix existed exactly once, until the next write, and
    /// that write must lead towards the value.
    fn infer_results(&mut self, pieces: &[Piece], at: &[ContentId], node: ContentId) {
        let mut root = UNKNOWN_CONTENT;
        let mut end = 0;
        for (nth, (from, to, token)) in pieces.iter().enumerate() {
            let overlapped = end > *from || pieces.get(nth + 1).is_some_and(|(next, ..)| next < to);
            end = end.max(*to);
            let token = &self.tokens[*token as usize];
            let (writers, op) = if *from == 0 { token.starts } else { token.appends };
            if !overlapped && writers == 1 {
                let here = at[*to];
                self.results.push((op, here));
                if *from == 0 {
                    root = here;
                }
                let len = self.len(node);
                let further = |goal: ContentId| goal == UNKNOWN_CONTENT || self.len(goal) < len;
                let continues = here != node && further(self.at(here).goal);
                let one = &mut self.nodes[(here - FIRST) as usize];
                one.unique = true;
                one.before = at[*from];
                if continues {
                    one.goal = node;
                }
            }
            if root != UNKNOWN_CONTENT {
                self.nodes[(at[*to] - FIRST) as usize].root = root;
            }
        }
    }

    /// The content after this operation; `UNKNOWN_CONTENT` if unknown, `IMPOSSIBLE` if the
    /// observations contradict each other.
    pub fn result_of(&self, op: u32) -> ContentId {
        let first = self.results.partition_point(|(other, _)| *other < op);
        let mut results = self.results[first..].iter().take_while(|(other, _)| *other == op);
        match (results.next(), results.next()) {
            (None, _) => UNKNOWN_CONTENT,
            (Some((_, result)), None) => *result,
            (Some(_), Some(_)) => IMPOSSIBLE,
        }
    }

    /// Records that this content was read or written at this version. The versions of contents with
    /// the same root follow from each other.
    pub fn set_version(&mut self, content: ContentId, version: u64) {
        let Some(root) = self.versioned_root(content) else { return };
        let base = version.checked_sub(self.at(content).pieces.0).unwrap_or(CONTRADICTION);
        let known = &mut self.nodes[(root - FIRST) as usize].base;
        *known = Some(if known.is_none_or(|known| known == base) { base } else { CONTRADICTION });
    }

    /// The version of this content, if it existed exactly once; 0 if unknown.
    pub fn version(&self, content: ContentId) -> u64 {
        let base = self.versioned_root(content).and_then(|root| self.at(root).base);
        base.map_or(0, |base| base.saturating_add(self.at(content).pieces.0))
    }

    fn versioned_root(&self, content: ContentId) -> Option<ContentId> {
        let node = self.get(content)?;
        (node.root != UNKNOWN_CONTENT && node.pieces.0 == node.pieces.1).then_some(node.root)
    }

    /// Records that an operation observed this content.
    pub fn add_observer(&mut self, content: ContentId, op: u32) {
        if let Some(node) =
            content.checked_sub(FIRST).and_then(|node| self.nodes.get_mut(node as usize))
        {
            node.observers.push(op);
        }
    }

    /// The operations that observed this content, if it existed exactly once. They must come before
    /// the content changes, because it does not come back. They are in order of their positions.
    pub fn observers(&self, content: ContentId) -> &[u32] {
        self.get(content).filter(|node| node.unique).map_or(&[], |node| &node.observers)
    }

    /// Whether a write can turn `before` into `after`, and the values that clients observed later
    /// can still be built from `after`.
    pub fn may_become(&self, before: ContentId, after: ContentId) -> bool {
        let Some(goal) =
            self.get(before).map(|node| node.goal).filter(|goal| *goal != UNKNOWN_CONTENT)
        else {
            return true;
        };
        self.is_proper_prefix(before, after)
            && (after == goal || self.is_proper_prefix(after, goal))
    }

    /// Whether `before` is a proper prefix of `after`.
    pub fn is_proper_prefix(&self, before: ContentId, after: ContentId) -> bool {
        let (Some(one), Some(other)) = (self.get(before), self.get(after)) else { return false };
        one.bytes.len() < other.bytes.len() && other.bytes.starts_with(one.bytes)
    }

    /// Whether the content is a node of the tree.
    pub fn contains(&self, content: ContentId) -> bool {
        self.get(content).is_some()
    }

    /// The least and the greatest number of tokens that the content can consist of.
    pub fn token_counts(&self, content: ContentId) -> (u64, u64) {
        self.get(content).map_or((0, 0), |node| node.pieces)
    }

    /// The node of an observed value; `UNKNOWN_CONTENT` if no writes could have produced it.
    pub fn observed_node(&self, seen: u32) -> ContentId {
        self.observed_node.get(seen as usize).copied().unwrap_or(UNKNOWN_CONTENT)
    }

    /// The content after these bytes are written to `before`; `None` if it does not matter.
    pub fn after_write(&self, before: ContentId, bytes: &[u8]) -> Option<ContentId> {
        self.token(bytes).and_then(|token| self.edge(before, token))
    }

    /// Whether an observed value can start with these bytes or, if appended, contain them.
    pub fn is_token_of_observed(&self, bytes: &[u8], appended: bool) -> bool {
        self.token(bytes).is_some_and(|token| {
            let token = &self.tokens[token as usize];
            if appended { token.in_observed } else { token.starts_observed }
        })
    }

    /// The content before `after`, if `after` existed exactly once; `UNKNOWN_CONTENT` if not.
    pub fn before(&self, after: ContentId) -> ContentId {
        self.get(after).map_or(UNKNOWN_CONTENT, |node| node.before)
    }

    /// The length of the content in bytes.
    pub fn len(&self, content: ContentId) -> usize {
        self.get(content).map_or(0, |node| node.bytes.len())
    }

    /// The memory in use, in bytes.
    pub fn bytes(&self) -> usize {
        self.nodes.len() * size_of::<PrefixNode<'_>>()
            + self.tokens.len() * size_of::<Token<'_>>()
            + self.edges.len() * size_of::<(u32, u32, u32)>()
            + self.by_edge.bytes()
            + self.by_token.bytes()
    }

    fn at(&self, content: ContentId) -> &PrefixNode<'h> {
        self.get(content).expect("it is a node")
    }

    fn get(&self, content: ContentId) -> Option<&PrefixNode<'h>> {
        content.checked_sub(FIRST).and_then(|node| self.nodes.get(node as usize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUT: bool = false;
    const APPEND: bool = true;

    fn certain(bytes: &'static str) -> Observed<'static> {
        Observed { bytes: bytes.as_bytes(), certain: true }
    }

    #[test]
    fn a_value_reveals_the_results_of_the_operations_that_wrote_it() {
        let writes: [(u32, &[u8], bool); 4] =
            [(0, b"1;", PUT), (1, b"2;", APPEND), (2, b"3;", APPEND), (3, b"4;", PUT)];
        let mut tree = Tree::build(&writes, &[certain("1;2;"), certain("1;2;3;"), certain("9;")])
            .expect("it takes few lookups");
        let (two, three) = (tree.observed_node(0), tree.observed_node(1));
        let one = tree.after_write(ABSENT, b"1;").expect("both values start with it");
        assert_eq!(
            (tree.result_of(0), tree.result_of(1), tree.result_of(2), tree.result_of(3)),
            (one, two, three, UNKNOWN_CONTENT)
        );
        assert_eq!(
            (tree.after_write(one, b"2;"), tree.after_write(one, b"3;"), tree.observed_node(2)),
            (Some(two), None, UNKNOWN_CONTENT)
        );
        assert!(tree.may_become(one, two) && !tree.may_become(one, ABSENT));
        assert!(tree.may_become(three, ABSENT), "no longer value was observed");
        assert!(
            tree.is_token_of_observed(b"3;", APPEND)
                && !tree.is_token_of_observed(b"3;", PUT)
                && !tree.is_token_of_observed(b"4;", PUT)
        );
        tree.set_version(three, 7);
        assert_eq!((tree.version(one), tree.version(two)), (5, 6));
        tree.set_version(two, 7);
        assert_eq!(tree.version(one), CONTRADICTION);
    }

    #[test]
    fn a_value_that_splits_in_two_ways_reveals_nothing_where_they_differ() {
        let writes: [(u32, &[u8], bool); 4] =
            [(0, b"x", PUT), (1, b"ab", APPEND), (2, b"a", APPEND), (3, b"b", APPEND)];
        let mut tree = Tree::build(&writes, &[certain("xab")]).expect("it takes few lookups");
        let end = tree.observed_node(0);
        assert_eq!(
            (tree.result_of(1), tree.result_of(2), tree.result_of(3)),
            (UNKNOWN_CONTENT, UNKNOWN_CONTENT, UNKNOWN_CONTENT)
        );
        assert_eq!(
            (Some(tree.result_of(0)), tree.token_counts(end)),
            (tree.after_write(ABSENT, b"x"), (2, 3))
        );
        tree.set_version(end, 3);
        assert_eq!(tree.version(tree.result_of(0)), 0, "the number of appends is unknown");
    }

    #[test]
    fn an_operation_with_two_results_is_impossible() {
        let writes: [(u32, &[u8], bool); 3] =
            [(0, b"1;", PUT), (1, b"2;", PUT), (2, b"3;", APPEND)];
        let tree = Tree::build(&writes, &[certain("1;3;"), certain("2;3;")])
            .expect("it takes few lookups");
        assert_eq!(tree.result_of(2), IMPOSSIBLE);
    }
}
