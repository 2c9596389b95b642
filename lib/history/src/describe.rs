//! Describes operations for reports and HTML pages.

use crate::txn::txn_text;
use crate::{Call, Expect, Operation, Outcome, Reply, Value, quoted, txn_reply_text};

/// Describes an operation in one line: the client, the request, the reply, and the numbers of the
/// events at which the operation began and ended.
pub fn describe(operation: &Operation) -> String {
    let returned = operation.returned().map_or("never".into(), |at| format!("#{}", at.nth));
    format!(
        "client {}: {}  [#{} to {returned}]",
        operation.process,
        request_and_reply(operation),
        operation.invoked.nth
    )
}

/// Describes the request and the reply of an operation.
pub fn request_and_reply(operation: &Operation) -> String {
    let value =
        |value: &Option<Value>| value.as_ref().map_or("nothing".into(), |value| quoted(value));
    let call = match &operation.call {
        Call::Get { key } => format!("get {}", quoted(key)),
        Call::Put { key, value } => format!("put {} {}", quoted(key), quoted(value)),
        Call::Append { key, value } => format!("append {} {}", quoted(key), quoted(value)),
        Call::Delete { key } => format!("delete {}", quoted(key)),
        Call::Cas { key, expect: Expect::Value(expect), value: new } => {
            format!("cas {} from {} to {}", quoted(key), value(expect), quoted(new))
        }
        Call::Cas { key, expect: Expect::Version(expect), value } => {
            format!("cas {} from version {expect} to {}", quoted(key), quoted(value))
        }
        Call::Cas { key, expect: Expect::Present, value } => {
            format!("cas {} from any value to {}", quoted(key), quoted(value))
        }
        Call::Scan { prefix, limit, after } => {
            let after = after.as_ref().map(|key| format!(" after {}", quoted(key)));
            format!("scan {}{} at most {limit}", quoted(prefix), after.unwrap_or_default())
        }
        Call::Txn(txn) => txn_text(txn),
    };
    let at_version =
        |version: u64| if version == 0 { String::new() } else { format!(" at version {version}") };
    let reply = match &operation.outcome {
        Outcome::Unknown => "outcome unknown".into(),
        Outcome::Fail { .. } => "not executed".into(),
        Outcome::Ok { reply, .. } => match reply {
            Reply::Value { value: there, version } => {
                format!("{}{}", value(there), at_version(*version))
            }
            Reply::Written { version } => format!("ok{}", at_version(*version)),
            Reply::Deleted { existed } => if *existed { "removed" } else { "was not there" }.into(),
            Reply::CasFailed { value: there, version } => {
                format!("found {}{}", value(there), at_version(*version))
            }
            Reply::Txn(reply) => txn_reply_text(reply),
            Reply::Entries { items, more, .. } => {
                let items = items
                    .iter()
                    .map(|(key, value, _)| format!("{}={}", quoted(key), quoted(value)));
                format!(
                    "{}{}",
                    items.collect::<Vec<_>>().join(", "),
                    if *more { ", and more" } else { "" }
                )
            }
        },
    };
    format!("{call} -> {reply}")
}
