//! Describes log entries for people who inspect a log.

use crate::cluster::config::NodeRole;
use history::{quoted, txn_text};
use kvapi::{ClockTick, Txn};
use labrpc::{Members, NodeId};
use serde::de::DeserializeOwned;
use shardlab::kvraft::Expect;
use shardlab::kvraft::KvCommand;
use shardlab::raft::Payload;
use shardlab::rsm::LogCommand;
use shardlab::shardkv::{GroupCommand, TxnCommand, TxnStep, Verdict};
use shardlab::shardmaster::{GroupId, MasterCommand};
use std::time::Duration;

/// How many bytes of a key or value to show.
const SHOWN: usize = 40;
/// How many characters of a batch of transactions to show.
const SHOWN_OF_BATCH: usize = 200;

/// Describes the content of an entry in the log of a node with this role.
pub fn describe(payload: &Payload, role: NodeRole) -> String {
    match (payload, role) {
        (Payload::Noop, _) => "no-op".into(),
        (Payload::Membership(members), _) => format!("members {}", Members::from(members.clone())),
        (Payload::Command(bytes), NodeRole::Controller) => of_service(bytes, of_controller),
        (Payload::Command(bytes), NodeRole::Group(_)) => of_service(bytes, of_group),
    }
}

fn of_service<C: DeserializeOwned>(bytes: &[u8], describe: fn(&C) -> String) -> String {
    match labgob::decode(bytes) {
        Ok(LogCommand::Register { .. }) => "register a session".into(),
        Ok(LogCommand::Operate { session, seq, command }) => {
            format!("{} (session {}, command {seq})", describe(&command), session.0)
        }
        Ok(LogCommand::ReadBarrier) => "read barrier".into(),
        Ok(LogCommand::Sessionless(command)) => describe(&command),
        Err(_) => "a command of another version".into(),
    }
}

fn of_controller(command: &MasterCommand) -> String {
    if let Some(incarnation) = command.incarnation() {
        return format!("propose the incarnation {incarnation:x}");
    }
    match command {
        MasterCommand::Join { groups } => {
            let joined = |(group, servers): (&GroupId, &Vec<NodeId>)| {
                format!("{group} with {}", names(servers))
            };
            format!("join {}", groups.iter().map(joined).collect::<Vec<_>>().join(", "))
        }
        MasterCommand::Leave { groups } => {
            let groups: Vec<String> = groups.iter().map(ToString::to_string).collect();
            format!("leave {}", groups.join(", "))
        }
        MasterCommand::Move { shard, to } => format!("move {shard} to {to}"),
        MasterCommand::SetServers { group, servers } => {
            format!("set the servers of {group} to {}", names(servers))
        }
    }
}

fn names(servers: &[NodeId]) -> String {
    servers.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

fn of_group(command: &GroupCommand) -> String {
    match command {
        GroupCommand::Client(command) | GroupCommand::StampedWrite { token: None, command, .. } => {
            of_client(command)
        }
        GroupCommand::AdoptConfig(config) => format!("adopt {}", config.num),
        GroupCommand::InstallPiece { shard, config, offset, total, piece } => {
            let end = offset + piece.len() as u64;
            format!("install {shard} of {config}: bytes {offset} to {end} of {total}")
        }
        GroupCommand::DeleteFrozenCopy { shard, config } => {
            format!("delete the copy of {shard}, which moved in {config}")
        }
        GroupCommand::ConfirmDeletion { shard, config } => {
            format!("confirm that the old copy of {shard}, which moved in {config}, is deleted")
        }
        GroupCommand::ClientOnce { token, command }
        | GroupCommand::StampedWrite { token: Some(token), command, .. } => {
            format!("{} with token {}", of_client(command), start(token))
        }
        GroupCommand::Txn(command) => of_step(command),
        GroupCommand::Upgrade => "upgrade".into(),
        GroupCommand::Ticks(ticks) | GroupCommand::StampedTicks { ticks, .. } => {
            let ticks = ticks.iter().map(|(shard, tick)| format!("{shard} {}", of_tick(tick)));
            format!("tick {}", ticks.collect::<Vec<_>>().join(", "))
        }
    }
}

fn of_step(TxnCommand { id, shards, step, .. }: &TxnCommand) -> String {
    let shards = Vec::from_iter(shards.iter().map(|shard| shard.0.to_string())).join(" ");
    let verb = match step {
        TxnStep::Prepare { parts, .. } => {
            let txns = Vec::from_iter(parts.iter().map(|part| part.txn.clone()));
            return format!("prepare {id} in shards {shards}: {}", of_batch(&txns));
        }
        TxnStep::Decide(Verdict::Commit) => "try to commit",
        TxnStep::Decide(Verdict::Abort) => "try to abort",
        TxnStep::Finish(Verdict::Commit) => "commit",
        TxnStep::Finish(Verdict::Abort) => "abort",
        TxnStep::Forget => "forget",
        TxnStep::Fence { .. } => "hold back writes for a backup, as",
    };
    format!("{verb} {id} in shards {shards}")
}

fn of_client(command: &KvCommand) -> String {
    match command {
        KvCommand::Put { key, value } => format!("put {} {}", start(key), start(value)),
        KvCommand::Append { key, value } => format!("append {} {}", start(key), start(value)),
        KvCommand::Delete { key } => format!("delete {}", start(key)),
        KvCommand::Cas { key, expect, value } => {
            let condition = match expect {
                Expect::Value(Some(expected)) => format!("it is {}", start(expected)),
                Expect::Value(None) => "absent".into(),
                Expect::Version(version) => format!("at version {version}"),
                Expect::Present => "present".into(),
            };
            format!("put {} {} if {condition}", start(key), start(value))
        }
        KvCommand::Batch(batch) => of_batch(batch),
        KvCommand::Cancel { key } => of_batch(&[KvCommand::logged_cancellation(key)]),
        KvCommand::Tick(tick) => format!("tick {}", of_tick(tick)),
    }
}

fn of_tick(ClockTick { from, to }: &ClockTick) -> String {
    format!("from {:?} to {:?}", Duration::from_micros(*from), Duration::from_micros(*to))
}

fn of_batch(batch: &[Txn]) -> String {
    let mut all =
        batch.iter().flat_map(|txn| format!(" [{}]", txn_text(txn)).chars().collect::<Vec<_>>());
    let shown: String = all.by_ref().take(SHOWN_OF_BATCH).collect();
    format!("batch of {}:{shown}{}", batch.len(), if all.next().is_some() { "..." } else { "" })
}

/// The start of a key or value as text.
fn start(bytes: &[u8]) -> String {
    match bytes.split_at_checked(SHOWN) {
        Some((shown, rest)) if !rest.is_empty() => {
            format!("{}... ({} bytes)", quoted(shown), bytes.len())
        }
        _ => quoted(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use shardlab::raft::Membership;
    use shardlab::rsm::SessionId;
    use shardlab::shardmaster::{ConfigNum, ShardId};

    fn logged<C: serde::Serialize>(command: &LogCommand<C>) -> Payload {
        Payload::Command(labgob::encode(command).unwrap().into())
    }

    #[test]
    fn entries_of_all_kinds_are_described() {
        let group = NodeRole::Group(GroupId(1));
        let put = |value: Bytes| {
            let command = GroupCommand::Client(KvCommand::Put { key: "a".into(), value });
            logged(&LogCommand::Operate { session: SessionId(7), seq: 2, command })
        };
        let delete_key = KvCommand::Delete { key: "a".into() };
        let once = GroupCommand::ClientOnce { token: "t".into(), command: delete_key };
        let once = LogCommand::Operate { session: SessionId(7), seq: 3, command: once };
        let moves = MasterCommand::Move { shard: ShardId(3), to: GroupId(2) };
        let delete = GroupCommand::DeleteFrozenCopy { shard: ShardId(3), config: ConfigNum(0) };
        let members = Membership::of([2, 1].map(NodeId));
        let tick =
            GroupCommand::Ticks(vec![(ShardId(3), ClockTick { from: 1_000, to: 2_000_000 })]);
        let batch = KvCommand::Batch(vec![kvapi::TxnOp::get("a").into(); 100]);
        let batch = describe(&logged(&LogCommand::Sessionless(GroupCommand::Client(batch))), group);
        assert!(batch.starts_with("batch of 100: [") && batch.len() == 216, "{batch}");
        let cases = [
            (logged(&LogCommand::Sessionless(tick)), group, "tick shard 3 from 1ms to 2s".into()),
            (Payload::Noop, group, "no-op".to_string()),
            (Payload::Membership(members), group, "members S1 S2".into()),
            (put("x\n".into()), group, r#"put "a" "x\n" (session 7, command 2)"#.into()),
            (
                put(vec![b'x'; 41].into()),
                group,
                format!(r#"put "a" "{}"... (41 bytes) (session 7, command 2)"#, "x".repeat(40)),
            ),
            (logged(&once), group, r#"delete "a" with token "t" (session 7, command 3)"#.into()),
            (
                logged(&LogCommand::Sessionless(delete)),
                group,
                "delete the copy of shard 3, which moved in configuration 0".into(),
            ),
            (
                logged(&LogCommand::Sessionless(moves)),
                NodeRole::Controller,
                "move shard 3 to group 2".into(),
            ),
            (
                Payload::Command("?".into()),
                NodeRole::Controller,
                "a command of another version".into(),
            ),
        ];
        for (payload, role, expected) in cases {
            assert_eq!(describe(&payload, role), expected);
        }
    }
}
