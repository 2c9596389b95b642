//! Records the operations of clients of real servers as a history, and checks whether the history
//! is linearizable.

use labrpc::lock;
use shardlab::kvraft;
use shardlab::rsm::Failure;
use sim::history::{Call, Expect, History, Reply, describe};
use sim::lin::{self, Verdict};
use std::future::Future;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

pub use history::OperationError;

/// Executes operations on a key/value store.
pub trait KvBackend: Send {
    fn call(&mut self, call: &Call) -> impl Future<Output = Result<Reply, OperationError>> + Send;
}

/// A recorder with the clock of this machine. All clones record the same history.
#[derive(Clone)]
pub struct Recorder {
    shared: Arc<Mutex<history::Recorder>>,
    processes: Arc<AtomicU32>,
    start: Instant,
}

impl Recorder {
    pub fn start() -> Recorder {
        Recorder { shared: Arc::default(), processes: Arc::default(), start: Instant::now() }
    }

    /// Returns an unused process id.
    fn new_process(&self) -> u32 {
        self.processes.fetch_add(1, Ordering::Relaxed)
    }

    fn record(&self, event: impl FnOnce(&mut history::Recorder, history::At)) {
        let mut recorder = lock(&self.shared);
        let at = recorder.next_at(self.elapsed().as_nanos() as u64);
        event(&mut recorder, at);
    }

    /// Adds a fault to the history. The checker ignores faults, but they help readers.
    pub fn annotate(&self, what: &str, detail: &str) {
        self.record(|it, at| it.annotate(what.into(), detail.into(), at));
    }

    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Returns the history so far. Operations in flight have an unknown outcome.
    pub fn history(&self) -> History {
        lock(&self.shared).history.clone()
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
        self.recorder.record(|it, at| it.invoke(self.process, call.clone(), at));
        let result = self.backend.call(&call).await;
        self.recorder.record(|it, at| _ = it.complete(self.process, result.clone(), at));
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
    match sim::check_store(history, lin::Limits::default()) {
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
        kvraft::KvReply::NotServed => unreachable!("the clerk tries other groups"),
        kvraft::KvReply::TooLarge(_) | kvraft::KvReply::TokenReused => {
            Err(OperationError::NotExecuted)
        }
    }
}

pub fn operation_error(failure: Failure) -> OperationError {
    if failure.may_have_executed() { OperationError::Unknown } else { OperationError::NotExecuted }
}
