//! The lessons of labs 1, 2, 4 and 5, and those that all parts share.

use super::{AFTER_STALL, AFTER_WRONG_RESULT, Lesson, lesson};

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
        "The message has the line that panics. The mistake can also be in a caller, or in code \
         that has changed the data before.",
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
    lesson("linearizability", "4A"..="5D", AFTER_WRONG_RESULT),
    lesson("agreement", "4A"..="5D", AFTER_STALL)
        .property(
            "Each connected server executes the committed operations, and a minority executes no \
             new ones",
        )
        .source("§5.3; the course, part 4A"),
    lesson(
        "error-justified",
        "2"..="2",
        "The clerk probably confuses its attempts. If the first attempt is refused, return \
         `Version`. If a later one is, return `Maybe`, because an earlier attempt may have changed \
         the version. Return `NoKey` unchanged, and keep retrying if there is no reply.",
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
        "Find the message that repeats, and what makes its sender send it again.",
    )
    .source("the limits of this test"),
    lesson(
        "message-count",
        "5D"..="5D",
        "A leader with a lease answers reads without `submit`. Renew the lease on a timer, not \
         for each get.",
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
        "`debug` shows what the server still stores. If that includes the keys of a shard that has \
         moved, follow the steps of that move in the trace.",
    ),
];
