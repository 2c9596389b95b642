//! Converts between the released [`Call`] and its successor.

use crate::Call;
use crate::call::KvCall;
use kvapi::Transaction;

impl From<Call> for KvCall {
    fn from(call: Call) -> KvCall {
        match call {
            Call::Get { key } => KvCall::Get { key },
            Call::Put { key, value } => KvCall::Put { key, value },
            Call::Append { key, value } => KvCall::Append { key, value },
            Call::Delete { key } => KvCall::Delete { key },
            Call::Cas { key, expect, value } => KvCall::Cas { key, expect, value },
            Call::Scan { prefix, limit, after } => KvCall::Scan { prefix, limit, after },
            Call::Txn(txn) => KvCall::Txn(txn.into()),
        }
    }
}

impl KvCall {
    /// The same call, if it is no transaction.
    ///
    /// # Errors
    /// The transaction.
    pub fn into_plain(self) -> Result<Call, Transaction> {
        Ok(match self {
            KvCall::Get { key } => Call::Get { key },
            KvCall::Put { key, value } => Call::Put { key, value },
            KvCall::Append { key, value } => Call::Append { key, value },
            KvCall::Delete { key } => Call::Delete { key },
            KvCall::Cas { key, expect, value } => Call::Cas { key, expect, value },
            KvCall::Scan { prefix, limit, after } => Call::Scan { prefix, limit, after },
            KvCall::Txn(txn) => return Err(txn),
        })
    }

    /// `None` if release 0.1.2 lacks one of the operations.
    pub fn into_call(self) -> Option<Call> {
        self.into_plain().map_or_else(|txn| txn.into_released().map(Call::Txn), Some)
    }
}
