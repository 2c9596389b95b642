//! One client's connection: the checks that every command passes, and the pipeline.
//!
//! Consecutive commands with keys form a [`Window`]. Every other request waits until the window is
//! empty. So the replies are in order, and such a request sees the effects of all earlier ones.

use super::keyspace::KeyspaceQuery;
use super::multi::{self, MultiQueue, QueuedCommand};
use super::reply::{ErrorLine, ReplyWriter};
use super::request::{ParsedRequest, RequestParser, RequestWords, is_option};
use super::routing::{check_key_sizes, check_keys};
use super::session::{LocalCall, RedisSession};
use super::strings::{ReplyForm, Translation};
use super::table::{self, CommandHandler, CommandSpec};
use super::{RedisNode, extended, unsupported};
use crate::bugs::bug;
use crate::window::{IDLE_COMMANDS, Incomplete, Window, execute_series};
use crate::{Backend, BackendError, Connection, Flow, Permission, TxnResult};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use kvapi::{MAX_BATCH_OPS, OpKind, Txn, TxnOp, TxnReply};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// A call of `serve` begins no further reply after this many bytes.
const OUTPUT_BYTES: usize = 256 << 10;

const REQUEST_TOO_LARGE: &str = "ERR request is too large: the limits are 1 MiB for an argument, \
                                 4 MiB in total, and 32768 arguments";

const WRONG_DATABASE: &str = "ERR not executed: this connection has selected a database that does \
                              not exist; send `SELECT 0` first";

/// The connection of one Redis client.
pub struct RedisConnection {
    node: Arc<RedisNode>,
    id: u64,
    /// Created by the first call of `serve`, because it needs the backend.
    session: Option<RedisSession>,
    is_resp3: bool,
    parser: RequestParser,
    window: Window,
    /// One for each transaction of the window.
    awaited: VecDeque<AwaitedReply>,
    /// Whether a command had an unknown outcome, after which the connection executes nothing.
    is_abandoned: bool,
}

/// What the connection does with the result of a transaction.
enum AwaitedReply {
    Command(ReplyForm),
    Watch(Vec<Bytes>),
    Exec { commands: Vec<QueuedCommand>, has_guards: bool },
}

/// What remains to be done for a request.
enum RequestEffect {
    /// Nothing: the reply is written.
    Replied,
    Submit(Txn, AwaitedReply),
    Series(CommandSeries),
    Query(KeyspaceQuery),
    Close,
}

/// A command that needs several transactions.
struct CommandSeries {
    txns: Vec<Txn>,
    form: ReplyForm,
    /// What each operation stands for, in the plural.
    unit: &'static str,
}

impl CommandSeries {
    /// Executes the command, and writes its reply.
    async fn execute(self, call: &mut LocalCall<'_, '_>) -> Flow {
        let CommandSeries { txns, form, unit } = self;
        let all: usize = txns.iter().map(Txn::op_count).sum();
        let result = match execute_series(call.backend, txns).await {
            Err(Incomplete {
                done: done @ 1..,
                error: BackendError::NotExecuted(why) | BackendError::Refused(why),
            }) => {
                let error = format!("ERR partly executed: only for {done} of {all} {unit}: {why}");
                call.out.error(&error.into());
                return Flow::Continue;
            }
            result => result.map(TxnReply::Committed).map_err(|incomplete| incomplete.error),
        };
        finish(result, AwaitedReply::Command(form), call)
    }
}

impl RedisConnection {
    pub fn new(node: Arc<RedisNode>) -> RedisConnection {
        node.connections_open.fetch_add(1, Relaxed);
        RedisConnection {
            id: node.connections_opened.fetch_add(1, Relaxed) + 1,
            node,
            session: None,
            is_resp3: false,
            parser: RequestParser::default(),
            window: Window::default(),
            awaited: VecDeque::new(),
            is_abandoned: false,
        }
    }

    /// True if the client may do nothing until it sends a password.
    pub fn is_anonymous(&self, backend: &dyn Backend) -> bool {
        let session = self.session.as_ref();
        session.map_or_else(|| backend.permission(None), |it| it.permission) == Permission::Nothing
    }

    /// Whether the connection ends because of an unknown outcome. It still answers the commands
    /// that have arrived, because a client that misses a reply may send its whole pipeline again.
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    fn abandon(&mut self, input: &mut BytesMut, out: &mut ReplyWriter<'_>) -> Flow {
        self.is_abandoned = true;
        let reason = "an earlier command of this connection has an unknown outcome";
        let refusal = ErrorLine::from(BackendError::NotExecuted(reason.into()));
        for _ in self.awaited.drain(..) {
            match self.window.take_result() {
                Some(_) => out.error(&BackendError::Unknown.into()),
                None => out.error(&refusal),
            }
        }
        while let Some(ParsedRequest::Words(_) | ParsedRequest::TooLarge) =
            self.parser.parse(input, false)
        {
            self.parser.finish();
            out.error(&refusal);
        }
        Flow::Close
    }

    async fn run(
        &mut self,
        backend: &dyn Backend,
        input: &mut BytesMut,
        out: &mut ReplyWriter<'_>,
    ) -> Flow {
        if self.is_abandoned {
            return self.abandon(input, out);
        }
        let output_limit = out.output.len() + OUTPUT_BYTES;
        let session = self.session.get_or_insert_with(|| RedisSession::new(self.id, backend));
        let mut call = LocalCall { node: &self.node, backend, session, out };
        let mut flow = Flow::Continue;
        // The last call may have left a part of its window. Then that part comes first.
        let mut is_open = self.awaited.is_empty();
        while is_open && call.out.output.len() < output_limit {
            let is_anonymous = call.session.permission == Permission::Nothing;
            let Some(request) = self.parser.parse(input, is_anonymous) else {
                if bug!(backend, "partial-request-forgotten") {
                    self.parser = RequestParser::default();
                }
                flow = Flow::NeedInput;
                break;
            };
            let is_next = self.awaited.is_empty() || bug!(backend, "reply-overtakes-pipeline");
            let Some(effect) = start(request, is_next, &mut call) else { break };
            self.parser.finish();
            match effect {
                RequestEffect::Replied => {}
                RequestEffect::Submit(txn, awaited) => {
                    // `WATCH` and `EXEC` change the session, so nothing may follow them.
                    let is_command = matches!(awaited, AwaitedReply::Command(_));
                    self.window.push(txn);
                    self.awaited.push_back(awaited);
                    is_open = is_command && !self.window.is_full();
                }
                RequestEffect::Series(series) => {
                    return match Box::pin(series.execute(&mut call)).await {
                        Flow::Close => self.abandon(input, out),
                        flow => flow,
                    };
                }
                RequestEffect::Query(query) => {
                    if let Err(error) = query.execute(call.node, backend, call.out).await {
                        call.out.error(&error);
                    }
                    return Flow::Continue;
                }
                RequestEffect::Close => return Flow::Close,
            }
        }
        self.window.execute(backend).await;
        while call.out.output.len() < output_limit
            && let Some(result) = self.window.take_result()
            && let Some(awaited) = self.awaited.pop_front()
        {
            if finish(result, awaited, &mut call) == Flow::Close {
                return self.abandon(input, out);
            }
        }
        if !self.awaited.is_empty() {
            return Flow::Continue;
        }
        self.awaited.shrink_to(IDLE_COMMANDS);
        flow
    }
}

impl Connection for RedisConnection {
    fn serve<'a>(
        &'a mut self,
        backend: &'a dyn Backend,
        input: &'a mut BytesMut,
        output: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Flow> {
        Box::pin(async move {
            let mut out = ReplyWriter { output, is_resp3: self.is_resp3 };
            let flow = self.run(backend, input, &mut out).await;
            self.is_resp3 = out.is_resp3;
            flow
        })
    }
}

impl Drop for RedisConnection {
    fn drop(&mut self) {
        self.node.connections_open.fetch_sub(1, Relaxed);
    }
}

/// Starts a request. Returns `None` and changes nothing if the request must wait for the window.
fn start(
    request: ParsedRequest<'_>,
    is_window_empty: bool,
    call: &mut LocalCall<'_, '_>,
) -> Option<RequestEffect> {
    match request {
        ParsedRequest::Words(request) if is_window_empty => {
            Some(request.with(|words| execute(request, words, call)))
        }
        // The window is empty inside `MULTI`, so this command is not to be queued.
        ParsedRequest::Words(request) => request.with(|words| {
            let command = table::lookup(words).ok()?;
            let CommandHandler::Store(translate) = command.handler else { return None };
            admit(command, words, call).ok()?;
            let effect = submit(translate(words, call.backend).ok()?);
            matches!(effect, RequestEffect::Submit(..)).then_some(effect)
        }),
        _ if !is_window_empty => None,
        ParsedRequest::TooLarge => Some(refuse(&REQUEST_TOO_LARGE.into(), call)),
        ParsedRequest::Malformed(error) => {
            call.out.error(error);
            Some(RequestEffect::Close)
        }
    }
}

fn submit(Translation { ops, form }: Translation) -> RequestEffect {
    let txn = |ops| Txn { guards: Vec::new(), ops };
    if ops.len() <= MAX_BATCH_OPS {
        return RequestEffect::Submit(txn(ops), AwaitedReply::Command(form));
    }
    // `admit` lets only a deletion be this long.
    let txns = ops.chunks(MAX_BATCH_OPS).map(|part| txn(part.to_vec())).collect();
    RequestEffect::Series(CommandSeries { txns, form, unit: "keys" })
}

/// Replies with an error that also dooms the current transaction.
fn refuse(error: &ErrorLine, call: &mut LocalCall<'_, '_>) -> RequestEffect {
    if let Some(queue) = &mut call.session.queue {
        queue.is_refused = true;
    }
    call.out.error(error);
    RequestEffect::Replied
}

/// The checks before a command is executed or queued, in the order of Redis.
fn admit(
    command: &CommandSpec,
    words: &[&[u8]],
    call: &LocalCall<'_, '_>,
) -> Result<(), ErrorLine> {
    let (name, permission) = (command.name, call.session.permission);
    if !command.accepts(words.len()) {
        Err(ErrorLine::wrong_arity(name))
    } else if permission >= command.access.needs() {
        if call.session.wants_other_database && command.access.uses_keys() {
            return Err(WRONG_DATABASE.into());
        }
        if matches!(command.handler, CommandHandler::Watch) {
            // `watch` checks the keys, because a failure must reach `EXEC`.
            return Ok(());
        }
        unsupported::check_arguments(command, words, call)?;
        extended::check_support(command, words, call.backend)?;
        let (keys, options) = (command.keys.select(words), call.node.options);
        // Libraries clear a cache with one `DEL` for all its keys, and cannot be told to split it.
        if matches!(name, "del" | "unlink") && !options.redirects && call.session.queue.is_none() {
            return check_key_sizes(keys);
        }
        check_keys(keys, call.backend, options)
    } else if permission == Permission::Nothing {
        Err("NOAUTH Authentication required.".into())
    } else {
        Err(format!("NOPERM this user has no permissions to run the '{name}' command").into())
    }
}

fn execute(request: &RequestWords, words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> RequestEffect {
    let command = match table::lookup(words) {
        Ok(command) => command,
        // A web page can make a browser send an HTTP request whose body contains commands.
        Err(_) if is_option(words[0], "post") || is_option(words[0], "host:") => {
            return RequestEffect::Close;
        }
        Err(error) => return refuse(&error, call),
    };
    if let Err(error) = admit(command, words, call) {
        if !matches!(command.handler, CommandHandler::Exec) {
            return refuse(&error, call);
        }
        call.session.discard_transaction();
        return refuse(&error.as_reason_of("EXECABORT Transaction discarded because of: "), call);
    }
    if let Some(queue) = &mut call.session.queue {
        match enqueue(command, request, words, queue, call.backend) {
            Ok(false) => {}
            Ok(true) => {
                call.out.status("QUEUED");
                return RequestEffect::Replied;
            }
            Err(error) => return refuse(&error, call),
        }
    }
    dispatch(command, words, call).unwrap_or_else(|error| {
        call.out.error(&error);
        RequestEffect::Replied
    })
}

/// Queues a command inside `MULTI`. Returns false for a command that is executed at once.
fn enqueue(
    command: &CommandSpec,
    request: &RequestWords,
    words: &[&[u8]],
    queue: &mut MultiQueue,
    backend: &dyn Backend,
) -> Result<bool, ErrorLine> {
    match command.handler {
        CommandHandler::Store(translate) => {
            queue.reserve(request, command.keys.select(words).count())?;
            queue.push_store(translate(words, backend));
        }
        CommandHandler::Local(handler) | CommandHandler::Subcommands(_, handler) => {
            queue.reserve(request, 0)?;
            queue.push_local(handler, request);
        }
        // These commands do not name their keys, so they cannot be part of a transaction.
        CommandHandler::Keyspace(_) | CommandHandler::Flush => {
            return Err("ERR Command not allowed inside a transaction".into());
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn dispatch(
    command: &CommandSpec,
    words: &[&[u8]],
    call: &mut LocalCall<'_, '_>,
) -> Result<RequestEffect, ErrorLine> {
    let in_multi = call.session.queue.is_some();
    match command.handler {
        CommandHandler::Store(translate) => return translate(words, call.backend).map(submit),
        CommandHandler::Keyspace(parse) => return parse(words).map(RequestEffect::Query),
        CommandHandler::Local(run) | CommandHandler::Subcommands(_, run) => run(words, call)?,
        CommandHandler::Flush => match extended::flush(words, call)? {
            txns if txns.is_empty() => call.out.ok(),
            txns => {
                let series = CommandSeries { txns, form: ReplyForm::Status, unit: "shards" };
                return Ok(RequestEffect::Series(series));
            }
        },
        CommandHandler::Multi if in_multi => return Err("ERR MULTI calls can not be nested".into()),
        CommandHandler::Multi => {
            call.session.queue = Some(MultiQueue::default());
            call.out.ok();
        }
        CommandHandler::Exec => return exec(call),
        CommandHandler::Discard if !in_multi => return Err("ERR DISCARD without MULTI".into()),
        CommandHandler::Discard if bug!(call.backend, "discard-keeps-watch") => {
            call.session.queue = None;
            call.out.ok();
        }
        CommandHandler::Discard => {
            call.session.discard_transaction();
            call.out.ok();
        }
        CommandHandler::Watch if in_multi => {
            return Err("ERR WATCH inside MULTI is not allowed".into());
        }
        CommandHandler::Watch => return watch(&words[1..], call),
        CommandHandler::Reset => {
            *call.session = RedisSession::new(call.session.id, call.backend);
            call.out.is_resp3 = false;
            call.out.status("RESET");
        }
        CommandHandler::Quit => {
            call.out.ok();
            return Ok(RequestEffect::Close);
        }
    }
    Ok(RequestEffect::Replied)
}

fn watch(keys: &[&[u8]], call: &mut LocalCall<'_, '_>) -> Result<RequestEffect, ErrorLine> {
    let watched = &mut call.session.watched;
    check_keys(keys.iter().copied(), call.backend, call.node.options)
        .and_then(|()| watched.check_room(keys.len()))
        .inspect_err(|_| watched.is_incomplete = true)?;
    let keys: Vec<_> = keys.iter().copied().map(Bytes::copy_from_slice).collect();
    let ops = keys.iter().map(|key| TxnOp::new(key.clone(), OpKind::Read)).collect();
    Ok(RequestEffect::Submit(Txn { guards: Vec::new(), ops }, AwaitedReply::Watch(keys)))
}

fn exec(call: &mut LocalCall<'_, '_>) -> Result<RequestEffect, ErrorLine> {
    let queue = call.session.queue.take().ok_or("ERR EXEC without MULTI")?;
    let watched = std::mem::take(&mut call.session.watched);
    if queue.is_refused {
        return Err("EXECABORT Transaction discarded because of previous errors.".into());
    }
    if watched.is_incomplete && !bug!(call.backend, "failed-watch-ignored") {
        call.out.null_array();
        return Ok(RequestEffect::Replied);
    }
    let (txn, commands) = queue.into_txn(watched)?;
    if txn.op_count() == 0 {
        multi::complete(&commands, &[], call);
        return Ok(RequestEffect::Replied);
    }
    let keys: Vec<&[u8]> = txn.keys().map(|key| &key[..]).collect();
    check_keys(keys.into_iter(), call.backend, call.node.options)?;
    let has_guards = !txn.guards.is_empty();
    Ok(RequestEffect::Submit(txn, AwaitedReply::Exec { commands, has_guards }))
}

/// Writes the reply for the result of a transaction.
fn finish(result: TxnResult, awaited: AwaitedReply, call: &mut LocalCall<'_, '_>) -> Flow {
    match (result, awaited) {
        (Ok(TxnReply::Committed(results)), awaited) => match awaited {
            AwaitedReply::Command(form) => form.write(&results, call.out),
            AwaitedReply::Watch(keys) => {
                if bug!(call.backend, "watch-forgets-earlier-keys") {
                    call.session.watched = Default::default();
                }
                call.session.watched.add(keys, &results);
                call.out.ok();
            }
            AwaitedReply::Exec { commands, .. } => multi::complete(&commands, &results, call),
        },
        (Ok(TxnReply::Aborted), _) => call.out.null_array(),
        // After `TRYAGAIN`, a client would repeat the transaction without its `WATCH`.
        (
            Err(error @ BackendError::NotExecuted(_)),
            AwaitedReply::Exec { has_guards: true, .. },
        ) if !error.is_out_of_space() => {
            call.out.null_array();
        }
        (Err(error), awaited) => {
            call.session.watched.is_incomplete |= matches!(awaited, AwaitedReply::Watch(_));
            let is_unknown = error == BackendError::Unknown;
            call.out.error(&error.into());
            if is_unknown {
                return Flow::Close;
            }
        }
    }
    Flow::Continue
}
