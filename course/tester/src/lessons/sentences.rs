//! The sentences of the laboratory, with the names of the skeleton. The laboratory cannot change
//! them itself: other systems have other names, and a note is a part of the run's digest.

use labrpc::Index;
use sim::system::MessageSummary;

/// The last part to which a rule applies, a phrase, and its replacement. A `*` stands for any text,
/// which the replacement keeps. The rules apply in this order.
const PHRASES: &[(&str, &str, &str)] = &[
    ("3A", ", snapshot #0, last entry #0@T0", ""),
    ("3C", ", snapshot #0", ""),
    ("3C", "snapshot #0 <= ", ""),
    // The node saves the state, so the disk has what the fields have.
    ("3B", "the durable votes", "the votes"),
    ("3B", "durable vote is for nobody", "`voted_for` is `None`"),
    ("3B", "durable vote is for", "`voted_for` is"),
    ("3B", "durable term", "`term`"),
    ("3B", "is durable", "is stored"),
    ("3B", "its disk", "its log"),
    ("3B", "the disk of", "the log of"),
    ("3B", " (on disk)", ""),
    ("3B", " on disk", ""),
    ("3B", " with unsynced writes", ""),
    // Messages, in details and in the rules of the network.
    ("3C", ", install reply", ""),
    ("3C", ", install", ""),
    ("5D", "vote reply", "RequestVoteReply"),
    ("5D", "append reply", "AppendEntriesReply"),
    ("5D", "install reply", "InstallSnapshotReply"),
    ("5D", "sends vote of", "sends RequestVote of"),
    ("5D", "sends append of", "sends AppendEntries of"),
    ("5D", "sends install of", "sends InstallSnapshot of"),
    ("5D", "` for *vote* from", "` for *RequestVote* from"),
    ("5D", "` for *append* from", "` for *AppendEntries* from"),
    ("5D", "` for *install* from", "` for *InstallSnapshot* from"),
    // Clients.
    ("5D", "if at v*: unknown outcome: the run", "if at v*: nothing: the run"),
    ("5D", "if at v* unknown outcome", "if at v* `Maybe`, or no result"),
    ("5D", "returns: `Maybe`, or no result", "returns: `Maybe`"),
    ("5D", "if at v*: refused", "if at v*: `Version` or `NoKey`"),
    ("5D", "scan \"", "range \""),
    ("5D", " keys* at #0", " keys*"),
    ("2", "\"},{", "\"}, {"),
    ("2", "{\"acquire\":\"*\"}", "acquire *"),
    ("2", "{\"release\":\"*\"}", "release *"),
    ("2", "{\"work\":\"*\"}", "work for *"),
    ("2", "`{\"section\":[*]}`", "the critical section (*)"),
    ("5D", "Completed { client: *, count: * }", "client * completes its operation no. *"),
    ("5D", "Held { rule: \"*\", count: * }", "the rule `*` holds back * or more messages"),
    ("5D", "Term(*)", "T*"),
];

pub fn rewrite(part: &str, mut text: String) -> String {
    for (_, phrase, replacement) in PHRASES.iter().filter(|(last, ..)| part <= *last) {
        // No replacement contains its phrase, so this ends.
        while let Some(replaced) = replace_first(&text, phrase, replacement) {
            text = replaced;
        }
    }
    text
}

fn replace_first(text: &str, phrase: &str, replacement: &str) -> Option<String> {
    // Few texts match, and this search is much faster than the one below.
    if !phrase.split('*').all(|piece| text.contains(piece)) {
        return None;
    }
    let (mut result, mut done) = (String::new(), 0);
    for (old, new) in phrase.split('*').zip(replacement.split('*')) {
        let start = outside_quotes(text).find(|at| *at >= done && text[*at..].starts_with(old))?;
        result.extend([&text[done..start], new]);
        done = start + old.len();
    }
    Some(result + &text[done..])
}

/// The positions that are not between double quotes. Keys and values can be a student's own.
fn outside_quotes(text: &str) -> impl Iterator<Item = usize> {
    let (mut is_inside, mut is_escaped) = (false, false);
    text.char_indices().filter_map(move |(at, letter)| {
        let is_quote = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_inside ^= is_quote;
        (is_quote || !is_inside).then_some(at)
    })
}

/// A message of Raft. Part 3A omits the fields for the log while they are zero.
pub fn message(part: &str, message: &MessageSummary) -> Option<String> {
    use MessageSummary::*;
    let is_election = part == "3A";
    Some(match *message {
        VoteRequest { term, last: (Index(0), _), .. } if is_election => {
            format!("RequestVote {term}")
        }
        VoteRequest { term, last: (index, last_term), .. } => {
            format!("RequestVote {term}, log ends at {index}@{last_term}")
        }
        VoteReply { term, granted, .. } => {
            format!("RequestVoteReply {term} {}", if granted { "granted" } else { "refused" })
        }
        Append { term, prev: (Index(0), _), entries: 0, commit: Index(0) } if is_election => {
            format!("AppendEntries {term}")
        }
        Append { term, prev: (index, prev_term), entries, commit } => {
            let entries = if entries == 0 { String::new() } else { format!(" +{entries}") };
            format!("AppendEntries {term} after {index}@{prev_term}{entries}, commit {commit}")
        }
        AppendReply { term, match_index: Some(Index(0)) } if is_election => {
            format!("AppendEntriesReply {term} Success")
        }
        AppendReply { term, match_index: Some(index) } => {
            format!("AppendEntriesReply {term} Success up to {index}")
        }
        AppendReply { term, match_index: None } => format!("AppendEntriesReply {term} refused"),
        Install { term, last: (index, last_term), chunk: (_, bytes) } => {
            format!("InstallSnapshot {term} of {index}@{last_term}, {bytes} bytes")
        }
        InstallReply { term, match_index: Some(index) } => {
            format!("InstallSnapshotReply {term} matches up to {index}")
        }
        InstallReply { term, match_index: None } => format!("InstallSnapshotReply {term} refused"),
        Other { .. } => return None,
    })
}

#[test]
fn each_phrase_is_replaced_once_and_keeps_its_wildcards() {
    for (_, phrase, replacement) in PHRASES {
        assert_eq!(replace_first(phrase, phrase, replacement).as_deref(), Some(*replacement));
        assert_eq!(replace_first(replacement, phrase, replacement), None);
    }
}
