//! What a connection must do for a pipeline, if it takes one command after the other. Shares no
//! code with `protocols`.
//!
//! Each shard must receive the transactions of the commands in their order, and the output must
//! state their results in the same order. The checks of the store judge the results themselves. So
//! `EXEC` aborts exactly when it must if it has the right guards, and a `SCAN` is complete if each
//! page begins where the last one ended.

use super::commands::{self, array, line, redis_reply};
use super::extended::sum_reply;
use super::link::{BackendCall, Exchange};
use crate::reports::display::describe_call;
use bytes::Bytes;
use history::{Call, Reply, keys_of, only_reads, plain_op, quoted, shard_of_key, txn_text};
use kvapi::{KeyGuard, OpKind, OpResult, Txn, TxnOp, TxnReply};
use protocols::BackendError;
use sim_model::plan::ClientProtocol;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// What a command means.
pub(super) enum SentCommand {
    /// These operations, as one transaction for each shard.
    Keys(Vec<TxnOp>, KeysReply),
    /// The command needs no store, and has this reply.
    Local(Vec<u8>),
    Watch(Vec<Bytes>),
    /// `UNWATCH` or `DISCARD`.
    Forget,
    Queued(TxnOp),
    Exec,
    Scan(ScanPage),
}

/// How a reply states the results of operations.
pub(super) enum KeysReply {
    OfOperation,
    Values,
    Ok,
    /// The number of keys that existed.
    Existing,
    /// The sum of the old value and this amount.
    Sum(Bytes),
}

/// A page of a scan for the pattern `prefix*suffix`.
#[derive(Clone)]
pub(super) struct ScanPage {
    pub prefix: Bytes,
    pub suffix: Bytes,
    pub count: u8,
    pub cursor: Bytes,
    /// The last key that the earlier pages have read.
    pub after: Option<Bytes>,
}

/// Why the model goes no further.
enum Halt {
    /// An outcome is unknown, so the connection must end.
    Closes,
    Flaw(String),
}

/// The calls and the output that no command has accounted for yet.
struct Unexplained<'a> {
    calls: Vec<&'a BackendCall>,
    output: &'a [u8],
}

impl<'a> Unexplained<'a> {
    fn expect(&mut self, reply: impl AsRef<[u8]>) -> Result<(), Halt> {
        let (rest, reply) = (self.output, reply.as_ref());
        self.output = rest.strip_prefix(reply).ok_or_else(|| {
            let found = quoted(&rest[..rest.len().min(reply.len() + 16)]);
            Halt::Flaw(format!("the output must continue with {}, not {found}", quoted(reply)))
        })?;
        Ok(())
    }

    /// Expects a line with this start. Returns the rest of the line.
    fn expect_line(&mut self, start: &str) -> Result<&'a [u8], Halt> {
        self.expect(start)?;
        let end = self.output.iter().position(|byte| *byte == b'\r').unwrap_or(self.output.len());
        let rest;
        (rest, self.output) = self.output.split_at(end);
        self.expect("\r\n").map(|()| rest)
    }

    /// After an unknown outcome, Redis answers the later commands that have arrived with errors. It
    /// may deny the execution only of commands that it has not submitted, which are the last ones.
    fn skip_refusals(&mut self, commands: usize) {
        let mut lines =
            self.output.split_inclusive(|byte| *byte == b'\n').take(commands).peekable();
        let mut length = 0;
        for start in ["-ERR outcome unknown", "-TRYAGAIN not executed"] {
            if length == 0 && !self.calls.is_empty() && start.starts_with("-TRYAGAIN") {
                break;
            }
            while let Some(line) = lines.next_if(|line| line.starts_with(start.as_bytes())) {
                length += line.len();
            }
        }
        self.output = &self.output[length..];
    }

    fn take_call(&mut self, is_wanted: impl Fn(&Call) -> bool) -> Option<&'a BackendCall> {
        let at = self.calls.iter().position(|made| is_wanted(&made.call))?;
        Some(self.calls.remove(at))
    }
}

/// The state of a correct connection.
pub(super) struct ConnectionModel {
    protocol: ClientProtocol,
    shards: u32,
    /// The revision of each key at its first `WATCH`.
    watched: BTreeMap<Bytes, u64>,
    has_failed_watch: bool,
    queued: Vec<TxnOp>,
    /// How the last scan continues, unless it has ended.
    pub next_page: Option<ScanPage>,
}

impl ConnectionModel {
    pub(super) fn new(protocol: ClientProtocol, shards: u32) -> ConnectionModel {
        let (watched, has_failed_watch, queued, next_page) = Default::default();
        ConnectionModel { protocol, shards, watched, has_failed_watch, queued, next_page }
    }

    /// Says what is wrong with the exchange that these commands have caused.
    pub(super) fn find_flaw(&mut self, sent: &[SentCommand], seen: &Exchange) -> Option<String> {
        let mut rest = Unexplained { calls: seen.calls.iter().collect(), output: &seen.output };
        let mut must_close = false;
        for (command, nth) in sent.iter().zip(1..) {
            match self.follow(command, &mut rest) {
                Ok(()) => continue,
                Err(Halt::Flaw(flaw)) => return Some(format!("for command {nth}, {flaw}")),
                Err(Halt::Closes) => must_close = true,
            }
            if self.protocol == ClientProtocol::Redis {
                rest.skip_refusals(sent.len() - nth);
            }
            break;
        }
        match rest.calls.first() {
            _ if !rest.output.is_empty() => {
                Some(format!("no command causes {}", quoted(rest.output)))
            }
            _ if must_close => (!seen.is_closed)
                .then(|| "the connection stays open after an unknown outcome".into()),
            Some(made) => Some(format!("no command stands for {}", describe_call(&made.call))),
            None => seen.is_closed.then(|| "the connection ends without a reason".into()),
        }
    }

    fn follow(&mut self, command: &SentCommand, rest: &mut Unexplained<'_>) -> Result<(), Halt> {
        match command {
            SentCommand::Keys(ops, form) => self.keys(ops, form, rest),
            SentCommand::Local(reply) => rest.expect(reply),
            SentCommand::Watch(keys) => self.watch(keys, rest),
            SentCommand::Forget => {
                (self.watched, self.has_failed_watch, self.queued) = Default::default();
                rest.expect(line("+OK"))
            }
            SentCommand::Queued(op) => {
                self.queued.push(op.clone());
                rest.expect(line("+QUEUED"))
            }
            SentCommand::Exec => self.exec(rest),
            SentCommand::Scan(page) => self.scan(page, rest),
        }
    }

    fn shards_of(&self, txn: &Txn) -> BTreeSet<u32> {
        keys_of(txn).map(|key| shard_of_key(key, self.shards)).collect()
    }

    /// Demands that `txn` is the next transaction of its shard. Returns its result.
    fn submitted<'a>(
        &self,
        txn: &Txn,
        rest: &mut Unexplained<'a>,
    ) -> Result<Result<&'a TxnReply, BackendError>, Halt> {
        let shards = self.shards_of(txn);
        let is_there = |it: &Txn| !self.shards_of(it).is_disjoint(&shards);
        match rest.take_call(|call| matches!(call, Call::Txn(it) if is_there(it))) {
            Some(made) if matches!(&made.call, Call::Txn(it) if it == txn) => Ok(made.txn_result()),
            other => Err(Halt::Flaw(format!(
                "the next transaction of the shard must be [{}], not [{}]",
                txn_text(txn),
                other.map_or(String::new(), |made| describe_call(&made.call))
            ))),
        }
    }

    /// Only an error that invites a retry may say that nothing was executed.
    fn fail(&self, error: &BackendError, rest: &mut Unexplained<'_>) -> Result<(), Halt> {
        let is_unknown = *error == BackendError::Unknown;
        rest.expect_line(match (self.protocol, is_unknown) {
            (ClientProtocol::Redis, true) => "-ERR outcome unknown",
            (ClientProtocol::Redis, false) => "-TRYAGAIN ",
            (ClientProtocol::Memcached, true) => "SERVER_ERROR outcome unknown",
            (ClientProtocol::Memcached, false) => "SERVER_ERROR not executed",
        })?;
        if is_unknown { Err(Halt::Closes) } else { Ok(()) }
    }

    fn keys(
        &self,
        ops: &[TxnOp],
        form: &KeysReply,
        rest: &mut Unexplained<'_>,
    ) -> Result<(), Halt> {
        let whole = Txn { guards: Vec::new(), ops: ops.to_vec() };
        let (mut results, mut errors) = (BTreeMap::new(), Vec::new());
        for shard in self.shards_of(&whole) {
            let is_there = |(_, op): &(usize, TxnOp)| shard_of_key(&op.key, self.shards) == shard;
            let (places, ops): (Vec<_>, _) =
                ops.iter().cloned().enumerate().filter(is_there).unzip();
            match self.submitted(&Txn { guards: Vec::new(), ops }, rest)? {
                Ok(TxnReply::Committed(part)) => {
                    results.extend(places.into_iter().zip(part.clone()))
                }
                Ok(TxnReply::Aborted) => errors.push(BackendError::Unknown),
                Err(error) => errors.push(error),
            }
        }
        let results: Vec<OpResult> = results.into_values().collect();
        match errors.first() {
            Some(first) if only_reads(&whole) => self.fail(first, rest),
            Some(_) if errors.contains(&BackendError::Unknown) => {
                self.fail(&BackendError::Unknown, rest)
            }
            Some(first) if results.is_empty() => self.fail(first, rest),
            Some(_) => {
                let start = format!("-ERR partly executed: only for {} of ", results.len());
                rest.expect_line(&start).map(drop)
            }
            None => rest.expect(match form {
                KeysReply::OfOperation => commands::reply(self.protocol, &whole, &results),
                KeysReply::Values => replies(ops, &results),
                KeysReply::Ok => line("+OK"),
                KeysReply::Existing => {
                    line(format!(":{}", results.iter().filter_map(|it| it.before).count()))
                }
                KeysReply::Sum(amount) => {
                    sum_reply(results.first().and_then(|it| it.value.as_deref()), amount)
                }
            }),
        }
    }

    fn watch(&mut self, keys: &[Bytes], rest: &mut Unexplained<'_>) -> Result<(), Halt> {
        let ops = keys.iter().map(|key| plain_op(key.clone(), OpKind::Read)).collect();
        let read = Txn { guards: Vec::new(), ops };
        if self.shards_of(&read).len() > 1 {
            self.has_failed_watch = true;
            return rest.expect_line("-CROSSSLOT ").map(drop);
        }
        match self.submitted(&read, rest)? {
            Ok(TxnReply::Committed(results)) => {
                let revisions = results.iter().map(|it| it.before.map_or(0, |key| key.revision));
                let mut watched: BTreeMap<_, _> = keys.iter().cloned().zip(revisions).collect();
                watched.append(&mut self.watched);
                self.watched = watched;
                rest.expect(line("+OK"))
            }
            failed => {
                self.has_failed_watch = true;
                self.fail(&failed.err().unwrap_or(BackendError::Unknown), rest)
            }
        }
    }

    fn exec(&mut self, rest: &mut Unexplained<'_>) -> Result<(), Halt> {
        let guard = |(key, revision)| KeyGuard { key, revision };
        let guards = take(&mut self.watched).into_iter().map(guard).collect();
        let txn = Txn { guards, ops: take(&mut self.queued) };
        let aborted = line("*-1");
        match self.shards_of(&txn).len() {
            _ if take(&mut self.has_failed_watch) => rest.expect(aborted),
            0 => rest.expect(line("*0")),
            1 => match self.submitted(&txn, rest)? {
                Ok(TxnReply::Committed(results)) => rest.expect(replies(&txn.ops, results)),
                Ok(TxnReply::Aborted) => rest.expect(aborted),
                // After an error, a client would repeat the transaction without its `WATCH`.
                Err(BackendError::NotExecuted(_)) if !txn.guards.is_empty() => rest.expect(aborted),
                Err(error) => self.fail(&error, rest),
            },
            _ => rest.expect_line("-CROSSSLOT ").map(drop),
        }
    }

    fn scan(&mut self, page: &ScanPage, rest: &mut Unexplained<'_>) -> Result<(), Halt> {
        let ScanPage { prefix, suffix, count, after, .. } = page.clone();
        let wanted = Call::Scan { prefix: prefix.clone(), limit: count.into(), after };
        let flaw = |text: &str| Halt::Flaw(format!("the connection must {text}"));
        let made = rest.take_call(|call| *call == wanted);
        let made = made.ok_or_else(|| flaw(&format!("ask for {}", describe_call(&wanted))))?;
        if made.overtaken > 0 {
            return Err(flaw("wait for the earlier commands before it scans"));
        }
        let Ok(Reply::Entries { items, more, .. }) = &made.result else {
            return rest.expect_line("-TRYAGAIN ").map(drop);
        };
        rest.expect_line("*2\r\n$")?;
        let cursor = Bytes::copy_from_slice(rest.expect_line("")?);
        match (*more, cursor == "0") {
            (true, true) => return Err(flaw("not end the scan, because there are more keys")),
            (false, false) => return Err(flaw("end the scan after the last key")),
            _ => {}
        }
        let after = items.last().map(|(key, ..)| key.clone());
        self.next_page = more.then(|| ScanPage { cursor, after, ..page.clone() });
        let matches =
            |key: &&[u8]| key.strip_prefix(&prefix[..]).is_some_and(|end| end.ends_with(&suffix));
        rest.expect(array(&Vec::from_iter(items.iter().map(|(key, ..)| &key[..]).filter(matches))))
    }
}

/// An array with the reply to each operation.
fn replies(ops: &[TxnOp], results: &[OpResult]) -> Vec<u8> {
    let replies = ops.iter().zip(results).flat_map(|(op, result)| redis_reply(op, result));
    line(format!("*{}", ops.len())).into_iter().chain(replies).collect()
}
