//! A network that loses, refuses or holds requests. It never changes or duplicates one.

use crate::Texts;
use openraft::error::{
    Infallible, InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{AnyError, EmptyNode, Raft, RaftNetwork, RaftNetworkFactory};
use std::collections::{BTreeMap, VecDeque};
use std::future::pending;
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;

type CallResult<T, E = Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;

/// What a rule sees of a request.
pub enum Carried {
    /// `last` is the index of the last entry, or `None` in a heartbeat.
    Entries {
        last: Option<u64>,
    },
    Chunk {
        offset: u64,
    },
    Ballot,
}

pub enum Treatment {
    Deliver,
    /// The caller waits for its timeout.
    Lose,
    /// The caller gets `Unreachable` at once, and backs off for the default of 500 ms.
    Refuse,
    /// The request arrives when the test releases it, even if the caller has given up.
    Hold,
}

pub struct Switchboard {
    /// Gets the sender, the receiver and the request. Replies always arrive.
    pub rule: Box<dyn FnMut(u64, u64, Carried) -> Treatment + Send>,
    pub running: BTreeMap<u64, Raft<Texts>>,
    pub held: VecDeque<oneshot::Sender<()>>,
}

#[derive(Clone)]
pub struct Dialer {
    pub board: Arc<Mutex<Switchboard>>,
    pub from: u64,
}

impl RaftNetworkFactory<Texts> for Dialer {
    type Network = Dialed;

    async fn new_client(&mut self, to: u64, _: &EmptyNode) -> Dialed {
        Dialed { dialer: self.clone(), to }
    }
}

pub struct Dialed {
    dialer: Dialer,
    to: u64,
}

impl Dialed {
    async fn call<T, E, F>(
        &self,
        carried: Carried,
        serve: impl FnOnce(Raft<Texts>) -> F + Send + 'static,
    ) -> CallResult<T, E>
    where
        T: Send + 'static,
        E: std::error::Error + Send + 'static,
        F: Future<Output = Result<T, RaftError<u64, E>>> + Send,
    {
        let (Dialer { board, from }, to) = (self.dialer.clone(), self.to);
        let is_up =
            move |board: &Mutex<Switchboard>, id| board.lock().unwrap().running.contains_key(&id);
        if !is_up(&board, from) {
            return pending().await;
        }
        let (release, released) = oneshot::channel();
        let treatment = (board.lock().unwrap().rule)(from, to, carried);
        match treatment {
            Treatment::Deliver => release.send(()).unwrap(),
            Treatment::Lose => return pending().await,
            Treatment::Refuse => return Err(Unreachable::new(&AnyError::error("refused")).into()),
            Treatment::Hold => board.lock().unwrap().held.push_back(release),
        }
        // In a task of its own, the request outlives the caller's timeout.
        let served = tokio::spawn(async move {
            released.await.ok()?;
            let receiver = board.lock().unwrap().running.get(&to)?.clone();
            let reply = serve(receiver).await;
            is_up(&board, to).then_some(reply)
        });
        match served.await.unwrap() {
            Some(Err(RaftError::Fatal(_))) | None => pending().await,
            Some(reply) => Ok(reply.map_err(|error| RemoteError::new(to, error))?),
        }
    }
}

impl RaftNetwork<Texts> for Dialed {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Texts>,
        _: RPCOption,
    ) -> CallResult<AppendEntriesResponse<u64>> {
        let last = request.entries.last().map(|entry| entry.log_id.index);
        self.call(Carried::Entries { last }, async |raft| raft.append_entries(request).await).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Texts>,
        _: RPCOption,
    ) -> CallResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        let chunk = Carried::Chunk { offset: request.offset };
        self.call(chunk, async |raft| raft.install_snapshot(request).await).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> CallResult<VoteResponse<u64>> {
        self.call(Carried::Ballot, async |raft| raft.vote(request).await).await
    }
}
