//! Checks that a procedure which reports success has done what it says.

use super::attempts::ProcedureAttempt;
use super::facts::RingSnapshots;
use super::losses::LossKind;
use super::{RingOracle, describe};
use bytes::Bytes;
use history::escaped;
use labrpc::NodeId;
use sim_model::system::ring::RingQuorums;
use sim_model::{MachineChange, RingListing, RingProcedure, RingResult, RingRow, RingSnapshot};
use std::collections::BTreeMap;

impl ProcedureAttempt {
    /// Whether all servers take a node for a member, at the beginning and at the end.
    fn has_member(&self, node: NodeId, end: &RingSnapshots) -> bool {
        let mut all = self.servers.values().chain(end.values());
        all.all(|it| it.rows.get(&node).is_some_and(|row| !row.has_left))
    }
}

impl RingOracle {
    pub(super) fn check_success(&mut self, who: NodeId, result: &RingResult, end: &RingSnapshots) {
        use RingProcedure::*;
        let Some(at) = self.attempt_of(who) else { return };
        let has_no_keys = |row: &RingRow| row.has_left && row.virtual_nodes == 0;
        let flaw = match (self.attempts[at].procedure.clone(), result) {
            (Join { server, virtual_nodes: count }, _) => {
                let has_joined = |row: &RingRow| (row.virtual_nodes, row.target) == (count, count);
                self.find_unaware(at, server, end, |row| row.is_some_and(has_joined))
            }
            (Leave { server }, _) => self
                .find_unaware(at, server, end, |row| row.is_none_or(has_no_keys))
                .or_else(|| self.find_key_left_behind(at, server)),
            (Spread { virtual_nodes, .. }, &RingResult::Spread { server, range }) => {
                self.find_flaw_of_spread(at, (server, range, virtual_nodes), end)
            }
            (Remove { servers, .. }, _) => servers.iter().find_map(|server| {
                self.find_unaware(at, *server, end, |row| row.is_none_or(has_no_keys))
            }),
            (Replace { server, .. }, _) => self.find_missing_key(at, server, end),
            (Scan { prefix, after, limit, r }, RingResult::Listed { keys, has_more }) => {
                let is_asked = |key: &Bytes| {
                    key.starts_with(prefix.as_bytes())
                        && after.as_ref().is_none_or(|after| &key[..] > after.as_bytes())
                        && !(*has_more && keys.last().is_none_or(|(last, _)| key > last))
                };
                self.check_listing(at, keys, r.unwrap_or(self.attempts[at].quorums.r), is_asked);
                let (count, limit) = (keys.len() as u32, limit.unwrap_or(u32::MAX));
                (count > limit || *has_more && count < limit).then(|| format!("lists {count} keys"))
            }
            (Backup { r }, RingResult::Saved { keys, .. }) => {
                let enough = self.n - self.attempts[at].quorums.w + 1;
                self.check_listing(at, keys, r.unwrap_or(enough), |_| true);
                None
            }
            (Restore { force }, _) => self.check_restore(at, force),
            (Spread { .. } | Scan { .. } | Backup { .. }, _) => Some("has no result".into()),
        };
        let flaw = flaw.or_else(|| match self.attempts[at].procedure {
            Join { .. } | Leave { .. } | Spread { .. } | Remove { .. } | Replace { .. } => {
                self.find_unasked(at, end).or_else(|| self.find_uncopied_key(at, end))
            }
            Scan { .. } | Backup { .. } | Restore { .. } => None,
        });
        if let Some(flaw) = flaw {
            self.blame("procedure-outcome", at, &format!("succeeds, but {flaw}"));
        }
        self.attempts[at].end = Some((Ok(()), self.now));
    }

    // --- members

    /// Whether another command may have changed the row of a server since this one has looked.
    fn is_contested(&self, at: usize, server: NodeId) -> bool {
        use RingProcedure::{Join, Leave, Remove, Spread};
        let own = &self.attempts[at];
        let contests = |it: &&ProcedureAttempt| {
            let is_over = matches!(it.end, Some((Ok(()), end)) if end < own.began);
            let is_rival = match it.procedure {
                Spread { to, .. } => to.is_none_or(|to| to == server),
                Join { .. } | Leave { .. } | Remove { .. } => {
                    it.procedure != own.procedure && it.procedure.servers().contains(&server)
                }
                _ => false,
            };
            is_rival && !is_over && !std::ptr::eq(*it, own)
        };
        self.attempts.iter().any(|it| contests(&it))
    }

    /// Whether a server has run without a crash since this event.
    pub(super) fn is_steady(&self, node: NodeId, since: u64) -> bool {
        self.disks.get(&node).is_none_or(|disk| disk.crashed_at < since)
    }

    /// A member that has never replied, although only it can say that its part is done.
    fn find_unasked(&self, at: usize, end: &RingSnapshots) -> Option<String> {
        let attempt = &self.attempts[at];
        let mut nodes = attempt.servers.values().next()?.rows.keys();
        let node =
            nodes.find(|it| !attempt.reached.contains(it) && attempt.has_member(**it, end))?;
        Some(format!("the member {node} has never replied"))
    }

    /// A member whose table does not show the end of a move.
    fn find_unaware(
        &self,
        at: usize,
        server: NodeId,
        end: &RingSnapshots,
        has_ended: impl Fn(Option<&RingRow>) -> bool,
    ) -> Option<String> {
        let attempt = &self.attempts[at];
        let (node, _) = end.iter().find(|(node, state)| {
            **node != server
                && attempt.has_member(**node, end)
                && self.is_steady(**node, attempt.began)
                && !has_ended(state.rows.get(&server))
        })?;
        (!self.is_contested(at, server))
            .then(|| format!("the member {node} does not know that the move of {server} has ended"))
    }

    /// A value that a new home lacks, although an old home has had it since before the move.
    fn find_uncopied_key(&self, at: usize, end: &RingSnapshots) -> Option<String> {
        let ProcedureAttempt { began, ref servers, .. } = self.attempts[at];
        let is_sound = |node: &NodeId| {
            self.is_steady(*node, began) && self.losses.all.iter().all(|it| it.node != *node)
        };
        let is_at_rest =
            |it: &RingSnapshot| it.rows.values().all(|it| it.virtual_nodes == it.target);
        let mut others = self.losses.all.iter().filter(|loss| loss.kind != LossKind::Removed);
        others.all(|loss| loss.since < began).then_some(())?;
        for (old, before) in servers.iter().filter(|(old, it)| is_sound(old) && is_at_rest(it)) {
            let Some(after) = end.get(old).filter(|it| is_at_rest(it)) else { continue };
            for (key, copy) in before.state.keys.iter().filter(|it| it.1.homes.contains(old)) {
                let homes = after.state.keys.get(key).into_iter().flat_map(|it| &it.homes);
                let mut added = homes.filter(|home| !copy.homes.contains(home) && is_sound(home));
                if let Some(home) = added.find(|home| self.lacks_any(**home, &copy.values)) {
                    let (values, key) = (describe(&copy.values), escaped(key));
                    return Some(format!("{home} lacks `{key}`, for which {old} had {values}"));
                }
            }
        }
        None
    }

    /// Whether a server has not seen one of these values, which must stay.
    fn lacks_any(&self, server: NodeId, values: &[Bytes]) -> bool {
        let mut writes = values.iter().filter_map(|value| self.by_value.get(value));
        writes.any(|write| self.must_stay(*write) && !self.has_copy(server, *write))
    }

    fn find_key_left_behind(&self, at: usize, server: NodeId) -> Option<String> {
        let key = self.disks.get(&server)?.held.keys().next()?;
        let has_lost_data = self.losses.all.iter().any(|loss| loss.node == server);
        (!self.is_contested(at, server) && !has_lost_data)
            .then(|| format!("{server} still has `{}`", escaped(key)))
    }

    fn find_flaw_of_spread(
        &self,
        at: usize,
        (server, range, added): (NodeId, u32, u32),
        end: &RingSnapshots,
    ) -> Option<String> {
        // After a loss, the procedure may have added to an outdated number.
        self.losses.all.is_empty().then_some(())?;
        let before = self.attempts[at].servers.get(&server)?.rows.get(&server)?.target;
        let has_grown = |row: &RingRow| {
            (row.virtual_nodes, row.target) == (before + added, before + added)
                && row.ranges.contains(&range)
        };
        self.find_unaware(at, server, end, |row| row.is_some_and(has_grown))
    }

    /// A value that a replaced server lacks, although another home has had it all the time.
    fn find_missing_key(&self, at: usize, server: NodeId, end: &RingSnapshots) -> Option<String> {
        let attempt = &self.attempts[at];
        let is_wipe = |it: &&(_, _, u64)| (it.0, it.1) == (MachineChange::Wipe, server);
        let Some((.., wiped_at)) = attempt.changes.iter().find(is_wipe) else {
            return Some(format!("{server} has its old disk"));
        };
        let rows = &end.get(&server).filter(|_| self.is_steady(server, *wiped_at))?.rows;
        let peers = attempt
            .servers
            .iter()
            .filter(|(peer, before)| before.rows == *rows && self.is_steady(**peer, attempt.began));
        for (peer, before) in peers {
            for (key, copy) in &before.state.keys {
                let is_shared = copy.homes.contains(peer) && copy.homes.contains(&server);
                if is_shared && self.lacks_any(server, &copy.values) {
                    let (values, key) = (describe(&copy.values), escaped(key));
                    return Some(format!("{server} lacks `{key}`, for which {peer} had {values}"));
                }
            }
        }
        None
    }

    // --- contents

    /// Why a scan or a backup that reads `r` homes may miss a write.
    fn reason_to_omit(&self, at: usize, write: usize, r: u32) -> Option<&'static str> {
        let (attempt, write) = (&self.attempts[at], &self.writes[write]);
        let is_complete = attempt.procedure == RingProcedure::Backup { r: None };
        if !(is_complete && write.quorums.sloppy && attempt.protects(write.quorums)) {
            let reason = self.reason_to_miss(write, RingQuorums { r, w: 1, sloppy: false })?;
            return Some(reason.of_listing);
        }
        if self.hiding_losses(write) != (0, 0) {
            Some("backup-complete: a disk is lost")
        } else if self.collected_at.get(&write.key) >= Some(&attempt.began)
            && self.handed_off_at.get(&write.key) >= Some(&attempt.began)
        {
            Some("backup-complete: a tombstone is handed off and collected during the backup")
        } else {
            None
        }
    }

    fn check_listing(
        &mut self,
        at: usize,
        keys: &RingListing,
        r: u32,
        is_asked: impl Fn(&Bytes) -> bool,
    ) {
        if !keys.is_sorted_by(|one, next| one.0 < next.0) || !keys.iter().all(|it| is_asked(&it.0))
        {
            return self.blame("backup-complete", at, "lists keys out of order, or of its range");
        }
        let subject = format!("`{}` lists", self.attempts[at].procedure);
        let mut found = BTreeMap::new();
        for (key, values) in keys {
            found.insert(key, (self.check_siblings(&subject, key, values), &values[..]));
        }
        for write in self.attempts[at].acknowledged.clone() {
            let key = self.writes[write].key.clone();
            let (siblings, values) = found.get(&key).cloned().unwrap_or_default();
            if !is_asked(&key) || !self.is_missed(write, &siblings) {
                continue;
            }
            let reason = self.reason_to_omit(at, write, r).or_else(|| {
                self.is_back_from_backup(write, &siblings)
                    .then_some("backup-complete: a restored backup has the value")
            });
            if let Some(reason) = reason {
                self.waive(reason, write);
            } else {
                let (values, name) = (describe(values), self.name(write));
                let what = format!("has {values}, but {name} was acknowledged before it began");
                self.blame("backup-complete", at, &what);
            }
        }
    }

    fn check_restore(&mut self, at: usize, force: bool) -> Option<String> {
        let ProcedureAttempt { quorums, began, .. } = self.attempts[at];
        let is_undisturbed = self.losses.all.iter().all(|loss| loss.since < began);
        for write in self.attempts[at].saved.clone() {
            let copies = self.disks.keys().filter(|node| self.has_copy(**node, write)).count();
            if is_undisturbed && self.must_stay(write) && copies < quorums.w as usize {
                let what = format!("succeeds, but {} is on {copies} servers", self.name(write));
                self.blame("backup-complete", at, &what);
            }
            self.writes[write].restored = Some((began, quorums));
        }
        let is_visible = |write: &&usize| {
            self.must_stay(**write) && self.reason_to_omit(at, **write, quorums.r).is_none()
        };
        let write = self.attempts[at].acknowledged.iter().filter(|_| !force).find(is_visible)?;
        Some(format!("the ring already had {}", self.name(*write)))
    }
}
