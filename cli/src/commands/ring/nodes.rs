//! Starts and stops the processes of a ring on this machine.

use super::{LocalRing, virtual_nodes};
use crate::commands::local::foreground::{self, LogFormat};
use crate::commands::local::{
    LocalNode, LocalNodes, LocalPorts, POLL_INTERVAL, SECRET_FILE, TOKEN_FILE, create_credential,
    describe_stopped, lock_for_up, require_stopped, secret_if_needed,
};
use crate::commands::storage_args::StorageArgs;
use crate::commands::{CliError, CliResult, print, shutdown_signal};
use clap::Args;
use futures::future::{Either, select};
use labrpc::NodeId;
use rustix::process::Signal;
use server::ring::{RING_FILE, RingFile, RingNodeEntry};
use server::{PortExposure, ring_exposure};
use server::{hosts, processes};
use std::path::Path;
use std::pin::pin;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tracing::Level;
use tracing_subscriber::filter::Targets;

pub const DEFAULT_VIRTUAL_NODES: u32 = 128;

/// The settings of a new ring. An existing ring has them in its file.
#[derive(Args)]
pub struct RingUpArgs {
    /// Create this many nodes [default: 5]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=64))]
    nodes: Option<u32>,
    /// Distribute the nodes round-robin across this many zones [default: 1]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=64))]
    zones: Option<u32>,
    /// Store each key on this many nodes [default: 3, or all nodes if there are fewer]
    #[arg(long)]
    n: Option<usize>,
    /// Number of replies that a read waits for [default: a majority of N]
    #[arg(long)]
    r: Option<usize>,
    /// Number of durable copies that a write waits for [default: a majority of N]
    #[arg(long)]
    w: Option<usize>,
    /// Count only the nodes that normally store a key toward a quorum. By default, other nodes can
    /// stand in for replicas that are unreachable.
    #[arg(long)]
    strict: bool,
    /// Give each node this many virtual nodes [default: 128]
    #[arg(long, value_name = "COUNT", value_parser = virtual_nodes())]
    virtual_nodes: Option<u32>,
    /// Serve HTTP and the dashboard. Node 1 listens on PORT+1, node 2 on PORT+2, and so on,
    /// starting at 8001 if you omit PORT.
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "8000")]
    http: Option<u16>,
    /// Use TLS between nodes and for native clients, creating a CA and certificates in DIR/tls.
    /// HTTP connections stay unencrypted, and need the token in DIR/http-token.
    #[arg(long)]
    tls: bool,
    /// Like --tls, but also use TLS for HTTP, so every client needs a certificate. This setting is
    /// saved with the ring.
    #[arg(long)]
    tls_all: bool,
    #[command(flatten)]
    storage: StorageArgs,
}

impl RingUpArgs {
    fn new_ring(&self, dir: &Path) -> Result<RingFile, CliError> {
        let count = self.nodes.unwrap_or(5);
        let mut ports = LocalPorts::besides([]);
        let mut nodes = Vec::new();
        for id in 1..=count {
            let port = self.http.map(|port| u16::try_from(u32::from(port) + id)).transpose();
            let port = port.map_err(|_| CliError::usage("use a lower port for --http"))?;
            nodes.push(RingNodeEntry {
                id: NodeId(id),
                zone: (id - 1) % self.zones.unwrap_or(1) + 1,
                http: port.map(|port| ports.exactly(port)).transpose()?,
                address: String::new(),
                initial_virtual_nodes: Some(self.virtual_nodes.unwrap_or(DEFAULT_VIRTUAL_NODES)),
                has_left: false,
            });
        }
        for node in &mut nodes {
            node.address = ports.any()?;
        }
        let n = self.n.unwrap_or(nodes.len().min(3));
        let file = RingFile {
            dir: dir.into(),
            ring: getrandom::u32().map_err(CliError::failed)?.max(1).into(),
            n,
            r: self.r.unwrap_or(n / 2 + 1),
            w: self.w.unwrap_or(n / 2 + 1),
            sloppy: !self.strict,
            lww_prefixes: vec!["lww/".into()],
            nodes,
            storage: self.storage.apply(Default::default()),
            ..RingFile::default()
        };
        file.check().map_err(CliError::usage)?;
        Ok(file)
    }

    /// Whether the ring began with these options, so that the same command can start it again.
    fn fits(&self, file: &RingFile) -> bool {
        let seeds =
            Vec::from_iter(file.nodes.iter().filter(|it| it.initial_virtual_nodes.is_some()));
        let http = |port: u16| format!("127.0.0.1:{}", u32::from(port) + 1);
        [(self.n, file.n), (self.r, file.r), (self.w, file.w)]
            .iter()
            .all(|(given, actual)| given.is_none_or(|given| given == *actual))
            && !(self.strict && file.sloppy)
            && self.nodes.is_none_or(|count| count as usize == seeds.len())
            && self
                .zones
                .is_none_or(|zones| seeds.iter().all(|it| it.zone == (it.id.0 - 1) % zones + 1))
            && self.virtual_nodes.is_none_or(|count| seeds[0].initial_virtual_nodes == Some(count))
            && self.http.is_none_or(|port| seeds[0].http == Some(http(port)))
    }
}

pub async fn up(dir: &Path, args: &RingUpArgs, timeout: Duration) -> CliResult {
    let shutdown = shutdown_signal()?;
    let new = (!dir.join(RING_FILE).exists()).then(|| args.new_ring(dir)).transpose()?;
    let _lock = lock_for_up(dir, "ring up")?;
    let wants_tls = args.tls || args.tls_all;
    if let Some(mut file) = new {
        if wants_tls {
            file.create_certificates().map_err(CliError::failed)?;
        } else {
            file.secret_file = secret_if_needed(dir)?.map(|_| SECRET_FILE.into());
        }
        file.http.tls = args.tls_all;
        save(&file)?;
    }
    let mut ring = LocalRing { file: RingFile::load(dir).map_err(CliError::usage)?, timeout };
    let storage = args.storage.apply(ring.file.storage);
    if !args.fits(&ring.file) || wants_tls && ring.file.tls.is_none() {
        return Err(CliError::usage(format!(
            "the ring in `{}` has other settings: omit the options, or use another --dir",
            dir.display()
        )));
    } else if storage != ring.file.storage {
        ring.file.storage = storage;
        ring.file.check().map_err(CliError::usage)?;
        ring.require_stopped(args.storage.option())?;
        save(&ring.file)?;
    }
    if args.tls_all && !ring.file.http.tls {
        ring.require_stopped("--tls-all")?;
        ring.file.http.tls = true;
        // Certificates replace the token that this command has created for plain HTTP.
        ring.file.token_file.take_if(|file| *file == Path::new(TOKEN_FILE));
        save(&ring.file)?;
    }
    let is_protected = ring.file.tls.is_some() || ring.file.secret_file.is_some();
    let has_plain_http = !ring.file.http.tls && ring.file.members().any(|it| it.http.is_some());
    if is_protected && has_plain_http && ring.file.token_file.is_none() {
        create_credential(&dir.join(TOKEN_FILE))?;
        ring.file.token_file = Some(TOKEN_FILE.into());
        save(&ring.file)?;
    }
    let mut supervisor = ring.supervisor();
    let result = match select(pin!(serve(&ring, &mut supervisor)), pin!(shutdown)).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => Ok(()),
    };
    // Other commands may have added nodes.
    let ring = LocalRing { file: RingFile::load(dir).unwrap_or(ring.file), timeout };
    let members = ring.file.members().map(|node| ring.node(node.id));
    let stopped = supervisor.stop_all(members.collect()).await?;
    result?;
    print(describe_stopped(stopped))
}

/// Starts the members of this machine. A ring runs without some, and `ring replace` needs it to.
async fn serve(ring: &LocalRing, supervisor: &mut LocalNodes) -> CliResult {
    let here = Vec::from_iter(ring.file.members().filter(|node| hosts::is_local(&node.address)));
    for node in &here {
        ring.spawn(supervisor, node.id)?;
    }
    let mut failures = Vec::new();
    for node in &here {
        failures.extend(ring.wait_until_started(supervisor, node.id).await.err());
    }
    if failures.len() == here.len() {
        let none = CliError::usage("no member of the ring has an address of this machine");
        return Err(failures.into_iter().next().unwrap_or(none));
    }
    failures.iter().for_each(CliError::print);
    print(format!(
        "ring {} is up: use --dir {}\n",
        ring.file.ring,
        userio::path::quoted(&ring.file.dir)
    ))?;
    // A node with unusable ports has reported its failure.
    let ports = here.iter().filter_map(|node| ring_exposure(&ring.file, node).ok());
    print(PortExposure::summarize(ports.flatten()))?;
    ring.status(None, false).await?;
    loop {
        supervisor.reap();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

pub fn save(file: &RingFile) -> CliResult {
    let path = file.dir.join(RING_FILE);
    file.save().map_err(|why| CliError::failed(format!("cannot write `{}`: {why}", path.display())))
}

pub async fn start(ring: &LocalRing, id: NodeId) -> CliResult {
    let state = if ring.start(id).await? { "has started" } else { "is already running" };
    print(format!("{id} {state}\n"))
}

pub async fn kill(ring: &LocalRing, id: NodeId) -> CliResult {
    ring.require_member(id)?;
    if !ring.signal(id, Signal::KILL).await? {
        return Err(CliError::failed(format!("{id} is not running on this machine")));
    }
    print(format!("{id} was killed\n"))
}

pub fn run(ring: &LocalRing, id: NodeId, events: Option<&Path>) -> CliResult {
    ring.require_member(id)?;
    let storage = ring.file.storage;
    let log =
        foreground::prepare(&storage, LogFormat::Text, Targets::new().with_default(Level::INFO));
    // One task does the work of the node. A second thread would only pass messages to it.
    foreground::run(&log, &mut Builder::new_current_thread(), async |stop| {
        server::ring::run(&ring.file, id, events, stop).await
    })
}

impl LocalRing {
    fn supervisor(&self) -> LocalNodes {
        LocalNodes::new(self.timeout, |name, _| {
            CliError::failed(format!("{name} does not stop: use `ring kill {name}`"))
        })
    }

    fn node(&self, id: NodeId) -> LocalNode {
        LocalNode { name: id.to_string(), dir: self.file.data_dir(id) }
    }

    fn require_stopped(&self, option: &str) -> CliResult {
        let members = self.file.members().map(|node| self.node(node.id));
        require_stopped(members, option, "ring kill NODE")
    }

    /// Fails unless a member belongs to this machine. Otherwise it needs `command` on its own one.
    pub fn require_here(&self, id: NodeId, command: &str) -> CliResult {
        self.require_member(id)?;
        match self.file.find(id).filter(|node| !hosts::is_local(&node.address)) {
            None => Ok(()),
            Some(RingNodeEntry { address, .. }) => Err(CliError::failed(format!(
                "{id} belongs to another machine ({address}): run `{command} {id}` there"
            ))),
        }
    }

    /// Starts a node, and waits until it serves. Returns false if it was already running.
    pub async fn start(&self, id: NodeId) -> Result<bool, CliError> {
        self.require_here(id, "ring run")?;
        let mut supervisor = self.supervisor();
        let is_new = self.spawn(&mut supervisor, id)?;
        self.wait_until_started(&mut supervisor, id).await.map(|()| is_new)
    }

    fn spawn(&self, supervisor: &mut LocalNodes, id: NodeId) -> Result<bool, CliError> {
        supervisor.start(self.node(id), |program| {
            let mut command = Command::new(program);
            command.args(["ring", "run", &id.to_string(), "--dir"]).arg(&self.file.dir);
            processes::start_in(&self.file.data_dir(id), command)
        })
    }

    async fn wait_until_started(&self, supervisor: &mut LocalNodes, id: NodeId) -> CliResult {
        let replies = async || {
            // A request on a connection that fails is lost, and its caller waits for the timeout.
            let connection = self.connect(Some(id))?;
            let pause = 10 * POLL_INTERVAL;
            tokio::time::sleep(POLL_INTERVAL).await;
            let status = tokio::time::timeout(pause, connection.status()).await;
            Ok(matches!(status, Ok(Ok(_))).then_some(()))
        };
        supervisor.wait_until(&self.node(id), Instant::now() + self.timeout, replies).await
    }

    /// Ends the process of a node, and waits for that. Returns false if it was not running.
    pub async fn signal(&self, id: NodeId, signal: Signal) -> Result<bool, CliError> {
        self.supervisor().stop(self.node(id), signal).await
    }
}
