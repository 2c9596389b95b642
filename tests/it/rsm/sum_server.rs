//! One server of [`Sum`] in a cluster of two. The test plays the other server and all clients.

use super::sum::{Sum, SumRequest, SumResponse};
use super::{idle_node, ms};
use labrpc::sim::SimHandle;
use labrpc::{Env, Index, NodeId, Term};
use shardlab::kvraft::KINDS;
use shardlab::raft::message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Message, RequestVoteReply,
};
use shardlab::raft::{self, Entry, EntryId, Payload};
use shardlab::rsm::{
    LogCommand, Observation, Reconciler, Server, ServerConfig, ServerParts, ServiceConfig,
};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Waker};

const SERVER: NodeId = NodeId(1);
pub const PEER: NodeId = NodeId(2);

pub const MAX_UNCOMMITTED: usize = 32;

/// What the test shares with the observer and the reconciler of the server.
#[derive(Default)]
pub struct ServerProbe {
    pub snapshots: Vec<Index>,
    pub refusals: usize,
    /// The commands that the reconciler returns when the server next polls it.
    pub reconciler_commands: Vec<u64>,
    /// What the server told the reconciler at the last poll.
    pub in_log: usize,
    reconciler: Option<Waker>,
}

struct ScriptedReconciler(Arc<Mutex<ServerProbe>>);

impl<const OWN_SESSIONS: bool> Reconciler<Sum<OWN_SESSIONS>> for ScriptedReconciler {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        _: &Sum<OWN_SESSIONS>,
        _: Option<Term>,
        in_log: usize,
    ) -> Vec<u64> {
        let mut probe = self.0.lock().unwrap();
        probe.in_log = in_log;
        probe.reconciler = Some(context.waker().clone());
        std::mem::take(&mut probe.reconciler_commands)
    }
}

struct SumConfig<const OWN_SESSIONS: bool>(ServiceConfig, ScriptedReconciler);

impl<const OWN_SESSIONS: bool> ServerConfig for SumConfig<OWN_SESSIONS> {
    type Machine = Sum<OWN_SESSIONS>;

    fn into_parts(self, _: &Env) -> ServerParts<Sum<OWN_SESSIONS>> {
        let mut raft = raft::Config::new(SERVER, [SERVER, PEER]);
        raft.max_uncommitted = MAX_UNCOMMITTED as u64;
        ServerParts {
            raft: raft::Config { pre_vote: false, check_quorum: false, ..raft },
            options: raft::DriverOptions::new("sum"),
            service: self.0,
            settings: (),
            reconciler: Some(Box::new(self.1)),
        }
    }
}

/// A request that a client has sent.
pub struct SentRequest(Arc<Mutex<Option<SumResponse>>>);

impl SentRequest {
    /// The response, if it has arrived.
    pub fn response(&self) -> Option<SumResponse> {
        self.0.lock().unwrap().clone()
    }
}

/// Each step takes a millisecond, in which the server does all that it can do alone.
pub struct SumServer {
    peer: Env,
    server: Server,
    probe: Arc<Mutex<ServerProbe>>,
}

impl SumServer {
    /// Starts a follower that knows no leader.
    pub async fn follower<const OWN_SESSIONS: bool>(
        lab: &SimHandle,
        config: ServiceConfig,
    ) -> SumServer {
        let env = idle_node(lab, SERVER).await;
        let peer = idle_node(lab, PEER).await;
        let probe = Arc::new(Mutex::new(ServerProbe::default()));
        let into = probe.clone();
        let observer = Box::new(move |what: Observation<'_>| match what {
            Observation::Snapshot { index, .. } => into.lock().unwrap().snapshots.push(index),
            Observation::Refused { .. } => into.lock().unwrap().refusals += 1,
            Observation::Applied { .. } | Observation::Restored { .. } => {}
        });
        let config = SumConfig::<OWN_SESSIONS>(config, ScriptedReconciler(probe.clone()));
        let server = Server::boot(env, config, Some(observer)).await.unwrap();
        lab.sleep(ms(1)).await;
        SumServer { peer, server, probe }
    }

    /// Starts the leader of term 1, which has applied its no-op at index 1.
    pub async fn leader(lab: &SimHandle, config: ServiceConfig) -> SumServer {
        let server = SumServer::follower::<false>(lab, config).await;
        server.peer.recv().await;
        let vote = RequestVoteReply { term: Term(1), granted: true };
        server.receive(Message::RequestVoteReply(vote)).await;
        server.acknowledge().await;
        assert_eq!(server.server.node().view().commit, Index(1));
        server
    }

    pub fn probe(&self) -> MutexGuard<'_, ServerProbe> {
        self.probe.lock().unwrap()
    }

    pub fn last_index(&self) -> Index {
        self.server.node().view().last.index
    }

    pub async fn request(&self, request: SumRequest) -> SentRequest {
        let response = Arc::new(Mutex::new(None));
        let env = self.peer.clone();
        let into = response.clone();
        self.peer.spawn(async move {
            let kind = KINDS.for_request(&request);
            let body = labgob::encode(&request).unwrap();
            if let Ok(bytes) = env.call(SERVER, kind, body, env.now() + ms(1_000)).await {
                *into.lock().unwrap() = Some(labgob::decode(&bytes).unwrap());
            }
        });
        self.peer.sleep(ms(1)).await;
        SentRequest(response)
    }

    /// The response that the server sends without hearing from its peer.
    pub async fn immediate_response(&self, request: SumRequest) -> Option<SumResponse> {
        self.request(request).await.response()
    }

    /// The response that the leader sends after one round trip to its peer.
    pub async fn acknowledged_response(&self, request: SumRequest) -> Option<SumResponse> {
        let sent = self.request(request).await;
        self.acknowledge().await;
        sent.response()
    }

    /// Gives the reconciler a command for the log.
    pub async fn add_reconciler_command(&self, command: u64) {
        self.probe().reconciler_commands.push(command);
        let waker = self.probe().reconciler.clone();
        waker.expect("the server has polled its reconciler").wake();
        self.peer.sleep(ms(1)).await;
    }

    /// The peer accepts each AppendEntries that it has received so far.
    pub async fn acknowledge(&self) {
        while let Some(incoming) = self.peer.try_recv() {
            if let Ok(Message::AppendEntries(append)) = labgob::decode(&incoming.body) {
                let last = append.entries.last().map_or(append.prev_log, |entry| entry.id);
                let outcome = AppendOutcome::Accepted { match_index: last.index };
                let reply = AppendEntriesReply { term: append.term, round: append.round, outcome };
                self.send(&Message::AppendEntriesReply(reply));
            }
        }
        self.peer.sleep(ms(1)).await;
    }

    /// The peer leads term 2. If there is a command, the peer has committed it at index 2.
    pub async fn depose(&self, command: Option<LogCommand<u64>>) {
        self.depose_with_bytes(command.map(|command| labgob::encode(&command).unwrap())).await;
    }

    /// Like [`SumServer::depose`], for an entry that the server may be unable to decode.
    pub async fn depose_with_bytes(&self, command: Option<Vec<u8>>) {
        let entry = command.map(|command| Entry {
            id: EntryId::new(Term(2), Index(2)),
            payload: Payload::Command(command.into()),
        });
        let append = AppendEntries {
            term: Term(2),
            prev_log: EntryId::new(Term(1), Index(1)),
            leader_commit: entry.as_ref().map_or(Index(1), |entry| entry.id.index),
            round: 0,
            match_index: Index(0),
            match_term: Term(0),
            entries: entry.into_iter().collect(),
        };
        self.receive(Message::AppendEntries(append)).await;
    }

    async fn receive(&self, message: Message) {
        self.send(&message);
        self.peer.sleep(ms(1)).await;
    }

    fn send(&self, message: &Message) {
        self.peer.send(SERVER, message.kind(), labgob::encode(message).unwrap());
    }
}
