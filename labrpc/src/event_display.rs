//! Event descriptions. Traces of the simulator and logs of real nodes describe events with the same
//! text, apart from the content of commands.

use crate::event::{EntryPayload, Event, Index, PartStage, Role, ShardChange, Term, VoteRefusal};
use std::time::Duration;

impl Event {
    /// Describes the event for traces and logs. `command` describes the command of an appended
    /// entry: its text follows the entry and must begin with a space.
    pub fn describe(&self, command: impl Fn(&[u8]) -> String) -> String {
        match self {
            Event::Recovered { term, vote, snapshot: (snapshot, _), last: (last, last_term) } => {
                format!(
                    "starts: {term}, vote {}, snapshot {snapshot}, last entry {last}@{last_term}",
                    vote.map_or("none".into(), |vote| vote.to_string())
                )
            }
            Event::Term { term, vote: Some(vote) } => format!("{term}, votes for {vote}"),
            Event::Term { term, vote: None } => format!("{term}"),
            Event::Role { role, term } => role_words(*role, *term),
            Event::VoteRefused { to, term, why } => {
                format!("refuses vote for {to} in {term}: {}", refusal_text(*why))
            }
            Event::Ignored { from, term } => format!("ignores message from {from}, {term}"),
            Event::Appended { index, term, content } => {
                let what = match content {
                    EntryPayload::Noop => " no-op".into(),
                    EntryPayload::Command(bytes) => command(bytes),
                    EntryPayload::Membership(members) => format!(" members: {members}"),
                };
                format!("appends {index}@{term}{what}")
            }
            Event::Truncated { from } => format!("TRUNCATES log from {from}"),
            Event::Progress { peer, match_index, next_index } => {
                format!("{peer}: match {match_index}, next {next_index}")
            }
            Event::Committed { index } => format!("commits up to {index}"),
            Event::Compacted { index, term } => format!("compacts log up to {index}@{term}"),
            Event::Installed { index, term, kept_suffix } => {
                let log = if *kept_suffix { "later entries retained" } else { "log discarded" };
                format!("INSTALLS snapshot at {index}@{term}, {log}")
            }
            Event::InstallRefused { index } => format!("ignores older snapshot at {index}"),
            Event::SnapshotSent { to, index } => format!("sends snapshot at {index} to {to}"),
            Event::Applied { index } => format!("applied up to {index}"),
            Event::ReadIndex { index } => format!("confirms read index {index}"),
            Event::Transfer { to } => format!("transfers leadership to {to}"),
            Event::ConfigAdopted { group, config, .. } => {
                format!("group {group} adopts configuration {config}")
            }
            Event::ShardConfigRefused { group, config, why } => {
                format!("group {group} REFUSES configuration {config}: {why}")
            }
            Event::Shard { group, shard, config, change } => {
                let change = change_words(change);
                format!("group {group}, configuration {config}: shard {shard} {change}")
            }
            Event::ShardMissing { group, shard, from, frozen } => {
                format!(
                    "group {group} MISSES shard {shard}: group {from} has no copy from configuration {frozen}"
                )
            }
            Event::Halted { why } => format!("STOPS: {why}"),
            Event::RepairStarted { why } => format!("REPAIRS its state: {why}"),
            Event::LogLost { why } => format!("has LOST its log, and asks its group: {why}"),
            Event::Repaired { index } => format!("has repaired its state, up to {index}"),
            Event::EntriesLost { server, last, .. } => {
                format!("concludes that {server} has LOST acknowledged entries after {last}")
            }
            Event::TransferFailed { to } => format!("gives up the transfer to {to}"),
            Event::LeaseRead { index, left } => lease_words(*index, *left),
            Event::SessionEvicted { session, shard } => session_words("evicts", *session, *shard),
            Event::SessionExpired { session, shard } => session_words("has lost", *session, *shard),
            Event::TransactionPart { id, shard, stage } => part_words(*id, *shard, *stage),
            Event::FollowerRead { leader, index } => {
                format!("may read at {index}, which {leader} has confirmed")
            }
        }
    }
}

fn lease_words(index: Index, left: Duration) -> String {
    format!("may read at {index}: its lease lasts for another {left:?}")
}

fn role_words(role: Role, term: Term) -> String {
    match role {
        Role::Leader => format!("LEADER of {term}"),
        Role::Candidate => format!("candidate for {term}"),
        Role::PreCandidate => format!("pre-candidate in {term}"),
        Role::Follower => format!("follower in {term}"),
    }
}

fn session_words(verb: &str, session: u64, shard: Option<u32>) -> String {
    let place = shard.map_or(String::new(), |shard| format!(" of shard {shard}"));
    format!("{verb} client session {session}{place}")
}

fn refusal_text(why: VoteRefusal) -> &'static str {
    match why {
        VoteRefusal::StaleTerm => "stale term",
        VoteRefusal::AlreadyVoted => "already voted",
        VoteRefusal::LogBehind => "its log is less up-to-date",
        VoteRefusal::LeaderActive => "a leader is active",
    }
}

fn part_words([session, seq]: [u64; 2], shard: u32, stage: PartStage) -> String {
    let verb = match stage {
        PartStage::Prepared => "prepares",
        PartStage::Committed => "COMMITS",
        PartStage::Aborted => "drops",
        PartStage::Forgotten => "forgets the verdict of",
        PartStage::Fenced => "holds back writes for a backup, as",
    };
    format!("shard {shard} {verb} transaction {session}.{seq}")
}

fn change_words(change: &ShardChange) -> String {
    match change {
        ShardChange::Created => "created, empty".into(),
        ShardChange::Frozen { to: Some(to), hash } => {
            format!("FROZEN for group {to}, content {hash:016x}")
        }
        ShardChange::Frozen { to: None, hash } => {
            format!("FROZEN without a next owner, content {hash:016x}")
        }
        ShardChange::Installed { from, frozen, hash } => {
            format!("INSTALLED from group {from} for configuration {frozen}, content {hash:016x}")
        }
        ShardChange::Deleted => "deleted".into(),
        ShardChange::Unreadable { from, frozen } => {
            format!("CANNOT BE DECODED from group {from} for configuration {frozen}")
        }
    }
}
