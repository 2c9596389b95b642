//! The lessons of labs 2, 4 and 5 for an operation that does not return.

use super::{Lesson, lesson};

pub const LESSONS: &[Lesson] = &[
    lesson(
        "progress",
        "2"..="2",
        "A clerk must retry `env.call` until it gets a reply, and the server must answer every \
         call. If `acquire` is stuck, the client may already hold the lock after a put that \
         returned `Maybe`.",
    )
    .property("While a client can reach the server, its operations return")
    .source("the course, lab 2: a clerk keeps trying"),
    lesson(
        "progress",
        "4A"..="4A",
        "A `submit` call is probably waiting for a result that never comes. Register the call \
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
        "Find the last requests of the stuck client. After a timeout or `WrongLeader`, its clerk \
         must try the next server. If no server leads or commits, test your Raft with more seeds.",
    )
    .property(
        "While a client can reach a majority of the servers that it needs, its operations return",
    )
    .source("§8: a clerk keeps trying"),
    lesson(
        "progress",
        "5A"..="5C",
        "A `GroupClerk` must give up after a few rounds so that its caller can `query` again, in \
         case the group has left. A frozen shard must not stop the other shards of its group.",
    ),
    lesson(
        "progress",
        "5B"..="5C",
        "`init_controller` must complete an interrupted change, so each step of a move must be \
         safe to retry.",
    ),
    lesson(
        "progress",
        "5C"..="5C",
        "A controller that has lost to a rival must return. Before it retries a step, it must read \
         the current configuration, in case the change is already complete.",
    ),
    lesson(
        "progress",
        "5D"..="5D",
        "If `transact` keeps aborting, check how the coordinator counts votes, and who holds the \
         locks: the servers must end the transaction of a client that has crashed. If no server \
         answers gets, check that a leader begins a new lease in each of its terms.",
    ),
];
