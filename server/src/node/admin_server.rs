//! Answers the admin requests to a node of a cluster.

use super::disk_monitor::DiskMonitor;
use super::event_recorder::EventRecorder;
use crate::cluster::admin::{AdminReply, AdminRequest, MAY_SERVE_ALL};
use crate::cluster::features::PeerFeatures;
use crate::cluster::load::LoadRecorder;
use crate::cluster::pings::SilentPeers;
use crate::cluster::registry::{NodeInfo, Registry};
use crate::cluster::scrub::Scrubber;
use crate::cluster::status::{self, DiskSpace, NodeCounters, Status};
use crate::metrics::Metrics;
use futures::FutureExt;
use labrpc::Env;
use labrpc::net::{AdminRequests, Counters, Host};
use shardlab::operations::{ServerState, log_page, membership_step, server_state};
use shardlab::raft::EntryId;
use shardlab::rsm;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct Admin {
    pub host: Arc<Host>,
    pub own: NodeInfo,
    pub server: rsm::Server,
    pub registry: Registry,
    pub metrics: Arc<Metrics>,
    pub load: LoadRecorder,
    pub recorder: Arc<EventRecorder>,
}

impl Admin {
    pub async fn serve(self, requests: AdminRequests, stop_requested: Arc<AtomicBool>) {
        let Admin { host, own, server, registry, metrics, load, recorder } = self;
        let (env, scrubber) = (host.env(), Scrubber::default());
        let silent = SilentPeers::default();
        env.spawn(silent.clone().monitor(env.clone(), registry.clone()));
        let storage = server.storage().clone();
        let disk = DiskMonitor {
            host: host.clone(),
            name: own.name.clone(),
            dir: own.data_dir.clone(),
            room_for_data: Box::new(move || storage.room_for_data()),
        };
        let disk = disk.start();
        loop {
            let request = requests.accept().await;
            match labgob::decode(&request.body) {
                Ok(AdminRequest::Registry(theirs)) => {
                    registry.learn(&host, theirs);
                    reply(&env, &request, &AdminReply::Registry(registry.entries()));
                }
                Ok(AdminRequest::ReconcileMembership(voters)) => {
                    let (env, raft) = (env.clone(), server.node().clone());
                    let known = registry.with_role(own.role);
                    host.env().spawn(async move {
                        let step = membership_step(&env, &raft, &voters, &known).await;
                        reply(&env, &request, &AdminReply::Step(step));
                    });
                }
                Ok(AdminRequest::Stop) => {
                    tracing::info!(target: "shardlab::node", node = %env.id(), "{} requested a stop", request.from);
                    reply(&env, &request, &AdminReply::Stopping);
                    stop_requested.store(true, Ordering::Relaxed);
                }
                // In a separate task: a slow service must not delay registry exchanges.
                Ok(AdminRequest::Status) => {
                    let (env, own, server) = (env.clone(), own.clone(), server.clone());
                    let counters = host.counters();
                    record_storage(&metrics, &server);
                    host.env().spawn(async move {
                        let status = status_of(&env, own, &server, counters).await;
                        reply(&env, &request, &AdminReply::Status(Box::new(status)));
                    });
                }
                Ok(AdminRequest::Log(prev)) => {
                    env.spawn(send_log(env.clone(), server.clone(), prev, request))
                }
                Ok(AdminRequest::Room) => reply(&env, &request, &own_room(&server)),
                Ok(AdminRequest::Disk) => reply(&env, &request, &AdminReply::Disk(disk.report())),
                Ok(AdminRequest::Ping) => reply(&env, &request, &AdminReply::Pong),
                Ok(AdminRequest::Features) => reply(&env, &request, &own_features()),
                Ok(AdminRequest::SilentPeers) => {
                    reply(&env, &request, &AdminReply::SilentPeers(silent.list(&host, &registry)));
                }
                Ok(AdminRequest::Load) => reply(&env, &request, &AdminReply::Load(load.report())),
                Ok(AdminRequest::Scrub { id, rate }) => {
                    let storage = server.storage().clone();
                    let scrub = |report| async move { storage.scrub(rate, report).await }.boxed();
                    let progress = scrubber.request(&env, id, scrub);
                    reply(&env, &request, &AdminReply::Scrub(progress));
                }
                Ok(AdminRequest::RecentEvents) => {
                    env.spawn(send_events(env.clone(), recorder.clone(), request));
                }
                Ok(AdminRequest::MayServeAll(_)) => {
                    let yes = AdminReply::MayServeAll(MAY_SERVE_ALL, registry.entries());
                    reply(&env, &request, &yes);
                }
                // The request may come from a newer version. Its sender gets no reply and times
                // out.
                Err(_) => {}
            }
        }
    }
}

async fn send_log(env: Env, server: rsm::Server, prev: Option<EntryId>, request: labrpc::Request) {
    reply(&env, &request, &AdminReply::Log(log_page(server.node(), prev).await));
}

async fn send_events(env: Env, recorder: Arc<EventRecorder>, request: labrpc::Request) {
    let events = env.run_blocking(move || recorder.last_minute()).await;
    reply(&env, &request, &AdminReply::RecentEvents(events));
}

fn record_storage(metrics: &Metrics, server: &rsm::Server) {
    metrics.set_storage(server.storage().live_bytes(), server.storage().room_for_data());
}

fn own_room(server: &rsm::Server) -> AdminReply {
    AdminReply::Room(server.storage().room_for_data())
}

fn own_features() -> AdminReply {
    AdminReply::Features(PeerFeatures::own())
}

fn reply(env: &Env, request: &labrpc::Request, reply: &AdminReply) {
    env.reply(request, labgob::encode(reply).expect("a reply is far below the size limit"));
}

async fn status_of(env: &Env, own: NodeInfo, server: &rsm::Server, counters: Counters) -> Status {
    let raft = server.node();
    let ServerState { is_leader, term, leader, log, members, service, .. } =
        server_state(env, own.role, raft).await;
    let connected = counters.peers.iter().filter(|(_, peer)| peer.connections > 0);
    let NodeInfo { id, name, role, boot, data_dir, .. } = own;
    let view = raft.view();
    Status {
        id,
        name,
        role,
        boot,
        pid: std::process::id(),
        state: status::state_name(view.role).into(),
        is_leader,
        term,
        vote: view.vote,
        leader,
        log,
        members,
        accepted_by: connected.map(|(peer, _)| *peer).collect(),
        service,
        counters: NodeCounters::new(counters, raft.totals(), server.storage().cache_stats()),
        disk_space: DiskSpace::of(Path::new(&data_dir)),
    }
}
