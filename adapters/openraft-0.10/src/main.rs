//! openraft 0.10 as a system under test, with the command line of the laboratory.

mod events;
mod log;
mod machine;
mod network;
mod runtime;
mod server;
mod settings;
mod types;
mod wire;

use futures::future::BoxFuture;
use sim::prelude::*;
use sim::system::{Dialect, Difference, SystemOptions};
use sim_library::RaftLibrary;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    sim::cli::main(&sim_library::suites(OpenraftTen))
}

struct OpenraftTen;

impl RaftLibrary for OpenraftTen {
    const SUITES: [&'static str; 2] = ["openraft", "openraft-kv"];

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(server::boot(env, setup))
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.capabilities = Capabilities {
            snapshots: true,
            pre_vote: true,
            transfer: true,
            noop: true,
            reads: true,
            own_state: true,
            membership: true,
            ..Capabilities::default()
        };
        options.dialect = Dialect::default()
            .with(Difference::JointConsensus, "`docs::data::extended_membership`")
            .with(Difference::LogStartsAtZero, "`docs::cluster_control::cluster_formation`")
            .with(
                Difference::CandidateInTerm,
                "`docs::data::leader_id`; T305 is term 3 of server 5",
            )
            .with(Difference::SoleVoterCampaignsAtOnce, "`Engine::election_deadline`")
            .with(
                Difference::TruncatesBeforeSnapshot,
                "`docs::protocol::replication::snapshot_replication`",
            )
            .with(Difference::LeaseRefusesVotes, "`docs::protocol::replication::leader_lease`")
            .with(Difference::QueuedRequests, "`docs::threading`")
            .with(Difference::RefusalKeepsTerm, "`Engine::handle_vote_req`")
            .with(Difference::TransferEndsLeases, "`Raft::handle_transfer_leader`")
            .with(Difference::TransferIsFinal, "`Engine::elect_if_due`")
            .with(Difference::LeaderAdoptsCommit, "`IOState::calculate_local_committed`")
            .with(Difference::RepliesWaitForDisk, "`Command::Respond`")
            .with(
                Difference::OverlappingChanges,
                "`RaftMembership::supports_direct_transition_to`",
            );
        options.own_settings = settings::ALL;
        options.survives_fork = true;
        options
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        wire::kinds(class)
    }

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        wire::summary(kind, direction, body)
    }

    fn flaw(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        (kind == wire::APPEND && direction == Direction::Request).then(|| wire::flaw(body))?
    }

    fn adapt_plan(&self, plan: &mut Plan) {
        // A new leader always appends a blank entry.
        plan.knobs.noop = true;
        if !sim_library::has_exact_clocks(plan) {
            plan.unset(settings::LEASE_READS.name);
        }
    }
}
