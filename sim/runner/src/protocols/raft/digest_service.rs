//! The service that the runner puts on top of a Raft, as the course's tester does.
//!
//! Its state is a digest of all commands, small enough to compare after every entry. It applies
//! what Raft delivers, takes snapshots, and reports both to the monitor. Systems with their own
//! state machine report their steps through a [`ServiceObserver`] instead.

use super::RaftRun;
use super::monitor::RaftMonitor;
use crate::execution::{BootObserver, refuse_to_start};
use crate::monitor::{Monitored, end_with_violation};
use crate::reports::ServiceReport;
use bytes::Bytes;
use futures::StreamExt;
use labrpc::sim::{DurationRange, SimHandle};
use labrpc::{EntryPayload, Env, Index, Rng};
use sim_model::system::{ApplyMsg, Booted, PeerSetup, RaftPeer, ServiceEvent, ServiceObserver};
use sim_oracle::{INITIAL_STATE_DIGEST, ServiceSnapshot, extend_state_digest, hash_of_payload};
use std::sync::Arc;

/// Boots the server of a node, and runs the service on top of it.
pub(super) async fn boot(raft: Arc<RaftRun>, env: Env) {
    let RaftRun { lab, shared, .. } = &*raft;
    let group = shared.plan.group_of(env.id()).expect("only servers run a service");
    let code = BootObserver::new(env.clone(), lab.clone(), shared);
    let setup = PeerSetup {
        me: env.id(),
        servers: shared.plan.group_servers(group),
        voters: shared.plan.voter_ids(group),
        group,
        groups: shared.plan.all_groups(),
        knobs: shared.plan.knobs.clone(),
        bug: shared.plan.bug.clone(),
        observer: observer(&env, lab).with_code(Arc::new(code)),
    };
    match raft.system.boot(env.clone(), setup).await {
        Ok(booted) => serve(&raft, &env, booted).await,
        Err(why) => refuse_to_start(env, lab, &why).await,
    }
}

/// Reports the steps of a server with its own state machine.
fn observer(env: &Env, lab: &SimHandle) -> ServiceObserver {
    let (env, lab, run) = (env.clone(), lab.clone(), lab.clone());
    let (node, reporter) = (env.clone(), lab.clone());
    ServiceObserver::new(move |event| match event {
        ServiceEvent::Applied { index, term, command, executed, digest } => {
            let command = command.cloned();
            let report = ServiceReport::StateMachineApplied {
                index,
                term,
                command,
                executed,
                state: digest,
            };
            lab.report_from(&env, &report);
        }
        ServiceEvent::RefusedByState { index, request, is_query } => {
            let report = ServiceReport::Refused { index, request: request.clone(), is_query };
            lab.report_from(&env, &report);
        }
        ServiceEvent::Restored { index, digest } => {
            // The snapshot holds no digest of the commands, so the committed log supplies it.
            let committed = lab.with_monitor_as(|monitor: &mut RaftMonitor| {
                monitor.oracles.ghost_state_of_server(env.id()).committed_state_digest(index)
            });
            let restored = ServiceReport::Restored { index, digest: committed.unwrap_or(u64::MAX) };
            lab.report_from(&env, &restored);
            lab.report_from(&env, &ServiceReport::State { index, state: digest });
        }
        ServiceEvent::Reconfigured { index, term, members, digest } => {
            let hash = hash_of_payload(&EntryPayload::Membership(Box::new(members.clone())));
            lab.report_from(&env, &ServiceReport::Applied { index, term, hash });
            lab.report_from(&env, &ServiceReport::State { index, state: digest });
        }
    })
    .on_members(move |members| _ = reporter.report_from(&node, &ServiceReport::Uses(members)))
    .on_violation(move |check, detail| end_with_violation(&run, check, detail, Default::default()))
}

/// The state of the runner's service.
struct DigestService {
    applied: Index,
    digest: u64,
    snapshot: Index,
}

async fn serve(raft: &RaftRun, env: &Env, booted: Booted) {
    let RaftRun { lab, shared, .. } = raft;
    let Booted { peer, mut applies } = booted;
    if !lab.is_second_process(env) {
        raft.register(env, peer.clone());
    }
    let mut service =
        DigestService { applied: Index(0), digest: INITIAL_STATE_DIGEST, snapshot: Index(0) };
    let mut rng = env.rng("service");
    let knobs = &shared.plan.knobs;
    while let Some(message) = applies.next().await {
        delay(env, &mut rng, shared.apply_delay(env.id())).await;
        if !service.apply(env, lab, message) {
            return;
        }
        peer.applied(service.applied);
        if let Some(every) = knobs.snapshot_every
            && service.applied.0 >= service.snapshot.0 + u64::from(every)
        {
            service.take_snapshot(&*peer, knobs.snapshot_ballast);
        }
    }
}

async fn delay(env: &Env, rng: &mut Rng, range: DurationRange) {
    if range.max.nanos() > 0 {
        env.sleep(rng.duration_between(range.min.0, range.max.0)).await;
    }
}

impl DigestService {
    /// Returns false if this boot has ended.
    fn apply(&mut self, env: &Env, lab: &SimHandle, message: ApplyMsg) -> bool {
        let (index, term, hash) = match message {
            ApplyMsg::Command { index, term, command } => {
                (index, term, hash_of_payload(&EntryPayload::Command(command)))
            }
            ApplyMsg::Noop { index, term } => (index, term, hash_of_payload(&EntryPayload::Noop)),
            ApplyMsg::Membership { index, term, members } => {
                (index, term, hash_of_payload(&EntryPayload::Membership(Box::new(members))))
            }
            ApplyMsg::Snapshot { index, content } => {
                return self.restore(env, lab, index, &content);
            }
        };
        self.applied = index;
        self.digest = extend_state_digest(self.digest, hash);
        lab.report_from(env, &ServiceReport::Applied { index, term, hash })
    }

    fn restore(&mut self, env: &Env, lab: &SimHandle, index: Index, content: &[u8]) -> bool {
        // Content that does not decode gets a digest that no state has, so that the oracle reports
        // it.
        let digest =
            labgob::decode::<ServiceSnapshot>(content).map_or(u64::MAX, |snapshot| snapshot.digest);
        (self.applied, self.snapshot, self.digest) = (index, index, digest);
        lab.report_from(env, &ServiceReport::Restored { index, digest })
    }

    fn take_snapshot(&mut self, peer: &dyn RaftPeer, ballast: u32) {
        self.snapshot = self.applied;
        let ballast = Bytes::from(vec![b'.'; ballast as usize]);
        let snapshot = ServiceSnapshot { index: self.applied, digest: self.digest, ballast };
        peer.snapshot(
            self.applied,
            labgob::encode(&snapshot).expect("a snapshot within the limit").into(),
        );
    }
}
