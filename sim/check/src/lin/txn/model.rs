//! The sequential specification of transactions, written from the comments of `kvapi`.
//!
//! The model knows no clock and no revision counter, so an operation can have several results:
//!
//! * A key with a time to live may expire before any operation that names it.
//! * A change gives a key some later revision. The first reply that shows the revision fixes it.
//!   Until then, a test of the revision may fail, or may succeed and fix it.
//! * Any part of a time to live may be left, so a comparison with it may go either way.

use super::values::{ValueId, ValueTable};
use history::{MAX_BATCH_BYTES, MAX_TTL_MILLIS, MAX_VALUE, add_decimals};
use kvapi::{OpStatus, Ttl};

/// If an operation has more results than this, the model leaves out the others.
const MAX_RESULTS: usize = 1 << 12;

/// What is known about a revision of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct KnownRevision {
    /// The last revision that was fixed.
    last: u64,
    /// Whether the key still has this revision. Otherwise it has a later one, or is absent.
    is_current: bool,
}

impl KnownRevision {
    /// Fixes the revision of an existing key. `None` if the key cannot have this revision.
    fn fix(self, revision: u64) -> Option<KnownRevision> {
        let fits = if self.is_current { revision == self.last } else { revision > self.last };
        fits.then_some(KnownRevision { last: revision, is_current: true })
    }

    /// Whether the key has this revision neither now nor later.
    pub fn is_past(self, revision: u64) -> bool {
        revision < self.last || revision == self.last && !self.is_current
    }

    fn changed(self) -> KnownRevision {
        KnownRevision { is_current: false, ..self }
    }
}

/// The state of one key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct ModelKey {
    /// `None` if the key is absent.
    pub value: Option<ValueId>,
    /// 0 if the key is absent. At most 1 if no operation depends on the version.
    pub version: u64,
    pub flags: u32,
    /// The time to live that the key was given, in milliseconds.
    pub ttl: Option<u64>,
    pub revision: KnownRevision,
    value_revision: KnownRevision,
}

impl ModelKey {
    fn deleted(self) -> ModelKey {
        let (revision, value_revision) = (self.revision.changed(), self.value_revision.changed());
        ModelKey { revision, value_revision, ..ModelKey::default() }
    }

    fn with_ttl(self, ttl: Ttl) -> ModelKey {
        let ttl = match ttl {
            _ if self.value.is_none() => return self,
            Ttl::Keep => return self,
            Ttl::Never if self.ttl.is_none() => return self,
            Ttl::Never => None,
            Ttl::Millis(0) => return self.deleted(),
            Ttl::Millis(millis) => Some(millis.min(MAX_TTL_MILLIS)),
        };
        ModelKey { ttl, revision: self.revision.changed(), ..self }
    }
}

/// What a key must be before a step, according to a reply or a guard. `None`: unknown.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Sighting {
    pub must_exist: bool,
    /// 0: the key is absent.
    pub version: Option<u64>,
    pub value: Option<ValueId>,
    pub len: Option<u64>,
    pub flags: Option<u32>,
    pub ttl: Option<Option<u64>>,
    pub revision: Option<u64>,
    pub value_revision: Option<u64>,
}

impl Sighting {
    /// The key with the revisions that the sighting fixes. `None` if the key does not match.
    pub fn admit(&self, mut key: ModelKey) -> Option<ModelKey> {
        let fits = (!self.must_exist || key.value.is_some())
            && self.version.is_none_or(|version| version == key.version)
            && self.value.is_none_or(|value| key.value == Some(value))
            && self.len.is_none_or(|len| key.value.is_some_and(|value| value.len as u64 == len))
            && self.flags.is_none_or(|flags| flags == key.flags)
            && self.ttl.is_none_or(|ttl| ttl.is_some() == key.ttl.is_some() && ttl <= key.ttl);
        if let Some(revision) = self.revision {
            key.revision = key.revision.fix(revision)?;
        }
        if let Some(revision) = self.value_revision {
            key.value_revision = key.value_revision.fix(revision)?;
        }
        fits.then_some(key)
    }
}

/// The condition of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyTest {
    Always,
    Never,
    Present,
    /// 0: the key is absent.
    Version(u64),
    Value(ValueId),
    OtherValue(ValueId),
    TtlBelow(u64),
    TtlAbove(u64),
    Revision(u64),
    ValueRevision(u64),
}

impl KeyTest {
    /// The key if the test can succeed, and whether the test can fail.
    fn outcomes(self, key: ModelKey) -> (Option<ModelKey>, bool) {
        let certain = |holds: bool| (holds.then_some(key), !holds);
        let (fixed, known) = match self {
            KeyTest::Always => return certain(true),
            KeyTest::Present => return certain(key.value.is_some()),
            KeyTest::Version(version) => return certain(key.version == version),
            KeyTest::Value(value) => return certain(key.value == Some(value)),
            KeyTest::OtherValue(value) => return certain(key.value != Some(value)),
            KeyTest::Never => return certain(false),
            _ if key.value.is_none() => return certain(false),
            KeyTest::TtlBelow(millis) => {
                let Some(given) = key.ttl else { return certain(false) };
                return ((millis > 1).then_some(key), given >= millis);
            }
            KeyTest::TtlAbove(millis) => {
                let Some(given) = key.ttl else { return certain(true) };
                return ((given > millis).then_some(key), millis > 0);
            }
            KeyTest::Revision(at) => {
                (key.revision.fix(at).map(|revision| ModelKey { revision, ..key }), key.revision)
            }
            KeyTest::ValueRevision(at) => {
                let fixed = key.value_revision.fix(at);
                (fixed.map(|value_revision| ModelKey { value_revision, ..key }), key.value_revision)
            }
        };
        (fixed, fixed.is_none() || !known.is_current)
    }
}

/// What a step does: a [`kvapi::OpKind`] with ids instead of bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StepEffect {
    Read,
    Set {
        value: ValueId,
        flags: u32,
        ttl: Ttl,
    },
    Append(ValueId),
    Prepend(ValueId),
    /// Also a delete, as `Ttl::Millis(0)`.
    Touch(Ttl),
    Incr(i64),
    /// Adds, or subtracts if the amount is negative.
    IncrUnsigned(i128),
    /// Overwrites from this offset on.
    SetRange(usize, ValueId),
    AddDecimal(ValueId),
    /// Copies the key at this position.
    Copy(usize),
}

/// An operation on one key, or a guard, with its result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyStep {
    /// The position of the key in the state.
    pub key: usize,
    /// Whether no earlier step of the transaction has this key. Only then can the key expire first.
    pub is_first: bool,
    pub test: KeyTest,
    /// The number of the next steps that fail if the test does.
    pub dependents: u32,
    pub effect: StepEffect,
    pub returns_value: bool,
    pub seen: Sighting,
    /// `None` if the outcome is unknown.
    pub status: Option<OpStatus>,
}

impl KeyStep {
    /// Whether the step can change its key, given its result.
    pub fn may_change(&self) -> bool {
        let touches_nothing =
            matches!(self.effect, StepEffect::Touch(_)) && self.seen.version == Some(0);
        self.effect != StepEffect::Read
            && !touches_nothing
            && matches!(self.status, None | Some(OpStatus::Done | OpStatus::Counted(_)))
    }
}

/// A call with its reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TxnSteps {
    /// The steps happen in order, at one instant.
    All(Vec<KeyStep>),
    /// One of the steps happens: a guard of an aborted transaction fails. If there is no step, no
    /// store gives this reply.
    Any(Vec<KeyStep>),
}

impl TxnSteps {
    pub fn steps(&self) -> &[KeyStep] {
        let (TxnSteps::All(steps) | TxnSteps::Any(steps)) = self;
        steps
    }
}

/// The keys of a component.
pub struct TxnModel {
    pub values: ValueTable,
    /// For each key, whether any operation depends on its version.
    pub counts_versions: Vec<bool>,
    /// Whether the model has left out results: see [`MAX_RESULTS`].
    pub is_incomplete: bool,
}

impl TxnModel {
    /// The states in which an operation can end, given its reply. States without expiry come first.
    pub fn results(&mut self, keys: &[ModelKey], op: &TxnSteps) -> Vec<Vec<ModelKey>> {
        match op {
            TxnSteps::All(steps) => self.run(keys, steps),
            TxnSteps::Any(steps) => steps.chunks(1).flat_map(|step| self.run(keys, step)).collect(),
        }
    }

    fn run(&mut self, keys: &[ModelKey], steps: &[KeyStep]) -> Vec<Vec<ModelKey>> {
        // Each state has the size of the values in the reply so far, and the steps to skip.
        let mut states = vec![(keys.to_vec(), 0, 0_u32)];
        for step in steps {
            let mut next = Vec::new();
            for (keys, size, skipped) in &states {
                let test = if *skipped > 0 { KeyTest::Never } else { step.test };
                let key = keys[step.key];
                let expired = (step.is_first && key.ttl.is_some()).then(|| key.deleted());
                for before in [Some(key), expired].into_iter().flatten() {
                    let Some(before) = step.seen.admit(before) else { continue };
                    let returned = before.value.filter(|_| step.returns_value);
                    let size_after = size + returned.map_or(0, |value| value.len);
                    let outcomes = self.outcomes((step, test), (before, keys), *size);
                    for (status, after) in outcomes.into_iter().flatten() {
                        if step.status.is_none_or(|seen| seen == status) {
                            let skipped = match (skipped, status) {
                                (0, OpStatus::ConditionFailed) => step.dependents,
                                _ => skipped.saturating_sub(1),
                            };
                            let mut state = (keys.clone(), size_after, skipped);
                            state.0[step.key] = after;
                            if !next.contains(&state) {
                                next.push(state);
                            }
                        }
                    }
                }
            }
            self.is_incomplete |= next.len() > MAX_RESULTS;
            next.truncate(MAX_RESULTS);
            states = next;
        }
        states.into_iter().map(|(keys, ..)| keys).collect()
    }

    /// How a step can end if the reply already has values of this size.
    fn outcomes(
        &mut self,
        (step, test): (&KeyStep, KeyTest),
        (key, keys): (ModelKey, &[ModelKey]),
        size: usize,
    ) -> [Option<(OpStatus, ModelKey)>; 2] {
        if step.returns_value && key.value.is_some() && size >= MAX_BATCH_BYTES {
            return [Some((OpStatus::ReplyTooLarge, key)), None];
        }
        let (passed, can_fail) = test.outcomes(key);
        let executed =
            passed.map(|key| self.execute(step, key, keys).unwrap_or_else(|why| (why, key)));
        [executed, can_fail.then_some((OpStatus::ConditionFailed, key))]
    }

    fn execute(
        &mut self,
        step: &KeyStep,
        key: ModelKey,
        keys: &[ModelKey],
    ) -> Result<(OpStatus, ModelKey), OpStatus> {
        let counts_versions = self.counts_versions[step.key];
        let write = |value: ValueId| {
            let version = if counts_versions { key.version + 1 } else { 1 };
            let ModelKey { revision, value_revision, .. } = key.deleted();
            let written = ModelKey { value: Some(value), version, revision, value_revision, ..key };
            if value.len > MAX_VALUE { Err(OpStatus::ValueTooLarge) } else { Ok(written) }
        };
        let values = &mut self.values;
        let after = match step.effect {
            StepEffect::Read => key,
            StepEffect::Set { value, flags, ttl } => {
                ModelKey { flags, ..write(value)? }.with_ttl(ttl)
            }
            StepEffect::Append(end) => write(key.value.map_or(end, |old| values.join(old, end)))?,
            StepEffect::Prepend(start) => {
                write(key.value.map_or(start, |old| values.join(start, old)))?
            }
            StepEffect::Touch(ttl) => key.with_ttl(ttl),
            StepEffect::SetRange(offset, part) if offset + part.len > MAX_VALUE => {
                return Err(OpStatus::ValueTooLarge);
            }
            StepEffect::SetRange(offset, part) => {
                let mut value = key.value.map_or(Vec::new(), |old| values.rewritten(old).to_vec());
                value.resize(value.len().max(offset + part.len), 0);
                value[offset..][..part.len].copy_from_slice(values.rewritten(part));
                write(values.exact(value.into()))?
            }
            StepEffect::AddDecimal(amount) => {
                let old = key.value.map_or(&b"0"[..], |old| values.rewritten(old));
                let sum = add_decimals(old, values.rewritten(amount))?;
                write(values.exact(sum.into()))?
            }
            StepEffect::Copy(source) => {
                let ModelKey { value, flags, ttl, .. } = keys[source];
                ModelKey { flags, ttl, ..write(value.ok_or(OpStatus::ConditionFailed)?)? }
            }
            StepEffect::Incr(_) | StepEffect::IncrUnsigned(_) => {
                let text = key.value.map_or(Some(&b"0"[..]), |value| values.get(value));
                let count = count(text.ok_or(OpStatus::NotANumber)?, step.effect)?;
                let after = write(values.whole(count.to_string().into()))?;
                return Ok((OpStatus::Counted(count), after));
            }
        };
        Ok((OpStatus::Done, after))
    }
}

/// The value of a counter after an increment.
fn count(text: &[u8], effect: StepEffect) -> Result<i128, OpStatus> {
    let text = str::from_utf8(text).map_err(|_| OpStatus::NotANumber)?;
    match effect {
        StepEffect::Incr(by) => {
            let old = text.parse::<i64>().ok().filter(|old| old.to_string() == text);
            let new = old.ok_or(OpStatus::NotANumber)?.checked_add(by);
            new.map(i128::from).ok_or(OpStatus::Overflow)
        }
        StepEffect::IncrUnsigned(by) => {
            let old = text.trim_ascii().parse::<u64>().map_err(|_| OpStatus::NotANumber)?;
            Ok((i128::from(old) + by).max(0) % (1 << 64))
        }
        _ => Err(OpStatus::NotANumber),
    }
}
