//! Follows the attempts of operators, and checks what they give up: none takes the last copy of a
//! write without permission, and one that fails leaves the ring as safe as it was.

use super::facts::RingSnapshots;
use super::losses::{DataLoss, LossKind};
use super::{RingOracle, WriteSet};
use labrpc::NodeId;
use sim_model::system::ring::RingQuorums;
use sim_model::{
    MachineChange, MoveFailure, ProcedureFailure, RingListing, RingProcedure, RingSnapshot,
};
use std::collections::BTreeSet;

/// One attempt of a procedure. Times are numbers of events.
pub(super) struct ProcedureAttempt {
    operator: NodeId,
    pub procedure: RingProcedure,
    /// Those of the ring.
    pub quorums: RingQuorums,
    pub began: u64,
    /// The writes that were acknowledged then, and the running servers.
    pub acknowledged: WriteSet,
    pub servers: RingSnapshots,
    /// For a restore, the values of its backup.
    pub saved: WriteSet,
    /// The servers that have replied before its first change to a machine.
    replied: BTreeSet<NodeId>,
    /// Those that have replied at any time.
    pub reached: BTreeSet<NodeId>,
    pub changes: Vec<(MachineChange, NodeId, u64)>,
    /// `None` while it runs.
    pub end: Option<(Result<(), ProcedureFailure>, u64)>,
}

impl ProcedureAttempt {
    fn is_refused(&self) -> bool {
        matches!(self.end, Some((Err(ProcedureFailure::Refused(_)), _)))
    }

    fn accepts_loss(&self) -> bool {
        use RingProcedure::{Remove, Replace};
        matches!(
            self.procedure,
            Remove { accept_loss: true, .. } | Replace { accept_loss: true, .. }
        )
    }

    fn replaces_running_server(&self) -> bool {
        let RingProcedure::Replace { server, accept_loss: false, .. } = self.procedure else {
            return false;
        };
        self.replied.contains(&server)
            && self.changes.iter().any(|(change, ..)| *change == MachineChange::Stop)
    }

    /// A procedure knows only the quorums of the ring, not those that a client has chosen.
    pub(super) fn protects(&self, write: RingQuorums) -> bool {
        write.w >= self.quorums.w && (self.quorums.sloppy || !write.sloppy)
    }
}

impl RingOracle {
    pub(super) fn begin_attempt(
        &mut self,
        operator: NodeId,
        (procedure, quorums): (RingProcedure, RingQuorums),
        saved: &RingListing,
        servers: RingSnapshots,
    ) {
        use RingProcedure::{Join, Leave, Restore, Spread};
        self.has_requested_move |= matches!(procedure, Join { .. } | Leave { .. } | Spread { .. });
        let values = saved.iter().filter(|_| matches!(procedure, Restore { .. }));
        let saved = values.flat_map(|it| &it.1).filter_map(|it| self.by_value.get(it)).copied();
        let attempt = ProcedureAttempt {
            operator,
            quorums,
            began: self.now,
            acknowledged: self.acknowledged_writes().collect(),
            servers,
            saved: saved.collect(),
            replied: BTreeSet::new(),
            reached: BTreeSet::new(),
            changes: Vec::new(),
            end: None,
            procedure,
        };
        self.attempts.push(attempt);
    }

    /// The running attempt of an operator.
    pub(super) fn attempt_of(&self, operator: NodeId) -> Option<usize> {
        self.attempts.iter().position(|it| it.operator == operator && it.end.is_none())
    }

    pub(super) fn blame(&mut self, check: &'static str, attempt: usize, what: &str) {
        self.violations.push((check, format!("`{}` {what}", self.attempts[attempt].procedure)));
    }

    /// Whether an operator has written this value again.
    pub(super) fn is_restored(&self, write: usize) -> bool {
        self.attempts.iter().any(|it| it.saved.contains(&write) && !it.is_refused())
    }

    pub(super) fn replied(&mut self, server: NodeId, to: NodeId) {
        if let Some(at) = self.attempt_of(to) {
            let attempt = &mut self.attempts[at];
            attempt.reached.insert(server);
            attempt.replied.extend(attempt.changes.is_empty().then_some(server));
        }
    }

    pub(super) fn change_machine(&mut self, operator: NodeId, change: MachineChange, to: NodeId) {
        let Some(at) = self.attempt_of(operator) else { return };
        self.attempts[at].changes.push((change, to, self.now));
        let fault = match self.attempts[at].procedure {
            RingProcedure::Replace { unmovable_files, .. } => unmovable_files,
            _ => None,
        };
        if change == MachineChange::Stop && fault == Some(MoveFailure::Foreseeable) {
            self.blame("procedure-outcome", at, &format!("stops {to}, whose files cannot move"));
        } else if change == MachineChange::Wipe && !self.attempts[at].accepts_loss() {
            self.check_last_copies(at, &[to]);
        }
    }

    /// A message shows for the first time that these members are removed.
    pub(super) fn check_removal(&mut self, members: &[NodeId]) {
        let removes = |at: &usize| {
            let procedure = &self.attempts[*at].procedure;
            matches!(procedure, RingProcedure::Remove { .. })
                && procedure.servers().iter().any(|server| members.contains(server))
        };
        let all = Vec::from_iter((0..self.attempts.len()).filter(removes));
        let possible = Vec::from_iter(all.iter().filter(|at| !self.attempts[**at].is_refused()));
        match (possible.last(), all.last()) {
            (Some(_), _) if possible.iter().any(|at| self.attempts[**at].accepts_loss()) => {}
            (Some(at), _) => self.check_last_copies(**at, members),
            (None, Some(at)) => self.blame("procedure-outcome", *at, "refuses, but takes effect"),
            (None, None) => {}
        }
    }

    /// Whether a server has this put, or a write that has seen it.
    pub(super) fn has_copy(&self, node: NodeId, write: usize) -> bool {
        let values = self.disks.get(&node).and_then(|it| it.held.get(&self.writes[write].key));
        let writes = values.into_iter().flatten().filter_map(|value| self.by_value.get(value));
        self.with_past(&writes.copied().collect()).contains(&write)
    }

    /// Whether this is a put that no delete and no last writer can have replaced.
    pub(super) fn must_stay(&self, write: usize) -> bool {
        self.is_lost(write, &WriteSet::new()) && !self.has_rival(write)
    }

    fn check_last_copies(&mut self, at: usize, given_up: &[NodeId]) {
        let others = self.disks.keys().copied().filter(|node| !given_up.contains(node));
        let others = Vec::from_iter(others.filter(|node| !self.losses.is_removed(*node)));
        let lost = self.acknowledged_writes().find(|write| {
            self.must_stay(*write)
                && given_up.iter().any(|node| self.has_copy(*node, *write))
                && !others.iter().any(|node| self.has_copy(*node, *write))
                && self.could_have_known(&self.attempts[at], given_up, *write)
        });
        if let Some(write) = lost {
            let what = format!("gives up the last copy of {}", self.name(write));
            self.blame("procedure-outcome", at, &what);
        }
    }

    /// Whether a procedure could tell that it may take the last copy of this write. An earlier loss
    /// can leave fewer copies than W without a sign.
    fn could_have_known(&self, attempt: &ProcedureAttempt, given_up: &[NodeId], at: usize) -> bool {
        let write = &self.writes[at];
        let mut losses = self.losses.all.iter().filter(|loss| loss.covers(write));
        let follows_from_w = attempt.protects(write.quorums)
            && losses.all(|loss| {
                self.is_evident(loss, attempt, given_up)
                    || attempt.replaces_running_server() && self.is_of_replacement(loss)
            });
        // A server that replies can pass its keys on first.
        let RingProcedure::Replace { server, .. } = attempt.procedure else {
            return follows_from_w;
        };
        let is_calm = self.losses.all.iter().all(|loss| loss.since < attempt.began)
            && self.disks.iter().all(|(node, it)| *node == server || it.crashed_at < attempt.began);
        follows_from_w
            || is_calm && attempt.replied.contains(&server) && attempt.acknowledged.contains(&at)
    }

    /// Whether the servers show an attempt that this loss is not yet made up for.
    fn is_evident(&self, loss: &DataLoss, attempt: &ProcedureAttempt, given_up: &[NodeId]) -> bool {
        let knows_removal = |(node, state): (&NodeId, &RingSnapshot)| {
            attempt.replied.contains(node)
                && self.is_steady(*node, attempt.began)
                && state.rows.get(&loss.node).is_some_and(|row| row.is_removed)
        };
        loss.since < attempt.began
            && match loss.kind {
                LossKind::Emptied => {
                    loss.awaits_boot
                        || self.is_steady(loss.node, loss.since + 1)
                            && given_up.iter().all(|node| !loss.heard.contains(node))
                }
                LossKind::Removed => {
                    self.losses.unfinished_removals.contains(&loss.node)
                        && attempt.servers.iter().any(knows_removal)
                }
                LossKind::Restored | LossKind::Damaged => false,
            }
    }

    /// Whether an operator has caused this loss, without accepting one. Of two such commands, at
    /// least one can see the other.
    fn is_of_replacement(&self, loss: &DataLoss) -> bool {
        let mut careful = self.attempts.iter().filter(|it| it.replaces_running_server());
        // The disk changes in the event after the operator's report.
        let wipe = (MachineChange::Wipe, loss.node, loss.since - 1);
        careful.any(|attempt| attempt.changes.contains(&wipe))
    }

    pub(super) fn check_failure(&mut self, operator: NodeId, failure: ProcedureFailure) {
        let Some(at) = self.attempt_of(operator) else { return };
        let changes = &self.attempts[at].changes;
        let flaw = match failure {
            ProcedureFailure::Refused(_) => (changes.iter())
                .find(|(change, ..)| *change != MachineChange::Start)
                .map(|(_, server, _)| format!("refuses, but has already stopped {server}")),
            ProcedureFailure::Unfinished(_) => (changes.last())
                .filter(|(change, ..)| *change != MachineChange::Start)
                .map(|(_, server, _)| format!("fails, and leaves {server} stopped")),
            ProcedureFailure::Interrupted => None,
        };
        flaw.into_iter().for_each(|flaw| self.blame("procedure-outcome", at, &flaw));
        self.attempts[at].end = Some((Err(failure), self.now));
    }
}
