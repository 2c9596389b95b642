//! Decides from the statuses of the nodes whether shards have arrived, and whether a group is still
//! needed. This module sends no request.
//!
//! A server reports only what its group has committed. So one status proves that a step is done,
//! even if it comes from a follower. A missing status proves nothing.

use super::role::NodeRole;
use super::status::{ServerReport, ServerState, ServiceStatus};
use crate::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId};
use std::collections::BTreeMap;

/// The state of a group that is not in the latest configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DrainState {
    /// The group may have the only copy of a shard.
    Draining,
    /// The nodes of the group are safe to switch off.
    Drained,
}

/// The groups that are known not to be in the latest configuration.
pub type DrainStates = BTreeMap<NodeRole, DrainState>;

struct Holding<'a> {
    config: ConfigNum,
    owned: &'a [ShardId],
    incoming: usize,
    outgoing: usize,
}

/// What each group holds, according to the server that has applied the most.
pub struct Holdings<'a>(BTreeMap<GroupId, Holding<'a>>);

impl<'a> Holdings<'a> {
    pub fn of(nodes: &'a [ServerReport]) -> Holdings<'a> {
        let mut statuses =
            Vec::from_iter(nodes.iter().filter_map(|it| Some((it.role, it.state.as_ref()?))));
        statuses.sort_by_key(|(_, status)| status.log.applied);
        let holding = |(role, status): (_, &'a ServerState)| match (role, status.service.as_ref()?)
        {
            (
                NodeRole::Group(group),
                &ServiceStatus::Group { config, ref owned, incoming, outgoing, .. },
            ) => Some((group, Holding { config, owned, incoming, outgoing })),
            _ => None,
        };
        Holdings(statuses.into_iter().filter_map(holding).collect())
    }

    /// The shards that have not reached their owner in this configuration. A group adopts the next
    /// configuration only after all its shards have arrived.
    pub fn missing(&self, config: &ShardConfig) -> Vec<ShardId> {
        let has_arrived = |shard: &ShardId| {
            config.owner(*shard).and_then(|owner| self.0.get(&owner)).is_some_and(|it| {
                it.config > config.num || it.config == config.num && it.owned.contains(shard)
            })
        };
        (0..config.shards.len() as u32).map(ShardId).filter(|it| !has_arrived(it)).collect()
    }

    /// Whether a group serves a shard, in whichever configuration.
    pub fn serves(&self, group: GroupId, shard: ShardId) -> bool {
        self.0.get(&group).is_some_and(|it| it.owned.contains(&shard))
    }

    /// The number of shards that a group serves, fetches or keeps for others.
    pub fn held(&self, group: GroupId) -> Option<usize> {
        self.0.get(&group).map(|it| it.owned.len() + it.incoming + it.outgoing)
    }

    /// `None` for a group of the configuration. The group must be in no later one than `latest`.
    pub fn drain_state(&self, group: GroupId, latest: &ShardConfig) -> Option<DrainState> {
        // An empty group that is behind may still have to pass on shards.
        let is_current = self.0.get(&group).is_some_and(|it| it.config == latest.num);
        let is_empty = is_current && self.held(group) == Some(0);
        (!latest.groups.contains_key(&group)).then(|| {
            match is_empty || self.missing(latest).is_empty() {
                true => DrainState::Drained,
                false => DrainState::Draining,
            }
        })
    }

    /// The configurations in which groups wait for shards.
    pub fn unfinished(&self) -> impl Iterator<Item = ConfigNum> {
        self.0.values().filter(|it| it.incoming > 0).map(|it| it.config)
    }

    /// The groups that wait for shards.
    pub(super) fn receiving(&self) -> impl Iterator<Item = GroupId> {
        self.0.iter().filter(|(_, it)| it.incoming > 0).map(|(group, _)| *group)
    }

    /// Grows whenever a group adopts a configuration or receives a shard.
    pub fn steps(&self) -> impl Iterator<Item = (GroupId, (ConfigNum, usize))> {
        self.0.iter().map(|(group, it)| (*group, (it.config, it.owned.len())))
    }
}

#[cfg(test)]
mod tests {
    use super::DrainState::{Drained, Draining};
    use super::*;

    #[test]
    fn a_group_is_drained_only_if_a_status_proves_it() {
        let stays = GroupId(1);
        let leaves = GroupId(2);
        let groups = [(stays, Vec::new())].into();
        let latest = ShardConfig { num: ConfigNum(5), shards: vec![Some(stays)], groups };
        let holds = |config, owned: usize, incoming, outgoing| {
            let owned = &[ShardId(0)][..owned];
            Some(Holding { config: ConfigNum(config), owned, incoming, outgoing })
        };
        for (case, owner, leaver, expected) in [
            ("no reply", None, None, Draining),
            ("frozen", holds(5, 0, 1, 0), holds(5, 0, 0, 1), Draining),
            ("still fetching", holds(5, 0, 1, 0), holds(4, 0, 1, 0), Draining),
            ("both are behind", holds(3, 1, 0, 0), holds(3, 0, 0, 0), Draining),
            ("empty", None, holds(5, 0, 0, 0), Drained),
            ("switched off", holds(5, 1, 0, 0), None, Drained),
            ("a spare copy", holds(5, 1, 0, 0), holds(5, 0, 0, 1), Drained),
        ] {
            let groups = [(stays, owner), (leaves, leaver)].into_iter();
            let holdings = Holdings(groups.filter_map(|(id, it)| Some((id, it?))).collect());
            assert_eq!(holdings.drain_state(leaves, &latest), Some(expected), "{case}");
            assert_eq!(holdings.drain_state(stays, &latest), None, "{case}");
        }
    }
}
