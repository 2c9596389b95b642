//! The wording of the trace. Each event is one line, short enough to read in class.
//!
//! `3@2` is the entry with index 3 and term 2. A log is shown as the terms of its entries, as in
//! the figures of the paper.

use labrpc::{EntryPayload, Event, NodeId, Role, VoteRefusal};
use shardlab::raft::message::{
    AppendEntries, AppendOutcome, InstallSnapshot, InstallSnapshotReply, Message,
};
use shardlab::raft::{
    Delivery, Entry, EntryId, HardState, Index, Payload, ProposeError, Saved, View, Write,
};

/// The index and the term of an entry, as in `3@2`.
pub fn id(id: EntryId) -> String {
    format!("{}@{}", id.index.0, id.term.0)
}

fn listed<T>(items: impl IntoIterator<Item = T>, word: impl Fn(T) -> String) -> String {
    items.into_iter().map(word).collect::<Vec<_>>().join(" ")
}

/// Describes an entry and its command. A command that repeats the id of its entry is left out.
pub fn entry(entry: &Entry) -> String {
    let name = id(entry.id);
    match &entry.payload {
        Payload::Noop => format!("{name} no-op"),
        Payload::Membership(membership) => format!("{name} members {:?}", membership.voters),
        Payload::Command(command) => with_command(name, command),
    }
}

fn with_command(name: String, command: &[u8]) -> String {
    if command == name.as_bytes() {
        name
    } else {
        format!("{name} {}", String::from_utf8_lossy(command))
    }
}

// --- messages

/// Describes a message, without its sender and receiver.
pub fn message(message: &Message) -> String {
    let kind = message.kind();
    match message {
        Message::PreVote(it) => format!("{kind} for term {}, last {}", it.term.0, id(it.last_log)),
        Message::PreVoteReply(it) => format!("{kind} term {}: {}", it.term.0, granted(it.granted)),
        Message::RequestVote(it) => {
            let transfer = if it.transfer { ", requested by the leader" } else { "" };
            format!("{kind} term {}, last {}{transfer}", it.term.0, id(it.last_log))
        }
        Message::RequestVoteReply(it) => {
            format!("{kind} term {}: {}", it.term.0, granted(it.granted))
        }
        Message::AppendEntries(it) => format!("{kind} {}", append(it)),
        Message::AppendEntriesReply(it) => {
            format!("{kind} term {}: {}{}", it.term.0, outcome(&it.outcome), round(it.round))
        }
        Message::InstallSnapshot(it) => format!("{kind} {}", install(it)),
        Message::InstallSnapshotReply(it) => format!("{kind} {}", install_reply(it)),
        Message::TimeoutNow(it) => format!("{kind} term {}", it.term.0),
        Message::ReadIndex(it) => format!("{kind} term {}", it.term.0),
        Message::ReadIndexReply(it) => format!("{kind} term {}: at {}", it.term.0, it.index.0),
    }
}

fn granted(granted: bool) -> &'static str {
    if granted { "granted" } else { "denied" }
}

fn round(round: u64) -> String {
    if round == 0 { String::new() } else { format!(", round {round}") }
}

fn append(it: &AppendEntries) -> String {
    let entries = match it.entries.is_empty() {
        true => "no entries".to_string(),
        false => format!("entries {}", listed(&it.entries, |entry| id(entry.id))),
    };
    format!(
        "term {}, after {}: {entries}, commit {}{}",
        it.term.0,
        id(it.prev_log),
        it.leader_commit.0,
        round(it.round)
    )
}

fn outcome(outcome: &AppendOutcome) -> String {
    match outcome {
        AppendOutcome::Accepted { match_index } => format!("matches up to {}", match_index.0),
        AppendOutcome::Rejected { prev, conflict, conflict_term: None } => {
            format!("rejected at {}, the log ends at {}", prev.0, conflict.prev().0)
        }
        AppendOutcome::Rejected { prev, conflict, conflict_term: Some(term) } => {
            format!("rejected at {}, entries of term {} start at {}", prev.0, term.0, conflict.0)
        }
        AppendOutcome::StaleTerm => "rejected, stale term".to_string(),
        AppendOutcome::EntriesLost { last } => {
            format!("entries lost, the log ends at {}", last.0)
        }
    }
}

fn install(it: &InstallSnapshot) -> String {
    let end = it.offset + it.data.len() as u64;
    let last = if it.done { ", last chunk" } else { "" };
    format!(
        "term {}, snapshot {}, bytes {}..{end}{last}",
        it.term.0,
        id(it.snapshot.last),
        it.offset
    )
}

fn install_reply(it: &InstallSnapshotReply) -> String {
    let next = if it.done { "installed".to_string() } else { format!("next byte {}", it.next) };
    format!("term {}, snapshot {}, chunk at {}: {next}", it.term.0, id(it.snapshot), it.offset)
}

// --- events

/// The events in order. Consecutive appends share a line.
pub fn events(events: &[Event]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut appended: Vec<String> = Vec::new();
    for event in events {
        if let Event::Appended { index, term, content } = event {
            appended.push(appended_entry(id(EntryId::new(*term, *index)), content));
            continue;
        }
        flush(&mut lines, &mut appended);
        lines.extend(other_event(event));
    }
    flush(&mut lines, &mut appended);
    lines
}

fn flush(lines: &mut Vec<String>, appended: &mut Vec<String>) {
    if !appended.is_empty() {
        lines.push(format!("appends {}", std::mem::take(appended).join(" ")));
    }
}

fn appended_entry(name: String, content: &EntryPayload) -> String {
    match content {
        EntryPayload::Noop => format!("{name} no-op"),
        EntryPayload::Command(command) => with_command(name, command),
        EntryPayload::Membership(members) => format!("{name} members {members}"),
    }
}

/// The line for an event. Restarts and applied entries have their own, more detailed lines.
fn other_event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Recovered { .. } | Event::Applied { .. } | Event::Appended { .. } => return None,
        Event::Term { term, vote } => hard(&HardState { term: *term, vote: *vote }),
        Event::Role { role: new, .. } => format!("becomes {}", role(*new)),
        Event::VoteRefused { to, term, why } => {
            format!("denies {to} a vote for term {}: {}", term.0, refusal(*why))
        }
        Event::Ignored { from, term } => {
            format!("ignores {from} of term {}: hears from a leader", term.0)
        }
        Event::Truncated { from } => format!("truncates its log from {}", from.0),
        Event::Progress { peer, match_index, next_index } => {
            format!("tracks {peer}: match {}, next {}", match_index.0, next_index.0)
        }
        Event::Committed { index } => format!("commits up to {}", index.0),
        Event::Compacted { index, term } => {
            format!("takes snapshot {}", id(EntryId::new(*term, *index)))
        }
        Event::Installed { index, term, kept_suffix } => {
            let rest = if *kept_suffix { "keeps the entries after it" } else { "removes its log" };
            format!("installs snapshot {} and {rest}", id(EntryId::new(*term, *index)))
        }
        Event::InstallRefused { index } => {
            format!("skips a snapshot at {}: it has all of its entries", index.0)
        }
        Event::SnapshotSent { to, index } => {
            format!("starts to send {to} the snapshot at {}", index.0)
        }
        Event::ReadIndex { index } => format!("confirms a read at {}", index.0),
        Event::Transfer { to } => format!("starts to transfer its leadership to {to}"),
        // Scripts run Raft without a service that emits these events.
        Event::ConfigAdopted { .. }
        | Event::ShardConfigRefused { .. }
        | Event::Shard { .. }
        | Event::ShardMissing { .. }
        | Event::TransactionPart { .. }
        | Event::RepairStarted { .. }
        | Event::LogLost { .. }
        | Event::Repaired { .. }
        | Event::SessionEvicted { .. }
        | Event::SessionExpired { .. } => return None,
        Event::Halted { why } => format!("halts: {why}"),
        Event::EntriesLost { server, last, acknowledged } => format!(
            "notices that {server} has lost entries {} to {}",
            last.next().0,
            acknowledged.0
        ),
        Event::TransferFailed { to } => format!("gives up the transfer to {to}"),
        Event::LeaseRead { index, .. } => format!("reads at {} under its lease", index.0),
        Event::FollowerRead { leader, index } => {
            format!("may read at {}, as {leader} has confirmed", index.0)
        }
    })
}

fn refusal(why: VoteRefusal) -> &'static str {
    match why {
        VoteRefusal::StaleTerm => "stale term",
        VoteRefusal::AlreadyVoted => "already voted",
        VoteRefusal::LogBehind => "the candidate's log is behind",
        VoteRefusal::LeaderActive => "hears from a leader",
    }
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    }
}

// --- disk and service

fn hard(hard: &HardState) -> String {
    let vote = hard.vote.map(|vote| format!(", vote {vote}")).unwrap_or_default();
    format!("term {}{vote}", hard.term.0)
}

/// Says what a write changes.
pub fn write(write: &Write) -> String {
    let snapshot = write.snapshot.iter().map(|it| format!("snapshot {}", id(it.meta.last)));
    let term = write.hard_state.iter().map(hard);
    let log = write.log.iter().map(|log| match log.entries.is_empty() {
        true => format!("a truncation after {}", log.after.0),
        false => format!("entries {}", listed(&log.entries, |entry| id(entry.id))),
    });
    snapshot.chain(term).chain(log).collect::<Vec<_>>().join(", ")
}

/// The state on a disk.
pub fn saved(saved: &Saved) -> String {
    format!("{}, {}", hard(&saved.hard_state), log(saved))
}

/// The terms of the entries. The snapshot is in brackets, in place of the entries that it covers.
fn log(saved: &Saved) -> String {
    let snapshot = saved.snapshot.iter().map(|meta| format!("[{}]", id(meta.last)));
    let terms = saved.entries.iter().map(|entry| entry.id.term.0.to_string());
    let all: Vec<String> = snapshot.chain(terms).collect();
    if all.is_empty() { "log empty".to_string() } else { format!("log {}", all.join(" ")) }
}

/// Entries that the service applies together.
pub fn applied(entries: &[Entry]) -> String {
    format!("applies {}", listed(entries, entry))
}

/// Says what a slow service has received.
pub fn deliveries(deliveries: &[Delivery]) -> String {
    listed(deliveries, |delivery| match delivery {
        Delivery::Entry(entry) => id(entry.id),
        Delivery::Snapshot { meta, .. } => format!("snapshot {}", id(meta.last)),
    })
}

/// Says why a proposal or a read failed.
pub fn propose_error(why: ProposeError) -> String {
    match why {
        ProposeError::NotLeader(None) => "not the leader".to_string(),
        ProposeError::NotLeader(Some(leader)) => format!("not the leader, {leader} is"),
        ProposeError::TooLarge(size) => format!("{size} bytes are too large"),
        ProposeError::Busy => "busy".to_string(),
        ProposeError::Change(refused) => refused.to_string(),
        ProposeError::NoEntryOfTerm => "no entry of its term is committed".to_string(),
    }
}

/// The state of a running server. The applied index is shown only if it differs from the commit
/// index.
pub fn state(me: NodeId, view: &View, image: &Saved) -> String {
    let Index(commit) = view.commit;
    let mut line = format!("{me}  {:<13}", role(view.role));
    let mut say = |text: String| line += &format!("  {text}");
    say(hard(&HardState { term: view.term, vote: view.vote }));
    say(log(image));
    say(format!("commit {commit}"));
    say(format!("durable {}", view.durable.0));
    if view.applied.0 != commit {
        say(format!("applied {}", view.applied.0));
    }
    line
}
