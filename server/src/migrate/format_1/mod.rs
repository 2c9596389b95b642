//! Reads the data of a cluster in format 1.
//!
//! Its logs have the same frames and records as today's. But the commands, the snapshots and the
//! shard of a key differ. So this module applies the logs by the rules of that format, which must
//! never change: a command has to have the effect that the client has seen.

mod controller;
mod group;
mod sessions;
mod shards;

pub(super) use controller::Controller;
pub(super) use group::{Group, Keys, Versioned};
pub(super) use shards::{ShardProblem, latest_copy};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use sessions::OldSessions;
use shardlab::raft::{Payload, Saved};
use shardlab::rsm::Malformed;

/// The first byte of each snapshot.
const SNAPSHOT_FORMAT: u8 = 2;

/// The content of a log entry.
#[derive(Deserialize)]
#[cfg_attr(test, derive(serde::Serialize))]
enum OldEntry<C> {
    Register { capacity: u64 },
    Operate { session: u64, seq: u64, command: C },
    ReadBarrier,
    Sessionless(C),
}

/// Splits a snapshot of the service with this tag into its sessions and the rest.
fn open_snapshot(tag: u8, snapshot: &[u8]) -> Result<(OldSessions, &[u8]), Malformed> {
    let mut rest = snapshot.strip_prefix(&[SNAPSHOT_FORMAT, tag]).ok_or(Malformed)?;
    Ok((OldSessions::take(&mut rest)?, rest))
}

/// The commands in a log, with their indexes. Servers wrote only entries that decode, so any other
/// entry is of another format.
fn commands<C: DeserializeOwned>(
    log: &Saved,
) -> impl Iterator<Item = Result<(u64, OldEntry<C>), Malformed>> {
    log.entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Command(bytes) => {
            Some(labgob::decode(bytes).map(|it| (entry.id.index.0, it)).map_err(|_| Malformed))
        }
        Payload::Noop | Payload::Membership(_) => None,
    })
}
