//! The signature of a panic contains its file, so signatures saved with release 0.1.3 or earlier
//! may name a file of the labs that has moved.

/// The earlier path below `src`, and where some or all of its code is now.
const MOVED: &[(&str, &str)] = &[
    ("kvraft/change_log.rs", "kvraft/store/change_log.rs"),
    ("kvraft/growth.rs", "kvraft/store/growth.rs"),
    ("kvraft/lab.rs", "kvraft/lab/mod.rs"),
    ("kvraft/machine.rs", "kvraft/store/edits.rs"),
    ("kvraft/machine.rs", "kvraft/store/scan.rs"),
    ("kvraft/machine.rs", "kvraft/store/snapshot.rs"),
    ("kvraft/machine/expiry.rs", "kvraft/store/expiry.rs"),
    ("kvraft/machine/extended.rs", "kvraft/store/extended.rs"),
    ("kvraft/machine/slot.rs", "kvraft/store/slot.rs"),
    ("kvraft/machine/txn.rs", "kvraft/store/txn.rs"),
    ("kvraft/ticker.rs", "kvraft/store/ticker.rs"),
    ("raft/archive.rs", "raft/catch_up/archive.rs"),
    ("raft/check_quorum.rs", "raft/extensions/check_quorum.rs"),
    ("raft/driver.rs", "raft/driver/mod.rs"),
    ("raft/driver.rs", "raft/driver/work.rs"),
    ("raft/errand.rs", "raft/catch_up/errand.rs"),
    ("raft/errand_runner.rs", "raft/driver/errand_runner.rs"),
    ("raft/keepalive.rs", "raft/driver/keepalive.rs"),
    ("raft/link.rs", "raft/catch_up/link.rs"),
    ("raft/mailbox.rs", "raft/driver/mailbox.rs"),
    ("raft/membership.rs", "raft/extensions/membership.rs"),
    ("raft/node.rs", "raft/driver/node.rs"),
    ("raft/pre_vote.rs", "raft/extensions/pre_vote.rs"),
    ("raft/reads.rs", "raft/extensions/reads.rs"),
    ("raft/recovery.rs", "raft/storage/recovery.rs"),
    ("raft/repair.rs", "raft/extensions/repair.rs"),
    ("raft/snapshot.rs", "raft/extensions/snapshot.rs"),
    ("raft/snapshot_store.rs", "raft/storage/snapshot_store.rs"),
    ("raft/stale_reads.rs", "raft/extensions/stale_reads.rs"),
    ("raft/storage.rs", "raft/storage/mod.rs"),
    ("raft/transfer.rs", "raft/extensions/transfer.rs"),
    ("rsm/clerk/lack_of_room.rs", "rsm/clerk/out_of_space.rs"),
    ("rsm/server.rs", "rsm/server/replies.rs"),
    ("shardkv/digest_table.rs", "shardkv/store/digest_table.rs"),
    ("shardkv/lab.rs", "shardkv/lab/mod.rs"),
    ("shardkv/machine.rs", "shardkv/handoff.rs"),
    ("shardkv/machine.rs", "shardkv/store/snapshot.rs"),
    ("shardkv/machine/commands.rs", "shardkv/commands.rs"),
    ("shardkv/machine/owned.rs", "shardkv/serving.rs"),
    ("shardkv/machine/owned.rs", "shardkv/store/expiry.rs"),
    ("shardkv/machine/owned.rs", "shardkv/store/snapshot.rs"),
    ("shardkv/migration.rs", "shardkv/migration/poller.rs"),
    ("shardkv/moving.rs", "shardkv/store/moving.rs"),
    ("shardkv/receipts.rs", "shardkv/store/receipts.rs"),
    ("shardkv/reconciler.rs", "shardkv/migration/reconciler.rs"),
    ("shardmaster/lab.rs", "shardmaster/lab/mod.rs"),
];

/// The pattern of a failure as earlier releases would have written it, if its file has moved.
pub(super) fn with_earlier_paths(pattern: &str) -> impl Iterator<Item = String> {
    let moves = MOVED.iter().filter(move |(_, new)| pattern.contains(new));
    moves.map(move |(old, new)| pattern.replace(new, old))
}
