//! The checks of the rules. The texts of each use only the terms of the part that teaches it.

use labrpc::Time;
use labrpc::sim::{Observed, View};
use sim::oracle::{CheckInfo, all_checks};
use sim::system::{CheckFailures, RunChecker};

/// Lists the checks up to a part for the laboratory. The servers report the violations.
pub struct RulesOfPart(pub &'static str);

impl RunChecker for RulesOfPart {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        TAUGHT.iter().filter(|(part, _)| *part <= self.0).map(|(_, check)| *check).collect()
    }

    fn observe(&mut self, _: Time, _: &Observed<'_>, _: &View<'_>, _: &mut CheckFailures) {}
}

/// The laboratory makes this check too, but only when the next message arrives.
pub fn term_catch_up() -> &'static CheckInfo {
    let check = all_checks().into_iter().find(|check| check.id == "term-catch-up");
    check.expect("the laboratory has this check")
}

const TAUGHT: &[(&str, &CheckInfo)] = &[
    ("3A", &CANDIDACY),
    ("3A", &SELF_VOTE),
    ("3A", &VOTE_GRANTING),
    ("3A", &VOTE_COUNTING),
    ("3A", &STALE_TERM),
    ("3A", &REQUEST_ANSWERED),
    ("3A", &ROLE_CHANGE),
    ("3A", &ELECTION_TIMER),
    ("3A", &RANDOM_TIMEOUT),
    ("3A", &HEARTBEATS),
    ("3B", &ELECTION_RESTRICTION),
    ("3B", &START),
    ("3B", &APPEND_REQUEST),
    ("3B", &CONSISTENCY_CHECK),
    ("3B", &COMMIT_INDEX),
    ("3B", &MATCH_INDEX),
    ("3C", &RESTART_STATE),
    ("3D", &SNAPSHOT_SUFFIX),
];

pub static CANDIDACY: CheckInfo = CheckInfo::external(
    "candidacy",
    "A server that starts an election enters the next term, becomes a candidate, and asks every \
     peer for its vote",
    "Figure 2, candidates; §5.2",
    "Look at `on_timeout`. A follower or a candidate increments its term, sets its role, and \
     sends `RequestVote` with the new term to all of `config.peers`. A leader only sends \
     heartbeats.",
);

pub static SELF_VOTE: CheckInfo = CheckInfo::external(
    "self-vote",
    "A candidate votes for itself",
    "Figure 2, candidates; §5.2",
    "The candidate forgot to vote for itself, so it could also vote for a rival in this term. Set \
     `voted_for` to `Some(config.me)` when you start an election.",
);

pub static VOTE_GRANTING: CheckInfo = CheckInfo::external(
    "vote-granting",
    "A server has one vote in each term, gives it to the first suitable candidate, and remembers \
     it",
    "Figure 2, RequestVote; §5.2",
    "Set `voted_for` to `None` when a message brings a later term, and only then. Grant the vote \
     if `voted_for` is `None` or already this candidate, because a request can arrive twice. \
     Record the candidate in `voted_for`.",
);

pub static VOTE_COUNTING: CheckInfo = CheckInfo::external(
    "vote-counting",
    "A candidate becomes the leader exactly when it has the votes of a majority for its current \
     term",
    "Figure 2, candidates; §5.2",
    "A reply can arrive twice, or after the next election has begun. Keep the voters in a set, \
     and begin each election with only your own vote in it. Count only granted votes of the \
     current term. A majority is more than half of all servers, and `config.peers` does not \
     include you.",
);

pub static STALE_TERM: CheckInfo = CheckInfo::external(
    "stale-term",
    "A message from an earlier term changes nothing, and each message carries its sender's term",
    "Figure 2, rule 1 of each request; §5.1",
    "Messages can be delayed, so every handler must compare terms first. Refuse a request from an \
     earlier term, putting your own term in the reply, and ignore a reply from an earlier term. A \
     message from your own term is not stale.",
);

pub static REQUEST_ANSWERED: CheckInfo = CheckInfo::external(
    "request-answered",
    "A server answers a request that it accepts",
    "Figure 2, followers",
    "A reply is a separate message. Send it to `from` on every path through the handler, even for \
     a heartbeat.",
);

pub static ROLE_CHANGE: CheckInfo = CheckInfo::external(
    "role-change",
    "A server becomes a follower when it sees a later term or the leader of its term, and only a \
     leader sends heartbeats",
    "Figure 2, all servers and candidates; Figure 4",
    "Set the role to follower in two places: where you adopt a later term, and where a candidate \
     receives `AppendEntries` for its own term. An equal term does not depose a leader.",
);

pub static ELECTION_TIMER: CheckInfo = CheckInfo::external(
    "election-timer",
    "A server resets its election timer when it starts an election, grants a vote, hears from the \
     current leader or stops leading, and not for a message that it refuses",
    "Figure 2, followers and candidates; §5.2",
    "A missing reset starts an election that deposes a working leader. A reset for a refused \
     request lets one outdated server delay all elections. Check each call of \
     `reset_election_timer`, and use the bounds in `config`. A leader that steps down still has \
     its heartbeat deadline set.",
);

pub static RANDOM_TIMEOUT: CheckInfo = CheckInfo::external(
    "random-timeout",
    "A candidate draws a new random timeout for each election",
    "§5.2",
    "Servers with nearly equal timeouts keep splitting the vote. Call `io.random_between` every \
     time you reset the timer, not just once in `new`.",
);

pub static HEARTBEATS: CheckInfo = CheckInfo::external(
    "heartbeats",
    "A leader sends each peer a heartbeat when it is elected, and again before an election \
     timeout can pass",
    "Figure 2, leaders; §5.2",
    "Send `AppendEntries` to all peers as soon as you win, and at each timeout. Then set the \
     deadline to `config.heartbeat` from now. Nothing else may postpone a leader's deadline.",
);

pub static ELECTION_RESTRICTION: CheckInfo = CheckInfo::external(
    "election-restriction",
    "A server that can still vote does so if and only if the candidate's log is at least as \
     up-to-date as its own",
    "Figure 2, RequestVote; §5.4.1",
    "A leader with an outdated log would overwrite committed entries. Compare the terms of the \
     last entries first, and the indexes only if these terms are equal. An equal log gets the \
     vote. A candidate sends `last_index()` and `last_term()` of its log.",
);

pub static START: CheckInfo = CheckInfo::external(
    "start-command",
    "Only a leader accepts a command; it appends an entry of its term, and returns the index of \
     this entry",
    "Figure 2, leaders; §5.3",
    "The tester also calls `start` on followers and candidates. Check the role first, and return \
     `None` straight away. A leader returns `last_index()` after the `push`.",
);

pub static APPEND_REQUEST: CheckInfo = CheckInfo::external(
    "append-request",
    "The previous entry, the entries and the commit index in a request match the leader's own",
    "Figure 2, AppendEntries",
    "An index is probably off by one. The entries begin at nextIndex, `prev_log_index` is one \
     less, and `prev_log_term` is the term of the entry there. That holds for heartbeats too.",
);

pub static CONSISTENCY_CHECK: CheckInfo = CheckInfo::external(
    "consistency-check",
    "A follower accepts a request if and only if it has the previous entry, and acknowledges only \
     entries that it shares with the leader",
    "Figure 2, AppendEntries, rules 2 to 4; §5.3",
    "Compare the term at `prev_log_index`, even for a heartbeat. Replace an entry whose term \
     differs, and append the missing ones. `match_index` is the end of the request, not of your \
     log, because later entries may be from another leader.",
);

pub static COMMIT_INDEX: CheckInfo = CheckInfo::external(
    "commit-index",
    "The commit index never decreases, and a follower commits only entries that the leader has \
     confirmed and committed",
    "Figure 2, commitIndex, and AppendEntries, rule 5",
    "Commit only after the request passes the consistency check, and take the minimum of \
     `leader_commit` and the request's last index. If a delayed request or a new leader gives you \
     a lower value, keep your own.",
);

pub static MATCH_INDEX: CheckInfo = CheckInfo::external(
    "match-index",
    "A leader commits an entry only after a majority has acknowledged it in the current term",
    "Figure 2, matchIndex, and leaders",
    "Set matchIndex to 0 after each election. Raise it only to the `match_index` of a `Success` \
     of the current term. Do not derive it from nextIndex or from the end of your log: both may \
     have moved since the request.",
);

pub static RESTART_STATE: CheckInfo = CheckInfo::external(
    "restart-state",
    "A restarted server has its saved log, and learns from a leader which of the entries are \
     committed",
    "Figure 2, persistent and volatile state",
    "Look at `new`. Keep all of `saved`. A saved entry need not be committed, so the commit index \
     does not begin at the end of the log.",
);

pub static SNAPSHOT_SUFFIX: CheckInfo = CheckInfo::external(
    "snapshot-suffix",
    "The entries after a snapshot are kept if and only if the log contains the snapshot's last \
     entry",
    "Figure 13, rules 6 and 7; §7",
    "Compare the term at the index of the snapshot before you compact. If it is equal, keep the \
     later entries, because a leader may have counted them. If not, remove them. A snapshot of \
     your own service gets the term of its last entry.",
);
