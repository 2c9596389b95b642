//! The commands that need an extended [`OpKind`].

use super::multi::check_limits;
use super::reply::ErrorLine;
use super::request::{SYNTAX_ERROR, integer_argument, is_option};
use super::session::LocalCall;
use super::strings::{ReplyForm, Translated, Translation, one, op, set_op};
use super::table::{CommandHandler, CommandSpec};
use crate::Backend;
use crate::flush::clears;
use bytes::Bytes;
use kvapi::{MAX_VALUE, OpKind, Requirement, Ttl, Txn, TxnOp};

/// Redis reports a longer value as a mistake of the client.
const MAX_REDIS_VALUE: i64 = 512 << 20;

/// Refuses a command that Redis would execute, but the store cannot. Inside `MULTI`, the refusal
/// must come before any command is executed.
pub fn check_support(
    command: &CommandSpec,
    words: &[&[u8]],
    backend: &dyn Backend,
) -> Result<(), ErrorLine> {
    let CommandHandler::Store(translate) = command.handler else { return Ok(()) };
    // Only the transactions of these commands can exceed a limit that their requests meet.
    if !matches!(command.name, "msetnx" | "setrange") {
        return Ok(());
    }
    let Ok(Translation { ops, .. }) = translate(words, backend) else { return Ok(()) };
    let txn = Txn { guards: Vec::new(), ops };
    if let OpKind::SetRange { offset, ref bytes } = txn.ops[0].kind
        && offset as usize + bytes.len() > MAX_VALUE
    {
        return Err(ErrorLine::too_large("value", MAX_VALUE, "bytes"));
    }
    if txn.has_extended_ops() { check_limits(txn.op_count(), txn.size()) } else { Ok(()) }
}

/// An operation that takes effect only if its key passes all tests.
pub fn guarded(tests: Vec<Requirement>, op: TxnOp, form: ReplyForm) -> Translated {
    let mut ops = Vec::with_capacity(tests.len() + 1);
    let dependents = (1..=tests.len() as u32).rev();
    let tests = tests
        .into_iter()
        .zip(dependents)
        .map(|(test, next)| TxnOp::require(op.key.clone(), test, next));
    ops.extend(tests);
    ops.push(op);
    Ok(Translation { ops, form })
}

/// The test for `IFEQ value` or `IFNE value`.
pub fn comparison(option: &[u8], value: &[u8]) -> Option<Requirement> {
    let value = || Bytes::copy_from_slice(value);
    let equal = is_option(option, "ifeq").then(|| Requirement::Equal(value()));
    equal.or_else(|| is_option(option, "ifne").then(|| Requirement::Unequal(value())))
}

/// Parses the options of `EXPIRE`. The result gives their tests for the new time to live.
pub fn expire_options(options: &[&[u8]]) -> Result<impl Fn(u64) -> Vec<Requirement>, ErrorLine> {
    let mut given = [false; 4];
    for option in options {
        let nth = ["nx", "xx", "gt", "lt"].iter().position(|name| is_option(option, name));
        given[nth.ok_or_else(|| ErrorLine::quoting("ERR Unsupported option ", option, ""))?] = true;
    }
    let [nx, xx, gt, lt] = given;
    if nx && (xx || gt || lt) {
        return Err("ERR NX and XX, GT or LT options at the same time are not compatible".into());
    }
    if gt && lt {
        return Err("ERR GT and LT options at the same time are not compatible".into());
    }
    Ok(move |millis| {
        let tests = [
            nx.then_some(Requirement::NEVER_EXPIRES),
            xx.then_some(Requirement::EXPIRES),
            gt.then_some(Requirement::TtlBelow(millis)),
            lt.then_some(Requirement::TtlAbove(millis)),
        ];
        tests.into_iter().flatten().collect()
    })
}

pub fn delex(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let test = match words[2..] {
        [] => return one(op(words[1], OpKind::Delete), ReplyForm::Existing),
        [option, value] => comparison(option, value),
        _ => return Err(ErrorLine::wrong_arity("delex")),
    };
    let test = test.ok_or("ERR Invalid condition. Use IFEQ or IFNE")?;
    guarded(vec![test], op(words[1], OpKind::Delete), ReplyForm::AppliedToExisting)
}

pub fn setrange(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let (offset, bytes) = (integer_argument(words[2])?, Bytes::copy_from_slice(words[3]));
    let end = offset.saturating_add(bytes.len() as i64);
    if offset < 0 {
        Err("ERR offset is out of range".into())
    } else if bytes.is_empty() {
        one(op(words[1], OpKind::Read), ReplyForm::Length(0))
    } else if end > MAX_REDIS_VALUE {
        Err("ERR string exceeds maximum allowed size (proto-max-bulk-len)".into())
    } else {
        let write = OpKind::SetRange { offset: offset as u32, bytes };
        one(TxnOp::new(words[1].to_vec(), write), ReplyForm::LengthAtLeast(end))
    }
}

pub fn incrbyfloat(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let amount = Bytes::copy_from_slice(words[2]);
    let add = TxnOp::new(words[1].to_vec(), OpKind::AddDecimal(amount.clone()));
    one(add.returning_value(), ReplyForm::Sum(amount))
}

pub fn msetnx(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let (pairs, []) = words[1..].as_chunks() else { return Err(ErrorLine::wrong_arity("msetnx")) };
    let tests = pairs.iter().zip((0..2 * pairs.len() as u32).rev());
    let tests =
        tests.map(|([key, _], next)| TxnOp::require(key.to_vec(), Requirement::Absent, next));
    let sets = pairs.iter().map(|[key, value]| set_op(key, value, Ttl::Never));
    Ok(Translation { ops: tests.chain(sets).collect(), form: ReplyForm::Applied })
}

/// These operations change nothing if `from` is absent.
fn move_key(from: &[u8], to: &[u8]) -> [TxnOp; 3] {
    [
        op(from, OpKind::Read),
        TxnOp::new(to.to_vec(), OpKind::CopyPrevious),
        op(from, OpKind::Delete),
    ]
}

pub fn rename(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let form = ReplyForm::NeedsKey(Box::new(ReplyForm::Status));
    if words[1] == words[2] {
        return one(op(words[1], OpKind::Read), form);
    }
    Ok(Translation { ops: move_key(words[1], words[2]).into(), form })
}

pub fn renamenx(words: &[&[u8]], _: &dyn Backend) -> Translated {
    let moves = move_key(words[1], words[2]);
    let is_free = TxnOp::require(words[2].to_vec(), Requirement::Absent, moves.len() as u32);
    let ops = [is_free].into_iter().chain(moves).collect();
    Ok(Translation { ops, form: ReplyForm::NeedsKey(Box::new(ReplyForm::Applied)) })
}

/// The transactions of `FLUSHDB` and `FLUSHALL`. A cluster client asks each group, so with
/// redirects they cover only the shards of this node's group, which may have none.
pub fn flush(words: &[&[u8]], call: &LocalCall<'_, '_>) -> Result<Vec<Txn>, ErrorLine> {
    match words[1..] {
        [] => {}
        [mode] if is_option(mode, "sync") || is_option(mode, "async") => {}
        _ => return Err(SYNTAX_ERROR.into()),
    }
    let is_own = |shard| !call.node.options.redirects || call.backend.redirection(shard).is_none();
    Ok(clears(call.backend.shards(), is_own))
}
