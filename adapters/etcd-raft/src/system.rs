//! The library as a system under test: what it can do, and how it differs from the thesis.

use crate::{server, settings, wire};
use futures::future::BoxFuture;
use sim::UserProgram;
use sim::prelude::*;
use sim::system::{Dialect, Difference, SystemOptions};
use sim_go::library::LibraryNode;
use sim_library::RaftLibrary;

pub(crate) struct EtcdRaft(pub(crate) LibraryNode);

impl RaftLibrary for EtcdRaft {
    const SUITES: [&'static str; 2] = ["etcd-raft", "etcd-raft-kv"];

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(server::boot(self.0.clone(), env, setup))
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        self.0.program()
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.capabilities = Capabilities {
            snapshots: true,
            pre_vote: true,
            check_quorum: true,
            transfer: true,
            noop: true,
            reads: true,
            own_state: true,
            membership: true,
            ..Capabilities::default()
        };
        let dialect = Dialect::default()
            .with(Difference::JointConsensus, "`raftpb.ConfChangeV2`")
            .with(Difference::MembersWhenApplied, "`README.md`, Implementation notes")
            .with(Difference::RepliesWaitForDisk, "`Ready.Messages`")
            .with(Difference::TransferRestartsTimer, "`MsgTransferLeader` in `stepLeader`")
            .with(Difference::PreVoteIgnoresLeader, "`inLease` in `raft.Step`");
        options.dialect = match self.0.has("async") {
            true => dialect.with(Difference::AsksBeforeOwnTerm, "`raft.send`"),
            false => dialect.with(Difference::SoleVoterLeadsAtOnce, "`raft.campaign`"),
        };
        options.own_settings = settings::ALL;
        options.survives_fork = true;
        options
    }

    /// The library has no options for these knobs, and the checks must know what it does.
    fn adapt_plan(&self, Plan { knobs, .. }: &mut Plan) {
        knobs.noop = true;
        knobs.election.max =
            SimDuration(settings::tick(knobs) * settings::election_ticks(knobs) * 2);
    }

    fn module(&self) -> Option<&str> {
        Some(self.0.hash())
    }

    fn checkers(&self, _: &Plan) -> Vec<Box<dyn RunChecker>> {
        vec![self.0.checker()]
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        wire::kinds(class)
    }

    fn decode(&self, kind: Kind, _: Direction, body: &[u8]) -> Option<MessageSummary> {
        wire::summary(kind, body)
    }
}
