//! Estimates how far a key is from what a reply says about it. The search tries the optional
//! operations first that reduce this distance. A bad estimate costs time, but changes no verdict.

use super::model::{KeyStep, ModelKey, Sighting, StepEffect, TxnSteps};
use super::values::ValueTable;
use crate::lin::Timed;
use bytes::Bytes;
use kvapi::{OpStatus, Ttl};

/// The distance that one missing write causes.
const WRITE: u64 = 1 << 16;
/// The distance of a value that has nothing in common with the goal.
const OTHER_VALUE: u64 = 2 * WRITE;

/// What a key should be before a required operation.
#[derive(Clone, Default)]
pub struct KeyGoal {
    /// The position of the operation.
    pub op: usize,
    /// What the reply says.
    pub seen: Sighting,
    /// The version, from this reply or from later ones.
    version: Option<u64>,
    /// The value from this reply, or a later value that should contain it.
    value: Option<Bytes>,
    is_value_exact: bool,
}

/// For each key, the goals of the required operations on it, by invocation.
pub fn goals(keys: usize, required: &[Timed<TxnSteps>], values: &ValueTable) -> Vec<Vec<KeyGoal>> {
    let mut latest_first: Vec<usize> = (0..required.len()).collect();
    latest_first.sort_by_key(|op| std::cmp::Reverse(required[*op].returned));
    let mut goals = vec![Vec::new(); keys];
    let mut later = vec![KeyGoal::default(); keys];
    for op in latest_first {
        for step in required[op].op.steps().iter().rev() {
            later[step.key] = KeyGoal { op, ..later[step.key].before(step, values) };
            if step.is_first {
                goals[step.key].push(later[step.key].clone());
            }
        }
    }
    goals.iter_mut().for_each(|goals| goals.sort_by_key(|goal| goal.op));
    goals
}

impl KeyGoal {
    /// The goal before a step, if this is the goal after it.
    fn before(&self, step: &KeyStep, values: &ValueTable) -> KeyGoal {
        let mut goal = KeyGoal { seen: step.seen, ..self.clone() };
        match step.effect {
            _ if !step.may_change() => {}
            StepEffect::Touch(Ttl::Millis(0)) => (goal.version, goal.value) = (None, None),
            StepEffect::Touch(_) => {}
            effect => {
                goal.version = self.version.and_then(|version| version.checked_sub(1));
                goal.is_value_exact = false;
                if !matches!(effect, StepEffect::Append(_) | StepEffect::Prepend(_)) {
                    goal.value = None;
                }
            }
        }
        goal.version = step.seen.version.or(goal.version);
        let counted = match (step.effect, step.status) {
            (StepEffect::Incr(by), Some(OpStatus::Counted(new))) => new.checked_sub(by.into()),
            (StepEffect::IncrUnsigned(by), Some(OpStatus::Counted(new))) => new.checked_sub(by),
            _ => None,
        };
        let returned = step.seen.value.and_then(|id| values.get(id)).map(Bytes::copy_from_slice);
        if let Some(value) = returned.or_else(|| counted.map(|old| old.to_string().into())) {
            (goal.value, goal.is_value_exact) = (Some(value), true);
        }
        if step.seen.version == Some(0) {
            goal.value = None;
        }
        goal
    }

    /// The distance of a key from this goal. `shortest` is the least number of bytes that an
    /// optional operation adds to a value.
    pub fn distance(&self, key: &ModelKey, values: &ValueTable, shortest: usize) -> u64 {
        let writes = match self.version {
            Some(version) if version >= key.version => version - key.version,
            // The key has to be deleted first, or to expire.
            Some(version) => version.saturating_add(key.ttl.is_none().into()),
            None => u64::from(self.seen.must_exist && key.value.is_none()),
        };
        let writes = writes.min(u32::MAX.into());
        if self.version.is_some_and(|version| version < key.version) {
            return writes * WRITE + OTHER_VALUE + 1;
        }
        let len = key.value.map_or(0, |value| value.len as u64);
        let of_len = self.seen.len.map_or(0, |seen| fraction(seen.abs_diff(len).into()) / 4);
        let details = [
            self.seen.flags.is_some_and(|flags| flags != key.flags),
            self.seen.ttl.is_some_and(|ttl| ttl.is_some() != key.ttl.is_some() || ttl > key.ttl),
            self.seen.admit(*key).is_none(),
        ];
        let of_details = details.into_iter().map(u64::from).sum::<u64>() * WRITE / 4;
        let growth = (writes as usize).saturating_mul(shortest);
        writes * WRITE + of_len + of_details + self.value_distance(key, values, growth)
    }

    /// `growth` is the least number of bytes that the missing writes add, unless one replaces all.
    fn value_distance(&self, key: &ModelKey, values: &ValueTable, growth: usize) -> u64 {
        let Some(goal) = &self.value else { return 0 };
        let Some(value) = key.value.map_or(Some(&[][..]), |value| values.get(value)) else {
            return OTHER_VALUE;
        };
        let number = |text: &[u8]| str::from_utf8(text).ok()?.parse::<i128>().ok();
        let count = if value.is_empty() { Some(0) } else { number(value) };
        if let (Some(count), Some(goal), true) = (count, number(goal), self.is_value_exact) {
            return fraction(count.abs_diff(goal));
        }
        if !values.can_grow_into(value, goal) {
            return OTHER_VALUE;
        }
        match goal.len() - value.len() {
            // The write of this value came too early: the missing writes would replace it.
            missing if missing < growth && !value.is_empty() => OTHER_VALUE + WRITE,
            missing => fraction(missing as u128),
        }
    }
}

/// Grows with the difference from 0 towards [`OTHER_VALUE`].
fn fraction(difference: u128) -> u64 {
    let difference = difference.min(u32::MAX.into()) as u64;
    OTHER_VALUE * difference / (difference + 8)
}
