//! Compares the map with a naive implementation, compares restored snapshots with the original
//! state, and checks duplicates and size limits.

use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{
    Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_KEY, MAX_SCAN, MAX_SCAN_BYTES, MAX_VALUE,
};
#[cfg(feature = "zoo")]
use crate::rsm::bugs::Bug;
use crate::rsm::config::ServiceConfig;
use crate::rsm::machine::StateMachine;
use crate::rsm::replica::{LogCommand, Replica};
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use bytes::Bytes;
use labrpc::{Index, Rng};
use std::collections::BTreeMap;

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn random(rng: &mut Rng) -> KvCommand {
    let key = bytes(rng.pick::<&str>(&["a", "b", "c", "d"]));
    let value = bytes(rng.pick::<&str>(&["", "x", "yz", "\0"]));
    match rng.below(5) {
        0 => KvCommand::Put { key, value },
        1 | 2 => KvCommand::Append { key, value },
        3 => KvCommand::Delete { key },
        _ if rng.chance(500_000) => {
            KvCommand::Cas { key, expect: Expect::Version(rng.below(3)), value }
        }
        _ if rng.chance(300_000) => KvCommand::Cas { key, expect: Expect::Present, value },
        _ => {
            let expected = rng.chance(700_000).then(|| bytes(rng.pick::<&str>(&["", "x", "yz"])));
            KvCommand::Cas { key, expect: Expect::Value(expected), value }
        }
    }
}

/// A direct implementation of the definitions in `operation`.
fn naive(map: &mut BTreeMap<Bytes, (Bytes, u64)>, command: &KvCommand) -> KvReply {
    let (value, version) = match map.get(command.key()) {
        Some((value, version)) => (Some(value.clone()), *version),
        None => (None, 0),
    };
    let mut write = |value: Bytes| {
        map.insert(command.key().clone(), (value, version + 1));
        KvReply::Written { version: version + 1 }
    };
    match command {
        KvCommand::Put { value, .. } => write(value.clone()),
        KvCommand::Append { value: more, .. } => {
            write([&value.unwrap_or_default()[..], more].concat().into())
        }
        KvCommand::Delete { key } => KvReply::Deleted { existed: map.remove(key).is_some() },
        KvCommand::Cas { expect: Expect::Value(expected), value: new, .. }
            if *expected == value =>
        {
            write(new.clone())
        }
        KvCommand::Cas { expect: Expect::Version(expected), value: new, .. }
            if *expected == version =>
        {
            write(new.clone())
        }
        KvCommand::Cas { expect: Expect::Present, value: new, .. } if value.is_some() => {
            write(new.clone())
        }
        KvCommand::Cas { .. } => KvReply::CasFailed { value, version },
        KvCommand::Batch(_) | KvCommand::Tick(_) | KvCommand::Cancel { .. } => {
            unreachable!("`random` returns none of these")
        }
    }
}

#[test]
fn the_map_agrees_with_a_naive_implementation() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed, "commands");
        let mut kv = Kv::default();
        let mut reference = BTreeMap::new();
        for index in 1..100 {
            let command = random(&mut rng);
            assert_eq!(
                kv.apply(Index(index), &command),
                naive(&mut reference, &command),
                "{command:?}"
            );
            let entries: Vec<_> = kv.iter().collect();
            let expected: Vec<_> = reference
                .iter()
                .map(|(key, (value, version))| {
                    (key.clone(), Bytes::copy_from_slice(value), *version)
                })
                .collect();
            assert_eq!(entries, expected);
            assert_eq!((kv.len(), kv.is_empty()), (reference.len(), reference.is_empty()));
        }
    }
}

#[test]
fn equal_maps_have_equal_digests_whatever_commands_led_to_them() {
    let digest = |commands: &[KvCommand]| {
        let mut kv = Kv::default();
        commands.iter().for_each(|command| _ = kv.apply(Index(1), command));
        kv.digest()
    };
    let put = |key, value| KvCommand::Put { key: bytes(key), value: bytes(value) };
    let append = |key, value| KvCommand::Append { key: bytes(key), value: bytes(value) };
    assert_ne!(
        digest(&[put("a", "1"), put("b", "2")]),
        digest(&[put("b", "2"), put("a", "1")]),
        "the digest includes the revisions of the keys"
    );
    assert_eq!(digest(&[put("a", "1"), append("a", "2")]), digest(&[put("a", ""), put("a", "12")]));
    let deleted = |key| digest(&[put(key, "1"), KvCommand::Delete { key: bytes(key) }]);
    assert_eq!(deleted("a"), deleted("b"));
    assert_ne!(deleted("a"), Kv::default().digest(), "it includes the revision of the store");
    assert_ne!(
        digest(&[put("a", "1"), put("a", "12")]),
        digest(&[put("a", "12")]),
        "the digest includes the version"
    );
    assert_ne!(digest(&[put("a", "b")]), digest(&[put("b", "a")]));
}

#[test]
fn a_restored_replica_stays_equal_to_the_original() {
    for seed in 0..100 {
        let mut rng = Rng::new(seed, "snapshots");
        let config = ServiceConfig { max_sessions: 3, ..ServiceConfig::default() };
        let mut replica = Replica::<Kv>::new(config, config);
        let cut = rng.in_range(1..=60);
        let mut restored = None;
        let mut ids = vec![SessionId(0)];
        for index in (1..=90).map(Index) {
            let entry = match rng.below(8) {
                0 => LogCommand::Register { capacity: config.max_sessions },
                1 => LogCommand::ReadBarrier,
                _ => {
                    let session = *rng.pick(&ids);
                    let seq = rng.in_range(1..=4);
                    LogCommand::Operate { session, seq, command: random(&mut rng) }
                }
            };
            let entry = labgob::encode(&entry).unwrap();
            let outcome = replica.apply(index, &entry);
            if let ApplyOutcome::Registered(id) = outcome {
                ids.push(id);
            }
            if let Some(restored) = &mut restored {
                let restored: &mut Replica<Kv> = restored;
                assert_eq!(restored.apply(index, &entry), outcome);
                assert_eq!(restored.digest(), replica.digest());
                assert_eq!(restored.snapshot(), replica.snapshot());
            }
            if index.0 == cut {
                let snapshot = replica.snapshot();
                restored = Some(Replica::restore(config, config, index, &snapshot).unwrap());
            }
        }
    }
}

#[test]
fn a_duplicate_changes_nothing_and_gets_the_same_reply() {
    let config = ServiceConfig::default();
    let mut replica = Replica::<Kv>::new(config, config);
    let entry = |entry: LogCommand<KvCommand>| labgob::encode(&entry).unwrap();
    replica.apply(Index(1), &entry(LogCommand::Register { capacity: 9 }));
    let append = entry(LogCommand::Operate {
        session: SessionId(1),
        seq: 1,
        command: KvCommand::Append { key: bytes("a"), value: bytes("x") },
    });
    let first = replica.apply(Index(2), &append);
    assert_eq!(first, ApplyOutcome::Executed(Index(2), KvReply::Written { version: 1 }));
    let digest = replica.digest();
    assert_eq!((replica.apply(Index(3), &append), replica.digest()), (first, digest));
    assert_eq!(replica.machine().get(b"a"), (Some(bytes("x")), 1));
}

#[test]
fn truncated_snapshots_and_other_formats_are_rejected() {
    let config = ServiceConfig::default();
    let mut replica = Replica::<Kv>::new(config, config);
    let register = labgob::encode(&LogCommand::<KvCommand>::Register { capacity: 9 }).unwrap();
    replica.apply(Index(1), &register);
    let whole = replica.snapshot();
    assert!(Replica::<Kv>::restore(config, config, Index(1), &whole).is_ok());
    for length in 0..whole.len() {
        let cut = Replica::<Kv>::restore(config, config, Index(1), &whole[..length]);
        assert!(cut.is_err(), "{length} bytes of {}", whole.len());
    }
    let other_format = [&whole[..8], &[9], &whole[9..]].concat();
    assert!(Replica::<Kv>::restore(config, config, Index(1), &other_format).is_err());
}

#[test]
fn a_scan_is_sorted_and_limited_and_tells_if_more_keys_exist() {
    let mut kv = Kv::default();
    for number in 0..MAX_SCAN + 1 {
        kv.apply(
            Index(1),
            &KvCommand::Put { key: bytes(&format!("k{number:04}")), value: bytes("") },
        );
    }
    let scan =
        |kv: &Kv, prefix, limit| match kv.query(&KvQuery::Scan { prefix: bytes(prefix), limit }) {
            KvAnswer::Entries { items, more } => (items, more),
            other => panic!("{other:?}"),
        };
    let (items, more) = scan(&kv, "k", u64::MAX);
    assert!(items.len() as u64 == MAX_SCAN && more && items.is_sorted());
    let (items, more) = scan(&kv, "k000", 10);
    assert!(items.len() == 10 && !more, "the next key has another prefix");
    assert_eq!(scan(&kv, "k", 0), (vec![], true));
    assert_eq!(scan(&kv, "x", 9), (vec![], false));

    for number in 0..8 {
        kv.apply(
            Index(1),
            &KvCommand::Put { key: bytes(&format!("l{number}")), value: vec![0; MAX_VALUE].into() },
        );
    }
    let (items, more) = scan(&kv, "l", 100);
    assert!(more && items.len() == MAX_SCAN_BYTES / MAX_VALUE);
}

#[test]
fn a_scan_stops_when_its_keys_and_values_reach_the_size_limit_exactly() {
    let mut kv = Kv::default();
    let value = Bytes::from(vec![0; MAX_SCAN_BYTES / 4 - 1]);
    for key in ["a", "b", "c", "d", "e"] {
        kv.apply(Index(1), &KvCommand::Put { key: bytes(key), value: value.clone() });
    }
    let answer = kv.query(&KvQuery::Scan { prefix: bytes(""), limit: 9 });
    assert!(matches!(answer, KvAnswer::Entries { items, more: true } if items.len() == 4));
}

#[test]
fn a_scan_continues_after_any_key() {
    let mut kv = Kv::default();
    for key in ["j", "k", "k1", "k3", "l"] {
        kv.apply(Index(1), &KvCommand::Put { key: bytes(key), value: bytes("") });
    }
    let after = |after, limit| {
        let prefix = bytes("k");
        let after = bytes(after);
        match kv.query(&KvQuery::ScanAfter { prefix, after, limit }) {
            KvAnswer::Entries { items, more } => {
                (items.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), more)
            }
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(after("a", 9), (vec![bytes("k"), bytes("k1"), bytes("k3")], false));
    assert_eq!(after("k", 1), (vec![bytes("k1")], true));
    assert_eq!(after("k2", 9), (vec![bytes("k3")], false), "k2 is absent");
    assert_eq!(after("k3", 9), (vec![], false));
    assert_eq!(after("z", 9), (vec![], false));
}

#[test]
fn a_scan_finds_every_key_with_its_prefix_whatever_the_last_byte() {
    let mut kv = Kv::default();
    let keys: [&'static [u8]; 5] = [b"k", b"k\xff", b"k\xff\xff", b"l", b"\xff"];
    for key in keys {
        kv.apply(Index(1), &KvCommand::Put { key: Bytes::from_static(key), value: bytes("") });
    }
    let scans: [(&'static [u8], &[&[u8]]); 4] =
        [(b"", &keys), (b"k", &keys[..3]), (b"k\xff", &keys[1..3]), (b"\xff", &keys[4..])];
    for (prefix, expected) in scans {
        match kv.query(&KvQuery::Scan { prefix: Bytes::from_static(prefix), limit: 9 }) {
            KvAnswer::Entries { items, more: false } => {
                let found: Vec<Bytes> = items.into_iter().map(|(key, _)| key).collect();
                assert_eq!(found, expected);
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn size_limits_are_exact() {
    let put = |key: usize, value: usize| KvCommand::Put {
        key: vec![0; key].into(),
        value: vec![0; value].into(),
    };
    assert!(put(MAX_KEY, MAX_VALUE).admit().is_ok());
    assert!(put(MAX_KEY + 1, 0).admit().is_err() && put(0, MAX_VALUE + 1).admit().is_err());
    let mut kv = Kv::default();
    kv.apply(Index(1), &put(1, MAX_VALUE));
    let before = kv.clone();
    let append = KvCommand::Append { key: vec![0].into(), value: bytes("x") };
    assert!(matches!(kv.apply(Index(2), &append), KvReply::TooLarge(_)));
    assert_eq!((kv.digest(), kv.get(&[0])), (before.digest(), before.get(&[0])));
}

/// Retries an append. Returns the outcome of the retry, and the value after the retry. The log
/// contains the append, `between` commands of another session, and the append again. With
/// `across_snapshot`, the replica is restored from a snapshot before the retry.
#[cfg(feature = "zoo")]
fn retried(
    bug: Option<Bug>,
    between: u64,
    across_snapshot: bool,
) -> (ApplyOutcome<KvReply>, Vec<u8>) {
    let config = ServiceConfig { bug, ..ServiceConfig::default() };
    let mut replica = Replica::<Kv>::new(config, config);
    let mut index = Index(0);
    let mut apply = |replica: &mut Replica<Kv>, entry: LogCommand<KvCommand>| {
        index = index.next();
        replica.apply(index, &labgob::encode(&entry).unwrap())
    };
    let operate =
        |session, seq, command| LogCommand::Operate { session: SessionId(session), seq, command };
    let append = || operate(1, 1, KvCommand::Append { key: bytes("a"), value: bytes("x") });
    apply(&mut replica, LogCommand::Register { capacity: 9 });
    apply(&mut replica, LogCommand::Register { capacity: 9 });
    apply(&mut replica, append());
    for seq in 1..=between {
        apply(&mut replica, operate(2, seq, KvCommand::Put { key: bytes("b"), value: bytes("") }));
    }
    if across_snapshot {
        let snapshot = replica.snapshot();
        replica = Replica::restore(config, config, Index(3 + between), &snapshot).unwrap();
    }
    let outcome = apply(&mut replica, append());
    let value = replica.machine().get(b"a").0.unwrap().to_vec();
    (outcome, value)
}

#[test]
#[cfg(feature = "zoo")]
fn with_a_bug_in_duplicate_detection_a_retried_command_is_executed_twice() {
    let correct = ApplyOutcome::Executed(Index(3), KvReply::Written { version: 1 });
    let once = b"x";
    let twice = b"xx";
    for (between, across) in [(0, false), (0, true), (20, false), (20, true)] {
        assert_eq!(retried(None, between, across), (correct.clone(), once.to_vec()));
    }
    let executes_twice = |bug, between, across| retried(Some(bug), between, across).1 == twice;
    assert!(executes_twice(Bug::NoDedup, 0, false));
    assert!(executes_twice(Bug::DedupOnlyAtSubmit, 0, false));
    assert!(
        executes_twice(Bug::DedupNotInSnapshot, 0, true)
            && !executes_twice(Bug::DedupNotInSnapshot, 20, false)
    );
    assert!(
        executes_twice(Bug::DedupWindowTooSmall, 20, false)
            && !executes_twice(Bug::DedupWindowTooSmall, 5, true)
    );
}

#[test]
#[cfg(feature = "zoo")]
fn with_the_planted_bug_a_duplicate_gets_the_reply_of_an_empty_state() {
    let config = ServiceConfig { bug: Some(Bug::DedupLosesReply), ..ServiceConfig::default() };
    let mut replica = Replica::<Kv>::new(config, config);
    let mut apply = |index, entry: LogCommand<KvCommand>| {
        replica.apply(Index(index), &labgob::encode(&entry).unwrap());
        replica.cached_reply(SessionId(1), 2, &KvCommand::Delete { key: bytes("a") }, true)
    };
    let command = KvCommand::Put { key: bytes("a"), value: bytes("x") };
    let put = |seq| LogCommand::Operate { session: SessionId(1), seq, command: command.clone() };
    apply(1, LogCommand::Register { capacity: 9 });
    apply(2, put(1));
    assert_eq!(
        apply(3, put(2)),
        Some(ApplyOutcome::Executed(Index(3), KvReply::Written { version: 2 }))
    );
    let again = replica.apply(Index(4), &labgob::encode(&put(2)).unwrap());
    assert_eq!(again, ApplyOutcome::Executed(Index(4), KvReply::Written { version: 1 }));
}
