//! Looks ahead in a file until the form of its values is known.

use super::entries::EntryStream;
use super::micro;
use super::micro::TxnWorkload;
use super::options::HistoryOptions;
use crate::parse::canonical;
use crate::version;
use serde_json::Value as Json;

#[derive(Clone, Copy, Default)]
pub struct FileShape {
    /// Whether shardlab wrote the file, so that all its fields have our meaning.
    pub is_own: bool,
    pub is_edn: bool,
    /// Whether all values are tuples `[key value]`, as with `jepsen.independent`.
    pub has_tuples: bool,
    /// Whether each value can be a tuple, or else a value with two elements.
    pub has_unclear_pairs: bool,
    pub workload: Option<TxnWorkload>,
    is_workload_certain: bool,
    pub has_invocations: bool,
}

pub fn pair(value: &Json) -> Option<&[Json; 2]> {
    value.as_array()?.as_slice().try_into().ok()
}

impl FileShape {
    /// Stops at an error, which the pass that builds the history reports.
    pub fn of(mut entries: EntryStream<'_>, options: &HistoryOptions) -> FileShape {
        let mut shape = FileShape { has_unclear_pairs: true, ..FileShape::default() };
        let key_field = options.key_field.as_deref().unwrap_or("key");
        while let Ok(Some((_, entry))) = entries.next_entry() {
            shape.is_own |=
                version::of(&entry).is_some() || migrate::history::is_own(&entry, &entries.text);
            shape.is_edn = entries.is_edn;
            if entry["process"] != "nemesis" && shape.is_settled_by(&entry, key_field) {
                break;
            }
        }
        shape.workload = options.workload.or(shape.workload);
        if let Some(has_tuples) = options.tuples.or(shape.workload.map(|_| false)) {
            (shape.has_tuples, shape.has_unclear_pairs) = (has_tuples, false);
        }
        shape
    }

    fn is_settled_by(&mut self, entry: &Json, key_field: &str) -> bool {
        let (value, is_invocation) = (&entry["value"], entry["type"] == "invoke");
        self.has_invocations |= is_invocation;
        if !self.is_workload_certain
            && let Some((workload, is_certain)) = micro::workload_of(entry)
        {
            // A read of an empty list looks like one of a register.
            if is_certain || self.workload != Some(TxnWorkload::ListAppend) {
                (self.workload, self.is_workload_certain) = (Some(workload), is_certain);
            }
        }
        let f = canonical(entry["f"].as_str().unwrap_or_default());
        let has_value = is_invocation || (f == "get" && entry["type"] == "ok");
        if self.workload.is_some() || !has_value {
            return self.is_workload_certain && self.has_invocations;
        }
        let has_tuples = match (f, pair(value)) {
            _ if entry.get(key_field).is_some() => false,
            ("txn", _) if value[0].is_object() => false,
            ("get", Some([_, Json::Null])) if is_invocation => true,
            ("get", Some(_)) => {
                self.has_tuples |= is_invocation;
                return false;
            }
            ("get", None) if is_invocation => return false,
            ("cas", Some([key, change])) if pair(change).is_some() => {
                // In a register of pairs, the expected value is a pair too, or absent.
                if !key.is_array() && !key.is_null() {
                    (self.has_tuples, self.has_unclear_pairs) = (true, false);
                }
                return false;
            }
            ("cas", _) | ("get" | "put" | "append", None) => false,
            _ => return false,
        };
        (self.has_tuples, self.has_unclear_pairs) = (has_tuples, false);
        true
    }
}
