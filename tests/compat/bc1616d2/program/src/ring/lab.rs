//! The adapter of the ring for the simulator, and its two planted bugs.

use super::client::RetryingClient;
use super::placement::HashCircle;
use super::replica::RingReplica;
use super::rpc::{GET, PUT, REPAIR, STORE, SYNC};
use futures::future::BoxFuture;
use labrpc::{Env, Kind, NodeId};
use sim::system::ring::{RingClient, RingKnobs, RingProbe, RingSetup, RingSystem};
use sim::system::{BugInfo, MessageClass};
use std::sync::Arc;

pub const ACKNOWLEDGES_FROM_MEMORY: &str = "acknowledges-from-memory";
pub const COLLECTS_WITHOUT_ASKING: &str = "collects-without-asking";

/// This ring as a system under test.
pub struct ForeignRing;

impl RingSystem for ForeignRing {
    fn name(&self) -> &'static str {
        "foreign-ring"
    }

    fn boot(&self, env: Env, setup: RingSetup) -> BoxFuture<'static, Result<RingProbe, String>> {
        Box::pin(async move {
            let replica = RingReplica::boot(env, setup).await?;
            Ok(Arc::new(move || replica.state()) as RingProbe)
        })
    }

    fn client(&self, env: Env, servers: Vec<NodeId>) -> Box<dyn RingClient> {
        Box::new(RetryingClient::new(env, servers))
    }

    fn preference_list(&self, knobs: &RingKnobs, servers: u32, key: &[u8]) -> Vec<NodeId> {
        HashCircle::new(knobs, servers).preference_list(key)
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        match class {
            MessageClass::ClientRequest | MessageClass::ClientReply => &[GET, PUT],
            MessageClass::Replicate => &[STORE],
            MessageClass::ReadRepair => &[REPAIR],
            MessageClass::AntiEntropy | MessageClass::Collection => &[SYNC],
            _ => &[],
        }
    }

    fn bugs(&self) -> Vec<BugInfo> {
        vec![
            BugInfo {
                name: ACKNOWLEDGES_FROM_MEMORY,
                about: "A home confirms a write before the write is durable.",
                directed: Some(("ring-power-failure-after-a-write", "no-lost-write")),
                classification: None,
            },
            BugInfo {
                name: COLLECTS_WITHOUT_ASKING,
                about: "The grace period of a tombstone runs even while a home is silent.",
                directed: Some(("ring-delete-while-a-home-is-down", "no-resurrection")),
                classification: None,
            },
        ]
    }
}
