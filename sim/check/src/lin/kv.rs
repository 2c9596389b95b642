//! The model of one key of a key/value store: get, put, append, delete, update and compare-and-set.
//!
//! Versions are checked where replies have them.

use super::interner::{ABSENT, ContentId, ContentInterner};
use super::prefix_tree::UNKNOWN_CONTENT;
use super::search::{Model, Timed};

/// How many bytes [`KvModel::canonicalize`] may compare.
const CANONICALIZED_BYTES: usize = 64 << 20;

/// A key's state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct State {
    pub(super) content: ContentId,
    /// Always 0 if no operation depends on versions, so that more states are equal.
    pub(super) version: u64,
}

/// The number that [`ContentInterner::observe`] gave to a value that a client read or expected.
/// `None`: no value, because the key is absent.
pub type ObservedValue = Option<u32>;

/// A value that an operation writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WrittenValue<'h> {
    /// `None` if preprocessing found that no observed value contains this one.
    pub bytes: Option<&'h [u8]>,
    /// The content after the write, if preprocessing found it. Then the operation took effect, and
    /// no other operation could have produced this content.
    pub(super) result: ContentId,
}

impl<'h> WrittenValue<'h> {
    /// A written value for which preprocessing has not found the resulting content.
    pub fn of(bytes: &'h [u8]) -> WrittenValue<'h> {
        WrittenValue { bytes: Some(bytes), result: UNKNOWN_CONTENT }
    }
}

/// An operation on one key, with its result. Version 0 means that no version was reported.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KvOp<'h> {
    /// A read of this value, by a get, a scan or a compare-and-set that failed.
    Read {
        /// The value.
        value: ObservedValue,
        /// Its length in bytes.
        len: usize,
        /// The version reported with it.
        reported: u64,
        /// A version that the value cannot have, because a compare-and-set that expected this
        /// version failed; 0 for none.
        excluded: u64,
    },
    /// A put.
    Put {
        /// The new value.
        value: WrittenValue<'h>,
        /// The reported version of the new value.
        reported: u64,
    },
    /// An append.
    Append {
        /// The appended bytes.
        value: WrittenValue<'h>,
        /// The reported version of the new value.
        reported: u64,
    },
    /// A delete.
    Delete {
        /// Whether the key existed, if the delete returned.
        existed: Option<bool>,
    },
    /// A compare-and-set on the value.
    CasValue {
        /// The expected value.
        expect: ObservedValue,
        /// The new value.
        value: WrittenValue<'h>,
        /// The reported version of the new value.
        reported: u64,
        /// True if it returned success, false if its outcome is unknown.
        succeeded: bool,
    },
    /// A compare-and-set on the version.
    CasVersion {
        /// The expected version.
        expect: u64,
        /// The new value.
        value: WrittenValue<'h>,
        /// The reported version of the new value.
        reported: u64,
        /// True if it returned success, false if its outcome is unknown.
        succeeded: bool,
    },
    /// A put that requires the key to exist.
    Update {
        /// The new value.
        value: WrittenValue<'h>,
        /// The reported version of the new value.
        reported: u64,
        /// True if it returned success, false if its outcome is unknown.
        succeeded: bool,
    },
    /// An operation with a result that no key/value store returns.
    Impossible,
}

/// The model of one key, with facts about all its operations that were collected before the search.
#[derive(Default)]
pub struct KvModel<'h> {
    /// The numbers of the contents that the key may have.
    pub contents: ContentInterner<'h>,
    /// The value that clients read if the key is absent.
    pub(super) absent: Option<&'h [u8]>,
    /// Whether any operation depends on versions.
    pub(super) uses_versions: bool,
    /// Whether the key is written by appends only.
    pub(super) append_only: bool,
    /// Whether any compare-and-set on the value has an unknown outcome.
    pub(super) has_uncertain_cas: bool,
    /// Whether any update has an unknown outcome.
    pub(super) has_uncertain_update: bool,
    /// Whether the key is never deleted, so that versions only grow.
    never_deleted: bool,
    /// The versions that writes reported, sorted. Collected only if versions only grow.
    written_versions: Vec<u64>,
    /// The versions and values that were read, sorted. Collected only if versions only grow.
    read_versions: Vec<(u64, u32)>,
}

impl<'h> KvModel<'h> {
    /// A model without operations. `absent` is the value that clients read if the key is absent.
    pub fn new(absent: Option<&'h [u8]>) -> KvModel<'h> {
        KvModel { absent, ..KvModel::default() }
    }

    /// Declares the key append-only. `longest` is the longest value that was read.
    pub fn set_append_only(&mut self, longest: &'h [u8]) {
        self.append_only = true;
        self.contents.set_append_only(longest);
    }

    /// Collects the reported versions of all operations.
    pub fn index_versions(&mut self, ops: &[Timed<KvOp<'h>>]) {
        for Timed { op, .. } in ops {
            self.uses_versions |= match op {
                KvOp::CasVersion { .. } => true,
                KvOp::Read { reported, excluded, .. } => *reported != 0 || *excluded != 0,
                op => op.reported_version() != 0,
            };
        }
        let deletes = |timed: &Timed<KvOp<'h>>| {
            matches!(timed.op, KvOp::Delete { existed: None | Some(true) })
        };
        self.never_deleted = !ops.iter().any(deletes);
        if !(self.never_deleted && self.uses_versions) {
            return;
        }
        for Timed { op, .. } in ops {
            match op {
                KvOp::Read { value: Some(value), reported, .. } if *reported != 0 => {
                    self.read_versions.push((*reported, *value))
                }
                op if op.reported_version() != 0 => {
                    self.written_versions.push(op.reported_version())
                }
                _ => {}
            }
        }
        self.written_versions.sort_unstable();
        self.read_versions.sort_unstable();
    }

    /// If operations differ only in values that no client observed, makes them equal. Stops after
    /// comparing too many bytes.
    pub fn canonicalize(&self, ops: &mut [Timed<KvOp<'h>>]) {
        let mut left = CANONICALIZED_BYTES;
        // Starts with the optional operations, at the end of the list: the search skips most work
        // if these are equal.
        for Timed { op, .. } in ops.iter_mut().rev() {
            let Some(value) = op.value_mut() else { continue };
            let Some(rest) = left.checked_sub(self.contents.observed_bytes()) else { return };
            left = rest;
            value.bytes = value.bytes.filter(|bytes| self.contents.is_part_of_observed(bytes));
        }
    }

    /// The state after a write; `None` if the write contradicts a reported version or value.
    fn after_write(
        &mut self,
        state: State,
        content: ContentId,
        value: WrittenValue<'h>,
        reported: u64,
    ) -> Option<State> {
        if (value.result != UNKNOWN_CONTENT && value.result != content)
            || !self.may_become(state.content, content)
        {
            return None;
        }
        if !self.uses_versions {
            return Some(State { content, version: 0 });
        }
        let version = state.version + 1;
        if reported != 0 && reported != version {
            return None;
        }
        if self.never_deleted {
            // The write is impossible if another write reported this version, or if a read returned
            // a different value with this version.
            if reported == 0 && self.written_versions.binary_search(&version).is_ok() {
                return None;
            }
            let first = self.read_versions.partition_point(|(read, _)| *read < version);
            if let Some((read, value)) = self.read_versions.get(first)
                && *read == version
                && !self.contents.equals(content, *value)
            {
                return None;
            }
        }
        Some(State { content, version })
    }

    fn is(&mut self, state: State, seen: ObservedValue) -> bool {
        match seen {
            Some(value) => self.contents.equals(state.content, value),
            None => state.content == ABSENT,
        }
    }

    /// The version that the key must have before the operation, if that is known.
    pub(super) fn required_version(op: &KvOp<'_>) -> Option<u64> {
        match op {
            KvOp::Read { value: None, .. } => Some(0),
            KvOp::CasVersion { expect, succeeded: true, .. } => Some(*expect),
            KvOp::Read { reported: 0, .. } => None,
            KvOp::Read { reported, .. } => Some(*reported),
            op => op.reported_version().checked_sub(1),
        }
    }
}

impl KvOp<'_> {
    /// The reported version of the value after the operation, or 0.
    pub(super) fn reported_version(&self) -> u64 {
        match self {
            KvOp::Read { reported, .. }
            | KvOp::Put { reported, .. }
            | KvOp::Append { reported, .. }
            | KvOp::CasValue { reported, .. }
            | KvOp::CasVersion { reported, .. }
            | KvOp::Update { reported, .. } => *reported,
            KvOp::Delete { .. } | KvOp::Impossible => 0,
        }
    }
}

impl<'h> Model for KvModel<'h> {
    type State = State;
    type Op = KvOp<'h>;

    fn initial(&self) -> State {
        State { content: ABSENT, version: 0 }
    }

    fn step(&mut self, state: State, op: &KvOp<'h>) -> Option<State> {
        let State { content, version } = state;
        match *op {
            KvOp::Read { value, reported, excluded, .. } => {
                let fits = (reported == 0 || reported == version)
                    && (excluded == 0 || excluded != version)
                    && self.is(state, value);
                fits.then_some(state)
            }
            KvOp::Put { value, reported } => {
                let content = self.contents.put(value.bytes);
                self.after_write(state, content, value, reported)
            }
            KvOp::Append { value, reported } => {
                if reported != 0 && reported != version + 1 {
                    return None;
                }
                let content = self.contents.append(content, value.bytes)?;
                self.after_write(state, content, value, reported)
            }
            KvOp::Delete { existed } => {
                let exists = content != ABSENT;
                let fits = existed.is_none_or(|existed| existed == exists);
                (fits && (!exists || self.may_become(content, ABSENT))).then(|| self.initial())
            }
            KvOp::CasValue { expect, value, reported, succeeded } => {
                if !self.is(state, expect) {
                    return (!succeeded).then_some(state);
                }
                let content = self.contents.put(value.bytes);
                self.after_write(state, content, value, reported)
            }
            KvOp::CasVersion { expect, value, reported, succeeded } => {
                if expect != version {
                    return (!succeeded).then_some(state);
                }
                let content = self.contents.put(value.bytes);
                self.after_write(state, content, value, reported)
            }
            KvOp::Update { value, reported, succeeded } => {
                if content == ABSENT {
                    return (!succeeded).then_some(state);
                }
                let content = self.contents.put(value.bytes);
                self.after_write(state, content, value, reported)
            }
            KvOp::Impossible => None,
        }
    }

    fn is_read_only(&self, op: &KvOp<'h>) -> bool {
        matches!(op, KvOp::Read { .. } | KvOp::Delete { existed: Some(false) })
    }

    fn encode(&self, state: State) -> [u64; 2] {
        [state.content.into(), state.version]
    }

    fn is_dead_op(&mut self, state: State, op: &KvOp<'h>) -> bool {
        let past = self.uses_versions
            && self.never_deleted
            && Self::required_version(op).is_some_and(|needs| needs < state.version);
        let grown = || match op {
            KvOp::Read { value: None, .. } => state.content != ABSENT,
            KvOp::Read { len, .. } => self.contents.value_len(state.content) > *len,
            _ => false,
        };
        matches!(op, KvOp::Impossible) || past || (self.append_only && grown())
    }

    fn may_enable(&mut self, state: State, op: &KvOp<'h>) -> bool {
        if let Some(leads) = self.may_enable_by_tree(state, op) {
            return leads;
        }
        if self.uses_versions {
            // Every write adds one to the version, and after a delete nothing of this state is
            // left. So this state helps `op` only if `op` needs this version or a later one.
            return match Self::required_version(op) {
                None => true,
                Some(needs) if needs == state.version => self.step(state, op).is_some(),
                Some(needs) => needs > state.version,
            };
        }
        // A put does not depend on the state before it.
        !matches!(op, KvOp::Put { .. } | KvOp::Impossible)
    }

    fn subsumes(&self, general: &KvOp<'h>, special: &KvOp<'h>) -> bool {
        Self::subsumes(self, general, special)
    }

    fn due_before_change(&self, state: State) -> &[u32] {
        self.observers(state)
    }

    fn bytes(&self) -> usize {
        self.contents.bytes()
    }
}
