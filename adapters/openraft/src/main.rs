//! openraft as a system under test, with the command line of the laboratory.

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
use sim::system::{Dialect, Difference, DiskTracker, OwnSetting};
use sim_library::{CLIENT, KvClerks, StoreTracker};
use std::sync::Arc;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    sim::cli::main(&[false, true].map(|has_clerks| sim_library::suite(Openraft { has_clerks })))
}

struct Openraft {
    /// Whether clerks use the service. Otherwise the runner proposes and reads at the servers.
    has_clerks: bool,
}

impl SystemUnderTest for Openraft {
    fn name(&self) -> &'static str {
        if self.has_clerks { "openraft-kv" } else { "openraft" }
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(server::boot(env, setup))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            snapshots: true,
            noop: true,
            reads: true,
            own_state: true,
            membership: true,
            ..Capabilities::default()
        }
    }

    fn dialect(&self) -> Dialect {
        Dialect::default()
            .with(Difference::JointConsensus, "`docs::data::extended_membership`")
            .with(Difference::LogStartsAtZero, "`docs::cluster_control::cluster_formation`")
            .with(
                Difference::CandidateInTerm,
                "`docs::data::leader_id`; T305 is term 3 of server 5",
            )
            .with(Difference::LeaderResumesTerm, "`Engine::startup`")
            .with(Difference::SoleVoterCampaignsAtOnce, "`RaftCore::handle_tick_election`")
            .with(
                Difference::TruncatesBeforeSnapshot,
                "`docs::protocol::replication::snapshot_replication`",
            )
            .with(Difference::LeaseRefusesVotes, "`docs::protocol::replication::leader_lease`")
            .with(Difference::QueuedRequests, "`docs::internal::threading`")
            .with(Difference::RefusalKeepsTerm, "`Engine::handle_vote_req`")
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

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        wire::summary(kind, direction, body)
    }

    fn describe(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        if kind == CLIENT {
            return sim_library::describe_client_message(direction, body);
        }
        wire::describe_chunk_reply(body)
    }
}
