//! hashicorp/raft as a system under test: what it can do, and how it differs from the thesis.

use crate::{server, settings, wire};
use futures::future::BoxFuture;
use sim::UserProgram;
use sim::prelude::*;
use sim::system::{Dialect, Difference, SystemOptions};
use sim_go::library::LibraryNode;
use sim_library::RaftLibrary;

pub struct Hashicorp {
    pub node: LibraryNode,
    /// Since release 1.7.0.
    pub has_pre_vote: bool,
}

impl RaftLibrary for Hashicorp {
    const SUITES: [&'static str; 2] = ["hashicorp", "hashicorp-kv"];

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(server::boot(self.node.clone(), env, setup))
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        self.node.program()
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.capabilities = Capabilities {
            snapshots: true,
            check_quorum: true,
            pre_vote: self.has_pre_vote,
            noop: true,
            transfer: true,
            reads: true,
            own_state: true,
            membership: true,
            ..Capabilities::default()
        };
        // Release 1.1.2 lacks `docs/divergence.md`. Commit 5297629 of hashicorp/raft has added it.
        let lease =
            "`docs/divergence.md` at 5297629, Rejecting votes when there's already a leader";
        let dialect = Dialect::default()
            .with(Difference::QueuedRequests, "`Transport.Consumer`")
            .with(Difference::LeaseRefusesVotes, lease)
            .with(Difference::RefusalKeepsTerm, lease)
            .with(
                Difference::HeartbeatsDuringWrites,
                "`docs/divergence.md` at 5297629, Asynchronous Heartbeats",
            )
            .with(Difference::CampaignsBeforeOwnVote, "`Raft.electSelf`")
            .with(Difference::MembersWhenStored, "`Raft.appendConfigurationEntry`")
            .with(Difference::RejectionKeepsTimer, "`Raft.appendEntries`")
            .with(Difference::TimeoutNowWithoutTerm, "`TimeoutNowRequest`");
        options.dialect = match self.has_pre_vote {
            true => dialect.with(Difference::PreVoteForOwnLeader, "`Raft.requestPreVote`"),
            false => dialect,
        };
        options.own_settings = settings::ALL;
        options.survives_fork = true;
        options
    }

    /// The library has no options for these knobs, and the checks must know what it does.
    fn adapt_plan(&self, Plan { knobs, .. }: &mut Plan) {
        (knobs.noop, knobs.check_quorum) = (true, true);
        knobs.pre_vote &= self.has_pre_vote;
        knobs.election.max = SimDuration(2 * knobs.election.min.0);
    }

    fn module(&self) -> Option<&str> {
        Some(self.node.hash())
    }

    fn checkers(&self, _: &Plan) -> Vec<Box<dyn RunChecker>> {
        vec![self.node.checker()]
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        wire::kinds(class)
    }

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        wire::summary(kind, direction, body)
    }

    fn flaw(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        wire::flaw(kind, direction, body)
    }
}
