//! What a file leaves open, and the options of `check-history` that settle it.

use super::contents::{Doubt, DoubtTopic, HistoryFile};
use super::entries::FilePlace;
use super::options::{EventOrder, HistoryOptions};
use super::order::TimeContradiction;
use super::shape::FileShape;
use crate::txn_json::Fields;
use crate::{Call, Expect, ObjectModel, Operation, Outcome, Reply};

/// Fields in which other recorders name the object of an operation.
const KEY_FIELDS: [&str; 9] =
    ["k", "Key", "register", "reg", "account", "object", "item", "path", "var"];

impl Doubt {
    pub(super) fn between(
        topic: DoubtTopic,
        reason: String,
        choices: [&str; 2],
        other: HistoryOptions,
    ) -> Doubt {
        Doubt { topic, reason, choices: Some(choices.map(String::from)), other: Some(other) }
    }
}

/// What the entries show beyond the history.
#[derive(Default)]
pub struct FileTraits {
    pub times: TimeContradiction,
    pub tie: Option<FilePlace>,
    /// The `KEY_FIELDS` that all invocations have, if none has a `key`.
    key_fields: Option<Vec<&'static str>>,
    has_foreign_version: bool,
}

impl FileTraits {
    /// Also removes a `version` that cannot be ours.
    pub fn observe(
        &mut self,
        entry: &mut Fields,
        is_invocation: bool,
        shape: FileShape,
        options: &HistoryOptions,
    ) {
        if is_invocation {
            let fields = self.key_fields.get_or_insert_with(|| KEY_FIELDS.into());
            fields.retain(|field| entry.contains_key(*field) && !entry.contains_key("key"));
        } else if !options.versions.unwrap_or(shape.is_own)
            && entry.get("version").is_some_and(|it| !it.is_u64() && !it.is_null())
        {
            self.has_foreign_version = true;
            entry.remove("version");
        }
    }

    pub fn conclude(&self, file: &mut HistoryFile, shape: FileShape, options: &HistoryOptions) {
        if let (None, Some((place, earlier))) = (options.order, self.times.found) {
            let reason = format!("{place} has an earlier `time` than {earlier}");
            let other = HistoryOptions { order: Some(EventOrder::Time), ..options.clone() };
            let choices = ["--order lines", "--order time"];
            file.doubts.push(Doubt::between(DoubtTopic::Order, reason, choices, other));
        }
        if let (Some(EventOrder::Time), Some(place)) = (options.order, self.tie) {
            let reason = format!(
                "the verdict depends on the order of events with the same `time`, as in {place}; \
                 record finer times, or order the lines and add `--order lines`"
            );
            let order = Some(EventOrder::CoarseTime);
            let other = Some(HistoryOptions { order, ..options.clone() });
            file.doubts.push(Doubt { topic: DoubtTopic::Ties, reason, choices: None, other });
        }
        if shape.has_unclear_pairs && !shape.is_own {
            let reason = "the values look like tuples `[key value]`, but may be pairs".into();
            let other = HistoryOptions { tuples: Some(!shape.has_tuples), ..options.clone() };
            let mut choices = ["--tuples no", "--tuples yes"];
            choices.rotate_left(shape.has_tuples.into());
            file.doubts.push(Doubt::between(DoubtTopic::Tuples, reason, choices, other));
        }
        for field in self.key_fields.iter().flatten().filter(|_| options.key_field.is_none()) {
            let reason = format!("the operations have no `key`, but a field `{field}`");
            let other = HistoryOptions { key_field: Some(field.to_string()), ..options.clone() };
            let choices = ["--key-field key", &format!("--key-field {field}")];
            file.doubts.push(Doubt::between(DoubtTopic::KeyField, reason, choices, other));
        }
        self.settle_versions(file, shape, options);
        file.is_own = shape.is_own;
    }

    fn settle_versions(&self, file: &mut HistoryFile, shape: FileShape, options: &HistoryOptions) {
        let operations = &mut file.history.operations;
        let are_read = options.model == ObjectModel::Kv && options.absent.is_none();
        let is_ours =
            |it: &Operation| matches!(it.call, Call::Cas { expect: Expect::Version(_), .. });
        if options.versions.unwrap_or_else(|| shape.is_own || operations.iter().any(is_ours))
            || !are_read
            || versions(operations).all(|version| *version == 0)
        {
            return;
        }
        if options.versions.is_none() {
            if !shape.is_edn && !self.has_foreign_version {
                let reason = "`version` may not count the writes of each key from 1".into();
                let other = HistoryOptions { versions: Some(false), ..options.clone() };
                let choices = ["--versions check", "--versions ignore"];
                file.doubts.push(Doubt::between(DoubtTopic::Versions, reason, choices, other));
                return;
            }
            file.notes.push(
                "the field `version` is ignored; if it counts the writes of each key from 1, add \
                 `--versions check`",
            );
        }
        versions(operations).for_each(|version| *version = 0);
    }
}

fn versions(operations: &mut [Operation]) -> impl Iterator<Item = &mut u64> {
    operations.iter_mut().flat_map(|operation| {
        let (one, many) = match &mut operation.outcome {
            Outcome::Ok { reply: Reply::Entries { items, .. }, .. } => (None, Some(items)),
            Outcome::Ok {
                reply:
                    Reply::Value { version, .. }
                    | Reply::Written { version }
                    | Reply::CasFailed { version, .. },
                ..
            } => (Some(version), None),
            _ => (None, None),
        };
        one.into_iter().chain(many.into_iter().flatten().map(|item| &mut item.2))
    })
}
