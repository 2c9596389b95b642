//! What the host knows about one server. The other files add their methods.

use bytes::Bytes;
use futures::channel::oneshot;
use labrpc::{Request, Role};
use sim::prelude::{Env, Index, NodeId, PeerSetup, Term};
use sim_library::{KvService, LogId, LogRecord, LogStore};
use sim_wasm::GuestInput;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

pub(crate) struct GoServer {
    pub(crate) env: Env,
    pub(crate) setup: PeerSetup,
    pub(crate) store: LogStore,
    pub(crate) service: Arc<KvService>,
    pub(crate) input: GuestInput,
    pub(crate) notes: Mutex<GoServerNotes>,
}

#[derive(Default)]
pub(crate) struct GoServerNotes {
    pub(crate) role: Option<(Role, Term)>,
    /// The term of the last applied entry.
    pub(crate) applied_term: Term,
    /// The match indexes that the library has for its voters.
    pub(crate) matched: BTreeMap<NodeId, Index>,
    /// What the replies of each server have acknowledged, also those of a learner.
    pub(crate) acked: BTreeMap<NodeId, (Term, Index)>,
    /// The records of the guest's current write.
    pub(crate) batch: Vec<LogRecord>,
    /// Requests of other servers that the guest has not answered.
    pub(crate) requests: BTreeMap<u64, Request>,
    /// Open calls of the guest. A call with a command ends when the log has that command.
    pub(crate) calls: BTreeMap<u64, (Bytes, oneshot::Sender<Option<LogId>>)>,
}

impl GoServerNotes {
    pub(crate) fn finish(&mut self, id: u64, result: Option<LogId>) {
        if let Some((_, caller)) = self.calls.remove(&id) {
            _ = caller.send(result);
        }
    }
}
