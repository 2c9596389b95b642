//! The commands with keys. Each becomes operations of one transaction, and a rule that turns their
//! results into the reply. So a command works the same alone and inside `MULTI`.

use super::reply::{ErrorLine, ReplyWriter};
use super::request::{NOT_AN_INTEGER, SYNTAX_ERROR, integer_argument, is_option};
use crate::Backend;
use bytes::Bytes;
use kvapi::{
    MAX_BATCH_BYTES, MAX_TTL_MILLIS, MAX_VALUE, OpKind, OpResult, OpStatus, Precondition, Ttl,
    TxnOp,
};

/// A command in terms of the store.
pub struct Translation {
    /// At least one.
    pub ops: Vec<TxnOp>,
    pub form: ReplyForm,
}

type Translated = Result<Translation, ErrorLine>;

/// What the reply to a command says. "The key" is the key before the command.
pub enum ReplyForm {
    Value,
    Values,
    /// `OK`, or null if the condition failed.
    Status,
    /// 1, or 0 if the condition failed.
    Applied,
    /// The number of keys that existed.
    Existing,
    /// The length of the value plus this number.
    Length(usize),
    Counter,
    /// The time to live, in units of this many milliseconds.
    TimeToLive(u64),
    /// 1 if the key had a time to live.
    HadTimeToLive,
    Type,
    /// This error if the key exists, and null otherwise.
    ErrorIfPresent(ErrorLine),
}

impl ReplyForm {
    pub fn write(&self, results: &[OpResult], out: &mut ReplyWriter<'_>) {
        if let Some(error) = results.iter().find_map(|result| failure(result.status)) {
            return out.error(&error);
        }
        let Some(OpResult { status, before, value }) = results.first() else {
            return out.error(&"ERR the store returned no result".into());
        };
        let is_applied = *status != OpStatus::ConditionFailed;
        match self {
            ReplyForm::Value => out.bulk_or_null(value.as_deref()),
            ReplyForm::Values => {
                out.array(results.len());
                results.iter().for_each(|result| out.bulk_or_null(result.value.as_deref()));
            }
            ReplyForm::Status if is_applied => out.ok(),
            ReplyForm::Status => out.null(),
            ReplyForm::Applied => out.integer(is_applied.into()),
            ReplyForm::Existing => {
                out.integer(results.iter().filter(|result| result.before.is_some()).count() as i64);
            }
            ReplyForm::Length(added) => {
                out.integer(before.map_or(0, |key| key.len as i64) + *added as i64);
            }
            ReplyForm::Counter => match status {
                OpStatus::Counted(count) => out.integer(*count as i64),
                _ => out.error(&NOT_AN_INTEGER.into()),
            },
            ReplyForm::TimeToLive(unit) => out.integer(match before.map(|key| key.ttl_millis) {
                None => -2,
                Some(None) => -1,
                Some(Some(millis)) => ((millis + unit / 2) / unit) as i64,
            }),
            ReplyForm::HadTimeToLive => {
                out.integer(before.is_some_and(|key| key.ttl_millis.is_some()).into());
            }
            ReplyForm::Type => out.status(if before.is_some() { "string" } else { "none" }),
            ReplyForm::ErrorIfPresent(error) if before.is_some() => out.error(error),
            ReplyForm::ErrorIfPresent(_) => out.null(),
        }
    }
}

fn failure(status: OpStatus) -> Option<ErrorLine> {
    match status {
        OpStatus::Done | OpStatus::Counted(_) | OpStatus::ConditionFailed => None,
        OpStatus::NotANumber => Some(NOT_AN_INTEGER.into()),
        OpStatus::Overflow => Some("ERR increment or decrement would overflow".into()),
        OpStatus::ValueTooLarge => Some(ErrorLine::too_large("value", MAX_VALUE, "bytes")),
        OpStatus::ReplyTooLarge => Some(ErrorLine::too_large("reply", MAX_BATCH_BYTES, "bytes")),
    }
}

/// How a command states when a key expires.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ExpiryUnit {
    millis: i64,
    is_absolute: bool,
}

const EX: ExpiryUnit = ExpiryUnit { millis: 1_000, is_absolute: false };
const PX: ExpiryUnit = ExpiryUnit { millis: 1, is_absolute: false };
const EXAT: ExpiryUnit = ExpiryUnit { millis: 1_000, is_absolute: true };
const PXAT: ExpiryUnit = ExpiryUnit { millis: 1, is_absolute: true };

impl ExpiryUnit {
    /// A time in the past gives 0, which deletes the key. `None` if the deadline overflows.
    fn ttl(self, amount: i64, backend: &dyn Backend) -> Option<Ttl> {
        let (millis, now) = (amount.checked_mul(self.millis)?, backend.unix_millis() as i64);
        let deadline = if self.is_absolute { millis } else { millis.checked_add(now)? };
        Some(Ttl::Millis((deadline.saturating_sub(now).max(0) as u64).min(MAX_TTL_MILLIS)))
    }

    /// The commands that set or get a value accept only a positive amount.
    fn positive_ttl(
        self,
        amount: &[u8],
        command: &[u8],
        backend: &dyn Backend,
    ) -> Result<Ttl, ErrorLine> {
        let amount = integer_argument(amount)?;
        self.ttl(amount, backend).filter(|_| amount > 0).ok_or_else(|| invalid_expiry(command))
    }
}

fn invalid_expiry(command: &[u8]) -> ErrorLine {
    ErrorLine::quoting("ERR invalid expire time in '", &command.to_ascii_lowercase(), "' command")
}

/// The options of `SET` and `GETEX`. An option may be repeated, but may not contradict another.
struct SetOptions<'a> {
    condition: Precondition,
    returns_value: bool,
    /// The last unit with its amount, which is not parsed yet.
    expiry: Option<(ExpiryUnit, &'a [u8])>,
    /// `KEEPTTL` for `SET`, `PERSIST` for `GETEX`.
    overrides_default: bool,
}

impl<'a> SetOptions<'a> {
    fn parse(words: &[&'a [u8]], is_set: bool) -> Result<SetOptions<'a>, ErrorLine> {
        let (mut condition, mut expiry) = (Precondition::Always, None);
        let (mut returns_value, mut overrides_default) = (false, false);
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let is = |option| is_option(word, option);
            if is_set && is("nx") && condition != Precondition::Present {
                condition = Precondition::Absent;
            } else if is_set && is("xx") && condition != Precondition::Absent {
                condition = Precondition::Present;
            } else if is_set && is("get") {
                returns_value = true;
            } else if is(if is_set { "keepttl" } else { "persist" }) && expiry.is_none() {
                overrides_default = true;
            } else {
                let units = [("ex", EX), ("px", PX), ("exat", EXAT), ("pxat", PXAT)];
                let (_, unit) = units.into_iter().find(|(name, _)| is(name)).ok_or(SYNTAX_ERROR)?;
                if overrides_default || expiry.is_some_and(|(earlier, _)| earlier != unit) {
                    return Err(SYNTAX_ERROR.into());
                }
                expiry = Some((unit, *words.next().ok_or(SYNTAX_ERROR)?));
            }
        }
        Ok(SetOptions { condition, returns_value, expiry, overrides_default })
    }
}

fn op(key: &[u8], kind: OpKind) -> TxnOp {
    TxnOp::new(Bytes::copy_from_slice(key), kind)
}

fn set_op(key: &[u8], value: &[u8], ttl: Ttl) -> TxnOp {
    op(key, OpKind::Set { value: Bytes::copy_from_slice(value), flags: 0, ttl })
}

fn one(op: TxnOp, form: ReplyForm) -> Translated {
    Ok(Translation { ops: vec![op], form })
}

fn each_key(words: &[&[u8]], op: impl Fn(&[u8]) -> TxnOp, form: ReplyForm) -> Translated {
    Ok(Translation { ops: words[1..].iter().map(|key| op(key)).collect(), form })
}

pub fn get(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read).returning_value(), ReplyForm::Value)
}

pub fn mget(words: &[&[u8]], _: &dyn Backend) -> Translated {
    each_key(words, |key| op(key, OpKind::Read).returning_value(), ReplyForm::Values)
}

pub fn set(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let options = SetOptions::parse(&words[3..], true)?;
    let ttl = match options.expiry {
        Some((unit, amount)) => unit.positive_ttl(amount, words[0], backend)?,
        None if options.overrides_default => Ttl::Keep,
        None => Ttl::Never,
    };
    let op = set_op(words[1], words[2], ttl).only_if(options.condition);
    if options.returns_value {
        one(op.returning_value(), ReplyForm::Value)
    } else {
        one(op, ReplyForm::Status)
    }
}

pub fn mset(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let (pairs, []) = words[1..].as_chunks() else { return Err(ErrorLine::wrong_arity("mset")) };
    let ops = pairs.iter().map(|[key, value]| set_op(key, value, Ttl::Never)).collect();
    Ok(Translation { ops, form: ReplyForm::Status })
}

pub fn setnx(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(set_op(words[1], words[2], Ttl::Never).only_if(Precondition::Absent), ReplyForm::Applied)
}

pub fn setex(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let ttl = EX.positive_ttl(words[2], words[0], backend)?;
    one(set_op(words[1], words[3], ttl), ReplyForm::Status)
}

pub fn psetex(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let ttl = PX.positive_ttl(words[2], words[0], backend)?;
    one(set_op(words[1], words[3], ttl), ReplyForm::Status)
}

pub fn getset(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(set_op(words[1], words[2], Ttl::Never).returning_value(), ReplyForm::Value)
}

pub fn getdel(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Delete).returning_value(), ReplyForm::Value)
}

pub fn getex(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let options = SetOptions::parse(&words[2..], false)?;
    let kind = match options.expiry {
        Some((unit, amount)) => match unit.positive_ttl(amount, words[0], backend) {
            Ok(ttl) => OpKind::Touch(ttl),
            // Redis looks for the key before it checks the amount.
            Err(error) => return one(op(words[1], OpKind::Read), ReplyForm::ErrorIfPresent(error)),
        },
        None if options.overrides_default => OpKind::Touch(Ttl::Never),
        None => OpKind::Read,
    };
    one(op(words[1], kind).returning_value(), ReplyForm::Value)
}

pub fn del(words: &[&[u8]], _: &dyn Backend) -> Translated {
    each_key(words, |key| op(key, OpKind::Delete), ReplyForm::Existing)
}

pub fn exists(words: &[&[u8]], _: &dyn Backend) -> Translated {
    each_key(words, |key| op(key, OpKind::Read), ReplyForm::Existing)
}

pub fn append(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let kind = OpKind::Append(Bytes::copy_from_slice(words[2]));
    one(op(words[1], kind), ReplyForm::Length(words[2].len()))
}

pub fn strlen(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read), ReplyForm::Length(0))
}

pub fn type_of(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read), ReplyForm::Type)
}

pub fn incr(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Incr(1)), ReplyForm::Counter)
}

pub fn decr(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Incr(-1)), ReplyForm::Counter)
}

pub fn incrby(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Incr(integer_argument(words[2])?)), ReplyForm::Counter)
}

pub fn decrby(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let amount = integer_argument(words[2])?.checked_neg().ok_or("ERR decrement would overflow")?;
    one(op(words[1], OpKind::Incr(amount)), ReplyForm::Counter)
}

/// The store has no conditions on the time to live, so `NX`, `XX`, `GT` and `LT` are refused.
fn expire_in(unit: ExpiryUnit, words: &[&[u8]], backend: &dyn Backend) -> Translated {
    if let Some(option) = words.get(3) {
        return Err(ErrorLine::quoting("ERR Unsupported option ", option, ""));
    }
    let ttl = unit.ttl(integer_argument(words[2])?, backend);
    let ttl = ttl.ok_or_else(|| invalid_expiry(words[0]))?;
    one(op(words[1], OpKind::Touch(ttl)), ReplyForm::Existing)
}

pub fn expire(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    expire_in(EX, words, backend)
}

pub fn pexpire(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    expire_in(PX, words, backend)
}

pub fn expireat(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    expire_in(EXAT, words, backend)
}

pub fn pexpireat(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    expire_in(PXAT, words, backend)
}

pub fn ttl(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read), ReplyForm::TimeToLive(1_000))
}

pub fn pttl(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read), ReplyForm::TimeToLive(1))
}

pub fn persist(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Touch(Ttl::Never)), ReplyForm::HadTimeToLive)
}
