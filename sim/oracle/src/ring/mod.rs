//! The oracle of a ring. It judges by true causality: by what each client had read when it wrote.
//!
//! No version vector or timestamp decides what a write has seen, because those are what it tests.
//! Each value of a run is unique, so a value identifies its write.

mod attempts;
mod checks;
mod convergence;
mod disks;
pub(crate) mod facts;
pub(crate) mod losses;
mod successes;
#[cfg(test)]
mod tests;
pub(crate) mod waivers;

pub use checks::RING_CHECKS;
pub use convergence::{RingStates, find_divergence, find_misplaced_key};

pub use sim_model::system::ring::describe;

use crate::marks::{MARKS, Mark, MarkSet};
use bytes::Bytes;
use labrpc::NodeId;
use sim_model::system::ring::{LWW_PREFIX, RingQuorums, RingStep, WriteOutcome};
use std::collections::{BTreeMap, BTreeSet};

/// A step of a client, which has one operation at a time.
#[derive(Clone, Debug, Hash)]
#[allow(missing_docs)] // the field names are self-explanatory
pub enum RingClientStep {
    /// A read begins.
    Get { key: Bytes, quorums: RingQuorums },
    /// A put begins, or a delete if there is no value.
    Write { key: Bytes, value: Option<Bytes>, quorums: RingQuorums },
    /// The read returns these siblings. `None`: it has failed.
    Got(Option<Vec<Bytes>>),
    /// The write ends.
    Written(WriteOutcome),
}

/// Writes, by their positions in [`RingOracle::writes`].
type WriteSet = BTreeSet<usize>;

#[derive(Clone)]
struct ClientWrite {
    key: Bytes,
    value: Option<Bytes>,
    quorums: RingQuorums,
    /// The puts that this write has seen, directly or not.
    past: WriteSet,
    outcome: WriteOutcome,
    /// The number of the event at which it began, and the time of that event.
    began: u64,
    nanos: u64,
    /// The beginning and the quorums of the latest restore that has written it again.
    restored: Option<(u64, RingQuorums)>,
}

/// Why a quorum may miss a write, as the waiver of a read and as that of a scan.
struct MissReason {
    of_read: &'static str,
    of_listing: &'static str,
}

macro_rules! miss_reason {
    ($why:literal) => {
        Some(MissReason {
            of_read: concat!("regular-register: ", $why),
            of_listing: concat!("backup-complete: ", $why),
        })
    };
}

enum PendingOperation {
    /// A read, and the writes of its key that were acknowledged when it began.
    Read(Bytes, RingQuorums, WriteSet),
    Write(usize),
}

/// Follows the clients and servers of one run.
#[derive(Default)]
pub struct RingOracle {
    n: u32,
    writes: Vec<ClientWrite>,
    by_value: BTreeMap<Bytes, usize>,
    /// For each put, the deletes that have seen it.
    deleted_by: BTreeMap<usize, Vec<usize>>,
    pending: BTreeMap<u32, PendingOperation>,
    /// What the last read of each client and key has seen, directly or not.
    seen: BTreeMap<(u32, Bytes), WriteSet>,
    dots: BTreeSet<(Bytes, String)>,
    minted: WriteSet,
    /// The number and the time of the current event.
    now: u64,
    nanos: u64,
    disks: BTreeMap<NodeId, disks::NodeDisk>,
    losses: losses::DataLosses,
    attempts: Vec<attempts::ProcedureAttempt>,
    /// The latest handoff and the latest collection of each key.
    handed_off_at: BTreeMap<Bytes, u64>,
    collected_at: BTreeMap<Bytes, u64>,
    waived_writes: BTreeMap<&'static str, WriteSet>,
    /// Like `removed`, this counts only losses whose keys are unknown.
    lost_disks: u32,
    has_restored_disk: bool,
    has_moved: bool,
    has_requested_move: bool,
    removed: BTreeSet<NodeId>,
    detects_old_copies: bool,
    /// Whether a read that finds nothing must be as current as a strict one.
    pub is_absence_strict: bool,
    /// The checks that have failed, and the details. The caller takes them after each step.
    pub violations: Vec<(&'static str, String)>,
    /// The promises that did not apply to some write of this run, and why.
    pub waived: BTreeSet<&'static str>,
    /// How many times the run has reached each coverage mark.
    pub marks: Vec<u32>,
    /// The marks that were reached since a recording last took them.
    pub new_marks: MarkSet,
}

/// Whether the last writer wins for this key.
pub fn is_lww(key: &[u8]) -> bool {
    key.starts_with(LWW_PREFIX.as_bytes())
}

impl RingOracle {
    /// The oracle of a ring in which each key has `n` homes.
    pub fn new(n: u32) -> RingOracle {
        RingOracle { n, marks: vec![0; MARKS.len()], ..RingOracle::default() }
    }

    /// The number of acknowledged writes.
    pub fn acknowledged(&self) -> u64 {
        self.writes.iter().filter(|write| write.outcome == WriteOutcome::Acknowledged).count()
            as u64
    }

    /// The plan has removed durable data. `is_restored`: the disk may have older data instead.
    pub fn disk_lost(&mut self, is_restored: bool) {
        self.lost_disks += 1;
        self.has_restored_disk |= is_restored;
    }

    /// The ring promises that no value returns from a restored disk, unless another one is lost.
    pub fn expect_detection_of_old_copies(&mut self) {
        self.detects_old_copies = true;
    }

    /// A client asks the others to remove this member. Its disk counts as lost, but strict reads
    /// stay current.
    pub fn member_removed(&mut self, member: NodeId) {
        self.removed.insert(member);
    }

    /// A client asks a server to join, to leave or to change its weight.
    pub fn move_requested(&mut self) {
        self.has_requested_move = true;
    }

    /// Checks a step of a client.
    pub fn client_step(&mut self, client: u32, step: &RingClientStep) {
        match (step.clone(), self.pending.remove(&client)) {
            (RingClientStep::Get { key, quorums }, None) => {
                let acknowledged =
                    self.acknowledged_writes().filter(|at| self.writes[*at].key == key);
                let acknowledged = acknowledged.collect();
                self.pending.insert(client, PendingOperation::Read(key, quorums, acknowledged));
            }
            (RingClientStep::Write { key, value, quorums }, None) => {
                let past = self.seen.get(&(client, key.clone())).cloned().unwrap_or_default();
                let at = self.writes.len();
                match &value {
                    Some(value) => _ = self.by_value.insert(value.clone(), at),
                    None => past
                        .iter()
                        .for_each(|put| self.deleted_by.entry(*put).or_default().push(at)),
                }
                self.pending.insert(client, PendingOperation::Write(at));
                let outcome = WriteOutcome::Unknown;
                let (began, nanos, restored) = (self.now, self.nanos, None);
                let write =
                    ClientWrite { key, value, quorums, past, outcome, began, nanos, restored };
                self.writes.push(write);
            }
            (RingClientStep::Got(None), Some(PendingOperation::Read(..))) => {}
            (
                RingClientStep::Got(Some(values)),
                Some(PendingOperation::Read(key, quorums, acknowledged)),
            ) => {
                self.check_read(client, (key, quorums), &acknowledged, &values);
            }
            (RingClientStep::Written(outcome), Some(PendingOperation::Write(at))) => {
                self.writes[at].outcome = outcome;
                if outcome == WriteOutcome::Refused && self.minted.contains(&at) {
                    let detail = format!("{} was executed, and then refused", self.name(at));
                    self.violations.push(("no-phantom", detail));
                }
                if outcome == WriteOutcome::Unknown {
                    self.hit(Mark::OutcomeUnknown);
                }
            }
            _ => unreachable!("a client ends each operation before it begins the next"),
        }
    }

    fn check_read(
        &mut self,
        client: u32,
        (key, quorums): (Bytes, RingQuorums),
        acknowledged: &WriteSet,
        values: &[Bytes],
    ) {
        let reader = format!("client {client} reads");
        let sloppy = quorums.sloppy && !(values.is_empty() && self.is_absence_strict);
        let quorums = RingQuorums { sloppy, ..quorums };
        let siblings = self.check_siblings(&reader, &key, values);
        let seen = self.with_past(&siblings);
        let missed = acknowledged.iter().filter(|at| self.is_missed(**at, &siblings));
        for at in Vec::from_iter(missed.copied()) {
            if let Some(reason) = self.reason_to_miss(&self.writes[at], quorums) {
                self.waive(reason.of_read, at);
            } else if self.is_back_from_backup(at, &siblings) {
                self.waive("regular-register: a restored backup has the value", at);
            } else {
                let (values, name) = (describe(values), self.name(at));
                let detail = format!(
                    "{reader} {values}, after {name} was acknowledged, but neither that write nor a successor"
                );
                self.violations.push(("regular-register", detail));
            }
            self.hit(Mark::AcknowledgedWriteMissed);
        }
        let earlier = self.seen.insert((client, key.clone()), seen.clone()).unwrap_or_default();
        if !is_lww(&key) && earlier.iter().any(|at| self.is_lost(*at, &seen)) {
            self.hit(Mark::ReadWentBack);
        }
        if siblings.len() > 1 {
            self.hit(Mark::SiblingsRead);
        }
    }

    /// Whether these siblings of its key do not reflect a write.
    fn is_missed(&self, at: usize, siblings: &WriteSet) -> bool {
        !self.writes[at].past.is_disjoint(siblings)
            || (self.is_lost(at, &self.with_past(siblings)) && !self.has_rival(at))
    }

    /// Whether a write is missed only because an operator has restored what it had replaced.
    fn is_back_from_backup(&self, at: usize, siblings: &WriteSet) -> bool {
        let others = siblings.iter().copied().filter(|it| !self.is_restored(*it));
        !self.is_missed(at, &others.collect())
    }

    fn reason_to_miss(&self, write: &ClientWrite, read: RingQuorums) -> Option<MissReason> {
        let (disks, removed) = self.hiding_losses(write);
        if read.sloppy || write.quorums.sloppy || read.r + write.quorums.w <= self.n {
            miss_reason!("a quorum is sloppy, or R + W <= N")
        } else if disks > 0 {
            miss_reason!("a disk is lost")
        } else if removed >= read.r.min(write.quorums.w) {
            miss_reason!("R or W members are removed")
        } else if removed > 0 && self.has_requested_move {
            miss_reason!("a member is removed beside a move")
        } else {
            None
        }
    }

    /// Checks a step of a server.
    pub fn server_step(&mut self, node: NodeId, step: &RingStep) {
        self.follow_step(node, step);
        match step {
            RingStep::Minted { key, dot, value } => {
                let write = value.as_ref().and_then(|value| self.by_value.get(value)).copied();
                let detail = if let Some(at) = write.filter(|at| !self.minted.insert(*at)) {
                    format!("{node} gives {} a second dot, {dot}", self.name(at))
                } else if !self.dots.insert((key.clone(), dot.clone())) {
                    let key = String::from_utf8_lossy(key);
                    format!("{node} uses the dot {dot} for a second write of `{key}`")
                } else {
                    return;
                };
                self.violations.push(("unique-dots", detail));
            }
            RingStep::Changed { key, before, after, .. } => {
                let siblings = self.check_siblings(&format_args!("{node} stores"), key, after);
                let seen = self.with_past(&siblings);
                let mut before = before.iter().filter_map(|value| self.by_value.get(value));
                if let Some(&at) =
                    before.find(|at| self.is_lost(**at, &seen) && !self.has_rival(**at))
                {
                    let (name, after) = (self.name(at), describe(after));
                    let detail =
                        format!("{node} replaces {name} by {after}, which has not seen it");
                    self.violations.push(("no-false-domination", detail));
                }
            }
            RingStep::Rehomed { .. } => {}
            RingStep::HandedOff { .. } => self.hit(Mark::HintHandedOff),
            RingStep::Collected { .. } => self.hit(Mark::TombstoneCollected),
            RingStep::Moved { .. } => {
                self.has_moved = true;
                self.hit(Mark::RangesMoved);
            }
        }
    }

    /// Accounts for each acknowledged write in a ring that has converged.
    pub fn check_final_states(&mut self, states: &RingStates) {
        let copies = states.values().flat_map(|state| state.keys.values());
        let values = copies.flat_map(|copy| &copy.values);
        let left: WriteSet = values.filter_map(|value| self.by_value.get(value).copied()).collect();
        let seen = self.with_past(&left);
        let is_promised = |at: &usize| {
            let write = &self.writes[*at];
            write.outcome == WriteOutcome::Acknowledged || write.restored.is_some()
        };
        for at in Vec::from_iter((0..self.writes.len()).filter(is_promised)) {
            let mut write = self.writes[at].clone();
            (write.began, write.quorums) = write.restored.unwrap_or((write.began, write.quorums));
            // A value without a reason to return comes first.
            let returned =
                write.past.intersection(&left).map(|it| (self.reason_to_return(*it), *it));
            let (reason, returned) = returned.min().unzip();
            let is_lost = self.is_lost(at, &seen);
            if (is_lost || returned.is_some()) && self.lost_copies(&write) >= write.quorums.w {
                self.waive("no-lost-write and no-resurrection: W or more disks are lost", at);
            } else if let Some(reason) = reason.flatten() {
                self.waive(reason, at);
            } else if let Some(old) = returned {
                let (old, new) = (self.name(old), self.name(at));
                let detail = format!("{old} is still there, but {new} should have replaced it");
                self.violations.push(("no-resurrection", detail));
            } else if is_lost && self.has_rival(at) {
                self.waive("no-lost-write: the last writer wins", at);
                self.hit(Mark::UpdateLostToLastWriter);
            } else if is_lost {
                let detail = format!("{} was acknowledged, and is lost", self.name(at));
                self.violations.push(("no-lost-write", detail));
            }
        }
    }

    /// Checks that values were written and are concurrent. Returns their writes.
    fn check_siblings(
        &mut self,
        subject: &dyn std::fmt::Display,
        key: &Bytes,
        values: &[Bytes],
    ) -> WriteSet {
        let is_real = |at: &usize| self.writes[*at].key == key && self.may_exist(*at);
        let writes = values.iter().map(|value| self.by_value.get(value).copied().filter(is_real));
        let writes: Vec<usize> = writes.flatten().collect();
        let siblings = WriteSet::from_iter(writes.iter().copied());
        let has_seen_one = |at: &&usize| !self.writes[**at].past.is_disjoint(&siblings);
        let (check, problem) = if writes.len() < values.len() {
            ("no-phantom", "a value was never written to this key, or was refused".to_string())
        } else if siblings.len() < writes.len() {
            ("no-false-conflict", "one write is there twice".to_string())
        } else if let Some(later) = siblings.iter().find(has_seen_one) {
            ("no-false-conflict", format!("{} has seen another of them", self.name(*later)))
        } else {
            return siblings;
        };
        self.violations.push((check, format!("{subject} {}, but {problem}", describe(values))));
        siblings
    }

    fn acknowledged_writes(&self) -> impl Iterator<Item = usize> {
        (0..self.writes.len()).filter(|at| self.writes[*at].outcome == WriteOutcome::Acknowledged)
    }

    fn with_past(&self, writes: &WriteSet) -> WriteSet {
        writes.iter().flat_map(|at| &self.writes[*at].past).chain(writes).copied().collect()
    }

    /// Whether a write is a put that is not in `seen`, and that no delete has seen.
    fn is_lost(&self, at: usize, seen: &WriteSet) -> bool {
        let is_deleted =
            || self.deleted_by.get(&at).into_iter().flatten().any(|it| self.may_exist(*it));
        self.writes[at].value.is_some() && !seen.contains(&at) && !is_deleted()
    }

    /// Whether last-writer-wins may prefer another write: one that this write has not seen.
    fn has_rival(&self, at: usize) -> bool {
        let ClientWrite { key, past, .. } = &self.writes[at];
        let mut others =
            (0..self.writes.len()).filter(|other| *other != at && !past.contains(other));
        is_lww(key) && others.any(|other| self.writes[other].key == key && self.may_exist(other))
    }

    fn may_exist(&self, at: usize) -> bool {
        self.writes[at].outcome != WriteOutcome::Refused
    }

    fn name(&self, at: usize) -> String {
        let key = String::from_utf8_lossy(&self.writes[at].key);
        match &self.writes[at].value {
            Some(value) => format!("`{key} = {}`", sim_model::system::ring::describe_value(value)),
            None => format!("a delete of `{key}`"),
        }
    }

    fn hit(&mut self, mark: Mark) {
        self.marks[mark as usize] += 1;
        self.new_marks.insert(mark);
    }
}
