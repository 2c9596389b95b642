//! Receipts: the replies to commands that a program may send again through another client.
//!
//! A session recognizes the retries of one client. But a program that gets no reply from one client
//! may repeat its request through another, which has another session. Therefore the program gives
//! the command a *token*. The shard keeps a receipt for each of its last [`MAX_RECEIPTS`] commands
//! with a token. If such a command arrives again, the shard does not execute it, and replies with
//! the receipt.
//!
//! Of older receipts, it keeps [only fingerprints](super::forgotten).
//!
//! Receipts move with their shard, like sessions.

use crate::kvraft::operation::{KvCommand, KvReply};
use crate::replicated_debug::replicated_debug;
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use crate::shardkv::shard::Executed;
use bytes::Bytes;
use kvapi::TxnReply;
use labrpc::settings;
use labrpc::{Index, Tuning};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of receipts in a shard. At the maximum, a new receipt evicts the oldest one.
pub const MAX_RECEIPTS: usize = 1 << 13;
/// Maximum size of a token, in bytes.
pub const MAX_TOKEN: usize = 1 << 8;

/// The digest of the key that a command changes, and the token of the command.
type ReceiptId = (u64, Bytes);

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct Receipt {
    /// Counts the receipts of the shard, so that equal shards also evict the same receipts.
    nth: u64,
    /// The digest of the command. A different command with the same token is a mistake of the
    /// program.
    command: u64,
    /// The log index at which the command was executed.
    index: Index,
    executed: Executed,
}

/// The receipts of a shard.
#[derive(Clone, Default)]
pub struct Receipts {
    table: BTreeMap<ReceiptId, Receipt>,
    /// The ids in the table, oldest first.
    order: VecDeque<ReceiptId>,
    /// The sum of the digests of all receipts.
    sum: u64,
    pub(crate) tuning: Tuning,
}

replicated_debug!(Receipts: table, order, sum);

impl Receipts {
    pub(crate) fn check_gauge(&self, tuning: &Tuning) {
        let bound = settings::RECEIPTS.limit(tuning, MAX_RECEIPTS) as u64;
        crate::gauge::check("receipts", "receipts in a shard", self.table.len() as u64, bound);
    }

    /// The log index and the reply of the command with this token and the same key; `None` if there
    /// is no receipt. If the token belongs to another command, the reply says so.
    pub fn find(&self, token: &Bytes, command: &KvCommand) -> Option<(Index, Executed)> {
        let receipt = self.table.get(&id(token, command))?;
        let mut executed = receipt.executed.clone();
        if receipt.command != digest::of(command) {
            executed.reply = KvReply::TokenReused;
        }
        Some((receipt.index, executed))
    }

    /// Adds the receipt of a command that [`Receipts::find`] did not find. Returns the
    /// [`fingerprint`] of each receipt that it evicts.
    pub fn record(
        &mut self,
        token: &Bytes,
        command: &KvCommand,
        index: Index,
        executed: &Executed,
    ) -> Vec<u64> {
        let mut evicted = Vec::new();
        let mut reply = match &executed.reply {
            // The value can be large, and the program can read it.
            KvReply::CasFailed { version, .. } => {
                KvReply::CasFailed { value: None, version: *version }
            }
            reply => reply.clone(),
        };
        if let KvReply::Batch(replies) = &mut reply {
            for reply in replies {
                let TxnReply::Committed(results) = reply else { continue };
                results.iter_mut().for_each(|result| result.value = None);
            }
        }
        let executed = Executed { group: executed.group, reply };
        let nth = self.next();
        let command_digest = digest::of(command);
        let receipt = Receipt { nth, command: command_digest, index, executed };
        self.insert(id(token, command), receipt);
        while self.order.len() > settings::RECEIPTS.limit(&self.tuning, MAX_RECEIPTS)
            && let Some(oldest) = self.order.pop_front()
            && let Some(receipt) = self.table.remove(&oldest)
        {
            evicted.push(digest::of(&oldest));
            self.sum = self.sum.wrapping_sub(digest::of(&(oldest, receipt)));
        }
        evicted
    }

    /// The number of the next receipt.
    fn next(&self) -> u64 {
        let last = self.order.back().and_then(|last| self.table.get(last));
        last.map_or(0, |last| last.nth + 1)
    }

    fn insert(&mut self, id: ReceiptId, receipt: Receipt) {
        self.sum = self.sum.wrapping_add(digest::of(&(&id, &receipt)));
        self.order.push_back(id.clone());
        self.table.insert(id, receipt);
    }

    /// A digest that is equal for equal receipts, and 0 if there are none.
    pub fn digest(&self) -> u64 {
        self.sum
    }

    /// Appends the receipts to a snapshot. Appends nothing if there are none.
    pub fn save(&self, bytes: &mut Vec<u8>) {
        for id in &self.order {
            codec::put(bytes, &(id, &self.table[id]));
        }
    }

    /// Decodes the bytes that [`Receipts::save`] appended.
    ///
    /// # Errors
    /// [`Malformed`], if the bytes are not exactly encoded receipts in their order.
    pub fn load(mut bytes: &[u8]) -> Result<Receipts, Malformed> {
        let mut receipts = Receipts::default();
        while !bytes.is_empty() {
            let (id, receipt): (ReceiptId, Receipt) = codec::take(&mut bytes)?;
            if receipt.nth < receipts.next() || receipts.table.contains_key(&id) {
                return Err(Malformed);
            }
            receipts.insert(id, receipt);
        }
        Ok(receipts)
    }
}

/// Identifies the receipt of a command in eight bytes.
pub(crate) fn fingerprint(token: &Bytes, command: &KvCommand) -> u64 {
    digest::of(&id(token, command))
}

fn id(token: &Bytes, command: &KvCommand) -> ReceiptId {
    (digest::of(command.key()), token.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shardmaster::types::GroupId;
    use kvapi::{OpResult, OpStatus, TxnOp};

    fn put(key: &'static str, value: &'static str) -> KvCommand {
        KvCommand::Put { key: key.into(), value: value.into() }
    }

    fn written(version: u64) -> Executed {
        Executed { group: GroupId(1), reply: KvReply::Written { version } }
    }

    fn reloaded(receipts: &Receipts) -> Receipts {
        let mut bytes = Vec::new();
        receipts.save(&mut bytes);
        let loaded = Receipts::load(&bytes).expect("the bytes come from `save`");
        assert_eq!(loaded.digest(), receipts.digest());
        assert!(bytes.is_empty() || Receipts::load(&bytes[1..]).is_err());
        loaded
    }

    #[test]
    fn a_token_identifies_one_command_for_a_key() {
        let token = Bytes::from("a");
        let mut receipts = Receipts::default();
        assert_eq!(receipts.find(&token, &put("k", "1")), None);
        receipts.record(&token, &put("k", "1"), Index(7), &written(3));
        let receipts = reloaded(&receipts);
        assert_eq!(receipts.find(&token, &put("k", "1")), Some((Index(7), written(3))));
        let (_, reused) = receipts.find(&token, &put("k", "2")).expect("the token is known");
        assert_eq!(reused.reply, KvReply::TokenReused);
        assert_eq!(receipts.find(&token, &put("other", "1")), None);
        assert_eq!(receipts.find(&Bytes::from("b"), &put("k", "1")), None);
    }

    #[test]
    fn a_receipt_keeps_no_values_of_a_batch() {
        let executed = |value| {
            let result = OpResult { status: OpStatus::Done, before: None, value };
            let reply = KvReply::Batch(vec![TxnReply::Committed(vec![result])]);
            Executed { group: GroupId(1), reply }
        };
        let token = Bytes::from("a");
        let mut receipts = Receipts::default();
        let batch = KvCommand::Batch(vec![TxnOp::get("k").into()]);
        receipts.record(&token, &batch, Index(7), &executed(Some("large".into())));
        assert_eq!(receipts.find(&token, &batch), Some((Index(7), executed(None))));
    }

    #[test]
    fn the_oldest_receipt_is_evicted_also_after_a_restart() {
        let token = |nth: usize| Bytes::from(nth.to_string());
        let mut receipts = Receipts::default();
        for nth in 0..MAX_RECEIPTS {
            receipts.record(&token(nth), &put("k", "1"), Index(1), &written(1));
        }
        let mut restarted = reloaded(&receipts);
        for copy in [&mut receipts, &mut restarted] {
            assert!(copy.find(&token(0), &put("k", "1")).is_some());
            copy.record(&token(MAX_RECEIPTS), &put("k", "1"), Index(2), &written(2));
            assert!(copy.find(&token(0), &put("k", "1")).is_none());
            assert!(copy.find(&token(1), &put("k", "1")).is_some());
        }
        assert_eq!(receipts.digest(), restarted.digest());
        assert_eq!(reloaded(&restarted).digest(), receipts.digest());
    }

    #[test]
    fn saved_receipts_are_rejected_if_they_are_out_of_order_or_repeat_a_token() {
        let last_of = |tokens: &[&'static str]| {
            let mut receipts = Receipts::default();
            let mut bytes = Vec::new();
            let mut start = 0;
            for token in tokens {
                receipts.record(&Bytes::from(*token), &put("k", "1"), Index(1), &written(1));
                start = std::mem::take(&mut bytes).len();
                receipts.save(&mut bytes);
            }
            bytes.split_off(start)
        };
        let loads = |receipts: [&[u8]; 2]| Receipts::load(&receipts.concat()).is_ok();
        let first = last_of(&["a"]);
        let third = last_of(&["a", "b", "c"]);
        assert!(loads([&first, &third]) && !loads([&third, &first]));
        assert!(!loads([&first, &last_of(&["b", "a"])]));
    }

    #[test]
    fn the_digest_is_zero_without_receipts_and_differs_between_tokens() {
        let digest = |token: &'static str| {
            let mut receipts = Receipts::default();
            receipts.record(&Bytes::from(token), &put("k", "1"), Index(1), &written(1));
            receipts.digest()
        };
        assert_eq!(Receipts::default().digest(), 0);
        assert_ne!(digest("a"), digest("b"));
    }
}
