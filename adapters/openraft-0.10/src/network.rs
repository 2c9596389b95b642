//! Both ends of openraft's calls, on the simulated network.

use crate::machine::StreamedMachine;
use crate::settings::HINTS;
use crate::types::{TenTypes, position, term};
use crate::wire::{APPEND, AppendVerdict, PRE_VOTE, SNAPSHOT, TRANSFER, VOTE, WholeSnapshot};
use bytes::Bytes;
use futures::future::{Either, select};
use labrpc::{Event, Kind, NodeId};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EmptyNode, Raft, RaftNetworkFactory, RaftNetworkV2, Snapshot};
use openraft_shared::settings::{BACKOFF, PARTIAL};
use openraft_shared::{Replied, ServerParts};
use serde::de::DeserializeOwned;
use sim_library::{encode, seeded_select};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

type RpcOutcome<T> = Result<T, RPCError<TenTypes>>;

pub(crate) struct CallerFactory(pub(crate) Arc<ServerParts>);

impl RaftNetworkFactory<TenTypes> for CallerFactory {
    type Network = PeerCaller;

    async fn new_client(&mut self, target: u32, _: &EmptyNode) -> PeerCaller {
        PeerCaller { parts: self.0.clone(), to: NodeId(target) }
    }
}

pub(crate) struct PeerCaller {
    parts: Arc<ServerParts>,
    to: NodeId,
}

fn decoded<T: DeserializeOwned>(body: &[u8]) -> T {
    labgob::decode(body).expect("a server wrote it")
}

impl PeerCaller {
    /// The library waits for most calls without a limit, so each one needs a deadline.
    async fn call<T: DeserializeOwned>(
        &self,
        kind: Kind,
        body: Bytes,
        option: RPCOption,
    ) -> RpcOutcome<T> {
        let env = &self.parts.env;
        match env.call(self.to, kind, body, env.now() + option.soft_ttl()).await {
            Ok(reply) => Ok(decoded::<Replied<T>>(&reply).0),
            Err(error) if BACKOFF.get(env) > 0 => Err(Unreachable::new(&error).into()),
            Err(error) => Err(NetworkError::new(&error).into()),
        }
    }
}

impl RaftNetworkV2<TenTypes> for PeerCaller {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<TenTypes>,
        option: RPCOption,
    ) -> RpcOutcome<AppendResult<TenTypes>> {
        if let limit @ 1.. = PARTIAL.get(&self.parts.env) {
            request.entries.truncate(limit as usize);
        }
        Ok(match self.call(APPEND, encode(&request), option).await? {
            AppendVerdict::Matches(last) => Ok(last),
            AppendVerdict::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
            AppendVerdict::Conflict(log_id, hint) => {
                let hint = hint.filter(|_| HINTS.get(&self.parts.env) == 1).map(ConflictHint::new);
                Err(AppendError::Conflict { log_id, hint })
            }
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TenTypes>,
        option: RPCOption,
    ) -> RpcOutcome<VoteResponse<TenTypes>> {
        self.call(VOTE, encode(&request), option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TenTypes>,
        option: RPCOption,
    ) -> RpcOutcome<VoteResponse<TenTypes>> {
        self.call(PRE_VOTE, encode(&request), option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TenTypes>,
        Snapshot { meta, snapshot }: SnapshotOf<TenTypes, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TenTypes>, StreamingError<TenTypes>> {
        let sending = async {
            let (index, _) = position(meta.last_log_id);
            self.parts.env.emit(&Event::SnapshotSent { to: self.to, index });
            self.call(SNAPSHOT, encode(&(vote, meta, snapshot)), option).await
        };
        match select(pin!(cancel), pin!(sending)).await {
            Either::Left((closed, _)) => Err(closed.into()),
            Either::Right((vote, _)) => Ok(SnapshotResponse::new(vote?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TenTypes>,
        option: RPCOption,
    ) -> RpcOutcome<TransferLeaderResponse<TenTypes>> {
        // All voters get the request, so that they end their leases.
        let leads = self.parts.state() == (term(request.from_leader().leader_id), true);
        if leads && *request.to_node_id() == self.to.0 {
            self.parts.env.emit(&Event::Transfer { to: self.to });
        }
        self.call(TRANSFER, encode(&request), option).await
    }

    fn backoff(&self) -> Option<Backoff> {
        let pause = Duration::from_millis(BACKOFF.get(&self.parts.env));
        Some(Backoff::new(std::iter::repeat(pause)))
    }
}

/// The reply to another server. `None`: the library has stopped.
pub(crate) async fn answer(
    parts: Arc<ServerParts>,
    raft: Raft<TenTypes, StreamedMachine>,
    kind: Kind,
    body: Bytes,
) -> Option<Bytes> {
    if kind == APPEND {
        let it: AppendEntriesRequest<TenTypes> = decoded(&body);
        let term = term(it.vote.leader_id);
        let verdict = match raft.append_entries(it).await.ok()? {
            Ok(last) => AppendVerdict::Matches(last),
            Err(AppendError::HigherVote(vote)) => AppendVerdict::HigherVote(vote),
            Err(AppendError::Conflict { log_id, hint }) => {
                AppendVerdict::Conflict(log_id, hint.map(|it| it.log_ids))
            }
        };
        Some(encode(&(verdict, term, None::<()>)))
    } else if kind == SNAPSHOT {
        let (vote, meta, snapshot): WholeSnapshot = decoded(&body);
        let (last, _) = position(meta.last_log_id);
        let reply = raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await.ok()?;
        Some(encode(&(reply.vote, term(vote.leader_id), Some(last))))
    } else if kind == TRANSFER {
        let it: TransferLeaderRequest<TenTypes> = decoded(&body);
        let (term, seed) = (term(it.from_leader().leader_id), parts.env.now().nanos());
        let reply = Box::pin(seeded_select(seed, raft.handle_transfer_leader(it))).await;
        Some(encode(&(reply.ok()?, term, None::<()>)))
    } else {
        let it: VoteRequest<TenTypes> = decoded(&body);
        let asked = term(it.vote.leader_id);
        let reply = if kind == VOTE { raft.vote(it).await } else { raft.pre_vote(it).await };
        Some(encode(&(reply.ok()?, asked, None::<()>)))
    }
}
