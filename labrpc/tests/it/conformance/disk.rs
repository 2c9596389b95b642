//! Files and their names. Only the simulator has power failures: `tests/it/persister.rs` and
//! `src/sim/disk_tests.rs` test them.

use crate::conformance::world::{S1, TestWorld};
use labrpc::DiskError;

pub async fn files_can_be_written_read_and_truncated<W: TestWorld>(world: W) {
    let disk = world.env(S1).disk();
    disk.append("f", &b"hello"[..]).await.unwrap();
    disk.append("f", &b" world"[..]).await.unwrap();
    assert_eq!(disk.read("f").await.unwrap(), b"hello world");
    disk.sync("f").await.unwrap();
    disk.write_at("f", 6, &b"W"[..]).await.unwrap();
    assert_eq!(disk.read("f").await.unwrap(), b"hello World");
    disk.truncate("f", 5).await.unwrap();
    disk.append("f", &b"!"[..]).await.unwrap();
    assert_eq!((disk.read("f").await.unwrap(), disk.len("f").await), (b"hello!".to_vec(), Ok(6)));
    disk.truncate("f", 8).await.unwrap();
    assert_eq!(
        disk.read("f").await.unwrap(),
        b"hello!\0\0",
        "an extended file is filled with zeros"
    );
    disk.write_at("f", 10, &b"x"[..]).await.unwrap();
    disk.append("f", &b"y"[..]).await.unwrap();
    assert_eq!(disk.read("f").await.unwrap(), b"hello!\0\0\0\0xy", "a gap reads as zeros");
    disk.write_at("new", 2, &b"x"[..]).await.unwrap();
    assert_eq!(disk.read("new").await.unwrap(), b"\0\0x");
    disk.append("empty", &b""[..]).await.unwrap();
    assert_eq!(disk.len("empty").await, Ok(0));
}

pub async fn blocking_operations_reach_the_same_files<W: TestWorld>(world: W) {
    let env = world.env(S1);
    let disk = env.blocking_disk();
    let job = move || {
        assert_eq!(disk.open("f").err(), Some(DiskError::NotFound("f".into())));
        disk.create("f")?.write_at(0, b"replaced")?;
        let (file, mut part) = (disk.create("f")?, [9; 4]);
        file.write_at(2, b"he")?;
        file.sync()?;
        assert!(!file.is_on_device(2, b"ha") && !file.is_on_device(2, b"he\0"));
        file.write_at(5, b"!")?;
        assert_eq!((file.read_at(2, &mut part)?, &part), (true, b"he\0!"));
        assert_eq!((file.read_at(3, &mut part)?, file.size()?), (false, 6));
        disk.create("g")?;
        disk.rename("f", "h")?;
        disk.remove("g")?;
        disk.sync_dir()?;
        disk.list()
    };
    assert_eq!(env.run_blocking(job).await, Ok(vec!["h".to_string()]));
    assert_eq!(env.disk().read("h").await.unwrap(), b"\0\0he\0!");
}

pub async fn append_and_sync_appends_to_the_end_of_the_file<W: TestWorld>(world: W) {
    let disk = world.env(S1).disk();
    disk.append_and_sync("f", &b"one"[..]).await.unwrap();
    disk.append("f", &b" two"[..]).await.unwrap();
    disk.append_and_sync("f", &b" three"[..]).await.unwrap();
    assert_eq!(disk.read("f").await.unwrap(), b"one two three");
}

pub async fn files_can_be_renamed_listed_and_removed<W: TestWorld>(world: W) {
    let disk = world.env(S1).disk();
    assert_eq!(disk.list().await, Ok(vec![]));
    for name in ["b", "a", "c.tmp"] {
        disk.append(name, name.to_string()).await.unwrap();
    }
    assert_eq!(disk.list().await.unwrap(), ["a", "b", "c.tmp"]);
    disk.rename("c.tmp", "a").await.unwrap();
    assert_eq!(
        (disk.list().await.unwrap().join(" "), disk.read("a").await.unwrap()),
        ("a b".into(), b"c.tmp".to_vec())
    );
    disk.append("a", &b"+"[..]).await.unwrap();
    assert_eq!(disk.read("a").await.unwrap(), b"c.tmp+", "the file is writable under its new name");
    disk.append("c.tmp", &b"another"[..]).await.unwrap();
    assert_eq!(disk.read("c.tmp").await.unwrap(), b"another");
    disk.remove("b").await.unwrap();
    disk.append("b", &b"1"[..]).await.unwrap();
    assert_eq!(
        disk.read("b").await.unwrap(),
        b"1",
        "a new file does not contain data from a removed one"
    );
    disk.sync_dir().await.unwrap();
    assert_eq!(disk.list().await.unwrap(), ["a", "b", "c.tmp"]);
}

pub async fn operations_on_a_missing_file_fail_without_side_effects<W: TestWorld>(world: W) {
    let disk = world.env(S1).disk();
    let missing = DiskError::NotFound("f".into());
    assert_eq!(disk.read("f").await, Err(missing.clone()));
    assert_eq!(disk.len("f").await, Err(missing.clone()));
    assert_eq!(disk.truncate("f", 1).await, Err(missing.clone()));
    assert_eq!(disk.sync("f").await, Err(missing.clone()));
    assert_eq!(disk.remove("f").await, Err(missing.clone()));
    assert_eq!(disk.rename("f", "g").await, Err(missing));
    assert_eq!(disk.list().await, Ok(vec![]));
    disk.append("f", &b"x"[..]).await.unwrap();
    disk.sync("f").await.unwrap();
}

pub async fn written_data_survives_the_end_of_a_process<W: TestWorld>(world: W) {
    for boot in 0..3u8 {
        let disk = world.env(S1).disk();
        disk.append("f", vec![boot]).await.unwrap();
        disk.sync("f").await.unwrap();
        disk.sync_dir().await.unwrap();
        // Not synced, but the file survives, since the machine keeps running.
        disk.append("g", vec![boot]).await.unwrap();
        world.restart(S1).await;
        let disk = world.env(S1).disk();
        let all: Vec<u8> = (0..=boot).collect();
        assert_eq!(
            (disk.read("f").await.unwrap(), disk.read("g").await.unwrap()),
            (all.clone(), all)
        );
        assert_eq!(disk.list().await.unwrap(), ["f", "g"]);
    }
}

pub async fn the_owner_of_a_lock_and_its_next_boot_can_lock_the_directory_again<W: TestWorld>(
    world: W,
) {
    for _ in 0..3 {
        let disk = world.env(S1).disk();
        assert_eq!(disk.lock().await, Ok(()));
        assert_eq!(disk.lock().await, Ok(()));
        world.restart(S1).await;
    }
}
