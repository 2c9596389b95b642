//! Measures the recovery of a node with a long log and no snapshot: the time from its start until
//! it has replayed the log and replies to a client.
//!
//! `cargo bench --package server --bench recovery`
//!
//! The node is the only server of its group, so it must replay the whole log itself. The benchmark
//! writes the log with the regular persister, in synced batches as under load.

use bytes::Bytes;
use futures::future::join;
use labrpc::net::{Host, HostConfig};
use labrpc::persister::Persister;
use labrpc::{Env, NodeId};
use shardlab::kvraft;
use shardlab::raft::{
    self, Entry, EntryId, HardState, Index, LogWrite, Payload, Saved, Term, Write, storage,
};
use shardlab::rsm::{self, LogCommand, RetryPolicy, SessionId};
use shardlab::shardkv::{self, Clerk, GroupCommand, GroupSettings, Timing};
use shardlab::shardmaster::{self, GroupId};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The same allocator as in the `shardlab` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Default number of log entries.
const ENTRIES: u64 = 1_000_000;
/// Entries in each synced batch.
const BATCH: u64 = 64;
/// The number of sessions that write the entries, in turn.
const SESSIONS: u64 = 64;
/// The first session id. Higher than all ids that the controller assigns in this benchmark.
const FIRST_SESSION: u64 = 1_000_000;
const KEYS: u64 = 10_000;
/// The number of measurements.
const STARTS: usize = 5;

const MASTER: NodeId = NodeId(1);
const SERVER: NodeId = NodeId(101);
const CLIENT: NodeId = NodeId(1 << 31);
const GROUP: GroupId = GroupId(1);
const SHARDS: u32 = 16;

fn main() {
    let entries = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(ENTRIES);
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("recovery");
    let _ = fs::remove_dir_all(&root);
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(measure(&root, entries));
    fs::remove_dir_all(&root).unwrap();
}

async fn measure(root: &Path, entries: u64) {
    let master = start(root, MASTER, None).await;
    let at = |host: &Host| host.local_addr().expect("nodes have a listen address").to_string();
    let master_at = at(&master);
    boot_master(&master.env()).await;
    let server = start(root, SERVER, Some((MASTER, master_at.clone()))).await;
    let server_at = at(&server);
    boot(&server.env()).await;
    master.set_peer(SERVER, server_at.clone());
    let mut config = HostConfig::new(CLIENT, 1);
    config.peers = [(MASTER, master_at.clone()), (SERVER, server_at.clone())].into();
    let client = Host::start(config).unwrap();
    let mut masters =
        shardmaster::MasterClerk::new(client.env(), vec![MASTER], RetryPolicy::default());
    masters.join([(GROUP, vec![SERVER])]).await.unwrap();
    let mut clerk = Clerk::new(client.env(), vec![MASTER], RetryPolicy::default());
    clerk.put("first", "there").await.unwrap();
    server.stop().await;
    let bytes = fill(root, entries).await;
    println!("{entries} entries, {} MiB of log, no snapshot", bytes >> 20);
    println!("start    open    all     memory");
    for nth in 1..=STARTS {
        let begun = Instant::now();
        let server = start(root, SERVER, Some((MASTER, master_at.clone()))).await;
        client.set_peer(SERVER, at(&server));
        master.set_peer(SERVER, at(&server));
        let (open, value) = join(
            async {
                boot(&server.env()).await;
                begun.elapsed()
            },
            last_value(&mut clerk, entries),
        )
        .await;
        let all = begun.elapsed();
        assert_eq!(
            value,
            Some(value_of(entries - 1)),
            "the last entry of the log has been applied"
        );
        println!(
            "{nth:>5} {:>6.2}s {:>5.2}s {:>6} MiB",
            open.as_secs_f64(),
            all.as_secs_f64(),
            memory()
        );
        server.stop().await;
    }
    client.stop().await;
    master.stop().await;
}

/// Starts a host on its data directory. `peer` is the node that the host needs to contact, with its
/// address.
async fn start(root: &Path, id: NodeId, peer: Option<(NodeId, String)>) -> Host {
    let config = HostConfig {
        listen: Some("127.0.0.1:0".parse().expect("the address is valid")),
        dir: Some(directory(root, id)),
        peers: peer.into_iter().collect(),
        ..HostConfig::new(id, 1)
    };
    Host::start(config).unwrap()
}

fn directory(root: &Path, id: NodeId) -> PathBuf {
    root.join(id.to_string())
}

fn options() -> raft::DriverOptions {
    raft::DriverOptions::new("recovery")
}

async fn boot_master(env: &Env) {
    let settings =
        shardmaster::MasterSettings { shards: SHARDS, ..shardmaster::MasterSettings::default() };
    let (raft, service) = (raft::Config::new(MASTER, [MASTER]), rsm::ServiceConfig::default());
    let config = shardmaster::MasterConfig { raft, options: options(), service, settings };
    shardmaster::Server::boot(env.clone(), config, None).await.unwrap();
}

/// Boots the server without snapshots, so that each start replays the whole log.
async fn boot(env: &Env) {
    let settings = GroupSettings { group: GROUP, shards: SHARDS, ..GroupSettings::default() };
    let service = rsm::ServiceConfig { snapshot_after: None, ..rsm::ServiceConfig::default() };
    let (raft, masters, timing) =
        (raft::Config::new(SERVER, [SERVER]), vec![MASTER], Timing::default());
    let config = shardkv::GroupConfig {
        raft,
        options: options(),
        service,
        settings,
        masters: masters.into(),
        timing,
    };
    shardkv::Server::boot(env.clone(), config, None).await.unwrap();
}

/// Appends entries to the log, as a leader would. Returns the size of the log in bytes.
async fn fill(root: &Path, entries: u64) -> u64 {
    let host = start(root, SERVER, None).await;
    let (mut persister, records) =
        Persister::open(host.env().disk(), &options().identity, None).await.unwrap();
    let saved = Saved::recover(records.iter()).unwrap();
    let (term, mut last): (Term, Index) = (saved.hard_state.term, saved.last().index);
    let mut write = |from: u64| {
        let after = last;
        let entries: Vec<Entry> = (from..entries.min(from + BATCH))
            .map(|nth| {
                last = last.next();
                Entry { id: EntryId::new(term, last), payload: Payload::Command(command(nth)) }
            })
            .collect();
        let log = Some(LogWrite { after, entries });
        storage::records(&Write { seq: 1, snapshot: None, hard_state: None::<HardState>, log })
    };
    for from in (0..entries).step_by(BATCH as usize) {
        persister.append(write(from).iter()).await.unwrap();
        persister.sync().await.unwrap();
    }
    let bytes = persister.log_size();
    host.stop().await;
    bytes
}

/// Returns the payload of the nth entry.
fn command(nth: u64) -> Bytes {
    let put = kvraft::KvCommand::Put { key: key_of(nth), value: value_of(nth) };
    let session = SessionId(FIRST_SESSION + nth % SESSIONS);
    let command = LogCommand::Operate {
        session,
        seq: 1 + nth / SESSIONS,
        command: GroupCommand::Client(put),
    };
    labgob::encode(&command).unwrap().into()
}

fn key_of(nth: u64) -> Bytes {
    format!("key-{}", nth % KEYS).into()
}

fn value_of(nth: u64) -> Bytes {
    format!("value-{nth}").into()
}

/// Reads the value of the last entry. Retries until the server is ready.
async fn last_value(clerk: &mut Clerk, entries: u64) -> Option<Bytes> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        match clerk.get(key_of(entries - 1)).await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "the server does not reply: {error}"),
        }
    }
}

/// Returns the peak memory usage of this process in MiB, or 0 if the system does not report it.
fn memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok())
        .map_or(0, |kib| kib >> 10)
}
