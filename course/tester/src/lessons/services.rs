//! The lessons of labs 2, 4 and 5, and those that all parts share.

use super::{Lesson, lesson};

pub const LESSONS: &[Lesson] = &[
    lesson(
        "panic",
        "2"..="5D",
        "Read the line that the message names, and then the last events of this node. Usually an \
         `unwrap` or an index assumes something that a lost, late or repeated message makes \
         false.",
    )
    .property("Your code does not panic")
    .source("the assertions of your code, and of the types that it uses"),
    lesson(
        "budget-exceeded",
        "2"..="5D",
        "Look at the end of the trace for what repeats. Probably a retry has no pause, a timeout \
         is far too short, or each reply causes a new request.",
    )
    .source("the limits of the tester"),
    lesson(
        "checker-inconclusive",
        "2"..="5D",
        "Too many puts have ended with `Maybe`, so the tester cannot find their order. Return \
         `Maybe` only if a retransmission was refused.",
    )
    .source("the tester: a run without a verdict does not count as passed"),
    lesson(
        "linearizability",
        "2"..="2",
        "Check `VersionedMap` first: a put succeeds only with the current version of the key, or \
         with version 0 if the key is missing, and adds one. Compare and write without an \
         `.await` between them. Then check the clerk: a refused retransmission is `Maybe`, \
         because the first attempt may have succeeded. A clerk never gives up, and a key with an \
         empty value exists.",
    )
    .source("Herlihy and Wing, Linearizability"),
    lesson(
        "linearizability",
        "4A"..="4C",
        "If a get returns an old value, a server has probably answered from its own state: a get \
         needs `submit` too. If a refused put has an effect, the clerk owes a `Maybe`: an attempt \
         can succeed despite a timeout or `WrongLeader`.",
    ),
    lesson(
        "linearizability",
        "4C"..="4C",
        "If writes vanish, check that `ApplyMsg::Snapshot` reaches `restore`, and that a snapshot \
         has all keys and versions. `restore` replaces the state, and does not merge.",
    ),
    lesson(
        "linearizability",
        "5A"..="5C",
        "A move has probably lost a write. A group must decide in `do_op`, not in the handler, \
         whether it serves the shard, and must refuse a frozen one. A late or repeated \
         `install_shard` must change nothing: compare its `num` with the last one for this shard, \
         and keep these numbers in snapshots.",
    ),
    lesson(
        "linearizability",
        "5D"..="5D",
        "If a read is old, two leases have overlapped. A leader counts `LEASE` from before it \
         submits the renewal, and then stops reading. A new leader waits for the old lease, with \
         a margin for the slowest and the fastest clock. If only a `range` is wrong, check \
         `prefix`, `after` and `limit`: a key can equal the prefix. Puts wait for the old lease \
         too.",
    ),
    lesson(
        "error-justified",
        "2"..="5D",
        "The clerk probably confuses its attempts. If the first attempt is refused, return \
         `Version`. If a later one is, return `Maybe`, because an earlier attempt may have \
         changed the version. `NoKey` passes unchanged, and silence is no reason to return.",
    ),
    lesson(
        "error-justified",
        "4A"..="5D",
        "An attempt that ends with `WrongLeader` can still take effect. Only `do_op` may refuse a \
         put: the state that a handler sees can be old.",
    ),
    lesson(
        "error-justified",
        "5A"..="5C",
        "A group must refuse puts on a frozen shard. A clerk must remember an unanswered attempt \
         after `WrongGroup`, and at the next group.",
    ),
    lesson(
        "operation-returns",
        "2"..="2",
        "If `acquire` waits, find the last put of its key. After `Maybe`, the client may hold the \
         lock without knowing it: get the key, and compare the value with its id. Each lock needs \
         the key of its own name, and `release` must free it despite losses. If a get or put \
         waits, the clerk must call again after each timeout.",
    ),
    lesson(
        "message-count",
        "2"..="2",
        "The clerk probably sends a get with each put, or repeats a call before the reply can \
         arrive. Call again only after `env.call` returns `None`, with a timeout that is longer \
         than a round trip.",
    )
    .property("Without losses, an operation costs one request and one reply")
    .source("the limits of this test"),
    lesson(
        "message-count",
        "4A"..="5D",
        "Find the message that repeats. A clerk should remember the leader, and pause after it \
         has tried all servers.",
    )
    .source("the limits of this test"),
    lesson(
        "message-count",
        "5D"..="5D",
        "A leader with a lease answers reads without `submit`. Renew the lease on a timer, not \
         for each get.",
    ),
    lesson(
        "agreement",
        "4A"..="5D",
        "Each server must read `link.applies` all the time, and pass each command to `do_op`: \
         also a follower, and also if no call of `submit` waits for the command.",
    )
    .property(
        "Each connected server executes the committed operations, and a minority executes no new \
         ones",
    )
    .source("§5.3; the course, part 4A"),
    lesson(
        "same-order",
        "4C"..="4C",
        "Check that each `ApplyMsg::Snapshot` reaches `restore`, after a restart and while the \
         server runs. A snapshot must contain exactly the commands up to its index. Execute each \
         command that Raft delivers, and nothing else.",
    ),
    lesson(
        "one-owner",
        "5A"..="5C",
        "Follow this shard through the trace. `change_config_to` calls `freeze_shard`, \
         `install_shard` and `delete_shard` in this order, and publishes the configuration last. \
         A snapshot must keep which shards the group serves.",
    )
    .source("the course, lab 5: freeze, install, delete"),
    lesson(
        "one-owner",
        "5B"..="5C",
        "A controller stores the next configuration before any move, and repeats each step until \
         the group answers. `init_controller` repeats all moves, so a repeated `freeze_shard` \
         must return the keys again.",
    ),
    lesson(
        "one-owner",
        "5C"..="5C",
        "Only the controller whose put of the next configuration has won may move shards: after \
         `Maybe`, read the key. A group must ignore a request whose `num` is older than its own \
         for this shard.",
    ),
    lesson(
        "config-sequence",
        "5A"..="5C",
        "Find each put of a configuration in the trace. It needs the version that a get of this \
         key has returned, and the controller must not ignore `Version` or `Maybe`.",
    ),
    lesson(
        "config-sequence",
        "5C"..="5C",
        "A late controller has probably replaced a newer configuration. Compare the numbers, and \
         put with the version from the same get.",
    ),
    lesson(
        "disk-size",
        "4A"..="4B",
        "Do not call `link.raft.snapshot` while `max_log_bytes` is `None`.",
    )
    .property("No server takes a snapshot while `max_log_bytes` is `None`")
    .source("the course, part 4B"),
    lesson(
        "disk-size",
        "4C"..="5D",
        "After each command, each server compares `log_bytes()` with `max_log_bytes`, and calls \
         `link.raft.snapshot`: also a follower. If the snapshot is too large, it keeps more than \
         the current state.",
    ),
    lesson(
        "disk-size",
        "5A"..="5C",
        "`delete_shard` must remove the keys of the shard, and not only mark it. The controller \
         must repeat each step that ends with `Unknown`, however long that takes.",
    ),
];
