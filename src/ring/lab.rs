//! Connects the ring to the simulator.

mod claims;
mod operator;

use super::bugs::Bug;
use super::message::{RingMessage, kind};
use super::packet::{self, RingPacket};
use super::storage::{RingLog, RingStart};
use super::version::Object;
use super::{
    CausalContext, Member, MemberStatus, MoveTarget, Quorums, RingClerk, RingConfig, RingError,
    RingEvent, RingNode, RingServer, RingView, WriteRequest,
};
use crate::handlers::handler;
use crate::rsm::{EngineConfig, EngineKind};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::persister::{Persister, read_records};
use labrpc::settings;
use labrpc::{Direction, Env, Kind, NodeId, Time};
use sim_model::system::ring::{
    KeyState, LWW_PREFIX, MemberState, RingClient, RingKnobs, RingProbe, RingQuorums, RingSetup,
    RingState, RingStep, RingSystem, WriteOutcome,
};
use sim_model::system::{BugInfo, MessageClass, SystemOptions};
use sim_model::{
    OperatedRing, ProcedureFailure, RingCall, RingClaim, RingInspector, RingResult, RingSpaceProbe,
    escaped,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// This repository's ring, as a system under test.
pub struct ShardlabRing;

fn quorums(RingQuorums { r, w, sloppy }: RingQuorums) -> Quorums {
    Quorums { r: r as usize, w: w as usize, sloppy }
}

fn config(me: NodeId, knobs: &RingKnobs, servers: u32) -> RingConfig {
    let seed = |node| (node, Member::seed(knobs.zone_of(node), knobs.virtual_nodes));
    RingConfig {
        zone: knobs.zone_of(me),
        n: knobs.n as usize,
        quorums: quorums(knobs.quorums),
        lww_prefixes: vec![LWW_PREFIX.into()],
        round_bytes: knobs.round_bytes.into(),
        // No check looks at the load, and runs are faster with fewer messages.
        load_fanout: 1,
        rewrite_after: knobs.rewrite_bytes.into(),
        ..RingConfig::new(me, (1..=servers - knobs.spares).map(NodeId).map(seed).collect())
    }
}

fn engine(env: &Env) -> EngineConfig {
    let tuning = env.tuning();
    let is_on_disk = match settings::RING_ENGINES.get(&tuning) {
        Some(1) => true,
        Some(2) => (env.id().0 + env.boot().0).is_multiple_of(2),
        _ => false,
    };
    let kind = if is_on_disk { EngineKind::Disk } else { EngineKind::Memory };
    let buffer_bytes = settings::RING_BUFFER_BYTES.limit(&tuning, 1 << 20);
    EngineConfig { kind, cache_bytes: 4 << 10, buffer_bytes, transfer_rate: None }
}

/// Acts as the operator of a node that has refused an old copy of its files.
async fn empty_refused_disk(
    env: &Env,
    owner: &str,
    on_emptied: &(dyn Fn() + Send + Sync),
) -> Result<(), labrpc::DiskError> {
    let disk = env.disk();
    let mut logs = BTreeMap::new();
    let names = disk.list().await?;
    for name in names.iter().filter(|name| name.starts_with("log-")) {
        logs.insert(name.clone(), disk.read(name).await?);
    }
    let records = read_records(&logs, owner).ok().flatten().unwrap_or_default();
    if RingLog::read(&records).is_ok_and(|log| log.refusal.is_some()) {
        on_emptied();
        // The refusal must be durable while the other files go.
        Persister::replace(disk.clone(), owner, &records).await?;
        for name in names.iter().filter(|name| name.starts_with("state")) {
            disk.remove(name).await?;
        }
        disk.sync_dir().await?;
        Persister::replace(disk, owner, &Default::default()).await?;
    }
    Ok(())
}

impl OperatedRing for ShardlabRing {
    fn boot_inspected(
        &self,
        env: Env,
        setup: RingSetup,
        on_emptied: Box<dyn Fn() + Send + Sync>,
    ) -> BoxFuture<'static, Result<(RingInspector, RingSpaceProbe), String>> {
        let RingSetup { servers, knobs, bug, observer } = setup;
        let bug = bug.as_deref().and_then(Bug::named);
        let config = RingConfig { bug, ..config(env.id(), &knobs, servers) };
        Box::pin(async move {
            let observer = Box::new(move |event| observer(step(event)));
            let owner = RingLog::owner("the ring", &config);
            let engine = engine(&env);
            let is_on_disk = engine.kind == EngineKind::Disk;
            empty_refused_disk(&env, &owner, &*on_emptied)
                .await
                .map_err(|error| error.to_string())?;
            let config = config.into();
            let start = RingStart { env: env.clone(), owner, config, engine, has_mirror: true };
            let server = RingServer::launch(start, observer).await?;
            if is_on_disk && env.boot().0 > 1 {
                // An operator scrubs, or else damage to a key that no client uses would stay.
                let pause = env.sleep(Duration::from_secs(3));
                let server = server.clone();
                env.spawn(async move {
                    pause.await;
                    server.scrub(u64::MAX, |_| {}).await;
                });
            }
            let inspected = server.clone();
            let inspector: RingInspector = Arc::new(move || inspected.inspect(claims::snapshot));
            Ok((inspector, Arc::new(move || server.room_for_data()) as RingSpaceProbe))
        })
    }

    fn claims(&self, kind: Kind, body: &[u8]) -> Vec<RingClaim> {
        claims::of_packet(kind, body)
    }

    fn run(&self, call: RingCall) -> BoxFuture<'static, Result<RingResult, ProcedureFailure>> {
        Box::pin(operator::run(call))
    }
}

impl RingSystem for ShardlabRing {
    fn name(&self) -> &'static str {
        "ring"
    }

    fn boot(&self, env: Env, setup: RingSetup) -> BoxFuture<'static, Result<RingProbe, String>> {
        let booted = self.boot_inspected(env, setup, Box::new(|| {}));
        Box::pin(async { booted.await.map(|(it, _)| Arc::new(move || it().state) as RingProbe) })
    }

    fn operated(&self) -> Option<&dyn OperatedRing> {
        Some(self)
    }

    fn client(&self, env: Env, servers: Vec<NodeId>) -> Box<dyn RingClient> {
        Box::new(ClerkWithContexts {
            clerk: RingClerk::new(env, servers),
            contexts: BTreeMap::new(),
        })
    }

    fn preference_list(&self, knobs: &RingKnobs, servers: u32, key: &[u8]) -> Vec<NodeId> {
        let config = Arc::new(config(NodeId(1), knobs, servers));
        RingView::new(&config, config.seeds.clone()).preference_list(key)
    }

    fn describe(&self, _: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        let body = (direction == Direction::OneWay).then_some(body)?;
        let siblings = |object: Object| sim_model::system::ring::describe(&object.values());
        let envelopes = packet::decode(body, RingPacket::of)?.into_envelopes();
        let texts = envelopes.map(|envelope| match envelope.message {
            RingMessage::Store { key, object, .. } => {
                Some(format!("{} = {}", escaped(&key), siblings(object)))
            }
            RingMessage::ReadReply { object, .. } => Some(siblings(object)),
            RingMessage::Read { key, .. } | RingMessage::HandedOff { key, .. } => {
                Some(escaped(&key))
            }
            _ => None,
        });
        Some(texts.collect::<Option<Vec<String>>>()?.join("; "))
    }

    fn handlers(&self) -> Vec<(Kind, Option<String>)> {
        vec![
            (kind::CLIENT, handler!("ring/proxy.rs", on_request)),
            (kind::FORWARD, handler!("ring/proxy.rs", on_forward)),
            (kind::OUTCOME, handler!("ring/proxy.rs", on_outcome)),
            (kind::READ_REPLY, handler!("ring/coordinator.rs", on_read_reply)),
            (kind::REPLICATE_ACK, handler!("ring/coordinator.rs", on_answer)),
            (kind::REPLICATE, handler!("ring/core.rs", on_store)),
            (kind::READ_REPAIR, handler!("ring/core.rs", on_store)),
            (kind::HANDOFF, handler!("ring/core.rs", on_store)),
            (kind::HANDOFF_ACK, handler!("ring/hints.rs", on_handed_off)),
            (kind::READ, handler!("ring/core.rs", on_message)),
            (kind::ANTI_ENTROPY, handler!("ring/core.rs", on_message)),
            (kind::COLLECT, handler!("ring/core.rs", on_message)),
        ]
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        match class {
            MessageClass::ClientRequest | MessageClass::ClientReply => &[kind::CLIENT],
            MessageClass::Replicate => &[kind::REPLICATE],
            MessageClass::ReadRepair => &[kind::READ_REPAIR],
            MessageClass::Handoff => &[kind::HANDOFF],
            MessageClass::AntiEntropy => &[kind::ANTI_ENTROPY],
            MessageClass::Collection => &[kind::COLLECT],
            _ => &[],
        }
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.survives_fork = true;
        options.supported_settings =
            sim_model::plan::SETTINGS.iter().map(|setting| setting.name).collect();
        options
    }

    fn bugs(&self) -> Vec<BugInfo> {
        crate::bugs::cards("ring")
    }
}

fn step(event: RingEvent) -> RingStep {
    match event {
        RingEvent::Minted { key, dot, value } => {
            let dot = format!("{}.{:x}:{}", dot.actor.node, dot.actor.epoch, dot.counter);
            RingStep::Minted { key, dot, value }
        }
        RingEvent::Changed { key, before, after, is_hint } => {
            RingStep::Changed { key, before, after, is_hint }
        }
        RingEvent::Rehomed { key, values, is_hint } => RingStep::Rehomed { key, values, is_hint },
        RingEvent::HandedOff { key } => RingStep::HandedOff { key },
        RingEvent::Collected { key } => RingStep::Collected { key },
        RingEvent::Moved { virtual_nodes } => RingStep::Moved { virtual_nodes },
    }
}

fn state(node: &RingNode) -> RingState {
    let members = node.status().members.into_iter();
    let members = members.filter(|(_, it)| !it.row.has_left || it.row.virtual_nodes > 0);
    let members = members.map(|(peer, MemberStatus { row, is_dead, merkle_root, .. })| {
        let is_moving = row.virtual_nodes == 0 || row.virtual_nodes != row.target;
        (peer, MemberState { is_moving, is_dead, merkle_root })
    });
    let keys = node.objects().map(|(key, object)| {
        let homes = node.view().homes(key).all().into();
        (key.clone(), KeyState { values: object.values(), digest: object.digest(key), homes })
    });
    RingState { members: members.collect(), keys: keys.collect() }
}

struct ClerkWithContexts {
    clerk: RingClerk,
    contexts: BTreeMap<Bytes, CausalContext>,
}

fn outcome(result: Result<(), RingError>) -> WriteOutcome {
    match result {
        Ok(()) => WriteOutcome::Acknowledged,
        Err(RingError::Unknown) => WriteOutcome::Unknown,
        Err(_) => WriteOutcome::Refused,
    }
}

impl RingClient for ClerkWithContexts {
    fn get(
        &mut self,
        key: Bytes,
        chosen: RingQuorums,
        deadline: Time,
    ) -> BoxFuture<'_, Option<Vec<Bytes>>> {
        Box::pin(async move {
            let versions =
                self.clerk.get(key.clone(), Some(quorums(chosen)), deadline).await.ok()?;
            self.contexts.insert(key, versions.context);
            Some(versions.values)
        })
    }

    fn write(
        &mut self,
        key: Bytes,
        value: Option<Bytes>,
        chosen: RingQuorums,
        deadline: Time,
    ) -> BoxFuture<'_, WriteOutcome> {
        let context = self.contexts.get(&key).cloned().unwrap_or_default();
        let write = WriteRequest { key, value, context, quorums: Some(quorums(chosen)) };
        Box::pin(async move { outcome(self.clerk.write(write, deadline).await) })
    }

    fn remove_member(&mut self, server: NodeId, deadline: Time) -> BoxFuture<'_, WriteOutcome> {
        Box::pin(async move { outcome(self.clerk.start_removal(&[server], deadline).await) })
    }

    fn set_virtual_nodes(
        &mut self,
        server: NodeId,
        count: u32,
        range: Option<u32>,
        deadline: Time,
    ) -> BoxFuture<'_, WriteOutcome> {
        let target = MoveTarget { virtual_nodes: count, range };
        Box::pin(async move { outcome(self.clerk.start_move(server, target, deadline).await) })
    }
}
