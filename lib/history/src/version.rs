//! The version of a history. Its mark is a field and not a line, so each line stays an event.
//!
//! The mark names shardlab, because the histories of other systems may have a field `format` too.

use serde_json::{Map, Value as Json};

const FIELD: &str = "format";
const PREFIX: &str = "shardlab-history/";
/// The version of the histories that this package writes.
const FORMAT: u64 = 2;

/// Adds the mark to an entry.
pub(crate) fn mark(entry: &mut Map<String, Json>) {
    entry.insert(FIELD.into(), format!("{PREFIX}{FORMAT}").into());
}

/// The version that an entry states, if it has a mark.
pub(crate) fn of(entry: &Json) -> Option<&str> {
    entry.get(FIELD)?.as_str()?.strip_prefix(PREFIX)
}

/// Refuses an entry with a version that this package cannot read.
pub(crate) fn check(entry: &Json) -> Result<(), String> {
    let Some(version) = of(entry) else { return Ok(()) };
    match version.parse() {
        Ok(1..=FORMAT) => Ok(()),
        Ok(0) | Err(_) => Err(format!("unknown format `{PREFIX}{version}`")),
        Ok(newer) => Err(format!(
            "the history has format {newer}, which is newer than this version reads (up to \
             {FORMAT}); upgrade shardlab"
        )),
    }
}
