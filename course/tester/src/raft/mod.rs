//! Lab 3: runs the Raft of a submission under all checks of the laboratory.

mod disk;
mod scenarios;

use crate::common::{PartUnderTest, decode_raft, raft_config, raft_kinds};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::{self, BoxFuture};
use labrpc::persister::Directory;
use labrpc::{Direction, Index, Kind, NodeId, Term};
use shardlab_labs::Submission;
use shardlab_labs::raft::{self, RaftNode};
use sim::scenario::Suite;
use sim::system::{
    ApplyMsg, Booted, BugInfo, Capabilities, DiskTracker, MessageClass, MessageSummary, PeerSetup,
    RaftPeer, Recovered, SystemUnderTest,
};
use std::sync::Arc;

/// The suite of one of the parts 3A to 3D.
pub fn suite(part: &'static str, submission: Submission) -> Suite {
    let system = Arc::new(SubmittedRaft(PartUnderTest { part, submission }));
    Suite::of(system, scenarios::of_part(part).iter())
}

struct SubmittedRaft(PartUnderTest);

impl SystemUnderTest for SubmittedRaft {
    fn name(&self) -> &'static str {
        self.0.part
    }

    fn boot(
        &self,
        node: labrpc::Env,
        setup: PeerSetup,
    ) -> BoxFuture<'static, Result<Booted, String>> {
        let under_test = self.0;
        Box::pin(async move {
            let env = under_test.env(node, &setup.bug);
            let config = raft_config(setup.me, &setup.servers, &setup.knobs);
            let (node, applies) =
                RaftNode::boot_for_tester(&env, config, under_test.submission.new_raft)?;
            let applies = applies.map(|message| match message {
                raft::ApplyMsg::Command { index, command } => {
                    ApplyMsg::Command { index, term: None, command }
                }
                raft::ApplyMsg::Snapshot(snapshot) => {
                    ApplyMsg::Snapshot { index: snapshot.index, content: snapshot.data }
                }
            });
            Ok(Booted { peer: Arc::new(SubmittedPeer(node)), applies: Box::pin(applies) })
        })
    }

    fn recover(&self, _: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        Ok(disk::recover(disk))
    }

    fn follow(self: Arc<Self>, _: NodeId) -> Box<dyn DiskTracker> {
        Box::<disk::StateFileTracker>::default()
    }

    fn decodes_messages(&self) -> bool {
        true
    }

    fn decode(&self, _: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        decode_raft(direction, body)
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        raft_kinds(class)
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { snapshots: self.0.part >= "3D", ..Capabilities::default() }
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.0.bugs()
    }
}

struct SubmittedPeer(RaftNode);

impl RaftPeer for SubmittedPeer {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        Box::pin(future::ready(self.0.start(command)))
    }

    fn state(&self) -> (Term, bool) {
        self.0.state()
    }

    fn snapshot(&self, index: Index, content: Bytes) {
        self.0.snapshot(index, content);
    }
}
