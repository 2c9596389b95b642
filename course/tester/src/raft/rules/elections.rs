//! The rules for terms, roles and votes (§5.1, §5.2, §5.4.1).

use super::catalog::{
    CANDIDACY, ELECTION_RESTRICTION, REQUEST_ANSWERED, ROLE_CHANGE, SELF_VOTE, STALE_TERM,
    VOTE_COUNTING, VOTE_GRANTING, term_catch_up,
};
use super::step::{
    EntryPlace, MessageGist, ServerOutline, ServerStep, StepCause, acknowledged, is_from_leader,
    is_vote,
};
use labrpc::sim::NodeSet;
use labrpc::{NodeId, Term, Time};
use shardlab_labs::raft::ServerRole::{Candidate, Follower, Leader};
use shardlab_labs::raft::{AppendOutcome, Message};

#[derive(Default)]
pub struct ElectionRules {
    /// The peers that the server has asked for a vote in its term.
    asked: Vec<NodeId>,
    /// The peers whose votes for this term have arrived.
    voters: NodeSet,
    /// When the server last heard from a leader.
    leader_contact: Option<(Term, Time)>,
}

impl ElectionRules {
    pub fn check(&mut self, step: &mut ServerStep<'_>) {
        self.check_candidacy(step);
        if step.changes_term() {
            self.asked.clear();
            self.voters = NodeSet::NONE;
        }
        match step.cause {
            StepCause::Message(from, term, _) if term < step.before.term => {
                check_stale_message(step, from, term);
            }
            StepCause::Message(from, term, _) if term > step.after.term => {
                let own = step.after.term;
                let detail = format!("handles a message of {term} from {from}, but stays in {own}");
                step.breaks(term_catch_up(), detail);
            }
            _ => {}
        }
        if let Some((from, gist)) = step.current_message() {
            check_role(step, from);
            self.check_answer(step, from, gist);
            match gist {
                MessageGist::RequestVote { last } => self.check_voter(step, from, last),
                MessageGist::Vote if from != step.config.me => self.voters.insert(from),
                _ if step.hears_leader() => {
                    self.leader_contact = Some((step.after.term, step.io.now()));
                }
                _ => {}
            }
        }
        self.check_count(step);
        for (to, message) in step.io.sent() {
            self.check_sent(step, to, message);
        }
    }

    fn check_candidacy(&self, step: &mut ServerStep<'_>) {
        let (ServerOutline { term, vote, role, .. }, before) = (step.after, step.before);
        if !step.campaigns() {
            if role == Candidate && before.role != Candidate {
                let detail = format!("becomes a candidate in {term} without beginning a new term");
                step.breaks_before_sending(&CANDIDACY, detail);
            }
            return;
        }
        if role == Follower || before.role == Leader {
            let why = if role == Follower { "is no candidate" } else { "was the leader" };
            step.breaks_before_sending(&CANDIDACY, format!("begins {term} by itself, but {why}"));
        }
        if vote != Some(step.config.me) {
            let detail = format!("campaigns in {term}, but has not voted for itself");
            step.breaks_before_sending(&SELF_VOTE, detail);
        }
        if before.role == Candidate
            && let Some(peer) = step.config.peers.iter().find(|peer| !self.asked.contains(peer))
        {
            let detail = format!("gives up {}, but has not asked {peer} for a vote", before.term);
            step.breaks(&CANDIDACY, detail);
        }
    }

    /// Only for a request that brings news, because a server may ignore one that it has seen.
    fn check_answer(&self, step: &mut ServerStep<'_>, from: NodeId, gist: MessageGist) {
        let (before, after) = (&step.before, &step.after);
        let is_first = self.leader_contact.is_none_or(|(led, _)| led < after.term);
        let has_voted = after.vote == Some(from) && (step.changes_term() || before.vote.is_none());
        let request = match gist {
            MessageGist::RequestVote { .. } if has_voted => "RequestVote",
            MessageGist::Append(it) if it.fits && (is_first || after.last != before.last) => {
                "AppendEntries"
            }
            MessageGist::Install { .. } if after.snapshot > before.snapshot => "InstallSnapshot",
            _ => return,
        };
        if !step.ticks_soon() && step.io.sent().all(|(to, _)| to != from) {
            let detail = format!("accepts `{request}` from {from}, but sends no reply");
            step.breaks(&REQUEST_ANSWERED, detail);
        }
    }

    fn check_voter(&self, step: &mut ServerStep<'_>, from: NodeId, last: EntryPlace) {
        let (term, own) = (step.after.term, step.before.last);
        let earlier = step.before.vote.filter(|_| !step.changes_term());
        let has_voted = step.after.vote == Some(from);
        if last < own {
            if has_voted && earlier != Some(from) {
                let detail = format!(
                    "votes for {from} in {term}, whose log ends at {last}; its own ends at {own}"
                );
                step.breaks(&ELECTION_RESTRICTION, detail);
            }
            return;
        }
        // A server that has a leader may refuse all candidates (thesis 4.2.3).
        let has_leader = self.leader_contact.is_some_and(|(led, at)| {
            led == term || step.io.now().since(at) < step.config.min_election_timeout
        });
        let answers = |granted| {
            step.io.sent().any(|(to, it)| {
                to == from && matches!(it, Message::RequestVoteReply(_)) && is_vote(it) == granted
            })
        };
        let refuses = !answers(true) && (!has_voted || answers(false));
        if !refuses || has_leader || earlier.is_some_and(|vote| vote != from) {
            return;
        }
        let detail = format!("denies {from} its vote in {term}, but has voted for no other server");
        if earlier.is_none() && last.index.0 > 0 {
            let logs = format!("the log of {from} ends at {last}, and its own at {own}");
            step.breaks(&ELECTION_RESTRICTION, format!("{detail}; {logs}"));
        } else {
            step.breaks(&VOTE_GRANTING, detail);
        }
    }

    fn check_count(&self, step: &mut ServerStep<'_>) {
        let (term, votes, majority) = (step.after.term, self.voters.len() + 1, step.majority());
        let has_majority = votes >= majority;
        let does = match step.after.role {
            Leader if step.wins() && !has_majority => "becomes the leader of",
            Candidate if has_majority && votes > 1 && !step.ticks_soon() => "stays a candidate in",
            _ => return,
        };
        let servers = step.config.peers.len() + 1;
        let detail = format!(
            "{does} {term} with the votes of {votes} of {servers} servers, including its own; a \
             majority is {majority}"
        );
        step.breaks(&VOTE_COUNTING, detail);
    }

    fn check_sent(&mut self, step: &mut ServerStep<'_>, to: NodeId, message: &Message) {
        let ServerOutline { term, vote, role, last, .. } = step.after;
        if message.term() > term {
            let detail = format!("sends a message of {}, but is in {term}", message.term());
            step.breaks_before_sending(&STALE_TERM, detail);
        }
        match message {
            // The message may have waited in a queue of the server.
            _ if message.term() != term => {}
            Message::RequestVote(request) => {
                self.asked.push(to);
                let end = EntryPlace { term: request.last_log_term, index: request.last_log_index };
                if role == Candidate && end != last && step.io.is_tested("3B") {
                    let detail =
                        format!("tells {to} that its log ends at {end}, and not at {last}");
                    step.breaks(&ELECTION_RESTRICTION, detail);
                }
            }
            _ if is_vote(message) && vote != Some(to) => {
                let detail = format!("grants {to} its vote in {term}, but `voted_for` is not {to}");
                step.breaks_before_sending(&VOTE_GRANTING, detail);
            }
            _ if is_from_leader(message) && role != Leader && step.before.role != Leader => {
                let detail =
                    format!("sends {to} the request of a leader, but does not lead {term}");
                step.breaks(&ROLE_CHANGE, detail);
            }
            Message::AppendEntriesReply(reply)
                if reply.outcome == AppendOutcome::StaleTerm
                    && step.hears_leader()
                    && step.current_message().is_some_and(|(leader, _)| leader == to) =>
            {
                step.breaks(&STALE_TERM, format!("calls a request of its own term {term} stale"));
            }
            _ => {}
        }
    }
}

fn check_stale_message(step: &mut ServerStep<'_>, from: NodeId, term: Term) {
    let (before, after) = (step.before, step.after);
    let answers = |is: &dyn Fn(&Message) -> bool| step.io.sent().any(|it| it.0 == from && is(it.1));
    let does = if step.is_due() {
        return;
    } else if answers(&|it| is_vote(it) || acknowledged(it).is_some()) {
        "accepts"
    } else if answers(&|it| it.term() < before.term) {
        "does not put this term into its reply to"
    } else if after.role != before.role {
        "changes its role because of"
    } else if after.vote != before.vote {
        "changes its vote because of"
    } else if (after.last, after.snapshot) != (before.last, before.snapshot) {
        "changes its log because of"
    } else {
        return;
    };
    let detail = format!("is in {}, but {does} a message of {term} from {from}", before.term);
    step.breaks_before_sending(&STALE_TERM, detail);
}

/// For a message of the current term, or of a later one that the server has adopted.
fn check_role(step: &mut ServerStep<'_>, from: NodeId) {
    let ServerOutline { term, vote, role, .. } = step.after;
    if role != Follower && (step.changes_term() || step.hears_leader()) {
        let news = if step.changes_term() { "learns of" } else { "hears from the leader of" };
        let detail = format!("{news} {term}, but does not become a follower");
        step.breaks_before_sending(&ROLE_CHANGE, detail);
    }
    if step.changes_term() {
        // A server may give its vote to the leader, so that no other candidate gets it.
        let is_reply = !step.hears_leader()
            && !matches!(step.current_message(), Some((_, MessageGist::RequestVote { .. })));
        if let Some(old) = vote.filter(|vote| *vote != from || is_reply) {
            step.breaks(&VOTE_GRANTING, format!("enters {term}, but keeps its vote for {old}"));
        }
    } else if step.before.role == Leader && role != Leader && !step.is_due() {
        let detail = format!("stops leading {term} because of a message of the same term");
        step.breaks(&ROLE_CHANGE, detail);
    }
}
