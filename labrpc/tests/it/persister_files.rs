//! Which files the persister keeps, when it replaces them, and how other programs find them.

use crate::persister::disk_after;
use labrpc::Env;
use labrpc::persister::{
    LastSave, Persister, RecoveryError, Saver, current_log, read_records, verify_file,
};
use labrpc::wal::{self, Tail};
use std::collections::BTreeMap;
use std::iter::once;

const FIRST_LOG: &str = "log-00000001";
const SECOND_LOG: &str = "log-00000002";

async fn open_saver(env: &Env) -> Saver {
    Saver::open(env.disk(), "S1", None).await.unwrap().0
}

/// A crash during a rewrite can leave both logs.
#[test]
fn the_newest_log_is_the_current_one_and_a_start_removes_the_older_ones() {
    let mut image = disk_after(|env| async move {
        let (mut persister, _) = Persister::open(env.disk(), "S1", None).await.unwrap();
        let old = env.disk().read(FIRST_LOG).await.unwrap();
        persister.rewrite(once(&b"kept"[..])).await.unwrap();
        assert_eq!(env.disk().list().await.unwrap(), ["identity", SECOND_LOG]);
        env.disk().append(FIRST_LOG, old).await.unwrap();
        let (_, records) = Persister::open(env.disk(), "S1", None).await.unwrap();
        assert_eq!(records.iter().collect::<Vec<_>>(), [b"kept"]);
    });
    assert_eq!(image.keys().collect::<Vec<_>>(), ["identity", SECOND_LOG]);
    image.insert(FIRST_LOG.into(), Vec::new());
    image.insert("log-00000003.tmp".into(), Vec::new());
    let (name, salt) = current_log(&image).expect("there is a log");
    assert_eq!(name, SECOND_LOG);
    let mut reader = Tail::new(salt);
    assert!(reader.read_next(&image[&name]).is_some(), "the seal comes first");
    assert_eq!(reader.read_next(&image[&name]), Some(&b"kept"[..]));
}

#[test]
fn a_directory_with_only_unfinished_and_unrelated_files_is_fresh() {
    let files = ["log-00000001.tmp", "notes"].map(|name| (name.to_string(), vec![1u8]));
    let image = BTreeMap::from(files);
    assert_eq!(current_log(&image), None);
    assert!(read_records(&image, "S1").unwrap().is_none());
}

#[test]
fn a_rewritten_log_that_has_lost_its_last_record_is_refused() {
    let image = disk_after(|env| async move {
        let (mut persister, _) = Persister::open(env.disk(), "S1", None).await.unwrap();
        persister.rewrite([&b"one"[..], b"two"].into_iter()).await.unwrap();
    });
    let (name, salt) = current_log(&image).expect("there is a log");
    let log = &image[&name];
    let end_of_one = wal::scan(log, salt).unwrap().records[1].end;
    let refused = verify_file(&name, &log[..end_of_one], "S1");
    assert!(matches!(refused, Err(RecoveryError::Damaged { .. })), "{refused:?}");
}

#[test]
fn a_saver_rewrites_its_log_only_above_16_kib() {
    for (size, log) in [(16 << 10, FIRST_LOG), ((16 << 10) + 1, SECOND_LOG)] {
        let image = disk_after(move |env| async move {
            let mut saver = open_saver(&env).await;
            let length = || async { env.disk().len(FIRST_LOG).await.unwrap() as usize };
            let empty = length().await;
            saver.save(&[1; 1_000], None).await.unwrap();
            let used = length().await;
            let overhead = used - empty - 1_000;
            saver.save(&vec![2; size - used - overhead], None).await.unwrap();
            assert_eq!(length().await, size);
            saver.save(b"last", None).await.unwrap();
        });
        assert_eq!(image.keys().collect::<Vec<_>>(), ["identity", log], "{size} bytes");
        assert_eq!(LastSave::recover(&image, "S1").unwrap().state, b"last");
    }
}

#[test]
fn a_saver_with_a_large_state_rewrites_its_log_only_when_it_contains_four_states() {
    for (saves, log) in [(4, FIRST_LOG), (5, SECOND_LOG)] {
        let image = disk_after(move |env| async move {
            let mut saver = open_saver(&env).await;
            for _ in 0..saves {
                saver.save(&[1; 10_000], None).await.unwrap();
            }
        });
        assert_eq!(image.keys().collect::<Vec<_>>(), ["identity", log], "{saves} saves");
    }
}

#[test]
fn a_saver_keeps_only_its_latest_snapshot() {
    let image = disk_after(|env| async move {
        let mut saver = open_saver(&env).await;
        saver.save(b"one", Some(b"of one")).await.unwrap();
        saver.save(b"two", Some(b"of two")).await.unwrap();
    });
    let files = ["identity", FIRST_LOG, "snap-00000002-00000000"];
    assert_eq!(image.keys().collect::<Vec<_>>(), files);
    let last = LastSave { state: b"two".to_vec(), snapshot: b"of two".to_vec() };
    assert_eq!(LastSave::recover(&image, "S1"), Ok(last));
}
