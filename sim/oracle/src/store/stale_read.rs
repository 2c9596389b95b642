//! A stale read returns a value that was current once, and no server goes back in time.
//!
//! Linearizability demands nothing of these reads, so they are not part of the history. A server
//! promises less: it shows its state after one entry of the log, and never shows a client an older
//! state than before. Its state advances while it runs. After a restart, it begins with its
//! snapshot. So it must not answer before it has applied what it had applied earlier.

use super::reply_matches_log::ReplyMatchesLog;
use history::{Call, Reply};
use labrpc::{Index, NodeId};
use sim_model::checks::{CheckInfo, Needs, When};
use sim_model::system::kv::{ClerkReply, ReplicaReply};
use std::collections::BTreeMap;

pub(crate) static INFO: CheckInfo = CheckInfo {
    id: "stale-read",
    property: "A stale read returns the state after one entry of the log. No server shows a client \
               an older state than before",
    source: "this program: what a stale read promises; Terry et al., Session Guarantees: monotonic \
             reads",
    lesson: "Even a stale read must reflect the log. `debug --at` with the event of the answer \
             shows how far its server had come, and its state.",
    watches: &[],
    when: When::Before,
    needs: Needs::Log,
};

/// Checks the replies that may be out of date.
#[derive(Default)]
pub struct StaleReads {
    /// The last entry whose effects each server has shown to each client.
    shown: BTreeMap<(u32, NodeId), Index>,
}

impl StaleReads {
    /// Checks the reply to a read of one key. Returns whether the value was already replaced.
    pub fn completed(
        &mut self,
        client: u32,
        call: &Call,
        ReplicaReply { answer: ClerkReply { reply, positions }, stale_from, .. }: &ReplicaReply,
        replies: &mut ReplyMatchesLog,
    ) -> Result<bool, String> {
        let (&[place], Reply::Value { value, version }) = (&positions[..], reply) else {
            return Err(format!("client {client} received a reply of the wrong kind to {call:?}"));
        };
        let index = place.index;
        if let Some(server) = stale_from {
            let shown = self.shown.entry((client, *server)).or_default();
            if index < *shown {
                return Err(format!(
                    "{server} shows client {client} the state after {index}, although it has \
                     already shown the state after {shown}"
                ));
            }
            *shown = index;
        }
        let Some([then, latest]) = replies.value_after(place, call.key()) else {
            return Err(format!(
                "client {client} received a stale value from {index}, where the group may not \
                 serve the shard"
            ));
        };
        if value.as_deref() != then.0 || (*version != 0 && *version != then.1) {
            return Err(format!(
                "client {client} received a stale value that its key does not have after {index}"
            ));
        }
        Ok(then != latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::reference_store::StoreLimits;
    use sim_model::system::kv::LogPosition;
    use sim_model::system::kv::LoggedOperation;

    fn place(index: u64) -> LogPosition {
        LogPosition { group: 1, index: Index(index) }
    }

    /// Entry 1 writes the value `a`, and entry 2 writes `b`.
    fn log() -> ReplyMatchesLog {
        let limits = StoreLimits { sessions: 10, change_bytes: 0, has_revisions: true };
        let mut replies = ReplyMatchesLog::new(1, limits, Box::new(|_| None));
        for (index, value) in [(1, "a"), (2, "b")] {
            let call = Call::Put { key: "k".into(), value: value.into() };
            let operation = LoggedOperation { id: [1, index], call, has_receipt: false };
            assert_eq!(
                replies.operation_executed(Default::default(), place(index), &operation),
                Ok(())
            );
        }
        replies
    }

    /// A client reads `value` from a server whose state includes the entries up to `index`.
    fn read(
        reads: &mut StaleReads,
        (client, server): (u32, u32),
        value: &'static str,
        index: u64,
    ) -> Result<bool, String> {
        let reply = Reply::Value { value: Some(value.into()), version: 0 };
        let answer = ClerkReply { reply, positions: vec![place(index)] };
        let reply = ReplicaReply { answer, stale_from: Some(NodeId(server)), age: None };
        reads.completed(client, &Call::Get { key: "k".into() }, &reply, &mut log())
    }

    #[test]
    fn a_stale_value_was_current_once() {
        let mut reads = StaleReads::default();
        assert_eq!(read(&mut reads, (1, 3), "a", 1), Ok(true), "entry 2 has replaced it");
        assert_eq!(read(&mut reads, (1, 3), "b", 2), Ok(false));
        assert!(read(&mut reads, (1, 3), "a", 2).unwrap_err().contains("does not have"));
    }

    #[test]
    fn a_server_never_shows_a_client_an_older_state_than_before() {
        let mut reads = StaleReads::default();
        assert_eq!(read(&mut reads, (1, 3), "b", 2), Ok(false));
        assert_eq!(read(&mut reads, (1, 2), "a", 1), Ok(true), "another server may lag");
        assert_eq!(read(&mut reads, (2, 3), "a", 1), Ok(true), "it has shown this client nothing");
        assert!(read(&mut reads, (1, 3), "a", 1).unwrap_err().contains("already shown"));
    }
}
