//! Additions to Figure 2, most of them from Ongaro's thesis.
//!
//! Each file adds methods to [`Raft`](super::Raft). Start with snapshots, which are part of the
//! course, and read the others as you need them.
//!
//! | file | what it adds | source |
//! |---|---|---|
//! | `snapshot.rs` | log compaction and InstallSnapshot | §7, Figure 13 |
//! | `pre_vote.rs` | a server starts an election only if it could win | thesis 9.6 |
//! | `check_quorum.rs` | a leader steps down when it loses its majority | thesis 6.2, 4.2.3 |
//! | `reads.rs` | linearizable reads that bypass the log, and leases | thesis 6.4 |
//! | `stale_reads.rs` | an estimate of how stale a server's state is | |
//! | `transfer.rs` | leadership transfer | thesis 3.10 |
//! | `slow_disk.rs` | a leader hands over when its disk falls behind | |
//! | `slow_elections.rs` | the election timeout grows if votes take longer | §5.6 |
//! | `membership.rs` | adding and removing one server at a time | thesis 4 |
//! | `repair.rs` | recovery after a disk loses acknowledged entries | |

mod check_quorum;
pub(super) mod membership;
mod pre_vote;
pub(super) mod reads;
mod repair;
pub(super) mod slow_disk;
mod slow_elections;
pub(super) mod snapshot;
pub(super) mod stale_reads;
pub(super) mod transfer;
