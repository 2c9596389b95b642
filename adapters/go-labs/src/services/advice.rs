//! The usual causes of each failure of a service.

use crate::labs::Design;
use crate::lessons::Advice;

pub(crate) fn of(design: Design) -> impl Iterator<Item = &'static Advice> {
    let own = if design == Design::Until2024 { UNTIL_2024 } else { SINCE_2025 };
    own.iter().chain(OF_ALL_YEARS)
}

const WRONG_RESULT: &[&str] = &["linearizability"];
const NO_RESULT: &[&str] = &["progress", "availability", "operation-returns", "agreement"];

const OF_ALL_YEARS: &[Advice] = &[
    (
        NO_RESULT,
        "has not answered",
        "4A",
        "A handler must return when its server loses leadership, and must not miss a result that \
         arrives before it starts waiting.",
    ),
    (
        NO_RESULT,
        "",
        "4A",
        "Find out whether the leader commits the command, applies it, and tells the handler. If it \
         commits nothing, the mistake is in Raft: run `hunt 3`.",
    ),
    (
        NO_RESULT,
        "makes no calls",
        "2",
        "The clerk is waiting for something other than a call, such as a lock or a channel.",
    ),
    (
        &["same-order"],
        "",
        "4A",
        "Execute each command from `applyCh` in order, and nothing else. A snapshot has exactly the \
         commands up to its index. In Raft, one goroutine must send all messages to `applyCh`.",
    ),
    (&["election-safety"], "", "4A", "The mistake is in Raft. Run `hunt 3` to find it."),
    (&["disk-size"], "at most 0 ", "4A", "Take no snapshot while `maxraftstate` is -1."),
    (
        &["disk-size"],
        "the log of",
        "4A",
        "After each command, every server (followers too) must compare Raft's state size with \
         `maxraftstate` and call `Snapshot` if needed.",
    ),
    (
        &["disk-size"],
        "the disk of",
        "5A",
        "Delete the keys of a shard that has moved, and each copy that was made for the move. \
         The keys also stay if the move was given up while a group was down.",
    ),
    (
        &["speed"],
        "",
        "4A",
        "Time is simulated, so only waiting counts. Follow one put and find the gap: a `Start` \
         that leaves its entry to the next heartbeat, a loop that polls, or a clerk that searches \
         for the leader each time.",
    ),
    (
        &["deadlock"],
        "from `applyCh`",
        "4A",
        "Find the goroutine that reads `applyCh`. If it sends a result, the handler may have \
         stopped waiting: give that channel a buffer. If it waits for a lock, find the holder.",
    ),
    (
        &["lab-interface"],
        "does not try again",
        "2",
        "A clerk returns only `OK`, `ErrNoKey`, and for a put `ErrVersion` and `ErrMaybe`. A server \
         must set `reply.Err` on each path.",
    ),
    (
        &["lab-interface"],
        "parameter",
        "2",
        "shardlab calls the skeleton's functions, and cannot see your changes to the tester.",
    ),
    (
        &["budget-exceeded", "message-count"],
        "",
        "2",
        "Look at the end of the trace for what repeats: a retry or a poll without a pause.",
    ),
    (
        &["panic"],
        "",
        "2",
        "The first line of the stack in your own files is where it panics. The mistake can also be \
         in a caller, or in code that has changed the data before.",
    ),
];

const SINCE_2025: &[Advice] = &[
    (
        &["linearizability", "error-justified"],
        "",
        "2",
        "A server compares the version and writes in one step. A clerk returns `ErrVersion` only \
         for its first attempt, and `ErrMaybe` for a later one.",
    ),
    (
        &["linearizability", "error-justified"],
        "",
        "4A",
        "An attempt that ends with `ErrWrongLeader` can still take effect. A get needs `Submit` too.",
    ),
    (
        WRONG_RESULT,
        "",
        "4B",
        "After a restart, Raft must deliver each committed entry again, in order and without a \
         gap. It must wait for as long as the service takes to read `applyCh`.",
    ),
    (
        WRONG_RESULT,
        "",
        "4C",
        "A server restores its snapshot at each start, and `Restore` replaces all state.",
    ),
    (
        &["linearizability", "error-justified"],
        "",
        "5A",
        "A group decides in `DoOp` whether it has a shard, refuses puts on a frozen one, and \
         ignores a step with an old `Num`. A clerk remembers its attempts at earlier groups.",
    ),
    (
        &["operation-returns"],
        "acquire",
        "2",
        "After `ErrMaybe`, a client may hold the lock without knowing it: get the key, and compare.",
    ),
    (
        NO_RESULT,
        "",
        "5A",
        "After a restart, a server must serve the same shards as before. A snapshot records them. \
         Without one, the server executes its log again, so it must begin as at its first start.",
    ),
    (
        NO_RESULT,
        "",
        "5A",
        "A controller retries each step until the group accepts it, and a clerk asks for the \
         configuration again if its group refuses a key or stays silent.",
    ),
    (
        WRONG_RESULT,
        "",
        "5C",
        "`ChangeConfigTo` must do nothing if its number is no longer the next one.",
    ),
    (
        NO_RESULT,
        "interrupted controllers",
        "5C",
        "Here a controller does not return after its successor has taken over. If a group stays \
         silent, it may have left permanently, so check whether there is a newer configuration.",
    ),
    (NO_RESULT, "", "5B", "`InitController` completes its predecessor's change."),
    (
        NO_RESULT,
        "",
        "5C",
        "Only one configuration may win each number, and a superseded controller must return.",
    ),
];

const UNTIL_2024: &[Advice] = &[
    (
        WRONG_RESULT,
        "",
        "2",
        "If an append appears twice, the server failed to detect a duplicate request. If one is \
         missing, two requests have the same id.",
    ),
    (
        WRONG_RESULT,
        "",
        "4A",
        "Check for duplicates when a command is applied, not only in the handler. Another leader's \
         command can appear at the index from `Start`. A get goes through the log too.",
    ),
    (
        &["config-sequence"],
        "was moved to",
        "5A",
        "`Move` makes a new configuration in which the group has the shard. It must not rebalance.",
    ),
    (WRONG_RESULT, "", "4C", "A snapshot includes the last request of each clerk."),
    (
        WRONG_RESULT,
        "",
        "5B",
        "Check who owns a shard when a command is applied. The last request of each clerk moves \
         with a shard. Take one configuration at a time, after its shards have moved.",
    ),
    (
        NO_RESULT,
        "",
        "5B",
        "A new leader must continue its predecessor's moves, and it learns of old entries only \
         after a command of its own term. No server may hold its lock while it calls another \
         group.",
    ),
];
