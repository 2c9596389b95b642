//! The incarnation of a cluster: a number that a client draws before the first group joins.
//!
//! Revisions start again in a cluster that is restored or recreated, even with the same id. The
//! incarnation tells its revisions from those of its predecessor. It is 0 if no client has set it,
//! and never changes after configuration 0.
//!
//! In logs and messages, the number is stored as the servers of group 0, which cannot join. This
//! file is the only one that knows that form.

use crate::shardmaster::operation::{MasterCommand, MasterQuery};
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig};
use labrpc::NodeId;

const CARRIER: GroupId = GroupId(0);
/// Tells the number from the servers in a command that names group 0 by mistake.
const MARK: NodeId = NodeId(u32::from_be_bytes(*b"life"));

/// Reads the latest configuration with the incarnation. No configuration reaches this number.
pub(crate) const QUERY: MasterQuery = MasterQuery(Some(ConfigNum(u64::MAX - MARK.0 as u64)));

fn encode(incarnation: u64) -> Vec<NodeId> {
    vec![MARK, NodeId((incarnation >> 32) as u32), NodeId(incarnation as u32)]
}

fn decode(servers: &[NodeId]) -> Option<u64> {
    let [MARK, high, low] = servers else { return None };
    Some(u64::from(high.0) << 32 | u64::from(low.0))
}

/// The command creates no configuration, so its reply is always a refusal.
pub(crate) fn to_command(incarnation: u64) -> MasterCommand {
    MasterCommand::SetServers { group: CARRIER, servers: encode(incarnation) }
}

pub(crate) fn to_answer(incarnation: u64, mut latest: ShardConfig) -> ShardConfig {
    latest.groups.insert(CARRIER, encode(incarnation));
    latest
}

/// The incarnation is `None` if the server runs a release without incarnations.
pub(crate) fn of_answer(mut answer: ShardConfig) -> (Option<u64>, ShardConfig) {
    (answer.groups.remove(&CARRIER).and_then(|servers| decode(&servers)), answer)
}

impl MasterCommand {
    /// The number, if this is the command of
    /// [`crate::shardmaster::MasterClerk::propose_incarnation`].
    pub fn incarnation(&self) -> Option<u64> {
        let MasterCommand::SetServers { group: CARRIER, servers } = self else { return None };
        decode(servers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rsm::machine::StateMachine;
    use crate::shardmaster::machine::ShardMaster;
    use crate::shardmaster::settings::MasterSettings;
    use labrpc::Index;

    #[test]
    fn only_the_first_proposal_before_the_first_join_counts_and_snapshots_keep_it() {
        let join = MasterCommand::Join { groups: [(GroupId(1), vec![NodeId(4)])].into() };
        let settings = MasterSettings::default();
        let large = to_command(7 << 40);
        for (commands, expected) in [
            ([&large, &to_command(2), &join], 7 << 40),
            ([&to_command(1), &join, &large], 1),
            ([&join, &large, &large], 0),
        ] {
            let mut master = ShardMaster::new(&settings);
            for command in commands {
                master.apply(Index(1), command);
                let digest = master.digest();
                master = ShardMaster::restore(&settings, &master.snapshot()).unwrap();
                assert_eq!(master.digest(), digest);
            }
            let latest = master.query(&MasterQuery(None));
            assert_eq!((latest.num, latest.groups.len()), (ConfigNum(1), 1));
            assert_eq!(of_answer(master.query(&QUERY)), (Some(expected), latest));
        }
    }
}
