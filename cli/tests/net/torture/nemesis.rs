//! Executes a plan: injects faults into node processes and their links, and changes the
//! configuration and the members of the groups.

use super::links::Links;
use super::load::client_options;
use super::plan::{FaultAction, GROUPS, NodeFault, ScheduledFault, roles};
use super::small_disk::SmallDisk;
use crate::recorder::Recorder;
use crate::sandbox::TIMEOUT;
use rustix::process::{Pid, Signal, kill_process};
use server::client::{Client, ClientError, ClientOptions};
use server::{ClusterConfig, DataDir, NodeConfig, NodeRole, processes};
use shardlab::operations::ClusterError;
use shardlab::shardmaster::GroupId;
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Timeout for a configuration change. Short, because the next one follows soon.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);
const STATUS_TIMEOUT: Duration = Duration::from_millis(150);
/// Timeout for a graceful stop. Long, because the machine can be busy.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Nodes {
    pub config: ClusterConfig,
    file: PathBuf,
    bug: Option<String>,
    links: Option<Links>,
    children: BTreeMap<String, Child>,
    /// Nodes that were asked to stop.
    stopping: BTreeMap<String, Child>,
}

impl Nodes {
    /// Starts the nodes of a configuration file, optionally with a planted bug and in network
    /// namespaces.
    pub fn start(file: PathBuf, bug: Option<String>, links: Option<Links>) -> Nodes {
        let config = ClusterConfig::load(&file).unwrap();
        let (children, stopping) = (BTreeMap::new(), BTreeMap::new());
        let mut nodes = Nodes { config: config.clone(), file, bug, links, children, stopping };
        config.nodes.values().for_each(|node| nodes.start_node(node));
        nodes
    }

    fn start_node(&mut self, node: &NodeConfig) {
        std::fs::create_dir_all(&node.dir).unwrap();
        let log = OpenOptions::new().create(true).append(true).open(node.dir.join("log")).unwrap();
        let program = env!("CARGO_BIN_EXE_shardlab");
        let mut command = match &self.links {
            Some(_) => Links::inside(&node.name, program),
            None => Command::new(program),
        };
        command.args(["node", "start", "--name", &node.name, "--config"]).arg(&self.file);
        command.args(self.bug.iter().flat_map(|bug| ["--bug", bug]));
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.children.insert(node.name.clone(), command.spawn().unwrap());
    }

    fn signal(&mut self, node: &NodeConfig, signal: Signal) {
        let child = &self.children[&node.name];
        let pid = i32::try_from(child.id())
            .ok()
            .and_then(Pid::from_raw)
            .expect("process ids are positive");
        // The child was not waited for, so its process id cannot have been reused.
        kill_process(pid, signal).unwrap();
    }

    fn kill(&mut self, node: &NodeConfig) {
        let mut child = self.children.remove(&node.name).expect("the node is running");
        child.kill().unwrap();
        let status = child.wait().unwrap();
        assert_eq!(status.signal(), Some(9), "{} exited with {status}", node.name);
    }

    /// Kills all running nodes, starts them again, and returns them.
    pub fn crash_all(&mut self) -> Vec<NodeConfig> {
        let named = self.children.keys().filter_map(|name| self.config.find(name));
        let nodes: Vec<NodeConfig> = named.cloned().collect();
        nodes.iter().for_each(|node| self.kill(node));
        nodes.iter().for_each(|node| self.start_node(node));
        nodes
    }

    /// Starts a graceful stop.
    fn terminate(&mut self, node: &NodeConfig) {
        self.signal(node, Signal::TERM);
        let child = self.children.remove(&node.name).expect("the node is running");
        self.stopping.insert(node.name.clone(), child);
    }

    /// Cuts or restores the links that a fault affects.
    fn links(&mut self, node: &NodeConfig, fault: NodeFault, action: fn(&mut Links, &str, &str)) {
        let links = self.links.as_mut().expect("only plans with links have network faults");
        let (out, back) = fault.dropped_directions().expect("this is a network fault");
        for other in self.config.with_role(node.role).filter(|other| other.id != node.id) {
            if out {
                action(links, &node.name, &other.name);
            }
            if back {
                action(links, &other.name, &node.name);
            }
        }
    }

    /// The nodes that have exited by themselves.
    fn exited(&mut self) -> Vec<(String, ExitStatus)> {
        let children = self.children.iter_mut();
        children.filter_map(|(name, it)| Some((name.clone(), it.try_wait().unwrap()?))).collect()
    }

    /// Asserts that no node has exited, except those that were killed or asked to stop.
    pub fn assert_all_running(&mut self) {
        for (name, child) in &mut self.children {
            if let Some(status) = child.try_wait().unwrap() {
                let log = self
                    .config
                    .find(name)
                    .expect("the configuration contains the node")
                    .dir
                    .join("log");
                let log = std::fs::read_to_string(log).unwrap_or_default();
                let tail = log.len().saturating_sub(2_000);
                panic!("{name} has exited with {status}: {}", log.get(tail..).unwrap_or(&log));
            }
        }
    }

    /// Stops all running nodes gracefully, and returns them. Panics if one exits with an error.
    pub async fn stop(mut self) -> Vec<NodeConfig> {
        self.assert_all_running();
        let is_running = |node: &&NodeConfig| self.children.contains_key(&node.name);
        let nodes: Vec<NodeConfig> =
            self.config.nodes.values().filter(is_running).cloned().collect();
        nodes.iter().for_each(|node| self.terminate(node));
        for node in &nodes {
            self.wait_for_exit(node).await;
        }
        nodes
    }

    /// Waits until a stopping node has exited. The exit code must be 0.
    async fn wait_for_exit(&mut self, node: &NodeConfig) {
        let status = self.exit_status(node).await;
        assert!(status.success(), "{} stopped with {status}", node.name);
    }

    /// Starts a node that has lost its files. It must refuse to run.
    async fn assert_start_refused(&mut self, node: &NodeConfig) {
        self.start_node(node);
        self.stopping.extend(self.children.remove_entry(&node.name));
        let status = self.exit_status(node).await;
        let log = std::fs::read_to_string(node.dir.join("log")).unwrap();
        let is_refused = status.code() == Some(1) && log.contains("has run before");
        assert!(is_refused, "{} lost its files, and exited with {status}", node.name);
    }

    async fn exit_status(&mut self, node: &NodeConfig) -> ExitStatus {
        let deadline = Instant::now() + STOP_TIMEOUT;
        let child = self.stopping.get_mut(&node.name).expect("the node is stopping");
        let status = loop {
            if let Some(status) = child.try_wait().unwrap() {
                break status;
            }
            assert!(Instant::now() < deadline, "{} does not stop", node.name);
            sleep(Duration::from_millis(10)).await;
        };
        self.stopping.remove(&node.name);
        status
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in self.children.values_mut().chain(self.stopping.values_mut()) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Executes the actions of a plan.
pub struct Nemesis {
    pub nodes: Nodes,
    client: Client,
    recorder: Recorder,
    /// The node that has lost its disk.
    lost: Arc<OnceLock<NodeConfig>>,
    /// Whether the loss of a disk is due.
    must_lose_disk: bool,
}

enum Step {
    Start(FaultAction),
    Fault(NodeConfig, NodeFault, Duration),
    /// Ends a fault.
    Heal(NodeConfig, NodeFault),
}

impl Nemesis {
    pub async fn new(nodes: Nodes, recorder: &Recorder) -> Nemesis {
        let client = connect(&nodes.config).await;
        Nemesis {
            nodes,
            client,
            recorder: recorder.clone(),
            lost: Arc::default(),
            must_lose_disk: false,
        }
    }

    /// Executes a plan. On return, all nodes with a disk are running and members of their groups,
    /// and all groups are in the configuration.
    pub async fn execute(&mut self, plan: Vec<(Duration, FaultAction)>) {
        let start = Instant::now();
        // Configuration changes run one after another. If one is waiting already, the next one is
        // skipped. The same applies to membership changes.
        let (changes, received) = mpsc::channel(1);
        let client = connect(&self.nodes.config).await;
        let configuring = tokio::spawn(configure(client, received, self.recorder.clone()));
        let (members, received) = mpsc::channel(1);
        let Nodes { config, file, .. } = &self.nodes;
        let changing_members = tokio::spawn(change_members(
            file.clone(),
            config.clone(),
            self.lost.clone(),
            received,
            self.recorder.clone(),
        ));
        // Ordered by time, then by insertion.
        let mut schedule: BTreeMap<(Duration, usize), Step> = BTreeMap::new();
        let mut count = 0;
        let mut numbered = |at| {
            count += 1;
            (at, count)
        };
        schedule.extend(plan.into_iter().map(|(at, action)| (numbered(at), Step::Start(action))));
        while let Some(((at, _), step)) = schedule.pop_first() {
            // On a busy machine steps are late, but keep their order.
            sleep((start + at).saturating_duration_since(Instant::now())).await;
            self.nodes.assert_all_running();
            match step {
                Step::Start(FaultAction::InjectFaults { role, leader, first, faults }) => {
                    let targets = self.targets(role, leader, first).await;
                    let faults = targets.into_iter().zip(faults);
                    schedule.extend(faults.map(
                        |(node, ScheduledFault { after, fault, duration })| {
                            (numbered(at + after), Step::Fault(node, fault, duration))
                        },
                    ));
                }
                Step::Fault(node, fault, duration) => {
                    let fault = self.inject_fault(&node, fault, duration);
                    if fault == NodeFault::LoseDisk {
                        let replace = FaultAction::SetMembers { role: node.role, without: 0 };
                        schedule.insert(numbered(at + duration), Step::Start(replace));
                    }
                    schedule.insert(numbered(at + duration), Step::Heal(node, fault));
                }
                Step::Start(change) => {
                    let is_membership_change = matches!(change, FaultAction::SetMembers { .. });
                    let queue = if is_membership_change { &members } else { &changes };
                    if let Err(change) = queue.try_send(change) {
                        self.log("skip change", &change.into_inner().to_string());
                    }
                }
                Step::Heal(node, fault) => self.heal(&node, fault).await,
            }
        }
        if self.must_lose_disk {
            self.log("skip lost disk", "each later fault hit a node that was still starting");
        }
        drop(changes);
        let configured = tokio::time::timeout(TIMEOUT, configuring).await;
        configured.expect("all groups join in time").expect("the task does not panic");
        // Only now: a group joins with the members that it has at that moment, and in the end the
        // configuration must contain the final members.
        drop(members);
        let changed = tokio::time::timeout(TIMEOUT, changing_members).await;
        changed.expect("all servers become members in time").expect("the task does not panic");
    }

    /// Leaves so little room that the cluster refuses writes, which must stop no node.
    pub async fn crowd_disk(&mut self, disk: &SmallDisk) {
        let (deadline, mut refusals) = (Instant::now() + TIMEOUT, 0);
        while refusals < 40 {
            assert!(Instant::now() < deadline, "the nodes do not notice that their disk is full");
            tokio::task::block_in_place(|| disk.fill_except(4 << 20));
            let put = self.client.put("crowded", vec![0; 20_000]).await;
            let is_refused = matches!(put, Err(server::client::ClientError::TooLarge(it)) if it.is_lack_of_room());
            refusals += u32::from(is_refused);
            sleep(Duration::from_millis(50)).await;
        }
        self.client.delete("crowded").await.expect("a full store deletes");
        assert!(self.nodes.exited().is_empty(), "{:?}", self.nodes.exited());
        disk.free();
    }

    /// Takes the last bytes until several nodes have stopped, or for two seconds. Then frees the
    /// disk, and restarts them.
    pub async fn fill_disk(&mut self, disk: &SmallDisk) {
        let end = Instant::now() + Duration::from_secs(2);
        while self.nodes.exited().len() < 3 && Instant::now() < end {
            tokio::task::block_in_place(|| disk.fill());
            sleep(Duration::from_millis(50)).await;
        }
        disk.free();
        // A node that has seen the error needs a moment to exit.
        sleep(Duration::from_secs(1)).await;
        for (name, status) in self.nodes.exited() {
            self.log("full disk", &format!("{name} has stopped"));
            assert_eq!(status.code(), Some(1), "{name} must stop with an error, and not crash");
            let node = self.nodes.config.find(&name).expect("it is configured").clone();
            self.nodes.start_node(&node);
        }
    }

    /// Returns the nodes of a group in the order in which faults affect them.
    async fn targets(&self, role: NodeRole, leader: bool, first: usize) -> Vec<NodeConfig> {
        let mut nodes: Vec<NodeConfig> = self.nodes.config.with_role(role).cloned().collect();
        nodes.retain(|node| self.lost.get().is_none_or(|lost| lost.id != node.id));
        let mut first = first;
        if leader {
            let requests = nodes.iter().map(|node| self.client.status(node.id, STATUS_TIMEOUT));
            let replies = futures::future::join_all(requests).await;
            let leaders = replies.iter().enumerate().filter_map(|(nth, status)| {
                status.as_ref().filter(|status| status.is_leader).map(|status| (status.term, nth))
            });
            first = leaders.max().map_or(first, |(_, nth)| nth);
        }
        nodes.rotate_left(first);
        nodes
    }

    /// Injects a fault. Returns the actual fault: a node that is still starting is killed instead
    /// of stopped. Such a node also keeps its disk, and the node of a later fault loses its disk.
    fn inject_fault(
        &mut self,
        node: &NodeConfig,
        fault: NodeFault,
        duration: Duration,
    ) -> NodeFault {
        let has_started = processes::running_pid(node).unwrap().is_some();
        self.must_lose_disk |= fault == NodeFault::LoseDisk;
        let has_files = has_started && DataDir::has_owner(&node.dir).unwrap();
        let fault = match fault {
            _ if has_files && std::mem::take(&mut self.must_lose_disk) => NodeFault::LoseDisk,
            NodeFault::Stop | NodeFault::LoseDisk if !has_files => NodeFault::Kill,
            fault => fault,
        };
        self.log(
            &format!("{fault:?}").to_lowercase(),
            &format!("{} for {duration:.1?}", node.name),
        );
        match fault {
            NodeFault::Kill => self.nodes.kill(node),
            NodeFault::LoseDisk => {
                self.nodes.kill(node);
                std::fs::remove_dir_all(node.dir.join("disk")).unwrap();
                self.lost.get_or_init(|| node.clone());
            }
            NodeFault::Stop => self.nodes.terminate(node),
            NodeFault::Pause => self.nodes.signal(node, Signal::STOP),
            NodeFault::Isolate | NodeFault::DropOutgoing | NodeFault::DropIncoming => {
                self.nodes.links(node, fault, Links::cut)
            }
        }
        fault
    }

    async fn heal(&mut self, node: &NodeConfig, fault: NodeFault) {
        match fault {
            NodeFault::Kill => self.nodes.start_node(node),
            NodeFault::LoseDisk => self.nodes.assert_start_refused(node).await,
            NodeFault::Stop => {
                self.nodes.wait_for_exit(node).await;
                self.nodes.start_node(node);
            }
            NodeFault::Pause => self.nodes.signal(node, Signal::CONT),
            NodeFault::Isolate | NodeFault::DropOutgoing | NodeFault::DropIncoming => {
                self.nodes.links(node, fault, Links::restore)
            }
        }
        self.log("heal", &node.name);
    }

    fn log(&self, what: &str, detail: &str) {
        log(&self.recorder, what, detail);
    }

    /// Closes the client and returns the nodes.
    pub async fn close(self) -> Nodes {
        self.client.close().await;
        self.nodes
    }
}

fn log(recorder: &Recorder, what: &str, detail: &str) {
    println!("{:9.3} s  {what} {detail}", recorder.elapsed().as_secs_f64());
    recorder.annotate(what, detail);
}

async fn connect(config: &ClusterConfig) -> Client {
    let endpoints: Vec<String> = config.nodes.values().map(|node| node.address.clone()).collect();
    Client::connect(&endpoints, ClientOptions { timeout: CHANGE_TIMEOUT, ..client_options() })
        .await
        .unwrap()
}

/// Executes configuration changes. At the end, adds all groups that have left.
async fn configure(client: Client, mut changes: mpsc::Receiver<FaultAction>, recorder: Recorder) {
    while let Some(action) = changes.recv().await {
        let result = match action {
            FaultAction::Move(shard, group) => client.move_shard(shard, group).await,
            // Unlike `join`, does not wait until a majority of the group replies.
            FaultAction::Join(group) => client.join_all(&[group]).await,
            // The last group must keep the shards.
            FaultAction::Leave(group) => match client.configuration().await {
                Ok(config) if config.groups.len() > 1 => client.leave(group).await,
                Ok(_) => continue,
                Err(error) => Err(error),
            },
            FaultAction::InjectFaults { .. } | FaultAction::SetMembers { .. } => {
                unreachable!("this is no configuration change")
            }
        };
        let result = result.map_or_else(|error| error.to_string(), |config| config.to_string());
        log(&recorder, "configure", &format!("{action}: {result}"));
    }
    let is_complete =
        |config: &shardlab::shardmaster::ShardConfig| config.groups.len() as u64 == GROUPS;
    while !client.configuration().await.is_ok_and(|config| is_complete(&config)) {
        for group in (1..=GROUPS).map(GroupId) {
            match client.join_all(&[group]).await {
                Ok(config) => log(&recorder, "configure", &format!("{group} joins: {config}")),
                // The group is already present, or the outcome is unknown. The next query shows
                // whether it is present.
                Err(ClientError::Refused(_) | ClientError::Write(_)) => {}
                // It has only just left. The caller limits how long this may go on.
                Err(ClientError::NotReady(why))
                    if why == ClusterError::StillLeaving(group).to_string() => {}
                Err(error) => panic!("{group} cannot join: {error}"),
            }
        }
    }
    client.close().await;
}

/// Executes membership changes. At the end, makes all servers members, so that each server has to
/// reach the latest state. If a server has lost its disk, each change of its group leaves out this
/// server, whichever server the plan names.
async fn change_members(
    file: PathBuf,
    config: ClusterConfig,
    lost: Arc<OnceLock<NodeConfig>>,
    mut changes: mpsc::Receiver<FaultAction>,
    recorder: Recorder,
) {
    let lost_in = |role| {
        let lost = lost.get()?;
        config.with_role(role).position(|node| node.id == lost.id)
    };
    while let Some(change) = changes.recv().await {
        let FaultAction::SetMembers { role, without } = change else {
            unreachable!("this is no membership change")
        };
        let without = lost_in(role).unwrap_or(without);
        let change = FaultAction::SetMembers { role, without };
        let result = set_members(&file, &config, role, Some(without)).await;
        log(&recorder, "members", &format!("{change}: {}", result.unwrap_or_else(|error| error)));
    }
    for role in roles() {
        while let Err(error) = set_members(&file, &config, role, lost_in(role)).await {
            log(&recorder, "members", &error);
        }
    }
}

/// Makes all servers of a group or of the controller members, except the server with the number
/// `without`, counted from 0. Runs `cluster members`, as an operator does, and returns the output.
async fn set_members(
    file: &Path,
    config: &ClusterConfig,
    role: NodeRole,
    without: Option<usize>,
) -> Result<String, String> {
    let group = match role {
        NodeRole::Controller => "controller".to_string(),
        NodeRole::Group(group) => group.0.to_string(),
    };
    let servers = config.with_role(role).enumerate().filter(|(nth, _)| Some(*nth) != without);
    let names: Vec<&str> = servers.map(|(_, node)| &*node.name).collect();
    let mut command = Command::new(env!("CARGO_BIN_EXE_shardlab"));
    command.args(["cluster", "members", &group, "--set", &names.join(","), "--timeout", "5s"]);
    command.arg("--dir").arg(file.parent().expect("the file is in a directory"));
    let output = tokio::task::spawn_blocking(move || command.output()).await;
    let output = output.expect("the task does not panic").expect("the command starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().replace('\n', "; ");
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}
