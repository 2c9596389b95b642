//! Records the operations of clients of real servers as a history, and checks whether the history
//! is linearizable.

use shardlab::kvraft;
use shardlab::rsm::Failure;
use sim::history::{At, Call, Expect, History, OpId, Outcome, Reply, describe};
use sim::lin::{self, Verdict};
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The outcome of an operation without a reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OperationError {
    /// The operation was not executed and never will be.
    NotExecuted,
    /// The operation may have been executed, or may be executed later.
    Unknown,
}

/// Executes operations on a key/value store.
pub trait KvBackend: Send {
    fn call(&mut self, call: &Call) -> impl Future<Output = Result<Reply, OperationError>> + Send;
}

/// Records a history. All clones record the same history.
#[derive(Clone)]
pub struct Recorder(Arc<Mutex<Inner>>);

struct Inner {
    history: History,
    start: Instant,
    events: u64,
    processes: u32,
}

impl Inner {
    /// Returns the next number and the time, for a new event. The caller holds the lock, so the
    /// numbers follow the real-time order.
    fn now(&mut self) -> At {
        self.events += 1;
        At { nth: self.events - 1, nanos: self.start.elapsed().as_nanos() as u64 }
    }
}

impl Recorder {
    pub fn start() -> Recorder {
        let inner =
            Inner { history: History::new(), start: Instant::now(), events: 0, processes: 0 };
        Recorder(Arc::new(Mutex::new(inner)))
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }

    /// Returns an unused process id.
    fn new_process(&self) -> u32 {
        let mut inner = self.lock();
        inner.processes += 1;
        inner.processes - 1
    }

    fn invoke(&self, process: u32, call: Call) -> OpId {
        let mut inner = self.lock();
        let at = inner.now();
        inner.history.invoke(process, call, at)
    }

    fn complete(&self, op: OpId, result: &Result<Reply, OperationError>) {
        let mut inner = self.lock();
        let at = inner.now();
        let outcome = match result {
            Ok(reply) => Outcome::Ok { reply: reply.clone(), at },
            Err(OperationError::NotExecuted) => Outcome::Fail { at },
            Err(OperationError::Unknown) => Outcome::Unknown,
        };
        inner.history.ret(op, outcome);
    }

    /// Adds a fault to the history. The checker ignores faults, but they help readers.
    pub fn annotate(&self, what: &str, detail: &str) {
        let mut inner = self.lock();
        let at = inner.now();
        inner.history.annotate(at, what, detail);
    }

    pub fn elapsed(&self) -> Duration {
        self.lock().start.elapsed()
    }

    /// Returns the history so far. Operations in flight have an unknown outcome.
    pub fn history(&self) -> History {
        self.lock().history.clone()
    }
}

/// A client that records its operations.
pub struct RecordingClient<B> {
    backend: B,
    recorder: Recorder,
    process: u32,
}

impl<B: KvBackend> RecordingClient<B> {
    pub fn new(backend: B, recorder: &Recorder) -> RecordingClient<B> {
        RecordingClient { backend, process: recorder.new_process(), recorder: recorder.clone() }
    }

    pub async fn call(&mut self, call: Call) -> Result<Reply, OperationError> {
        let op = self.recorder.invoke(self.process, call.clone());
        let result = self.backend.call(&call).await;
        self.recorder.complete(op, &result);
        if result == Err(OperationError::Unknown) {
            // The operation can still take effect, and a process has only one operation at any
            // moment.
            self.process = self.recorder.new_process();
        }
        result
    }

    pub fn into_backend(self) -> B {
        self.backend
    }
}

/// Describes why a history is not linearizable, or why the check has no verdict. Returns `None` if
/// the history is linearizable.
pub fn find_violation(history: &History) -> Option<String> {
    match lin::check(history, &lin::Kv, lin::Limits::default()) {
        Verdict::Ok => None,
        unknown @ Verdict::Unknown(_) => Some(unknown.to_string()),
        violated => {
            let Verdict::Violated(window) = &violated else {
                unreachable!("the other verdicts are above")
            };
            let lines = window
                .conflict
                .iter()
                .map(|op| format!("\n  {}", describe(&history.operations[op.0])));
            Some(format!("{violated}; conflicting operations:{}", lines.collect::<String>()))
        }
    }
}

/// Converts a call to a command of kvraft. Returns `None` for a read.
pub fn command(call: &Call) -> Option<kvraft::KvCommand> {
    Some(match call.clone() {
        Call::Put { key, value } => kvraft::KvCommand::Put { key, value },
        Call::Append { key, value } => kvraft::KvCommand::Append { key, value },
        Call::Delete { key } => kvraft::KvCommand::Delete { key },
        Call::Cas { key, expect, value } => {
            kvraft::KvCommand::Cas { key, expect: expected(expect), value }
        }
        Call::Txn(txn) => kvraft::KvCommand::Batch(vec![txn]),
        Call::Get { .. } | Call::Scan { .. } => return None,
    })
}

pub fn expected(expect: Expect) -> kvraft::Expect {
    match expect {
        Expect::Value(value) => kvraft::Expect::Value(value),
        Expect::Version(version) => kvraft::Expect::Version(version),
        Expect::Present => kvraft::Expect::Present,
    }
}

/// Converts the result that kvraft reports for a write.
pub fn reply(reply: kvraft::KvReply) -> Result<Reply, OperationError> {
    match reply {
        kvraft::KvReply::Written { version } => Ok(Reply::Written { version }),
        kvraft::KvReply::Deleted { existed } => Ok(Reply::Deleted { existed }),
        kvraft::KvReply::CasFailed { value, version } => Ok(Reply::CasFailed { value, version }),
        kvraft::KvReply::Batch(mut replies) => {
            replies.pop().map(Reply::Txn).ok_or(OperationError::Unknown)
        }
        kvraft::KvReply::Ticked => unreachable!("clients send no ticks"),
        kvraft::KvReply::TooLarge(_) | kvraft::KvReply::TokenReused => {
            Err(OperationError::NotExecuted)
        }
    }
}

pub fn operation_error(failure: Failure) -> OperationError {
    if failure.may_have_executed() { OperationError::Unknown } else { OperationError::NotExecuted }
}
