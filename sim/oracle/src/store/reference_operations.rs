//! What an operation of a transaction returns and does, as the comments in `kvapi` specify it.
//!
//! This file shares no code with the stores under test, so that a mistake in one shows against the
//! other.

use bytes::Bytes;
use history::{MAX_BATCH_BYTES, MAX_VALUE, add_decimals};
use kvapi::{KeyInfo, OpKind, OpResult, OpStatus, Precondition, Requirement, Ttl, TxnOp};

/// A change of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyEffect {
    /// Replaces the value. `None`: the key keeps its flags.
    Put {
        value: Bytes,
        flags: Option<u32>,
        ttl: Ttl,
    },
    Append(Bytes),
    Prepend(Bytes),
    Touch(Ttl),
    Delete,
    Expire,
    /// The key becomes a copy of this one, which exists.
    Copy(Bytes),
}

/// What the rest of its transaction means for an operation.
#[derive(Clone, Copy, Default)]
pub struct OpContext<'a> {
    /// The bytes of values in the earlier results.
    pub returned: usize,
    /// Whether the operation depends on a requirement that has failed.
    pub is_skipped: bool,
    /// The key of the previous operation, if that key exists now.
    pub previous: Option<&'a Bytes>,
    /// Whether the transaction clears the store.
    pub clears: bool,
}

/// The result of an operation, and its effect if it changes the key. `found` describes the key, if
/// it exists.
pub fn evaluate(
    op: &TxnOp,
    found: Option<(KeyInfo, &[u8])>,
    context: OpContext<'_>,
) -> (OpResult, Option<KeyEffect>) {
    let before = found.map(|(info, _)| info);
    let value = found.filter(|_| op.returns_value).map(|(_, value)| value);
    if value.is_some() && context.returned >= MAX_BATCH_BYTES {
        return (OpResult { status: OpStatus::ReplyTooLarge, before, value: None }, None);
    }
    let (status, effect) = if context.is_skipped || !holds(op.condition, before) {
        (OpStatus::ConditionFailed, None)
    } else {
        perform(&op.kind, found, context).unwrap_or_else(|failure| (failure, None))
    };
    (OpResult { status, before, value: value.map(Bytes::copy_from_slice) }, effect)
}

fn holds(condition: Precondition, key: Option<KeyInfo>) -> bool {
    match condition {
        Precondition::Always => true,
        Precondition::Absent => key.is_none(),
        Precondition::Present => key.is_some(),
        Precondition::Version(version) => key.map_or(0, |key| key.version) == version,
        Precondition::ValueRevision(revision) => {
            key.is_some_and(|key| key.value_revision == revision)
        }
    }
}

/// The status of an operation that has succeeded and its effect, or the status of a failure.
type Performed = Result<(OpStatus, Option<KeyEffect>), OpStatus>;

fn perform(kind: &OpKind, found: Option<(KeyInfo, &[u8])>, context: OpContext<'_>) -> Performed {
    let old = found.map(|(_, value)| value);
    let has_ttl = found.is_some_and(|(info, _)| info.ttl_millis.is_some());
    let demand = |holds: bool| holds.then_some(None).ok_or(OpStatus::ConditionFailed);
    let effect = match *kind {
        OpKind::Read | OpKind::Touch(Ttl::Keep) => None,
        OpKind::Delete
        | OpKind::Set { ttl: Ttl::Millis(0), .. }
        | OpKind::Touch(Ttl::Millis(0)) => found.map(|_| KeyEffect::Delete),
        OpKind::Touch(Ttl::Never) if !has_ttl => None,
        OpKind::Touch(ttl) => found.map(|_| KeyEffect::Touch(ttl)),
        OpKind::Set { ref value, flags, ttl } => {
            Some(KeyEffect::Put { value: value.clone(), flags: Some(flags), ttl })
        }
        OpKind::Append(ref more) | OpKind::Prepend(ref more)
            if old.map_or(0, <[u8]>::len) + more.len() > MAX_VALUE =>
        {
            return Err(OpStatus::ValueTooLarge);
        }
        OpKind::Append(ref more) => Some(KeyEffect::Append(more.clone())),
        OpKind::Prepend(ref more) => Some(KeyEffect::Prepend(more.clone())),
        OpKind::Incr(by) => return count(signed(old)?.checked_add(by).ok_or(OpStatus::Overflow)?),
        OpKind::IncrUnsigned(by) => return count(unsigned(old)?.wrapping_add(by)),
        OpKind::DecrUnsigned(by) => return count(unsigned(old)?.saturating_sub(by)),
        OpKind::Require { ref test, .. } => demand(meets(test, found))?,
        OpKind::SetRange { offset, ref bytes } if offset as usize + bytes.len() > MAX_VALUE => {
            return Err(OpStatus::ValueTooLarge);
        }
        OpKind::SetRange { offset, ref bytes } => {
            let old = old.unwrap_or_default().iter().copied();
            let start = old.clone().chain(std::iter::repeat(0)).take(offset as usize);
            let end = old.skip(offset as usize + bytes.len());
            rewrite(start.chain(bytes.iter().copied()).chain(end).collect())
        }
        OpKind::AddDecimal(ref amount) => {
            rewrite(add_decimals(old.unwrap_or(b"0"), amount)?.into())
        }
        OpKind::CopyPrevious => {
            Some(KeyEffect::Copy(context.previous.ok_or(OpStatus::ConditionFailed)?.clone()))
        }
        OpKind::Clear { .. } => demand(context.clears)?,
    };
    Ok((OpStatus::Done, effect))
}

fn meets(test: &Requirement, found: Option<(KeyInfo, &[u8])>) -> bool {
    let (ttl, old) = found.map(|(info, value)| (info.ttl_millis, value)).unzip();
    match test {
        Requirement::Absent => old.is_none(),
        Requirement::Present => old.is_some(),
        Requirement::Equal(value) => old == Some(&value[..]),
        Requirement::Unequal(value) => old != Some(&value[..]),
        Requirement::TtlBelow(millis) => matches!(ttl, Some(Some(left)) if left < *millis),
        Requirement::TtlAbove(millis) => ttl == Some(None) || ttl > Some(Some(*millis)),
    }
}

/// Replaces only the value of the key.
fn rewrite(value: Bytes) -> Option<KeyEffect> {
    Some(KeyEffect::Put { value, flags: None, ttl: Ttl::Keep })
}

fn count(new: impl Into<i128>) -> Performed {
    let new = new.into();
    Ok((OpStatus::Counted(new), rewrite(new.to_string().into())))
}

fn signed(value: Option<&[u8]>) -> Result<i64, OpStatus> {
    let text = String::from_utf8_lossy(value.unwrap_or(b"0"));
    let number = text.parse().ok().filter(|number: &i64| number.to_string() == text);
    number.ok_or(OpStatus::NotANumber)
}

fn unsigned(value: Option<&[u8]>) -> Result<u64, OpStatus> {
    // Rust accepts the same forms: leading zeros, and one leading `+`.
    let text = String::from_utf8_lossy(value.unwrap_or(b"0").trim_ascii());
    text.parse().map_err(|_| OpStatus::NotANumber)
}

#[cfg(test)]
mod tests {
    use super::*;

    const INFO: KeyInfo =
        KeyInfo { len: 0, flags: 0, version: 2, revision: 7, value_revision: 5, ttl_millis: None };

    fn status(kind: OpKind, value: &str) -> OpStatus {
        evaluate(&TxnOp::new("k", kind), Some((INFO, value.as_bytes())), OpContext::default())
            .0
            .status
    }

    #[test]
    fn each_kind_of_counter_has_its_own_form_and_range() {
        assert_eq!(status(OpKind::Incr(-3), "1"), OpStatus::Counted(-2));
        assert_eq!(status(OpKind::Incr(i64::MAX), "1"), OpStatus::Overflow);
        for value in ["", "01", "+1", "-0", " 1"] {
            assert_eq!(status(OpKind::Incr(1), value), OpStatus::NotANumber, "{value:?}");
        }
        assert_eq!(status(OpKind::IncrUnsigned(u64::MAX), " +02\n"), OpStatus::Counted(1));
        assert_eq!(status(OpKind::DecrUnsigned(3), "2"), OpStatus::Counted(0));
        assert_eq!(status(OpKind::IncrUnsigned(1), "-1"), OpStatus::NotANumber);
    }

    #[test]
    fn a_failed_operation_returns_the_value_unless_the_reply_is_full() {
        let op = TxnOp::new("k", OpKind::Delete).only_if(Precondition::Absent).returning_value();
        let outcome = |returned| {
            let (result, effect) =
                evaluate(&op, Some((INFO, b"v")), OpContext { returned, ..OpContext::default() });
            (result.status, result.value, effect)
        };
        assert_eq!(outcome(0), (OpStatus::ConditionFailed, Some("v".into()), None));
        assert_eq!(outcome(MAX_BATCH_BYTES), (OpStatus::ReplyTooLarge, None, None));
    }
}
