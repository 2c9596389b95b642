//! The oracle decodes disks as `docs/reference/disk-format.md` describes them. These tests compare
//! the results with those of the servers' own code, for disks that a server has written, and for
//! torn and damaged ones.

use crate::common::bare_world::{S1, boot_fn, start, world};
use bytes::Bytes;
use labrpc::persister::Persister;
use labrpc::sim::NetConditions;
use labrpc::{EntryPayload, Env, Members, NodeId, Rng};
use shardlab::raft::disk_decoder::DecodedDisk;
use shardlab::raft::lab::ShardlabRaft;
use shardlab::raft::{
    Entry, EntryId, HardState, Index, LogWrite, Membership, Payload, Saved, SnapshotMeta,
    SnapshotSource, SnapshotWrite, Term, Write, storage,
};
use sim::system::{Recovered, SystemUnderTest};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const OWNER: &str = "raft S1";
const HEALTHY: &str = "the disk has no faults";
const SEEDS: u64 = 10;

/// The files of a disk.
type Files = BTreeMap<String, Vec<u8>>;

/// The state that both decoders find on a disk. `None` if both refuse the disk.
fn read(files: &Files) -> Option<Recovered> {
    let decoded = DecodedDisk::read(files, OWNER).map(|disk| disk.state);
    match (ShardlabRaft.recover(S1, files), decoded) {
        (Ok(own), Ok(decoded)) => {
            assert_eq!(own, decoded, "the server (left) and the oracle (right) differ");
            Some(own)
        }
        (Err(_), Err(_)) => None,
        (own, decoded) => panic!("the server finds {own:?}, but the oracle finds {decoded:?}"),
    }
}

// --- known bytes

/// The fields of each frame: magic number, checksum, length, offset, mark, chain, record.
const DISK: [(&str, &str); 3] = [
    (
        "identity",
        "534c0100 97ba2a71 25000000 0000000000000000 0000000000000000 544e4449
            02 3100000000000000 07 72616674205331",
    ),
    (
        "log-00000001",
        "534c0100 9900e289 25000000 0000000000000000 0000000000000000 01000000
            02 3100000000000000 07 72616674205331
        534c0100 4ce4b650 18000000 3100000000000000 3100000000000000 9900e289 01 01 01 02
        534c0100 cebb25e2 18000000 5500000000000000 5500000000000000 4ce4b650 03 01 01 00
        534c0100 74094221 20000000 7900000000000000 5500000000000000 cebb25e2
            03 01 02 01 07 70757420782031
        534c0100 6eed67d6 1e000000 a500000000000000 a500000000000000 74094221
            03 01 03 02 03 01 02 03 01 04
        534c0100 99e79633 19000000 cf00000000000000 a500000000000000 6eed67d6 03 01 04 01 00
        534c0100 0490def8 1c000000 f400000000000000 f400000000000000 99e79633
            00 01 02 03 01 02 03 00
        534c0100 545941ce 17000000 1c01000000000000 1c01000000000000 0490def8 01 07 00
        534c0100 125f2378 16000000 3f01000000000000 1c01000000000000 545941ce 02 03
        534c0100 e20d01aa 18000000 6101000000000000 6101000000000000 125f2378 03 07 04 00",
    ),
    (
        "snap-00000002-00000001",
        "534c0100 3ed05f89 25000000 0000000000000000 0000000000000000 d879f071
            02 5600000000000000 07 72616674205331
        534c0100 ed398864 19000000 3100000000000000 0000000000000000 3ed05f89 7374617465",
    ),
];

fn from_hex(text: &str) -> Vec<u8> {
    let digits: Vec<u32> = text.chars().filter_map(|digit| digit.to_digit(16)).collect();
    digits.chunks(2).map(|pair| (pair[0] << 4 | pair[1]) as u8).collect()
}

#[test]
fn known_bytes_are_decoded_as_described() {
    let files = Files::from(DISK.map(|(name, text)| (name.to_string(), from_hex(text))));
    let members = Members::new([1, 2, 3].map(NodeId).into(), vec![NodeId(4)]);
    let expected = Recovered {
        term: Term(7),
        vote: None,
        snapshot: Some((Index(2), Term(1), Bytes::from_static(b"state"))),
        entries: vec![
            (Index(3), Term(1), EntryPayload::Membership(Box::new(members))),
            (Index(4), Term(7), EntryPayload::Noop),
        ],
    };
    assert_eq!(read(&files), Some(expected));
    for lost in ["log-00000001", "snap-00000002-00000001"] {
        let mut files = files.clone();
        files.remove(lost);
        assert_eq!(read(&files), None, "{lost} is missing");
    }
}

// --- random disks

/// Draws the writes of a server.
struct Author {
    rng: Rng,
    /// The state after all writes so far.
    saved: Saved,
}

impl Author {
    fn write(&mut self) -> Write {
        let (rng, saved) = (&mut self.rng, &self.saved);
        let hard_state = rng.chance(300_000).then(|| HardState {
            term: saved.hard_state.term.next(),
            vote: rng.chance(500_000).then(|| NodeId(rng.in_range(1..=300) as u32)),
        });
        let HardState { term, .. } = hard_state.unwrap_or(saved.hard_state);
        let mut write = Write { seq: 1, snapshot: None, hard_state, log: None };
        let last = saved.last().index;
        match rng.below(10) {
            0 if !saved.entries.is_empty() => {
                let last = rng.pick(&saved.entries).id;
                write.snapshot = Some(snapshot(last, membership_at(saved, last.index)));
            }
            1 => {
                let last = EntryId::new(term, Index(last.0 + rng.in_range(1..=300)));
                write.snapshot = Some(snapshot(last, membership(rng)));
            }
            kind => {
                let base = saved.snapshot.as_ref().map_or(0, |meta| meta.last.index.0);
                let after = if kind < 5 { rng.in_range(base..=last.0) } else { last.0 };
                let indexes = after + 1..=after + rng.below(4);
                let entries = indexes.map(|index| {
                    let id = EntryId::new(term, Index(index));
                    Entry { id, payload: payload(rng) }
                });
                write.log = Some(LogWrite { after: Index(after), entries: entries.collect() });
            }
        }
        write
    }
}

fn snapshot(last: EntryId, membership: Membership) -> SnapshotWrite {
    let source = SnapshotSource::Service(last.index);
    SnapshotWrite { meta: SnapshotMeta { last, membership }, source }
}

fn payload(rng: &mut Rng) -> Payload {
    match rng.below(4) {
        0 => Payload::Noop,
        1 => Payload::Membership(membership(rng)),
        _ => Payload::Command(vec![b'x'; rng.below(40) as usize].into()),
    }
}

fn membership(rng: &mut Rng) -> Membership {
    let learner = NodeId(rng.in_range(3..=400) as u32);
    Membership { voters: vec![NodeId(1), NodeId(2)], learners: vec![learner] }
}

/// The membership in force at an entry of the log.
fn membership_at(saved: &Saved, index: Index) -> Membership {
    let mut covered = saved.entries.iter().rev().filter(|entry| entry.id.index <= index);
    let latest = covered.find_map(|entry| match &entry.payload {
        Payload::Membership(membership) => Some(membership),
        _ => None,
    });
    let earlier = saved.snapshot.as_ref().map(|meta| &meta.membership);
    latest.or(earlier).cloned().unwrap_or_else(|| Membership::of([NodeId(1)]))
}

/// Writes with the storage code of a server, and stores a copy of the disk after each write.
async fn write_at_random(env: Env, copies: Arc<Mutex<Vec<Files>>>) {
    let (mut persister, _) = Persister::open(env.disk(), OWNER, None).await.expect(HEALTHY);
    let mut author = Author { rng: env.rng("author"), saved: Saved::default() };
    for _ in 0..20 {
        let write = author.write();
        let id = write.snapshot.as_ref().map(|snapshot| storage::snapshot_id(snapshot.meta.last));
        if let Some(id) = id {
            persister.snapshots().write(id, b"the state of the service").await.expect(HEALTHY);
        }
        let records = storage::records(&write);
        persister.append_and_sync(records.iter()).await.expect(HEALTHY);
        if id.is_some() {
            persister.snapshots().remove_others(id).await.expect(HEALTHY);
        }
        for record in records.iter() {
            let record = storage::decode(record).expect("the record was just encoded");
            author.saved.replay(record).expect("the log has no gap");
        }
        if author.rng.chance(100_000) {
            let state = storage::records_of(&author.saved);
            persister.rewrite(state.iter()).await.expect(HEALTHY);
        }
        let mut files = Files::new();
        for name in env.disk().list().await.expect(HEALTHY) {
            let content = env.disk().read(&name).await.expect(HEALTHY);
            files.insert(name, content);
        }
        copies.lock().expect("the lock is not poisoned").push(files);
    }
}

/// The disk of a server after each of its writes.
fn disks(seed: u64) -> Vec<Files> {
    let copies = Arc::new(Mutex::new(Vec::new()));
    let shared = copies.clone();
    world(seed, NetConditions::default(), move |lab| async move {
        start(&lab, S1, boot_fn(move |env| write_at_random(env, shared.clone())));
        lab.sleep(Duration::from_secs(10)).await;
    });
    let disks = std::mem::take(&mut *copies.lock().expect("the lock is not poisoned"));
    assert_eq!(disks.len(), 20, "seed {seed}: the server must complete its writes");
    disks
}

/// The decoder accepts each disk that the server writes, and the reported changes add up to the
/// state.
#[test]
fn the_decoder_follows_each_write_of_a_server() {
    for seed in 0..SEEDS {
        let mut followed = DecodedDisk::default();
        let mut state = Recovered::default();
        for files in disks(seed) {
            if followed.has_newest_log(&files) {
                let mut changes = Vec::new();
                assert_eq!(followed.follow(&files, &mut changes), Ok(()), "seed {seed}");
                changes.iter().for_each(|change| state.apply(change));
            } else {
                followed = DecodedDisk::read(&files, OWNER).expect("the disk is intact");
                state = followed.state.clone();
            }
            assert_eq!(read(&files).as_ref(), Some(&followed.state), "seed {seed}");
            assert_eq!(state, followed.state, "seed {seed}");
        }
    }
}

#[test]
fn both_decoders_agree_on_logs_that_are_cut_or_damaged_at_any_byte() {
    let (mut accepted, mut refused) = (0, 0);
    for seed in 0..SEEDS {
        let mut files = disks(seed).pop().expect("the server has written");
        let names = files.keys().filter(|name| name.starts_with("log-"));
        let name = names.max().expect("there is a log").clone();
        let log = files[&name].clone();
        for at in 0..log.len() {
            let mut damaged = log.clone();
            damaged[at] ^= 1 << (at % 8);
            for content in [log[..at].to_vec(), damaged] {
                files.insert(name.clone(), content);
                let count = if read(&files).is_some() { &mut accepted } else { &mut refused };
                *count += 1;
            }
        }
    }
    assert!(accepted > 1_000 && refused > 1_000, "{accepted} accepted, {refused} refused");
}
