//! Which follower serves which watch, and the changes that wait for each watch.
//!
//! An answer of a shard touches only the watches that get a change from it. The others advance
//! with their follower, because a watch's position is computed only when somebody asks for it.

use super::watch::FeedError;
use crate::bugs::bug;
use crate::shardmaster::ShardId;
use bytes::Bytes;
use kvapi::{ChangeKind, ChangePage, KeyChange};
use labrpc::{Time, Tuning, settings};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::task::Waker;

/// A watch leaves its follower when this many bytes of the shard's changes wait for it. So a slow
/// watcher neither delays the others nor takes more memory.
const QUEUED_BYTES: usize = 256 << 10;
/// While this many bytes wait for all watches, [`QUEUED_BYTES`] applies to all shards of a watch
/// together, and also within an answer.
const ALL_QUEUED_BYTES: usize = 256 << 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct WatchId(u64);

/// Of two followers of a shard, the older one has the lower id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct FollowerId {
    pub shard: ShardId,
    serial: u64,
}

#[derive(Default)]
pub(super) struct FollowerTable {
    last_serial: u64,
    watches: BTreeMap<WatchId, Watcher>,
    /// Each has at least one watch.
    followers: BTreeMap<FollowerId, Follower>,
    /// The sum over all watches.
    queued_bytes: usize,
}

#[derive(Default)]
struct Follower {
    /// Its watches have been given their changes up to this revision.
    position: u64,
    /// Whether `position` was the latest revision in the last answer.
    is_current: bool,
    contact: Contact,
    by_prefix: BTreeMap<Bytes, BTreeSet<WatchId>>,
}

#[derive(Default)]
struct Watcher {
    prefix: Bytes,
    places: BTreeMap<ShardId, Place>,
    queue: VecDeque<(ShardId, Arc<KeyChange>)>,
    /// The sum over `places`.
    queued_bytes: usize,
    /// Follows the changes in `queue`. A watch that has failed has no followers.
    failure: Option<FeedError>,
    waker: Option<Waker>,
}

/// Where a watch is in one shard.
#[derive(Default)]
struct Place {
    /// The changes up to this revision are reported or queued, even if the follower is behind it.
    received: u64,
    /// The size of the shard's changes in the queue.
    queued_bytes: usize,
    /// While changes are queued: the revision up to which all are reported.
    reported: u64,
    follower: Option<FollowerId>,
    joined_at: Time,
}

/// What is known of one shard, or of the worst of several.
#[derive(Clone, Copy, Default)]
pub(super) struct Contact {
    /// All changes that were acknowledged before this time have arrived.
    pub complete_at: Time,
    /// When the last answer arrived.
    pub heard_at: Time,
}

/// A follower's request for changes.
pub(super) struct ChangePoll {
    follower: FollowerId,
    /// The longest prefix that covers all watches of the follower.
    pub prefix: Bytes,
    pub after: u64,
    asked_at: Time,
}

/// What an answer means for the follower's next request.
pub(super) enum PollOutcome {
    Ended,
    /// The shard may have further changes already.
    Behind,
    /// Changes of unwatched keys count as well, because they displace the others from the shard.
    Changed,
    Unchanged,
}

impl FollowerTable {
    /// Adds a watch after these revisions. It gets changes once it has joined a follower of each
    /// shard.
    pub(crate) fn add(&mut self, prefix: Bytes, revisions: &[(ShardId, u64)]) -> WatchId {
        self.last_serial += 1;
        let id = WatchId(self.last_serial);
        let place = |&(shard, received)| (shard, Place { received, ..Place::default() });
        let places = revisions.iter().map(place).collect();
        self.watches.insert(id, Watcher { prefix, places, ..Watcher::default() });
        id
    }

    pub(crate) fn remove(&mut self, watch: WatchId) {
        self.leave_all(watch);
        self.queued_bytes -= self.watches.remove(&watch).map_or(0, |it| it.queued_bytes);
    }

    /// Gives a watch a follower of this shard, unless it has one or is not ready for more changes.
    /// Returns the follower if it is new, and so needs a task.
    pub(crate) fn join(
        &mut self,
        watch: WatchId,
        shard: ShardId,
        now: Time,
        tuning: &Tuning,
    ) -> Option<FollowerId> {
        let watcher = &self.watches[&watch];
        let place = &watcher.places[&shard];
        if place.follower.is_some() || place.queued_bytes > 0 || watcher.failure.is_some() {
            return None;
        }
        let position = place.received;
        if let Some(follower) = self.follower_from(shard, position, tuning) {
            self.enter(watch, follower, now);
            return None;
        }
        self.last_serial += 1;
        let follower = FollowerId { shard, serial: self.last_serial };
        self.followers.insert(follower, Follower { position, ..Follower::default() });
        self.enter(watch, follower, now);
        Some(follower)
    }

    /// The oldest follower that will pass all changes after a revision, without a long way to it.
    fn follower_from(&self, shard: ShardId, revision: u64, tuning: &Tuning) -> Option<FollowerId> {
        let all = FollowerId { shard, serial: 0 }..=FollowerId { shard, serial: u64::MAX };
        let found = self.followers.range(all).find(|(_, it)| {
            let leaves_no_gap = it.position < revision || bug!(in tuning, SharedWatchIgnoresGap);
            it.position == revision || it.is_current && leaves_no_gap
        });
        found.map(|(id, _)| *id)
    }

    fn enter(&mut self, watch: WatchId, id: FollowerId, now: Time) {
        let watcher = self.watcher(watch);
        let place = watcher.place(id.shard);
        place.follower = Some(id);
        place.joined_at = now;
        let prefix = watcher.prefix.clone();
        self.follower(id).by_prefix.entry(prefix).or_default().insert(watch);
    }

    /// Takes a watch from its follower of this shard. A follower ends with its last watch.
    fn leave(&mut self, watch: WatchId, shard: ShardId) {
        let watcher = self.watches.get_mut(&watch).expect("the watch is open");
        let place = watcher.place(shard);
        let Some(id) = place.follower.take() else { return };
        let follower = self.followers.get_mut(&id).expect("a follower outlives its watches");
        place.received = place.received.max(follower.position);
        let peers = follower.by_prefix.get_mut(&watcher.prefix).expect("the watch has entered");
        peers.remove(&watch);
        if peers.is_empty() {
            follower.by_prefix.remove(&watcher.prefix);
        }
        if follower.by_prefix.is_empty() {
            self.followers.remove(&id);
        }
    }

    fn leave_all(&mut self, watch: WatchId) {
        for shard in Vec::from_iter(self.watches[&watch].places.keys().copied()) {
            self.leave(watch, shard);
        }
    }

    /// The next request of a follower, or `None` if the follower has ended.
    pub(crate) fn next_poll(&self, id: FollowerId, now: Time) -> Option<ChangePoll> {
        let follower = self.followers.get(&id)?;
        let prefix = follower.common_prefix();
        Some(ChangePoll { follower: id, prefix, after: follower.position, asked_at: now })
    }

    /// Whether a follower has ever had all changes of its shard.
    pub(crate) fn has_caught_up(&self, id: FollowerId) -> bool {
        self.followers.get(&id).is_some_and(|it| it.contact.complete_at != Time::ZERO)
    }

    /// Hands out an answer.
    pub(crate) fn deliver(
        &mut self,
        poll: &ChangePoll,
        page: ChangePage,
        now: Time,
        tuning: &Tuning,
    ) -> PollOutcome {
        let id = poll.follower;
        let Some(follower) = self.followers.get_mut(&id) else { return PollOutcome::Ended };
        follower.contact.heard_at = now;
        // The answer lacks the changes of a watch that has joined since the request.
        if !follower.common_prefix().starts_with(&poll.prefix) {
            return PollOutcome::Behind;
        }
        let (changes, until, latest) = match page {
            ChangePage::Compacted { oldest } => {
                self.skip_compacted(id, oldest, tuning);
                return PollOutcome::Behind;
            }
            ChangePage::Changes { latest, .. } if latest < poll.after => {
                return self.fail_all(id, &FeedError::ForeignCursor);
            }
            ChangePage::Changes { changes, until, latest } => (changes, until, latest),
        };
        bug!(in tuning, WatchSkipsToLatest => let until = latest);
        let is_current = until >= latest;
        follower.position = until;
        follower.is_current = is_current;
        if is_current {
            follower.contact.complete_at = poll.asked_at;
        }
        self.distribute(id, changes, tuning);
        self.merge(id.shard, until, now, tuning);
        match is_current {
            false => PollOutcome::Behind,
            true if until > poll.after => PollOutcome::Changed,
            true => PollOutcome::Unchanged,
        }
    }

    /// Queues the changes of an answer. A watch with too many leaves the follower.
    fn distribute(&mut self, id: FollowerId, changes: Vec<KeyChange>, tuning: &Tuning) {
        let [limit, all_limit] =
            [QUEUED_BYTES, ALL_QUEUED_BYTES].map(|it| settings::PAGE_BYTES.limit(tuning, it));
        let follower = &self.followers[&id];
        let mut full = BTreeSet::new();
        // The watches that do not get the rest of the answer, and their last revisions.
        let mut cut_off = BTreeMap::new();
        for change in changes.into_iter().map(Arc::new) {
            for watch in follower.watches_of(&change.key) {
                let watcher = self.watches.get_mut(&watch).expect("the watch is open");
                if cut_off.contains_key(&watch) || !watcher.enqueue(id.shard, &change) {
                    continue;
                }
                self.queued_bytes += size_of_change(&change);
                if self.queued_bytes >= all_limit && watcher.queued_bytes >= limit {
                    cut_off.insert(watch, change.revision);
                } else if watcher.place(id.shard).queued_bytes >= limit {
                    full.insert(watch);
                }
            }
        }
        full.into_iter().for_each(|watch| self.leave(watch, id.shard));
        for (watch, last) in cut_off {
            self.leave(watch, id.shard);
            self.watcher(watch).place(id.shard).received = last;
        }
    }

    /// Hands the watches of all followers at this position to the oldest one that can serve them.
    /// The followers of a shard take turns, so each needless one slows down the others.
    fn merge(&mut self, shard: ShardId, position: u64, now: Time, tuning: &Tuning) {
        let Some(oldest) = self.follower_from(shard, position, tuning) else { return };
        let last = FollowerId { shard, serial: u64::MAX };
        let younger = self.followers.range(oldest..=last).skip(1);
        let level = younger.filter(|(_, it)| it.position == position);
        for watch in Vec::from_iter(level.flat_map(|(id, _)| self.watches_at(*id))) {
            self.leave(watch, shard);
            self.enter(watch, oldest, now);
        }
    }

    /// Ends the watches that need a change up to `oldest`. The others continue from there.
    fn skip_compacted(&mut self, id: FollowerId, oldest: u64, tuning: &Tuning) {
        for watch in self.watches_at(id) {
            if self.watches[&watch].places[&id.shard].received < oldest
                && !bug!(in tuning, LaggingWatchSkipsAhead)
            {
                self.fail(watch, FeedError::Compacted { shard: id.shard, oldest });
            }
        }
        if let Some(follower) = self.followers.get_mut(&id) {
            follower.position = oldest;
        }
    }

    /// Ends a follower and its watches.
    pub(crate) fn fail_all(&mut self, id: FollowerId, error: &FeedError) -> PollOutcome {
        self.watches_at(id).into_iter().for_each(|watch| self.fail(watch, error.clone()));
        PollOutcome::Ended
    }

    fn fail(&mut self, watch: WatchId, error: FeedError) {
        self.leave_all(watch);
        let watcher = self.watcher(watch);
        watcher.failure = Some(error);
        watcher.wake();
    }

    /// Takes the next change of a watch. If there is none, `waker` is woken when that changes.
    pub(crate) fn take(
        &mut self,
        watch: WatchId,
        waker: &Waker,
    ) -> Result<Option<(ShardId, Arc<KeyChange>)>, FeedError> {
        let watcher = self.watcher(watch);
        let Some((shard, change)) = watcher.queue.pop_front() else {
            watcher.queue.shrink_to_fit();
            watcher.waker = Some(waker.clone());
            return watcher.failure.clone().map_or(Ok(None), Err);
        };
        let size = size_of_change(&change);
        let place = watcher.place(shard);
        place.queued_bytes -= size;
        place.reported = change.revision;
        watcher.queued_bytes -= size;
        self.queued_bytes -= size;
        Ok(Some((shard, change)))
    }

    /// For each shard of a watch, the revision up to which it has taken all its changes.
    pub(crate) fn positions(&self, watch: WatchId) -> impl Iterator<Item = (ShardId, u64)> {
        self.watches[&watch].places.iter().map(|(shard, place)| match place.follower {
            _ if place.queued_bytes > 0 => (*shard, place.reported),
            Some(id) => (*shard, place.received.max(self.followers[&id].position)),
            None => (*shard, place.received),
        })
    }

    /// The worst contact with a shard of a watch. A shard that waits for the watcher is not silent.
    pub(crate) fn contact(&self, watch: WatchId, now: Time) -> Contact {
        let mut worst = Contact { complete_at: now, heard_at: now };
        for place in self.watches[&watch].places.values() {
            let contact = match place.follower {
                Some(id) => self.followers[&id].contact,
                None => Contact { complete_at: Time::ZERO, heard_at: now },
            };
            worst.complete_at = worst.complete_at.min(contact.complete_at);
            worst.heard_at = worst.heard_at.min(contact.heard_at.max(place.joined_at));
        }
        worst
    }

    fn watches_at(&self, id: FollowerId) -> Vec<WatchId> {
        let by_prefix = self.followers.get(&id).into_iter().flat_map(|it| it.by_prefix.values());
        by_prefix.flatten().copied().collect()
    }

    fn watcher(&mut self, watch: WatchId) -> &mut Watcher {
        self.watches.get_mut(&watch).expect("the watch is open")
    }

    fn follower(&mut self, id: FollowerId) -> &mut Follower {
        self.followers.get_mut(&id).expect("a follower outlives its watches")
    }
}

impl Follower {
    fn common_prefix(&self) -> Bytes {
        let first = self.by_prefix.keys().next().expect("a follower has a watch");
        let last = self.by_prefix.keys().next_back().unwrap_or(first);
        first.slice(..common_length(first, last))
    }

    /// The watches whose prefix this key has. The cost hardly grows with the number of others.
    fn watches_of(&self, key: &[u8]) -> Vec<WatchId> {
        let mut found = Vec::new();
        let mut end = Bound::Included(key);
        while let Some((prefix, watches)) =
            self.by_prefix.range::<[u8], _>((Bound::Unbounded, end)).next_back()
        {
            // Any further prefix of the key is also a prefix of what these two have in common.
            let common = &key[..common_length(prefix, key)];
            end = Bound::Included(common);
            if common.len() == prefix.len() {
                found.extend(watches);
                end = Bound::Excluded(common);
            }
        }
        found
    }
}

impl Watcher {
    fn place(&mut self, shard: ShardId) -> &mut Place {
        self.places.get_mut(&shard).expect("the shard is watched")
    }

    /// Queues a change, unless the watch has it already. Returns whether it is new.
    fn enqueue(&mut self, shard: ShardId, change: &Arc<KeyChange>) -> bool {
        let place = self.place(shard);
        if change.revision <= place.received {
            return false;
        }
        if place.queued_bytes == 0 {
            place.reported = change.revision - 1;
        }
        place.received = change.revision;
        place.queued_bytes += size_of_change(change);
        self.queued_bytes += size_of_change(change);
        self.queue.push_back((shard, change.clone()));
        self.wake();
        true
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

fn common_length(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

fn size_of_change(change: &KeyChange) -> usize {
    let value = match &change.kind {
        ChangeKind::Put(value) | ChangeKind::Append(value) | ChangeKind::Prepend(value) => {
            value.len()
        }
        ChangeKind::Touch | ChangeKind::Delete | ChangeKind::Expire => 0,
    };
    size_of::<KeyChange>() + change.key.len() + value
}

#[cfg(test)]
#[path = "follower_table_tests.rs"]
mod tests;
