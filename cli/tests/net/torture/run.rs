//! Runs a cluster under load and faults, and checks the recorded history.

use super::bank::{self, Bank};
use super::links::Links;
use super::load::{
    ClientKind, ClusterBackend, Endpoints, Progress, TOKEN, client_options, is_log, keys, round,
    run_client,
};
use super::nemesis::{Nemesis, Nodes};
use super::plan::{GROUPS, SERVERS, SHARDS, SPARES, generate, roles};
use super::shared_keys::{self, ClientInterface, LEASE_TTL, is_lease};
use super::small_disk::SmallDisk;
use super::text_client::{TextClient, TextProtocol};
use super::{append_check, expiry_check};
use crate::recorder::{Recorder, RecordingClient, find_violation};
use crate::sandbox::{Sandbox, TIMEOUT, text};
use futures::future::OptionFuture;
use server::client::{Client, ClientError};
use server::{
    ClusterConfig, Engine, NodeConfig, NodeRole, ServiceStatus, Status, StorageConfig, processes,
};
use shardlab::shardmaster::GroupId;
use sim::history::{Call, History, Outcome};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Each of these clients must complete operations before and after the faults.
const CLIENTS: &[(ClientKind, usize)] = &[
    (ClientKind::Busy, 10),
    (ClientKind::Reader, 4),
    (ClientKind::Sharing(ClientInterface::Native), 1),
    (ClientKind::Sharing(ClientInterface::Http), 1),
    (ClientKind::Sharing(ClientInterface::Grpc), 1),
    (ClientKind::Sharing(ClientInterface::Redis), 3),
    (ClientKind::Sharing(ClientInterface::Memcached), 2),
];
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The parameters of a test.
pub struct Torture {
    pub seed: u64,
    /// How long to inject faults.
    pub length: Duration,
    /// Plant this bug in all nodes.
    pub bug: Option<String>,
    /// Also cut links between nodes.
    pub links: bool,
    /// The nodes use the disk engine, with a tiny cache.
    pub on_disk: bool,
    /// The file system of all nodes, which fills up after the other faults.
    pub small_disk: Option<SmallDisk>,
}

/// The history of a test. If the test fails, dropping this value writes the history to a file.
pub struct Evidence {
    recorder: Recorder,
    file: PathBuf,
    seed: u64,
}

impl Evidence {
    pub fn history(&self) -> History {
        self.recorder.history()
    }
}

impl Drop for Evidence {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let written = fs::write(&self.file, self.history().to_lines());
            println!(
                "wrote the history of seed {} to {}: {written:?}",
                self.seed,
                self.file.display()
            );
            println!("the logs and disks of the nodes are in `data` in the same directory");
        }
    }
}

/// Runs a test. Returns the history and the violations that the checks found in it.
pub fn run(sandbox: &Sandbox, torture: &Torture) -> (Evidence, Vec<String>) {
    let Torture { seed, length, .. } = *torture;
    println!("SHARDLAB_TORTURE_SEED={seed} for {length:?} in {}", sandbox.root.display());
    let evidence =
        Evidence { recorder: Recorder::start(), file: sandbox.root.join("history.jsonl"), seed };
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let stopped = runtime.block_on(faults_and_load(&sandbox.root, torture, &evidence.recorder));
    let history = evidence.history();
    let mut errors = append_check::errors(&history, is_log);
    let (early, expiries) = expiry_check::errors(&history, is_lease, LEASE_TTL);
    errors.extend(early);
    errors.extend((expiries == 0).then(|| "no client has seen a key expire".into()));
    println!("{}; {expiries} replies show an expiry", summary(&history));
    let start = Instant::now();
    errors.extend(find_violation(&history));
    println!("checked the history in {:?}", start.elapsed());
    if torture.bug.is_none() {
        errors.extend(stopped.iter().filter_map(|node| inspection_error(sandbox, node)));
    }
    (evidence, errors)
}

/// Clients mostly see leaders, so this checks each node by itself. Among other things, the rows of
/// its last checkpoint must match their totals.
fn inspection_error(sandbox: &Sandbox, node: &NodeConfig) -> Option<String> {
    let output = sandbox.run(&["inspect", node.dir.to_str().unwrap()]);
    let report = text(&output.stdout) + &text(&output.stderr);
    (!output.status.success()).then(|| format!("{} fails its inspection: {report}", node.name))
}

fn summary(history: &History) -> String {
    let count =
        |of: fn(&Outcome) -> bool| history.operations.iter().filter(|op| of(&op.outcome)).count();
    format!(
        "{} operations: {} completed, {} not executed, {} with an unknown outcome; {} faults",
        history.operations.len(),
        count(|outcome| matches!(outcome, Outcome::Ok { .. })),
        count(|outcome| matches!(outcome, Outcome::Fail { .. })),
        count(|outcome| matches!(outcome, Outcome::Unknown)),
        history.annotations.len(),
    )
}

/// Returns the nodes that ran until the end.
async fn faults_and_load(root: &Path, torture: &Torture, recorder: &Recorder) -> Vec<NodeConfig> {
    let names = names();
    let links =
        torture.links.then(|| Links::create(&names).expect("the machine supports namespaces"));
    let config = write_config(root, &names, links.as_ref(), torture.on_disk);
    let nodes = Nodes::start(config, torture.bug.clone(), links);
    let all = nodes.config.nodes.values();
    let endpoints = Endpoints {
        native: all.clone().map(|node| node.address.clone()).collect(),
        http: all.clone().flat_map(|node| node.http.clone()).collect(),
        grpc: all.clone().flat_map(|node| node.grpc.clone()).collect(),
        redis: all.clone().flat_map(|node| node.protocols.redis.clone()).collect(),
        memcached: all.flat_map(|node| node.protocols.memcached.clone()).collect(),
    };
    let client = connect_and_join(&endpoints.native).await;
    let mut nemesis = Nemesis::new(nodes, recorder).await;
    let kinds = CLIENTS.iter().flat_map(|&(kind, count)| std::iter::repeat_n(kind, count));
    let progress: Vec<Arc<Progress>> = kinds.map(Progress::of).collect();
    let clients: Vec<_> = progress
        .iter()
        .enumerate()
        .map(|(nth, progress)| {
            tokio::spawn(run_client(
                nth,
                torture.seed,
                endpoints.clone(),
                recorder.clone(),
                progress.clone(),
            ))
        })
        .collect();
    // A planted bug can lose accounts.
    let bank = match torture.bug {
        None => Some(Bank::open(&client, &endpoints.native, torture.seed, root).await),
        Some(_) => None,
    };
    let everyone = [&progress[..], bank.as_ref().map_or(&[], |it| &it.progress)].concat();
    wait_for_progress(&everyone, "before the faults").await;
    nemesis.execute(generate(torture.seed, torture.length, torture.links)).await;
    wait_for_progress(&everyone, "after the faults").await;
    let backups = OptionFuture::from(bank.map(Bank::close)).await;
    if let Some(disk) = &torture.small_disk {
        nemesis.crowd_disk(disk).await;
        wait_for_progress(&progress, "after the disk was nearly full").await;
        for _ in 0..2 {
            nemesis.fill_disk(disk).await;
            wait_for_progress(&progress, "after the disk was full").await;
        }
    }
    progress.iter().for_each(|client| client.stop());
    for client in clients {
        client.await.expect("clients do not panic");
    }
    let done: Vec<_> = progress.iter().map(|client| (client.kind, client.done())).collect();
    println!("completed writes, or reads of readers: {done:?}");
    read_all(&endpoints.native, recorder).await;
    wait_until("all shards are settled", async || is_settled(&client).await.then_some(())).await;
    if let Some(backups) = backups {
        bank::audit_backups(&client, &backups).await;
        flush_and_crash(&client, endpoints, &mut nemesis.nodes).await;
    }
    client.close().await;
    nemesis.close().await.stop().await
}

/// No key may return after a flush. The history has ended before.
async fn flush_and_crash(client: &Client, endpoints: Endpoints, nodes: &mut Nodes) {
    // A node keeps trying a write after its client has given up, so that write could still follow
    // the flush. A crash ends these attempts.
    crash_all(client, nodes).await;
    let protocol = TextProtocol::Redis { password: TOKEN };
    let mut redis = TextClient::new(protocol, endpoints.redis, TIMEOUT);
    wait_until("a flush succeeds", async || redis.flush().await.then_some(())).await;
    crash_all(client, nodes).await;
    let (items, _) = wait_until("all groups serve", async || client.scan("", 10).await.ok()).await;
    let keys: Vec<_> = items.into_iter().map(|(key, _)| key).collect();
    assert!(keys.is_empty(), "these keys exist after a flush and a crash: {keys:?}");
    let count = wait_until("all groups count", async || client.count().await.ok()).await;
    assert_eq!(count, 0, "the store counts keys that it does not list");
}

/// Kills all nodes, and waits until they are back.
async fn crash_all(client: &Client, nodes: &mut Nodes) {
    for node in nodes.crash_all() {
        wait_until("the node is back", async || client.status(node.id, STATUS_TIMEOUT).await).await;
    }
}

fn names() -> Vec<String> {
    let name = |role, nth: usize| match role {
        NodeRole::Controller => format!("m{nth}"),
        NodeRole::Group(GroupId(group)) => format!("g{group}-{nth}"),
    };
    roles().flat_map(|role| (1..=SERVERS + SPARES).map(move |nth| name(role, nth))).collect()
}

/// Writes a cluster configuration. Returns the path of the file.
fn write_config(root: &Path, names: &[String], links: Option<&Links>, on_disk: bool) -> PathBuf {
    let dir = root.join("data");
    fs::create_dir_all(&dir).unwrap();
    let token_file = dir.join("http-token");
    fs::write(&token_file, TOKEN).unwrap();
    let mut config = ClusterConfig { shards: SHARDS, ..ClusterConfig::new(77) };
    config.secret_file = Some(token_file.clone());
    config.http.token_file = Some(token_file);
    config.memcached.unauthenticated = true;
    if on_disk {
        // So small that checkpoints are frequent, and a server that was down needs a snapshot.
        let (cache, buffer) = ("32 KiB".parse().ok(), "256 KiB".parse().ok());
        config.storage = StorageConfig { engine: Some(Engine::Disk), memory: None, cache, buffer };
    }
    let ports = processes::free_ports(5 * names.len()).unwrap();
    for (nth, (name, ports)) in names.iter().zip(ports.chunks(5)).enumerate() {
        let [address, http, redis, memcached, grpc] = match links {
            Some(links) => links.sockets(name),
            None => [0, 1, 2, 3, 4].map(|which| format!("127.0.0.1:{}", ports[which])),
        };
        // The spares are the last servers of the controller and of each group.
        let is_spare = nth % (SERVERS + SPARES) >= SERVERS;
        config.add_named(name, &address, dir.join(name), is_spare).unwrap();
        let added = config.nodes.values_mut().find(|node| node.name == *name).unwrap();
        added.http = Some(http);
        added.protocols.redis = Some(redis);
        added.protocols.memcached = Some(memcached);
        added.grpc = Some(grpc);
    }
    let file = dir.join("cluster.toml");
    config.save(&file).unwrap();
    file
}

/// Polls until `check` returns a value. Panics after [`TIMEOUT`].
async fn wait_until<T>(condition: &str, mut check: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = check().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting until {condition}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Connects a client, waits for leaders, and adds all groups to the configuration.
async fn connect_and_join(endpoints: &[String]) -> Client {
    let connect = async || Client::connect(endpoints, client_options()).await.ok();
    let client = wait_until("a node replies", connect).await;
    wait_until("all groups have leaders", async || {
        let nodes = client.statuses(STATUS_TIMEOUT).await;
        let leads = |role| {
            nodes.iter().flat_map(|(_, status)| status).any(|it| it.is_leader && it.role == role)
        };
        roles().all(leads).then_some(())
    })
    .await;
    for group in (1..=GROUPS).map(GroupId) {
        wait_until("a group joins", async || match client.join(group).await {
            Ok(_) | Err(ClientError::Refused(_)) => Some(()),
            Err(_) => None,
        })
        .await;
    }
    client
}

/// Waits until each client has completed [`Progress::required`] more operations.
async fn wait_for_progress(progress: &[Arc<Progress>], when: &str) {
    let due: Vec<usize> = progress.iter().map(|client| client.done() + client.required()).collect();
    wait_until(&format!("all clients make progress {when}"), async || {
        let has_progressed = |(client, due): (&Arc<Progress>, &usize)| client.done() >= *due;
        progress.iter().zip(&due).all(has_progressed).then_some(())
    })
    .await;
}

/// Reads every key once more, so that the history contains the final values.
async fn read_all(endpoints: &[String], recorder: &Recorder) {
    let reader = ClusterBackend::connect(endpoints, TIMEOUT).await.unwrap();
    let mut reader = RecordingClient::new(reader, recorder);
    let all_keys = |round| keys(round).into_iter().chain(shared_keys::keys(round));
    for key in (0..=round(recorder)).flat_map(all_keys) {
        let result = reader.call(Call::Get { key: key.clone() }).await;
        assert!(result.is_ok(), "all nodes are running, but a read of {key:?} failed");
    }
    reader.into_backend().close().await;
}

/// Returns whether each group has the latest configuration and serves exactly its shards.
async fn is_settled(client: &Client) -> bool {
    let Ok(latest) = client.configuration().await else { return false };
    let nodes = client.statuses(STATUS_TIMEOUT).await;
    let serves = |group: GroupId, status: &Status| {
        let due = (0..)
            .zip(&latest.shards)
            .filter(|(_, owner)| **owner == Some(group))
            .map(|(shard, _)| shard);
        let due: Vec<u32> = due.collect();
        matches!(&status.service, Some(ServiceStatus::Group { config, owned, incoming: 0, outgoing: 0, .. })
            if *config == latest.num && owned.iter().map(|shard| shard.0).eq(due))
    };
    (1..=GROUPS).map(GroupId).all(|group| {
        let mut servers = nodes
            .iter()
            .flat_map(|(_, status)| status)
            .filter(|it| it.role == NodeRole::Group(group))
            .peekable();
        servers.peek().is_some() && servers.all(|status| serves(group, status))
    })
}
