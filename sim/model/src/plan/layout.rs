//! Lays out the JSON of a plan with one setting, step or operation on each line, so that people can
//! read it as a script, and delete a step by deleting its line.

use std::iter::repeat_n;

/// The keys of the nested lists whose elements are steps or operations.
const STEP_LISTS: [&str; 4] = ["\"commands\":", "\"ops\":", "\"steps\":", "\"then\":"];

/// Adds spaces and line breaks to JSON that has none.
pub(super) fn one_step_per_line(compact: &str) -> String {
    let mut text = String::with_capacity(compact.len() * 2);
    // For each open object or list, whether its members have lines of their own.
    let mut open = Vec::new();
    let mut at = 0;
    while at < compact.len() {
        let (before, rest) = compact.split_at(at);
        let token = first_token(rest);
        at += token.len();
        if matches!(token, "}" | "]") && open.pop() == Some(true) {
            start_line(&mut text, &open);
        }
        text.push_str(token);
        if matches!(token, "{" | "[") {
            let has_steps = token == "[" && STEP_LISTS.iter().any(|key| before.ends_with(key));
            let is_empty = compact[at..].starts_with(['}', ']']);
            open.push((open.len() < 2 || has_steps) && !is_empty);
        }
        match token {
            "{" | "[" | "," if open.last() == Some(&true) => start_line(&mut text, &open),
            "," | ":" => text.push(' '),
            _ => {}
        }
    }
    text + "\n"
}

/// A whole string with its quotes, or else one character.
fn first_token(json: &str) -> &str {
    let bytes = json.as_bytes();
    let mut last = 0;
    if bytes[0] == b'"' {
        last = 1;
        while bytes[last] != b'"' {
            last += if bytes[last] == b'\\' { 2 } else { 1 };
        }
    }
    &json[..=last]
}

fn start_line(text: &mut String, open: &[bool]) {
    let depth = open.iter().filter(|has_lines| **has_lines).count();
    text.push('\n');
    text.extend(repeat_n("  ", depth));
}

#[cfg(test)]
mod tests {
    use super::one_step_per_line;

    #[test]
    fn each_setting_step_and_operation_has_one_line() {
        let expected = r#"{
  "net": {
    "delay": {"min": "1ms", "max": "5ms"},
    "tails": []
  },
  "faults": [],
  "clients": [
    {"from": "0s", "ops": [
      {"get": {"key": "a"}},
      {"join": {"groups": [2, 3]}}
    ]},
    {"from": "1s", "ops": []}
  ],
  "script": [
    {"repeat": {"steps": [
      {"do": "heal"}
    ], "times": 20}}
  ]
}
"#;
        assert_eq!(one_step_per_line(&expected.replace([' ', '\n'], "")), expected);
    }

    #[test]
    fn punctuation_in_a_string_stays_as_it_is() {
        let string = serde_json::to_string("ü\"ops\":[{a,b}]\n\\").unwrap();
        let text = one_step_per_line(&format!("{{{string}:{string}}}"));
        assert_eq!(text, format!("{{\n  {string}: {string}\n}}\n"));
    }
}
