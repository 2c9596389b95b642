//! No command of a ring gives up the last copy of a write unasked, or stops a node for nothing.

use crate::ring::{await_copies, fails, ring, start};
use crate::sandbox::{Sandbox, args, text};
use server::processes::running_pid_in;
use server::ring::RingFile;

#[test]
fn a_removal_of_all_homes_of_some_keys_needs_an_option() {
    let mut sandbox = Sandbox::for_ring("ring-last-homes");
    start(&mut sandbox, "--nodes 4 --n 2 --strict");
    // A tombstone goes only after all members have heard each other.
    ring(&sandbox, "put k v");
    await_copies(&sandbox, 2);
    ring(&sandbox, "delete k");
    await_copies(&sandbox, 0);
    for command in ["put k v", "kill S3", "kill S4"] {
        ring(&sandbox, command);
    }
    let (_, advice) = sandbox.run_err(&args("ring remove S3 --dir r"));
    assert!(advice.contains("start it, because") && !advice.contains("remove it"), "{advice}");
    let (code, refusal) = sandbox.run_err(&args("ring remove S3 S4 --dir r"));
    let share = refusal.split_once("S3, S4 may hold all copies of ").expect(&refusal).1;
    // Each of the six pairs of nodes has about as many keys.
    let share: u32 = share.split_once(" % of the keys").unwrap().0.parse().unwrap();
    assert!(code == 1 && (10..25).contains(&share), "{refusal}");
    assert!(refusal.ends_with("--accept-loss") && !sandbox.read("r/ring.toml").contains("left"));
    let removal = sandbox.run(&args("ring remove S3 S4 --accept-loss --dir r"));
    assert!(removal.status.success() && text(&removal.stderr).contains("are lost"), "{removal:?}");
}

#[test]
fn silent_fallbacks_stop_a_backup_and_a_replacement() {
    let mut sandbox = Sandbox::for_ring("ring-silent-zone");
    // Each key has one home in each zone, and S2 and S4 are one zone.
    start(&mut sandbox, "--nodes 4 --zones 2 --n 2 --r 1");
    ring(&sandbox, "put k v");
    await_copies(&sandbox, 2);
    for command in ["kill S2", "kill S4"] {
        ring(&sandbox, command);
    }
    fails(&sandbox, "ring backup saved --timeout 1s", 1, "at least W = 2 members do not reply");
    assert!(ring(&sandbox, "backup saved --r 1").starts_with("saved 1 key"));
    let id = RingFile::load(&sandbox.root.join("r")).unwrap().ring;
    fails(&sandbox, "ring restore saved", 1, &format!("ring {id} already has keys"));
    fails(&sandbox, "ring replace S2", 1, "first start S4, or give up these writes");
    assert!(!sandbox.root.join("r/S2.old-1").exists());
}

#[test]
fn a_replaced_node_stays_on_its_volume_or_keeps_running() {
    let mut sandbox = Sandbox::for_ring("ring-volume");
    start(&mut sandbox, "--nodes 3");
    for command in ["put k v", "kill S2"] {
        ring(&sandbox, command);
    }
    sandbox.run_script("mv r/S2 volume; ln -s ../volume r/S2; shardlab ring start S2 --dir r");
    assert!(ring(&sandbox, "replace S2").contains("S2/disk.old-1"));
    assert!(sandbox.root.join("r/S2").is_symlink() && sandbox.root.join("volume/disk").is_dir());
    assert_eq!(ring(&sandbox, "get k --via S2 --strict --r 3"), "v\n");

    ring(&sandbox, "kill S2");
    sandbox.run_script("mv volume/disk .; ln -s ../disk volume; shardlab ring start S2 --dir r");
    let process = || running_pid_in(&sandbox.root.join("volume")).unwrap().expect("S2 runs");
    let before = process();
    fails(&sandbox, "ring replace S2", 1, "is a mount point or a link");
    assert_eq!(process(), before);
}
