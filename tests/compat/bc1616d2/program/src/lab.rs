//! The adapter for the simulator: how to start a server, how a service uses the server, and how to
//! read the server's disk.
//!
//! Of the optional methods, the adapter implements those for capabilities, message kinds and
//! planted bugs.

use crate::bug::Bug;
use crate::message::{APPEND, INSTALL, VOTE};
use crate::server::{Server, decode, identity};
use crate::state::{Config, Role};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::persister::{Directory, LastSave};
use labrpc::{EntryPayload, Env, Index, Kind, NodeId, Term};
use sim::system::{
    Booted, BugInfo, Capabilities, MessageClass, PeerSetup, RaftPeer, Recovered, SystemUnderTest,
};

/// This Raft as a system under test.
pub struct ForeignRaft;

impl SystemUnderTest for ForeignRaft {
    fn name(&self) -> &'static str {
        "foreign"
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(async move {
            let PeerSetup { me, servers, knobs, bug, .. } = setup;
            let config = Config {
                me,
                servers: servers.len(),
                election: (knobs.election.min.0, knobs.election.max.0),
                heartbeat: knobs.heartbeat.0,
                bug: bug.as_deref().and_then(Bug::named),
            };
            let (server, applies) =
                Server::boot(env, config, &servers, knobs.max_unapplied as usize).await?;
            Ok(Booted { peer: server, applies: Box::pin(applies) })
        })
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        let saved =
            LastSave::recover(disk, &identity(node)).map_err(|refused| refused.to_string())?;
        let (found, snapshot) = decode(saved)?;
        let (base, base_term) = found.log.base();
        let entries = found.log.entries().iter().zip(base.0 + 1..);
        Ok(Recovered {
            term: found.term,
            vote: found.vote,
            snapshot: (base > Index(0)).then_some((base, base_term, snapshot)),
            entries: entries
                .map(|(e, at)| (Index(at), e.term, EntryPayload::Command(e.command.clone())))
                .collect(),
        })
    }

    fn kinds(&self, part: MessageClass) -> &'static [Kind] {
        match part {
            // A reply has the same kind as its request.
            MessageClass::VoteRequest | MessageClass::VoteReply => &[VOTE],
            MessageClass::Append | MessageClass::AppendReply => &[APPEND],
            MessageClass::Install | MessageClass::InstallReply => &[INSTALL],
            _ => &[],
        }
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { snapshots: true, ..Capabilities::default() }
    }

    fn bugs(&self) -> Vec<BugInfo> {
        let card = |bug: Bug| BugInfo {
            name: bug.name(),
            about: bug.about(),
            directed: Some(bug.directed()),
            classification: None,
        };
        Bug::ALL.map(card).into()
    }
}

impl RaftPeer for Server {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        Box::pin(async move { self.with(|state| state.start(command)) })
    }

    fn state(&self) -> (Term, bool) {
        self.with(|state| (state.term, state.role == Role::Leader))
    }

    fn snapshot(&self, index: Index, content: Bytes) {
        self.with(|state| state.compact(index, content));
    }
}
