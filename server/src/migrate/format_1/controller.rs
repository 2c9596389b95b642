//! The shard controller of format 1. Its commands, their effects and its list of configurations
//! are today's. The clusters in `tests/stored` fail to convert if that changes.

use super::sessions::OldSessions;
use super::{OldEntry, commands, open_snapshot};
use labrpc::Index;
use shardlab::raft::Saved;
use shardlab::rsm::{Malformed, StateMachine};
use shardlab::shardmaster::{ConfigNum, MasterQuery, MasterSettings, ShardConfig, ShardMaster};

pub(in crate::migrate) struct Controller(pub ShardMaster);

impl Controller {
    /// The state after a snapshot and the whole log that follows it.
    pub fn recover(shards: u32, snapshot: Option<&[u8]>, log: &Saved) -> Result<Self, Malformed> {
        let settings = MasterSettings { shards, ..MasterSettings::default() };
        let (mut sessions, mut machine) = match snapshot {
            None => (OldSessions::default(), ShardMaster::new(&settings)),
            Some(snapshot) => {
                let (sessions, rest) = open_snapshot(b'm', snapshot)?;
                (sessions, ShardMaster::restore(&settings, rest)?)
            }
        };
        for entry in commands(log) {
            match entry? {
                (index, OldEntry::Register { capacity }) => sessions.insert(index, capacity),
                (index, OldEntry::Operate { session, seq, command }) => {
                    if sessions.admit(session, seq) {
                        machine.apply(Index(index), &command);
                    }
                }
                (index, OldEntry::Sessionless(command)) => {
                    machine.apply(Index(index), &command);
                }
                (_, OldEntry::ReadBarrier) => {}
            }
        }
        Ok(Controller(machine))
    }

    pub fn latest(&self) -> ShardConfig {
        self.0.query(&MasterQuery(None))
    }

    /// All configurations, from the latest to number 0.
    pub fn newest_first(&self) -> impl Iterator<Item = ShardConfig> {
        let numbers = (0..=self.latest().num.0).rev();
        numbers.map(|num| self.0.query(&MasterQuery(Some(ConfigNum(num)))))
    }
}
