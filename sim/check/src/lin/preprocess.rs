//! Preprocessing: derives facts about each operation from all other operations on the key.
//!
//! Preprocessing runs only before an expensive search. It excludes nothing that occurs in a
//! linearization with the fewest optional operations.

use super::interner::{ABSENT, ContentId, UNOBSERVED};
use super::kv::{KvModel, KvOp, State, WrittenValue};
use super::prefix_tree::{CONTRADICTION, IMPOSSIBLE, Observed, Tree, UNKNOWN_CONTENT};
use super::search::Timed;

/// The state that an operation requires the key to have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RequiredState {
    Absent,
    Present,
    Exactly(ContentId),
    Anything,
}

impl<'h> KvModel<'h> {
    /// Adds to each operation what the other operations reveal about it, and makes
    /// indistinguishable operations equal.
    pub fn preprocess(&mut self, ops: &mut [Timed<KvOp<'h>>]) {
        if self.append_only {
            return self.canonicalize(ops);
        }
        match self.build_tree(ops) {
            Some(tree) => self.apply_tree(tree, ops),
            None => self.canonicalize(ops),
        }
    }

    /// The tree of the observed values. `None` if it cannot be built: see [`Tree::build`].
    fn build_tree(&self, ops: &[Timed<KvOp<'h>>]) -> Option<Tree<'h>> {
        let mut seen: Vec<_> = self
            .contents
            .observed()
            .iter()
            .map(|bytes| Observed { bytes, certain: false })
            .collect();
        let mut writes = Vec::new();
        for (nth, Timed { op, .. }) in (0..).zip(ops) {
            if let Some((value, _)) = op.observes() {
                seen[value as usize].certain = true;
            }
            if let Some(bytes) = op.value().and_then(|value| value.bytes) {
                writes.push((nth, bytes, matches!(op, KvOp::Append { .. })));
            }
        }
        let mut tree = Tree::build(&writes, &seen)?;
        for (nth, Timed { op, .. }) in (0..).zip(ops) {
            if let Some((value, version)) = op.observes() {
                let content = tree.observed_node(value);
                tree.add_observer(content, nth);
                if version != 0 {
                    tree.set_version(content, version);
                }
            }
            if op.reported_version() != 0 && !matches!(op, KvOp::Read { .. }) {
                tree.set_version(tree.result_of(nth), op.reported_version());
            }
        }
        Some(tree)
    }

    /// Adds to each operation what the tree reveals about it.
    fn apply_tree(&mut self, tree: Tree<'h>, ops: &mut [Timed<KvOp<'h>>]) {
        for (nth, Timed { op, .. }) in (0..).zip(&mut *ops) {
            // Content that existed only once had one version. An operation that reported a
            // different version contradicts the rest, and so does a value that no writes could have
            // produced.
            let observes = op.observes().map(|(value, _)| tree.observed_node(value));
            let result = tree.result_of(nth);
            let version = match observes.map_or(0, |content| tree.version(content)) {
                0 => 0,
                seen if matches!(op, KvOp::Read { .. }) => seen,
                seen => seen.saturating_add(1),
            };
            let agree = [version, tree.version(result)]
                .into_iter()
                .all(|version| op.unify_version(version));
            if observes == Some(UNKNOWN_CONTENT) || result == IMPOSSIBLE || !agree {
                *op = KvOp::Impossible;
                continue;
            }
            let appends = matches!(op, KvOp::Append { .. });
            let Some(value) = op.value_mut() else { continue };
            value.result = result;
            // No client can distinguish values that no observed value contains.
            value.bytes = value.bytes.filter(|bytes| tree.is_token_of_observed(bytes, appends));
            if let KvOp::Append { value: value @ WrittenValue { bytes: None, .. }, reported } = *op
            {
                // After this append, the key has a value that no client observed, as after a put.
                *op = KvOp::Put { value, reported };
            }
        }
        self.contents.use_tree(tree);
        let is_uncertain =
            |timed: &Timed<_>| matches!(timed.op, KvOp::CasValue { succeeded: false, .. });
        self.has_uncertain_cas = ops.iter().any(is_uncertain);
        let is_uncertain =
            |timed: &Timed<_>| matches!(timed.op, KvOp::Update { succeeded: false, .. });
        self.has_uncertain_update = ops.iter().any(is_uncertain);
    }

    /// Whether optional operations that lead to this state can help the required operation `op` to
    /// come next (lemma 4 in [`search`](super::search)).
    ///
    /// No linearization needs an optional operation that can be omitted. So no optional operation
    /// comes directly before a delete that succeeds in any state, because the delete would hide the
    /// effect of that operation. From this state to `op` there are then only writes, and each adds
    /// one to the version. A write that is not an append replaces the value. So only these depend
    /// on the state before the last such write: versions, compare-and-sets on the value, and
    /// updates, which need a value.
    pub(super) fn may_enable_by_tree(&mut self, state: State, op: &KvOp<'h>) -> Option<bool> {
        let tree = self.contents.tree()?;
        let (required, version) = Self::precondition(tree, op);
        let State { content, version: now } = state;
        Some(match required {
            // Only a delete leads to absence, and a delete needs no earlier optional operation.
            RequiredState::Absent => content == ABSENT,
            RequiredState::Present if version.is_none() => content != ABSENT,
            RequiredState::Present | RequiredState::Anything => match version {
                Some(version) => now <= version,
                None => self.uses_versions || !matches!(op, KvOp::Put { .. } | KvOp::Impossible),
            },
            RequiredState::Exactly(goal) => {
                let (few, _) = tree.token_counts(goal);
                let (on_the_way, rest) = if content == goal {
                    (true, Some(0))
                } else {
                    let (one, other) = (tree.token_counts(content), tree.token_counts(goal));
                    let exact = one.0 == one.1 && other.0 == other.1;
                    (
                        tree.is_proper_prefix(content, goal),
                        exact.then(|| other.0.saturating_sub(one.0)),
                    )
                };
                match version {
                    Some(version) => {
                        let continues = on_the_way
                            && match rest {
                                Some(rest) => now + rest == version,
                                None => now < version,
                            };
                        continues || now.saturating_add(few) <= version
                    }
                    // Any other state may be needed for its version, for an update, which needs a
                    // value, or for a compare-and-set.
                    None => {
                        self.uses_versions
                            || self.has_uncertain_update
                            || on_the_way
                            || content == ABSENT
                            || (self.has_uncertain_cas && tree.contains(content))
                    }
                }
            }
        })
    }

    /// The state and the version that an operation requires, as far as they are known.
    fn precondition(tree: &Tree<'h>, op: &KvOp<'h>) -> (RequiredState, Option<u64>) {
        let version = Self::required_version(op);
        let required = match *op {
            KvOp::Read { value: None, .. }
            | KvOp::CasValue { expect: None, succeeded: true, .. }
            | KvOp::CasVersion { expect: 0, succeeded: true, .. }
            | KvOp::Delete { existed: Some(false) } => RequiredState::Absent,
            KvOp::Read { value: Some(value), .. }
            | KvOp::CasValue { expect: Some(value), succeeded: true, .. } => {
                RequiredState::Exactly(tree.observed_node(value))
            }
            KvOp::CasVersion { succeeded: true, .. } | KvOp::Delete { existed: Some(true) } => {
                RequiredState::Present
            }
            KvOp::Append { value, .. } => match tree.before(value.result) {
                UNKNOWN_CONTENT => RequiredState::Anything,
                ABSENT => RequiredState::Absent,
                before => RequiredState::Exactly(before),
            },
            _ => RequiredState::Anything,
        };
        (required, version)
    }

    /// Whether `general` has the same effect wherever `special` has one (lemma 6).
    pub(super) fn subsumes(&self, general: &KvOp<'h>, special: &KvOp<'h>) -> bool {
        let KvOp::Put { value, reported: 0 } = general else { return false };
        !matches!(special, KvOp::Append { .. }) && special.value() == Some(*value)
    }

    /// The operations that observed this content, if it exists only once (lemma 8). Every write
    /// changes such content, because only one operation produces it.
    pub(super) fn observers(&self, state: State) -> &[u32] {
        self.contents.tree().map_or(&[], |tree| tree.observers(state.content))
    }

    /// Whether a write can turn `before` into `after`, given what clients observed later.
    pub(super) fn may_become(&self, before: ContentId, after: ContentId) -> bool {
        before <= UNOBSERVED
            || self.contents.tree().is_none_or(|tree| tree.may_become(before, after))
    }
}

impl<'h> KvOp<'h> {
    /// The value that the operation observed, and its version or 0.
    fn observes(&self) -> Option<(u32, u64)> {
        match *self {
            KvOp::Read { value: Some(value), reported, .. } => Some((value, reported)),
            KvOp::CasValue { expect: Some(value), reported, succeeded: true, .. } => {
                Some((value, reported.saturating_sub(1)))
            }
            _ => None,
        }
    }

    /// The value that the operation writes.
    fn value(&self) -> Option<WrittenValue<'h>> {
        match self {
            KvOp::Put { value, .. }
            | KvOp::Append { value, .. }
            | KvOp::CasValue { value, .. }
            | KvOp::CasVersion { value, .. }
            | KvOp::Update { value, .. } => Some(*value),
            KvOp::Read { .. } | KvOp::Delete { .. } | KvOp::Impossible => None,
        }
    }

    pub(super) fn value_mut(&mut self) -> Option<&mut WrittenValue<'h>> {
        match self {
            KvOp::Put { value, .. }
            | KvOp::Append { value, .. }
            | KvOp::CasValue { value, .. }
            | KvOp::CasVersion { value, .. }
            | KvOp::Update { value, .. } => Some(value),
            KvOp::Read { .. } | KvOp::Delete { .. } | KvOp::Impossible => None,
        }
    }

    /// Sets the reported version if there is none, and returns whether it is now `version`. A
    /// `version` of 0 agrees with any reported version.
    fn unify_version(&mut self, version: u64) -> bool {
        let (KvOp::Read { reported, .. }
        | KvOp::Put { reported, .. }
        | KvOp::Append { reported, .. }
        | KvOp::CasValue { reported, .. }
        | KvOp::CasVersion { reported, .. }
        | KvOp::Update { reported, .. }) = self
        else {
            return true;
        };
        if *reported == 0 {
            *reported = version;
        }
        version == 0 || (*reported == version && version != CONTRADICTION)
    }
}
