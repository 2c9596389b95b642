//! Finds out why a wait of the runner has timed out, from what the run has shown.
//!
//! Nothing here is an event, so the digest of a run does not depend on these texts.

use super::actions::PROPOSE_TIMEOUT;
use super::plan_runner::{PlanRunner, Proposed, Stop};
use crate::monitor::Monitored;
use labrpc::sim::NodeSet;
use labrpc::{Index, NodeId, Term};
use sim_model::checks::Symptom;
use sim_oracle::Stalemate;

/// What the evidence says about a violation.
#[derive(Default)]
pub(crate) struct Cause {
    /// A clause for the message. It names the node that is behind before any other node.
    pub evidence: Option<String>,
    /// `None`: the lesson of the check.
    pub lesson: Option<&'static str>,
    pub symptom: Option<Symptom>,
}

impl Cause {
    pub(crate) fn of(evidence: String, lesson: &'static str) -> Cause {
        Cause { evidence: Some(evidence), ..Cause::lesson(lesson) }
    }

    pub(crate) fn lesson(lesson: &'static str) -> Cause {
        Cause { lesson: Some(lesson), ..Cause::default() }
    }

    pub(super) fn with(self, symptom: Symptom) -> Cause {
        Cause { symptom: Some(symptom), ..self }
    }

    pub(super) fn waiting_client(client: u32) -> Cause {
        Cause::of(
            format!("C{client} still waits"),
            "Find the last requests of this client, and what each server did with them. After a \
             timeout or a refusal, a client must try another server.",
        )
    }

    pub(crate) fn unserved_client() -> Cause {
        Cause::lesson(
            "All servers run and are connected again. Find the last request of the client, and what \
             the server that received it still waits for.",
        )
    }

    /// Adds the evidence and the stalemate to a message. The shape of the stalemate says more than
    /// the evidence, so it gets the place on the first line.
    pub(super) fn complete(
        &self,
        detail: &str,
        Stalemate { shape, servers }: &Stalemate,
    ) -> String {
        match (shape, &self.evidence) {
            (Some(shape), Some(evidence)) => format!("{detail}; {shape}\n    {evidence}{servers}"),
            (Some(clause), None) | (None, Some(clause)) => format!("{detail}; {clause}{servers}"),
            (None, None) => format!("{detail}{servers}"),
        }
    }
}

/// What became of the proposals of one command.
pub(super) struct Attempts {
    pub hash: u64,
    /// The highest term of a server at the beginning.
    term: Term,
    /// The commit index before the first proposal.
    commit: Option<Index>,
    accepted: Vec<Proposed>,
    /// The last leader that has not accepted the command, and whether it failed to answer.
    refusal: Option<(NodeId, bool)>,
    /// Whether a proposal has returned no index. The command may still be in that server's log.
    lacks_index: bool,
}

impl PlanRunner {
    /// The highest term among the running servers of this set.
    pub(crate) fn highest_term(&self, nodes: NodeSet) -> Term {
        let terms = nodes.iter().filter_map(|node| self.state_of(node)).map(|(term, _)| term);
        terms.max().unwrap_or(Term(0))
    }

    pub(super) fn begin_attempts(&self, hash: u64, nodes: NodeSet) -> Attempts {
        let term = self.highest_term(nodes);
        Attempts {
            hash,
            term,
            commit: None,
            accepted: Vec::new(),
            refusal: None,
            lacks_index: false,
        }
    }

    /// Proposes the command of these attempts once, and notes the answer.
    pub(super) async fn attempt(
        &mut self,
        attempts: &mut Attempts,
        leader: NodeId,
        command: &bytes::Bytes,
    ) -> Option<Proposed> {
        attempts.commit.get_or_insert_with(|| self.progress(leader).commit);
        let late = self.lab.now() + PROPOSE_TIMEOUT;
        let index = self.propose_to(leader, command.clone()).await;
        let proposed = index.map(|index| Proposed { hash: attempts.hash, index, at: leader });
        attempts.accepted.extend(proposed);
        attempts.lacks_index |= proposed.is_none();
        attempts.refusal = proposed.is_none().then(|| (leader, self.lab.now() >= late));
        proposed
    }

    /// Why these servers of one group have no leader. `before` is the highest term at the beginning
    /// of the wait.
    pub(crate) fn lack_of_leader(&self, nodes: NodeSet, before: Term) -> Cause {
        let running = nodes.iter().filter(|node| self.state_of(*node).is_some());
        match (NodeSet::from_iter(running), self.highest_term(nodes)) {
            (running, _) if running.is_empty() => Cause::of(
                "none of them has completed its start".into(),
                "Find the last event of each server: it has stopped, or still loads its state.",
            ),
            (_, term) if term <= before => Cause::of(
                format!("none of {nodes} has entered a term after {term}"),
                "During this wait, no election has raised their highest term. Check the \
                 election timer and what resets it, why votes are refused, and what the last \
                 leader does.",
            ),
            (_, term) => Cause::of(
                format!("among {nodes}, the term has risen beyond {before}, to {term}"),
                "Their term rises, but none of them leads in the end. Follow the requests of \
                 one candidate: are they refused, do the votes split, or does a new term end \
                 its wait?",
            ),
        }
    }

    /// Reports that no proposal of a command was applied on all servers of `on`. `detail` says
    /// that, and stays unless the server has broken its interface.
    pub(super) fn violate_progress(
        &mut self,
        detail: String,
        attempts: &Attempts,
        (via, on): (NodeSet, NodeSet),
    ) -> Result<(), Stop> {
        if let Some((detail, cause)) = self.broken_interface(attempts) {
            return self.violate_for("progress", detail, cause);
        }
        let is_committed = |it: &&Proposed| self.committed_hash(it) == Some(it.hash);
        let best = attempts.accepted.iter().find(is_committed).or(attempts.accepted.last());
        let cause = match (best, self.leader_of(via)) {
            (Some(proposed), _) if is_committed(&proposed) => self.lack_of_apply(*proposed, on),
            (_, None) => {
                let cause = self.lack_of_leader(via, attempts.term);
                let evidence = cause.evidence.map(|it| format!("none of {via} leads, and {it}"));
                Cause { evidence, ..cause }
            }
            (Some(proposed), _) => self.lack_of_apply(*proposed, on),
            (None, _) => Cause::default(),
        };
        self.violate_for("progress", detail, cause)
    }

    fn committed_hash(&self, Proposed { at, index, .. }: &Proposed) -> Option<u64> {
        self.lab.with_monitor(|known| known.committed_hash(*at, *index))
    }

    /// The indexes at which a server knows the command of these attempts to be committed.
    fn copies(&self, Attempts { hash, commit, .. }: &Attempts, at: NodeId) -> Vec<Index> {
        let entries = commit.iter().flat_map(|it| it.0 + 1..=self.progress(at).commit.0);
        let holds = |index: &Index| {
            self.committed_hash(&Proposed { hash: 0, index: *index, at }) == Some(*hash)
        };
        entries.map(Index).filter(holds).collect()
    }

    /// Checks that a student's `start` has returned the index of each copy of the command. A second
    /// proposal could hide a wrong index, because its entry may be where the first was promised.
    pub(super) fn check_promises(&mut self, attempts: &Attempts) -> Result<(), Stop> {
        let applies = self.shared.system.wording().is_some() && !attempts.lacks_index;
        let Some(last) = attempts.accepted.last().filter(|_| applies) else { return Ok(()) };
        let is_promised = |copy: &Index| attempts.accepted.iter().any(|it| it.index == *copy);
        match self.copies(attempts, last.at).into_iter().find(|copy| !is_promised(copy)) {
            Some(copy) => {
                let (detail, cause) = wrong_index(last, copy);
                self.violate_for("agreement", detail, cause)
            }
            None => Ok(()),
        }
    }

    /// A message and its cause, if the answers to the proposals do not mean what they must.
    fn broken_interface(&self, attempts: &Attempts) -> Option<(String, Cause)> {
        let Attempts { accepted, refusal, .. } = attempts;
        let at = accepted.last().map(|it| it.at).or(refusal.map(|(node, _)| node))?;
        let copies = self.copies(attempts, at);
        // A leader may refuse commands shortly before it is deposed.
        let leads = |node| self.state_of(node).is_some_and(|(_, leads)| leads);
        let refusal = refusal.filter(|(node, is_late)| *is_late || leads(*node));
        match (accepted.last(), refusal, copies.last()) {
            (None, Some((node, true)), _) => Some((
                format!(
                    "{node} leads, but `start` does not return in time; copies of the command in \
                     the committed log: {}",
                    copies.len()
                ),
                Cause::lesson(
                    "`start` only adds the command to the log. It must return at once, and must wait \
                 neither for replies nor for the commit.",
                ),
            )),
            (None, Some((node, false)), _) => Some((
                format!("{node} says that it leads, but `start` accepts no command"),
                Cause::lesson(
                    "`start` and `state` must agree on who leads. If a leader refuses commands for a \
                 while, find out what should have ended that.",
                ),
            )),
            (Some(last), _, Some(copy))
                if accepted.iter().all(|it| !copies.contains(&it.index)) =>
            {
                Some(wrong_index(last, *copy))
            }
            _ => None,
        }
    }

    /// Why not all servers of `on` have applied a proposal.
    pub(super) fn lack_of_apply(&self, proposed: Proposed, on: NodeSet) -> Cause {
        let Proposed { hash, index, at } = proposed;
        let on = on.and(self.servers_in_group_of(at));
        let behind = on.iter().map(|node| (self.progress(node).applied, node)).min();
        match (self.committed_hash(&proposed), behind) {
            (None, _) => Cause::of(
                format!("{at} has accepted it as {index}, but no server has committed that entry"),
                "Follow the entry from the leader to one follower, and the reply back. A refusal \
                 must lead to an earlier entry, and a majority of copies must lead to a commit.",
            ),
            (Some(other), _) if other != hash => Cause::of(
                format!("{at} has accepted it as {index}, but another entry is committed there"),
                "If the leader has changed, find out what deposed it. Otherwise check the index \
                 that `start` returns, and that the command reaches the service unchanged.",
            ),
            (_, Some((applied, node))) if applied < index => Cause::of(
                format!("{node} has applied only up to {applied}, although {index} is committed"),
                "One server is behind. Check whether the leader still sends to it, whether it \
                 accepts the entries, and whether it learns the commit index and applies up to it.",
            ),
            _ => Cause::of(
                format!("{index} is applied now, but that took too long"),
                "The servers make progress, but too slowly. Look for entries that are sent one at \
                 a time, or only with a heartbeat, and for pauses before entries are applied.",
            ),
        }
    }
}

fn wrong_index(Proposed { at, index, .. }: &Proposed, copy: Index) -> (String, Cause) {
    (
        format!("`start` of {at} returns {index}, but the command is committed at {copy}"),
        Cause::lesson("`start` must return the index at which the command will be applied. The first entry has \
         index 1.").with(Symptom::WrongIndex),
    )
}

#[test]
fn the_evidence_ends_the_first_line_unless_a_stalemate_does() {
    let complete = |shape: Option<&str>, servers: &str| {
        let stalemate = Stalemate { shape: shape.map(String::from), servers: servers.into() };
        Cause::of("why".into(), "").complete("late", &stalemate)
    };
    assert_eq!(complete(None, ""), "late; why");
    assert_eq!(complete(None, "\n    S1"), "late; why\n    S1");
    assert_eq!(complete(Some("shape"), "\n    S1"), "late; shape\n    why\n    S1");
}
