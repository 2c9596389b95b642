//! The lessons of labs 2, 4 and 5 for an operation that does not return.

use super::{Lesson, lesson};

pub const LESSONS: &[Lesson] = &[
    lesson(
        "progress",
        "2"..="2",
        "A clerk must repeat `env.call` until a reply arrives, and the server must answer each \
         call. If `acquire` waits, the client may hold the lock itself, after a put that ended \
         with `Maybe`.",
    )
    .property("While a client can reach the server, its operations return")
    .source("the course, lab 2: a clerk keeps trying"),
    lesson(
        "progress",
        "4A"..="4A",
        "A call of `submit` probably waits for a result that never comes. Register the call \
         before its command can be applied, and return `WrongLeader` when the term changes, but \
         not because a commit is slow. If no server leads or commits, test your Raft with more \
         seeds.",
    )
    .property(
        "While a majority of the servers is up and connected, `submit` succeeds at one of them",
    )
    .source("§8; the course, part 4A"),
    lesson(
        "progress",
        "4B"..="5D",
        "Find the last requests of the client that waits. After a timeout or `WrongLeader`, its \
         clerk must try the next server. If no server leads or commits, test your Raft with more \
         seeds.",
    )
    .property(
        "While a client can reach a majority of the servers that it needs, its operations return",
    )
    .source("§8: a clerk keeps trying"),
    lesson(
        "progress",
        "5A"..="5C",
        "A `GroupClerk` must give up after some rounds, so that its caller can `query` again: the \
         group may have left. A frozen shard must not stop the other shards of its group.",
    ),
    lesson(
        "progress",
        "5B"..="5C",
        "`init_controller` must complete an interrupted change, so each step of a move must be \
         repeatable.",
    ),
    lesson(
        "progress",
        "5C"..="5C",
        "A controller that has lost to a rival must return. Before it retries a step, it must \
         read the current configuration: the change may be over.",
    ),
    lesson(
        "progress",
        "5D"..="5D",
        "If `transact` aborts again and again, check how the coordinator counts votes, and who \
         holds the locks: the servers must end the transaction of a client that has crashed. If no \
         server answers gets, check that a leader begins a new lease in each of its terms.",
    ),
];
