//! `ExtendedOp`, the name under which release 0.1.2 offers the extended operations.

use crate::action::{Action, Requirement};
use crate::txn::TxnOp;
use bytes::Bytes;

/// Each variant is the [`Action`] with the same name.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum ExtendedOp {
    Require { test: Requirement, next: u32 },
    SetRange { offset: u32, bytes: Bytes },
    AddDecimal(Bytes),
    CopyPrevious,
    Clear { shards: u32, listed: u64 },
}

impl ExtendedOp {
    pub fn on(self, key: impl Into<Bytes>) -> TxnOp {
        match self {
            Self::Require { test, next } => Action::Require { test, next }.on(key),
            Self::SetRange { offset, bytes } => Action::SetRange { offset, bytes: &bytes }.on(key),
            Self::AddDecimal(amount) => Action::AddDecimal(&amount).on(key),
            Self::CopyPrevious => Action::CopyPrevious.on(key),
            Self::Clear { shards, listed } => Action::Clear { shards, listed }.on(key),
        }
    }
}

impl TxnOp {
    #[doc(hidden)]
    pub fn extended(&self) -> Option<ExtendedOp> {
        Some(match self.action() {
            Action::Require { test, next } => ExtendedOp::Require { test, next },
            Action::SetRange { offset, bytes } => {
                ExtendedOp::SetRange { offset, bytes: bytes.clone() }
            }
            Action::AddDecimal(amount) => ExtendedOp::AddDecimal(amount.clone()),
            Action::CopyPrevious => ExtendedOp::CopyPrevious,
            Action::Clear { shards, listed } => ExtendedOp::Clear { shards, listed },
            _ => return None,
        })
    }
}
