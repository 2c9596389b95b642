//! Names the fields in which two replicas differ at the same index of their log.
//!
//! Values arrive as text in the syntax of Rust's `Debug`, which the probes for Go print too.

use crate::Timeline;
use crate::calls::receives_snapshot;
use labrpc::inspection::{Field, StateMark, StateOrigin};
use std::collections::{BTreeMap, BTreeSet};

/// A report names at most this many fields, each with this many letters of a value.
const MOST_FIELDS: usize = 4;
const SHOWN_LETTERS: usize = 60;

/// What a replica has shown at a mark.
pub struct ReplicaState {
    /// The number of the last event before the mark.
    pub event: u64,
    /// Which replica, and where in the log.
    pub mark: StateMark,
    /// Its state.
    pub fields: Vec<Field>,
}

/// Two states that should be equal. In each pair, the later one comes first.
#[derive(Clone, PartialEq, Debug)]
pub struct StateDifference {
    marks: [(u64, StateMark); 2],
    /// Never empty. Of the elements of a collection, only the first that differs is here.
    fields: Vec<FieldDifference>,
}

#[derive(Clone, PartialEq, Debug)]
struct FieldDifference {
    /// As in `shards[3].num`.
    path: String,
    /// The same without keys, as in `shards[].num`.
    shape: String,
    /// `None` if the key is missing.
    values: [Option<String>; 2],
    /// The lines that last wrote the outermost field.
    places: [Option<String>; 2],
    /// The number of further differences with this shape.
    similar: usize,
}

impl StateDifference {
    /// `None` if the fields that both show are equal.
    pub fn between(first: &ReplicaState, later: &ReplicaState) -> Option<StateDifference> {
        let mut fields = Vec::new();
        for field in &later.fields {
            let Some(other) = first.fields.iter().find(|it| it.name == field.name) else {
                continue;
            };
            let places = [field, other].map(|it| it.place.clone());
            let values = [Some(&*field.value), Some(&*other.value)];
            compare([&field.name; 2].map(|it| &**it), values, &mut |[path, shape], values| {
                match fields.iter_mut().find(|it: &&mut FieldDifference| it.shape == shape) {
                    Some(known) => known.similar += 1,
                    None => fields.push(FieldDifference {
                        path: path.into(),
                        shape: shape.into(),
                        values: values.map(|it| it.map(shortened)),
                        places: places.clone(),
                        similar: 0,
                    }),
                }
            });
        }
        let marks = [later, first].map(|it| (it.event, it.mark));
        (!fields.is_empty()).then_some(StateDifference { marks, fields })
    }
}

/// What the difference proves. Without a digest, its fields may be no part of the state machine.
pub fn lesson(timeline: &Timeline) -> Option<&'static str> {
    let (_, mark) = timeline.difference.as_ref()?.marks[0];
    let is_proven = mark.origin == StateOrigin::NewSnapshot
        || mark.origin == StateOrigin::Snapshot && mark.digest.is_some();
    is_proven.then_some(
        "A snapshot must bring back the whole state, as it was at the snapshot's index. Find out \
         whether the fields above are wrong when it is taken, or are lost when it is restored.",
    )
}

fn shortened(value: &str) -> String {
    let end = value.char_indices().nth(SHOWN_LETTERS);
    end.map_or(value.into(), |(end, _)| format!("{}...", &value[..end]))
}

/// A title, and a sentence for each field that differs.
pub(crate) fn difference(timeline: &Timeline) -> Option<(String, Vec<String>)> {
    let StateDifference { marks, fields } = timeline.difference.as_ref()?;
    let name = |mark: StateMark| &*timeline.lanes[mark.node.slot()].name;
    let [later, first] = marks.map(|(event, mark)| {
        let how = match mark.origin {
            StateOrigin::Log if mark.index == 0 => "at its start",
            StateOrigin::Log => "from the log",
            StateOrigin::NewSnapshot => "as its new snapshot restores it",
            StateOrigin::Snapshot => "restored from a snapshot",
            StateOrigin::Gap => "which has not got this entry from Raft",
        };
        // A server may have restored a wrong state long before it differs from the others.
        let own = timeline.position(event).map(|end| timeline.events[..end].iter().enumerate());
        let restored = own.into_iter().flatten().rfind(|(_, it)| {
            let restores = it.text.starts_with("CRASH") || receives_snapshot(it);
            mark.origin == StateOrigin::Log && it.lane == mark.node.slot() && restores
        });
        let since = restored.map(|(at, it)| {
            let what = if receives_snapshot(it) { "a snapshot" } else { "a crash" };
            format!(", since {what} in e{}", timeline.number(at))
        });
        format!("{} after e{event} ({how}{})", name(mark), since.unwrap_or_default())
    });
    let title = format!("The state at #{} differs between {later} and {first}", marks[0].1.index);
    let sentence = |field: &FieldDifference| {
        let [later, first] = [0, 1].map(|nth| {
            let value = field.values[nth].as_deref().unwrap_or("missing");
            let (event, mark) = marks[nth];
            let side = match (marks[0].1.origin, nth) {
                (StateOrigin::NewSnapshot, 0) => "after a restore".into(),
                _ if marks[0].1.node == marks[1].1.node
                    && marks[0].1.origin != StateOrigin::NewSnapshot =>
                {
                    format!("after e{event}")
                }
                _ => format!("on {}", name(mark)),
            };
            let place = field.places[nth].as_ref().map(|it| format!(" [{it}]"));
            format!("{value} {side}{}", place.unwrap_or_default())
        });
        let similar = (field.similar > 0).then(|| format!(" (and {} more like it)", field.similar));
        format!("{} is {later}, but {first}{}", field.path, similar.unwrap_or_default())
    };
    let more = (fields.len() > MOST_FIELDS).then(|| "Further fields differ too.".to_owned());
    Some((title, fields.iter().take(MOST_FIELDS).map(sentence).chain(more).collect()))
}

/// Of one part in both states. `None` if the part is missing.
type Values<'a> = [Option<&'a str>; 2];

/// Calls `found` with the path and the shape of each innermost part that differs.
fn compare(
    [path, shape]: [&str; 2],
    values: Values<'_>,
    found: &mut dyn FnMut([&str; 2], Values<'_>),
) {
    if values[0] == values[1] {
        return;
    }
    let [Some(one), Some(other)] = values.map(|it| it.and_then(Parts::of)) else {
        return found([path, shape], values);
    };
    if one.opening != other.opening {
        return found([path, shape], values);
    }
    // A struct has a name before its brace, and a map has none.
    let is_field = |key: &str| key.starts_with(char::is_alphabetic) && one.opening != "{";
    // The order of a hash map means nothing.
    for key in BTreeSet::from_iter(one.by_key.keys().chain(other.by_key.keys())) {
        let [step, general] = match &key.1 {
            _ if one.opening.ends_with('(') && one.by_key.len() == 1 => {
                [String::new(), String::new()]
            }
            name if is_field(name) => [format!(".{name}"), format!(".{name}")],
            key => [format!("[{key}]"), "[]".into()],
        };
        let values = [&one, &other].map(|it| it.by_key.get(key).copied());
        compare([&format!("{path}{step}"), &format!("{shape}{general}")], values, found);
    }
}

/// A value that ends with something in brackets.
struct Parts<'a> {
    /// The text up to the first bracket, and that bracket.
    opening: &'a str,
    /// A key is the name of a field, the key of a map, a member of a set, or a position. With its
    /// length before it, numbers are in order.
    by_key: BTreeMap<(usize, String), &'a str>,
}

impl<'a> Parts<'a> {
    fn of(text: &'a str) -> Option<Parts<'a>> {
        let start = outermost(text).find(|at| text[*at..].starts_with(['{', '[', '(']))?;
        let is_whole = outermost(text).last() == Some(start) && text.ends_with(['}', ']', ')']);
        let (opening, content) =
            text[..text.len().checked_sub(1).filter(|_| is_whole)?].split_at_checked(start + 1)?;
        let commas = outermost(content).filter(|at| content[*at..].starts_with(", "));
        let mut from = 0;
        let items = commas
            .chain([content.len()])
            .map(|end| content[std::mem::replace(&mut from, end + 1)..end].trim());
        let keyed = items.filter(|it| !it.is_empty()).enumerate().map(|(nth, item)| {
            let (key, value) = match outermost(item).find(|at| item[*at..].starts_with(": ")) {
                Some(colon) => (item[..colon].to_owned(), &item[colon + 2..]),
                None if opening.ends_with('{') => (item.to_owned(), "present"),
                None => (nth.to_string(), item),
            };
            ((key.len(), key), value)
        });
        Some(Parts { opening, by_key: keyed.collect() })
    }
}

/// The positions that are inside neither quotes nor brackets. An opening bracket counts.
fn outermost(text: &str) -> impl Iterator<Item = usize> {
    let mut depth = 0_usize;
    let mut is_quoted = false;
    let mut is_escaped = false;
    text.char_indices().filter_map(move |(at, letter)| {
        let is_outside = depth == 0 && !is_quoted;
        match letter {
            '"' if !is_escaped => is_quoted = !is_quoted,
            '{' | '[' | '(' if !is_quoted => depth += 1,
            '}' | ']' | ')' if !is_quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        is_escaped = letter == '\\' && !is_escaped;
        is_outside.then_some(at)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeLane;
    use labrpc::NodeId;

    fn sentences(values: [&str; 2]) -> Vec<String> {
        let [later, first] = [1, 2].map(|number| {
            let node = NodeId(number);
            let value = values[number as usize - 1].into();
            let origin = if number == 1 { StateOrigin::Snapshot } else { StateOrigin::Log };
            let mark = StateMark { node, index: 9, origin, digest: None };
            let fields = vec![Field { node, name: "kv".into(), value, place: None }];
            ReplicaState { event: number.into(), mark, fields }
        });
        let mut timeline = Timeline::new("");
        timeline
            .lanes
            .extend(["S1", "S2"].map(|it| NodeLane { name: it.into(), ..NodeLane::default() }));
        timeline.difference = StateDifference::between(&first, &later);
        difference(&timeline).map_or(Vec::new(), |(title, fields)| [vec![title], fields].concat())
    }

    #[test]
    fn each_field_is_named_once_with_its_first_key_that_differs() {
        let restored = r#"Kv { map: {"a, }\"": Some((1, 2))}, seen: {}, nums: [1, 0, 0] }"#;
        let applied =
            r#"Kv { map: {"a, }\"": Some((1, 3))}, seen: {7: 1, 12: 2}, nums: [1, 2, 3] }"#;
        assert_eq!(
            sentences([restored, applied]),
            [
                "The state at #9 differs between S1 after e1 (restored from a snapshot) and S2 \
                 after e2 (from the log)",
                r#"kv.map["a, }\""][1] is 2 on S1, but 3 on S2"#,
                "kv.nums[1] is 0 on S1, but 2 on S2 (and 1 more like it)",
                "kv.seen[7] is missing on S1, but 1 on S2 (and 1 more like it)",
            ]
        );
        assert_eq!(
            sentences(["Frozen(1)", "Gone(1)"])[1],
            "kv is Frozen(1) on S1, but Gone(1) on S2"
        );
        assert_eq!(sentences(["{1, 2}", "{2}"])[1], "kv[1] is present on S1, but missing on S2");
    }

    #[test]
    fn order_is_no_difference_and_any_text_is_a_value() {
        assert_eq!(sentences([r#"{"a": {1, 2}, "b": 0}"#, r#"{"b": 0, "a": {2, 1}}"#]), [""; 0]);
        for odd in ["", "(", ")", "\"", "{é", "[1] and [2]", "('\"')", "é"] {
            assert_eq!(sentences([odd, "[3]"]).len(), 2, "{odd}");
        }
    }
}
