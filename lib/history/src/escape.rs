//! Bytes as text that is safe to print, and that a search for the original finds.

use std::fmt::Write as _;

/// Includes the characters that hide, break a line, or change the direction of the text.
pub fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}')
}

/// The text of a key or a value, for a place between quotation marks. Invalid bytes, control
/// characters and quotation marks become `\x1b`, `\n` or `\"`.
pub fn escaped(bytes: &[u8]) -> String {
    escaped_if(bytes, |it| is_control(it) || matches!(it, '"' | '\\'))
}

/// Writes invalid bytes, and the characters that `is_unsafe` picks, as `\n` or `\x1b`.
pub fn escaped_if(bytes: &[u8], is_unsafe: impl Fn(char) -> bool) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for it in chunk.valid().chars() {
            if is_unsafe(it) {
                _ = write!(text, "{}", it.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii());
            } else {
                text.push(it);
            }
        }
        _ = write!(text, "{}", chunk.invalid().escape_ascii());
    }
    text
}

#[test]
fn only_what_a_terminal_would_not_show_is_escaped() {
    let key = ["Zürich's 東京 \"\\\n\u{202e}".as_bytes(), b"\xff"].concat();
    assert_eq!(escaped(&key), r#"Zürich's 東京 \"\\\n\xe2\x80\xae\xff"#);
}
