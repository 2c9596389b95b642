//! Checks each server alone, because its replicas hide its mistakes: after a restart, it must have
//! all that its messages have acknowledged.
//!
//! The messages name an object by its version vector. This file only compares such numbers.

use super::losses::LossKind;
use super::{RingOracle, describe};
use bytes::Bytes;
use history::escaped;
use labrpc::NodeId;
use sim_model::system::ring::RingStep;
use sim_model::{CopyRequest, RingClaim, RingRows, RingSnapshot, RingVector};
use std::collections::{BTreeMap, BTreeSet};

/// What the oracle knows about the data of one server.
#[derive(Default)]
pub(super) struct NodeDisk {
    /// The values that it has, or had at its crash.
    pub held: BTreeMap<Bytes, Vec<Bytes>>,
    /// The event of its latest crash.
    pub crashed_at: u64,
    /// Each key with each list of values that it has ever had.
    states: BTreeSet<(Bytes, Vec<Bytes>)>,
    /// The requests that have reached this boot. A repeated request counts with what all its copies
    /// have in common, because any of them may be the acknowledged one.
    requests: BTreeMap<(Option<NodeId>, CopyRequest), BTreeMap<Bytes, RingVector>>,
    acknowledged: BTreeMap<Bytes, RingVector>,
    /// The version of each row that it has sent.
    sent_rows: BTreeMap<NodeId, u64>,
}

fn request_of(sender: NodeId, request: CopyRequest) -> (Option<NodeId>, CopyRequest) {
    (matches!(request, CopyRequest::Number(_)).then_some(sender), request)
}

fn includes(have: Option<&RingVector>, needed: &RingVector) -> bool {
    let count = |author| have.and_then(|it| it.get(author)).copied().unwrap_or(0);
    needed.iter().all(|(author, writes)| count(author) >= *writes)
}

impl NodeDisk {
    pub(super) fn crashed(&mut self, now: u64) {
        self.crashed_at = now;
        self.requests.clear();
    }

    /// The server is no longer bound by what it has acknowledged.
    pub(super) fn release(&mut self) {
        (self.requests, self.acknowledged, self.sent_rows) = Default::default();
    }

    fn forget(&mut self, key: &Bytes) {
        self.held.remove(key);
        self.acknowledged.remove(key);
        // A request that is acknowledged later may have been served before.
        self.requests.values_mut().filter_map(|it| it.get_mut(key)).for_each(RingVector::clear);
    }

    fn acknowledge(&mut self, request: (Option<NodeId>, CopyRequest)) {
        for (key, vector) in self.requests.get(&request).into_iter().flatten() {
            let known = self.acknowledged.entry(key.clone()).or_default();
            for (author, writes) in vector {
                known.entry(*author).and_modify(|it| *it = *writes.max(it)).or_insert(*writes);
            }
        }
    }

    /// The first difference between a recovered state and the acknowledgements.
    fn find_flaw(&self, found: &RingSnapshot) -> Option<String> {
        let lacks = |(key, it): &(&Bytes, &RingVector)| !includes(found.vectors.get(*key), it);
        if let Some((key, _)) = self.acknowledged.iter().find(lacks) {
            let now = found.state.keys.get(key).map_or("nothing".into(), |it| describe(&it.values));
            let key = escaped(key);
            return Some(format!("{now} for `{key}`, but has acknowledged a later version"));
        }
        for (key, copy) in &found.state.keys {
            if !self.states.contains(&(key.clone(), copy.values.clone())) {
                let (values, key) = (describe(&copy.values), escaped(key));
                return Some(format!("{values} for `{key}`, which it has never stored"));
            }
        }
        let version = |member| found.rows.get(member).map_or(0, |row| row.version);
        let (member, _) = self.sent_rows.iter().find(|(member, sent)| version(*member) < **sent)?;
        Some(format!("an earlier state of the member {member} than it has told others"))
    }
}

impl RingOracle {
    pub(super) fn follow_step(&mut self, node: NodeId, step: &RingStep) {
        let disk = self.disks.entry(node).or_default();
        match step {
            RingStep::Changed { key, after, .. } => {
                disk.held.insert(key.clone(), after.clone());
                disk.states.insert((key.clone(), after.clone()));
                self.losses.acts(node, Some(key), self.now);
            }
            RingStep::HandedOff { key } => {
                disk.forget(key);
                self.handed_off_at.insert(key.clone(), self.now);
            }
            RingStep::Collected { key } => {
                disk.forget(key);
                self.collected_at.insert(key.clone(), self.now);
            }
            RingStep::Minted { .. } | RingStep::Rehomed { .. } | RingStep::Moved { .. } => {}
        }
    }

    pub(super) fn sent(&mut self, from: NodeId, to: NodeId, claim: RingClaim) {
        let disk = self.disks.entry(from).or_default();
        match claim {
            RingClaim::Acknowledged(request) => disk.acknowledge(request_of(to, request)),
            RingClaim::Members(rows) => {
                for (member, row) in &rows {
                    let sent = disk.sent_rows.entry(*member).or_default();
                    *sent = row.version.max(*sent);
                }
                self.learn_rows(rows);
            }
            RingClaim::Copy(..) => {}
        }
    }

    pub(super) fn delivered(&mut self, from: NodeId, to: NodeId, claim: RingClaim) {
        match claim {
            RingClaim::Copy(request, key, vector) => {
                let requests = &mut self.disks.entry(to).or_default().requests;
                let copies = requests.entry(request_of(from, request)).or_default();
                for (author, writes) in copies.entry(key).or_insert_with(|| vector.clone()) {
                    *writes = vector.get(author).copied().unwrap_or(0).min(*writes);
                }
            }
            RingClaim::Members(rows) => self.losses.informs(to, &rows),
            RingClaim::Acknowledged(_) => {}
        }
    }

    fn learn_rows(&mut self, mut rows: RingRows) {
        let known = &self.losses.versions;
        rows.retain(|member, row| row.version > known.get(member).copied().unwrap_or(0));
        self.losses.versions.extend(rows.iter().map(|(member, row)| (*member, row.version)));
        for (member, row) in rows.iter().filter(|(_, row)| row.is_removed) {
            match row.virtual_nodes {
                0 => self.losses.unfinished_removals.remove(member),
                _ => self.losses.unfinished_removals.insert(*member),
            };
        }
        rows.retain(|member, row| row.is_removed && !self.losses.is_removed(*member));
        let removed = Vec::from_iter(rows.into_keys());
        self.check_removal(&removed);
        removed.into_iter().for_each(|member| self.lose(member, LossKind::Removed));
    }

    pub(super) fn recovered(&mut self, node: NodeId, found: &RingSnapshot) {
        let disk = self.disks.entry(node).or_default();
        if !self.losses.is_damaged(node)
            && let Some(flaw) = disk.find_flaw(found)
        {
            self.violations.push(("acked-copy-retained", format!("{node} restarts with {flaw}")));
        }
        let keys = found.state.keys.iter();
        disk.held = keys.map(|(key, copy)| (key.clone(), copy.values.clone())).collect();
        self.losses.recovered(node, found);
    }
}
