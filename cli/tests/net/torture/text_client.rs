//! Minimal clients for the protocols of Redis and memcached. They send transactions as commands,
//! and report only what the replies reveal. Keys and values must be text without line breaks.

use super::extended;
use crate::recorder::{KvBackend, OperationError};
use bytes::Bytes;
use kvapi::{OpKind, OpResult, OpStatus, Precondition, Ttl, TxnOp, TxnReply};
use sim::history::{Call, Reply, ReportedKey};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

#[derive(Clone, Copy)]
pub enum TextProtocol {
    Redis { password: &'static str },
    Memcached,
}

/// Sends commands to one node until a command fails, and then to the next one.
pub struct TextClient {
    protocol: TextProtocol,
    /// The `host:port` of each node, beginning with the current one.
    nodes: Vec<String>,
    timeout: Duration,
    connection: Option<LineStream>,
}

impl TextClient {
    pub fn new(protocol: TextProtocol, nodes: Vec<String>, timeout: Duration) -> TextClient {
        TextClient { protocol, nodes, timeout, connection: None }
    }

    async fn connect(&self) -> Option<LineStream> {
        let mut stream = LineStream(BufReader::new(TcpStream::connect(&self.nodes[0]).await.ok()?));
        if let TextProtocol::Redis { password } = self.protocol {
            stream.send(&resp(&["AUTH", password])).await.ok()?;
            // A node that demands no password answers with an error, as Redis does.
            let reply = stream.line().await.ok()?;
            assert!(reply == "+OK" || reply.contains("without any password"), "{reply}");
        }
        Some(stream)
    }

    /// Sends `FLUSHALL`, and returns whether it has succeeded.
    pub async fn flush(&mut self) -> bool {
        self.nodes.rotate_left(1);
        let Some(mut stream) = self.connect().await else { return false };
        stream.send(&resp(&["FLUSHALL"])).await.is_ok()
            && stream.line().await.is_ok_and(|it| it == "+OK")
    }

    async fn execute(&mut self, ops: &[TxnOp]) -> Result<Vec<OpResult>, OperationError> {
        let stream = match self.connection.take() {
            None => timeout(self.timeout, self.connect()).await.ok().flatten(),
            open => open,
        };
        let mut stream = stream.ok_or(OperationError::NotExecuted)?;
        let exchange = async {
            match (self.protocol, ops) {
                (TextProtocol::Redis { .. }, ops) => stream.redis(ops).await,
                (TextProtocol::Memcached, [op]) => Ok(vec![stream.memcached(op).await?]),
                (TextProtocol::Memcached, _) => unreachable!("memcached has no transactions"),
            }
        };
        let results = timeout(self.timeout, exchange).await.or(Err(OperationError::Unknown))??;
        self.connection = Some(stream);
        Ok(results)
    }
}

impl KvBackend for TextClient {
    async fn call(&mut self, call: &Call) -> Result<Reply, OperationError> {
        let Call::Txn(txn) = call else { unreachable!("these clients get only transactions") };
        let results = self.execute(&txn.ops).await.inspect_err(|_| self.nodes.rotate_left(1))?;
        Ok(Reply::Txn(TxnReply::Committed(results)))
    }
}

/// If the connection breaks, the node may have received the command: its outcome is unknown.
struct LineStream(BufReader<TcpStream>);

impl LineStream {
    async fn send(&mut self, text: &str) -> Result<(), OperationError> {
        self.0.get_mut().write_all(text.as_bytes()).await.or(Err(OperationError::Unknown))
    }

    /// Reads a line, unless it says that the command was not executed or has an unknown outcome.
    async fn line(&mut self) -> Result<String, OperationError> {
        let mut line = String::new();
        self.0.read_line(&mut line).await.or(Err(OperationError::Unknown))?;
        match line.strip_suffix("\r\n") {
            Some(line) if line.contains("not executed") => Err(OperationError::NotExecuted),
            Some(line) if !line.contains("outcome unknown") => Ok(line.into()),
            _ => Err(OperationError::Unknown),
        }
    }

    /// Sends one command, or several between `MULTI` and `EXEC`. Reads up to their replies.
    async fn send_together(&mut self, commands: &[String]) -> Result<(), OperationError> {
        if let [only] = commands {
            return self.send(only).await;
        }
        self.send(&[resp(&["MULTI"]), commands.concat(), resp(&["EXEC"])].concat()).await?;
        assert_eq!(self.line().await?, "+OK");
        for _ in commands {
            assert_eq!(self.line().await?, "+QUEUED");
        }
        assert_eq!(self.line().await?, format!("*{}", commands.len()));
        Ok(())
    }

    async fn redis(&mut self, ops: &[TxnOp]) -> Result<Vec<OpResult>, OperationError> {
        if let Some(command) = extended::command(ops) {
            // The reply to `MSETNX` does not say which key exists.
            self.send_together(&[resp(&["EXISTS", text(&ops[0].key)]), command]).await?;
            let (existed, mut reply) = (self.line().await? == ":1", self.line().await?);
            if reply.starts_with('$') && reply != "$-1" {
                reply = self.line().await?;
            }
            return Ok(extended::results(ops, existed, &reply));
        }
        self.send_together(&Vec::from_iter(ops.iter().map(redis_command))).await?;
        let mut results = Vec::new();
        for op in ops {
            let line = self.line().await?;
            let number = line.strip_prefix(':').and_then(|number| number.parse::<i64>().ok());
            results.push(match (&op.kind, &*line, number) {
                (OpKind::Read, "$-1", _) | (OpKind::Delete, ":0", _) => done(ReportedKey::Absent),
                (OpKind::Read, _, _) if line.starts_with('$') => {
                    found(ReportedKey::PRESENT, self.line().await?)
                }
                (OpKind::Delete, ":1", _) => done(ReportedKey::PRESENT),
                (OpKind::Set { .. }, "+OK", _) => done(ReportedKey::Nothing),
                (OpKind::Set { .. }, "$-1", _) => ended(OpStatus::ConditionFailed),
                (OpKind::Incr(_), _, Some(count)) => ended(OpStatus::Counted(count.into())),
                (OpKind::Append(end), _, Some(len)) => match len - end.len() as i64 {
                    // The key was absent or empty.
                    0 => done(ReportedKey::Nothing),
                    len => done(ReportedKey::Present { len: Some(len as u64), flags: None }),
                },
                _ => panic!("Redis answered {op:?} with `{line}`"),
            });
        }
        Ok(results)
    }

    async fn memcached(&mut self, op: &TxnOp) -> Result<OpResult, OperationError> {
        self.send(&memcached_command(op)).await?;
        let line = self.line().await?;
        Ok(match (&op.kind, &line.split(' ').collect::<Vec<_>>()[..]) {
            (OpKind::Read, ["END"]) | (OpKind::Delete, ["NOT_FOUND"]) => done(ReportedKey::Absent),
            (OpKind::Read, ["VALUE", _, flags, len]) => {
                let (len, flags) = (Some(len.parse().unwrap()), Some(flags.parse().unwrap()));
                let value = self.line().await?;
                assert_eq!(self.line().await?, "END");
                found(ReportedKey::Present { len, flags }, value)
            }
            (OpKind::Delete, ["DELETED"]) => done(ReportedKey::PRESENT),
            (_, ["STORED"]) => done(ReportedKey::Nothing),
            (_, ["NOT_STORED" | "NOT_FOUND"]) => ended(OpStatus::ConditionFailed),
            (OpKind::IncrUnsigned(_), [count]) => ended(OpStatus::Counted(count.parse().unwrap())),
            _ => panic!("memcached answered {op:?} with `{line}`"),
        })
    }
}

pub fn ended(status: OpStatus) -> OpResult {
    OpResult { status, before: ReportedKey::Nothing.before(), value: None }
}

pub fn done(key: ReportedKey) -> OpResult {
    OpResult { status: OpStatus::Done, before: key.before(), value: None }
}

pub fn found(key: ReportedKey, value: String) -> OpResult {
    OpResult { value: Some(value.into()), ..done(key) }
}

pub fn text(bytes: &Bytes) -> &str {
    str::from_utf8(bytes).expect("the load has only text")
}

/// A command in the encoding of Redis.
pub fn resp(words: &[&str]) -> String {
    let strings = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.len(), strings.collect::<String>())
}

fn redis_command(op: &TxnOp) -> String {
    let key = text(&op.key);
    match &op.kind {
        OpKind::Read => resp(&["GET", key]),
        OpKind::Delete => resp(&["DEL", key]),
        OpKind::Incr(1) => resp(&["INCR", key]),
        OpKind::Append(end) => resp(&["APPEND", key, text(end)]),
        OpKind::Set { value, flags: 0, ttl } => {
            let millis =
                if let Ttl::Millis(millis) = ttl { Some(millis.to_string()) } else { None };
            let mut words = vec!["SET", key, text(value)];
            words.extend(millis.iter().flat_map(|millis| ["PX", millis]));
            words.extend((op.condition == Precondition::Absent).then_some("NX"));
            resp(&words)
        }
        _ => unreachable!("the load of Redis has no {op:?}"),
    }
}

fn memcached_command(op: &TxnOp) -> String {
    let key = text(&op.key);
    let store = |verb: &str, flags: u32, value: &Bytes| {
        format!("{verb} {key} {flags} 0 {}\r\n{}\r\n", value.len(), text(value))
    };
    match (&op.kind, op.condition) {
        (OpKind::Read, _) => format!("get {key}\r\n"),
        (OpKind::Delete, _) => format!("delete {key}\r\n"),
        (OpKind::IncrUnsigned(by), Precondition::Present) => format!("incr {key} {by}\r\n"),
        (OpKind::Append(end), Precondition::Present) => store("append", 0, end),
        (OpKind::Set { value, flags, ttl: Ttl::Never }, condition) => {
            store(if condition == Precondition::Absent { "add" } else { "set" }, *flags, value)
        }
        _ => unreachable!("the load of memcached has no {op:?}"),
    }
}
