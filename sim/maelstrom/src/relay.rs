//! Carries the messages of one boot of a server: its start, the network, and the services.
//!
//! An error completes a sentence that begins with the name of the server.

use crate::checkers::NODE_PROTOCOL;
use crate::cluster::NodeCluster;
use crate::services::SERVICES;
use crate::wire::{self, INITIALIZER, JsonMessage};
use crate::workload::Workload;
use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use labrpc::{Env, NodeId, Rng, Time, lock};
use serde_json::{Map, Value, json};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The most lines and MiB that a process may write in a second of virtual time.
const PROCESS_OUTPUT: (usize, usize) = (20_000, 64);
/// A module computes in no time, so it writes more.
const MODULE_OUTPUT: (usize, usize) = (100_000, 256);
/// The way to or from a service, without `--latency`. If it took no time, no other node could come
/// between a read and a write.
const SERVICE_DELAY: [Duration; 2] = [Duration::from_micros(50), Duration::from_micros(250)];

/// Writes a line to the program.
type ProgramInput = Box<dyn Fn(&[u8]) + Send + Sync>;

pub struct NodeRelay {
    pub cluster: Arc<NodeCluster>,
    pub env: Env,
    pub name: String,
    input: ProgramInput,
    /// With the time at which each request left.
    to_services: UnboundedSender<(Time, JsonMessage)>,
    state: Mutex<RelayState>,
    delays: Mutex<Rng>,
}

#[derive(Default)]
struct RelayState {
    /// The type and the id of the request that the program must answer before it serves.
    awaited: Option<(&'static str, u64)>,
    /// Whether the program has sent to a node, and to a service.
    has_sent: bool,
    has_called: bool,
    /// Messages that wait until the program serves, with their senders.
    held: Vec<(NodeId, Bytes)>,
    /// A second of virtual time, and the lines and bytes that the program has written in it.
    written: (u64, usize, usize),
}

impl NodeRelay {
    /// Sends `init`, and starts the tasks that deliver all further messages.
    pub fn start(cluster: Arc<NodeCluster>, env: Env, input: ProgramInput) -> Arc<NodeRelay> {
        let ((to_services, requests), (to_node, replies)) = (unbounded(), unbounded());
        let (name, state) = (cluster.name_of(env.id()), Mutex::default());
        let all =
            Value::from_iter(cluster.plan.all_servers().iter().map(|it| cluster.name_of(*it)));
        let delays = Mutex::new(env.rng("to servers"));
        let relay = Arc::new(NodeRelay { cluster, env, name, input, to_services, state, delays });
        relay.ask("init", 1, json!({ "node_id": relay.name, "node_ids": all }));
        relay.env.spawn(relay.clone().receive());
        relay.env.spawn(relay.clone().delay("to services", requests, move |relay, request| {
            match relay.call_service(&request) {
                Ok(reply) => _ = to_node.unbounded_send((relay.env.now(), (request, reply))),
                Err(problem) => relay.fail(&problem),
            }
        }));
        relay.env.spawn(relay.clone().delay("from services", replies, Self::return_reply));
        relay
    }

    pub fn fail(&self, problem: &str) {
        self.cluster.referee.violate(NODE_PROTOCOL, format!("{} {problem}", self.name));
    }

    /// Whether the program serves, after it has had this long to start.
    pub fn is_ready(&self, waited: Duration) -> Result<bool, String> {
        let wait = self.cluster.rules.wait.0;
        match lock(&self.state).awaited {
            Some((asked, _)) if waited > wait => Err(format!(
                "did not answer `{asked}` with `{asked}_ok` within {wait:?}; end each message with \
                 a newline and flush standard output, or raise --wait"
            )),
            awaited => Ok(awaited.is_none()),
        }
    }

    /// Whether the program may need a reply before it can answer `init`.
    pub fn may_await_reply(&self) -> bool {
        let state = lock(&self.state);
        state.has_sent || state.has_called
    }

    fn ask(&self, asked: &'static str, id: u64, mut body: Value) {
        (body["type"], body["msg_id"]) = (asked.into(), id.into());
        lock(&self.state).awaited = Some((asked, id));
        self.deliver(&wire::encode(INITIALIZER, &self.name, &body));
    }

    fn deliver(&self, line: &[u8]) {
        (self.input)(&wire::with_id(line, self.cluster.next_id.fetch_add(1, Ordering::Relaxed)));
    }

    async fn receive(self: Arc<Self>) {
        loop {
            let message = self.env.recv().await;
            self.update(|state| state.held.push((message.from, message.body)));
        }
    }

    /// Makes a change, and delivers the messages that need not wait after it.
    fn update(&self, change: impl FnOnce(&mut RelayState)) {
        let state = &mut *lock(&self.state);
        change(state);
        let is_due = |(from, _): &mut (NodeId, Bytes)| {
            state.awaited.is_none() || (state.has_sent && self.cluster.is_server(*from))
        };
        state.held.extract_if(.., is_due).for_each(|(_, line)| self.deliver(&line));
    }

    /// One direction of the link to the services. As in Maelstrom, no partition cuts it.
    async fn delay<T: Send + 'static>(
        self: Arc<Self>,
        direction: &str,
        mut link: UnboundedReceiver<(Time, T)>,
        arrive: impl Fn(&Self, T) + Clone + Send + 'static,
    ) {
        let (mut rng, rules) = (self.env.rng(direction), self.cluster.rules);
        while let Some((sent, message)) = link.next().await {
            lock(&self.cluster.statistics).server_messages += 1;
            let way = rng.duration_between(SERVICE_DELAY[0], SERVICE_DELAY[1]);
            let due = sent + way + rules.draw_latency(&mut rng);
            let (relay, arrive) = (self.clone(), arrive.clone());
            let travel = async move {
                relay.env.sleep_until(due).await;
                arrive(&relay, message);
            };
            // Only a constant latency keeps the order. Otherwise, a queue would raise the mean.
            if rules.is_exponential || rules.latency.min != rules.latency.max {
                self.env.spawn(travel);
            } else {
                travel.await;
            }
        }
    }

    fn call_service(&self, request: &JsonMessage) -> Result<Value, String> {
        let (JsonMessage { src, dest, body, .. }, asked) = (request, request.quoted_body());
        let reply = lock(&self.cluster.services).serve(dest, src, body).ok_or_else(|| {
            let known = if dest == "lin-tso" { "`ts`" } else { "`read`, `write` and `cas`" };
            format!("sent `{asked}` to the service `{dest}`, which answers only {known}")
        })?;
        let answer = wire::excerpt(reply.to_string().as_bytes());
        self.cluster.referee.note(Some(self.env.id()), &format!("{dest}: {asked} -> {answer}"));
        Ok(reply)
    }

    fn return_reply(&self, (request, reply): (JsonMessage, Value)) {
        let line = wire::encode(&request.dest, &request.src, &reply);
        match self.address(&request.src).filter(|to| *to != self.env.id()) {
            Some(to) => self.env.send(to, self.cluster.kind(reply["type"].as_str()), line),
            None => self.deliver(&line),
        }
    }

    fn address(&self, name: &str) -> Option<NodeId> {
        lock(&self.cluster.addresses).get(name).copied()
    }

    /// Takes a line that the program has written.
    pub fn route(&self, line: Bytes) -> Result<(), String> {
        self.count_output(&line)?;
        let message = JsonMessage::parse(&line)?;
        let warn =
            |rule| self.cluster.warn(&format!("a node wrote `{}`", wire::excerpt(&line)), rule);
        if message.other_fields.keys().any(|name| name != "id") {
            warn("Maelstrom refuses fields other than `id`, `src`, `dest` and `body`");
        }
        if self.address(&message.src).is_none() {
            warn("Maelstrom refuses a `src` that names no node");
        }
        if message.dest == INITIALIZER {
            return self.continue_start(&message);
        }
        if SERVICES.contains(&&*message.dest) {
            lock(&self.state).has_called = true;
            // The receiver ends only with the node.
            _ = self.to_services.unbounded_send((self.env.now(), message));
            return Ok(());
        }
        let rules = &self.cluster.rules;
        let unknown = || rules.first_node.unknown_destination(&message.dest, rules.servers);
        let to = self.address(&message.dest).ok_or_else(unknown)?;
        match self.cluster.is_server(to) && !message.src.starts_with('c') {
            true => lock(&self.cluster.statistics).server_messages += 1,
            false => lock(&self.cluster.statistics).client_messages += 1,
        }
        self.update(|state| state.has_sent = true);
        let kind = self.cluster.kind(message.type_name());
        if rules.is_exponential && self.cluster.is_server(to) {
            let (env, delay) = (self.env.clone(), rules.draw_latency(&mut lock(&self.delays)));
            self.env.spawn(async move {
                env.sleep(delay).await;
                env.send(to, kind, line);
            });
        } else {
            self.env.send(to, kind, line);
        }
        Ok(())
    }

    fn continue_start(&self, reply: &JsonMessage) -> Result<(), String> {
        let Some((asked, id)) = lock(&self.state).awaited else { return Ok(()) };
        // A handler and its library may both answer `init`.
        if asked != "init" && reply.in_reply_to() == Some(1) {
            return Ok(());
        }
        if reply.type_name() != Some(&format!("{asked}_ok")) || reply.in_reply_to() != Some(id) {
            let body = reply.quoted_body();
            // A node that cannot use its files may refuse to start in this way instead of exiting.
            let is_refusal = reply.type_name() == Some("error");
            if is_refusal && self.cluster.referee.excuses_exit(&self.env, &body) {
                return Ok(());
            }
            return Err(format!(
                "answered `{asked}` with `{body}`; the reply is `{asked}_ok` with `in_reply_to`"
            ));
        }
        let NodeCluster { rules, workload, ready, .. } = &*self.cluster;
        if asked == "init" && *workload == Workload::Broadcast {
            let name = |node: u32| self.cluster.name_of(NodeId(node + 1));
            let near = |node| rules.topology.neighbors(node, rules.servers).into_iter().map(name);
            let all = Map::from_iter((0..rules.servers).map(|it| (name(it), near(it).collect())));
            self.ask("topology", 2, json!({ "topology": all }));
        } else {
            lock(ready).insert(self.env.id());
            self.update(|state| state.awaited = None);
        }
        Ok(())
    }

    fn count_output(&self, line: &[u8]) -> Result<(), String> {
        let now = self.cluster.referee.now().since(Time::ZERO).as_secs();
        let (second, lines, bytes) = &mut lock(&self.state).written;
        if std::mem::replace(second, now) != now {
            (*lines, *bytes) = (0, 0);
        }
        (*lines, *bytes) = (*lines + 1, *bytes + line.len());
        let (most, mib) = self.cluster.host.module().map_or(PROCESS_OUTPUT, |_| MODULE_OUTPUT);
        if *lines <= most && *bytes <= mib << 20 {
            return Ok(());
        }
        Err(format!(
            "wrote more than {most} messages or {mib} MiB in a second; look for a loop that sends \
             without waiting"
        ))
    }
}
