//! Adapts a replicated service to the laboratory.
//!
//! The servers are Raft peers that manage their state and take their snapshots themselves. The
//! laboratory compares two snapshots by the digests of their states.

mod disk;
mod message_text;

use self::disk::{Comparable, ServiceDisk, SnapshotReader};
use super::message::{CLOCK, EXPORT, ROOM};
use super::{
    Consistency, EngineConfig, EngineKind, Failure, Kinds, Malformed, Observation, Observer, Reads,
    RetryPolicy, Server, ServerConfig, ServiceConfig, Staleness,
};
use crate::handlers::handler;
use crate::raft::lab::{self as raft_lab, ShardlabRaft};
use crate::raft::{self, BootError, Drift, DriverOptions, Node, Payload};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::pending;
use labrpc::persister::Directory;
use labrpc::settings;
use labrpc::{Direction, Env, Index, Kind, Members, NodeId, Term, Time};
use sim_model::plan::{Engines, Knobs, LEASE_RATES, ReadMode};
use sim_model::system::ServiceSnapshot;
use sim_model::system::controller::ControllerSystem;
use sim_model::system::kv::{CallError, ClerkReply, KvSystem, ReplicaReply};
use sim_model::system::{
    Booted, BugInfo, Capabilities, DiskTracker, MessageClass, MessageSummary, PeerSetup, RaftPeer,
    Recovered, ServiceEvent, ServiceObserver, SystemOptions, SystemUnderTest,
};
use std::sync::Arc;
use std::time::Duration;

/// What [`SimAdapter`] needs to know about a service.
pub trait LabService: Send + Sync + 'static {
    /// The name of the suite.
    const NAME: &'static str;
    /// Message kinds between clients and servers.
    const CLIENT_KINDS: &'static [Kind];
    /// Message kinds between servers of different groups.
    const GROUP_KINDS: &'static [Kind] = &[];
    /// True if the service runs as several groups.
    const HAS_GROUPS: bool = false;

    /// Starts a server.
    fn boot(
        env: Env,
        setup: PeerSetup,
        observer: Observer,
    ) -> BoxFuture<'static, Result<Node, BootError>>;

    /// The digest of the state in a server's snapshot.
    ///
    /// # Errors
    /// [`Malformed`], if the bytes are not a snapshot of this service.
    fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed>;

    /// The service as a key/value store, if it is one.
    fn as_kv(&self) -> Option<&dyn KvSystem> {
        None
    }

    /// The shard controller, if the service is one or has one.
    fn as_controller(&self) -> Option<&dyn ControllerSystem> {
        None
    }
}

/// The kind of the requests of a simulated operator.
pub(crate) const ADMIN: Kind = Kind::new("admin");

/// The message kinds as a list.
pub const fn kinds(of: Kinds) -> [Kind; 3] {
    [of.register, of.operate, of.query]
}

/// A service of this repository as a system under test.
pub struct SimAdapter<S>(pub S);

impl<S: LabService> SystemUnderTest for SimAdapter<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(async move {
            let observer = observer(setup.observer.clone());
            let node = S::boot(env, setup, observer).await.map_err(|error| error.to_string())?;
            Ok(Booted { peer: Arc::new(ServicePeer(node)), applies: Box::pin(pending()) })
        })
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        let (log, _) = raft_lab::recover(node, disk, true).map_err(|error| error.to_string())?;
        SnapshotReader::new(node, Some(Comparable::new(comparable_snapshot::<S>)))
            .complete(log, disk)
    }

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn DiskTracker> {
        Box::new(ServiceDisk::new(node, Comparable::new(comparable_snapshot::<S>)))
    }

    fn follow_all(self: Arc<Self>, servers: u32) -> Vec<Box<dyn DiskTracker>> {
        let comparable = Comparable::new(comparable_snapshot::<S>);
        (1..=servers)
            .map(|n| Box::new(ServiceDisk::new(NodeId(n), comparable.clone())) as _)
            .collect()
    }

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        let others = [S::CLIENT_KINDS, S::GROUP_KINDS, &[EXPORT, ADMIN, ROOM, CLOCK]];
        let is_raft = !others.iter().any(|kinds| kinds.contains(&kind));
        if is_raft { ShardlabRaft.decode(kind, direction, body) } else { None }
    }

    fn describe(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        message_text::describe(direction, body).filter(|_| ![ADMIN, ROOM, CLOCK].contains(&kind))
    }

    fn handlers(&self) -> Vec<(Kind, Option<String>)> {
        let place = handler!("rsm/server.rs", accept_requests);
        let kinds = S::CLIENT_KINDS.iter().chain(S::GROUP_KINDS);
        kinds.map(|kind| (*kind, place.clone())).chain(ShardlabRaft.handlers()).collect()
    }

    fn kinds(&self, part: MessageClass) -> &'static [Kind] {
        match part {
            MessageClass::ClientRequest | MessageClass::ClientReply => S::CLIENT_KINDS,
            MessageClass::ServiceRequest | MessageClass::ServiceReply => S::GROUP_KINDS,
            _ => ShardlabRaft.kinds(part),
        }
    }

    fn options(&self) -> SystemOptions {
        let mut options = ShardlabRaft.options();
        options.capabilities = Capabilities {
            own_state: true,
            snapshot_digests: true,
            engines: true,
            groups: S::HAS_GROUPS,
            transactions: self.as_kv().is_some(),
            ..options.capabilities
        };
        options
    }

    fn digest_of_snapshot(&self, content: &[u8]) -> Option<u64> {
        S::digest_of_snapshot(content).ok()
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        self.0.as_kv()
    }

    fn as_controller(&self) -> Option<&dyn ControllerSystem> {
        self.0.as_controller()
    }

    fn bugs(&self) -> Vec<BugInfo> {
        crate::bugs::cards(S::NAME)
    }
}

const DRIFT: Drift = Drift { slowest: *LEASE_RATES.start(), fastest: *LEASE_RATES.end() };

/// [`raft::Config::max_backlog_bytes`] with the disk engine: so small that runs reach it.
const MAX_BACKLOG_BYTES: u64 = 2_000;

/// The settings of a server. Bugs of the service are not planted yet.
pub fn config(env: &Env, setup: &PeerSetup) -> (raft::Config, DriverOptions, ServiceConfig) {
    let knobs = &setup.knobs;
    let mut raft = raft_lab::config(setup);
    raft.lease = (knobs.reads == ReadMode::Lease).then_some(DRIFT);
    let defaults = ServiceConfig::default();
    let is_on_disk = match knobs.engines {
        Engines::Memory => false,
        Engines::Disk => true,
        Engines::Alternating => (setup.me.0 + env.boot().0).is_multiple_of(2),
    };
    let engine = EngineConfig {
        kind: if is_on_disk { EngineKind::Disk } else { EngineKind::Memory },
        cache_bytes: knobs.cache_bytes.into(),
        buffer_bytes: knobs.buffer_bytes.into(),
        transfer_rate: knobs.transfer_rate.map(u64::from),
    };
    raft.retained_bytes = knobs.retained_log_bytes.into();
    raft.transfer_log_bytes = (raft.retained_bytes > 0).then_some(2 * raft.retained_bytes);
    if is_on_disk {
        raft.max_backlog_bytes = MAX_BACKLOG_BYTES;
    }
    let service = ServiceConfig {
        engine,
        max_sessions: knobs.max_sessions.into(),
        snapshot_after: knobs.snapshot_bytes.map(u64::from),
        reads: if knobs.reads == ReadMode::Log || !knobs.noop {
            Reads::ThroughLog
        } else {
            Reads::ReadIndex
        },
        change_log_bytes: knobs.change_log_bytes.into(),
        max_waiting_reads: knobs.max_pending.map_or(defaults.max_waiting_reads, |it| it as usize),
        ..defaults
    };
    (raft, raft_lab::options(setup), service)
}

/// In bytes per second: so slow that checkpoints and snapshots overtake a scrub.
const SCRUB_RATE: u64 = 4_000;

/// Starts a server, and its scrubs if the plan asks for them.
pub(crate) async fn boot(
    env: Env,
    config: impl ServerConfig,
    observer: Observer,
) -> Result<Node, BootError> {
    Ok(boot_server(env, config, observer).await?.node().clone())
}

pub(crate) async fn boot_server(
    env: Env,
    config: impl ServerConfig,
    observer: Observer,
) -> Result<Server, BootError> {
    let server = Server::boot(env.clone(), config, Some(observer)).await?;
    if let Some(pause) = settings::SCRUB_PAUSE_MILLIS.get(&env.tuning()).map(Duration::from_millis)
    {
        env.spawn(scrub_intact_files(env.clone(), server.clone(), pause));
    }
    Ok(server)
}

async fn scrub_intact_files(env: Env, server: Server, pause: Duration) {
    loop {
        env.sleep(pause).await;
        let problems = server.storage().scrub(SCRUB_RATE, |_| {}).await.problems;
        assert!(problems.is_empty(), "a scrub of intact files reports {problems:?}");
    }
}

/// The retry policy of clients in a plan.
pub fn retry_policy(knobs: &Knobs) -> RetryPolicy {
    RetryPolicy { attempt_timeout: knobs.attempt_timeout.0 / 4, ..RetryPolicy::default() }
}

/// The same retry policy, for an operation that must end at `deadline`.
pub fn retry_policy_until(deadline: Time, env: &Env, policy: RetryPolicy) -> RetryPolicy {
    RetryPolicy { deadline: deadline.since(env.now()), ..policy }
}

/// What the clerk of a plan demands of a read that any server may answer.
pub fn consistency(may_be_stale: bool) -> Consistency {
    if may_be_stale { Consistency::Stale } else { Consistency::Linearizable }
}

/// Converts the reply of any server for the laboratory.
pub fn replica_reply(answer: ClerkReply, staleness: Option<Staleness>) -> ReplicaReply {
    let (stale_from, age) = staleness.map(|Staleness { server, age }| (server, age)).unzip();
    ReplicaReply { answer, stale_from, age }
}

/// Converts a clerk's failure for the laboratory.
pub fn to_call_error(failure: Failure) -> CallError {
    match failure {
        Failure::TooLarge(it) if it.is_lack_of_room() => CallError::Refused,
        Failure::TooLarge(_)
        | Failure::CrossShard
        | Failure::TokenAcrossShards
        | Failure::InvalidCondition => CallError::Unsupported,
        _ if failure.may_have_executed() => CallError::Unknown,
        _ => CallError::Refused,
    }
}

/// Forwards the observations of a replica to the laboratory.
fn observer(tell: ServiceObserver) -> Observer {
    Box::new(move |observation: Observation<'_>| match observation {
        Observation::Applied {
            index, term, payload: Payload::Membership(members), digest, ..
        } => {
            let term = Some(term);
            let members = Members::from(members.clone());
            tell.notify(ServiceEvent::Reconfigured { index, term, members: &members, digest });
        }
        Observation::Applied { index, term, payload, executed, digest } => {
            let command = match payload {
                Payload::Command(command) => Some(command),
                Payload::Noop | Payload::Membership(_) => None,
            };
            tell.notify(ServiceEvent::Applied {
                index,
                term: Some(term),
                command,
                executed,
                digest,
            });
        }
        Observation::Refused { index, request, is_query } => {
            tell.notify(ServiceEvent::RefusedByState { index, request, is_query });
        }
        Observation::Restored { index, digest } => {
            tell.notify(ServiceEvent::Restored { index, digest })
        }
        Observation::Snapshot { .. } => {}
    })
}

/// Converts a snapshot to the form that the laboratory compares: the digest of its state. A
/// snapshot that does not decode gets the digest `u64::MAX`.
fn comparable_snapshot<S: LabService>(index: Index, content: &[u8]) -> Bytes {
    let digest = S::digest_of_snapshot(content).unwrap_or(u64::MAX);
    // Keep the size of the original, because the check `resources` uses it.
    let ballast = Bytes::copy_from_slice(content);
    labgob::encode(&ServiceSnapshot { index, digest, ballast })
        .expect("it is hardly larger than the original")
        .into()
}

/// A server of a service. The service consumes the deliveries of Raft and takes the snapshots.
struct ServicePeer(Node);

impl RaftPeer for ServicePeer {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        RaftPeer::start(&self.0, command)
    }

    fn state(&self) -> (Term, bool) {
        self.0.state()
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn transfer(&self, to: NodeId) {
        self.0.transfer(to);
    }

    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        RaftPeer::reconcile_membership(&self.0, voters)
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        RaftPeer::read(&self.0)
    }

    fn queue_lengths(&self) -> Vec<(&'static str, usize)> {
        self.0.watch_queues()
    }
}
