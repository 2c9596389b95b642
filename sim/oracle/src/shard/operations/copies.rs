//! How new each shard in a backup must be, judging by the servers' disks and the groups' commits.

use labrpc::{Event, Index, NodeId, ShardChange, Time};
use sim_model::plan::Plan;
use std::collections::BTreeMap;

/// For each shard, the time before which a copy must have all acknowledged writes.
#[derive(Default)]
pub(super) struct Freshness(BTreeMap<u32, Time>);

impl Freshness {
    /// A shard without a requirement may have any value that its keys have had, or none.
    pub(super) fn of(&self, shard: u32) -> Time {
        self.0.get(&shard).copied().unwrap_or(Time::ZERO)
    }

    pub(super) fn require(&mut self, shards: impl Iterator<Item = u32>, time: Time) {
        for shard in shards {
            self.0.insert(shard, self.of(shard).max(time));
        }
    }
}

/// When a shard last reached a group.
struct Arrival {
    group: u32,
    at: Time,
}

#[derive(Default)]
pub(super) struct Copies {
    /// For each group, the values that its commit index has had, and since when.
    commits: BTreeMap<u32, Vec<(Index, Time)>>,
    arrivals: BTreeMap<u32, Arrival>,
    /// By the number of the backup.
    files: BTreeMap<usize, Freshness>,
}

impl Copies {
    pub(super) fn committed(&mut self, now: Time, group: u32, index: Index) {
        let commits = self.commits.entry(group).or_default();
        if commits.last().is_none_or(|(last, _)| *last < index) {
            commits.push((index, now));
        }
    }

    pub(super) fn event(&mut self, now: Time, event: &Event) {
        if let Event::Shard { group, shard, change, .. } = event
            && matches!(change, ShardChange::Created | ShardChange::Installed { .. })
        {
            self.arrivals.insert(*shard, Arrival { group: *group as u32, at: now });
        }
    }

    /// When the group committed the first entry that a disk does not hold, if there is one.
    pub(super) fn behind_since(&self, group: u32, holds: impl Fn(Index) -> bool) -> Option<Time> {
        self.commits.get(&group)?.iter().find(|(index, _)| !holds(*index)).map(|(_, at)| *at)
    }

    /// For each shard that has not moved since a recovery `began`: the shard, when it reached its
    /// group, and until when the best of the group's `survivors` is complete, if it has any.
    pub(super) fn reachable<'a>(
        &'a self,
        plan: &'a Plan,
        began: Time,
        survivors: &'a BTreeMap<NodeId, Time>,
    ) -> impl Iterator<Item = (u32, Time, Option<Time>)> + 'a {
        self.arrivals.iter().filter(move |(_, it)| it.at < began).map(|(shard, arrival)| {
            let own = survivors.iter().filter(|(it, _)| plan.group_of(**it) == Some(arrival.group));
            (*shard, arrival.at, own.map(|(_, until)| *until).max())
        })
    }

    pub(super) fn saved(&mut self, file: usize, freshness: Freshness) {
        self.files.insert(file, freshness);
    }

    /// A restore from several files must be as new as the newest of them, shard by shard.
    pub(super) fn newest_of(&self, files: &[usize]) -> Freshness {
        let mut newest = Freshness::default();
        for (shard, time) in files.iter().filter_map(|it| self.files.get(it)).flat_map(|it| &it.0) {
            newest.require([*shard].into_iter(), *time);
        }
        newest
    }
}
