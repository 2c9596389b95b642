//! The effect of each command on a group.

use crate::kvraft::operation as kv;
use crate::rsm::machine::{OwnSessions, StateMachine};
use crate::rsm::replica::through_snapshot;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
#[cfg(feature = "zoo")]
use crate::shardkv::bugs::Bug;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply};
use crate::shardkv::settings::GroupSettings;
use crate::shardkv::shard::Executed;
use crate::shardkv::store::receipts::MAX_TOKEN;
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig, ShardId, shard_of};
use bytes::Bytes;
use labrpc::{Event, Index, NodeId, ShardChange};

pub(super) const SHARDS: u32 = 4;

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// A key in this shard.
pub(super) fn key(shard: u32) -> String {
    let mut keys = (0..).map(|number| format!("k{number}"));
    keys.find(|key| shard_of(key.as_bytes(), SHARDS) == ShardId(shard))
        .expect("keys are spread over all shards")
}

/// A configuration with these owners; 0 stands for none.
pub(super) fn configuration(num: u64, owners: [u64; SHARDS as usize]) -> ShardConfig {
    let servers = |group: u64| vec![NodeId(group as u32 * 10)];
    let groups = if owners == [0; 4] { 0 } else { 3 };
    ShardConfig {
        num: ConfigNum(num),
        shards: owners.iter().map(|owner| (*owner > 0).then_some(GroupId(*owner))).collect(),
        groups: (1..=groups).map(|group| (GroupId(group), servers(group))).collect(),
    }
}

/// The state machine of a group, and the index of the last applied entry.
pub(super) struct Group {
    pub settings: GroupSettings,
    pub state: ShardKv,
    index: Index,
    pub events: Vec<Event>,
}

impl Group {
    pub fn new(settings: GroupSettings) -> Group {
        Group { settings, state: ShardKv::new(&settings), index: Index(0), events: Vec::new() }
    }

    pub fn of(group: u64) -> Group {
        Group::new(settings(group))
    }

    pub fn apply(&mut self, command: &GroupCommand) -> GroupReply {
        self.index = self.index.next();
        let reply = self.state.apply(self.index, command);
        self.events.extend(self.state.take_events());
        self.check_digest();
        reply
    }

    /// The incremental digest must equal the digest of the whole state.
    fn check_digest(&self) {
        assert_eq!(self.state.digest(), self.state.digest_from_scratch());
    }

    pub fn adopt(&mut self, num: u64, owners: [u64; 4]) -> bool {
        self.apply(&GroupCommand::AdoptConfig(configuration(num, owners)))
            == GroupReply::Changed(true)
    }

    pub fn apply_once(
        &mut self,
        session: u64,
        seq: u64,
        command: &GroupCommand,
    ) -> ApplyOutcome<GroupReply> {
        self.index = self.index.next();
        let outcome = self.state.apply_once(self.index, SessionId(session), seq, command);
        self.check_digest();
        outcome
    }

    fn append(&mut self, shard: u32, session: u64, seq: u64) -> ApplyOutcome<GroupReply> {
        self.apply_once(session, seq, &append(shard, "x"))
    }

    fn get(&self, shard: u32) -> GroupAnswer {
        self.state.query(&GroupQuery::Get { key: bytes(&key(shard)) })
    }

    fn pull(&self, shard: u32, config: u64, offset: u64) -> GroupAnswer {
        self.state.query(&GroupQuery::Pull {
            shard: ShardId(shard),
            config: ConfigNum(config),
            offset,
            max_bytes: 7,
        })
    }

    fn delete(&mut self, shard: u32, config: u64) -> GroupReply {
        self.apply(&GroupCommand::DeleteFrozenCopy {
            shard: ShardId(shard),
            config: ConfigNum(config),
        })
    }

    /// The command that installs the next missing piece of a shard.
    fn next_piece(&self, shard: u32, source: &Group) -> GroupCommand {
        let mut incoming = self.state.incoming();
        let (shard, from, offset) =
            incoming.find(|incoming| incoming.0 == ShardId(shard)).expect("the shard is incoming");
        assert_eq!(from.group, source.settings.group);
        match source.pull(shard.0, from.config.0, offset) {
            GroupAnswer::Chunk { total, piece } => GroupCommand::InstallPiece {
                shard,
                config: self.state.current().num,
                offset,
                total,
                piece,
            },
            other => panic!("{other:?}"),
        }
    }

    fn fetch(&mut self, shard: u32, source: &Group) {
        while self.state.incoming().any(|incoming| incoming.0 == ShardId(shard)) {
            let command = self.next_piece(shard, source);
            assert_eq!(self.apply(&command), GroupReply::Changed(true));
        }
    }

    pub fn restart(&mut self) {
        let (restored, snapshot) = through_snapshot(&self.state, self.settings);
        assert_eq!(through_snapshot(&restored, self.settings).1, snapshot);
        assert_eq!(restored.digest(), self.state.digest());
        self.state = restored;
        self.check_digest();
    }
}

pub(super) fn settings(group: u64) -> GroupSettings {
    GroupSettings {
        group: GroupId(group),
        shards: SHARDS,
        sessions: 3,
        piece: 7,
        change_log_bytes: 200,
        bug: None,
    }
}

pub(super) fn append(shard: u32, token: &str) -> GroupCommand {
    GroupCommand::Client(kv::KvCommand::Append { key: bytes(&key(shard)), value: bytes(token) })
}

fn written(group: u64, version: u64) -> GroupReply {
    GroupReply::Done(Executed { group: GroupId(group), reply: kv::KvReply::Written { version } })
}

fn value(text: &str, version: u64) -> GroupAnswer {
    GroupAnswer::Found(kv::KvAnswer::Value { value: (version > 0).then(|| bytes(text)), version })
}

const fn wrong_group(config: u64) -> GroupReply {
    GroupReply::WrongGroup { config: ConfigNum(config), shards: SHARDS }
}

const fn not_ready(config: u64) -> GroupReply {
    GroupReply::NotReady { config: ConfigNum(config) }
}

/// Groups 1 and 2. Group 1 owns all shards, with the value `x` in each.
fn two_groups() -> (Group, Group) {
    let mut one = Group::of(1);
    let mut two = Group::of(2);
    for group in [&mut one, &mut two] {
        assert!(group.adopt(1, [1; 4]));
    }
    for shard in 0..SHARDS {
        assert_eq!(
            one.append(shard, 5, u64::from(shard) + 1),
            ApplyOutcome::Executed(one.index, written(1, 1))
        );
    }
    (one, two)
}

#[test]
fn only_the_owner_serves_a_shard_and_no_group_while_it_moves() {
    let (mut one, mut two) = two_groups();
    assert_eq!(two.append(0, 9, 1), ApplyOutcome::Refused(wrong_group(1)));
    assert!(two.adopt(2, [2, 1, 1, 1]));
    assert_eq!(one.get(0), value("x", 1), "group 1 has not adopted the configuration");
    assert_eq!(
        one.pull(0, 2, 0),
        GroupAnswer::NotReady { config: ConfigNum(1) },
        "the shard can still change"
    );
    assert_eq!(
        (two.append(0, 9, 1), two.get(0)),
        (ApplyOutcome::Refused(not_ready(2)), GroupAnswer::NotReady { config: ConfigNum(2) })
    );
    assert!(one.adopt(2, [2, 1, 1, 1]));
    assert_eq!(
        (one.append(0, 9, 1), one.get(0)),
        (
            ApplyOutcome::Refused(wrong_group(2)),
            GroupAnswer::WrongGroup { config: ConfigNum(2), shards: SHARDS }
        )
    );
    assert_eq!(
        one.append(1, 9, 1),
        ApplyOutcome::Executed(one.index, written(1, 2)),
        "the other shards are served throughout"
    );
    two.fetch(0, &one);
    assert_eq!(
        two.append(0, 9, 1),
        ApplyOutcome::Executed(two.index, written(2, 2)),
        "the session does not record rejected commands"
    );
    assert_eq!(two.get(0), value("xx", 2));
}

#[test]
fn configurations_are_adopted_in_order_and_only_without_incoming_shards() {
    let (mut one, mut two) = two_groups();
    assert!(
        !one.adopt(1, [2; 4]) && !one.adopt(3, [2; 4]),
        "neither a repeated nor a skipped number"
    );
    assert!(
        one.adopt(2, [2, 2, 1, 1]) && one.adopt(3, [1, 2, 1, 1]),
        "frozen shards do not delay a configuration"
    );
    assert!(!one.adopt(4, [1; 4]), "incoming shards do");
    assert!(two.adopt(2, [2, 2, 1, 1]) && !two.adopt(3, [1, 2, 1, 1]));
    two.fetch(0, &one);
    assert!(!two.adopt(3, [1, 2, 1, 1]), "one shard is still incoming");
    two.fetch(1, &one);
    assert!(two.adopt(3, [1, 2, 1, 1]));
    one.fetch(0, &two);
    assert!(one.adopt(4, [1; 4]));
    let digest = one.state.digest();
    let other = ShardConfig { shards: vec![None; 5], ..configuration(5, [1; 4]) };
    assert_eq!(
        (one.apply(&GroupCommand::AdoptConfig(other)), one.state.digest()),
        (GroupReply::Changed(false), digest)
    );
}

#[test]
fn pieces_are_installed_once_and_in_order_across_restarts() {
    let (mut one, mut two) = two_groups();
    assert!(one.adopt(2, [2, 2, 1, 1]) && two.adopt(2, [2, 2, 1, 1]));
    let mut pieces = 0;
    let mut first = None;
    while two.state.incoming().any(|(shard, ..)| shard == ShardId(0)) {
        let piece = two.next_piece(0, &one);
        assert_eq!(two.apply(&piece), GroupReply::Changed(true));
        let digest = two.state.digest();
        assert_eq!(two.apply(&piece), GroupReply::Changed(false), "a duplicate");
        assert_eq!(
            two.apply(first.get_or_insert(piece)),
            GroupReply::Changed(false),
            "out of order"
        );
        assert_eq!(two.state.digest(), digest);
        two.restart();
        pieces += 1;
    }
    assert!(pieces > 3, "{pieces}");
    assert_eq!(two.get(0), value("x", 1));
    assert_eq!(
        two.get(1),
        GroupAnswer::NotReady { config: ConfigNum(2) },
        "the other shard is still incoming"
    );
    assert_eq!(
        two.append(0, 5, 1).map(|_| ()),
        ApplyOutcome::Repeated(Index(2), ()),
        "group 1 executed it"
    );
    one.restart();
    assert_eq!(one.state.frozen().count(), 2);
}

#[test]
fn a_shard_moves_with_its_sessions_and_watermark() {
    let (mut one, mut two) = two_groups();
    for session in [6, 7, 8] {
        one.append(0, session, 1);
    }
    assert_eq!(
        one.append(0, 4, 1),
        ApplyOutcome::Expired,
        "session 5 was evicted, so all older ids count as evicted"
    );
    assert_eq!(
        one.append(0, 9, 3),
        ApplyOutcome::Executed(one.index, written(1, 5)),
        "session 9 evicts session 6"
    );
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    two.fetch(0, &one);
    assert_eq!(
        [4, 5, 6].map(|session| two.append(0, session, 1)),
        [const { ApplyOutcome::Expired }; 3]
    );
    assert_eq!(
        two.append(0, 7, 1),
        ApplyOutcome::Repeated(Index(7), written(1, 3)),
        "the same reply as from group 1"
    );
    assert_eq!(two.append(0, 9, 2), ApplyOutcome::Stale);
    assert_eq!(two.append(0, 10, 1), ApplyOutcome::Executed(two.index, written(2, 6)));
    let change = |group: &Group| match group.events.last() {
        Some(Event::Shard { change, shard: 0, config: 2, .. }) => change.clone(),
        other => panic!("{other:?}"),
    };
    let ShardChange::Frozen { to: Some(2), hash } = change(&one) else {
        panic!("{:?}", change(&one))
    };
    assert_eq!(change(&two), ShardChange::Installed { from: 1, frozen: 2, hash });
}

/// A program that gets no reply from one client sends its command through another.
#[test]
fn a_command_with_a_token_is_executed_once_across_sessions_and_moves() {
    let (mut one, mut two) = two_groups();
    let once = |value: &str| {
        let key = bytes(&key(0));
        let command = kv::KvCommand::Append { key, value: bytes(value) };
        GroupCommand::ClientOnce { token: bytes("token"), command }
    };
    let first = one.apply_once(6, 1, &once("y"));
    let at = one.index;
    assert_eq!(first, ApplyOutcome::Executed(at, written(1, 2)));
    assert_eq!(one.apply_once(7, 1, &once("y")), ApplyOutcome::Repeated(at, written(1, 2)));
    let reused = Executed { group: GroupId(1), reply: kv::KvReply::TokenReused };
    let reused = ApplyOutcome::Repeated(at, GroupReply::Done(reused));
    assert_eq!(one.apply_once(7, 2, &once("z")), reused, "another command");
    assert_eq!(one.apply_once(7, 2, &once("z")), reused, "the session records the reply");
    one.restart();
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    two.fetch(0, &one);
    assert_eq!(two.apply_once(8, 1, &once("y")), ApplyOutcome::Repeated(at, written(1, 2)));
    assert_eq!(two.get(0), value("xy", 2));
    let long = GroupCommand::ClientOnce {
        token: vec![b't'; MAX_TOKEN + 1].into(),
        command: kv::KvCommand::Delete { key: bytes("k") },
    };
    assert!(ShardKv::admit(&long).is_err() && ShardKv::admit(&once("y")).is_ok());
}

#[test]
fn a_new_session_with_a_small_id_evicts_another_one() {
    let mut one = Group::of(1);
    assert!(one.adopt(1, [1; 4]));
    for session in [20, 30, 40, 10] {
        assert_eq!(
            one.append(0, session, 1),
            ApplyOutcome::Executed(one.index, written(1, one.index.0 - 1))
        );
    }
    assert_eq!(
        one.append(0, 10, 1),
        ApplyOutcome::Repeated(Index(5), written(1, 4)),
        "the new session stays"
    );
    assert_eq!(one.append(0, 20, 2), ApplyOutcome::Expired);
    assert_eq!(one.state.owned().map(|(_, shard)| shard.sessions.len()).max(), Some(3));
}

#[test]
fn a_delete_affects_only_the_copy_of_its_configuration() {
    let (mut one, mut two) = two_groups();
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    assert_eq!(one.delete(0, 3), not_ready(2), "the new owner cannot have fetched it yet");
    two.fetch(0, &one);
    assert_eq!(two.state.awaiting_delete().count(), 1);
    two.append(0, 9, 1);
    assert!(one.adopt(3, [1; 4]) && two.adopt(3, [1; 4]));
    one.fetch(0, &two);
    assert!(one.adopt(4, [2, 1, 1, 1]));
    let frozen =
        |group: &Group| group.state.frozen().map(|(_, config, _)| config.0).collect::<Vec<_>>();
    assert_eq!(frozen(&one), [2, 4]);
    assert_eq!(
        [one.delete(0, 2), one.delete(0, 2)],
        [GroupReply::Changed(true), GroupReply::Changed(false)]
    );
    assert_eq!(frozen(&one), [4]);
    assert_eq!(one.pull(0, 2, 0), GroupAnswer::Gone);
    assert!(two.adopt(4, [2, 1, 1, 1]), "its frozen copy does not delay the configuration");
    two.fetch(0, &one);
    assert_eq!(
        (two.delete(0, 3), two.delete(0, 2), two.get(0)),
        (GroupReply::Changed(true), GroupReply::Changed(false), value("xx", 2))
    );
    for config in [2, 4] {
        let confirm =
            GroupCommand::ConfirmDeletion { shard: ShardId(0), config: ConfigNum(config) };
        assert_eq!(
            [two.apply(&confirm), two.apply(&confirm)],
            [GroupReply::Changed(true), GroupReply::Changed(false)]
        );
    }
    assert!(two.state.awaiting_delete().next().is_none() && two.state.frozen().next().is_none());
}

#[test]
fn a_group_deletes_a_copy_without_waiting_for_a_later_configuration() {
    let (mut one, _) = two_groups();
    assert!(one.adopt(2, [2, 1, 1, 1]));
    assert_eq!(one.delete(0, 2), GroupReply::Changed(true));
}

#[test]
fn two_groups_can_exchange_shards() {
    let (mut one, mut two) = two_groups();
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    two.fetch(0, &one);
    assert!(one.adopt(3, [1, 2, 1, 1]) && two.adopt(3, [1, 2, 1, 1]));
    one.fetch(0, &two);
    two.fetch(1, &one);
    assert_eq!((one.get(0), two.get(1)), (value("x", 1), value("x", 1)));
}

#[test]
fn a_shard_without_an_owner_stays_at_its_last_owner() {
    let (mut one, mut two) = two_groups();
    let steps = [(2, [0; 4]), (3, [0; 4]), (4, [1, 2, 2, 2])];
    for (num, owners) in steps {
        assert!(one.adopt(num, owners) && two.adopt(num, owners));
        one.restart();
        two.restart();
    }
    assert_eq!(one.get(0), value("x", 1), "group 1 still has the shard");
    let of_shard = |event: &Event| match event {
        Event::Shard { shard: 0, config, .. } => Some((event.name(), *config)),
        _ => None,
    };
    let events: Vec<_> = one.events.iter().filter_map(of_shard).collect();
    let returned = [("shard-installed", 4), ("shard-deleted", 2)];
    assert_eq!(events, [&[("shard-created", 1), ("shard-frozen", 2)], &returned[..]].concat());
    for shard in 1..SHARDS {
        two.fetch(shard, &one);
        assert_eq!(two.get(shard), value("x", 1));
        assert_eq!(
            one.delete(shard, 2),
            GroupReply::Changed(true),
            "it was frozen when it lost its owner"
        );
    }
    assert!(one.state.frozen().next().is_none());
}

#[test]
fn the_status_counts_the_keys_of_each_served_shard() {
    let mut group = Group::of(1);
    assert!(group.adopt(1, [1, 2, 1, 1]));
    group.append(3, 1, 1);
    let status = group.state.status();
    assert_eq!(status.owned, [0, 2, 3].map(ShardId));
    assert_eq!(status.keys, [0, 0, 1]);
}

#[test]
fn only_idempotent_commands_need_no_session() {
    let (mut one, _) = two_groups();
    let delete = GroupCommand::DeleteFrozenCopy { shard: ShardId(0), config: ConfigNum(1) };
    assert!(
        ShardKv::admit(&delete).unwrap().is_idempotent
            && !ShardKv::admit(&append(0, "x")).unwrap().is_idempotent
    );
    assert!(
        !ShardKv::admit(&GroupCommand::AdoptConfig(configuration(2, [2; 4])))
            .unwrap()
            .is_idempotent
    );
    let digest = one.state.digest();
    assert_eq!(
        one.apply_once(5, 9, &GroupCommand::AdoptConfig(configuration(2, [2; 4]))),
        ApplyOutcome::Refused(GroupReply::Changed(false))
    );
    assert_eq!(
        (one.apply(&append(0, "x")), one.state.digest()),
        (GroupReply::Changed(false), digest)
    );
}

#[test]
fn truncated_and_extended_snapshots_are_rejected() {
    let (mut one, mut two) = two_groups();
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    for group in [&one, &two] {
        let whole = group.state.snapshot();
        for length in 0..whole.len() {
            assert!(
                ShardKv::restore(&group.settings, &whole[..length]).is_err(),
                "{length} of {}",
                whole.len()
            );
        }
        assert!(ShardKv::restore(&group.settings, &[&whole[..], &[0]].concat()).is_err());
    }
}

#[test]
fn a_group_is_idle_only_without_incoming_shards_frozen_copies_and_pending_deletions() {
    let (mut one, mut two) = two_groups();
    let is_idle = |group: &Group| group.state.status().is_idle();
    assert!(is_idle(&one) && is_idle(&two));
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    assert!(!is_idle(&one) && !is_idle(&two));
    two.fetch(0, &one);
    assert!(!is_idle(&two), "group 1 has not deleted its copy");
}

#[test]
fn every_server_repeats_a_reply_without_the_log_but_only_a_leader_rejects_a_command() {
    let (one, two) = two_groups();
    let cached = |group: &Group, seq, is_leader| {
        group.state.cached_reply(SessionId(5), seq, &append(0, "x"), is_leader)
    };
    assert_eq!(cached(&one, 1, false), Some(ApplyOutcome::Repeated(Index(2), written(1, 1))));
    assert_eq!(cached(&one, 2, true), None, "a new command needs the log");
    assert_eq!(cached(&two, 2, true), Some(ApplyOutcome::Refused(wrong_group(1))));
    assert_eq!(cached(&two, 2, false), None, "the state of a follower may be old");
}

#[test]
fn only_a_frozen_copy_is_immutable_and_only_an_unserved_read_is_a_refusal() {
    let (mut one, mut two) = two_groups();
    let shard = ShardId(0);
    let config = ConfigNum(2);
    let pull = GroupQuery::Pull { shard, config, offset: 0, max_bytes: 7 };
    assert!(!one.state.is_immutable(&pull));
    assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
    assert!(one.state.is_immutable(&pull) && !one.state.is_immutable(&GroupQuery::Status));
    let answers = [one.get(0), two.get(0), one.get(1)];
    assert_eq!(answers.each_ref().map(ShardKv::is_query_refusal), [true, true, false]);
}

#[test]
fn the_digest_depends_on_the_content_of_served_frozen_incoming_and_unassigned_shards() {
    let digests = |text: &str, last_owner: u64| {
        let (mut one, mut two) = two_groups();
        let mut three = Group::of(3);
        one.apply_once(6, 1, &append(0, text));
        let served = one.state.digest();
        assert!(one.adopt(2, [2, 1, 1, 1]) && two.adopt(2, [2, 1, 1, 1]));
        let shard = ShardId(0);
        let config = ConfigNum(2);
        let piece = bytes(text);
        two.apply(&GroupCommand::InstallPiece { shard, config, offset: 0, total: 9, piece });
        assert!(three.adopt(1, [last_owner; 4]) && three.adopt(2, [0; 4]));
        [served, one.state.digest(), two.state.digest(), three.state.digest()]
    };
    let first = digests("a", 1);
    let second = digests("b", 2);
    assert!(first.iter().zip(&second).all(|(a, b)| a != b), "{first:?} and {second:?}");
}

#[test]
#[cfg(feature = "zoo")]
fn a_planted_bug_stops_all_shards_while_one_is_incoming() {
    let mut two = Group::new(GroupSettings { bug: Some(Bug::StopTheWorld), ..settings(2) });
    assert!(two.adopt(1, [1, 2, 1, 1]));
    assert_eq!(two.get(1), value("", 0));
    assert!(two.adopt(2, [2, 2, 1, 1]));
    assert_eq!(two.get(1), GroupAnswer::NotReady { config: ConfigNum(2) });
}
