//! The commands with keys. Each becomes operations of one transaction, and a rule that turns their
//! results into the reply. So a command works the same alone and inside `MULTI`.

use super::extended::{comparison, expire_options, guarded};
use super::reply::{ErrorLine, ReplyWriter};
use super::request::{NOT_AN_INTEGER, SYNTAX_ERROR, integer_argument, is_option};
use crate::Backend;
use bytes::Bytes;
use kvapi::{
    MAX_BATCH_BYTES, MAX_TTL_MILLIS, MAX_VALUE, OpKind, OpResult, OpStatus, Precondition,
    Requirement, Ttl, TxnOp, decimal_sum,
};
use std::mem::discriminant;

const NOT_A_FLOAT: &str = "ERR value is not a valid float";

/// A command in terms of the store.
pub struct Translation {
    /// At least one.
    pub ops: Vec<TxnOp>,
    pub form: ReplyForm,
}

pub type Translated = Result<Translation, ErrorLine>;

/// What the reply to a command says. "The key" is the key of its last operation, before that
/// operation.
pub enum ReplyForm {
    Value,
    Values,
    /// `OK`, or null if the condition failed.
    Status,
    /// 1, or 0 if the condition failed.
    Applied,
    /// 1 if the key existed and the condition held.
    AppliedToExisting,
    /// This reply if the key existed, and an error otherwise.
    NeedsKey(Box<ReplyForm>),
    /// The bytes of the value between two positions, as `GETRANGE` counts them.
    Range(i64, i64),
    /// The length of the value, or this one if it is greater.
    LengthAtLeast(i64),
    /// The sum of the value and this decimal, which the store has written.
    Sum(Bytes),
    /// The number of keys that existed.
    Existing,
    /// The length of the value plus this number.
    Length(usize),
    Counter,
    /// The time to live plus `from` milliseconds, in units of `unit` milliseconds.
    TimeToLive {
        from: u64,
        unit: u64,
    },
    /// 1 if the key had a time to live.
    HadTimeToLive,
    Type,
    /// This error if the key exists, and null otherwise.
    ErrorIfPresent(ErrorLine),
}

impl ReplyForm {
    pub fn write(&self, results: &[OpResult], out: &mut ReplyWriter<'_>) {
        if let Some(error) = results.iter().find_map(|result| failure(self, result.status)) {
            return out.error(&error);
        }
        let Some(OpResult { status, before, value }) = results.last() else {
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
            ReplyForm::AppliedToExisting => out.integer((is_applied && before.is_some()).into()),
            ReplyForm::NeedsKey(form) if before.is_some() => form.write(results, out),
            ReplyForm::NeedsKey(_) => out.error(&"ERR no such key".into()),
            ReplyForm::Range(start, end) => {
                out.bulk(range(value.as_deref().unwrap_or_default(), *start, *end));
            }
            ReplyForm::LengthAtLeast(least) => {
                out.integer(before.map_or(0, |key| key.len as i64).max(*least));
            }
            ReplyForm::Sum(amount) => match decimal_sum(value.as_deref().unwrap_or(b"0"), amount) {
                Ok(sum) => out.bulk(sum),
                Err(_) => out.error(&NOT_A_FLOAT.into()),
            },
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
            ReplyForm::TimeToLive { from, unit } => {
                out.integer(match before.map(|key| key.ttl_millis) {
                    None => -2,
                    Some(None) => -1,
                    Some(Some(millis)) => ((from + millis + unit / 2) / unit) as i64,
                })
            }
            ReplyForm::HadTimeToLive => {
                out.integer(before.is_some_and(|key| key.ttl_millis.is_some()).into());
            }
            ReplyForm::Type => out.status(if before.is_some() { "string" } else { "none" }),
            ReplyForm::ErrorIfPresent(error) if before.is_some() => out.error(error),
            ReplyForm::ErrorIfPresent(_) => out.null(),
        }
    }
}

/// Negative positions count from the end. Like Redis, this moves an end before the value to byte 0.
fn range(value: &[u8], start: i64, end: i64) -> &[u8] {
    if start < 0 && start > end {
        return &[];
    }
    let len = value.len() as i64;
    let [start, end] = [start, end].map(|at| if at < 0 { at + len } else { at }.clamp(0, len));
    value.get(start as usize..len.min(end + 1) as usize).unwrap_or_default()
}

fn failure(form: &ReplyForm, status: OpStatus) -> Option<ErrorLine> {
    let is_sum = matches!(form, ReplyForm::Sum(_));
    match status {
        OpStatus::NotANumber if is_sum => Some(NOT_A_FLOAT.into()),
        OpStatus::Overflow if is_sum => Some("ERR increment would produce NaN or Infinity".into()),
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
    fn ttl_millis(self, amount: i64, backend: &dyn Backend) -> Option<u64> {
        let (millis, now) = (amount.checked_mul(self.millis)?, backend.unix_millis() as i64);
        let deadline = if self.is_absolute { millis } else { millis.checked_add(now)? };
        Some((deadline.saturating_sub(now).max(0) as u64).min(MAX_TTL_MILLIS))
    }

    /// The commands that set or get a value accept only a positive amount.
    fn positive_ttl(
        self,
        amount: &[u8],
        command: &[u8],
        backend: &dyn Backend,
    ) -> Result<Ttl, ErrorLine> {
        let amount = integer_argument(amount)?;
        let millis = self.ttl_millis(amount, backend).filter(|_| amount > 0);
        millis.map(Ttl::Millis).ok_or_else(|| invalid_expiry(command))
    }
}

fn invalid_expiry(command: &[u8]) -> ErrorLine {
    ErrorLine::quoting("ERR invalid expire time in '", &command.to_ascii_lowercase(), "' command")
}

/// The options of `SET` and `GETEX`. An option may be repeated, but may not contradict another.
struct SetOptions<'a> {
    condition: Precondition,
    /// `IFEQ` or `IFNE`.
    test: Option<Requirement>,
    returns_value: bool,
    /// The last unit with its amount, which is not parsed yet.
    expiry: Option<(ExpiryUnit, &'a [u8])>,
    /// `KEEPTTL` for `SET`, `PERSIST` for `GETEX`.
    overrides_default: bool,
}

impl<'a> SetOptions<'a> {
    fn parse(words: &[&'a [u8]], is_set: bool) -> Result<SetOptions<'a>, ErrorLine> {
        let (mut condition, mut expiry, mut test) = (Precondition::Always, None, None);
        let (mut returns_value, mut overrides_default) = (false, false);
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let is = |option| is_option(word, option);
            if is_set && is("nx") && condition != Precondition::Present {
                condition = Precondition::Absent;
            } else if is_set && is("xx") && condition != Precondition::Absent {
                condition = Precondition::Present;
            } else if is_set && (is("ifeq") || is("ifne")) {
                let new = words.next().and_then(|value| comparison(word, value));
                let new = new.ok_or(SYNTAX_ERROR)?;
                let contradicts = test.is_some_and(|old| discriminant(&old) != discriminant(&new));
                // As in Redis, `NX` and `XX` may follow, and then must hold too.
                if contradicts || condition != Precondition::Always {
                    return Err(SYNTAX_ERROR.into());
                }
                test = Some(new);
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
        Ok(SetOptions { condition, test, returns_value, expiry, overrides_default })
    }
}

pub fn op(key: &[u8], kind: OpKind) -> TxnOp {
    TxnOp::new(Bytes::copy_from_slice(key), kind)
}

pub fn set_op(key: &[u8], value: &[u8], ttl: Ttl) -> TxnOp {
    op(key, OpKind::Set { value: Bytes::copy_from_slice(value), flags: 0, ttl })
}

pub fn one(op: TxnOp, form: ReplyForm) -> Translated {
    Ok(Translation { ops: vec![op], form })
}

fn each_key(words: &[&[u8]], op: impl Fn(&[u8]) -> TxnOp, form: ReplyForm) -> Translated {
    Ok(Translation { ops: words[1..].iter().map(|key| op(key)).collect(), form })
}

pub fn get(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read).returning_value(), ReplyForm::Value)
}

pub fn getrange(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let form = ReplyForm::Range(integer_argument(words[2])?, integer_argument(words[3])?);
    one(op(words[1], OpKind::Read).returning_value(), form)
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
    let (tests, returns_value) = (Vec::from_iter(options.test), options.returns_value);
    let form = if returns_value { ReplyForm::Value } else { ReplyForm::Status };
    guarded(tests, TxnOp { returns_value, ..op }, form)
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

fn expire_in(unit: ExpiryUnit, words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let tests = expire_options(&words[3..])?;
    let millis = unit.ttl_millis(integer_argument(words[2])?, backend);
    let millis = millis.ok_or_else(|| invalid_expiry(words[0]))?;
    let touch = op(words[1], OpKind::Touch(Ttl::Millis(millis)));
    guarded(tests(millis), touch, ReplyForm::AppliedToExisting)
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
    one(op(words[1], OpKind::Read), ReplyForm::TimeToLive { from: 0, unit: 1_000 })
}

pub fn pttl(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Read), ReplyForm::TimeToLive { from: 0, unit: 1 })
}

pub fn expiretime(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let from = backend.unix_millis();
    one(op(words[1], OpKind::Read), ReplyForm::TimeToLive { from, unit: 1_000 })
}

pub fn pexpiretime(words: &[&[u8]], backend: &dyn Backend) -> Translated {
    let from = backend.unix_millis();
    one(op(words[1], OpKind::Read), ReplyForm::TimeToLive { from, unit: 1 })
}

pub fn persist(words: &[&[u8]], _: &dyn Backend) -> Translated {
    one(op(words[1], OpKind::Touch(Ttl::Never)), ReplyForm::HadTimeToLive)
}
