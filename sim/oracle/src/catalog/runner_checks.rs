//! Describes the checks that the runner makes itself.

use sim_model::checks::{CheckInfo, Needs, When};

/// Checks that the runner makes itself, besides the [`Invariant`](crate::ghost::Invariant)s.
pub const RUNNER_CHECKS: &[CheckInfo] = &[
    CheckInfo {
        id: "progress",
        property: "Liveness: while a majority of the servers is up and connected, they elect a \
                   leader, commit new commands and catch up",
        source: "§5.2, §5.4; Students' Guide to Raft",
        lesson: "If there was a leader, ask what kept it from committing. If not, find the \
                 servers that could have won an election, and ask what stopped them: a timer \
                 that is reset too often, or votes that are refused.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "agreement",
        property: "A command is committed on the servers where the test expects it, and nowhere \
                   without a majority",
        source: "§5.3",
        lesson: "A majority suffices to commit a command, and a minority never does. Check how the \
                 leader counts replicas, and whether it keeps retrying followers that do not \
                 answer.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "convergence",
        property: "After all faults have ended and all clients have stopped, the running members \
                   of each group reach the same state, and each shard reaches its owner in the \
                   latest configuration",
        source: "§5.3, §7",
        lesson: "A follower must catch up without new client commands: heartbeats and retries have \
                 to bring it up to date. Check what the leader does after a failed AppendEntries.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "message-count",
        property: "The servers send no more messages and bytes than the work requires",
        source: "the course's tests of RPC counts and bytes; the efficiency scenarios",
        lesson: "Resending every entry hides bugs and does not scale. Check what triggers a \
                 message, and whether entries are sent again before the follower can answer. If \
                 the term has changed, check whether a stale message has deposed the leader, or \
                 whether heartbeats were late.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "disk-size",
        property: "The log and the snapshots on disk are no larger than the state requires",
        source: "§7; the course's tests of log and snapshot size",
        lesson: "A snapshot replaces the log that led to the state. Delete the entries that the \
                 snapshot covers. Store in the snapshot only what clients can still ask for.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "linearizability",
        property: "Linearizability: every operation appears to take effect at one instant between \
                   its invocation and its response",
        source: "Herlihy and Wing, Linearizability; §8",
        lesson: "To its clients, the cluster looks like a single server. Start at the first \
                 response that fits no order of the operations: which server sent it, and what did \
                 that server know? If it contains a value that no listed operation has written, \
                 search the trace for that value.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "availability",
        property: "Outside a ring, a clerk retries an operation until its deadline, unless its \
                   session was evicted. Operations succeed where the plan expects that",
        source: "the course, parts 3A and 4B: a clerk keeps trying; §8",
        lesson: "A history in which every operation fails is linearizable, and useless. Find the \
                 last request of this client, and follow it to its server and back.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "protocol",
        property: "A Redis or memcached command is translated into the right transactions, and its \
                   reply reflects their results. Pipelines run in order, `EXEC` checks the keys \
                   given to `WATCH`, and `SCAN` leaves no gaps between pages",
        source: "the specifications of both protocols",
        lesson: "The other checks see only transactions. A connection that sends the wrong \
                 transaction, or misreports a result, breaks their guarantees for its client.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "limits",
        property: "A store rejects keys, values and transactions that exceed their size limits, \
                   and transactions whose keys belong to several shards",
        source: "this program: the limits of keys, values and transactions",
        lesson: "Every entry must fit into a message, and a shard can move at any time without \
                 the others. Check the limits before the command enters the log, and for each key \
                 of a transaction.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "read-age",
        property: "A stale read never claims to be fresher than its server can know, and its age \
                   is in the range that the plan expects",
        source: "this program: what a stale read promises",
        lesson: "A client uses the age to decide whether it can trust the value. A heartbeat \
                 proves that the state is current only after the server has applied the commit \
                 index in that heartbeat.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "complete-digest",
        property: "The digest of a service covers its whole state: if a byte of a snapshot changes \
                   or is appended, the service refuses the snapshot or computes another digest",
        source: "the runner: `state-digest` and `snapshot-matches-log` compare only digests",
        lesson: "Replicas can diverge unnoticed in a field that the digest leaves out. Find the \
                 field at this offset of the snapshot, and add it to the digest.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "configurations",
        property: "The configurations of the shard controller are numbered consecutively and never \
                   change. A single change leads from each configuration to the next. A join or \
                   leave balances the shards with as few moves as possible. No query returns an \
                   outdated configuration",
        source: "the course, part 4A",
        lesson: "All clients and groups use these configurations to find data, so every server \
                 must compute the same ones. A configuration may depend only on the log: not on \
                 the iteration order of a hash map, and not on the server that answers.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "shard-ownership",
        property: "At most one group serves a shard, and stops only if a configuration takes the \
                   shard away. The next owner installs exactly what the old owner froze, client \
                   sessions included, and only once. The old owner deletes its frozen copy after \
                   that. Groups adopt configurations one by one, in order",
        source: "the course, part 4B",
        lesson: "A move transfers the data and the record of executed operations together. At each \
                 step, ask what happens if all servers crash now: does some group still have the \
                 shard?",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "shard-storage",
        property: "A group stores only the shards it serves, shards it is receiving, and frozen \
                   copies that another group still needs. It deletes a copy soon after the other \
                   group has installed the shard",
        source: "the course, part 4B, challenge 1",
        lesson: "Shards keep moving, so old copies add up. `debug` shows what the server still \
                 stores. Follow the steps of that shard's last move in the trace.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "shard-available",
        property: "A group executes operations on every shard that it owns, even while it waits \
                   for other shards",
        source: "the course, part 4B, challenge 2: unaffected shards are served during a \
                 configuration change",
        lesson: "Find the last answer about this shard. `debug --at` with that event shows the \
                 status that the group had for it.",
        watches: &[],
        when: When::After,
        needs: Needs::Log,
    },
    CheckInfo {
        id: "checker-inconclusive",
        property: "The history checker reaches a verdict for every history",
        source: "the runner: a history without a verdict does not count as passed",
        lesson: "This does not mean that the system is wrong. If many concurrent operations have \
                 an unknown outcome, give clients longer deadlines, or use fewer clients.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "panic",
        property: "No server panics",
        source: "the assertions of the implementation",
        lesson: "A panic marks a state that the code did not expect. Read its message first, \
                 then search the trace for the event that led there.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "not-written",
        property: "All code that the scenario needs is written",
        source: "the skeleton of the course",
        lesson: "The run reached `unfinished!`. Replace it with your code. The comment above it \
                 and the chapter of this part say what the code must do.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "budget-exceeded",
        property: "A run ends within its budget of events, bytes and virtual time",
        source: "the limits of the runner",
        lesson: "Look for a repeating pattern at the end of the trace, such as a retry storm or a \
                 stuck loop.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "recovery-refused",
        property: "A server starts from any state that a crash can leave on its disk",
        source: "Figure 2, persistent state",
        lesson: "A power failure can leave a torn write at the end of a file. Truncate a torn \
                 tail, and refuse to start only if earlier data is corrupt.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo::external(
        "room-kept",
        "A server that can monitor its disk usage never stops because it is out of space. It keeps \
         serving reads and deletes, and accepts writes again once space is freed",
        "this program",
        "Add up what the server still had to write when it accepted the last command: its log, its \
         next checkpoint beside the old one, and any snapshot or shard that it was receiving.",
    ),
    CheckInfo::external(
        "service",
        "While a connected majority of each group has working disks, each client completes its \
         reads and writes in bounded time, whatever the other servers do. Reads also complete if \
         all disks are full",
        "this program",
        "Follow the requests of this client. If they all reach one faulty server, ask why it keeps \
         its leadership, or why the client does not move on. Otherwise, find what the server that \
         receives them is waiting for.",
    ),
    CheckInfo::external(
        "read-confirmed",
        "A leader answers a read only after a majority has replied to messages that it sent after \
         the read began",
        "thesis 6.4",
        "A reply to an earlier heartbeat shows only that the server was the leader before the read. \
         Another leader may have committed a write since then. Start a new round of heartbeats.",
    ),
    CheckInfo::external(
        "lease",
        "In `kv-swarm`, a lease ends before the promises of a majority do, even if clocks drift. A \
         transfer ends it, and a server that has restarted does not vote for an election timeout",
        "thesis 6.4.1",
        "Count a lease from the time at which the heartbeat was sent, and shorten it by the drift \
         of the clocks. A successor gets its votes at once, and a server that restarts has \
         forgotten its promises.",
    ),
    CheckInfo::external(
        "leftovers",
        "After a quiet period, the queues of a server are empty, and it has only one file of each \
         kind",
        "this program",
        "Anything that a server allocates for a request, transfer or checkpoint must be released \
         even if the operation fails, times out or is superseded. Find the code path that skips \
         the cleanup.",
    ),
    CheckInfo::external(
        "healthy-disk",
        "On a healthy disk, a server neither stops nor finds its files corrupt",
        "this program",
        "Automatic repair can hide a storage bug until it hits all replicas at once. Look for a \
         write that overwrites live data, or for a missing sync before the last crash.",
    ),
];
