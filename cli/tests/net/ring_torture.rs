//! A ring of real processes under faults, judged by the oracle of the simulator.
//!
//! Nodes are killed, suspended and cut off while clients read, write and delete. One node joins,
//! one leaves, and one loses its disk. The variables `SHARDLAB_TORTURE_SEED`, `_ROUNDS` and `_BUG`
//! work as in `torture`.

use crate::sandbox::{Sandbox, wait_until};
use crate::torture::links::Links;
use crate::torture::tests::{IN_OWN_NETWORK, read_variable, run_in_own_network, torture_seed};
use bytes::Bytes;
use labrpc::{NodeId, Rng, lock};
use rustix::process::Signal;
use server::processes::{running_pid_in, signal_in};
use server::ring::{RingConnection, RingFile, RingNodeEntry, RingStatuses};
use shardlab::ring::{Bug, CausalContext, MoveTarget, Quorums, RingError, WriteRequest};
use sim::oracle::Mark;
use sim::oracle::ring::{RingClientStep, RingOracle};
use sim::system::ring::{KeyState, RingQuorums, RingState, WriteOutcome};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use testkit::tool::skip;
use tokio::runtime::Runtime;

/// The last node joins during the test.
const NODES: u32 = 6;
const KEYS: u64 = 40;
const CLIENTS: u32 = 6;
const FAULTS_PER_ROUND: u32 = 6;

/// What the clients share.
struct RingLoad {
    connection: RingConnection,
    oracle: Mutex<RingOracle>,
    is_over: AtomicBool,
}

fn key(number: u64) -> Bytes {
    format!("k{number}").into()
}

/// Reads a key, and then mostly writes it. Every other client has sloppy quorums.
async fn run_client(load: Arc<RingLoad>, number: u32, mut rng: Rng) {
    let (mut clerk, sloppy) = (load.connection.clerk(), number.is_multiple_of(2));
    let (quorums, chosen) =
        (RingQuorums { r: 2, w: 2, sloppy }, Some(Quorums { r: 2, w: 2, sloppy }));
    let report = |step| lock(&load.oracle).client_step(number, &step);
    let mut contexts: BTreeMap<Bytes, CausalContext> = BTreeMap::new();
    for nth in (0..).take_while(|_| !load.is_over.load(Ordering::Relaxed)) {
        let key = key(rng.below(KEYS));
        report(RingClientStep::Get { key: key.clone(), quorums });
        let read = clerk.get(key.clone(), chosen, load.connection.deadline()).await.ok();
        contexts.extend(read.iter().map(|read| (key.clone(), read.context.clone())));
        report(RingClientStep::Got(read.map(|read| read.values)));
        tokio::time::sleep(Duration::from_millis(rng.below(40))).await;
        if rng.chance(700_000) {
            let value = rng.chance(850_000).then(|| Bytes::from(format!("{number}.{nth}")));
            report(RingClientStep::Write { key: key.clone(), value: value.clone(), quorums });
            let context = contexts.get(&key).cloned().unwrap_or_default();
            let write = WriteRequest { key, value, context, quorums: chosen };
            report(RingClientStep::Written(
                match clerk.write(write, load.connection.deadline()).await {
                    Ok(()) => WriteOutcome::Acknowledged,
                    Err(RingError::Unknown) => WriteOutcome::Unknown,
                    Err(_) => WriteOutcome::Refused,
                },
            ));
        }
    }
}

struct RingNemesis {
    sandbox: Sandbox,
    file: RingFile,
    /// `None` if the process has no network of its own.
    links: Option<Links>,
    runtime: Runtime,
    load: Arc<RingLoad>,
    rng: Rng,
    starts: u32,
}

impl RingNemesis {
    fn new(sandbox: Sandbox, seed: u64, bug: Option<Bug>) -> RingNemesis {
        let names = Vec::from_iter((1..=NODES).map(|id| NodeId(id).to_string()));
        let links = std::env::var_os(IN_OWN_NETWORK).map(|_| Links::create(&names).unwrap());
        let ports = server::processes::free_ports(names.len()).unwrap();
        let nodes = (1..).zip(&names).zip(ports).map(|((id, name), port)| RingNodeEntry {
            id: NodeId(id),
            zone: id % 3,
            address: links
                .as_ref()
                .map_or(format!("127.0.0.1:{port}"), |it| it.sockets(name)[0].clone()),
            http: None,
            initial_virtual_nodes: (id < NODES).then_some(16),
            has_left: false,
        });
        let (dir, nodes, secret_file) =
            (sandbox.root.join("r"), nodes.collect(), Some("secret".into()));
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("secret"), "0123456789abcdef").unwrap();
        let (ring, n, r, w, sloppy, lww_prefixes, token_file) =
            (7, 3, 2, 2, true, Vec::new(), None);
        let mut file = RingFile {
            dir,
            ring,
            n,
            r,
            w,
            sloppy,
            lww_prefixes,
            secret_file,
            token_file,
            bug,
            nodes,
            ..RingFile::default()
        };
        if !seed.is_multiple_of(3) {
            // With so small a buffer, many kills meet a checkpoint.
            file.storage.engine = Some(server::Engine::Disk);
            file.storage.buffer = Some("16KiB".parse().unwrap());
        }
        file.save().unwrap();
        let runtime = Runtime::new().unwrap();
        let connection =
            runtime.block_on(async { RingConnection::new(&file, None, Duration::from_secs(2)) });
        let (oracle, is_over) = (Mutex::new(RingOracle::new(3)), AtomicBool::new(false));
        let load = Arc::new(RingLoad { connection: connection.unwrap(), oracle, is_over });
        RingNemesis {
            sandbox,
            file,
            links,
            runtime,
            load,
            rng: Rng::new(seed, "nemesis"),
            starts: 0,
        }
    }

    fn is_running(&self, id: NodeId) -> bool {
        running_pid_in(&self.file.data_dir(id)).unwrap().is_some()
    }

    fn start(&mut self, id: NodeId) {
        let (name, program) = (id.to_string(), env!("CARGO_BIN_EXE_shardlab"));
        let mut command = match self.links {
            Some(_) => Links::inside(&name, program),
            None => std::process::Command::new(program),
        };
        command.args(["ring", "run", &name, "--dir"]).arg(&self.file.dir);
        self.starts += 1;
        self.sandbox.spawn_command(command, &format!("{}-{name}.log", self.starts));
        wait_until("the node runs", || self.is_running(id).then_some(()));
    }

    fn signal(&self, id: NodeId, signal: Signal) {
        assert!(signal_in(&self.file.data_dir(id), signal).unwrap(), "{id} has stopped by itself");
        wait_until("the node exits", || {
            (signal != Signal::KILL || !self.is_running(id)).then_some(())
        });
    }

    fn pause(&mut self, millis: std::ops::RangeInclusive<u64>) {
        std::thread::sleep(Duration::from_millis(self.rng.in_range(millis)));
    }

    /// Begins a fault, and ends it.
    fn inject(&mut self) {
        let mut nodes = Vec::from_iter((1..=NODES).map(NodeId));
        self.rng.shuffle(&mut nodes);
        let (hit, others) = nodes.split_at(*self.rng.pick(&[1, 2, 3, 3]));
        let fault = *self.rng.pick(&["kill", "kill all", "suspend", "cut", "cut"]);
        println!("{fault}: {hit:?}");
        let pairs =
            hit.iter().flat_map(|one| others.iter().flat_map(move |it| [[one, it], [it, one]]));
        let pairs = Vec::from_iter(pairs.map(|pair| pair.map(NodeId::to_string)));
        if let (Some(links), "cut") = (&mut self.links, fault) {
            pairs.iter().for_each(|[from, to]| links.cut(from, to));
            std::thread::sleep(Duration::from_millis(self.rng.in_range(500..=3_000)));
            pairs.iter().for_each(|[from, to]| links.restore(from, to));
        } else if fault.starts_with("kill") {
            let (hit, longest) = if fault == "kill" { (hit, 2_500) } else { (&nodes[..], 300) };
            hit.iter().for_each(|id| self.signal(*id, Signal::KILL));
            self.pause(0..=longest);
            hit.iter().for_each(|id| self.start(*id));
        } else {
            hit.iter().for_each(|id| self.signal(*id, Signal::STOP));
            self.pause(200..=2_500);
            hit.iter().for_each(|id| self.signal(*id, Signal::CONT));
        }
        self.pause(300..=1_200);
    }

    fn start_move(&self, id: NodeId, virtual_nodes: u32) {
        println!("{id} moves to {virtual_nodes} virtual nodes");
        let (connection, target) =
            (&self.load.connection, MoveTarget { virtual_nodes, range: None });
        let clerk = connection.clerk();
        wait_until("the move begins", || {
            self.runtime.block_on(clerk.start_move(id, target, connection.deadline())).ok()
        });
    }

    /// Returns the violations. With a planted bug, the first one ends the test.
    fn run(mut self, seed: u64, rounds: u32) -> Vec<(&'static str, String)> {
        println!("seed {seed}");
        (1..=NODES).for_each(|id| self.start(NodeId(id)));
        let client =
            |number| run_client(self.load.clone(), number, Rng::new(seed, &format!("{number}")));
        let clients =
            Vec::from_iter((1..=CLIENTS).map(|number| self.runtime.spawn(client(number))));
        let leaver = NodeId(self.rng.in_range(2..=5) as u32);
        self.start_move(NodeId(NODES), 16);
        for nth in 0..rounds * FAULTS_PER_ROUND {
            if nth == 2 {
                self.start_move(leaver, 0);
            }
            self.inject();
            if self.file.bug.is_some() && !lock(&self.load.oracle).violations.is_empty() {
                return lock(&self.load.oracle).violations.clone();
            }
        }
        // Last, because a strict read promises nothing after the loss of a disk.
        if seed.is_multiple_of(2) {
            println!("S1 loses its disk");
            self.signal(NodeId(1), Signal::KILL);
            lock(&self.load.oracle).disk_lost(false);
            std::fs::remove_dir_all(self.file.data_dir(NodeId(1))).unwrap();
            self.start(NodeId(1));
            self.pause(500..=500);
        }
        self.load.is_over.store(true, Ordering::Relaxed);
        clients.into_iter().for_each(|client| self.runtime.block_on(client).unwrap());
        self.verify(leaver)
    }

    fn verify(&self, leaver: NodeId) -> Vec<(&'static str, String)> {
        let connection = &self.load.connection;
        wait_until("the ring converges", || {
            has_converged(&self.runtime.block_on(connection.statuses()), leaver).then_some(())
        });
        let (mut clerk, all) = (connection.clerk(), Some(Quorums { r: 3, w: 3, sloppy: false }));
        let keys = (0..KEYS).map(key).map(|key| {
            let read =
                || self.runtime.block_on(clerk.get(key.clone(), all, connection.deadline())).ok();
            let values = wait_until("all homes reply", read).values;
            (key, KeyState { values, digest: 0, homes: Vec::new() })
        });
        let state = RingState { keys: keys.collect(), ..RingState::default() };
        let mut oracle = lock(&self.load.oracle);
        oracle.check_final_states(&[(NodeId(1), state)].into());
        let (writes, siblings) = (oracle.acknowledged(), oracle.marks[Mark::SiblingsRead as usize]);
        println!("{writes} acknowledged writes, {siblings} reads of siblings, {:?}", oracle.waived);
        assert!(writes >= 50 && siblings > 0, "the load is too small to show anything");
        oracle.violations.clone()
    }
}

/// Whether both moves have ended, all homes agree, and no hint or tombstone is left.
fn has_converged(statuses: &RingStatuses, leaver: NodeId) -> bool {
    statuses.len() == NODES as usize
        && statuses.values().filter(|status| status.node != leaver).all(|status| {
            let agrees = |(peer, member): (&NodeId, &shardlab::ring::MemberStatus)| {
                let theirs = statuses[peer].members.get(&status.node).map(|it| it.merkle_root);
                *peer == leaver && member.row.has_left
                    || *peer != leaver
                        && member.state() == "up"
                        && theirs == Some(member.merkle_root)
            };
            let own = status.members.get(&status.node).and_then(|own| own.load.as_ref());
            status.members.len() == NODES as usize
                && status.members.iter().all(agrees)
                && status.hints == 0
                && own.is_some_and(|load| load.tombstones == 0)
        })
}

#[test]
fn a_ring_keeps_its_promises_under_process_and_network_faults() {
    const NAME: &str = "ring_torture::a_ring_keeps_its_promises_under_process_and_network_faults";
    if std::env::var_os(IN_OWN_NETWORK).is_none() {
        let Err(reason) = run_in_own_network(NAME) else { return };
        skip(&format!("cuts need network namespaces, so nodes are suspended instead: {reason}"));
    }
    let seed = torture_seed();
    let bug = read_variable::<String>("SHARDLAB_TORTURE_BUG");
    let bug = bug.map(|name| Bug::named(&name).expect("the ring has this bug"));
    let rounds = read_variable("SHARDLAB_TORTURE_ROUNDS").unwrap_or(1);
    let nemesis = RingNemesis::new(Sandbox::exclusive("ring-torture"), seed, bug);
    assert_eq!(nemesis.run(seed, rounds), [], "seed {seed}");
}

#[cfg(feature = "zoo")]
#[test]
fn the_torture_detects_a_planted_bug() {
    let bug = Some(Bug::ProxyLosesContext);
    let violations = RingNemesis::new(Sandbox::exclusive("ring-torture-bug"), 1, bug).run(1, 1);
    assert!(violations.iter().any(|(check, _)| *check == "no-false-conflict"), "{violations:?}");
}
