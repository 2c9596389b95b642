//! The lessons of labs 1, 2, 4 and 5, and those that all parts share.

use super::{Lesson, lesson};

pub const LESSONS: &[Lesson] = &[
    lesson(
        "panic",
        "1"..="1",
        "Look at the line given in the message, then at this node's last events. If a file is \
         missing, check that its name is right, that its `write` and `rename` have an `.await`, and \
         that no reduce task begins before all map tasks have finished. If a file cannot be \
         decoded, two workers probably used it at once: write to a temporary file with a unique \
         name, and rename it. A call returns `None` once the coordinator has exited.",
    )
    .property("Your code does not panic")
    .source("the assertions of your code, and of the types that it uses"),
    lesson(
        "panic",
        "2"..="5D",
        "Look at the line given in the message, then at this node's last events. Usually an \
         `unwrap` or an index relies on an assumption that a lost, delayed or duplicate message \
         breaks.",
    )
    .property("Your code does not panic")
    .source("the assertions of your code, and of the types that it uses"),
    lesson(
        "budget-exceeded",
        "1"..="5D",
        "Look for a repeating pattern at the end of the trace. Likely causes are retrying without \
         a pause, a very short timeout, or a new request for every reply.",
    )
    .source("the limits of the tester"),
    lesson(
        "checker-inconclusive",
        "2"..="5D",
        "Too many puts returned `Maybe`, so the tester cannot find their order. Return `Maybe` \
         only if a retransmission was refused.",
    )
    .source("the tester: a run without a verdict does not count as passed"),
    lesson(
        "linearizability",
        "2"..="2",
        "Check `VersionedMap` first: a put succeeds only with the current version of the key, or \
         with version 0 if the key is missing, and increments the version. Compare and write \
         without an `.await` between them. Then check the clerk: a refused retransmission is \
         `Maybe`, because the first attempt may have succeeded. A clerk never gives up, and a key \
         with an empty value exists.",
    )
    .source("Herlihy and Wing, Linearizability"),
    lesson(
        "linearizability",
        "4A"..="5C",
        "Compare the answers in the key events. Each must come from `do_op`, for the very command \
         that its handler has submitted, and `do_op` must check and raise the version in one step.",
    ),
    lesson(
        "linearizability",
        "4A"..="5C",
        "If a refused put took effect, the clerk should have returned `Maybe`, since an attempt \
         can succeed despite a timeout or `WrongLeader`.",
    ),
    lesson(
        "linearizability",
        "4C"..="5C",
        "If writes vanish, check that `ApplyMsg::Snapshot` reaches `restore`, and that a snapshot \
         has all keys and versions. `restore` replaces the state, and does not merge.",
    ),
    lesson(
        "linearizability",
        "5A"..="5C",
        "A move probably lost a write. A group must decide in `do_op`, not in the handler, whether \
         it serves the shard, and must refuse a frozen one. A delayed or duplicate `install_shard` \
         must change nothing: compare its `num` with the last one for this shard, and keep these \
         numbers in snapshots.",
    ),
    lesson(
        "linearizability",
        "5D"..="5D",
        "If a read is stale, two leases overlapped. A leader counts `LEASE` from before it submits \
         the renewal, and then stops reading. A new leader waits for the old lease, with a margin \
         for the slowest and the fastest clock. If only a `range` is wrong, check `prefix`, \
         `after` and `limit`: a key can equal the prefix. Puts wait for the old lease too.",
    ),
    lesson(
        "error-justified",
        "2"..="5D",
        "The clerk probably confuses its attempts. If the first attempt is refused, return \
         `Version`. If a later one is, return `Maybe`, because an earlier attempt may have changed \
         the version. Return `NoKey` unchanged, and keep retrying if there is no reply.",
    ),
    lesson(
        "error-justified",
        "4A"..="5D",
        "An attempt that ends with `WrongLeader` can still take effect. Only `do_op` may refuse a \
         put, because a handler may see stale state.",
    ),
    lesson(
        "error-justified",
        "5A"..="5C",
        "Compare the put with the move of its shard. If it had an effect before the freeze, the \
         clerk must remember that attempt after `WrongGroup`, and at the next group. After the \
         freeze, the group must refuse it.",
    ),
    lesson(
        "operation-returns",
        "2"..="2",
        "If `acquire` is stuck, find the last put to its key. After `Maybe`, the client may hold \
         the lock without knowing it: get the key, and compare the value with its id. Each lock \
         must use its name as its key, and `release` must free it even if messages are lost. If a \
         get or put is stuck, the clerk must retry after each timeout.",
    ),
    lesson(
        "message-count",
        "2"..="2",
        "The clerk probably sends a get with each put, or retries before the reply can arrive. \
         Retry only after `env.call` returns `None`, with a timeout that is longer than a round \
         trip.",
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
        "Every server, including followers, must keep reading `link.applies` and pass each command \
         to `do_op`, even if no `submit` call is waiting for it.",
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
        "Follow the steps of this shard in the key events. `change_config_to` calls \
         `freeze_shard`, `install_shard` and `delete_shard` in this order, and publishes the \
         configuration last. Find the step that is missing, or that a group should have ignored.",
    )
    .source("the course, lab 5: freeze, install, delete"),
    lesson(
        "one-owner",
        "5A"..="5C",
        "A snapshot must record which shards the group serves, and `restore` must replace that.",
    ),
    lesson(
        "one-owner",
        "5B"..="5C",
        "A controller stores the next configuration before any move, and retries each step until \
         the group answers. `init_controller` repeats all moves, so a repeated `freeze_shard` must \
         return the keys again.",
    ),
    lesson(
        "one-owner",
        "5C"..="5C",
        "A controller may move shards only if its put of the next configuration succeeded, so read \
         the key after `Maybe`.",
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
        "A slow controller probably overwrote a newer configuration. Compare the numbers, and put \
         with the version from the same get.",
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
        "After each command, every server (followers too) must compare `log_bytes()` with \
         `max_log_bytes` and call `link.raft.snapshot` if needed. An oversized snapshot holds more \
         than the current state.",
    ),
    lesson(
        "disk-size",
        "5A"..="5C",
        "`delete_shard` must remove the shard's keys, not just mark it as deleted. The controller \
         must retry each step that returns `Unknown`, however long that takes.",
    ),
];
