//! Transactions across groups: two-phase commit with a replicated decision.
//!
//! If one group serves all keys of a transaction, it is a single log entry (`serving.rs`).
//! Otherwise the clerk coordinates the shards that have its keys:
//!
//! 1. **Prepare.** Each shard locks its keys, and stores its part of the transaction.
//! 2. **Decide.** One of them, the *home*, logs the verdict. This entry is the commit point.
//! 3. **Finish.** The other shards execute or drop their parts, and unlock their keys.
//! 4. **Forget.** The home drops the verdict, because no shard can ask for it any more.
//!
//! The clerk keeps no state that matters. If it disappears, the leader of any shard with a lock
//! asks the home to abort, learns the verdict, and finishes the transaction. Locks and verdicts are
//! part of their shard, so they survive a restart and move with it.
//!
//! # Reading order
//!
//! | file | contents |
//! |---|---|
//! | `message.rs` | the steps, and the replies of the shards |
//! | `locks.rs` | what a shard remembers about open transactions |
//! | `participant.rs` | how a group applies each step |
//! | `coordinator.rs` | how a clerk runs the steps |
//! | `recovery.rs` | how a leader finishes an abandoned transaction |
//! | `parts.rs` | how a transaction is divided among the shards |
//! | `reader.rs` | transactions that only read, which usually need no locks |
//! | `batch.rs` | how a clerk chooses among these ways |
//! | `in_doubt.rs` | how a backup finishes open transactions; see also `operations/cut.rs` |

mod batch;
mod coordinator;
pub(crate) mod in_doubt;
pub(super) mod locks;
pub(super) mod message;
mod participant;
mod parts;
mod reader;
pub(super) mod recovery;

#[cfg(feature = "sim")]
pub(super) use batch::Transacted;
pub(super) use coordinator::Patience;
