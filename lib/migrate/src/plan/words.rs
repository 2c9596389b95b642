//! Replaces the words of 0.1.0 in the text of a plan. Every line stays where it is, so an error
//! in the new text has a place in the user's file.

use crate::checks::check_name;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::fmt;

const ACTION: &[&str] = &["action", "do"];
const STEP: &[&str] = &["script", "steps"];

/// The keys that have another name today: the keys of the objects or lists that contain them, the
/// earlier name, and today's. No plan of a later release has an earlier name in such a place.
const KEYS: [(&[&str], &str, &str); 23] = [
    (&[""], "drawn", "sampled"),
    (&[""], "mute", "disabled_checks"),
    (&[""], "finale", "final_phase"),
    (&["knobs"], "client_timeout", "attempt_timeout"),
    (&["knobs"], "client_patience", "operation_timeout"),
    (&["knobs"], "piece", "shard_chunk"),
    (&["faults", "then"], "act", "action"),
    (&["triggers"], "rest", "cooldown"),
    (ACTION, "mend", "restore"),
    (ACTION, "keep-up", "keep-running"),
    (ACTION, "unrule", "remove-rule"),
    (ACTION, "lose", "drop-held"),
    (ACTION, "ask", "invoke"),
    (ACTION, "hush", "pause-clients"),
    (&["disk"], "weather", "conditions"),
    (&["busy", "rule", "expect-count"], "parts", "classes"),
    (&["rule"], "what", "action"),
    (STEP, "expect-none", "expect-not-committed"),
    (STEP, "expect-refused", "expect-recovery-refused"),
    (STEP, "expect-disk", "expect-disk-usage"),
    (&["await"], "event", "condition"),
    (&["await"], "or", "on_timeout"),
    (&["condition"], "answered", "completed"),
];

/// The text of a plan in today's words.
pub(super) struct Reworded<'t> {
    original: &'t str,
    /// Slices of `original` in their order, each with its replacement.
    replacements: Vec<(&'t str, &'t str)>,
    /// Whether the plan may have the keys of 0.1.0.
    may_be_old: bool,
    has_old_key: bool,
}

impl<'t> Reworded<'t> {
    /// Both 0.1.0 and 0.1.1 marked their plans as format 1, so only the keys distinguish them.
    pub(super) fn of(original: &'t str, format: Option<u64>) -> Reworded<'t> {
        let may_be_old = format.is_none_or(|format| format == 1);
        let mut plan =
            Reworded { original, replacements: Vec::new(), may_be_old, has_old_key: false };
        // The parser of plans reports a syntax error, unless it finds an earlier mistake.
        let _ = WordFinder { plan: &mut plan, within: "" }
            .deserialize(&mut serde_json::Deserializer::from_str(original));
        plan
    }

    /// Whether the plan is one of 0.1.0.
    pub(super) fn is_old(&self) -> bool {
        self.has_old_key
    }

    pub(super) fn text(&self) -> String {
        let (mut text, mut copied) = (String::with_capacity(self.original.len()), 0);
        for (old, new) in &self.replacements {
            text.extend([&self.original[copied..self.offset(old)], new]);
            copied = self.offset(old) + old.len();
        }
        text + &self.original[copied..]
    }

    /// The column in the original for a place in [`Reworded::text`]. Both count bytes, from 1.
    pub(super) fn original_column(&self, line: usize, mut column: usize) -> usize {
        let before = self.original.split_inclusive('\n').take(line.saturating_sub(1));
        let start: usize = before.map(str::len).sum();
        for (old, new) in &self.replacements {
            if self.offset(old) >= start && self.offset(old) + new.len() <= start + column {
                column = column + old.len() - new.len();
            }
        }
        column
    }

    fn offset(&self, word: &str) -> usize {
        word.as_ptr().addr() - self.original.as_ptr().addr()
    }
}

/// Visits a value, and collects the replacements for its words.
struct WordFinder<'p, 't> {
    plan: &'p mut Reworded<'t>,
    /// Today's name of the key to which the value belongs.
    within: &'t str,
}

impl<'t> DeserializeSeed<'t> for WordFinder<'_, 't> {
    type Value = Option<&'t str>;

    fn deserialize<D: Deserializer<'t>>(self, json: D) -> Result<Self::Value, D::Error> {
        // The operations of clients have kept their words, and a custom one may have any word.
        if self.within == "op" {
            return json.deserialize_ignored_any(IgnoredAny).map(|_| None);
        }
        json.deserialize_any(self)
    }
}

/// The result is the text of a string without escapes, as a slice of the original.
impl<'t> Visitor<'t> for WordFinder<'_, 't> {
    type Value = Option<&'t str>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_map<M: MapAccess<'t>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        let WordFinder { plan, within } = self;
        while let Some(key) = map.next_key_seed(WordFinder { plan, within: "" })? {
            let mut key = key.unwrap_or("?");
            let renamed =
                KEYS.iter().find(|(places, old, _)| *old == key && places.contains(&within));
            if let Some((.., new)) = renamed.filter(|_| plan.may_be_old) {
                plan.replacements.push((key, new));
                (key, plan.has_old_key) = (new, true);
            }
            map.next_value_seed(WordFinder { plan, within: key })?;
        }
        Ok(None)
    }

    fn visit_seq<S: SeqAccess<'t>>(self, mut list: S) -> Result<Self::Value, S::Error> {
        let WordFinder { plan, within } = self;
        while list.next_element_seed(WordFinder { plan, within })?.is_some() {}
        Ok(None)
    }

    fn visit_borrowed_str<E>(self, word: &'t str) -> Result<Self::Value, E> {
        let new = match (self.within, word) {
            ("disabled_checks", _) => check_name(word),
            ("on_timeout", "go-on") if self.plan.may_be_old => "continue",
            ("on_timeout", "skip") if self.plan.may_be_old => "skip-rest",
            _ => word,
        };
        if new != word {
            self.plan.replacements.push((word, new));
        }
        Ok(Some(word))
    }

    fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }
}
