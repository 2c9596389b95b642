//! raft-rs as a system under test, with the command line of the laboratory.

mod changes;
mod driver;
mod events;
mod server;
mod settings;
mod storage;
mod wire;

use futures::future::BoxFuture;
use sim::prelude::*;
use sim::system::{Dialect, Difference, SystemOptions};
use sim_library::RaftLibrary;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    sim::cli::main(&sim_library::suites(RaftRs))
}

struct RaftRs;

impl RaftLibrary for RaftRs {
    const SUITES: [&'static str; 2] = ["raft-rs", "raft-rs-kv"];

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(server::boot(env, setup))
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
        options.dialect = Dialect::default()
            .with(
                Difference::JointConsensus,
                "the crate's documentation, Arbitrary Membership Changes",
            )
            .with(Difference::MembersWhenApplied, "`RawNode::apply_conf_change`")
            .with(Difference::RepliesWaitForDisk, "`Ready::persisted_messages`")
            .with(Difference::TransferRestartsTimer, "`Raft::handle_transfer_leader`")
            .with(Difference::SoleVoterLeadsAtOnce, "`Raft::campaign`")
            .with(Difference::PreVoteIgnoresLeader, "`in_lease` in `Raft::step`");
        options.own_settings = settings::ALL;
        options
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        wire::kinds(class)
    }

    fn decode(&self, _: Kind, _: Direction, body: &[u8]) -> Option<MessageSummary> {
        wire::summary(body)
    }

    fn flaw(&self, _: Kind, _: Direction, body: &[u8]) -> Option<String> {
        wire::flaw(body)
    }

    fn adapt_plan(&self, plan: &mut Plan) {
        // A new leader always appends an empty entry.
        plan.knobs.noop = true;
        if !plan.knobs.check_quorum || !sim_library::has_exact_clocks(plan) {
            plan.unset(settings::LEASE_READS.name);
        }
        // A follower refuses entries while it waits for a requested snapshot, so it is not healthy.
        if plan.scenario == "minority-swarm" {
            plan.unset(settings::REQUESTS.name);
        }
        // Signatures name this setting, so it must appear only where it has an effect.
        if !plan.settings.contains_key(settings::REQUESTS.name) {
            plan.unset(settings::GUARD_REQUESTS.name);
        }
    }
}
