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
use sim::system::{Dialect, Difference, DiskTracker, OwnSetting};
use sim_library::{CLIENT, KvClerks, StoreTracker};
use std::sync::Arc;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    sim::cli::main(&[false, true].map(|has_clerks| sim_library::suite(RaftRs { has_clerks })))
}

struct RaftRs {
    /// Whether clerks use the service. Otherwise the runner proposes and reads at the servers.
    has_clerks: bool,
}

impl SystemUnderTest for RaftRs {
    fn name(&self) -> &'static str {
        if self.has_clerks { "raft-rs-kv" } else { "raft-rs" }
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(server::boot(env, setup))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            snapshots: true,
            pre_vote: true,
            check_quorum: true,
            transfer: true,
            noop: true,
            reads: true,
            own_state: true,
            membership: true,
            ..Capabilities::default()
        }
    }

    fn dialect(&self) -> Dialect {
        Dialect::default()
            .with(
                Difference::JointConsensus,
                "the crate's documentation, Arbitrary Membership Changes",
            )
            .with(Difference::MembersWhenApplied, "`RawNode::apply_conf_change`")
            .with(Difference::RepliesWaitForDisk, "`Ready::persisted_messages`")
            .with(Difference::TransferRestartsTimer, "`Raft::handle_transfer_leader`")
            .with(Difference::SoleVoterLeadsAtOnce, "`Raft::campaign`")
            .with(Difference::PreVoteIgnoresLeader, "`in_lease` in `Raft::step`")
    }

    fn survives_fork(&self) -> bool {
        false
    }

    fn own_settings(&self) -> &'static [OwnSetting] {
        settings::ALL
    }

    fn supported_settings(&self) -> Vec<&'static str> {
        vec!["log_rewrite_bytes"]
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        self.has_clerks.then_some(&KvClerks)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        sim_library::recover(node, disk)
    }

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn DiskTracker> {
        Box::new(StoreTracker::new(node))
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        match class {
            MessageClass::ClientRequest | MessageClass::ClientReply => &[CLIENT],
            _ => wire::kinds(class),
        }
    }

    fn decodes_messages(&self) -> bool {
        true
    }

    fn decode(&self, kind: Kind, _: Direction, body: &[u8]) -> Option<MessageSummary> {
        (kind != CLIENT).then(|| wire::summary(body))?
    }

    fn describe(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        (kind == CLIENT).then(|| sim_library::describe_client_message(direction, body))?
    }
}
