//! Raft: a replicated log that makes progress while a majority of its servers can communicate.
//!
//! The files at the top of this folder implement Figure 2 of the Raft paper, and the tables below
//! show where to find each variable and rule. You can skip the subfolders on a first reading.
//!
//! # Before you start
//!
//! A few things in the code will be new to you even if you know the paper.
//!
//! **The core does no I/O.** A server is a state machine, [`Raft`]. A *driver* passes it messages
//! and timeouts through [`Raft::step`], then calls [`Raft::ready`] to learn what to send, write and
//! apply. An RPC is therefore two one-way messages, each with its own `on_...` handler. The paper's
//! "state machine", which applies the commands, is called the *service* here.
//!
//! **A `Promise` means "persist before responding".** A handler cannot wait for the disk, so it
//! changes the state in memory and calls `outbox.send_after(promise, to, reply)`. The promise says
//! which term, vote and entries the reply relies on, and the outbox holds the reply back until they
//! are durable.
//!
//! **An [`EntryId`] is a term and an index.** Ids are ordered by term first and by index second, so
//! the "at least as up-to-date" test of §5.4.1 is simply `candidate >= own`.
//!
//! **You can skip three kinds of line:**
//!
//! * `bug!(...)` is a deliberate mistake that can be switched on to test the simulator. Normally it
//!   does nothing, so skip it where it is a statement. Inside a condition, read it as `false`; the
//!   rest of that line is real code. To get a copy of the code without these bugs,
//!   run `cargo xtask strip-bugs --out DIR`.
//! * `// Extension: reads.` marks code that Figure 2 does not need, and says where it leads: here,
//!   to `extensions/reads.rs` (`catch_up` is a folder of its own). The comment applies to the line
//!   it ends, or to the statement below it.
//! * `self.output.emit(...)` records an event for traces and checks.
//!
//! # Reading order
//!
//! 1. `state.rs`, `types.rs` and `message.rs`: the state and the RPCs.
//! 2. `election.rs`: RequestVote and the rules for candidates.
//! 3. `replication.rs`: AppendEntries, on the leader and on the follower.
//! 4. `commit.rs`: committing and applying entries.
//! 5. `core.rs`: how each input reaches its handler, and the helpers that the rules share.
//! 6. `flow.rs` and `progress.rs`: when the leader sends entries, and how it tracks each follower.
//! 7. `ready.rs` and `writes.rs`: how state reaches the disk before a reply is sent.
//!
//! Look up `log.rs`, `quorum.rs` and `config.rs` as you need them. If you would rather begin with a
//! smaller Raft in a single file, see `course/solution/src/raft.rs`.
//!
//! # Figure 2
//!
//! ## State
//!
//! | variable | field of [`Raft`] | declared in |
//! |---|---|---|
//! | `currentTerm` | `persistent.hard_state.term`, or `term()` | `types.rs`: `HardState` |
//! | `votedFor` | `persistent.hard_state.vote` | `types.rs`: `HardState` |
//! | `log[]` | `persistent.log` | `log.rs`: `Log` |
//! | `commitIndex` | `volatile.commit_index` | `state.rs`: `VolatileState` |
//! | `lastApplied` | `volatile.last_applied` | `state.rs`: `VolatileState` |
//! | `nextIndex[]` | `leader.progress[peer].next_index` | `progress.rs`: `Progress` |
//! | `matchIndex[]` | `leader.progress[peer].match_index` | `progress.rs`: `Progress` |
//!
//! | rule | where |
//! |---|---|
//! | Initialize the state at boot | `core.rs`: `Raft::new`; `state.rs`: `VolatileState::new` |
//! | Persist before responding | `ready.rs`: `send_after` (votes), `send_acceptance_after` (entries) and `Promise::is_durable`; `writes.rs`: `on_durable` |
//! | Reinitialize the leader's state after an election | `election.rs`: `reset_progress` |
//!
//! ## RPC arguments and results
//!
//! | in the paper | in `message.rs` |
//! |---|---|
//! | `term`, `entries[]`, `leaderCommit` | `term`, `entries`, `leader_commit` |
//! | `leaderId`, `candidateId` | not a field: each handler receives the sender as `from` |
//! | `prevLogIndex`, `prevLogTerm` | `AppendEntries::prev_log` |
//! | `success` | `AppendEntriesReply::outcome` is `Accepted` |
//! | `lastLogIndex`, `lastLogTerm` | `RequestVote::last_log` |
//! | `voteGranted` | `RequestVoteReply::granted` |
//!
//! ## AppendEntries receiver
//!
//! `on_append_entries` goes through the five rules in order.
//!
//! | rule | in `replication.rs` |
//! |---|---|
//! | 1. Reply false if `term < currentTerm` | `on_append_entries` |
//! | 2. Reply false if no entry matches `prevLogIndex` and `prevLogTerm` | `conflict_with` |
//! | 3. Delete a conflicting entry and all that follow it | `append_entries` |
//! | 4. Append any entries not already in the log | `append_entries` |
//! | 5. Raise `commitIndex` to `min(leaderCommit, last new entry)` | `on_append_entries` |
//!
//! ## RequestVote receiver
//!
//! | rule | in `election.rs` |
//! |---|---|
//! | 1. Reply false if `term < currentTerm` | `on_request_vote` |
//! | 2. Grant the vote if `votedFor` is null or the candidate, ... | `on_request_vote` |
//! | ... and the candidate's log is at least as up-to-date | `is_up_to_date` |
//!
//! ## Rules for servers
//!
//! | all servers | where |
//! |---|---|
//! | 1. If `commitIndex > lastApplied`, apply | `commit.rs`: `deliver_committed`, `on_applied` |
//! | 2. On a higher term, adopt it and step down | `core.rs`: `on_message`, `become_follower` |
//!
//! | followers | where |
//! |---|---|
//! | 1. Respond to RPCs | `core.rs`: `on_message` |
//! | 2. Become a candidate after a timeout ... | `election.rs`: `on_election_timeout` |
//! | ... without AppendEntries from the leader | `replication.rs`: `follow_leader` |
//! | ... and without granting a vote | `election.rs`: `on_request_vote` |
//!
//! | candidates | where |
//! |---|---|
//! | 1. Increment the term, vote for self, reset the timer ... | `election.rs`: `campaign` |
//! | ... and send RequestVote to the other servers | `election.rs`: `request_votes` |
//! | 2. With a majority, become leader | `election.rs`: `on_request_vote_reply`, `has_won` |
//! | 3. On AppendEntries from a new leader, follow it | `replication.rs`: `follow_leader` |
//! | 4. After a timeout, start a new election | `election.rs`: `on_election_timeout` |
//!
//! | leaders | where |
//! |---|---|
//! | 1. Send AppendEntries upon election ... | `election.rs`: `become_leader` |
//! | ... and repeat it as a heartbeat | `replication.rs`: `broadcast_heartbeat` |
//! | 2. Append a client's command ... | `replication.rs`: `propose` |
//! | ... and respond once it is applied | `src/rsm/server/replies.rs`: `reply_up_to` |
//! | 3. If the last log index ≥ `nextIndex` ... | `flow.rs`: `replicate` |
//! | ... send the entries from `nextIndex` on | `replication.rs`: `send_append_entries` |
//! | On success, update `nextIndex` and `matchIndex` | `progress.rs`: `acknowledge` |
//! | On failure, decrement `nextIndex` and retry | `progress.rs`: `reject` |
//! | (Both replies arrive here first) | `replication.rs`: `on_append_entries_reply` |
//! | 4. Commit a current-term entry on a majority | `commit.rs`: `advance_commit_index` |
//!
//! # Where the code differs from Figure 2
//!
//! Three differences are on by default, and can be turned off in [`Config`]:
//!
//! * `pre_vote`: after an election timeout, a server first asks whether it could win, and only then
//!   becomes a candidate (thesis 9.6).
//! * `check_quorum`: a leader steps down if it cannot reach a majority, and a server that has
//!   recently heard from a leader ignores a RequestVote with a higher term (thesis 6.2, 4.2.3).
//! * `noop_on_election`: a new leader's first AppendEntries carries a no-op entry, so that entries
//!   from earlier terms commit without waiting for a client (§8).
//!
//! The other differences are these:
//!
//! * Once it knows where a follower's log matches its own, the leader advances `nextIndex` as it
//!   sends entries rather than when the reply arrives (thesis 10.2.2).
//! * A rejection includes a hint that lets `nextIndex` skip back a whole term at a time (§5.3).
//! * The leader sends entries while it is still writing them, and counts its own copy only when the
//!   write is durable (thesis 10.2.1).
//! * The service applies entries asynchronously, so `last_delivered` tracks what it has been given
//!   and `last_applied` what it has finished. It gets a committed entry only when this server's own
//!   copy is durable.
//! * A leader refuses commands while `max_uncommitted` entries are uncommitted, and a server stops
//!   accepting entries while more than `max_backlog_bytes` are waiting for the service.
//! * A candidate counts its own vote only once that vote is durable, and it resends RequestVote to
//!   servers that have not replied.
//! * After a restart, `commitIndex` starts at the snapshot's last index, if there is a snapshot.
//!
//! # Beyond Figure 2
//!
//! | folder | contents |
//! |---|---|
//! | `extensions/` | snapshots, pre-vote, reads, membership changes and other additions |
//! | `driver/` | the task that runs a server, and [`Node`], the interface for its service |
//! | `storage/` | the log and snapshots on disk |
//! | `catch_up/` | help for followers that are far behind or on a slow link |
//! | `lab/` | the adapter for the simulator |
//! | `bugs/` | the planted bugs |
//!
//! # Sources cited in the comments
//!
//! * `§5.4.2`, `Figure 2`: Ongaro and Ousterhout, *In Search of an Understandable Consensus
//!   Algorithm* (extended version).
//! * `thesis 6.4`: Ongaro, *Consensus: Bridging Theory and Practice*.
//! * `Students' Guide`: Gjengset, *Students' Guide to Raft*.

pub(crate) mod bugs;
mod catch_up;
mod commit;
mod config;
mod core;
mod driver;
mod election;
mod extensions;
mod flow;
#[cfg(feature = "sim")]
pub mod lab;
mod log;
pub mod message;
mod progress;
mod quorum;
pub mod ready;
mod replication;
pub mod state;
pub mod storage;
pub mod types;
mod writes;

pub use crate::bugs::Bug;
pub use config::{Config, Drift, MAX_COMMAND};
pub use core::{Input, Raft, View};
pub use driver::mailbox::ReplyFuture;
pub use driver::node::{BootError, Delivery, DriverOptions, Node, Totals};
pub use extensions::membership::{ChangeError, MembershipChange};
pub use extensions::snapshot::Incoming;
#[cfg(feature = "sim")]
pub use lab::disk_decoder;
pub use log::{Log, LogWrite};
pub use progress::{CatchUpRound, Mode, Progress};
pub use quorum::Quorum;
pub use ready::{
    Apply, Outgoing, ProposeError, Ready, ReceivedChunk, SnapshotSource, SnapshotWrite, Write,
};
pub use storage::recovery::Recovery;
pub use storage::snapshot_store::{PersistSteps, SnapshotStore};
pub use types::{
    Entry, EntryId, HardState, Index, Membership, Payload, Role, Saved, SnapshotMeta, Term,
};
