//! The effect of each command on the configurations: join, leave, move, and a new list of servers.
//!
//! Every server applies the same log and must compute the same configurations, so this file reads
//! no clock, draws no random numbers, and does not depend on the order of a hash table.

use super::bugs::{self, bug};
use super::history::History;
use super::incarnation;
use super::operation::{MAX_GROUPS, MasterCommand, MasterQuery, MasterReply, Refusal};
use super::rebalance::rebalance;
use super::settings::MasterSettings;
use super::types::{GroupId, ShardConfig, ShardId};
use crate::rsm::machine::{CommandInfo, Malformed, StateMachine, TooLarge};
use labrpc::{Index, NodeId, Tuning};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the shard controller: all configurations so far.
#[derive(Clone, Debug)]
pub struct ShardMaster {
    /// Only planted bugs read these settings.
    config: MasterSettings,
    history: History,
}

impl ShardMaster {
    fn join(&self, groups: &BTreeMap<GroupId, Vec<NodeId>>) -> Result<ShardConfig, Refusal> {
        let mut next = self.history.latest().clone();
        if groups.is_empty() {
            return Err(Refusal::NoGroups);
        }
        for (group, servers) in groups {
            if *group == GroupId(0) {
                return Err(Refusal::Reserved);
            }
            if servers.is_empty() {
                return Err(Refusal::NoServers(*group));
            }
            let has_joined = next.groups.insert(*group, servers.clone()).is_some();
            if has_joined && !bug!(self, DupJoin) {
                return Err(Refusal::AlreadyJoined(*group));
            }
        }
        if next.groups.len() > MAX_GROUPS {
            return Err(Refusal::TooManyGroups);
        }
        self.rebalance(&mut next);
        Ok(next)
    }

    fn leave(&self, groups: &BTreeSet<GroupId>) -> Result<ShardConfig, Refusal> {
        let mut next = self.history.latest().clone();
        if groups.is_empty() {
            return Err(Refusal::NoGroups);
        }
        for group in groups {
            next.groups.remove(group).ok_or(Refusal::UnknownGroup(*group))?;
        }
        self.rebalance(&mut next);
        Ok(next)
    }

    fn move_shard(&self, shard: ShardId, to: GroupId) -> Result<ShardConfig, Refusal> {
        let mut next = self.history.latest().clone();
        if !next.groups.contains_key(&to) {
            return Err(Refusal::UnknownGroup(to));
        }
        *next.shards.get_mut(shard.slot()).ok_or(Refusal::UnknownShard(shard))? = Some(to);
        bug!(self, MoveUndone => self.rebalance(&mut next));
        Ok(next)
    }

    fn set_servers(&self, group: GroupId, servers: &[NodeId]) -> Result<ShardConfig, Refusal> {
        let mut next = self.history.latest().clone();
        if servers.is_empty() {
            return Err(Refusal::NoServers(group));
        }
        *next.groups.get_mut(&group).ok_or(Refusal::UnknownGroup(group))? = servers.to_vec();
        Ok(next)
    }

    fn rebalance(&self, config: &mut ShardConfig) {
        let shards = rebalance(&config.shards, config.groups.keys().copied());
        bug!(self, RebalanceNotMinimal => let shards = bugs::assign_from_scratch(config));
        bug!(self, RebalanceNondeterministic => let shards = bugs::assign_in_hash_order(config));
        config.shards = shards;
    }
}

impl StateMachine for ShardMaster {
    const TAG: u8 = b'm';
    const HAS_EQUAL_SNAPSHOTS: bool = true;

    type Settings = MasterSettings;
    type Command = MasterCommand;
    type Reply = MasterReply;
    type Query = MasterQuery;
    type Answer = ShardConfig;

    fn new(settings: &MasterSettings) -> ShardMaster {
        ShardMaster { config: *settings, history: History::new(*settings) }
    }

    fn tune(&mut self, tuning: &Tuning) {
        self.history.tune(tuning);
    }

    fn apply(&mut self, _: Index, command: &MasterCommand) -> MasterReply {
        if let Some(incarnation) = command.incarnation() {
            self.history.propose_incarnation(incarnation);
        }
        let next = match command {
            MasterCommand::Join { groups } => self.join(groups),
            MasterCommand::Leave { groups } => self.leave(groups),
            MasterCommand::Move { shard, to } => self.move_shard(*shard, *to),
            MasterCommand::SetServers { group, servers } => self.set_servers(*group, servers),
        };
        match next {
            Ok(next) => MasterReply::Configured(self.history.push(&next)),
            Err(refusal) => MasterReply::Refused(refusal),
        }
    }

    fn query(&self, query: &MasterQuery) -> ShardConfig {
        let config = self.history.get(query.0);
        match *query {
            incarnation::QUERY => incarnation::to_answer(self.history.incarnation(), config),
            _ => config,
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        self.history.save()
    }

    fn restore(settings: &MasterSettings, bytes: &[u8]) -> Result<ShardMaster, Malformed> {
        Ok(ShardMaster { config: *settings, history: History::load(*settings, bytes)? })
    }

    fn digest(&self) -> u64 {
        self.history.digest()
    }

    fn admit(command: &MasterCommand) -> Result<CommandInfo, TooLarge> {
        command.check().map(|()| CommandInfo::default())
    }
}
