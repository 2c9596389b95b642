//! The persister on disks that lose, keep and tear pending data, and on corrupted disks.

use crate::world::{S1, boot_fn, world};
use labrpc::persister::{
    LastSave, Persister, PersisterBug, RecoveryError, Saver, SnapshotId, read_snapshot, verify_file,
};
use labrpc::sim::{
    DiskConditions, DurationRange, NetConditions, SimCommand, SimDuration, SimHandle,
};
use labrpc::{Env, Time};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// What the test knows about a node that writes numbered records.
#[derive(Default, Clone, Debug)]
struct Known {
    /// Records below this number may have been written.
    written: u64,
    /// Records below this number were reported durable.
    durable: u64,
    /// The possible first records of the log. They differ if the node crashed during a rewrite,
    /// which drops earlier records.
    dropped: (u64, u64),
    boots: u32,
    torn: u32,
    /// The errors of boots that refused the disk.
    refused: Vec<String>,
}

type SharedKnown = Arc<Mutex<Known>>;

fn number(record: &[u8]) -> u64 {
    u64::from_le_bytes(record[..8].try_into().unwrap())
}

/// Records of very different sizes, so that frames cross sectors in many ways.
fn record(n: u64) -> Vec<u8> {
    let mut record = n.to_le_bytes().to_vec();
    record.resize(8 + (n * 37 % 900) as usize, n as u8);
    record
}

/// Opens the log, compares it with the expected state, and appends records until the node crashes.
async fn write_until_the_crash(env: Env, known: SharedKnown, bug: Option<PersisterBug>) {
    let (mut persister, records) = match Persister::open(env.disk(), "S1", bug).await {
        Ok(opened) => opened,
        Err(refused) => {
            known.lock().unwrap().refused.push(refused.to_string());
            return;
        }
    };
    let numbers: Vec<u64> = records.iter().map(number).collect();
    let mut next = {
        let mut known = known.lock().unwrap();
        known.boots += 1;
        let first = numbers.first().copied().unwrap_or(0);
        let end = numbers.last().map_or(0, |last| last + 1);
        assert!(
            numbers.windows(2).all(|pair| pair[1] == pair[0] + 1),
            "records are missing: {numbers:?}"
        );
        assert!(records.iter().all(|bytes| bytes == record(number(bytes))), "a record has changed");
        assert!(
            first == known.dropped.0 || first == known.dropped.1,
            "unexpected first record {first}: {known:?}"
        );
        assert!(end >= known.durable, "durable records are lost: found {end}, {known:?}");
        assert!(end <= known.written, "the log contains records that were never written");
        known.torn += u32::from(end < known.written);
        (known.written, known.durable, known.dropped) = (end, end, (first, first));
        end
    };
    let mut rng = env.rng("writer");
    loop {
        let batch: Vec<Vec<u8>> = (next..next + rng.in_range(1..=4)).map(record).collect();
        next += batch.len() as u64;
        known.lock().unwrap().written = next;
        persister.append(batch.iter().map(|record| &record[..])).await.expect("a healthy disk");
        persister.sync().await.expect("a healthy disk");
        known.lock().unwrap().durable = next;
        if next > 2 && rng.chance(200_000) {
            let kept: Vec<Vec<u8>> = (next - 2..next).map(record).collect();
            known.lock().unwrap().dropped.1 = next - 2;
            persister.rewrite(kept.iter().map(|record| &record[..])).await.expect("a healthy disk");
            known.lock().unwrap().dropped.0 = next - 2;
        }
    }
}

/// Crashes the node many times at random moments, with and without a power failure. Returns the
/// final state.
fn torture(seed: u64, bug: Option<PersisterBug>) -> Known {
    let disk = DiskConditions {
        write: DurationRange::of(SimDuration::ZERO, SimDuration::micros(300)),
        sync: DurationRange::of(SimDuration::micros(100), SimDuration::micros(900)),
        ..DiskConditions::default()
    };
    let known = SharedKnown::default();
    let shared = known.clone();
    world(seed, NetConditions::default(), move |sim: SimHandle| async move {
        sim.add_node(S1, disk, boot_fn(move |env| write_until_the_crash(env, shared.clone(), bug)));
        for n in 0..30u64 {
            sim.execute(SimCommand::Boot { node: S1 });
            sim.sleep(Duration::from_micros(500 + (seed * 7_919 + n * 104_729) % 9_000)).await;
            sim.execute(SimCommand::Crash { node: S1, power: !(seed + n).is_multiple_of(3) });
        }
    });
    known.lock().unwrap().clone()
}

#[test]
fn synced_records_survive_power_failures_and_pending_ones_survive_as_a_prefix() {
    let (mut torn, mut boots) = (0, 0);
    for seed in 0..100 {
        let known = torture(seed, None);
        assert!(
            known.refused.is_empty(),
            "seed {seed}: a power failure must not look like damage: {:?}",
            known.refused
        );
        torn += known.torn;
        boots += known.boots;
    }
    assert!(boots > 2_500 && torn > 300, "too few torn tails: {torn} in {boots} boots");
}

/// The number of runs, out of 20, in which a planted bug was detected by an assertion or by the
/// persister itself.
#[cfg(feature = "zoo")]
fn detections(bug: PersisterBug) -> usize {
    let detects = |seed| {
        std::panic::catch_unwind(|| torture(seed, Some(bug)))
            .map_or(true, |known| !known.refused.is_empty())
    };
    (0..20).filter(|&seed| detects(seed)).count()
}

#[test]
#[cfg(feature = "zoo")]
fn the_power_failure_test_detects_a_missing_sync() {
    assert_eq!(detections(PersisterBug::NoFsync), 20);
}

#[test]
#[cfg(feature = "zoo")]
fn the_power_failure_test_detects_a_rewrite_in_place() {
    assert!(detections(PersisterBug::TornStateFile) > 10);
}

/// Writes a log of several synced batches and a snapshot, calls `damage`, and boots again. Returns
/// the number of records that the second boot reads, or its error.
fn reopen_after(damage: impl Fn(&SimHandle) + Send + 'static) -> Result<usize, RecoveryError> {
    let outcome = Arc::new(Mutex::new(None));
    let shared = outcome.clone();
    world(1, NetConditions::default(), move |sim| async move {
        sim.add_node(
            S1,
            DiskConditions::default(),
            boot_fn(move |env| {
                let shared = shared.clone();
                async move {
                    let opened = Persister::open(env.disk(), "S1", None).await;
                    if env.boot().0 > 1 {
                        let read = async {
                            let (persister, records) = opened?;
                            persister.snapshots().read(SnapshotId(1, 1)).await?;
                            Ok(records.len())
                        };
                        *shared.lock().unwrap() = Some(read.await);
                        return;
                    }
                    let (mut persister, _) = opened.unwrap();
                    persister.snapshots().write(SnapshotId(1, 1), &[5; 3_000]).await.unwrap();
                    for n in 0..10 {
                        persister.append([&record(n)[..]].into_iter()).await.unwrap();
                        persister.sync().await.unwrap();
                    }
                }
            }),
        );
        sim.execute(SimCommand::Boot { node: S1 });
        sim.sleep_until(Time::from_nanos(1_000_000_000)).await;
        sim.execute(SimCommand::Crash { node: S1, power: true });
        damage(&sim);
        sim.execute(SimCommand::Boot { node: S1 });
        sim.sleep(Duration::from_secs(1)).await;
    });
    let outcome = outcome.lock().unwrap().take();
    outcome.expect("the second boot read its disk")
}

fn flip(sim: &SimHandle, file: &str, offset: u64) {
    sim.execute(SimCommand::Corrupt { node: S1, file: file.into(), offset });
}

#[test]
fn a_healthy_disk_is_accepted() {
    assert_eq!(reopen_after(|_| {}), Ok(10));
}

#[test]
fn damage_to_durable_records_is_an_error_with_file_offset_and_advice() {
    for offset in [0, 5, 40, 100, 700, 1_500] {
        let refused = reopen_after(move |sim| flip(sim, "log-", offset)).unwrap_err().to_string();
        for needle in
            ["`log-00000001` is damaged at offset", "known to be durable", "add a new node"]
        {
            assert!(refused.contains(needle), "offset {offset}: {refused}");
        }
    }
}

#[test]
fn a_damaged_snapshot_is_refused() {
    for offset in [0, 50, 1_000, 3_000] {
        let refused = reopen_after(move |sim| flip(sim, "snap-", offset)).unwrap_err();
        assert!(matches!(refused, RecoveryError::Damaged { .. }), "offset {offset}: {refused}");
    }
}

#[test]
fn a_missing_log_is_never_mistaken_for_a_fresh_node() {
    let gone = |name: &'static str, snapshot: bool| {
        let outcome = Arc::new(Mutex::new(None));
        let shared = outcome.clone();
        world(1, NetConditions::default(), move |sim| async move {
            sim.add_node(
                S1,
                DiskConditions::default(),
                boot_fn(move |env| {
                    let shared = shared.clone();
                    async move {
                        let (disk, boot) = (env.disk(), env.boot().0);
                        if boot == 2 {
                            disk.remove(name).await.unwrap();
                        }
                        let opened = Persister::open(disk, "S1", None).await;
                        match (boot, opened) {
                            (1, Ok((persister, _))) if snapshot => {
                                persister
                                    .snapshots()
                                    .write(SnapshotId(1, 1), b"state")
                                    .await
                                    .unwrap();
                            }
                            (1, opened) => assert!(opened.is_ok()),
                            (_, opened) => {
                                *shared.lock().unwrap() =
                                    opened.err().map(|refused| refused.to_string())
                            }
                        }
                    }
                }),
            );
            for _ in 0..2 {
                sim.execute(SimCommand::Boot { node: S1 });
                sim.sleep(Duration::from_secs(1)).await;
                sim.execute(SimCommand::Crash { node: S1, power: false });
            }
        });
        let refused = outcome.lock().unwrap().take();
        refused.expect("it was refused")
    };
    let refused = gone("log-00000001", true);
    assert!(refused.starts_with("the log is missing, but the snapshot"), "{refused}");
    let refused = gone("log-00000001", false);
    assert!(refused.starts_with("the log is missing, but the file `identity`"), "{refused}");
}

/// The disk content of a node after it has run this function.
pub fn disk_after<F>(act: impl Fn(Env) -> F + Send + Sync + 'static) -> BTreeMap<String, Vec<u8>>
where
    F: Future<Output = ()> + Send + 'static,
{
    let image = Arc::new(Mutex::new(BTreeMap::new()));
    let (shared, act) = (image.clone(), Arc::new(act));
    world(1, NetConditions::default(), move |sim| async move {
        let boot = boot_fn(move |env: Env| {
            let (shared, act) = (shared.clone(), act.clone());
            async move {
                act(env.clone()).await;
                for name in env.disk().list().await.unwrap() {
                    let content = env.disk().read(&name).await.unwrap();
                    shared.lock().unwrap().insert(name, content);
                }
            }
        });
        crate::world::start(&sim, S1, boot);
        sim.sleep(Duration::from_secs(1)).await;
    });
    let image = image.lock().unwrap();
    image.clone()
}

#[test]
fn a_snapshot_is_accepted_only_complete_with_the_right_name_and_owner() {
    let image = disk_after(|env| async move {
        let (persister, _) = Persister::open(env.disk(), "S1", None).await.unwrap();
        persister.snapshots().write(SnapshotId(7, 2), b"state").await.unwrap();
    });
    let file = "snap-00000007-00000002";
    assert_eq!(read_snapshot(&image, SnapshotId(7, 2), "S1"), Ok(b"state".to_vec()));
    let refused = read_snapshot(&image, SnapshotId(7, 2), "S2").unwrap_err();
    assert_eq!(
        refused.to_string(),
        format!("`{file}` was written by S1, not by S2: check the directory and the release")
    );
    // The content of one snapshot under the name of another.
    for other in [SnapshotId(7, 3), SnapshotId(8, 2), SnapshotId(7, 2 << 32), SnapshotId(2, 7)] {
        let name = format!("snap-{:08x}-{:08x}", other.0, other.1);
        let image = BTreeMap::from([(name.clone(), image[file].clone())]);
        match read_snapshot(&image, other, "S1") {
            Err(RecoveryError::Damaged { file, .. }) => assert_eq!(file, name),
            found => panic!("{other:?}: {found:?}"),
        }
    }
    let whole = &image[file];
    let harmed = [
        [&whole[..], b"x"].concat(),
        [&whole[..], whole].concat(),
        whole[..whole.len() - 1].to_vec(),
    ];
    for bytes in harmed.into_iter().chain([vec![]]) {
        match read_snapshot(
            &BTreeMap::from([(file.to_string(), bytes.clone())]),
            SnapshotId(7, 2),
            "S1",
        ) {
            Err(RecoveryError::Damaged { file: named, .. }) => assert_eq!(named, file),
            found => panic!("{} bytes of {}: {found:?}", bytes.len(), whole.len()),
        }
    }
}

#[test]
fn each_file_is_verified_by_itself() {
    let image = disk_after(|env| async move {
        let (mut persister, _) = Persister::open(env.disk(), "S1", None).await.unwrap();
        persister.snapshots().write(SnapshotId(7, 2), b"state").await.unwrap();
        for record in [b"one", b"two"] {
            persister.append_and_sync(std::iter::once(&record[..])).await.unwrap();
        }
    });
    let names: Vec<&str> = image.keys().map(String::as_str).collect();
    assert_eq!(names, ["identity", "log-00000001", "snap-00000007-00000002"]);
    for (name, intact) in &image {
        let length = intact.len() as u64;
        assert_eq!(verify_file(name, intact, "S1"), Ok(Some(length)));
        let wrong = verify_file(name, intact, "S2");
        assert!(matches!(wrong, Err(RecoveryError::WrongOwner { .. })), "{wrong:?}");
        let mut harmed = intact.clone();
        harmed[20] ^= 1;
        match verify_file(name, &harmed, "S1") {
            Err(RecoveryError::Damaged { file, damage }) => {
                assert_eq!((&file, damage.offset), (name, 0))
            }
            found => panic!("{name}: {found:?}"),
        }
    }
    // The end of a log can be torn.
    let log = &image["log-00000001"];
    let torn = [&log[..], b"unfinished"].concat();
    assert_eq!(verify_file("log-00000001", &torn, "S1"), Ok(Some(log.len() as u64)));
    for other in ["log-00000002.tmp", "BOOTS"] {
        assert_eq!(verify_file(other, b"anything", "S1"), Ok(None));
    }
}

/// A node that opens the directory of another node must change nothing in it, not even files that
/// look like leftovers.
#[test]
fn opening_the_directory_of_another_node_removes_nothing() {
    let image = disk_after(|env| async move {
        drop(Persister::open(env.disk(), "S1", None).await.unwrap());
        env.disk().append("log-00000002.tmp", b"half a rewrite".to_vec()).await.unwrap();
        assert!(matches!(
            Persister::open(env.disk(), "S2", None).await,
            Err(RecoveryError::WrongOwner { .. })
        ));
    });
    assert!(image.contains_key("log-00000002.tmp"));
    let image = disk_after(|env| async move {
        drop(Persister::open(env.disk(), "S1", None).await.unwrap());
        env.disk().append("log-00000002.tmp", b"half a rewrite".to_vec()).await.unwrap();
        drop(Persister::open(env.disk(), "S1", None).await.unwrap());
    });
    assert_eq!(image.keys().collect::<Vec<_>>(), ["identity", "log-00000001"]);
}

/// A crash during the first start must not look like a lost log.
#[test]
fn an_interrupted_first_start_is_repeated() {
    for after in (50..3_000).step_by(50) {
        let opened = Arc::new(Mutex::new(None));
        let shared = opened.clone();
        world(after, NetConditions::default(), move |sim| async move {
            let boot = boot_fn(move |env: Env| {
                let shared = shared.clone();
                async move {
                    let outcome = Persister::open(env.disk(), "S1", None).await;
                    if env.boot().0 > 1 {
                        *shared.lock().unwrap() = Some(outcome.map(|(_, records)| records.len()));
                    }
                }
            });
            crate::world::start(&sim, S1, boot);
            sim.sleep(Duration::from_micros(after)).await;
            sim.execute(SimCommand::Crash { node: S1, power: true });
            sim.execute(SimCommand::Boot { node: S1 });
            sim.sleep(Duration::from_secs(1)).await;
        });
        assert_eq!(*opened.lock().unwrap(), Some(Ok(0)), "interrupted after {after} us");
    }
}

#[test]
fn the_directory_of_another_node_is_refused() {
    let outcome = Arc::new(Mutex::new(None));
    let shared = outcome.clone();
    world(1, NetConditions::default(), move |sim| async move {
        sim.add_node(
            S1,
            DiskConditions::default(),
            boot_fn(move |env| {
                let shared = shared.clone();
                async move {
                    drop(Persister::open(env.disk(), "cluster 7, S1", None).await);
                    let refused = Persister::open(env.disk(), "cluster 8, S1", None).await.err();
                    *shared.lock().unwrap() = refused.map(|refused| refused.to_string());
                }
            }),
        );
        sim.execute(SimCommand::Boot { node: S1 });
        sim.sleep(Duration::from_secs(1)).await;
    });
    let refused = outcome.lock().unwrap().take().unwrap();
    assert_eq!(
        refused,
        "`identity` was written by cluster 7, S1, not by cluster 8, S1: check the directory and the release"
    );
}

/// Checks that the last crash left the old pair of state and snapshot or the new one, and then
/// saves pairs until the next crash.
async fn save_pairs(env: Env, last: Arc<Mutex<(u64, u64)>>) {
    let (mut saver, saved) = Saver::open(env.disk(), "S1", None)
        .await
        .expect("a power failure must not look like damage");
    let mut n = match saved {
        LastSave { state, .. } if state.is_empty() => 0,
        LastSave { state, snapshot } => {
            let n = number(&state);
            let expected = n / 3;
            assert_eq!(
                snapshot.first().map_or(0, |_| number(&snapshot)),
                expected,
                "state {n} has the wrong snapshot"
            );
            n
        }
    };
    {
        let last = last.lock().unwrap();
        assert!(n == last.0 || n == last.1, "found {n}, saved {last:?}");
    }
    loop {
        n += 1;
        *last.lock().unwrap() = (n - 1, n);
        let snapshot =
            n.is_multiple_of(3).then(|| [(n / 3).to_le_bytes().to_vec(), vec![1; 500]].concat());
        saver
            .save(&[n.to_le_bytes().to_vec(), vec![2; 700]].concat(), snapshot.as_deref())
            .await
            .unwrap();
        *last.lock().unwrap() = (n, n);
    }
}

#[test]
fn a_state_and_its_snapshot_survive_crashes_as_a_pair() {
    for seed in 0..50u64 {
        world(seed, NetConditions::default(), move |sim| async move {
            let last = Arc::new(Mutex::new((0, 0)));
            let saves = last.clone();
            sim.add_node(
                S1,
                DiskConditions::default(),
                boot_fn(move |env| save_pairs(env, last.clone())),
            );
            for n in 0..20u64 {
                sim.execute(SimCommand::Boot { node: S1 });
                sim.sleep(Duration::from_micros(700 + (seed * 7_919 + n * 104_729) % 15_000)).await;
                sim.execute(SimCommand::Crash { node: S1, power: !(seed + n).is_multiple_of(3) });
            }
            assert!(saves.lock().unwrap().0 > 20, "too few saves: {saves:?}");
        });
    }
}
