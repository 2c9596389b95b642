//! Coverage marks of services: rare situations that involve operations, or shards that move between
//! groups.

use super::{MARKS, Mark, MarkSet};
use crate::ghost::GroupIndex;
use history::{Call, Reply};
use kvapi::TxnReply;
use labrpc::{Event, Role, ShardChange};
use sim_model::system::kv::ClerkReply;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// A frozen shard that no group has installed yet.
#[derive(Clone, Copy, Debug)]
struct Moving {
    from: u64,
    /// `None`: the shard has no next owner yet.
    to: Option<u64>,
}

/// Counts the marks of services, over all groups.
#[derive(Debug)]
pub struct ServiceMarks {
    counts: [u32; MARKS.len()],
    /// The marks that were reached since a recording last took them.
    pub new: MarkSet,
    /// Frozen copies that groups still keep, by shard, group and configuration.
    copies: BTreeSet<(u32, u64, u64)>,
    /// The frozen copies that a group has installed, with the number of this group.
    installed: BTreeMap<(u32, u64, u64), u64>,
    moving: BTreeMap<u32, Moving>,
    /// The latest configuration that any group has adopted.
    latest: u64,
    /// Evicted client sessions, by shard, and whether the shard has moved since the eviction.
    evicted: BTreeMap<(Option<u32>, u64), bool>,
    /// The groups that each client's last scan has read, in the order of the shards.
    scanned: BTreeMap<u32, Vec<u32>>,
}

impl Default for ServiceMarks {
    fn default() -> ServiceMarks {
        let (new, copies, installed, moving, evicted, scanned) = Default::default();
        let counts = [0; MARKS.len()];
        ServiceMarks { counts, new, copies, installed, moving, latest: 0, evicted, scanned }
    }
}

impl ServiceMarks {
    /// Returns how many times each mark was reached, in the order of [`MARKS`].
    pub fn counts(&self) -> &[u32] {
        &self.counts
    }

    /// Counts a mark.
    pub fn hit(&mut self, mark: Mark) {
        self.counts[mark as usize] += 1;
        self.new.insert(mark);
    }

    /// Records that the log contains an operation that was executed before.
    pub fn operation_duplicated(&mut self) {
        self.hit(Mark::OperationDuplicated);
    }

    /// Records that a client gives up on an operation that may still be executed.
    pub fn outcome_unknown(&mut self) {
        self.hit(Mark::OutcomeUnknown);
    }

    /// Records that a leader removes a voter with a damaged disk.
    pub fn damaged_voter_removed(&mut self) {
        self.hit(Mark::DamagedVoterRemoved);
    }

    /// Records that a starting server has given up its log.
    pub fn log_lost(&mut self) {
        self.hit(Mark::LogLost);
    }

    /// Records that a starting server has replaced damaged files.
    pub fn repaired(&mut self) {
        self.hit(Mark::Repaired);
    }

    /// Counts the marks that the reply to an operation reaches.
    pub fn operation_completed(&mut self, client: u32, call: &Call, answer: &ClerkReply) {
        if matches!(answer.reply, Reply::Txn(TxnReply::Aborted)) {
            self.hit(Mark::TransactionAborted);
        }
        let (Call::Scan { after, .. }, Reply::Entries { more, .. }) = (call, &answer.reply) else {
            return;
        };
        if *more {
            self.hit(Mark::ScanTruncated);
        }
        let groups: Vec<u32> = answer.positions.iter().map(|place| place.group).collect();
        let before = self.scanned.insert(client, groups.clone());
        if after.is_some() && before.is_some_and(|before| before != groups) {
            self.hit(Mark::ScanAcrossMove);
        }
    }

    /// Records a reply that may be out of date. `is_replaced`: the key has been written since.
    pub fn stale_read_completed(&mut self, is_replaced: bool) {
        if is_replaced {
            self.hit(Mark::ReplacedValueRead);
        }
    }

    /// Records that a group refuses a scan because it does not serve one of the shards.
    pub fn scan_refused(&mut self) {
        self.hit(Mark::ScanRefused);
    }

    /// Counts the marks of client sessions. Every server of a group reports the same evictions, and
    /// reports them again after a restart, so only the first report of an eviction counts.
    #[inline(always)]
    pub fn session_reported(&mut self, event: &Event) {
        match event {
            Event::SessionEvicted { session, shard } => {
                if let Entry::Vacant(first) = self.evicted.entry((*shard, *session)) {
                    first.insert(false);
                    self.hit(Mark::SessionEvicted);
                }
            }
            Event::SessionExpired { session, shard } => {
                // A service also refuses a session that it has never had if it has already evicted
                // one with a higher id.
                let has_moved = self.evicted.get(&(*shard, *session)).copied();
                if has_moved.is_some() {
                    self.hit(Mark::EvictedClientReturned);
                }
                if has_moved == Some(true) {
                    self.hit(Mark::EvictionMoved);
                }
            }
            _ => {}
        }
    }

    /// Counts the marks that a configuration event or a shard event reaches. Call this only for the
    /// first report of an event. The other servers of the group report the event again when they
    /// apply the same log.
    pub fn shard_event_reported(&mut self, event: &Event) {
        match event {
            Event::ConfigAdopted { config, .. } => {
                if *config + 2 <= self.latest {
                    self.hit(Mark::GroupLagged);
                }
                self.latest = self.latest.max(*config);
            }
            Event::Shard { group, shard, config, change } => {
                self.changes(*group, *shard, *config, change)
            }
            _ => {}
        }
    }

    fn changes(&mut self, group: u64, shard: u32, config: u64, change: &ShardChange) {
        let copies: Vec<u64> =
            self.copies.range((shard, 0, 0)..(shard + 1, 0, 0)).map(|(_, at, _)| *at).collect();
        match change {
            ShardChange::Frozen { to, .. } => {
                if to.is_none() {
                    self.hit(Mark::ShardUnassigned);
                }
                if copies.iter().any(|at| *at != group) {
                    self.hit(Mark::ShardMovedAgain);
                }
                self.copies.insert((shard, group, config));
                self.moving.insert(shard, Moving { from: group, to: *to });
            }
            ShardChange::Installed { from, frozen, .. } => {
                if *from != group && copies.contains(&group) {
                    self.hit(Mark::ShardReturned);
                }
                self.installed.insert((shard, *from, *frozen), group);
                self.moving.remove(&shard);
                if *from != group {
                    let of_shard = (Some(shard), 0)..=(Some(shard), u64::MAX);
                    self.evicted.range_mut(of_shard).for_each(|(_, has_moved)| *has_moved = true);
                }
            }
            ShardChange::Deleted => {
                self.copies.remove(&(shard, group, config));
                self.installed.remove(&(shard, group, config));
            }
            ShardChange::Created | ShardChange::Unreadable { .. } => {}
        }
    }

    /// Counts elections and sent snapshots in a group that is sending or receiving a shard. Counts
    /// restarts in a group that has sent or received a shard whose old copy is not deleted yet.
    #[inline(always)]
    pub fn event_emitted(&mut self, group: GroupIndex, event: &Event) {
        if self.moving.is_empty() && self.installed.is_empty() {
            return;
        }
        let group = group.to_word() + 1;
        let mark = match event {
            Event::Role { role: Role::Leader, .. } => Mark::LeaderWhileMoving,
            Event::SnapshotSent { .. } => Mark::SnapshotWhileMoving,
            Event::Recovered { .. } => {
                let mut parties = self.installed.iter().map(|((_, from, _), to)| (*from, *to));
                if parties.any(|(from, to)| from == group || to == group) {
                    self.hit(Mark::RestartBeforeDeletion);
                }
                return;
            }
            _ => return,
        };
        if self.moving.values().any(|Moving { from, to }| *from == group || *to == Some(group)) {
            self.hit(mark);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use labrpc::{Index, Term};
    use sim_model::system::kv::LogPosition;

    fn shard(group: u64, config: u64, change: ShardChange) -> Event {
        Event::Shard { group, shard: 3, config, change }
    }

    fn reached(events: &[Event]) -> Vec<&'static str> {
        let mut marks = ServiceMarks::default();
        for event in events {
            marks.shard_event_reported(event);
            marks.session_reported(event);
        }
        labels(&marks)
    }

    fn labels(marks: &ServiceMarks) -> Vec<&'static str> {
        MARKS
            .iter()
            .zip(marks.counts())
            .filter(|(_, count)| **count > 0)
            .map(|(label, _)| *label)
            .collect()
    }

    fn frozen(to: u64) -> ShardChange {
        ShardChange::Frozen { to: Some(to), hash: 0 }
    }

    fn installed(from: u64) -> ShardChange {
        ShardChange::Installed { from, frozen: 0, hash: 0 }
    }

    #[test]
    fn an_ordinary_move_reaches_no_mark() {
        let events =
            [shard(2, 1, frozen(3)), shard(3, 2, installed(2)), shard(2, 1, ShardChange::Deleted)];
        assert_eq!(reached(&events), [""; 0]);
        let again = [shard(3, 3, frozen(2)), shard(2, 4, installed(3))];
        assert_eq!(reached(&[&events[..], &again].concat()), [""; 0]);
    }

    #[test]
    fn old_copies_of_a_moving_shard_reach_marks() {
        let on = [shard(2, 1, frozen(3)), shard(3, 2, installed(2)), shard(3, 3, frozen(4))];
        assert_eq!(
            reached(&on),
            ["a shard moved on while another group still kept an old copy of it"]
        );
        let back = [&on[..2], &[shard(3, 3, frozen(2)), shard(2, 4, installed(3))]].concat();
        assert!(
            reached(&back)
                .contains(&"a shard returned to a group that still kept an old copy of it")
        );
        let nobody = [shard(2, 1, ShardChange::Frozen { to: None, hash: 0 })];
        assert_eq!(reached(&nobody), ["a group froze a shard that had no next owner yet"]);
    }

    #[test]
    fn a_returning_client_reaches_marks_only_after_an_eviction() {
        let (evicted, expired) = (
            |shard| Event::SessionEvicted { session: 5, shard },
            |shard| Event::SessionExpired { session: 5, shard },
        );
        let [evictions, returns, moves] =
            [Mark::SessionEvicted, Mark::EvictedClientReturned, Mark::EvictionMoved]
                .map(|mark| MARKS[mark as usize]);
        assert_eq!(reached(&[expired(None)]), [""; 0], "the session was new to the service");
        assert_eq!(reached(&[evicted(None), expired(None)]), [evictions, returns]);
        let moved =
            [evicted(Some(3)), shard(2, 1, frozen(3)), shard(3, 2, installed(2)), expired(Some(3))];
        assert_eq!(reached(&moved), [evictions, returns, moves]);
        assert_eq!(reached(&[&moved[..3], &[expired(Some(4))]].concat()), [evictions]);
    }

    #[test]
    fn the_pages_of_a_scan_reach_marks() {
        let page = |marks: &mut ServiceMarks, after: Option<&'static str>, more, groups: &[u32]| {
            let call = Call::Scan { prefix: "k".into(), limit: 1, after: after.map(Into::into) };
            let place = |group: &u32| LogPosition { group: *group, index: Index(1) };
            let reply = Reply::Entries { items: Vec::new(), more, index: 0 };
            let positions = groups.iter().map(place).collect();
            marks.operation_completed(1, &call, &ClerkReply { reply, positions });
        };
        let mut marks = ServiceMarks::default();
        page(&mut marks, None, false, &[2, 2]);
        page(&mut marks, None, false, &[2, 3]);
        assert_eq!(labels(&marks), [""; 0], "each scan begins at the first key");
        page(&mut marks, None, true, &[2, 3]);
        assert_eq!(labels(&marks), [MARKS[Mark::ScanTruncated as usize]]);
        page(&mut marks, Some("k1"), false, &[3, 3]);
        assert_eq!(marks.counts()[Mark::ScanAcrossMove as usize], 1);
    }

    #[test]
    fn a_group_lags_when_a_configuration_two_versions_newer_is_in_use() {
        let adopts = |group, config| Event::ConfigAdopted { group, config, owners: Vec::new() };
        assert_eq!(reached(&[adopts(2, 2), adopts(3, 1)]), [""; 0]);
        assert_eq!(
            reached(&[adopts(2, 3), adopts(3, 1)]),
            ["a group adopted a configuration at least two versions older than the latest in use"]
        );
    }

    #[test]
    fn elections_count_only_in_groups_that_a_shard_moves_between() {
        let leads = Event::Role { role: Role::Leader, term: Term(1) };
        let mut marks = ServiceMarks::default();
        let count = |marks: &ServiceMarks| marks.counts()[Mark::LeaderWhileMoving as usize];
        let group = |number: u64| GroupIndex::from_word(number - 1);
        marks.event_emitted(group(2), &leads);
        marks.shard_event_reported(&shard(2, 1, frozen(3)));
        marks.event_emitted(group(4), &leads);
        assert_eq!(count(&marks), 0);
        [2, 3].into_iter().for_each(|number| marks.event_emitted(group(number), &leads));
        assert_eq!(count(&marks), 2);
        marks.shard_event_reported(&shard(3, 2, installed(2)));
        marks.event_emitted(group(2), &leads);
        assert_eq!(count(&marks), 2);
    }

    #[test]
    fn restarts_count_between_the_installation_and_the_deletion() {
        let nothing = (Index(0), Term(0));
        let starts =
            Event::Recovered { term: Term(1), vote: None, snapshot: nothing, last: nothing };
        let mut marks = ServiceMarks::default();
        let mut restart = |change: Event| {
            marks.shard_event_reported(&change);
            for group in 2..=4 {
                marks.event_emitted(GroupIndex::from_word(group - 1), &starts);
            }
            marks.counts()[Mark::RestartBeforeDeletion as usize]
        };
        assert_eq!(restart(shard(2, 1, frozen(3))), 0);
        let installed = ShardChange::Installed { from: 2, frozen: 1, hash: 0 };
        assert_eq!(restart(shard(3, 1, installed)), 2, "in group 2 and in group 3");
        assert_eq!(restart(shard(2, 1, ShardChange::Deleted)), 2);
    }
}
