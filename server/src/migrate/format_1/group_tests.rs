//! Logs of format 1 with what real clusters rarely leave behind: duplicates, and each stage of a
//! move. The clusters in `tests/stored` test the encoding.

use super::*;
use crate::migrate::format_1::{ShardProblem, latest_copy};
use labrpc::{Index, Term};
use shardlab::raft::{Entry, EntryId, Payload};

type Logged = OldEntry<OldCommand>;
const SHARD: ShardId = ShardId(0);

/// A configuration with one shard.
fn config(num: u64, owner: Option<u64>) -> ShardConfig {
    ShardConfig { num: ConfigNum(num), shards: vec![owner.map(GroupId)], groups: BTreeMap::new() }
}

fn adopt(num: u64, owner: Option<u64>) -> Logged {
    OldEntry::Sessionless(OldCommand::Adopt(config(num, owner)))
}

fn append(session: u64, seq: u64, value: &[u8]) -> Logged {
    let write = OldWrite::Append { key: "k".into(), value: Bytes::copy_from_slice(value) };
    OldEntry::Operate { session, seq, command: OldCommand::Client(write) }
}

/// The two pieces of a shard with `k` = `a` in version 1, which session 7 has written.
fn pieces(config: u64) -> [Logged; 2] {
    let (mut sessions, mut bytes) = (Vec::new(), Vec::new());
    codec::put(&mut sessions, &(0u64, 1u64));
    codec::put(&mut sessions, &(7u64, 1u64, None::<u8>));
    codec::put_bytes(&mut bytes, &sessions);
    codec::put(&mut bytes, &(Bytes::from("k"), 1u64, Bytes::from("a")));
    let (bytes, config) = (Bytes::from(bytes), ConfigNum(config));
    let total = bytes.len() as u64;
    [(0, bytes.slice(..9)), (9, bytes.slice(9..))].map(|(offset, piece)| {
        OldEntry::Sessionless(OldCommand::Install { shard: SHARD, config, offset, total, piece })
    })
}

fn group(id: u64, log: &[&Logged]) -> (GroupId, Group) {
    let entries = (1..).zip(log).map(|(index, entry)| Entry {
        id: EntryId::new(Term(1), Index(index)),
        payload: Payload::Command(labgob::encode(entry).unwrap().into()),
    });
    let log = Saved { entries: entries.collect(), ..Saved::default() };
    (GroupId(id), Group::recover((GroupId(id), 1), None, &log).unwrap())
}

/// The group with the latest copy, and the value and version of `k` there.
fn latest<const N: usize>(
    owners: &[Option<u64>],
    groups: [(GroupId, Group); N],
) -> Result<(u64, String, u64), ShardProblem> {
    let mut history: Vec<_> = (1..).zip(owners).map(|(num, owner)| config(num, *owner)).collect();
    history.reverse();
    let (group, keys) = latest_copy(SHARD, &history, &mut groups.into())?.unwrap();
    let Versioned { value, version } = keys[&b"k"[..]].clone();
    Ok((group.0, String::from_utf8(value).unwrap(), version))
}

#[test]
fn a_command_takes_effect_once_and_only_at_the_owner() {
    let (early, first, second) = (append(6, 1, b"x"), append(7, 1, b"a"), append(7, 2, b"b"));
    let (too_large, late) = (append(7, 3, &vec![0; MAX_VALUE - 1]), append(7, 4, b"y"));
    let (gain, lose) = (adopt(1, Some(1)), adopt(2, None));
    let log = [&early, &gain, &first, &first, &second, &first, &too_large, &lose, &late];
    assert_eq!(latest(&[Some(1), None], [group(1, &log)]), Ok((1, "ab".into(), 2)));
}

#[test]
fn an_evicted_session_has_no_effect() {
    let others: Vec<Logged> = (8..8 + SESSIONS).map(|id| append(id, 1, b"")).collect();
    let (gain, first, second) = (adopt(1, Some(1)), append(7, 1, b"a"), append(7, 2, b"b"));
    for (others, value) in [(&others[1..], "ab"), (&others[..], "a")] {
        let log: Vec<&Logged> =
            [&gain, &first].into_iter().chain(others).chain([&second]).collect();
        assert_eq!(latest(&[Some(1)], [group(1, &log)]).unwrap().1, value);
    }
}

#[test]
fn the_latest_copy_is_found_at_each_stage_of_a_move() {
    let (one, two, owners) = (adopt(1, Some(1)), adopt(2, Some(2)), [Some(1), Some(2)]);
    let (first, second, [head, tail]) = (append(7, 1, b"a"), append(7, 2, b"b"), pieces(2));
    let delete = OldEntry::Sessionless(OldCommand::Delete { shard: SHARD, config: ConfigNum(2) });
    let source = [&one, &first, &two, &delete];
    // The first command arrives again, and so does a piece.
    let target = [&one, &two, &head, &head, &tail, &first, &second];
    let after = |at_source: usize, at_target: usize| {
        latest(&owners, [group(1, &source[..at_source]), group(2, &target[..at_target])])
    };
    for (at_source, at_target) in [(2, 0), (2, 2), (3, 1), (3, 2), (3, 4)] {
        assert_eq!(after(at_source, at_target), Ok((1, "a".into(), 1)));
    }
    assert_eq!(after(3, 6), Ok((2, "a".into(), 1)));
    assert_eq!(after(3, 7), Ok((2, "ab".into(), 2)), "the frozen copy is outdated");
    assert_eq!(after(4, 7), Ok((2, "ab".into(), 2)));
    assert_eq!(after(4, 2), Err(ShardProblem::DeletedBy(GroupId(1))), "group 2 is an old copy");
    assert_eq!(latest(&owners, [group(1, &source[..3])]), Err(ShardProblem::Needs(GroupId(2))));
    assert!(latest(&owners, [group(2, &target)]).is_ok(), "group 1 is not needed");
}

#[test]
fn a_shard_returns_from_its_frozen_copy_after_a_time_without_groups() {
    let owners = [Some(1), None, Some(1)];
    let [gain, lose, regain] = [1, 2, 3].map(|num| adopt(num, owners[num as usize - 1]));
    let (first, second) = (append(7, 1, b"a"), append(7, 2, b"b"));
    let log = [&gain, &first, &lose, &regain, &second];
    assert_eq!(latest(&owners, [group(1, &log[..3])]), Ok((1, "a".into(), 1)));
    assert_eq!(latest(&owners, [group(1, &log)]), Ok((1, "ab".into(), 2)));
}
