//! The disk, when it is full and across crashes.

use crate::lab::{run, run_servers, run_with, sleep};
use labrpc::sim::{CrashTiming, Effect};
use sim::prelude::*;
use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use tokio::fs;
use tokio::io::AsyncWriteExt;

#[test]
fn a_write_to_a_full_disk_stores_what_fits() {
    let script = |_| async {
        fs::write("log", "abcd").await?;
        let mut log = fs::OpenOptions::new().write(true).open("log").await?;
        log.write_all(b"0123456789").await?;
        let error = log.flush().await.unwrap_err();
        Ok(format!("{:?} {}", error.kind(), fs::read_to_string("log").await?))
    };
    let small = |plan: &mut Plan| plan.disk.capacity = Some(6);
    assert_eq!(run_servers(1, &[], small, 0, script), "StorageFull 012345");
}

#[test]
fn a_replaced_file_does_not_write_to_its_successor() {
    let said = run(|| async {
        let mut old = fs::File::create("a").await?;
        fs::write("b", "new").await?;
        fs::rename("b", "a").await?;
        old.write_all(b"old").await?;
        old.flush().await?;
        Ok(fs::read_to_string("a").await?)
    });
    assert_eq!(said, "new");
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

fn crash_at_third_write() -> Action {
    Action::CrashAt {
        who: Selector::All,
        effect: Effect::Write,
        on: String::new(),
        nth: 3,
        edge: CrashTiming::Before,
        power: false,
        back_after: Some(SimDuration::millis(10)),
    }
}

#[test]
fn a_crash_ends_a_blocking_job_at_once() {
    let said = run_with(0, &[(5, crash_at_third_write())], || async {
        if let Ok(text) = std::fs::read_to_string("log") {
            return Ok(text);
        }
        let mut log = std::fs::File::create("log")?;
        sleep(10).await;
        let write = move || (b'a'..=b'z').for_each(|it| while log.write_all(&[it]).is_err() {});
        tokio::task::spawn_blocking(write).await?;
        Ok("no crash".into())
    });
    assert_eq!(said, "ab");
}

#[test]
fn synchronous_files_need_the_same_syncs() {
    let script = || async {
        let names = ["synced", "flag", "content", "directory/name"];
        if std::fs::exists("synced")? {
            let is_lost = |name: &&str| !std::fs::read(name).is_ok_and(|it| it == b"text");
            return Ok(String::from_iter(
                names.into_iter().filter(is_lost).flat_map(|it| [it, " "]),
            ));
        }
        std::fs::create_dir("directory")?;
        for name in names {
            let flags = if name == "flag" { libc::O_DSYNC } else { 0 };
            let mut options = std::fs::File::options();
            options.append(true).create(true).custom_flags(flags).open(name)?.write_all(b"text")?;
        }
        for name in ["synced", "directory/name", "."] {
            std::fs::File::open(name)?.sync_all()?;
        }
        std::future::pending().await
    };
    let faults = [
        (50, Action::Crash { who: Selector::All, power: true }),
        (60, Action::Restart(Selector::All)),
    ];
    let all = String::from_iter((0..10).map(|seed| run_with(seed, &faults, script)));
    let lost = Vec::from_iter(BTreeSet::from_iter(all.split_whitespace()));
    assert_eq!(lost, ["content", "directory/name"]);
}

#[test]
fn a_process_that_crashes_at_a_write_sees_no_error() {
    let said = run_with(0, &[(5, crash_at_third_write())], || async {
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

/// A store that relies on this result acknowledges a write that it has lost.
#[test]
fn a_sync_of_tokio_hides_a_failed_write_as_it_does_on_linux() {
    let script = |_| async {
        let mut file = fs::File::create("draft").await?;
        file.write_all(b"text").await?;
        let synced = file.sync_all().await;
        Ok(format!("{synced:?} {:?}", fs::read_to_string("draft").await?))
    };
    let full = |plan: &mut Plan| plan.disk.capacity = Some(0);
    assert_eq!(run_servers(1, &[], full, 0, script), r#"Ok(()) """#);
}

#[test]
fn a_system_call_in_assembly_reaches_the_simulated_disk() {
    let said = run(|| async {
        std::fs::write("old", "text")?;
        rustix::fs::rename("old", "new")?;
        Ok(std::fs::read_to_string("new")?)
    });
    assert_eq!(said, "text");
    assert!(!std::fs::exists("new").unwrap());
}

/// Otherwise SQLite would take the locks of a dead process for its own.
#[test]
fn a_file_is_on_another_device_in_each_boot() {
    let faults = [
        (50, Action::Crash { who: Selector::All, power: false }),
        (60, Action::Restart(Selector::All)),
    ];
    let said = run_with(0, &faults, || async {
        let device = std::os::unix::fs::MetadataExt::dev(&std::fs::metadata(".")?).to_string();
        if let Ok(earlier) = std::fs::read_to_string("device") {
            return Ok((earlier != device).to_string());
        }
        std::fs::write("device", device)?;
        std::future::pending().await
    });
    assert_eq!(said, "true");
}
