//! What all transfers of bulk data share. This module knows none of their protocols.

pub(crate) mod limits;
pub(crate) mod pace;
mod replies;
mod transfer_log;

pub(crate) use limits::{LARGE_MESSAGE, LONGEST_DELAY, longest_crossing};
pub(crate) use pace::{Pace, SMALLEST_PIECE};
pub(crate) use replies::await_reply;
pub(crate) use transfer_log::TransferLog;
