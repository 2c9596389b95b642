//! What the suites of all parts share: the environment of a node, its Raft, and planted bugs.

use labrpc::{Direction, Kind, NodeId};
use shardlab_labs::raft::{AppendOutcome, Message, RaftConfig};
use shardlab_labs::{Env, PlantedBug, RunSettings, Submission};
use sim::plan::{Knobs, Plan};
use sim::system::black_box::Referee;
use sim::system::{BugInfo, MessageClass, MessageSummary, SystemOptions};
use std::sync::Arc;

/// A submission in the tests of one part.
#[derive(Clone, Copy)]
pub struct PartUnderTest {
    pub part: &'static str,
    pub submission: Submission,
}

impl PartUnderTest {
    /// What the runner may assume of every submission.
    pub(crate) fn options() -> SystemOptions {
        let mut options = SystemOptions::default();
        options.survives_fork = true;
        options.has_short_steps = true;
        options
    }

    /// The environment of one boot of a node. `bug` is that of the plan.
    pub fn env(&self, node: labrpc::Env, bug: &Option<String>) -> Env {
        Env::new(node, RunSettings { part: self.part, bug: bug.clone() })
    }

    /// The same for a service, whose calls a trace shows with their contents.
    pub fn service_env(&self, node: labrpc::Env, plan: &Plan, referee: &dyn Referee) -> Env {
        match (referee.observer_of_code(&node), self.env(node, &plan.bug)) {
            (Some(code), env) => {
                env.with_announcer(Arc::new(move |it, line| code.announce(it, line)))
            }
            (None, env) => env,
        }
    }

    /// The bugs that this part teaches.
    pub fn bugs(&self) -> Vec<BugInfo> {
        let all = self.submission.bugs.iter().copied().flatten();
        all.filter(|bug| bug.part == self.part).map(bug_info).collect()
    }
}

fn bug_info(bug: &PlantedBug) -> BugInfo {
    let directed = Some((bug.scenario, bug.check));
    BugInfo { name: bug.name, about: bug.about, directed, classification: None }
}

/// The settings of the server `me` in a group of these servers.
pub fn raft_config(me: NodeId, servers: &[NodeId], knobs: &Knobs) -> RaftConfig {
    RaftConfig {
        me,
        peers: servers.iter().copied().filter(|server| *server != me).collect(),
        min_election_timeout: knobs.election.min.0,
        max_election_timeout: knobs.election.max.0,
        heartbeat: knobs.heartbeat.0,
    }
}

/// The kinds of Raft's messages in a class.
pub fn raft_kinds(class: MessageClass) -> &'static [Kind] {
    let nth = match class {
        MessageClass::VoteRequest => 0,
        MessageClass::VoteReply => 1,
        MessageClass::Append => 2,
        MessageClass::AppendReply => 3,
        MessageClass::Install => 4,
        MessageClass::InstallReply => 5,
        _ => return &[],
    };
    &Message::KINDS[nth..=nth]
}

/// Decodes a message if it is one of Raft. Only Raft sends one-way messages.
pub fn decode_raft(direction: Direction, body: &[u8]) -> Option<MessageSummary> {
    if direction != Direction::OneWay {
        return None;
    }
    let message: Message = labgob::decode(body).ok()?;
    let term = message.term();
    Some(match message {
        Message::RequestVote(request) => {
            let last = (request.last_log_index, request.last_log_term);
            MessageSummary::VoteRequest { term, last, pre: false }
        }
        Message::RequestVoteReply(reply) => {
            MessageSummary::VoteReply { term, granted: reply.vote_granted, pre: false }
        }
        Message::AppendEntries(request) => MessageSummary::Append {
            term,
            prev: (request.prev_log_index, request.prev_log_term),
            entries: request.entries.len() as u64,
            commit: request.leader_commit,
        },
        Message::AppendEntriesReply(reply) => {
            let match_index = match reply.outcome {
                AppendOutcome::Success { match_index } => Some(match_index),
                _ => None,
            };
            MessageSummary::AppendReply { term, match_index }
        }
        Message::InstallSnapshot(request) => MessageSummary::Install {
            term,
            last: (request.snapshot.index, request.snapshot.term),
            chunk: (0, request.snapshot.data.len() as u64),
        },
        Message::InstallSnapshotReply(reply) => {
            MessageSummary::InstallReply { term, match_index: reply.match_index }
        }
    })
}
