//! The signatures of known failures, which users store for `--known`.
//!
//! A signature states no version and may quote any part of a message, so it cannot be converted
//! once and for all. It is compared with each failure instead.

mod moved_files;

use moved_files::with_earlier_paths;

/// Words of messages in release 0.1.2, which users have stored in signatures, and those of today.
const REWORDED: [(&str, &str); 10] = [
    ("if the power failed now, could not use its disk", "has written files that are unsafe"),
    ("could not use its disk", "files that are unsafe"),
    ("is not the result of", "is not the correct result of"),
    ("read a value that its key does not have", "read something other than the state of its key"),
    (
        "scanned keys or values that differ from those",
        "scanned a page that does not match the state",
    ),
    ("but returned", "but must return"),
    ("did not own the shard", "may not serve the shard"),
    ("but has replaced it", "but should have replaced it"),
    ("of has replaced it", "of should have replaced it"),
    ("without a fault", "without a new fault"),
];

/// Today's check and text for those of a stored signature, as they apply to a failure with this
/// `pattern`.
pub fn upgrade<'a>(
    check: &'a str,
    text: &str,
    failed_check: &'a str,
    pattern: &str,
) -> (&'a str, String) {
    // Release 0.1.3 reported a student's wrong index as a lack of progress.
    let was_progress = check == "progress" && pattern.ends_with("the command is committed at");
    let text = if pattern.contains(text) {
        text.into()
    } else if with_earlier_paths(pattern).any(|earlier| earlier.contains(text)) {
        pattern.into()
    } else {
        REWORDED.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
    };
    (if was_progress { failed_check } else { check }, text)
}
