//! A follower catches up over a slow link, and each byte travels about once.

use crate::world::{Cluster, Parts, Service, run_observed};
use labrpc::sim::{
    DiskVersion, DurationRange, EventTime, NetConditions, Observed, Observer, SimCommand,
    SimDuration, SimHandle, View,
};
use labrpc::{Env, Event, NodeId};
use shardlab::kvraft::{self, Bug, Clerk, KvConfig, RetryPolicy};
use shardlab::raft::{self, Node, Role};
use shardlab::rsm::{self, EngineKind};
use std::time::Duration;

const LATE: NodeId = NodeId(3);
const VALUE: u64 = 10_000;
const KEYS: u64 = 400;
const STATE: u64 = KEYS * VALUE;
/// 4 and 20 Mbit/s.
const RATES: [u64; 2] = [500_000, 2_500_000];

/// A store with the chunks of a real node, and little memory for its log.
struct PacedStore;

impl Service for PacedStore {
    type Clerk = Clerk;
    type Bug = Bug;

    async fn boot(env: Env, parts: Parts<Bug>, observer: rsm::Observer) -> Node {
        let Parts { raft, options, service, .. } = parts;
        let raft = raft::Config { chunk: 256 << 10, transfer_log_bytes: Some(200_000), ..raft };
        let config = KvConfig { raft, options, service };
        kvraft::Server::boot(env, config, Some(observer)).await.unwrap().node().clone()
    }

    fn clerk(env: Env, servers: Vec<NodeId>, patience: RetryPolicy) -> Clerk {
        Clerk::new(env, servers, patience)
    }
}

/// What has happened since the late follower started.
#[derive(Clone, Copy, Default, Debug)]
struct Tally {
    sent: u64,
    written: u64,
    installed: u32,
    timeouts: u32,
    largest_archive: u64,
    archive: u64,
    has_caught_up: bool,
}

impl Observer for Tally {
    fn observe(
        &mut self,
        _: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        match *seen {
            Observed::Booting { node: LATE, .. } => *self = Tally::default(),
            Observed::Sent { packet, .. } if packet.to == LATE => {
                self.sent += packet.body.len() as u64;
            }
            Observed::Emitted { node: LATE, event: Event::Installed { .. } } => self.installed += 1,
            Observed::Emitted { event: Event::Role { role: Role::PreCandidate, .. }, .. } => {
                self.timeouts += 1;
            }
            Observed::Disk { node, .. } if node != LATE => {
                let size = |node| {
                    let disk = world.disk(NodeId(node), DiskVersion::Current);
                    let files = disk.files().filter(|file| file.starts_with("archive-"));
                    files.map(|file| disk.read(file).unwrap().len() as u64).sum::<u64>()
                };
                self.archive = size(1) + size(2);
                self.largest_archive = self.largest_archive.max(self.archive);
            }
            _ => {}
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct CatchUp {
    engine: EngineKind,
    /// In bytes per second: the link, and the client's writes.
    rate: u64,
    load: u64,
    /// The writes that the follower misses.
    missed: u64,
    has_snapshots: bool,
    /// Lets the transfer be slower than the writes.
    transfer_rate: Option<u64>,
}

fn cases() -> impl Iterator<Item = CatchUp> {
    let (load, missed, has_snapshots, transfer_rate) = (0, KEYS, true, None);
    let engines = [EngineKind::Memory, EngineKind::Disk].into_iter();
    engines.flat_map(move |engine| {
        RATES.map(|rate| CatchUp { engine, rate, load, missed, has_snapshots, transfer_rate })
    })
}

/// Keeps the order of messages, as TCP does.
fn links(bandwidth: Option<u64>) -> NetConditions {
    let delay = DurationRange::exactly(SimDuration::micros(200));
    NetConditions { delay, bandwidth, ..NetConditions::default() }
}

async fn put(clerk: &mut Clerk, nth: u64) {
    clerk.put(format!("key{}", nth % KEYS), vec![nth as u8; VALUE as usize]).await.unwrap();
}

async fn write_steadily(lab: SimHandle, mut clerk: Clerk, load: u64) {
    let start = lab.now();
    for nth in (1..).take_while(|_| load > 0) {
        put(&mut clerk, nth).await;
        lab.with_observer(|tally: &mut Tally| tally.written += VALUE);
        lab.sleep_until(start + Duration::from_micros(nth * VALUE * 1_000_000 / load)).await;
    }
}

/// Runs for as long as the link needs for 2.5 times the state.
fn catch_up(case: CatchUp) -> Tally {
    run_observed(1, links(None), Tally::default(), move |lab| async move {
        let mut cluster = Cluster::<PacedStore>::of(&lab, 3);
        cluster.service.engine.kind = case.engine;
        cluster.service.engine.transfer_rate = case.transfer_rate;
        cluster.service.snapshot_after = case.has_snapshots.then_some(300_000);
        cluster.start();
        lab.sleep(Duration::from_millis(100)).await;
        lab.execute(SimCommand::Crash { node: LATE, power: false });
        let (others, retry) = (vec![NodeId(1), NodeId(2)], RetryPolicy::default());
        let fill = move |mut clerk| async move {
            for nth in 0..case.missed {
                put(&mut clerk, nth).await;
            }
        };
        cluster.client_of(others.clone(), retry, fill).await;
        lab.sleep(Duration::from_secs(3)).await;
        lab.execute(SimCommand::Net(links(Some(case.rate))));
        lab.execute(SimCommand::Boot { node: LATE });
        let handle = lab.clone();
        drop(cluster.client_of(others, retry, move |it| write_steadily(handle, it, case.load)));
        lab.sleep(Duration::from_millis(2_500 * STATE / case.rate)).await;
        let has_caught_up = cluster.seen(|seen| seen[2].index.0 + 2 >= seen[0].index.0);
        Tally { has_caught_up, ..lab.with_observer(|tally: &mut Tally| *tally) }
    })
}

fn catches_up_smoothly(case: CatchUp) -> Tally {
    let tally = catch_up(case);
    println!("{case:?}: {tally:?}");
    assert!(tally.sent <= STATE * 11 / 10 + tally.written && tally.has_caught_up);
    assert_eq!((tally.installed, tally.timeouts), (case.has_snapshots.into(), 0));
    assert_eq!(tally.archive, 0, "the leader removes its archive");
    tally
}

#[test]
fn a_snapshot_travels_once() {
    cases().for_each(|case| _ = catches_up_smoothly(case));
}

#[test]
fn overwritten_values_do_not_travel_beside_the_snapshot() {
    for missed in [KEYS * 3 / 2, KEYS * 2] {
        let tally = catches_up_smoothly(CatchUp { missed, ..cases().next().unwrap() });
        assert_eq!(tally.largest_archive, 0);
    }
}

#[test]
fn missed_entries_travel_once_and_leave_room_for_heartbeats() {
    cases()
        .take(2)
        .for_each(|case| _ = catches_up_smoothly(CatchUp { has_snapshots: false, ..case }));
}

#[test]
fn a_follower_catches_up_while_clients_use_a_quarter_of_the_link() {
    for case in cases() {
        let tally = catches_up_smoothly(CatchUp { load: case.rate / 4, ..case });
        assert!(tally.written >= STATE * 6 / 10, "the client keeps its rate");
        assert!(case.engine == EngineKind::Memory || tally.largest_archive > 0);
    }
}

#[test]
fn a_leader_does_not_fill_its_disk_for_a_follower_that_loses_ground() {
    let case = cases().last().unwrap();
    let tally =
        catch_up(CatchUp { load: case.rate / 4, transfer_rate: Some(case.rate / 6), ..case });
    assert!(!tally.has_caught_up && tally.written > STATE / 2, "{tally:?}");
    assert!(tally.largest_archive < tally.written / 2 && tally.archive == 0, "{tally:?}");
}

#[test]
fn an_idle_leader_deletes_the_archive_of_a_follower_that_is_removed() {
    run_observed(1, links(None), Tally::default(), |lab| async move {
        let mut cluster = Cluster::<PacedStore>::of(&lab, 3);
        cluster.service.engine.kind = EngineKind::Disk;
        cluster.service.snapshot_after = Some(300_000);
        cluster.start();
        lab.sleep(Duration::from_millis(100)).await;
        lab.execute(SimCommand::Crash { node: LATE, power: false });
        let write = |count| {
            let others = vec![NodeId(1), NodeId(2)];
            cluster.client_of(others, RetryPolicy::default(), move |mut clerk| async move {
                for nth in 0..count {
                    put(&mut clerk, nth).await;
                }
            })
        };
        write(KEYS).await;
        lab.sleep(Duration::from_secs(3)).await;
        lab.execute(SimCommand::Net(links(Some(RATES[0]))));
        lab.execute(SimCommand::Boot { node: LATE });
        lab.sleep(Duration::from_secs(1)).await;
        write(KEYS / 4).await;
        lab.sleep(Duration::from_millis(500)).await;
        let archive = || lab.with_observer(|tally: &mut Tally| tally.archive);
        assert!(archive() > 0);

        let leader = cluster.node(cluster.leader().unwrap());
        leader.propose_membership_change(raft::MembershipChange::Remove(LATE)).await.unwrap();
        lab.sleep(Duration::from_secs(1)).await;
        assert_eq!(archive(), 0);
    });
}

#[test]
fn a_value_that_takes_seconds_on_the_links_causes_no_election() {
    run_observed(1, links(None), Tally::default(), |lab| async move {
        let cluster = Cluster::<PacedStore>::of(&lab, 3);
        cluster.start();
        let retry = RetryPolicy { attempt_timeout: Duration::from_secs(9), ..Default::default() };
        let put = |mut clerk: Clerk| async move { clerk.put("key", vec![7; 1_000_000]).await };
        // The links were fast a moment ago.
        cluster.client(retry, put).await.unwrap();
        lab.sleep(Duration::from_secs(1)).await;
        lab.execute(SimCommand::Net(links(Some(RATES[0]))));
        lab.with_observer(|tally: &mut Tally| tally.timeouts = 0);
        let written = cluster.client(retry, put);
        lab.sleep(Duration::from_secs(9)).await;
        assert_eq!(lab.with_observer(|tally: &mut Tally| tally.timeouts), 0);
        written.await.unwrap();
    });
}
