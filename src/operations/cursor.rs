//! The events of a watch, and the position from which it can continue.

use super::incarnation::Incarnation;
use crate::shardmaster::MAX_SHARDS;
use bytes::Bytes;
use kvapi::{ChangeKind, KeyChange};
use std::fmt;
use std::str::FromStr;

/// The position of a watch: for each shard, the revision up to which it has reported all changes.
///
/// The text form names the incarnation of the cluster and the revisions. `0` means the beginning of
/// all shards, in any cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchCursor {
    pub(super) incarnation: Incarnation,
    pub(super) revisions: Vec<u64>,
}

/// A text is not the text form of a [`WatchCursor`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid cursor: use the cursor of an event, or `0` for the beginning")]
pub struct InvalidCursor;

impl WatchCursor {
    /// The position before the first change of every shard.
    pub fn beginning() -> WatchCursor {
        WatchCursor { incarnation: Incarnation::default(), revisions: vec![0] }
    }
}

impl fmt::Display for WatchCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.incarnation.cursor_prefix())?;
        self.revisions.iter().enumerate().try_for_each(|(shard, revision)| {
            write!(f, "{}{revision}", if shard == 0 { "" } else { "." })
        })
    }
}

impl FromStr for WatchCursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<WatchCursor, InvalidCursor> {
        let (incarnation, position) = Incarnation::split_cursor(text).ok_or(InvalidCursor)?;
        let revisions = position.split('.').take(MAX_SHARDS as usize).map(str::parse);
        let revisions = revisions.collect::<Result<_, _>>().or(Err(InvalidCursor))?;
        let cursor = WatchCursor { incarnation, revisions };
        // The comparison rejects signs, leading zeros and too many shards.
        if cursor.to_string() == text { Ok(cursor) } else { Err(InvalidCursor) }
    }
}

/// One change that a watch reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchEvent {
    pub change: KeyChange,
    /// A watch from this cursor continues with the next change.
    pub cursor: WatchCursor,
}

impl WatchEvent {
    /// The name of the kind of change, and the bytes that were written, if any.
    pub fn kind_and_value(&self) -> (&'static str, Option<&Bytes>) {
        match &self.change.kind {
            ChangeKind::Put(value) => ("put", Some(value)),
            ChangeKind::Append(value) => ("append", Some(value)),
            ChangeKind::Prepend(value) => ("prepend", Some(value)),
            ChangeKind::Touch => ("touch", None),
            ChangeKind::Delete => ("delete", None),
            ChangeKind::Expire => ("expire", None),
        }
    }
}
