//! The ring: a store that stays available during partitions, after Dynamo (DeCandia et al., 2007).
//!
//! There is no leader and no log. Each key has N *homes*, a write waits for W of them and a read
//! for R. Concurrent writes become *siblings*, and the client that reads them decides what replaces
//! them. Sections (§) in this module refer to the Dynamo paper.
//!
//! | file | purpose |
//! |---|---|
//! | `version` | which write replaces which: dotted version vectors, or the last writer |
//! | `placement` | the homes of a key: consistent hashing with virtual nodes and zones |
//! | `membership` | who belongs to the ring, and which quorums a change needs |
//! | `gossip` | who is reachable: the failure detector of SWIM |
//! | `store`, `merkle` | the objects of a node, and their digests |
//! | `load` | the keys, bytes and requests of each node and range |
//! | `core` | [`RingNode`], the pure state of a node; the files up to `status` extend it |
//! | `coordinator` | reads, writes, sloppy quorums and read repair |
//! | `proxy` | how a write reaches its coordinator, at most once |
//! | `hints`, `handoffs` | hinted handoff, and the move of ranges |
//! | `repair` | anti-entropy |
//! | `transfer` | how handoff and repairs send much data: offers and pieces |
//! | `links` | which large messages are still on their way |
//! | `tombstones` | when a deleted key can be forgotten |
//! | `stamps` | how a node notices that its files are an old copy |
//! | `packet` | which messages travel together |
//! | `status` | what a node tells an operator |
//! | `storage` | the log, the checkpoints, and their repair |
//! | `server`, `driver`, `clerk` | the parts that wait: [`RingServer`] and [`RingClerk`] |
//! | `operations` | what the commands of an operator do: moves, replacements, scans and backups |

pub(crate) mod bugs;
mod clerk;
mod config;
mod coordinator;
mod core;
mod driver;
mod gossip;
mod handoffs;
mod hints;
#[cfg(feature = "sim")]
pub mod lab;
mod links;
mod load;
mod membership;
mod merkle;
mod message;
pub mod operations;
mod outbox;
mod packet;
mod placement;
#[cfg(test)]
mod placement_tests;
mod proxy;
mod repair;
mod server;
mod stamps;
mod status;
mod storage;
mod store;
mod tombstones;
mod transfer;
mod version;
#[cfg(test)]
mod version_tests;

pub use self::core::{RingEvent, RingInput, RingNode};
pub use crate::bugs::Bug;
pub use clerk::{RingClerk, RingPage};
pub use config::{Quorums, RingConfig};
pub use load::{NodeLoad, RangeLoad};
pub use membership::{MAX_VIRTUAL_NODES, Member, MemberTable, MoveTarget, RingView};
pub use message::kind::MESSAGE_KINDS;
pub use message::{Envelope, RingError, RingReply, RingRequest, Versions, WriteRequest};
pub use outbox::{Output, RingReady};
pub use placement::{RANGES, range_of};
pub use server::{RingObserver, RingServer};
pub use status::{MemberStatus, RingStatus};
pub use storage::RingLog;
pub use store::StoreRecord;
pub use version::{Actor, CausalContext, Dot, Object};
