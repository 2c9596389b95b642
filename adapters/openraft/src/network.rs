//! Both ends of openraft's calls, on the simulated network.

use crate::settings::GUARD;
use crate::types::{Types, position, term};
use crate::wire::{APPEND, ChunkResult, SNAPSHOT, VOTE};
use bytes::Bytes;
use labrpc::{Env, Event, Kind, NodeId, Time};
use openraft::error::{
    Infallible, InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, LogIdOptionExt, Raft, RaftNetwork, RaftNetworkFactory};
use openraft_shared::Replied;
use openraft_shared::settings::{BACKOFF, PARTIAL};
use serde::de::DeserializeOwned;
use sim_library::encode;
use std::time::Duration;

type Called<T, E = Infallible> = Result<T, RPCError<u32, EmptyNode, RaftError<u32, E>>>;

pub struct LinkFactory(pub Env);

impl RaftNetworkFactory<Types> for LinkFactory {
    type Network = LinkTo;

    async fn new_client(&mut self, target: u32, _: &EmptyNode) -> LinkTo {
        LinkTo { env: self.0.clone(), to: NodeId(target) }
    }
}

pub struct LinkTo {
    env: Env,
    to: NodeId,
}

impl LinkTo {
    async fn call<T: DeserializeOwned>(
        &self,
        kind: Kind,
        body: Bytes,
        option: RPCOption,
    ) -> Result<T, Unreachable> {
        // Without a deadline, the library ends the call with its own timeout.
        let gives_up = BACKOFF.get(&self.env) > 0;
        let deadline = if gives_up { self.env.now() + option.soft_ttl() } else { Time::NEVER };
        let reply = self.env.call(self.to, kind, body, deadline).await;
        let reply = reply.map_err(|error| Unreachable::new(&error))?;
        Ok(labgob::decode::<Replied<T>>(&reply).expect("a server wrote the reply").0)
    }
}

impl RaftNetwork<Types> for LinkTo {
    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Called<AppendEntriesResponse<u32>> {
        // The library continues to replicate after its leadership, from a log that has changed.
        let is_foreign =
            request.entries.iter().any(|it| it.log_id.leader_id > request.vote.leader_id);
        let next = request.prev_log_id.next_index();
        let has_gap = request.entries.first().is_some_and(|it| it.log_id.index != next);
        if (is_foreign || has_gap) && GUARD.get(&self.env) == 1 {
            return std::future::pending().await;
        }
        let limit = PARTIAL.get(&self.env) as usize;
        let last_sent = (1..request.entries.len()).contains(&limit).then(|| {
            request.entries.truncate(limit);
            request.entries[limit - 1].log_id
        });
        Ok(match self.call(APPEND, encode(&request), option).await? {
            AppendEntriesResponse::Success if last_sent.is_some() => {
                AppendEntriesResponse::PartialSuccess(last_sent)
            }
            reply => reply,
        })
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Called<InstallSnapshotResponse<u32>, InstallSnapshotError> {
        if request.offset == 0 {
            let (index, _) = position(request.meta.last_log_id);
            self.env.emit(&Event::SnapshotSent { to: self.to, index });
        }
        let result: ChunkResult = self.call(SNAPSHOT, encode(&request), option).await?;
        Ok(result.map_err(|error| RemoteError::new(self.to.0, error))?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u32>,
        option: RPCOption,
    ) -> Called<VoteResponse<u32>> {
        Ok(self.call(VOTE, encode(&request), option).await?)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(Duration::from_millis(BACKOFF.get(&self.env))))
    }
}

/// The reply to another server. `None`: the library has stopped.
pub async fn answer(raft: Raft<Types>, kind: Kind, body: Bytes) -> Option<Bytes> {
    if kind == APPEND {
        let it: AppendEntriesRequest<Types> = labgob::decode(&body).expect("a server wrote it");
        let last = position(it.entries.last().map(|entry| entry.log_id).or(it.prev_log_id)).0;
        let term = term(it.vote.leader_id);
        Some(encode(&(raft.append_entries(it).await.ok()?, term, Some(last))))
    } else if kind == VOTE {
        let it: VoteRequest<u32> = labgob::decode(&body).expect("a server wrote it");
        let term = term(it.vote.leader_id);
        Some(encode(&(raft.vote(it).await.ok()?, term, None::<()>)))
    } else {
        let it: InstallSnapshotRequest<Types> = labgob::decode(&body).expect("a server wrote it");
        let (term, last) =
            (term(it.vote.leader_id), it.done.then(|| position(it.meta.last_log_id).0));
        Some(encode(&(Box::pin(raft.install_snapshot(it)).await, term, last)))
    }
}
