//! The assertions of Antithesis's Go SDK, which writes their results to a file if it is asked to.

use crate::checks::ASSERTION;
use labrpc::NodeId;
use serde::Deserialize;
use serde_json::Value;
use sim::system::black_box::Referee;
use sim_streams::shown;
use sim_wasm::ASSERTION_FILE;
use sim_wasm::GoBuild;
use std::collections::BTreeSet;

const SDK: &str = "github.com/antithesishq/antithesis-sdk-go";

/// The variable of the environment that makes the SDK write its records.
pub(crate) fn output_variable() -> String {
    format!("ANTITHESIS_SDK_LOCAL_OUTPUT={ASSERTION_FILE}")
}

/// The messages of the assertions that some run should satisfy. The SDK cannot report one that is
/// never reached, so they come from the source. `None` if the program does not report assertions.
pub(crate) fn catalog(go: &GoBuild) -> Result<Option<BTreeSet<String>>, String> {
    // A build in which the assertions do nothing lacks the second package.
    let sources = go.sources_that_import(&format!("{SDK}/assert"), &format!("{SDK}/internal"))?;
    Ok((!sources.is_empty()).then(|| sources.iter().flat_map(|it| expected_messages(it)).collect()))
}

fn expected_messages(source: &str) -> impl Iterator<Item = String> {
    source.match_indices("assert.").filter_map(|(at, package)| {
        let line_start = source[..at].rsplit('\n').next()?;
        let (function, arguments) = source[at + package.len()..].split_once('(')?;
        let must_be_reached = function != "AlwaysOrUnreachable"
            && ["Always", "Sometimes", "Reachable"].iter().any(|it| function.starts_with(it));
        if !must_be_reached || line_start.contains("//") {
            return None;
        }
        // Each function ends with the message and the details.
        let message = split_arguments(arguments)?.into_iter().nth_back(1)?;
        let raw = message.strip_prefix('`').and_then(|it| it.strip_suffix('`')).map(String::from);
        Some(shown(raw.or_else(|| serde_json::from_str(message).ok())?.as_bytes()))
    })
}

/// The arguments of a call, from the text after its opening parenthesis.
fn split_arguments(text: &str) -> Option<Vec<&str>> {
    let mut arguments = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    let mut quote = None;
    let mut chars = text.char_indices();
    while let Some((at, char)) = chars.next() {
        match (quote, char) {
            (Some('"' | '\''), '\\') => _ = chars.next(),
            (Some(open), _) => quote = quote.filter(|_| char != open),
            (None, '"' | '\'' | '`') => quote = Some(char),
            (None, '(' | '[' | '{') => depth += 1,
            (None, ',' | ')') if depth == 0 => {
                arguments.extend(Some(text[start..at].trim()).filter(|it| !it.is_empty()));
                start = at + 1;
                if char == ')' {
                    return Some(arguments);
                }
            }
            (None, ')' | ']' | '}') => depth -= 1,
            _ => {}
        }
    }
    None
}

#[derive(Deserialize)]
struct Record {
    antithesis_assert: Assertion,
}

#[derive(Deserialize)]
struct Assertion {
    message: String,
    assert_type: String,
    display_type: String,
    hit: bool,
    condition: bool,
    location: Location,
    #[serde(default)]
    details: Value,
}

#[derive(Deserialize)]
struct Location {
    file: String,
    begin_line: u64,
}

/// Reports an assertion that a server or the client has violated. Returns the message of one that
/// holds.
pub(crate) fn judge(
    record: &[u8],
    server: Option<NodeId>,
    referee: &dyn Referee,
) -> Option<String> {
    // The SDK has other kinds of records too.
    let it = serde_json::from_slice::<Record>(record).ok()?.antithesis_assert;
    let message = shown(it.message.as_bytes());
    if it.hit && !it.condition && it.assert_type != "sometimes" {
        let kind = shown(it.display_type.as_bytes());
        let place = shown(format!("{}:{}", it.location.file, it.location.begin_line).as_bytes());
        let details = match it.details {
            Value::Null => String::new(),
            details => format!("\n  {}", shown(details.to_string().as_bytes())),
        };
        let program = server.map_or("the client".into(), |it| it.to_string());
        // A signature ignores quoted text, so the message has no quotes.
        let headline = format!("{program} violates assert.{kind}: {message}");
        // Programs assert that their disks work.
        if server.is_some_and(|it| referee.has_disk_excuse(it)) {
            referee.note(server, &format!("after a fault of its disk, {headline}"));
        } else {
            referee.violate(ASSERTION, format!("{headline}\n  at {place}{details}"));
        }
    }
    (it.hit && it.condition).then_some(message)
}

#[test]
fn the_catalog_has_the_literal_messages_that_must_be_reached() {
    let source = r#"
        assert.Sometimes(f(a, ")") == "b,", "one, \"quoted\"", map[string]any{"x": ','})
        assert.AlwaysGreaterThan(a, b,
            `two`,
            nil,
        )
        assert.Reachable("three", nil)
        // assert.Reachable("comment", nil)
        assert.Reachable(variable, nil)
        assert.Unreachable("never", nil)
        assert.AlwaysOrUnreachable(a, "optional", nil)"#;
    assert_eq!(Vec::from_iter(expected_messages(source)), ["one, \"quoted\"", "two", "three"]);
}
