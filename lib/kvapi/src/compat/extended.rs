//! `ExtendedOp`, the name under which release 0.1.2 offers the extended operations.

use crate::action::{Action, Requirement};
use crate::transaction::KeyOp;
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
        let action = match self {
            Self::Require { test, next } => Action::Require { test, next },
            Self::SetRange { offset, bytes } => Action::SetRange { offset, bytes },
            Self::AddDecimal(amount) => Action::AddDecimal(amount),
            Self::CopyPrevious => Action::CopyPrevious,
            Self::Clear { shards, listed } => Action::Clear { shards, listed },
        };
        KeyOp::new(key, action).into_released().expect("the release has these operations")
    }
}

impl Requirement {
    pub fn of(self, key: impl Into<Bytes>, next: u32) -> TxnOp {
        ExtendedOp::Require { test: self, next }.on(key)
    }
}

impl TxnOp {
    #[doc(hidden)]
    pub fn extended(&self) -> Option<ExtendedOp> {
        Some(match KeyOp::from(self.clone()).action {
            Action::Require { test, next } => ExtendedOp::Require { test, next },
            Action::SetRange { offset, bytes } => ExtendedOp::SetRange { offset, bytes },
            Action::AddDecimal(amount) => ExtendedOp::AddDecimal(amount),
            Action::CopyPrevious => ExtendedOp::CopyPrevious,
            Action::Clear { shards, listed } => ExtendedOp::Clear { shards, listed },
            _ => return None,
        })
    }

    #[doc(hidden)]
    pub fn padding(&self) -> usize {
        KeyOp::from(self.clone()).action.padding()
    }
}
