//! The call of a client in a log, as the oracle works on it.

use super::kv::LoggedOperation;
use history::KvCall;

/// The successor of [`LoggedOperation`], which specifies the fields.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub struct LoggedCall {
    pub id: [u64; 2],
    pub call: KvCall,
    pub has_receipt: bool,
}

impl From<LoggedOperation> for LoggedCall {
    fn from(LoggedOperation { id, call, has_receipt }: LoggedOperation) -> LoggedCall {
        LoggedCall { id, call: call.into(), has_receipt }
    }
}

impl LoggedCall {
    /// `None` if release 0.1.2 lacks one of the operations.
    pub fn into_operation(self) -> Option<LoggedOperation> {
        let LoggedCall { id, call, has_receipt } = self;
        Some(LoggedOperation { id, call: call.into_call()?, has_receipt })
    }
}
