//! A network that delivers a request at once, unless a test makes it lose the request.

use crate::Words;
use crate::store::WordStore;
use openraft_0_10::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft_0_10::network::RPCOption;
use openraft_0_10::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft_0_10::type_config::alias::{SnapshotOf, VoteOf};
use openraft_0_10::{AnyError, EmptyNode, Raft, RaftNetworkFactory, RaftNetworkV2};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

#[derive(Default)]
pub(crate) struct WordLinks {
    /// These nodes reach only each other.
    pub(crate) cut_off: &'static [u64],
    /// Gets the receiver of an append.
    pub(crate) loses_append: Option<Box<dyn Fn(u64) -> bool + Send>>,
    pub(crate) running: BTreeMap<u64, Raft<Words, WordStore>>,
}

#[derive(Clone)]
pub(crate) struct WordDialer {
    pub(crate) board: Arc<Mutex<WordLinks>>,
    pub(crate) from: u64,
}

impl RaftNetworkFactory<Words> for WordDialer {
    type Network = WordLine;

    async fn new_client(&mut self, to: u64, _: &EmptyNode) -> WordLine {
        WordLine { dialer: self.clone(), to }
    }
}

pub(crate) struct WordLine {
    dialer: WordDialer,
    to: u64,
}

fn no_reply() -> Unreachable<Words> {
    Unreachable::new(&AnyError::error("no reply"))
}

impl WordLine {
    fn receiver(&self) -> Result<Raft<Words, WordStore>, Unreachable<Words>> {
        let (board, from) = (self.dialer.board.lock().unwrap(), self.dialer.from);
        let is_open = board.running.contains_key(&from)
            && board.cut_off.contains(&from) == board.cut_off.contains(&self.to);
        board.running.get(&self.to).filter(|_| is_open).cloned().ok_or_else(no_reply)
    }
}

impl RaftNetworkV2<Words> for WordLine {
    type SnapshotData = String;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Words>,
        _: RPCOption,
    ) -> Result<AppendResult<Words>, RPCError<Words>> {
        if self.dialer.board.lock().unwrap().loses_append.as_ref().is_some_and(|it| it(self.to)) {
            return Err(no_reply().into());
        }
        Ok(self.receiver()?.append_entries(request).await.map_err(|_| no_reply())?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Words>,
        _: RPCOption,
    ) -> Result<VoteResponse<Words>, RPCError<Words>> {
        Ok(self.receiver()?.vote(request).await.map_err(|_| no_reply())?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Words>,
        snapshot: SnapshotOf<Words, String>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Words>, StreamingError<Words>> {
        Ok(self.receiver()?.install_full_snapshot(vote, snapshot).await.map_err(|_| no_reply())?)
    }
}
