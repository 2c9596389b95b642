//! The servers of one run: connects each process to its simulated node, and paces virtual time.

use crate::client::{LoadRecord, Workload, WorkloadClient};
use crate::process::{MAX_LINE, NodeProcess, NodeProgram, StderrLog};
use crate::scenarios::ProcessScenario;
use crate::services::{SERVICES, ServiceStates};
use crate::wire::{self, FirstNode, INITIALIZER, JsonMessage};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::{Direction, Env, Kind, NodeId, Time, lock};
use serde_json::{Value, json};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::system::black_box::{BlackBox, BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The interval at which the pipes are polled.
pub const TICK: Duration = Duration::from_millis(1);
/// A node whose task has not run for this long is paused or down.
const SILENCE: Duration = Duration::from_millis(5);
/// The most lines and bytes that a process may write in a second of virtual time.
const MAX_LINES: usize = 20_000;
const MAX_BYTES: usize = 64 << 20;
/// The most types of messages that traces distinguish.
const MAX_KINDS: usize = 64;

pub const NODE_PROTOCOL: &CheckInfo = &CheckInfo::external(
    "node-protocol",
    "A node keeps running, answers `init`, and writes only messages of the protocol",
    "Maelstrom, doc/protocol.md",
    "Write one JSON object a line to standard output, and flush it. Write everything else to \
     standard error, which the log of the node keeps.",
);

pub const ENOUGH_OPERATIONS: &CheckInfo = &CheckInfo::external(
    "enough-operations",
    "Operations succeed before the faults, under load, and after the faults have ended",
    "Maelstrom's statistics checker",
    "A history without successful operations is linearizable, and proves nothing. Find out which \
     errors the clients receive, or which request gets no reply.",
);

/// Deviations from Maelstrom that fail no run: the first example for each rule.
pub type ProtocolWarnings = Arc<Mutex<BTreeMap<&'static str, String>>>;

/// The program under test as a black box, for one run.
pub struct ProgramUnderTest {
    pub program: Arc<NodeProgram>,
    pub workload: Workload,
    /// How long the program may take to start, and to serve again after the faults.
    pub wait: Duration,
    pub servers: Arc<ServerTable>,
    pub names: FirstNode,
    pub warnings: ProtocolWarnings,
}

/// The processes and logs of a run. The command holds the table too, so that it can end the
/// processes however the simulation has ended.
#[derive(Default)]
pub struct ServerTable(Mutex<BTreeMap<NodeId, ServerSlot>>);

#[derive(Default)]
struct ServerSlot {
    process: Option<NodeProcess>,
    log: StderrLog,
    last_polled: Option<Time>,
}

impl ServerSlot {
    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            self.log.push(&process.read_stderr());
        }
    }
}

impl ServerTable {
    /// Kills all processes, and returns the log of each server.
    pub fn shut_down(&self) -> Vec<(NodeId, Vec<u8>)> {
        let mut slots = lock(&self.0);
        slots.values_mut().for_each(ServerSlot::kill);
        slots.iter().map(|(node, slot)| (*node, slot.log.contents())).collect()
    }
}

impl BlackBox for ProgramUnderTest {
    fn name(&self) -> &'static str {
        self.workload.name()
    }

    fn check_plan(&self, _: &Plan) -> Result<(), String> {
        Err("a run of real processes cannot be replayed; open its page instead".into())
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let servers = plan.all_servers().into_iter().map(|node| (self.names.name_of(node), node));
        Arc::new(ProcessCluster {
            program: self.program.clone(),
            workload: self.workload,
            wait: self.wait,
            table: self.servers.clone(),
            addresses: Mutex::new(servers.collect()),
            servers: plan.all_servers(),
            kinds: Mutex::default(),
            load: Mutex::default(),
            services: Mutex::new(ServiceStates::new(Plan::rng("services", plan.seed))),
            next_id: AtomicU64::new(0),
            warnings: self.warnings.clone(),
            names: self.names,
            has_faults: plan.scenario != ProcessScenario::NoFaults.name(),
            referee,
        })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![NODE_PROTOCOL, ENOUGH_OPERATIONS]
    }

    fn describe(&self, kind: Kind, _: Direction, line: &[u8]) -> Option<String> {
        let mut message = JsonMessage::parse(line).ok()?;
        if message.type_name() == Some(kind.name()) {
            message.body.remove("type");
        }
        Some(message.quoted_body())
    }
}

/// What the servers and the clients of a run share.
pub struct ProcessCluster {
    program: Arc<NodeProgram>,
    table: Arc<ServerTable>,
    /// The servers and clients, by their names in messages.
    addresses: Mutex<BTreeMap<String, NodeId>>,
    kinds: Mutex<BTreeSet<&'static str>>,
    services: Mutex<ServiceStates>,
    next_id: AtomicU64,
    warnings: ProtocolWarnings,
    pub names: FirstNode,
    pub has_faults: bool,
    pub servers: Vec<NodeId>,
    pub workload: Workload,
    pub wait: Duration,
    pub load: Mutex<LoadRecord>,
    pub referee: Arc<dyn Referee>,
}

impl BlackBoxRun for ProcessCluster {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        let written = OutputBudget { since: self.referee.now(), lines: 0, bytes: 0 };
        let mut relay = PipeRelay {
            cluster: self,
            env: env.clone(),
            is_ready: false,
            has_sent: false,
            held: Vec::new(),
            written,
        };
        env.spawn(async move {
            let Err(problem) = relay.run().await;
            let detail = format!("{} {problem}", relay.cluster.names.name_of(relay.env.id()));
            relay.cluster.referee.violate(NODE_PROTOCOL, detail);
        });
        Ok(None)
    }

    fn client(
        self: Arc<Self>,
        env: Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        // No fault stops a client, so the task of a client can keep the time.
        if number == 1 {
            env.spawn(self.clone().keep_pace(env.clone()));
        }
        Box::new(WorkloadClient::new(self, env, number, servers))
    }

    fn verify(self: Arc<Self>, env: Env, number: u32) -> BoxFuture<'static, ()> {
        let servers = self.servers.clone();
        Box::pin(WorkloadClient::new(self, env, number, servers).verify())
    }
}

impl ProcessCluster {
    /// Lets servers send to a client.
    pub fn register(&self, name: &str, node: NodeId) {
        lock(&self.addresses).insert(name.into(), node);
    }

    pub fn warn(&self, example: &str, rule: &'static str) {
        lock(&self.warnings).entry(rule).or_insert_with(|| format!("{example}; {rule}"));
    }

    fn deliver(&self, line: &[u8], process: &mut NodeProcess) {
        process.queue_line(&wire::with_id(line, self.next_id.fetch_add(1, Ordering::Relaxed)));
    }

    /// The kind under which traces show a type of message.
    pub fn kind(&self, type_name: Option<&str>) -> Kind {
        let is_plain = |name: &&str| {
            (1..=32).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let mut kinds = lock(&self.kinds);
        let name = type_name.filter(is_plain).and_then(|name| {
            if !kinds.contains(name) && kinds.len() < MAX_KINDS {
                // A kind needs a static name.
                kinds.insert(String::from(name).leak());
            }
            kinds.get(name).copied()
        });
        Kind::new(name.unwrap_or("message"))
    }

    /// Sleeps in real time for each step of virtual time. Virtual time never catches up after a
    /// delay, so a busy machine does not shorten the timeouts of clients.
    async fn keep_pace(self: Arc<Self>, env: Env) {
        loop {
            env.sleep(TICK).await;
            std::thread::sleep(TICK);
            // A black box does not learn of pauses and crashes, but its tasks stop.
            let now = self.referee.now();
            for slot in lock(&self.table.0).values_mut() {
                if let (Some(process), Some(polled)) = (&mut slot.process, slot.last_polled)
                    && now.since(polled) > SILENCE
                {
                    process.set_paused(true);
                }
            }
        }
    }
}

/// What a process has written in the current second.
struct OutputBudget {
    since: Time,
    lines: usize,
    bytes: usize,
}

impl OutputBudget {
    fn spend(&mut self, now: Time, line: &[u8]) -> Result<(), String> {
        if now.since(self.since) >= Duration::from_secs(1) {
            *self = OutputBudget { since: now, lines: 0, bytes: 0 };
        }
        self.lines += 1;
        self.bytes += line.len();
        if self.lines <= MAX_LINES && self.bytes <= MAX_BYTES {
            return Ok(());
        }
        Err(format!(
            "wrote more than {MAX_LINES} messages or {} MiB in a second; look for a loop that \
             sends without waiting",
            MAX_BYTES >> 20
        ))
    }
}

/// Carries the messages of one boot of a server. Its errors complete a sentence that begins with
/// the name of the server.
struct PipeRelay {
    cluster: Arc<ProcessCluster>,
    env: Env,
    /// Whether the process has answered `init`.
    is_ready: bool,
    /// Whether the process has sent to a node. It may need the reply to answer `init`.
    has_sent: bool,
    /// Requests of clients that wait for the answer to `init`.
    held: Vec<Bytes>,
    written: OutputBudget,
}

impl PipeRelay {
    async fn run(&mut self) -> Result<std::convert::Infallible, String> {
        self.start()?;
        // All servers start before the first one is awaited.
        self.env.sleep(TICK).await;
        let mut waited = Duration::ZERO;
        loop {
            self.poll()?;
            if !self.is_ready {
                waited += TICK;
                if waited > self.cluster.wait {
                    return Err(format!(
                        "did not answer `init` with `init_ok` within {:?}; end each message with \
                         a newline and flush standard output, or raise --wait",
                        self.cluster.wait
                    ));
                }
            }
            if self.is_ready || self.has_sent || self.env.boot().0 > 1 {
                self.env.sleep(TICK).await;
            } else {
                // Virtual time stands still, so the start of an interpreter is no part of the run.
                std::thread::sleep(TICK);
            }
        }
    }

    fn start(&self) -> Result<(), String> {
        let ProcessCluster { program, table, servers, names, .. } = &*self.cluster;
        let mut slots = lock(&table.0);
        let slot = slots.entry(self.env.id()).or_default();
        if slot.process.is_some() {
            slot.kill();
            slot.log.push(b"[killed and restarted]\n");
        }
        let mut process = NodeProcess::spawn(program).map_err(|error| {
            let file = program.file.display();
            format!("cannot start `{file}`: {error}; a script must name its interpreter after `#!`")
        })?;
        let name = names.name_of(self.env.id());
        let all = Value::from_iter(servers.iter().map(|server| names.name_of(*server)));
        let init = json!({ "type": "init", "msg_id": 1, "node_id": name, "node_ids": all });
        self.cluster.deliver(&wire::encode(INITIALIZER, &name, &init), &mut process);
        process.flush();
        (slot.process, slot.last_polled) = (Some(process), None);
        Ok(())
    }

    fn poll(&mut self) -> Result<(), String> {
        let (table, now) = (self.cluster.table.clone(), self.cluster.referee.now());
        let mut slots = lock(&table.0);
        let slot = slots.get_mut(&self.env.id()).expect("the server has started");
        let process = slot.process.as_mut().expect("the server has started");
        slot.last_polled = Some(now);
        process.set_paused(false);
        self.deliver_inbox(process);
        process.flush();
        // The status comes first, so that the pipes have the last output of a process that ended.
        let status = process.exit_status();
        slot.log.push(&process.read_stderr());
        for line in process.read_lines() {
            self.written.spend(now, &line)?;
            self.route(line, process)?;
        }
        if process.partial_len() > MAX_LINE {
            let limit = MAX_LINE >> 20;
            return Err(format!(
                "wrote over {limit} MiB without a newline; end each message with one"
            ));
        }
        let Some(status) = status else { return Ok(()) };
        let log = slot.log.contents();
        let last = log.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        Err(match wire::excerpt(last).as_str() {
            "" => format!("ended ({status}); a node must read its input until the input ends"),
            last => format!("ended ({status}); its log ends with `{last}`"),
        })
    }

    fn deliver_inbox(&mut self, process: &mut NodeProcess) {
        if self.is_ready {
            self.held.drain(..).for_each(|line| self.cluster.deliver(&line, process));
        }
        while (self.is_ready || self.has_sent)
            && let Some(message) = self.env.try_recv()
        {
            if self.is_ready || self.cluster.servers.contains(&message.from) {
                self.cluster.deliver(&message.body, process);
            } else {
                self.held.push(message.body);
            }
        }
    }

    /// As in Maelstrom, no partition cuts a node off from a service.
    fn call_service(&self, request: &JsonMessage, process: &mut NodeProcess) -> Result<(), String> {
        let (JsonMessage { src, dest, body, .. }, asked) = (request, request.quoted_body());
        let reply = lock(&self.cluster.services).serve(dest, src, body).ok_or_else(|| {
            let known = if dest == "lin-tso" { "`ts`" } else { "`read`, `write` and `cas`" };
            format!("sent `{asked}` to the service `{dest}`, which answers only {known}")
        })?;
        let answer = wire::excerpt(reply.to_string().as_bytes());
        self.cluster.referee.note(Some(self.env.id()), &format!("{dest}: {asked} -> {answer}"));
        let line = wire::encode(dest, src, &reply);
        match lock(&self.cluster.addresses).get(src).filter(|to| **to != self.env.id()) {
            Some(to) => self.env.send(*to, self.cluster.kind(reply["type"].as_str()), line),
            None => self.cluster.deliver(&line, process),
        }
        Ok(())
    }

    fn route(&mut self, line: Vec<u8>, process: &mut NodeProcess) -> Result<(), String> {
        let message = JsonMessage::parse(&line)?;
        let warn =
            |rule| self.cluster.warn(&format!("a node wrote `{}`", wire::excerpt(&line)), rule);
        if message.other_fields.keys().any(|name| name != "id") {
            warn("Maelstrom refuses fields other than `id`, `src`, `dest` and `body`");
        }
        if !lock(&self.cluster.addresses).contains_key(&message.src) {
            warn("Maelstrom refuses a `src` that names no node");
        }
        if SERVICES.contains(&&*message.dest) {
            return self.call_service(&message, process);
        }
        if message.dest == INITIALIZER {
            let is_ok = message.type_name() == Some("init_ok") && message.in_reply_to() == Some(1);
            if !is_ok && !self.is_ready {
                let body = message.quoted_body();
                return Err(format!(
                    "answered `init` with `{body}`; the reply is `init_ok` with `in_reply_to`"
                ));
            }
            self.is_ready = true;
            return Ok(());
        }
        let Some(to) = lock(&self.cluster.addresses).get(&message.dest).copied() else {
            return Err(self
                .cluster
                .names
                .unknown_destination(&message.dest, self.cluster.servers.len() as u32));
        };
        self.has_sent = true;
        self.env.send(to, self.cluster.kind(message.type_name()), line);
        Ok(())
    }
}
