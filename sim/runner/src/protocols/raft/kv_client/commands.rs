//! The commands of Redis and memcached that stand for a transaction, and the replies that its
//! result requires.
//!
//! This is the side of the client. It shares no code with the package `protocols`.

use history::{MAX_TTL_MILLIS, written_bytes};
use kvapi::{OpKind, OpResult, OpStatus, Precondition, Ttl, Txn, TxnOp};
use sim_model::plan::ClientProtocol;

/// memcached takes a longer time to live for a Unix time: 30 days.
const MAX_MEMCACHED_SECONDS: u64 = 30 * 86_400;
/// The maximum size of a key in memcached, in bytes.
const MAX_MEMCACHED_KEY: usize = 250;

/// The bytes that request exactly this transaction; `None` if the protocol cannot express it.
pub(super) fn request(protocol: ClientProtocol, txn: &Txn) -> Option<Vec<u8>> {
    match (protocol, &txn.ops[..]) {
        _ if !txn.guards.is_empty() => None,
        (ClientProtocol::Redis, ops) => {
            let commands = ops.iter().map(redis_command).collect::<Option<Vec<_>>>()?;
            Some(redis_request(&commands))
        }
        (ClientProtocol::Memcached, [op]) => memcached_command(op),
        (ClientProtocol::Memcached, ops) => {
            let is_get = |op| memcached_command(op).is_some_and(|it| it.starts_with(b"gets "));
            let words = [&b"gets"[..]].into_iter().chain(ops.iter().map(|op| &op.key[..]));
            let is_retrieval = !ops.is_empty() && ops.iter().all(is_get);
            is_retrieval.then(|| line(Vec::from_iter(words).join(&b' ')))
        }
    }
}

/// The bytes that answer a [`request`], if its operations have these results.
pub(super) fn reply(protocol: ClientProtocol, txn: &Txn, results: &[OpResult]) -> Vec<u8> {
    let answer = match protocol {
        ClientProtocol::Redis => redis_reply,
        ClientProtocol::Memcached => memcached_reply,
    };
    if protocol == ClientProtocol::Memcached && txn.ops.len() > 1 {
        let values = txn.ops.iter().zip(results).filter_map(|(op, it)| memcached_value(op, it));
        return values.flatten().chain(line("END")).collect();
    }
    let start = start_of_reply(txn.ops.len());
    let replies = txn.ops.iter().zip(results).flat_map(|(op, result)| answer(op, result));
    start.bytes().chain(replies).collect()
}

/// One command, or several between `MULTI` and `EXEC`.
pub(super) fn redis_request(commands: &[Vec<u8>]) -> Vec<u8> {
    match commands {
        [only] => only.clone(),
        _ => [array(&[b"MULTI"]), commands.concat(), array(&[b"EXEC"])].concat(),
    }
}

/// What comes before the replies to this many commands of one request.
pub(super) fn start_of_reply(commands: usize) -> String {
    match commands {
        1 => String::new(),
        count => format!("+OK\r\n{}*{count}\r\n", "+QUEUED\r\n".repeat(count)),
    }
}

/// Whether the last line of a reply reports an error of the server.
pub(super) fn ends_with_error(protocol: ClientProtocol, reply: &[u8]) -> bool {
    let last = reply.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    match protocol {
        ClientProtocol::Redis => last.starts_with(b"-"),
        ClientProtocol::Memcached => last.starts_with(b"SERVER_ERROR "),
    }
}

pub(super) fn line(text: impl AsRef<[u8]>) -> Vec<u8> {
    [text.as_ref(), b"\r\n"].concat()
}

pub(super) fn bulk(bytes: &[u8]) -> Vec<u8> {
    [line(format!("${}", bytes.len())), line(bytes)].concat()
}

pub(super) fn array(words: &[&[u8]]) -> Vec<u8> {
    let items = words.iter().flat_map(|word| bulk(word));
    line(format!("*{}", words.len())).into_iter().chain(items).collect()
}

pub(super) fn redis_command(
    TxnOp { key, condition, kind, returns_value }: &TxnOp,
) -> Option<Vec<u8>> {
    let with = |name: &[u8], argument: &[u8]| array(&[name, key, argument]);
    Some(match (kind, condition, returns_value) {
        // A connection shortens such a time, so it would submit another transaction.
        (OpKind::Set { ttl: Ttl::Millis(millis), .. } | OpKind::Touch(Ttl::Millis(millis)), ..)
            if *millis > MAX_TTL_MILLIS =>
        {
            return None;
        }
        (OpKind::Set { value, flags: 0, ttl: Ttl::Never }, Precondition::Always, true) => {
            with(b"GETSET", value)
        }
        (OpKind::Set { value, flags: 0, ttl }, ..) => {
            let condition = match condition {
                Precondition::Always => "",
                Precondition::Absent => "NX",
                Precondition::Present => "XX",
                Precondition::Version(_) | Precondition::ValueRevision(_) => return None,
            };
            let ttl = match ttl {
                Ttl::Never => String::new(),
                Ttl::Keep => "KEEPTTL".into(),
                Ttl::Millis(0) => return None,
                Ttl::Millis(millis) => format!("PX {millis}"),
            };
            let options = format!("{condition} {ttl} {}", if *returns_value { "GET" } else { "" });
            let mut words: Vec<&[u8]> = vec![b"SET", key, value];
            words.extend(options.split_whitespace().map(str::as_bytes));
            array(&words)
        }
        _ if *condition != Precondition::Always => return None,
        (OpKind::Read, _, true) => array(&[b"GET", key]),
        (OpKind::Read, _, false) => array(&[b"PTTL", key]),
        (OpKind::Delete, _, true) => array(&[b"GETDEL", key]),
        (OpKind::Delete, _, false) => array(&[b"DEL", key]),
        (OpKind::Append(value), _, false) => with(b"APPEND", value),
        (OpKind::Incr(by), _, false) => with(b"INCRBY", by.to_string().as_bytes()),
        (OpKind::Touch(Ttl::Never), _, false) => array(&[b"PERSIST", key]),
        (OpKind::Touch(Ttl::Millis(millis @ 1..)), _, false) => {
            with(b"PEXPIRE", millis.to_string().as_bytes())
        }
        _ => return None,
    })
}

pub(super) fn redis_reply(op: &TxnOp, OpResult { status, before, value }: &OpResult) -> Vec<u8> {
    let ttl = before.map(|info| info.ttl_millis);
    let number: i128 = match (&op.kind, status) {
        _ if op.returns_value => return value.as_deref().map_or_else(|| line("$-1"), bulk),
        (_, OpStatus::ConditionFailed) => return line("$-1"),
        (_, OpStatus::NotANumber) => return line("-ERR value is not an integer or out of range"),
        (_, OpStatus::Overflow) => return line("-ERR increment or decrement would overflow"),
        (_, OpStatus::Counted(counter)) => *counter,
        (OpKind::Set { .. }, _) => return line("+OK"),
        (OpKind::Read, _) => ttl.map_or(-2, |ttl| ttl.map_or(-1, i128::from)),
        (OpKind::Append(more), _) => (before.map_or(0, |info| info.len) + more.len() as u64).into(),
        (OpKind::Touch(Ttl::Never), _) => ttl.flatten().is_some().into(),
        _ => before.is_some().into(),
    };
    line(format!(":{number}"))
}

fn memcached_command(TxnOp { key, condition, kind, returns_value }: &TxnOp) -> Option<Vec<u8>> {
    if !(1..=MAX_MEMCACHED_KEY).contains(&key.len()) || key.iter().any(|byte| *byte <= b' ') {
        return None;
    }
    let seconds = |ttl: &Ttl| match *ttl {
        Ttl::Never => Some(0),
        Ttl::Millis(0) => Some(-1),
        Ttl::Millis(millis) if millis % 1_000 == 0 && millis / 1_000 <= MAX_MEMCACHED_SECONDS => {
            Some((millis / 1_000) as i64)
        }
        _ => None,
    };
    let around =
        |start: &str, end: &str| line([start.as_bytes(), b" ", key, end.as_bytes()].concat());
    let store = |name, flags: u32, seconds: i64, value: &[u8], unique: &str| {
        [around(name, &format!(" {flags} {seconds} {}{unique}", value.len())), line(value)].concat()
    };
    Some(match (kind, condition, returns_value) {
        (OpKind::Read, Precondition::Always, true) => around("gets", ""),
        (OpKind::Touch(ttl), Precondition::Always, true) => {
            around(&format!("gats {}", seconds(ttl)?), "")
        }
        (.., true) => return None,
        (OpKind::Set { value, flags, ttl }, ..) => {
            let (name, unique) = match condition {
                Precondition::Always => ("set", String::new()),
                Precondition::Absent => ("add", String::new()),
                Precondition::Present => ("replace", String::new()),
                Precondition::ValueRevision(unique) => ("cas", format!(" {unique}")),
                Precondition::Version(_) => return None,
            };
            store(name, *flags, seconds(ttl)?, value, &unique)
        }
        (OpKind::Append(value), Precondition::Present, _) => store("append", 0, 0, value, ""),
        (OpKind::Prepend(value), Precondition::Present, _) => store("prepend", 0, 0, value, ""),
        (OpKind::IncrUnsigned(by), Precondition::Present, _) => around("incr", &format!(" {by}")),
        (OpKind::DecrUnsigned(by), Precondition::Present, _) => around("decr", &format!(" {by}")),
        (OpKind::Delete, Precondition::Always, _) => around("delete", ""),
        (OpKind::Touch(ttl), Precondition::Always, _) => {
            around("touch", &format!(" {}", seconds(ttl)?))
        }
        _ => return None,
    })
}

/// The lines that return a value, if the result has one.
fn memcached_value(op: &TxnOp, result: &OpResult) -> Option<Vec<u8>> {
    let (info, value) = result.before.zip(result.value.as_ref())?;
    let numbers = format!(" {} {} {}", info.flags, value.len(), info.value_revision);
    let first = [b"VALUE ", &op.key[..], numbers.as_bytes()].concat();
    Some([line(first), line(value)].concat())
}

fn memcached_reply(op: &TxnOp, result @ OpResult { status, before, .. }: &OpResult) -> Vec<u8> {
    if let Some(value) = memcached_value(op, result) {
        return [value, line("END")].concat();
    }
    let stores = written_bytes(op).is_some();
    let is_cas = matches!(op.condition, Precondition::ValueRevision(_));
    line(match (&op.kind, status) {
        _ if op.returns_value => "END",
        (_, OpStatus::Counted(counter)) => return line(counter.to_string()),
        (_, OpStatus::NotANumber) => "CLIENT_ERROR cannot increment or decrement non-numeric value",
        (_, OpStatus::Done) if stores => "STORED",
        _ if stores && !is_cas => "NOT_STORED",
        _ if before.is_none() => "NOT_FOUND",
        (OpKind::Delete, _) => "DELETED",
        (OpKind::Touch(_), _) => "TOUCHED",
        _ => "EXISTS",
    })
}
