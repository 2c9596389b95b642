//! What a connection must do for a pipeline, if it takes one command after the other. Shares no
//! code with `protocols`.
//!
//! The store must receive the transactions of the commands in their order, whichever shards have
//! their keys, and one batch at a time. The output must state their results in the same order. The
//! checks of the store judge the results themselves, and the order within a batch. So `EXEC` aborts
//! exactly when it must if it has the right guards, and a `SCAN` is complete if each page begins
//! where the last one ended.

use super::commands::{self, array, line, redis_reply};
use super::extended::sum_reply;
use super::link::{BackendCall, Exchange};
use crate::reports::display::describe_call;
use bytes::Bytes;
use history::{Call, Reply, plain_op, quoted};
use kvapi::{KeyGuard, OpKind, OpResult, Txn, TxnOp, TxnReply};
use protocols::BackendError;
use sim_model::plan::ClientProtocol;
use std::collections::BTreeMap;
use std::mem::take;

/// What a command means.
pub(super) enum SentCommand {
    /// These operations, as one transaction.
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
    calls: &'a [BackendCall],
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
    /// may deny the execution only of commands that the store has not received.
    fn skip_refusals(&mut self, commands: usize) -> Result<(), Halt> {
        let received = take(&mut self.calls).len();
        for _ in 0..received {
            self.expect_line("-ERR outcome unknown")?;
        }
        for _ in received..commands {
            if self.output.is_empty() {
                break;
            }
            self.expect_line("-TRYAGAIN not executed")?;
        }
        Ok(())
    }

    /// Requires that `wanted` is the next call, and that it has waited for the earlier ones.
    fn take_call(&mut self, wanted: &Call) -> Result<&'a BackendCall, Halt> {
        let next = describe_call(wanted);
        match self.calls.split_off_first() {
            Some(made) if made.call != *wanted => {
                let made = describe_call(&made.call);
                Err(Halt::Flaw(format!("the next call must be [{next}], not [{made}]")))
            }
            Some(made) if made.overtakes => Err(Halt::Flaw(format!(
                "the connection must wait for the earlier commands before it submits [{next}]"
            ))),
            Some(made) => Ok(made),
            None => Err(Halt::Flaw(format!("the connection must submit [{next}]"))),
        }
    }

    /// Like [`Unexplained::take_call`]. Returns the result of the transaction.
    fn take_txn(&mut self, txn: &Txn) -> Result<Result<&'a TxnReply, BackendError>, Halt> {
        self.take_call(&Call::Txn(txn.clone())).map(BackendCall::txn_result)
    }
}

/// The state of a correct connection.
pub(super) struct ConnectionModel {
    protocol: ClientProtocol,
    /// The revision of each key at its first `WATCH`.
    watched: BTreeMap<Bytes, u64>,
    has_failed_watch: bool,
    queued: Vec<TxnOp>,
    /// How the last scan continues, unless it has ended.
    pub next_page: Option<ScanPage>,
}

impl ConnectionModel {
    pub(super) fn new(protocol: ClientProtocol) -> ConnectionModel {
        let (watched, has_failed_watch, queued, next_page) = Default::default();
        ConnectionModel { protocol, watched, has_failed_watch, queued, next_page }
    }

    /// Says what is wrong with the exchange that these commands have caused.
    pub(super) fn find_flaw(&mut self, sent: &[SentCommand], seen: &Exchange) -> Option<String> {
        let mut rest = Unexplained { calls: &seen.calls, output: &seen.output };
        let mut must_close = false;
        for (command, nth) in sent.iter().zip(1..) {
            match self.follow(command, &mut rest) {
                Ok(()) => continue,
                Err(Halt::Flaw(flaw)) => return Some(format!("for command {nth}, {flaw}")),
                Err(Halt::Closes) => must_close = true,
            }
            if self.protocol == ClientProtocol::Redis
                && let Err(Halt::Flaw(flaw)) = rest.skip_refusals(sent.len() - nth)
            {
                return Some(format!("after command {nth}, {flaw}"));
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
        match rest.take_txn(&whole)? {
            Err(error) => self.fail(&error, rest),
            Ok(TxnReply::Aborted) => self.fail(&BackendError::Unknown, rest),
            Ok(TxnReply::Committed(results)) => rest.expect(match form {
                KeysReply::OfOperation => commands::reply(self.protocol, &whole, results),
                KeysReply::Values => replies(ops, results),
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
        match rest.take_txn(&read)? {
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
        match txn.guards.len() + txn.ops.len() {
            _ if take(&mut self.has_failed_watch) => rest.expect(aborted),
            0 => rest.expect(line("*0")),
            _ => match rest.take_txn(&txn)? {
                Ok(TxnReply::Committed(results)) => rest.expect(replies(&txn.ops, results)),
                Ok(TxnReply::Aborted) => rest.expect(aborted),
                // After an error, a client would repeat the transaction without its `WATCH`.
                Err(BackendError::NotExecuted(_)) if !txn.guards.is_empty() => rest.expect(aborted),
                Err(error) => self.fail(&error, rest),
            },
        }
    }

    fn scan(&mut self, page: &ScanPage, rest: &mut Unexplained<'_>) -> Result<(), Halt> {
        let ScanPage { prefix, suffix, count, after, .. } = page.clone();
        let wanted = Call::Scan { prefix: prefix.clone(), limit: count.into(), after };
        let flaw = |text: &str| Halt::Flaw(format!("the connection must {text}"));
        let made = rest.take_call(&wanted)?;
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
