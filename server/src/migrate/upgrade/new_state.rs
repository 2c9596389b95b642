//! The state with which a group starts after an upgrade, and its files.
//!
//! Each server gets the same snapshot and an empty log, as if it had just compacted the log. No
//! shard is moving, and there are no sessions: the clients of the old release cannot connect.

use super::UpgradeError;
use super::node_dir::{NodeDir, failed};
use super::old_state::{LogEnd, OldCluster};
use crate::cluster::config::{ClusterConfig, NodeRole};
use crate::cluster::data_dir;
use crate::cluster::group_settings;
use crate::cluster::status::ServiceStatus;
use crate::files::DISK;
use crate::inspection::{self, InspectedKey};
use crate::migrate::format_1::Versioned;
use bytes::Bytes;
use labrpc::net::{Host, HostConfig};
use labrpc::persister::{Persister, RecoveryError};
use labrpc::{Index, Term};
use shardlab::raft::{EntryId, HardState, Membership, Saved, SnapshotMeta, storage};
use shardlab::rsm::Replica;
use shardlab::shardkv::ShardKv;
use shardlab::shardmaster::{MasterSettings, shard_of};
use std::io;

pub(super) struct NewState<'a> {
    pub role: NodeRole,
    old: &'a OldCluster,
    shards: u32,
    log: Saved,
}

impl<'a> NewState<'a> {
    pub fn of(config: &ClusterConfig, old: &'a OldCluster, role: NodeRole) -> NewState<'a> {
        let LogEnd { last, term, members } = old.logs.get(&role).cloned().unwrap_or_else(|| {
            let members = Membership::of(config.initial_members(role));
            LogEnd { last: EntryId::ZERO, term: Term(0), members }
        });
        let last = last.max(EntryId::new(Term(1), Index(1)));
        // A new term, in which no server has voted.
        let hard_state = HardState { term: Term(term.max(last.term).0 + 1), vote: None };
        let snapshot = Some(SnapshotMeta { last, membership: members });
        let log = Saved { hard_state, snapshot, entries: Vec::new() };
        NewState { role, old, shards: config.shards, log }
    }

    /// The keys of the group, sorted.
    fn keys(&self) -> impl Iterator<Item = (&'a Bytes, &'a Versioned)> {
        let owner = |key: &[u8]| self.old.placement.owner(shard_of(key, self.shards));
        let keys = self.old.keys.iter();
        keys.filter(move |(key, _)| owner(key).map(NodeRole::Group) == Some(self.role))
    }

    pub fn snapshot(&self) -> Vec<u8> {
        match self.role {
            NodeRole::Controller => {
                let settings = MasterSettings { shards: self.shards, ..MasterSettings::default() };
                Replica::with_state(settings, self.old.controller.0.clone()).snapshot()
            }
            NodeRole::Group(group) => {
                let settings = group_settings(group, self.shards);
                let keys = self.keys().map(|(key, it)| (key, &it.value[..], it.version));
                let state = ShardKv::with_keys(&settings, self.old.placement.clone(), keys);
                Replica::with_state(settings, state).snapshot()
            }
        }
    }

    /// Writes a complete data directory for a node, durably.
    pub async fn write(&self, snapshot: &[u8], dir: &NodeDir) -> Result<(), UpgradeError> {
        dir.clear_staged()?;
        let (staged, identity) = (dir.staged(), &dir.identity);
        let config = HostConfig::new(identity.node, identity.cluster);
        let host = Host::start(HostConfig { dir: Some(staged.join(DISK)), ..config });
        let host = host.map_err(io::Error::other).map_err(failed(&staged))?;
        let written = async {
            let (mut files, _) =
                Persister::open(host.env().disk(), &identity.disk_owner(), None).await?;
            files.snapshots().write(storage::snapshot_id(self.log.base()), snapshot).await?;
            Ok(files.rewrite(storage::records_of(&self.log).iter()).await?)
        };
        let written: Result<(), RecoveryError> = written.await;
        host.stop().await;
        written.map_err(|error| io::Error::other(error.problem())).map_err(failed(&staged))?;
        data_dir::write_identity(&staged, identity).map_err(failed(&staged))
    }

    /// Reads the new files as a node does, and compares them with the old state.
    pub fn verify(&self, dir: &NodeDir) -> Result<(), UpgradeError> {
        let wrong = |problem: &str| {
            Err(UpgradeError::NotVerified { node: dir.name.clone(), problem: problem.into() })
        };
        let found = match inspection::inspect(&dir.staged(), None, true) {
            Ok(found) => found,
            Err(error) => return wrong(&error.to_string()),
        };
        if let Some(problem) = found.problems.first() {
            return wrong(&problem.message);
        }
        let Some(state) = found.state.filter(|_| found.saved.as_ref() == Some(&self.log)) else {
            return wrong("the log differs");
        };
        let has_config = match state.service {
            ServiceStatus::Group { config, .. } => config == self.old.placement.num,
            controller => controller == ServiceStatus::from(&self.old.controller.latest()),
        };
        let stored = state
            .keys
            .iter()
            .map(|InspectedKey { key, value, version, shard }| (key, &value[..], *version, *shard));
        let expected = self.keys().map(|(key, Versioned { value, version })| {
            (key, &value[..], *version, shard_of(key, self.shards))
        });
        match (has_config, stored.eq(expected)) {
            (false, _) => wrong("the configuration differs"),
            (_, false) => wrong("the keys differ"),
            _ => Ok(()),
        }
    }
}
