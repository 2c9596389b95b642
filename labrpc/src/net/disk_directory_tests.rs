//! Tests for properties that only a real directory has: names that lead outside, locks, boot
//! numbers and a full device.

use super::*;
use crate::boots::Incarnation;
use crate::id::NodeId;
use bytes::Bytes;

fn append(file: &str, bytes: &'static [u8]) -> DiskOp<'static> {
    DiskOp::Append { file: file.to_string().into(), bytes: Bytes::from_static(bytes) }
}

fn sync(file: &str) -> DiskOp<'static> {
    DiskOp::Sync { file: file.to_string().into() }
}

#[test]
fn names_outside_the_directory_and_reserved_names_are_rejected() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(&home.path().join("node")).unwrap();
    directory.count_boot(1).unwrap();
    directory.execute(append("fine", b"x")).unwrap();
    let outside = ["", ".", "..", "../f", "/etc/f", "a/b", "a\0b"];
    for name in outside.into_iter().chain(RESERVED) {
        let bad = DiskError::BadName(name.into());
        assert_eq!(directory.execute(append(name, b"x")), Err(bad.clone()));
        assert_eq!(directory.read(name), Err(bad.clone()));
        assert_eq!(directory.len(name), Err(bad.clone()));
        let rename = |from: &str, to: &str| DiskOp::Rename {
            from: from.to_string().into(),
            to: to.to_string().into(),
        };
        assert_eq!(directory.execute(rename("fine", name)), Err(bad.clone()));
        assert_eq!(directory.execute(rename(name, "other")), Err(bad));
    }
    assert_eq!(directory.list(), Ok(vec!["fine".to_string()]));
    assert_eq!(
        fs::read_dir(home.path()).unwrap().count(),
        1,
        "no file was created outside the node's directory"
    );
}

#[test]
fn a_name_has_at_most_255_bytes() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    let (longest, too_long) = ("n".repeat(255), "n".repeat(256));
    assert_eq!(directory.execute(append(&too_long, b"x")), Err(DiskError::BadName(too_long)));
    // Some file systems have a lower limit, which gives another error.
    assert_ne!(directory.execute(append(&longest, b"x")), Err(DiskError::BadName(longest)));
}

#[test]
fn only_one_process_can_lock_a_directory() {
    let home = tempfile::tempdir().unwrap();
    let mut one = Directory::open(home.path()).unwrap();
    let mut other = Directory::open(home.path()).unwrap();
    assert_eq!(one.lock(), Ok(()));
    assert_eq!(one.lock(), Ok(()), "locking again succeeds");
    assert_eq!(other.lock(), Err(DiskError::Locked));
    let _inherited = one.lock.as_ref().unwrap().try_clone().unwrap();
    drop(one);
    assert_eq!(other.lock(), Ok(()));
}

#[test]
fn boots_are_counted_and_a_damaged_file_is_an_error() {
    let home = tempfile::tempdir().unwrap();
    let count = |token| Directory::open(home.path()).unwrap().count_boot(token);
    let mut expected = BootHistory::default();
    for token in [7, 8, 9] {
        assert!(expected.add(token));
        assert_eq!(count(token).unwrap(), expected);
    }
    let file = home.path().join(BOOTS);
    let intact = fs::read(&file).unwrap();
    for at in 0..intact.len() {
        let mut damaged = intact.clone();
        damaged[at] ^= 1;
        fs::write(&file, damaged).unwrap();
        let refused = count(10).unwrap_err().to_string();
        assert!(refused.contains("`BOOTS` is damaged; replace the node"), "{refused}");
    }
    fs::write(&file, intact).unwrap();
    assert_eq!(count(10).unwrap().latest().boot, 4);
}

#[test]
fn unreadable_boots_are_never_mistaken_for_a_first_start() {
    let home = tempfile::tempdir().unwrap();
    let directory = Directory::open(home.path()).unwrap();
    for file in [BOOTS, PEERS] {
        // No user can read a link to itself, not even root.
        std::os::unix::fs::symlink(file, home.path().join(file)).unwrap();
    }
    assert!(directory.count_boot(7).is_err());
    assert!(directory.read_peers().is_err());
}

#[test]
fn a_node_that_a_peer_has_refused_does_not_start_again() {
    let home = tempfile::tempdir().unwrap();
    let directory = Directory::open(home.path()).unwrap();
    directory.count_boot(7).unwrap();
    directory.forbid_restart();
    for _ in 0..2 {
        let refused = directory.count_boot(8).unwrap_err().to_string();
        assert!(refused.starts_with("a peer has refused this node"), "{refused}");
        assert!(refused.contains("replace the node"), "{refused}");
    }
}

#[test]
fn the_boots_of_the_peers_survive_and_a_damaged_table_is_set_aside() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    let peer = NodeId(2);
    let known = PeerBoots([(peer, Incarnation { boot: 5, token: 77 })].into());
    directory.save_peers(&LatestBoots::from_disk(known.clone())).unwrap();
    assert_eq!(directory.read_peers().unwrap().to_save().0, known);
    let file = home.path().join(PEERS);
    let mut damaged = fs::read(&file).unwrap();
    *damaged.last_mut().unwrap() ^= 1;
    fs::write(&file, &damaged).unwrap();
    for _ in 0..2 {
        assert_eq!(directory.read_peers().unwrap().latest(peer), 0);
    }
    assert_eq!(fs::read(home.path().join(PEERS_DAMAGED)).unwrap(), damaged);
    assert_eq!(directory.list(), Ok(vec![]), "the files do not belong to the node");
}

#[test]
fn the_names_of_all_created_levels_are_synced() {
    let home = tempfile::tempdir().unwrap();
    let [one, two, three] = ["a", "a/b", "a/b/c"].map(|level| home.path().join(level));
    let sync = |path: &Path| {
        let mut synced = Vec::new();
        create_levels(path, &mut |dir| {
            synced.push(dir.to_path_buf());
            Ok(())
        })
        .unwrap();
        synced
    };
    let synced = sync(&three);
    assert!(three.is_dir());
    assert!(synced.ends_with(&[home.path().to_path_buf(), one, two.clone()]), "{synced:?}");
    // An interrupted call may have created the directory without a sync.
    assert_eq!(sync(&three), [two]);
    create_dir_durably(&three).unwrap();
}

#[test]
fn another_process_may_create_the_directory_first_but_not_a_file_with_its_name() {
    let home = tempfile::tempdir().unwrap();
    let [directory, file] = ["directory", "file"].map(|name| home.path().join(name));
    // The first sync runs after the check for the directory, and before its creation.
    create_levels(&directory, &mut |_| fs::create_dir_all(&directory)).unwrap();
    let refused = create_levels(&file, &mut |_| fs::write(&file, "")).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::AlreadyExists);
}

#[test]
fn an_unreadable_parent_is_accepted_only_if_the_directory_existed() {
    let home = tempfile::tempdir().unwrap();
    let create = |path: &Path, error: ErrorKind| create_levels(path, &mut |_| Err(error.into()));
    assert!(create(home.path(), ErrorKind::PermissionDenied).is_ok());
    assert!(create(home.path(), ErrorKind::Other).is_err());
    assert!(create(&home.path().join("new"), ErrorKind::PermissionDenied).is_err());
}

/// `/dev/full` rejects every write. After the first failure, operations on healthy files fail as
/// well.
#[test]
#[cfg(target_os = "linux")]
fn after_a_failed_write_every_operation_fails() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    directory.execute(append("f", b"kept")).unwrap();
    std::os::unix::fs::symlink("/dev/full", home.path().join("full")).unwrap();
    let full = DiskError::Full("full".into());
    assert_eq!(directory.execute(append("full", b"x")), Err(full.clone()));
    assert_eq!(directory.execute(append("f", b"more")), Err(full.clone()));
    assert_eq!(directory.execute(sync("f")), Err(full.clone()));
    assert_eq!(directory.execute(DiskOp::SyncDir), Err(full.clone()));
    assert_eq!(directory.read("f"), Err(full.clone()));
    assert_eq!(directory.list(), Err(full));
    assert_eq!(fs::read(home.path().join("f")).unwrap(), b"kept");
}

#[test]
#[cfg(target_os = "linux")]
fn after_a_failed_sync_no_other_sync_runs() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    directory.execute(append("f", b"x")).unwrap();
    // `/dev/null` does not support syncs and returns an error.
    std::os::unix::fs::symlink("/dev/null", home.path().join("null")).unwrap();
    let failed = DiskError::Failed("null".into());
    assert_eq!(directory.execute(sync("null")), Err(failed.clone()));
    assert_eq!(directory.execute(sync("f")), Err(failed));
    assert_eq!(directory.counts.syncs.load(Ordering::Relaxed), 0);
}

/// A sync of `/dev/null` fails, so an operation that succeeds here has omitted its sync.
#[test]
#[cfg(target_os = "linux")]
fn syncs_of_the_directory_and_of_drafts_reach_the_kernel() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    std::os::unix::fs::symlink("/dev/null", home.path().join("null")).unwrap();
    assert!(directory.replace("f", "null", b"x").is_err());
    assert!(!home.path().join("f").exists(), "the sync of a draft comes before its rename");
    directory.names = File::open("/dev/null").unwrap();
    assert!(directory.replace("f", "draft", b"x").is_err());
    assert!(home.path().join("f").exists(), "the sync of the directory comes after the rename");
    assert_eq!(directory.execute(DiskOp::SyncDir), Err(DiskError::Failed("the directory".into())));
}

/// An operation on a missing file loses no data.
#[test]
fn a_missing_file_is_an_error_that_does_not_stop_the_disk() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    let missing = DiskError::NotFound("f".into());
    assert_eq!(directory.execute(sync("f")), Err(missing.clone()));
    assert_eq!(directory.read("f"), Err(missing.clone()));
    let rename = DiskOp::Rename { from: "f".into(), to: "g".into() };
    assert_eq!(directory.execute(rename), Err(missing.clone()));
    assert_eq!(directory.execute(DiskOp::Remove { file: "f".into() }), Err(missing));
    assert_eq!(directory.execute(append("f", b"x")), Ok(()));
}

#[test]
fn a_preallocated_log_rarely_changes_its_length_and_recovers_all_records() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    directory.preallocates_log.store(true, Ordering::Relaxed);
    let (mut tail, mut lengths) = (crate::wal::Tail::new(1), Vec::new());
    for _ in 0..200 {
        let mut frame = Vec::new();
        tail.write_next(&mut frame, &[7; 10_000]);
        tail.synced();
        directory.execute(DiskOp::Append { file: "log-1".into(), bytes: frame.into() }).unwrap();
        lengths.extend(directory.len("log-1").ok().filter(|len| *len > PREALLOCATED as u64));
    }
    lengths.dedup();
    let scan = crate::wal::scan(&directory.read("log-1").unwrap(), 1).unwrap();
    assert_eq!((lengths.len(), scan.records.len(), scan.tail.end), (3, 200, tail.end));
}

#[test]
fn a_preallocated_log_has_the_bytes_of_a_plain_file_and_then_only_zeros() {
    let home = tempfile::tempdir().unwrap();
    let mut directory = Directory::open(home.path()).unwrap();
    directory.preallocates_log.store(true, Ordering::Relaxed);
    let (mut rng, mut len) = (crate::Rng::new(0, "log"), 0);
    for step in 1..=u8::MAX {
        let gap = 4_096 - len as usize % 4_096;
        let size = *rng.pick(&[0, 1, 300, 300, 4_096, 9_000, gap, 70_000]);
        let size = if step % 100 == 1 { PREALLOCATED + 1 } else { size };
        for name in ["log-1", "plain"] {
            let (file, bytes) = (name.into(), vec![step; size].into());
            let op = match step % 10 {
                4 => DiskOp::WriteAt { file, offset: len - 1, bytes },
                8 => DiskOp::Truncate { file, len: len - 10 },
                _ => DiskOp::Append { file, bytes },
            };
            directory.execute(op).unwrap();
        }
        let [log, mut plain] = ["log-1", "plain"].map(|name| directory.read(name).unwrap());
        len = plain.len() as u64;
        plain.extend_from_slice(&vec![0; log.len() - plain.len()]);
        assert!(log == plain, "step {step}");
    }
}
