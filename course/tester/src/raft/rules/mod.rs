//! Compares each step of one server with Figures 2 and 13.
//!
//! The laboratory's checks see the harm that a mistake does to the cluster, which can take a rare
//! run. These rules see the mistake itself: the input of a step, the state before and after it, and
//! the messages that it sends. They know nothing of other servers, so they hold under any plan.
//!
//! A rule must accept every correct design. A server may ignore an outdated message, answer in a
//! later step, repeat a request, limit its batches, or use its deadline for ticks.

mod catalog;
mod elections;
mod logs;
mod step;
mod timers;

pub use catalog::RulesOfPart;

use bytes::Bytes;
use elections::ElectionRules;
use labrpc::{Index, NodeId, Term, Time};
use logs::LogRules;
use shardlab_labs::raft::{
    AppendEntries, Io, Message, NewRaft, Persistent, Raft, RaftConfig, RaftStatus, ServerRole,
    StepPhase,
};
use sim::system::ServiceObserver;
use step::{BrokenRule, EntryPlace, MessageGist, ServerOutline, ServerStep, StepCause};
use timers::TimerRules;

/// The command that a server is offered while it does not lead.
const PROBE: Bytes = Bytes::from_static(b"only for a leader");

/// The server of a submission, with the rules around each of its methods.
pub struct CheckedRaft {
    server: Box<dyn Raft>,
    config: RaftConfig,
    observer: ServiceObserver,
    /// The state after the latest step.
    outline: ServerOutline,
    elections: ElectionRules,
    timers: TimerRules,
    /// `None` in part 3A.
    logs: Option<LogRules>,
    /// When the server was last offered [`PROBE`].
    probed: Option<(Term, ServerRole)>,
}

impl CheckedRaft {
    pub fn boot(
        new: NewRaft,
        observer: ServiceObserver,
        config: RaftConfig,
        saved: Persistent,
        io: &mut Io,
    ) -> CheckedRaft {
        let commit_index = saved.log.snapshot().index;
        let status = RaftStatus { state: &saved, role: ServerRole::Follower, commit_index };
        let outline = ServerOutline::of(status, io.now());
        let server = new(config.clone(), saved, io);
        let logs = io.is_tested("3B").then(LogRules::default);
        let (elections, timers, probed) = Default::default();
        let mut raft =
            CheckedRaft { server, config, observer, outline, elections, timers, logs, probed };
        raft.check(StepCause::Boot, io);
        raft
    }

    fn check(&mut self, cause: StepCause, io: &mut Io) {
        let status = self.server.status();
        let after = ServerOutline::of(status, self.server.deadline());
        let before = std::mem::replace(&mut self.outline, after);
        let (config, log) = (&self.config, &status.state.log);
        let mut step = ServerStep { config, cause, before, after, log, io, broken: Vec::new() };
        self.elections.check(&mut step);
        self.timers.check(&mut step);
        self.logs.iter_mut().for_each(|logs| logs.check(&mut step));
        for rule in step.broken {
            self.report(rule, io);
        }
    }

    fn report(&self, BrokenRule { check, detail, phase }: BrokenRule, io: &mut Io) {
        let (observer, me) = (self.observer.clone(), self.config.me);
        io.defer(phase, move || observer.violate(check, format!("{me} {detail}")));
    }

    /// The runner gives commands only to leaders, but a service gives them to any server. Waits for
    /// an entry, so that a `start` that never works fails in an ordinary call.
    fn probe_start(&mut self, io: &mut Io) {
        let ServerOutline { term, role, last, .. } = self.outline;
        let is_wanted = self.logs.is_some() && role != ServerRole::Leader && last.index > Index(0);
        if !is_wanted || self.probed.replace((term, role)) == Some((term, role)) {
            return;
        }
        let index = self.server.start(PROBE, io);
        if index.is_some() || self.server.status().state.log.last_index() != last.index {
            let detail = format!("accepts a command in `start`, but does not lead {term}");
            let (check, phase) = (&catalog::START, StepPhase::BeforeEvents);
            self.report(BrokenRule { check, detail, phase }, io);
        }
    }

    /// Rule 5 of `AppendEntries` has no effect while each request reaches the end of the leader's
    /// log. So a follower that is about to replace an entry with a committed one first gets a
    /// heartbeat that ends before this entry, as a leader with small batches would send it.
    ///
    /// The heartbeat ends at or after the follower's commit index, which the literal rule would
    /// otherwise lower. It announces an index within the follower's log, so that a missing minimum
    /// gives this report and not a panic.
    fn probe_commit(&mut self, cause: StepCause, io: &mut Io) -> Option<BrokenRule> {
        let StepCause::Message(from, term, MessageGist::Append(request)) = cause else {
            return None;
        };
        let (own, conflict) = (self.outline, request.first_missing?.index);
        let leader_commit = request.commit.min(own.last.index);
        let is_accepted = self.logs.is_some() && term == own.term && request.fits;
        if !is_accepted || conflict <= own.commit || conflict > leader_commit {
            return None;
        }
        let prev_log_index = conflict.prev();
        let prev_log_term = self.server.status().state.log.term_at(prev_log_index)?;
        let heartbeat =
            AppendEntries { term, prev_log_index, prev_log_term, entries: vec![], leader_commit };
        self.server.on_message(from, Message::AppendEntries(heartbeat), io);
        io.discard_append_replies();
        (self.server.status().commit_index >= conflict).then(|| {
            let prev = EntryPlace { term: prev_log_term, index: prev_log_index };
            let detail = format!(
                "commits its entry {conflict}, which differs from that of the leader. Before the \
                 request of {from}, the tester gave it a heartbeat with the previous entry {prev} \
                 and `leader_commit` {leader_commit}, which confirms no entry after {prev}"
            );
            BrokenRule { check: &catalog::COMMIT_INDEX, detail, phase: StepPhase::BeforeEvents }
        })
    }
}

impl Raft for CheckedRaft {
    fn new(_: RaftConfig, _: Persistent, _: &mut Io) -> CheckedRaft {
        unreachable!("the tester calls `boot`, which knows the submission")
    }

    fn status(&self) -> RaftStatus<'_> {
        self.server.status()
    }

    fn deadline(&self) -> Time {
        self.server.deadline()
    }

    fn on_timeout(&mut self, io: &mut Io) {
        self.server.on_timeout(io);
        self.check(StepCause::Timeout, io);
        self.probe_start(io);
    }

    fn on_message(&mut self, from: NodeId, message: Message, io: &mut Io) {
        let cause = StepCause::of(from, &message, &self.server.status().state.log);
        if let Some(rule) = self.probe_commit(cause, io) {
            return self.report(rule, io);
        }
        self.server.on_message(from, message, io);
        self.check(cause, io);
        self.probe_start(io);
    }

    fn start(&mut self, command: Bytes, io: &mut Io) -> Option<Index> {
        let index = self.server.start(command, io);
        self.check(StepCause::Start(index), io);
        index
    }

    fn snapshot(&mut self, index: Index, data: Bytes, io: &mut Io) {
        self.server.snapshot(index, data, io);
        self.check(StepCause::Snapshot(index), io);
    }
}
