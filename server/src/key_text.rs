//! Keys as text that names exactly one key, and other bytes as text that is safe on a terminal.
//!
//! There is one encoding: the end of a URL, which clients send without changing it.

use bytes::Bytes;
use history::is_control;
use percent_encoding::{percent_decode, percent_encode_byte};
use std::fmt::Write;

/// No path can end with these keys, because clients resolve dots even if they are encoded.
pub(crate) const PATHLESS: [&[u8]; 3] = [b"", b".", b".."];
/// Stands before a key of [`PATHLESS`].
const AS_PARAMETER: &str = "?key=";

/// The text after `/v1/kv/` in the URL of a key. It is printable ASCII.
pub fn encode(key: &[u8]) -> String {
    encode_except(key, |_| false)
}

/// Like [`encode`], but keeps the letters of all scripts, for people.
pub(crate) fn encode_readably(key: &[u8]) -> String {
    encode_except(key, char::is_alphanumeric)
}

fn encode_except(key: &[u8], keeps: fn(char) -> bool) -> String {
    let mut text = String::from(if PATHLESS.contains(&key) { AS_PARAMETER } else { "" });
    let keeps_slashes = !has_fragile_segment(key);
    let add = |text: &mut String, bytes: &[u8]| {
        text.extend(bytes.iter().copied().map(percent_encode_byte));
    };
    for chunk in key.utf8_chunks() {
        for it in chunk.valid().chars() {
            // Not `;`, which Python's `urljoin` drops at the end of a path.
            let is_plain = it.is_ascii_alphanumeric() || "-._~!$&'()*+,=:@".contains(it);
            if is_plain || keeps(it) || (it == '/' && keeps_slashes) {
                text.push(it);
            } else {
                add(&mut text, it.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
        add(&mut text, chunk.invalid());
    }
    text
}

/// Clients remove the segments `.` and `..` (RFC 3986, §5.2.4). Python's `urljoin` removes empty
/// ones, and `curl -T` adds the name of its file after a final slash.
fn has_fragile_segment(key: &[u8]) -> bool {
    key.split(|byte| *byte == b'/').any(|segment| PATHLESS.contains(&segment))
}

/// The inverse of [`encode`]. `None` if a `%` is not followed by two hexadecimal digits.
pub fn decode(text: &str) -> Option<Bytes> {
    let pathless = text.strip_prefix(AS_PARAMETER).filter(|key| PATHLESS.contains(&key.as_bytes()));
    decode_percents(pathless.unwrap_or(text).as_bytes())
}

/// Decodes `%XX`. Returns `None` if a `%` is not followed by two hexadecimal digits.
pub(crate) fn decode_percents(text: &[u8]) -> Option<Bytes> {
    // The library would keep such a `%`, so that two texts would name the same key.
    let has_digits =
        |rest: &[u8]| rest.get(..2).is_some_and(|it| it.iter().all(u8::is_ascii_hexdigit));
    let is_valid = text.split(|byte| *byte == b'%').skip(1).all(has_digits);
    is_valid.then(|| percent_decode(text).collect())
}

/// A key for a terminal or a message. It is encoded only if it is not printable text, or if it
/// looks like the encoding of another key.
pub fn show(key: &[u8]) -> String {
    match str::from_utf8(key) {
        Ok(text) if !text.contains(is_control) && decode(text).is_none_or(|it| it == key) => {
            text.into()
        }
        _ => encode(key),
    }
}

/// Writes invalid bytes and control characters, except those in `kept`, as `\n` or `\x1b`.
pub fn escape(bytes: &[u8], kept: &[char]) -> String {
    history::escaped_if(bytes, |it| is_control(it) && !kept.contains(&it))
}

/// Encodes a value as one line of JSON. Also escapes the control characters that JSON permits.
///
/// # Panics
/// If the value has a map whose keys are not strings.
pub fn json_line(value: &impl serde::Serialize) -> String {
    let json = serde_json::to_string(value).expect("all keys are strings");
    if json.is_ascii() && !json.contains('\x7f') {
        return json + "\n";
    }
    let mut line = String::with_capacity(json.len() + 1);
    for it in json.chars() {
        if is_control(it) { _ = write!(line, "\\u{:04x}", u32::from(it)) } else { line.push(it) }
    }
    line + "\n"
}
