//! The servers of a script, the network between them, and the time. Executes the commands.

use super::command::{Command, ScriptedPace, Selection, Who};
use super::judge::Judge;
use super::network::{Envelope, Network};
use super::say;
use super::server::{Effect, ScriptServer};
use labrpc::{NodeId, Time};
use shardlab::raft::{
    Config, Entry, EntryId, Index, Input, Membership, Payload, Role, Saved, Term,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The limit of `stabilize`. No script needs this many messages: servers that exceed the limit
/// would never settle.
const MAX_MESSAGES: usize = 10_000;

pub struct ScriptWorld {
    settings: Config,
    /// The initial state on the disks, until the servers start.
    disks: BTreeMap<NodeId, Saved>,
    servers: BTreeMap<NodeId, ScriptServer>,
    isolated: BTreeSet<NodeId>,
    network: Network,
    now: Time,
    proposals: u64,
    reads: u64,
    judge: Judge,
    /// The judge has reported a violation, so the rest of the script has no meaning.
    is_broken: bool,
    trace: Vec<String>,
}

type CommandResult = Result<(), String>;

impl ScriptWorld {
    /// A world without servers, with the settings of the plain Raft of Figure 2. Scripts enable
    /// what goes beyond Figure 2. All election timeouts are equal, because the script decides which
    /// server wakes first.
    pub fn new(adjust: impl FnOnce(&mut Config)) -> ScriptWorld {
        let timeout = Duration::from_millis(300);
        let mut settings = Config {
            election_timeout: (timeout, timeout),
            noop_on_election: false,
            pre_vote: false,
            check_quorum: false,
            retransmit_votes: false,
            ..Config::new(NodeId(0), [])
        };
        adjust(&mut settings);
        ScriptWorld {
            settings,
            disks: BTreeMap::new(),
            servers: BTreeMap::new(),
            isolated: BTreeSet::new(),
            network: Network::default(),
            now: Time::ZERO,
            proposals: 0,
            reads: 0,
            judge: Judge::default(),
            is_broken: false,
            trace: Vec::new(),
        }
    }

    /// The lines of the trace since the last call.
    pub fn take_trace(&mut self) -> Vec<String> {
        std::mem::take(&mut self.trace)
    }

    /// Executes a command. Fails if the command is impossible or breaks Raft.
    pub fn execute(&mut self, command: &Command) -> CommandResult {
        if self.set_up(command)? {
            return Ok(());
        }
        self.begin();
        self.execute_on_all(command)?;
        if self.is_broken {
            Err("Raft is broken: see the line that starts with `!!`".to_string())
        } else {
            Ok(())
        }
    }

    fn execute_on_all(&mut self, command: &Command) -> CommandResult {
        match command {
            Command::Timeout(node) => self.timeout(*node),
            Command::Heartbeat(node) => self.heartbeat(*node),
            Command::Wait(time) => {
                self.now += *time;
                Ok(())
            }
            Command::Deliver(selection) => self.deliver_all(selection),
            Command::Drop(selection) => self.network.take(selection).map(drop),
            Command::Hold(selection, name) => {
                let envelopes = self.network.take(selection)?;
                self.network.hold(name, envelopes)
            }
            Command::Copy(selection, name) => {
                let envelopes = self.network.copy(selection)?;
                self.network.hold(name, envelopes)
            }
            Command::Stabilize(among) => self.stabilize(among),
            Command::Isolate(node) => {
                self.network.lose(*node);
                self.isolated
                    .insert(*node)
                    .then_some(())
                    .ok_or_else(|| format!("{node} is already isolated"))
            }
            Command::Rejoin(node) => self
                .isolated
                .remove(node)
                .then_some(())
                .ok_or_else(|| format!("{node} is not isolated")),
            Command::Show(who) => self.show(*who),
            _ => self.execute_on_one(command),
        }
    }

    fn execute_on_one(&mut self, command: &Command) -> CommandResult {
        let now = self.now;
        match command {
            Command::Propose(node, text) => {
                self.proposals += 1;
                let id = self.proposals;
                let command = text.clone().into_bytes().into();
                self.input(*node, Input::Propose { id, command })
            }
            Command::Read(node) => {
                self.reads += 1;
                let id = self.reads;
                self.judge.read_started(id);
                self.input(*node, Input::Read { id })
            }
            Command::Change(node, change) => {
                self.proposals += 1;
                self.input(*node, Input::ChangeMembership { id: self.proposals, change: *change })
            }
            Command::Transfer(node, to) => self.input(*node, Input::Transfer { to: *to }),
            Command::Snapshot(node, index) => {
                let effects = self.running(*node)?.snapshot(now, *index);
                let effects = effects
                    .ok_or_else(|| format!("the service of {node} had no state at {}", index.0))?;
                self.take_effects(*node, effects);
                Ok(())
            }
            Command::Sync(node) => {
                let effects = self
                    .running(*node)?
                    .sync(now)
                    .ok_or_else(|| format!("{node} has no write to sync"))?;
                self.take_effects(*node, effects);
                Ok(())
            }
            Command::Apply(node) => {
                let effects = self.running(*node)?.apply(now);
                self.take_effects(*node, effects);
                Ok(())
            }
            Command::Disk(who, pace) => {
                self.each(*who, |server| server.slow_disk = *pace == ScriptedPace::Slow)
            }
            Command::Service(who, pace) => {
                self.each(*who, |server| server.slow_service = *pace == ScriptedPace::Slow)
            }
            Command::Crash(node) => self.stop(*node, false),
            Command::PowerFail(node) => self.stop(*node, true),
            Command::Damage(node, last) => self.damage(*node, *last),
            Command::Restart(node) => self.restart(*node),
            _ => unreachable!("every other command was handled before"),
        }
    }

    // --- setup

    /// Executes a command that sets up the servers. Returns false for all other commands.
    fn set_up(&mut self, command: &Command) -> Result<bool, String> {
        match command {
            Command::Servers(count) => {
                let all: Vec<NodeId> = (1..=*count).map(NodeId).collect();
                self.settings.membership = Membership::of(all.iter().copied());
                self.disks = all.into_iter().map(|node| (node, Saved::default())).collect();
            }
            Command::Spares(count) => {
                let members = (self.disks.len() as u32).saturating_sub(*count);
                self.settings.membership = Membership::of((1..=members).map(NodeId));
            }
            Command::Knob(setting) => setting.apply(&mut self.settings),
            Command::Log(node, terms) => {
                let disk = self.disk(*node)?;
                disk.entries = log_of(terms);
                let last = terms.last().copied().unwrap_or_default();
                disk.hard_state.term = disk.hard_state.term.max(last);
            }
            Command::Term(node, term) => self.disk(*node)?.hard_state.term = *term,
            Command::Vote(node, candidate) => self.disk(*node)?.hard_state.vote = Some(*candidate),
            _ => return Ok(false),
        }
        if self.servers.is_empty() {
            Ok(true)
        } else {
            Err("the servers have already started".to_string())
        }
    }

    fn disk(&mut self, node: NodeId) -> Result<&mut Saved, String> {
        self.disks.get_mut(&node).ok_or_else(|| format!("unknown server {node}"))
    }

    /// Starts the servers before the first command that does not set them up.
    fn begin(&mut self) {
        if !self.servers.is_empty() {
            return;
        }
        for (node, saved) in &self.disks {
            let mut settings = Config { me: *node, ..self.settings.clone() };
            if !settings.membership.voters.contains(node) {
                settings.membership = Membership::default();
            }
            let mut server = ScriptServer::new(settings, saved);
            server.start(self.now);
            self.servers.insert(*node, server);
        }
    }

    fn running(&mut self, node: NodeId) -> Result<&mut ScriptServer, String> {
        let server = self.servers.get_mut(&node).ok_or_else(|| format!("unknown server {node}"))?;
        if server.is_up() { Ok(server) } else { Err(format!("{node} is down")) }
    }

    fn each(&mut self, who: Who, change: impl Fn(&mut ScriptServer)) -> CommandResult {
        let chosen = self.servers.iter_mut().filter(|(node, _)| who.has(**node));
        let count = chosen.map(|(_, server)| change(server)).count();
        if count == 0 { Err("unknown server".to_string()) } else { Ok(()) }
    }

    // --- inputs

    fn input(&mut self, node: NodeId, input: Input) -> CommandResult {
        let now = self.now;
        let effects = self.running(node)?.input(now, input);
        self.take_effects(node, effects);
        Ok(())
    }

    /// Advances the time to the deadline of a server, and wakes it.
    fn wake(&mut self, node: NodeId) -> CommandResult {
        let deadline = self.running(node)?.deadline().expect("the server is running");
        self.now = self.now.max(deadline);
        self.input(node, Input::Timeout)
    }

    fn leads(&mut self, node: NodeId) -> Result<bool, String> {
        Ok(self.running(node)?.view().is_some_and(|view| view.role == Role::Leader))
    }

    fn timeout(&mut self, node: NodeId) -> CommandResult {
        if self.leads(node)? {
            return Err(format!("{node} leads, so it has no election timeout"));
        }
        self.wake(node)
    }

    fn heartbeat(&mut self, node: NodeId) -> CommandResult {
        let before = self.network.sent();
        if !self.leads(node)? {
            return Err(format!("{node} does not lead"));
        }
        while self.leads(node)? && self.network.sent() == before {
            self.wake(node)?;
        }
        Ok(())
    }

    fn stop(&mut self, node: NodeId, power_failed: bool) -> CommandResult {
        let effects = self.running(node)?.stop(power_failed);
        self.take_effects(node, effects);
        Ok(())
    }

    fn damage(&mut self, node: NodeId, last: Index) -> CommandResult {
        let server = self.servers.get_mut(&node).ok_or_else(|| format!("unknown server {node}"))?;
        if server.is_up() {
            return Err(format!("{node} is running"));
        }
        let effects = server.damage(last);
        self.take_effects(node, effects);
        Ok(())
    }

    fn restart(&mut self, node: NodeId) -> CommandResult {
        let now = self.now;
        let server = self.servers.get_mut(&node).ok_or_else(|| format!("unknown server {node}"))?;
        if server.is_up() {
            return Err(format!("{node} is running"));
        }
        let effects = server.start(now);
        self.take_effects(node, effects);
        Ok(())
    }

    fn show(&mut self, who: Who) -> CommandResult {
        let lines: Vec<String> = self
            .servers
            .iter()
            .filter(|(node, _)| who.has(**node))
            .map(|(_, server)| server.state())
            .collect();
        if lines.is_empty() {
            return Err("unknown server".to_string());
        }
        self.trace.extend(lines);
        Ok(())
    }

    fn take_effects(&mut self, node: NodeId, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Said(text) => self.trace.push(format!("{node}  {text}")),
                Effect::Sent(to, message) => self.send(Envelope { from: node, to, message }),
                Effect::Applied(id) => {
                    let violation = self.judge.applied(node, id);
                    self.record(violation);
                }
                Effect::Answered(read, index) => {
                    let violation = self.judge.read_answered(node, read, index);
                    self.record(violation);
                }
            }
        }
        let view = self.servers.get(&node).and_then(ScriptServer::view);
        let violation = view.and_then(|view| self.judge.observe(node, &view));
        self.record(violation);
    }

    fn record(&mut self, violation: Option<String>) {
        self.is_broken |= violation.is_some();
        self.trace.extend(violation);
    }

    // --- the network

    fn is_cut(&self, envelope: &Envelope) -> bool {
        self.isolated.contains(&envelope.from) || self.isolated.contains(&envelope.to)
    }

    fn send(&mut self, envelope: Envelope) {
        let lost = self.is_cut(&envelope);
        let note = if lost { "  (lost)" } else { "" };
        let (from, to, message) = (envelope.from, envelope.to, say::message(&envelope.message));
        self.trace.push(format!("{from} -> {to}  {message}{note}"));
        self.network.send(envelope, lost);
    }

    fn deliver_all(&mut self, selection: &Selection) -> CommandResult {
        self.network.take(selection)?.into_iter().for_each(|envelope| self.deliver(envelope));
        Ok(())
    }

    fn deliver(&mut self, envelope: Envelope) {
        if self.is_broken {
            return;
        }
        let Envelope { from, to, .. } = envelope;
        let up = self.servers.get(&to).is_some_and(ScriptServer::is_up);
        let note = if up && !self.is_cut(&envelope) { "" } else { "  (lost)" };
        self.trace.push(format!("{to} <- {from}  {}{note}", say::message(&envelope.message)));
        if note.is_empty() {
            self.input(to, Input::Message { from, message: envelope.message })
                .expect("the server is running");
        }
    }

    fn stabilize(&mut self, among: &[NodeId]) -> CommandResult {
        let all: Vec<NodeId> = self.servers.keys().copied().collect();
        let among = if among.is_empty() { &all } else { among };
        for _ in 0..MAX_MESSAGES {
            let Some(envelope) = self.network.take_oldest(among) else { return Ok(()) };
            self.deliver(envelope);
        }
        Err(format!("the servers are not stable after {MAX_MESSAGES} messages"))
    }
}

/// A log with these terms. The command of each entry is its id, so entries with the same id are
/// equal.
fn log_of(terms: &[Term]) -> Vec<Entry> {
    let ids = terms.iter().zip(1..).map(|(&term, index)| EntryId::new(term, Index(index)));
    ids.map(|id| Entry { id, payload: Payload::Command(say::id(id).into_bytes().into()) }).collect()
}
