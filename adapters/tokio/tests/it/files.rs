//! The disk, compared with a real one, and across crashes.

use crate::lab::{assert_has, run, run_with, sleep};
use labrpc::sim::{CrashTiming, Effect};
use sim::prelude::*;
use sim_tokio::{ServiceResult, fs};
use std::collections::BTreeSet;
use std::io::SeekFrom;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

/// The same source for both modules `fs`.
macro_rules! exercise {
    ($package:ident, $root:expr) => {
        async {
            use $package::fs::{self, File, OpenOptions};
            let at = |path| format!("{}/{path}", $root);
            fs::create_dir_all(at("a/b")).await?;
            fs::write(at("a/one"), "a longer text").await?;
            fs::write(at("a/b/../one"), "hello").await?;
            let mut log = OpenOptions::new().append(true).open(at("a/one")).await?;
            fs::rename(at("a/one"), at("a/two")).await?;
            log.write_all(b" world").await?;
            log.sync_data().await?;
            let mut file = OpenOptions::new().read(true).write(true).open(at("a/two")).await?;
            file.set_len(13).await?;
            let end = file.seek(SeekFrom::End(1)).await?;
            file.write_all(b"!").await?;
            file.seek(SeekFrom::Current(-12)).await?;
            let (mut text, mut names) = (String::new(), BTreeSet::new());
            file.read_to_string(&mut text).await?;
            let mut entries = fs::read_dir(at("a")).await?;
            while let Some(it) = entries.next_entry().await? {
                names.insert((it.file_name(), fs::metadata(it.path()).await?.is_dir()));
            }
            let errors = [
                fs::read(at("a/one")).await.err(),
                fs::read(at("a")).await.err(),
                fs::read_dir(at("a/two")).await.err(),
                fs::create_dir_all(at("a/two")).await.err(),
                fs::rename(at("a/two"), at("a/b")).await.err(),
                File::create(at("c/one")).await.err(),
                File::create(at("a")).await.err(),
                OpenOptions::new().write(true).create_new(true).open(at("a/two")).await.err(),
                OpenOptions::new().read(true).create(true).open(at("new")).await.err(),
            ];
            let (errors, len) = (errors.map(|it| it.unwrap().kind()), log.metadata().await?.len());
            assert!(log.read_u8().await.is_err());
            fs::remove_file(at("a/two")).await?;
            let exists = [fs::try_exists(at("a/two")).await?, fs::try_exists(at("a")).await?];
            ServiceResult::Ok(format!("{:?}", (end, text, names, errors, len, exists)))
        }
    };
}

#[tokio::test]
async fn files_behave_like_those_of_tokio() {
    let root = format!("{}/files-{}", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let real = exercise!(tokio, root).await;
    std::fs::remove_dir_all(root).unwrap();
    assert_eq!(run(|| exercise!(sim_tokio, "/data")), real.unwrap());
}

#[test]
fn a_replaced_file_does_not_write_to_its_successor() {
    let said = run(|| async {
        let mut old = fs::File::create("a").await?;
        fs::write("b", "new").await?;
        fs::rename("b", "a").await?;
        old.write_all(b"old").await?;
        Ok(fs::read_to_string("a").await?)
    });
    assert_has(&said, "removed or replaced");
}

#[test]
fn only_a_power_failure_loses_data_and_only_unsynced_data() {
    let script = || async {
        if fs::try_exists("synced").await? {
            let mut lost = String::new();
            for name in ["synced", "content", "name"] {
                if !fs::read(name).await.is_ok_and(|it| it == b"text") {
                    lost += &format!("{name} ");
                }
            }
            return Ok(lost);
        }
        fs::write("synced", "text").await?;
        fs::write("content", "text").await?;
        fs::File::open("synced").await?.sync_all().await?;
        fs::File::open(".").await?.sync_all().await?;
        fs::write("name", "text").await?;
        fs::File::open("name").await?.sync_all().await?;
        std::future::pending().await
    };
    for (power, expected) in [(false, &[][..]), (true, &["content", "name"])] {
        let faults = [
            (50, Action::Crash { who: Selector::All, power }),
            (60, Action::Restart(Selector::All)),
        ];
        let all = String::from_iter((0..20).map(|seed| run_with(seed, &faults, script)));
        assert_eq!(Vec::from_iter(BTreeSet::from_iter(all.split_whitespace())), expected);
    }
}

#[test]
fn a_file_needs_a_sync_of_its_own_directory_and_of_those_above() {
    let script = || async {
        if fs::try_exists("safe").await? {
            let mut lost = String::new();
            for name in ["safe/file", "unsynced/file", "late/file"] {
                if !fs::try_exists(name).await? {
                    lost += &format!("{name} ");
                }
            }
            return Ok(lost);
        }
        for (directory, synced) in [("safe", "safe"), ("unsynced", "."), ("late", "late")] {
            fs::create_dir_all(directory).await?;
            fs::File::create(format!("{directory}/file")).await?;
            fs::File::open(synced).await?.sync_all().await?;
        }
        std::future::pending().await
    };
    let faults = [
        (50, Action::Crash { who: Selector::All, power: true }),
        (60, Action::Restart(Selector::All)),
    ];
    let all = String::from_iter((0..10).map(|seed| run_with(seed, &faults, script)));
    let lost = Vec::from_iter(BTreeSet::from_iter(all.split_whitespace()));
    assert_eq!(lost, ["late/file", "unsynced/file"]);
}

#[test]
fn a_process_that_crashes_at_a_write_sees_no_error() {
    let crash = Action::CrashAt {
        who: Selector::All,
        effect: Effect::Write,
        on: String::new(),
        nth: 3,
        edge: CrashTiming::Before,
        power: false,
        back_after: Some(SimDuration::millis(10)),
    };
    let said = run_with(0, &[(5, crash)], || async {
        if let Ok(text) = fs::read_to_string("log").await {
            return Ok(text);
        }
        let mut log = fs::File::create("log").await?;
        sleep(10).await;
        for letter in b'a'..=b'z' {
            log.write_u8(letter).await.unwrap();
        }
        Ok("no crash".into())
    });
    assert_eq!(said, "ab");
}

#[test]
fn another_task_can_write_between_two_writes() {
    let said = run(|| async {
        let append = |letter| async move {
            let mut log = fs::OpenOptions::new().append(true).create(true).open("log").await?;
            log.write_u8(letter).await?;
            log.write_u8(letter).await
        };
        let one = tokio::spawn(append(b'a'));
        let other = tokio::spawn(append(b'b'));
        one.await?.and(other.await?)?;
        Ok(fs::read_to_string("log").await?)
    });
    assert!(said == "abab" || said == "baba", "{said}");
}
