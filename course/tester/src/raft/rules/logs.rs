//! The rules for entries, commits and snapshots (§5.3, §7).

use super::catalog::{
    APPEND_REQUEST, COMMIT_INDEX, CONSISTENCY_CHECK, MATCH_INDEX, RESTART_STATE, SNAPSHOT_SUFFIX,
    START,
};
use super::step::{AppendGist, EntryPlace, MessageGist, ServerStep, StepCause, acknowledged};
use labrpc::{Index, NodeId};
use shardlab_labs::raft::ServerRole::Leader;
use shardlab_labs::raft::{AppendEntries, AppendOutcome, Message};
use std::collections::BTreeMap;

/// What a server can know in its current term.
#[derive(Default)]
pub struct LogRules {
    /// Up to here, its log equals that of the leader.
    verified: Index,
    /// The highest commit index that the leader has announced.
    announced: Index,
    /// The highest acknowledgement of each peer.
    acknowledged: BTreeMap<NodeId, Index>,
}

impl LogRules {
    pub fn check(&mut self, step: &mut ServerStep<'_>) {
        if step.changes_term() {
            *self = LogRules::default();
        }
        // Log Matching: only the leader creates entries of this term.
        let is_current = step.before.last.term == step.after.term;
        let known = if is_current { step.before.last.index } else { step.before.commit };
        self.verified = self.verified.max(known).max(step.before.snapshot);
        match (step.cause, step.current_message()) {
            (StepCause::Boot, _) => return check_restart(step),
            (StepCause::Start(index), _) => check_start(step, index),
            (StepCause::Snapshot(index), _) => check_compaction(step, index),
            (_, Some((_, MessageGist::Append(request)))) => self.check_append(step, request),
            (_, Some((_, MessageGist::Install { last, fits }))) => {
                self.check_install(step, last, fits);
            }
            (_, Some((from, MessageGist::Acknowledgement(index)))) if from != step.config.me => {
                let highest = self.acknowledged.entry(from).or_default();
                *highest = index.max(*highest);
            }
            _ => {}
        }
        let term = step.after.term;
        for (to, message) in step.io.sent().filter(|(_, message)| message.term() == term) {
            if let Message::AppendEntries(request) = message {
                check_request(step, to, request);
            } else if matches!(message, Message::InstallSnapshot(it) if it.snapshot.index.0 == 0) {
                let detail = format!("has the nextIndex 0 for {to}, but the first index is 1");
                step.breaks(&APPEND_REQUEST, detail);
            } else if let Some(index) = acknowledged(message) {
                self.check_acknowledgement(step, to, index);
            }
        }
        self.check_commit(step);
    }

    fn check_append(&mut self, step: &mut ServerStep<'_>, request: AppendGist) {
        let AppendGist { prev, fits, first_missing, end, commit } = request;
        self.announced = self.announced.max(commit);
        let outcome = step.io.sent().find_map(|(_, message)| match message {
            Message::AppendEntriesReply(reply) => Some(reply.outcome),
            _ => None,
        });
        let (before, after) = (step.before.last, step.after.last);
        if !fits {
            // A follower may remove the entry that conflicts.
            if after != before && after.index >= before.index.min(prev.index) {
                let detail = format!("stores entries that follow {prev}, but lacks this entry");
                step.breaks(&CONSISTENCY_CHECK, detail);
            }
            return;
        }
        // A follower may also store requests that have arrived too early.
        self.verified = self.verified.max(if after == before { end } else { end.max(after.index) });
        let detail = match (outcome, first_missing) {
            (Some(AppendOutcome::Mismatch { prev_log_index, .. }), _)
                if prev_log_index == prev.index && prev.index >= step.before.snapshot =>
            {
                format!("reports a mismatch at {prev}, but has this entry")
            }
            // A follower may point to the end of what is committed, which every leader has.
            (Some(AppendOutcome::Mismatch { prev_log_index, retry_from }), _)
                if prev_log_index == prev.index
                    && retry_from > step.before.commit.max(step.before.snapshot).next() =>
            {
                format!("reports a mismatch at {prev}, but its snapshot covers this entry")
            }
            (Some(AppendOutcome::Success { match_index }), Some(new))
                if match_index >= new.index && !new.is_in(step.log) =>
            {
                format!("acknowledges entries up to {match_index}, but has not stored {new}")
            }
            _ => return,
        };
        step.breaks_before_sending(&CONSISTENCY_CHECK, detail);
    }

    fn check_install(&mut self, step: &mut ServerStep<'_>, last: EntryPlace, fits: bool) {
        self.announced = self.announced.max(last.index);
        if last.is_in(step.log) {
            self.verified = self.verified.max(last.index);
        }
        let (before, after) = (step.before.last, step.after.last);
        let does = if fits && after.index < before.index {
            "matches its log, but removes"
        } else if !fits && step.after.snapshot == last.index && after.index > last.index {
            "conflicts with its log, but keeps"
        } else {
            return;
        };
        let detail = format!("gets a snapshot up to {last} that {does} the entries up to {before}");
        step.breaks(&SNAPSHOT_SUFFIX, detail);
    }

    fn check_acknowledgement(&self, step: &mut ServerStep<'_>, to: NodeId, index: Index) {
        let (last, verified) = (step.after.last.index, self.verified);
        if index > last {
            let detail = format!("acknowledges entries up to {index}, but its log ends at {last}");
            step.breaks_before_sending(&CONSISTENCY_CHECK, detail);
        } else if index > verified {
            let detail = format!(
                "acknowledges entries up to {index}, but knows only up to {verified} that its log \
                 equals that of {to}"
            );
            step.breaks(&CONSISTENCY_CHECK, detail);
        }
    }

    fn check_commit(&self, step: &mut ServerStep<'_>) {
        let (old, new, term) = (step.before.commit, step.after.commit, step.after.term);
        if new < old {
            step.breaks(&COMMIT_INDEX, format!("lowers its commit index from {old} to {new}"));
        }
        if new <= old.max(step.before.snapshot) {
            return;
        }
        let LogRules { verified, announced, .. } = *self;
        if step.after.role == Leader {
            let copies = 1 + self.acknowledged.values().filter(|index| **index >= new).count();
            let (majority, servers) = (step.majority(), step.config.peers.len() + 1);
            if copies < majority {
                let detail = format!(
                    "commits {new}, but by the replies of {term} only {copies} of {servers} \
                     servers have it; a majority is {majority}"
                );
                step.breaks(&MATCH_INDEX, detail);
            }
        } else if new > verified.min(announced) {
            let detail = format!(
                "commits {new}, but the leader of {term} has announced the commit index \
                 {announced}, and their logs are known to be equal up to {verified}"
            );
            step.breaks(&COMMIT_INDEX, detail);
        }
    }
}

fn check_request(step: &mut ServerStep<'_>, to: NodeId, request: &AppendEntries) {
    let (prev, commit) = (EntryPlace::before(request), step.after.commit);
    let is_misplaced = |nth: usize| {
        let own = step.log.get(Index(prev.index.0 + 1 + nth as u64));
        request.entries.get(nth).is_some_and(|sent| own != Some(sent))
    };
    let what = if !prev.is_in(step.log) {
        format!("the previous entry {prev}, which is not in its log")
    } else if prev.index >= step.after.snapshot
        // Both ends show a shifted range, and a request can have thousands of entries.
        && (is_misplaced(0) || is_misplaced(request.entries.len().saturating_sub(1)))
    {
        format!("other entries than those that follow {prev} in its log")
    } else if request.leader_commit > commit.max(step.after.snapshot) {
        format!("the commit index {}, but its own is {commit}", request.leader_commit)
    } else {
        return;
    };
    step.breaks(&APPEND_REQUEST, format!("sends {to} a request with {what}"));
}

fn check_start(step: &mut ServerStep<'_>, index: Option<Index>) {
    let (term, old, new) = (step.after.term, step.before.last, step.after.last);
    let result = match index {
        None if new != old => "`None`".to_owned(),
        // A leader may append the command later, with others.
        Some(index) if index <= old.index || (new != old && new != EntryPlace { term, index }) => {
            index.to_string()
        }
        _ => return,
    };
    let detail = format!(
        "returns {result} from `start` in {term}; its log ended at {old}, and ends at {new}"
    );
    step.breaks(&START, detail);
}

fn check_restart(step: &mut ServerStep<'_>) {
    let (saved, new) = (step.before, step.after);
    let detail = if new.last != saved.last {
        format!("has saved a log up to {}, but starts with one up to {}", saved.last, new.last)
    } else if new.commit > saved.commit && !step.config.peers.is_empty() {
        format!("starts with the commit index {}, which no leader has told it", new.commit)
    } else {
        return;
    };
    step.breaks(if step.io.is_tested("3C") { &RESTART_STATE } else { &COMMIT_INDEX }, detail);
}

fn check_compaction(step: &mut ServerStep<'_>, index: Index) {
    let (old, new) = (step.before.last, step.after.last);
    if new != old {
        let detail =
            format!("takes a snapshot at {index}; its log ended at {old}, and ends at {new}");
        step.breaks(&SNAPSHOT_SUFFIX, detail);
    }
}
