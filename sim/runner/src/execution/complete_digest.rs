//! Checks that the digest of a service covers its whole state.
//!
//! The oracle compares the states of replicas only by their digests. With a constant digest, it
//! would pass every run. A snapshot contains the whole state, so the runner changes each byte of a
//! snapshot in turn, and asks the service for the digest. That takes time quadratic in the size of
//! the snapshot, so only a step of the script does it, and only for small snapshots.

use super::plan_runner::{PlanRunner, Stop};
use bytes::Bytes;
use labrpc::NodeId;
use labrpc::sim::DiskVersion;
use sim_model::plan::Selector;
use sim_oracle::ServiceSnapshot;

/// The largest snapshot to check, in bytes.
const MAX_SNAPSHOT: usize = 16 << 10;

impl PlanRunner {
    pub fn expect_complete_digest(&mut self, who: &Selector) -> Result<(), Stop> {
        let system = self.shared.system.clone();
        let digest_of = |content: &[u8]| system.raft()?.digest_of_snapshot(content);
        for node in self.resolve_and_log(who).iter() {
            let snapshot = self.durable_snapshot(node).filter(|it| it.len() <= MAX_SNAPSHOT);
            let Some(snapshot) = snapshot.filter(|content| digest_of(content).is_some()) else {
                self.report_unreached(format!(
                    "no digest to check: {node} has no snapshot of at most {MAX_SNAPSHOT} bytes \
                     that `digest_of_snapshot` accepts"
                ));
                return Err(Stop::Skip);
            };
            if let Some(change) = unnoticed_change(&snapshot, digest_of) {
                let size = snapshot.len();
                let detail = format!(
                    "the snapshot of {node} has {size} bytes, and keeps its digest if {change}"
                );
                self.violate("complete-digest", detail)?;
            }
        }
        Ok(())
    }

    /// The durable snapshot of a server, as its service has encoded it.
    fn durable_snapshot(&self, node: NodeId) -> Option<Bytes> {
        let system = self.shared.system.raft()?;
        let state =
            self.lab.view(|view| system.recover(node, &view.disk(node, DiskVersion::Durable)));
        let (_, _, content) = state.ok()?.snapshot?;
        labgob::decode(&content).ok().map(|ServiceSnapshot { ballast, .. }| ballast)
    }
}

/// Describes a change to the snapshot that leaves its digest the same.
fn unnoticed_change(snapshot: &[u8], digest_of: impl Fn(&[u8]) -> Option<u64>) -> Option<String> {
    let digest = digest_of(snapshot);
    let mut changed = snapshot.to_vec();
    for offset in 0..snapshot.len() {
        changed[offset] ^= 1;
        if digest_of(&changed) == digest {
            return Some(format!("the byte at offset {offset} changes"));
        }
        changed[offset] ^= 1;
    }
    changed.push(0);
    (digest_of(&changed) == digest).then(|| "a byte is appended".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use xxhash_rust::xxh3::xxh3_64;

    #[test]
    fn a_digest_must_depend_on_each_byte_unless_the_service_refuses_the_change() {
        let change = |digest_of: fn(&[u8]) -> Option<u64>| unnoticed_change(b"abcd", digest_of);
        assert_eq!(change(|bytes| Some(xxh3_64(bytes))), None);
        assert_eq!(change(|bytes| (bytes == b"abcd").then_some(0)), None);
        assert!(change(|bytes| Some(xxh3_64(&bytes[..3]))).unwrap().contains("offset 3"));
        assert!(change(|bytes| Some(xxh3_64(&bytes[..4]))).unwrap().contains("appended"));
    }
}
