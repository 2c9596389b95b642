//! Drives a [`Raft`]: waits for its inputs, calls it, and carries out its effects in their order.
//!
//! After each step, the node compares the status of the server with the previous one, and reports
//! the difference as events. So all checks apply to a server that reports nothing itself.

use super::log::LogMark;
use super::storage::{ChangeTracker, SaveRecord, StateFile};
use super::{ApplyMsg, Message, NewRaft, Persistent, Raft, RaftConfig, RaftStatus, ServerRole};
use crate::Env;
use bytes::Bytes;
use futures::FutureExt;
use futures::channel::mpsc;
use labrpc::sim::{Activity, is_inspected, is_traced, within};
use labrpc::{EntryPayload, Event, Index, Kind, NodeId, Rng, Role, SourceLine, Term, Time, lock};
use std::future::poll_fn;
use std::panic::Location;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use std::time::Duration;

/// The part from which a server must persist its state itself. Before, the node does that.
const PERSISTENCE: &str = "3C";
/// The part from which the service is the student's too.
const SERVICES: &str = "4A";
/// A server that keeps its deadline in the past gets this many timeouts at one instant.
const MAX_TIMEOUTS_AT_ONCE: u32 = 100;

/// What a server delivers to its service. Read it with `StreamExt::next`.
pub type Applies = mpsc::UnboundedReceiver<ApplyMsg>;

/// The effects of a server. They happen in the order of the calls, and a crash can come between any
/// two.
pub struct Io {
    env: Env,
    rng: Rng,
    now: Time,
    changes: ChangeTracker,
    effects: Vec<RaftEffect>,
    deferred: Vec<(StepPhase, DeferredReport)>,
}

type DeferredReport = Box<dyn FnOnce() + Send + Sync>;

/// For the tester: a moment after a method of the server has returned. Events show its new state,
/// and then its effects happen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StepPhase {
    /// The trace does not show the new state yet.
    BeforeEvents,
    /// The trace shows the new state, but no effect has happened.
    BeforeEffects,
    /// All effects have happened.
    AfterEffects,
}

enum RaftEffect {
    Send(NodeId, Message, SourceLine),
    Save(SaveRecord),
    Apply(ApplyMsg),
}

impl Io {
    /// The time on this server's clock.
    pub fn now(&self) -> Time {
        self.now
    }

    /// A random duration from `min` to `max`.
    pub fn random_between(&mut self, min: Duration, max: Duration) -> Duration {
        self.rng.duration_between(min, max)
    }

    /// Sends a message to another server.
    #[track_caller]
    pub fn send(&mut self, to: NodeId, message: Message) {
        self.effects.push(RaftEffect::Send(to, message, Location::caller()));
    }

    /// Makes the state durable before any later effect. Costs nothing if the state is unchanged.
    ///
    /// In the tests of parts 3A and 3B, the node saves the state for you before each step's
    /// effects.
    pub fn persist(&mut self, state: &Persistent) {
        if self.is_tested(PERSISTENCE) {
            self.effects.extend(self.changes.next_record(state).map(RaftEffect::Save));
        }
    }

    /// Delivers a committed command or a snapshot to the service.
    pub fn apply(&mut self, message: ApplyMsg) {
        self.effects.push(RaftEffect::Apply(message));
    }

    /// Whether this part or a later one is tested.
    #[doc(hidden)]
    pub fn is_tested(&self, part: &str) -> bool {
        self.env.is_tested(part)
    }

    /// See [`Env::bug`].
    pub fn bug(&self, name: &str) -> bool {
        self.env.bug(name)
    }

    /// For the tester: the messages of this step so far, with their receivers.
    pub fn sent(&self) -> impl Iterator<Item = (NodeId, &Message)> {
        self.effects.iter().filter_map(|effect| match effect {
            RaftEffect::Send(to, message, _) => Some((*to, message)),
            _ => None,
        })
    }

    /// For the tester: takes back the replies to an `AppendEntries` that no leader has sent.
    pub fn discard_append_replies(&mut self) {
        self.effects
            .retain(|it| !matches!(it, RaftEffect::Send(_, Message::AppendEntriesReply(_), _)));
    }

    /// For the tester: reports on this step once the trace shows it.
    pub fn defer(&mut self, until: StepPhase, report: impl FnOnce() + Send + Sync + 'static) {
        self.deferred.push((until, Box::new(report)));
    }

    fn reach(&mut self, phase: StepPhase) {
        for (_, report) in self.deferred.extract_if(.., |(until, _)| *until == phase) {
            report();
        }
    }
}

/// [`RaftNode::boot_for_tester`] with a closure. It has this name so that the grader refuses it.
pub fn boot_for_tester(
    env: &Env,
    config: RaftConfig,
    new: impl FnOnce(RaftConfig, Persistent, &mut Io) -> Box<dyn Raft>,
) -> Result<(RaftNode, Applies), String> {
    RaftNode::boot(env, config, new)
}

/// A running server of Raft, as its service sees it. A clone is the same server.
#[derive(Clone)]
pub struct RaftNode(Arc<Mutex<NodeDriver>>);

impl RaftNode {
    /// Reads the disk and starts a server. The grader refuses a submission that calls this.
    ///
    /// # Errors
    /// The disk has failed.
    pub fn boot_for_tester(
        env: &Env,
        config: RaftConfig,
        new: NewRaft,
    ) -> Result<(RaftNode, Applies), String> {
        RaftNode::boot(env, config, new)
    }

    fn boot(
        env: &Env,
        config: RaftConfig,
        new: impl FnOnce(RaftConfig, Persistent, &mut Io) -> Box<dyn Raft>,
    ) -> Result<(RaftNode, Applies), String> {
        let node = env.node.clone();
        let (file, saved) = StateFile::open(node.blocking_disk()).map_err(|why| why.to_string())?;
        let reported = ReportedStatus::of_recovery(&node, &saved);
        let (rng, changes) = (node.rng("raft"), ChangeTracker::new(&saved));
        let (effects, deferred) = Default::default();
        let mut io = Io { env: env.clone(), rng, now: node.now(), changes, effects, deferred };
        let raft = within(|| Activity::function(node.id(), "new"), || new(config, saved, &mut io));
        let (service, applies) = mpsc::unbounded();
        let (timer, delivered, show_service) = Default::default();
        let file = Some(file);
        let mut driver =
            NodeDriver { raft, io, file, reported, service, timer, delivered, show_service };
        driver.finish_step(false);
        let server = RaftNode(Arc::new(Mutex::new(driver)));
        node.spawn(server.clone().run(node.clone()));
        Ok((server, applies))
    }

    /// Appends a command if this server leads. Returns the index and the term that the command has
    /// if it is ever committed.
    #[track_caller]
    pub fn start(&self, command: Bytes) -> Option<(Index, Term)> {
        let index = self.call("start", |raft, io| raft.start(command, io))?;
        Some((index, self.state().0))
    }

    /// The current term, and whether this server believes that it leads.
    pub fn state(&self) -> (Term, bool) {
        let reported = &lock(&self.0).reported;
        (reported.term, reported.role == ServerRole::Leader)
    }

    /// Hands over the state of the service after the entry `index`, so that the log can shrink.
    #[track_caller]
    pub fn snapshot(&self, index: Index, data: Bytes) {
        self.call("snapshot", |raft, io| raft.snapshot(index, data, io));
    }

    /// The approximate size of the log on the disk, without the snapshot, in bytes.
    pub fn log_bytes(&self) -> u64 {
        lock(&self.0).raft.status().state.log.bytes()
    }

    /// Calls `show` when a run has stopped for inspection.
    pub(crate) fn on_inspection(&self, show: impl Fn() + Send + 'static) {
        lock(&self.0).show_service = Some(Box::new(show));
    }

    /// In a recorded run: the index of the last message that the service has taken. `None` unless
    /// it contains these bytes, since a service may take several messages before it applies one.
    pub(crate) fn index_of_last_taken(&self, part: &[u8]) -> Option<Index> {
        let driver = lock(&self.0);
        let (index, bytes) = driver.delivered.iter().nth_back(driver.service.len())?;
        (part.is_empty() || bytes.windows(part.len()).any(|it| it == part)).then_some(*index)
    }

    /// A step on behalf of the service.
    #[track_caller]
    fn call<T>(&self, name: &'static str, step: impl FnOnce(&mut dyn Raft, &mut Io) -> T) -> T {
        let mut driver = lock(&self.0);
        let me = driver.io.env.me();
        driver.reported.service_line = driver.io.is_tested(SERVICES).then_some(Location::caller());
        let result = within(|| Activity::function(me, name), || driver.step(false, step));
        driver.reported.service_line = None;
        let deadline = driver.raft.deadline();
        if let Some((_, task)) = driver.timer.take_if(|(armed, _)| deadline < *armed) {
            task.wake();
        }
        result
    }

    /// Waits for messages and timeouts.
    async fn run(self, node: labrpc::Env) {
        let mut alarm = node.sleep_until(Time::NEVER);
        poll_fn(|context| {
            let mut driver = lock(&self.0);
            if is_inspected() {
                driver.show_service.iter().for_each(|show| show());
            }
            while let Poll::Ready(received) = node.poll_recv(context) {
                let Ok(message) = labgob::decode::<Message>(&received.body) else { continue };
                let is_install = matches!(message, Message::InstallSnapshot(_));
                let (kind, from) = (message.name(), received.from);
                within(
                    || Activity::function(node.id(), "on_message").handling(Kind::new(kind), from),
                    || driver.step(is_install, |raft, io| raft.on_message(from, message, io)),
                );
            }
            for _ in 0..MAX_TIMEOUTS_AT_ONCE {
                let deadline =
                    within(|| Activity::function(node.id(), "deadline"), || driver.raft.deadline());
                alarm.reset(deadline);
                if alarm.poll_unpin(context).is_pending() {
                    driver.timer = Some((deadline, context.waker().clone()));
                    return Poll::Pending;
                }
                within(
                    || Activity::function(node.id(), "on_timeout"),
                    || driver.step(false, |raft, io| raft.on_timeout(io)),
                );
            }
            panic!("`on_timeout` leaves the deadline in the past, so the time cannot advance");
        })
        .await
    }
}

struct NodeDriver {
    raft: Box<dyn Raft>,
    io: Io,
    /// `None` after the disk has failed. The server then has no more effects.
    file: Option<StateFile>,
    reported: ReportedStatus,
    service: mpsc::UnboundedSender<ApplyMsg>,
    /// The deadline for which the task of the node waits, and this task.
    timer: Option<(Time, Waker)>,
    /// What `service` has got, if the run is recorded.
    delivered: Vec<(Index, Bytes)>,
    show_service: Option<Box<dyn Fn() + Send>>,
}

impl NodeDriver {
    fn step<T>(&mut self, is_install: bool, step: impl FnOnce(&mut dyn Raft, &mut Io) -> T) -> T {
        self.io.now = self.io.env.now();
        let result = step(&mut *self.raft, &mut self.io);
        self.finish_step(is_install);
        result
    }

    fn finish_step(&mut self, is_install: bool) {
        let (status, io) = (self.raft.status(), &mut self.io);
        io.reach(StepPhase::BeforeEvents);
        // A single server wins in the step in which it campaigns. Its vote counts once it is saved.
        let wins_at_once =
            status.role == ServerRole::Leader && status.state.term != self.reported.term;
        let role = if wins_at_once { ServerRole::Candidate } else { status.role };
        self.reported.report_state(&io.env.node, RaftStatus { role, ..status }, is_install);
        io.reach(StepPhase::BeforeEffects);
        let node = &io.env.node;
        let saves_itself = io.env.is_tested(PERSISTENCE);
        let implicit = if saves_itself { None } else { io.changes.next_record(status.state) };
        for effect in implicit.map(RaftEffect::Save).into_iter().chain(io.effects.drain(..)) {
            let Some(file) = &mut self.file else { return };
            match effect {
                RaftEffect::Send(to, message, source) => {
                    node.send_from(to, message.kind(), crate::encode(&message), source);
                }
                RaftEffect::Save(record) => {
                    if let Err(why) = file.save(&record) {
                        self.file = None;
                        let _ = node.halt(&why.to_string()).now_or_never();
                    }
                }
                RaftEffect::Apply(message) => {
                    self.delivered.extend(is_traced().then(|| match &message {
                        ApplyMsg::Command { index, command } => (*index, command.clone()),
                        ApplyMsg::Snapshot(snapshot) => (snapshot.index, snapshot.data.clone()),
                    }));
                    // A service that has stopped reading needs no more entries.
                    _ = self.service.unbounded_send(message);
                }
            }
        }
        if wins_at_once {
            self.reported.report_state(node, status, false);
        }
        self.reported.report_commit(node, status.commit_index);
        io.reach(StepPhase::AfterEffects);
    }
}

/// The status as the events have described it so far. Only the log knows which line changed it.
struct ReportedStatus {
    term: Term,
    voted_for: Option<NodeId>,
    role: ServerRole,
    log: LogMark,
    commit_index: Index,
    /// During a call of a student's service, its line stands for the changes of the log.
    service_line: Option<SourceLine>,
}

impl ReportedStatus {
    fn of_recovery(node: &labrpc::Env, saved: &Persistent) -> ReportedStatus {
        let Persistent { term, voted_for, ref log } = *saved;
        let snapshot = (log.snapshot().index, log.snapshot().term);
        let last = (log.last_index(), log.last_term());
        node.emit_from(&Event::Recovered { term, vote: voted_for, snapshot, last }, None);
        let (role, commit_index) = (ServerRole::Follower, snapshot.0);
        ReportedStatus { term, voted_for, role, log: log.mark(), commit_index, service_line: None }
    }

    fn report_state(&mut self, node: &labrpc::Env, status: RaftStatus<'_>, is_install: bool) {
        let Persistent { term, voted_for, ref log } = *status.state;
        let campaigns_again = term != self.term && status.role != ServerRole::Follower;
        if (term, voted_for) != (self.term, self.voted_for) {
            node.emit_from(&Event::Term { term, vote: voted_for }, None);
        }
        if status.role != self.role || campaigns_again {
            let role = match status.role {
                ServerRole::Follower => Role::Follower,
                ServerRole::Candidate => Role::Candidate,
                ServerRole::Leader => Role::Leader,
            };
            node.emit_from(&Event::Role { role, term }, None);
        }
        let mut changes = log.changes_since(self.log);
        if changes.is_truncated {
            node.emit_from(&Event::Truncated { from: changes.first_new }, log.sources.truncate);
        }
        if changes.has_new_snapshot {
            let (index, term) = (log.snapshot().index, log.snapshot().term);
            let kept_suffix = changes.first_new > index.next();
            let event = match is_install {
                true => Event::Installed { index, term, kept_suffix },
                false => Event::Compacted { index, term },
            };
            node.emit_from(&event, self.service_line.or(log.sources.compact));
            self.commit_index = self.commit_index.max(index);
            // The checks assume that a snapshot removes a conflicting log. Entries that remain of
            // such a log are reported again, so that the checks see them.
            if log.get(index.next()).is_some_and(|entry| entry.term < term) {
                changes.first_new = index.next();
            }
        }
        for (entry, index) in
            log.entries_from(changes.first_new).into_iter().zip(changes.first_new.0..)
        {
            let content = EntryPayload::Command(entry.command);
            node.emit_from(
                &Event::Appended { index: Index(index), term: entry.term, content },
                self.service_line.or(log.sources.push),
            );
        }
        (self.term, self.voted_for, self.role, self.log) =
            (term, voted_for, status.role, log.mark());
    }

    /// Comes after the saves of the step, because a commit may count this server's own copy.
    fn report_commit(&mut self, node: &labrpc::Env, index: Index) {
        // A restarted server may begin below its snapshot, as Figure 2 begins at 0.
        if index > self.commit_index {
            self.commit_index = index;
            node.emit_from(&Event::Committed { index }, None);
        }
    }
}
