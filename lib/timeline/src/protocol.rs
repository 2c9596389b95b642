//! Turns the protocol events of one server into events of a timeline. The simulator and real nodes
//! share these rules. They equal the rules of the oracle's ghost state, which a test checks.

use crate::{EventKind, LogCopy, StateChange, TimelineEvent};
use labrpc::{EntryPayload, Event, Index, NodeId, Role, ShardChange};
use std::collections::BTreeMap;

const LOG: LogCopy = LogCopy::Memory;

/// What must be known about a server's earlier events to translate the next one.
#[derive(Clone, Debug, Default)]
pub struct Translator {
    commit: Index,
    /// The shards of the server. A snapshot replaces them without any event.
    pub shards: ShardStates,
}

/// The shards of a server of a sharded service.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ShardStates {
    config: u64,
    /// The shards that the configuration assigns to the group, and whether each has arrived.
    assigned: BTreeMap<u32, bool>,
    /// Frozen copies, as shard and configuration.
    frozen: Vec<(u32, u64)>,
}

impl ShardStates {
    /// Sets all fields that describe the shards.
    pub fn fields(&self) -> Vec<StateChange> {
        let list = |shards: Vec<u32>| Vec::from_iter(shards.iter().map(u32::to_string)).join(" ");
        let assigned = |has_arrived: bool| {
            list(self.assigned.iter().filter(|it| *it.1 == has_arrived).map(|it| *it.0).collect())
        };
        vec![
            StateChange::set("configuration", self.config),
            StateChange::set("shards owned", assigned(true)),
            StateChange::set("shards incoming", assigned(false)),
            StateChange::set("shards frozen", list(self.frozen.iter().map(|it| it.0).collect())),
        ]
    }

    fn adopt(&mut self, group: u64, config: u64, owners: &[Option<u64>]) {
        self.config = config;
        for (shard, _) in (0..).zip(owners).filter(|(_, owner)| **owner == Some(group)) {
            self.assigned.entry(shard).or_insert(false);
        }
    }

    fn change(&mut self, shard: u32, config: u64, group: u64, change: &ShardChange) {
        match *change {
            ShardChange::Created => _ = self.assigned.insert(shard, true),
            ShardChange::Installed { from, frozen, .. } => {
                self.assigned.insert(shard, true);
                self.frozen.retain(|copy| from != group || *copy != (shard, frozen));
            }
            ShardChange::Frozen { .. } => {
                self.assigned.remove(&shard);
                self.frozen.push((shard, config));
            }
            ShardChange::Deleted => self.frozen.retain(|copy| *copy != (shard, config)),
            ShardChange::Unreadable { .. } => {}
        }
    }
}

/// A vote as the value of a field.
pub fn vote_text(vote: Option<NodeId>) -> String {
    vote.map_or("none".into(), |vote| vote.to_string())
}

impl Translator {
    /// Translates the next event of the server in `lane`. For `command`, see [`Event::describe`].
    pub fn translate(
        &mut self,
        lane: usize,
        event: &Event,
        command: impl Fn(&[u8]) -> String,
    ) -> TimelineEvent {
        let kind = match event {
            Event::Progress { .. } | Event::Applied { .. } | Event::Ignored { .. } => {
                EventKind::Detail
            }
            _ => EventKind::Step,
        };
        let text = match event {
            Event::Term { term, vote: None } => format!("enters {term}"),
            Event::Term { term, vote: Some(vote) } => format!("votes for {vote} in {term}"),
            Event::Role { .. } => format!("becomes {}", event.describe(command)),
            _ => event.describe(command),
        };
        let changes = self.changes(event);
        TimelineEvent { changes, ..TimelineEvent::new(lane, kind, text) }
    }

    fn changes(&mut self, event: &Event) -> Vec<StateChange> {
        use StateChange::{Append, Clear, Load, Snapshot, Truncate};
        let set = |field: &str, value: &dyn std::fmt::Display| StateChange::set(field, value);
        match *event {
            Event::Recovered { term, vote, snapshot: (index, _), .. } => {
                self.commit = index;
                let (vote, role) = (set("vote", &vote_text(vote)), set("role", &"follower"));
                vec![set("term", &term), vote, role, set("commit", &index), Load]
            }
            Event::Term { term, vote } => vec![set("term", &term), set("vote", &vote_text(vote))],
            Event::Role { role, .. } => {
                vec![set("role", &role_name(role)), Clear { prefix: "peer ".into() }]
            }
            Event::Appended { index, term, ref content } => {
                let append = Append { log: LOG, index: index.0, term: term.0 };
                match content {
                    EntryPayload::Membership(members) => vec![append, set("members", members)],
                    _ => vec![append],
                }
            }
            Event::Truncated { from } => vec![Truncate { log: LOG, index: from.0 }],
            Event::Progress { peer, match_index, next_index } => {
                let indexes = format!("match {match_index}, next {next_index}");
                vec![set(&format!("peer {peer}"), &indexes)]
            }
            Event::Committed { index } => {
                self.commit = index;
                vec![set("commit", &index)]
            }
            Event::Compacted { index, term } | Event::Installed { index, term, .. } => {
                let commit = (index > self.commit).then(|| set("commit", &index));
                self.commit = self.commit.max(index);
                commit
                    .into_iter()
                    .chain([Snapshot { log: LOG, index: index.0, term: term.0 }])
                    .collect()
            }
            Event::ConfigAdopted { group, config, ref owners } => {
                self.shards.adopt(group, config, owners);
                self.shards.fields()
            }
            Event::Shard { group, shard, config, ref change } => {
                self.shards.change(shard, config, group, change);
                self.shards.fields()
            }
            _ => Vec::new(),
        }
    }
}

fn role_name(role: Role) -> &'static str {
    match role {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    }
}
