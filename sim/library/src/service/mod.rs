//! A small key/value service on top of a library. It keeps its state in memory, and reports each
//! step to the checks.

mod clerk;
mod machine;
mod wire;

pub use clerk::KvClerks;
pub(crate) use machine::snapshot_for_checks;
pub use wire::{CLIENT, describe_client_message};

use crate::{LogId, encode};
use bytes::Bytes;
use history::Call;
use labrpc::{EntryPayload, Env, Index, Request, Term, lock};
use machine::KvMachine;
use sim_model::system::{PeerSetup, RaftPeer, ReadMode, ServiceEvent};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use wire::{ClerkRequest, ServerAnswer};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The service of one server.
pub struct KvService {
    env: Env,
    setup: PeerSetup,
    state: Mutex<ServiceMemory>,
}

#[derive(Default)]
struct ServiceMemory {
    machine: KvMachine,
    /// The latest request for each proposed write, and the term of the proposal.
    waiting: BTreeMap<(u64, u64), (Request, Term)>,
    /// The index and the size of the latest snapshot.
    snapshot: (Index, usize),
    bytes_since_snapshot: usize,
}

impl KvService {
    /// A service that has applied nothing.
    pub fn new(env: &Env, setup: &PeerSetup) -> Arc<KvService> {
        Arc::new(KvService { env: env.clone(), setup: setup.clone(), state: Mutex::default() })
    }

    /// The last entry that the state includes.
    pub fn applied(&self) -> Index {
        lock(&self.state).machine.applied
    }

    /// Applies a committed entry, and answers the clerk that waits for it.
    pub fn apply(&self, (index, term): LogId, payload: &EntryPayload) {
        let state = &mut *lock(&self.state);
        let (machine, term) = (&mut state.machine, Some(term));
        machine.applied = index;
        let command = match payload {
            EntryPayload::Noop => None,
            EntryPayload::Command(command) => Some(command),
            EntryPayload::Membership(members) => {
                let event =
                    ServiceEvent::Reconfigured { index, term, members, digest: machine.digest };
                return self.setup.observer.notify(event);
            }
        };
        let bytes = command.map_or(&[][..], |command| command);
        let digest = xxh3_64_with_seed(bytes, machine.digest);
        machine.digest = digest;
        state.bytes_since_snapshot += bytes.len();
        // Only the checks of a service that exposes its log ask what it has executed.
        let event = ServiceEvent::Applied { index, term, command, executed: false, digest };
        self.setup.observer.notify(event);
        if let Some(operation) = ClerkRequest::decode(bytes) {
            let answer = machine.write(&operation);
            if let Some((request, _)) = state.waiting.remove(&(operation.session, operation.number))
            {
                self.env.reply(&request, encode(&answer));
            }
        }
    }

    /// Whether the knobs ask for a snapshot now.
    pub fn is_snapshot_due(&self) -> bool {
        let (state, knobs) = (lock(&self.state), &self.setup.knobs);
        let (index, size) = state.snapshot;
        knobs.snapshot_every.is_some_and(|it| state.machine.applied.0 >= index.0 + u64::from(it))
            || knobs
                .snapshot_bytes
                .is_some_and(|it| state.bytes_since_snapshot > size.max(it as usize))
    }

    /// Encodes the state.
    pub fn snapshot(&self) -> Bytes {
        let state = &mut *lock(&self.state);
        let snapshot = state.machine.snapshot(self.setup.knobs.snapshot_ballast);
        (state.snapshot, state.bytes_since_snapshot) = ((state.machine.applied, snapshot.len()), 0);
        snapshot
    }

    /// Replaces the state with the snapshot that the library has for `index`.
    ///
    /// # Panics
    /// If no service has written these bytes.
    pub fn restore(&self, index: Index, snapshot: &[u8]) {
        let state = &mut *lock(&self.state);
        state.machine =
            KvMachine::restore(snapshot).expect("the library delivers a damaged snapshot");
        (state.snapshot, state.bytes_since_snapshot) = ((index, snapshot.len()), 0);
        self.setup.observer.notify(ServiceEvent::Restored { index, digest: state.machine.digest });
    }

    /// Answers a request of the kind [`CLIENT`], in a task of its own.
    pub fn serve(self: &Arc<Self>, peer: Arc<dyn RaftPeer>, request: Request) {
        let service = self.clone();
        self.env.spawn(async move { service.answer(&*peer, request).await });
    }

    async fn answer(&self, peer: &dyn RaftPeer, request: Request) {
        let Some(ClerkRequest { session, number, call, .. }) = ClerkRequest::decode(&request.body)
        else {
            return;
        };
        let is_read = matches!(call, Call::Get { .. } | Call::Scan { .. });
        if is_read && self.setup.knobs.reads != ReadMode::Log {
            let read = |_| ServerAnswer(lock(&self.state).machine.execute(&call));
            return self.env.reply(&request, encode(&peer.read().await.map(read)));
        }
        let ((term, leads), id) = (peer.state(), (session, number));
        let earlier = lock(&self.state).waiting.insert(id, (request.clone(), term));
        // A retry waits for the entry that is already in the log.
        let is_proposed = earlier.is_some_and(|(_, then)| then == term);
        if !leads || (!is_proposed && peer.start(request.body.clone()).await.is_none()) {
            lock(&self.state).waiting.remove(&id);
            self.env.reply(&request, encode(&None::<ServerAnswer>));
        }
    }
}
