//! The lessons of labs 2, 4 and 5 for an operation that does not return.

use super::{AFTER_STALL, Lesson, lesson};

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
        AFTER_STALL,
    )
    .property(
        "While a majority of the servers is up and connected, `submit` succeeds at one of them",
    )
    .source("§8; the course, part 4A"),
    lesson(
        "progress",
        "4B"..="5D",
        AFTER_STALL,
    )
    .property(
        "While a client can reach a majority of the servers that it needs, its operations return",
    )
    .source("§8: a clerk keeps trying"),
];
