//! What all transfers of bulk data share. This module knows none of their protocols.

#![allow(dead_code, unused_imports)]

mod pace;
mod transfer_log;

pub(crate) use pace::{Pace, SMALLEST_PIECE};
pub(crate) use transfer_log::TransferLog;
