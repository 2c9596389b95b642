//! The operations that a store must reject, whatever its state: see the limits in [`kvapi`].

use history::{Call, MAX_BATCH_BYTES, MAX_KEY, MAX_VALUE, charged_bytes, keys_of, written_bytes};

/// Describes how an operation exceeds a limit. `None`: it does not. `shard_of` returns the shard of
/// a key, if a transaction must stay within one shard.
pub(super) fn excess(call: &Call, shard_of: impl Fn(&[u8]) -> Option<u32>) -> Option<String> {
    let key = |key: &[u8]| too_large("key", key.len(), MAX_KEY);
    let value = |value: &[u8]| too_large("value", value.len(), MAX_VALUE);
    match call {
        // A key that is too large does not exist, and a store may say so.
        Call::Get { .. } | Call::Scan { .. } => None,
        Call::Delete { .. } => key(call.key()),
        Call::Put { value: new, .. }
        | Call::Append { value: new, .. }
        | Call::Cas { value: new, .. } => key(call.key()).or_else(|| value(new)),
        Call::Txn(txn) => {
            if call.spans_shards(|key| shard_of(key)) {
                return Some("on keys of several shards".into());
            }
            let mut values = txn.ops.iter().filter_map(written_bytes);
            // A valid plan cannot exceed the limit of operations.
            too_large("total size", charged_bytes(txn), MAX_BATCH_BYTES)
                .or_else(|| keys_of(txn).find_map(|it| key(it)))
                .or_else(|| values.find_map(|it| value(it)))
        }
    }
}

fn too_large(what: &str, size: usize, limit: usize) -> Option<String> {
    (size > limit).then(|| format!("with a {what} of {size} bytes; the limit is {limit}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use kvapi::{OpKind, Txn, TxnOp};

    #[test]
    fn keys_and_values_may_reach_their_limits() {
        let put = |key, value| {
            let call = Call::Put { key: vec![0; key].into(), value: vec![0; value].into() };
            excess(&call, |_| None)
        };
        assert_eq!(put(MAX_KEY, MAX_VALUE), None);
        assert!(put(MAX_KEY + 1, 0).unwrap().contains("a key of 1025 bytes"));
        assert!(put(1, MAX_VALUE + 1).unwrap().contains("a value of"));
    }

    #[test]
    fn a_transaction_has_a_limit_for_all_its_values_together() {
        let set = TxnOp::new(Bytes::from("k"), OpKind::set(vec![0; MAX_VALUE]));
        let sets = |count| Call::Txn(Txn { guards: Vec::new(), ops: vec![set.clone(); count] });
        assert_eq!(excess(&sets(3), |_| None), None);
        assert!(excess(&sets(4), |_| None).unwrap().contains("a total size of"));
    }

    #[test]
    fn the_keys_of_a_transaction_belong_to_one_shard() {
        let ops = ["a", "b"].map(|key| TxnOp::new(Bytes::from(key), OpKind::Read)).into();
        let call = Call::Txn(Txn { guards: Vec::new(), ops });
        assert_eq!(excess(&call, |_| None), None);
        assert_eq!(excess(&call, |_| Some(3)), None);
        assert!(excess(&call, |key| Some(key[0].into())).is_some());
    }
}
