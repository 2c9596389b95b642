//! What a ring promises. A write *has seen* the values that its client last read for the key, and
//! all that those writes had seen.

use sim_model::checks::{CheckInfo, Needs, When};

const fn check(
    id: &'static str,
    property: &'static str,
    source: &'static str,
    lesson: &'static str,
) -> CheckInfo {
    CheckInfo {
        id,
        property,
        source,
        lesson,
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    }
}

/// The checks of a ring.
pub const RING_CHECKS: &[CheckInfo] = &[
    check(
        "no-lost-write",
        "In the end, each acknowledged value is still stored, unless a later write or delete has \
         seen it. This holds while fewer than W disks are lost, and not for last-writer-wins",
        "Dynamo §4.4, §4.6",
        "An acknowledgement promises W durable copies. Find the servers that had the value, and \
         check whether they lost it before a sync, or dropped it before its home replicas \
         confirmed a handoff.",
    ),
    check(
        "no-false-domination",
        "A server replaces a value only by a write that has seen it, except for last-writer-wins",
        "Almeida et al., Scalable and Accurate Causality Tracking for Eventually Consistent Stores",
        "Find the event in which the server has lost the value, and compare the context of the new \
         write with the value's dot.",
    ),
    check(
        "no-false-conflict",
        "Siblings are concurrent: none has seen another",
        "Dynamo §4.4",
        "One of these writes has seen another, and should have replaced it. Follow its context \
         from the read to the replica that has both values, and find where a part of it was \
         lost.",
    ),
    check(
        "no-phantom",
        "Each value was written to its key by a client, and that write was not refused",
        "Lamport, On Interprocess Communication",
        "Follow this write from its client to the first server that has stored it, and compare \
         that with the answer that the client got.",
    ),
    check(
        "unique-dots",
        "Each write has one dot, and no two writes of a key have the same dot",
        "Almeida et al., Scalable and Accurate Causality Tracking for Eventually Consistent Stores",
        "Replicas drop a write whose dot they have seen. Find the events that have given out this \
         dot, and what has happened to their server between them.",
    ),
    check(
        "regular-register",
        "With strict quorums and R + W > N, a read reflects each write that was acknowledged before \
         the read began, unless a disk is lost. In a swarm, a read that finds nothing counts as \
         strict",
        "Dynamo §4.5; Lamport, On Interprocess Communication",
        "Compare the replies of the replicas with the result of the read. If one of them had the \
         write, it was lost on the way to the client. If none had it, find out why the two quorums \
         did not overlap.",
    ),
    check(
        "no-resurrection",
        "In the end, no value is left that an acknowledged write or delete has seen. This holds \
         while fewer than W disks are lost, and the ring detects each disk that is an old copy",
        "Dynamo §4.4; Cassandra's documentation of tombstones",
        "Find the server that has kept the old value, and follow the later write or delete on its \
         way there. Then follow the old value to the others.",
    ),
    check(
        "placement",
        "Each key has N homes on different servers, in as many different zones as possible",
        "Dynamo §4.3",
        "Neighbors on the ring can belong to the same server or zone. Skip them, or a single \
         failure could destroy several copies.",
    ),
    check(
        "replica-convergence",
        "After all faults have ended and all clients have stopped, each key is on exactly its \
         homes, with equal values and version vectors. Merkle roots and member tables agree, no \
         member counts as dead, all moves have ended, and no tombstone is left",
        "Dynamo §4.6 to §4.8",
        "Start from what the message names. `debug` shows what each server stores, and the trace \
         shows what they have last told each other about it.",
    ),
    check(
        "acked-copy-retained",
        "After a restart, a server has each value, tombstone and hint that it has acknowledged and \
         not yet handed off or collected, and each membership change that it has passed on",
        "Dynamo §4.5, §4.6",
        "The other replicas repair a server that loses data, so clients seldom notice the loss. \
         Find its acknowledgement, and the sync before it. Then follow the record through each \
         checkpoint.",
    ),
];
