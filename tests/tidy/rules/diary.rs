//! Keeps the manual about the present: no page tells of earlier attempts, or names a commit.

use super::length::without_link_targets;
use super::{Report, caught};
use crate::source::Source;

const STATE_THE_REASON: &str = "state the reason that holds, and leave the attempt to the commit";

/// Phrases that are forbidden in Markdown.
const DIARY: &[(&str, &str)] = &[
    ("we tried", STATE_THE_REASON),
    ("we have tried", STATE_THE_REASON),
    ("tried and rejected", STATE_THE_REASON),
];

/// The ends of the paths of pages that describe formats. They may name a release by its commit.
const FORMAT_PAGES: &[&str] = &["upgrade.md", "-format.md", "tests/stored/README.md"];

/// A word in lower case and its line.
type Word = (usize, String);

/// Checks a file.
pub(super) fn check(source: &Source, report: Report<'_>) {
    if source.path.ends_with(".md") {
        check_page(source, report);
    }
}

/// Checks the text of a page, without its code blocks and the targets of its links.
fn check_page(source: &Source, report: Report<'_>) {
    let mut text = Vec::new();
    let mut is_code = false;
    for (line, content) in (1..).zip(source.text.lines()) {
        is_code ^= content.trim_start().starts_with("```");
        let content = if is_code || content.is_empty() { "." } else { content };
        text.extend(words(line, &without_link_targets(content)));
    }
    report_phrases(&text, report);
    let describes_formats = FORMAT_PAGES.iter().any(|end| source.path.ends_with(end));
    let releases = crate::repository().join("tests/stored");
    for (line, id) in text.iter().filter(|(_, word)| is_commit_id(word)) {
        if !(describes_formats && releases.join(id).is_dir()) {
            report(*line, format!("`{id}`: state the present, or link to the table of formats"));
        }
    }
}

/// Whether a word looks like a short or a full commit id. The digest of a run has 16 digits.
fn is_commit_id(word: &str) -> bool {
    matches!(word.len(), 7..=12 | 40)
        && word.chars().all(|digit| digit.is_ascii_hexdigit())
        && word.contains(char::is_alphabetic)
        && word.contains(char::is_numeric)
}

fn report_phrases(text: &[Word], report: Report<'_>) {
    for (phrase, instead) in DIARY {
        let phrase_words: Vec<&str> = phrase.split(' ').collect();
        for window in text.windows(phrase_words.len()) {
            if window.iter().map(|(_, word)| word).eq(&phrase_words) {
                report(window[0].0, format!("`{phrase}`: {instead} (see docs/internals/style.md)"));
            }
        }
    }
}

/// The words of a text. Punctuation counts as a word, so that no phrase spans it.
fn words(line: usize, text: &str) -> Vec<Word> {
    let mut separated = String::new();
    for character in text.to_lowercase().chars() {
        match character {
            '_' | '\'' | ' ' => separated.push(character),
            _ if character.is_alphanumeric() => separated.push(character),
            _ => separated.push_str(" . "),
        }
    }
    separated.split_whitespace().map(|word| (line, word.to_string())).collect()
}

#[test]
fn a_diary_is_reported_in_the_text_of_a_page() {
    for (phrase, _) in DIARY {
        let page = format!("# A\n| {phrase} |\n```\n{phrase}\n```\nSo {phrase}.\n");
        assert_eq!(caught("diary", "CHANGELOG.md", &page), [2, 6], "{phrase}");
    }
    assert_eq!(caught("diary", "docs/a.md", "We\ntried it."), [1]);
    assert_eq!(caught("diary", "docs/a.md", "# We\n\nTried [it](goals.rs)."), [0; 0]);
}

#[test]
fn only_pages_on_formats_name_commits_and_only_those_of_releases() {
    let page = "Since `9f054ae`.\nOf 220e376.\n1000000 defaced [files](a.md#of-220e376)\n";
    assert_eq!(caught("diary", "docs/reference/performance.md", page), [1, 2]);
    assert_eq!(caught("diary", "docs/reference/plan-format.md", page), [1]);
}
