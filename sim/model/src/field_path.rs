//! Names the field at a place in JSON text, such as `faults[2].at`, for the message of an error.
//!
//! A parser that tracks the path itself is much slower to compile, and slower for valid text.

enum PathSegment<'t> {
    /// The position in a list.
    Element(usize),
    /// The key in an object, once it has been read.
    Field(Option<&'t [u8]>),
}

/// The path after `column` bytes of a line. Lines count from 1. The whole value is `.`.
pub fn field_at(text: &str, line: usize, column: usize) -> String {
    let lines = text.split_inclusive('\n').take(line.saturating_sub(1));
    let end = lines.map(str::len).sum::<usize>() + column;
    let (mut parts, mut string) = (Vec::new(), None);
    let mut bytes = text.bytes().enumerate().take(end);
    while let Some((at, byte)) = bytes.next() {
        match (byte, string, parts.last_mut()) {
            (b'\\', Some(_), _) => _ = bytes.next(),
            (b'"', Some(start), part) => {
                if let Some(PathSegment::Field(key @ None)) = part {
                    *key = Some(&text.as_bytes()[start..at]);
                }
                string = None;
            }
            (b'"', None, _) => string = Some(at + 1),
            (b'[', None, _) => parts.push(PathSegment::Element(0)),
            (b'{', None, _) => parts.push(PathSegment::Field(None)),
            (b']' | b'}', None, _) => _ = parts.pop(),
            (b',', None, Some(PathSegment::Element(nth))) => *nth += 1,
            (b',', None, Some(PathSegment::Field(key))) => *key = None,
            _ => {}
        }
    }
    let mut path = String::new();
    for part in parts {
        let dot = if path.is_empty() { "" } else { "." };
        match part {
            PathSegment::Element(nth) => path += &format!("[{nth}]"),
            PathSegment::Field(Some(key)) => {
                path += &format!("{dot}{}", String::from_utf8_lossy(key))
            }
            PathSegment::Field(None) => {}
        }
    }
    if path.is_empty() { ".".into() } else { path }
}

#[cfg(test)]
mod tests {
    use crate::plan::{Plan, PlanError};

    #[test]
    fn each_kind_of_mistake_is_named_by_its_field() {
        for (keys, expected) in [
            (r#""servers": -15"#, "servers"),
            (r#""servers": [1]"#, "servers"),
            (r#""knobs": {"noop": true, "typo": 1}"#, "knobs.typo"),
            (r#""knobs": {"heartbeat": "soon"}"#, "knobs.heartbeat"),
            (r#""knobs": {"reads": "never"}"#, "knobs.reads"),
            (r#""faults": [{"at": "1s", "action": "heal"}, {"at": "1s"}]"#, "faults[1]"),
            (r#""script": [{"do": {"crash": {"power": 3}}}]"#, "script[0].do.crash.power"),
            (r#""final_phase": {"core": "some("}"#, "final_phase.core"),
            (r#""clocks": [[1, 5], [2, {}]]"#, "clocks[1][1]"),
            (r#""seed": 1"#, "."),
        ] {
            let text = format!("{{\"suite\": \"é\\\", [{{\",\r\n{keys}}}");
            match Plan::from_json(&text) {
                Err(PlanError::Syntax { field, line: 2, .. }) => assert_eq!(field, expected),
                other => panic!("{text}: {other:?}"),
            }
        }
    }
}
