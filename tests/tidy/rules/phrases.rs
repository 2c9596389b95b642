//! Forbids phrases that force readers to guess who does what, in comments, help text and public
//! names. In Markdown, forbids the marks of a diary: targets, attempts and commit ids.
//!
//! `docs/internals/style.md` has the rules for all text. This list contains only the worst phrases,
//! so text that passes may still be hard to read. Help text is in doc comments or in strings of
//! clap attributes.

use super::length::without_link_targets;
use super::{Report, caught, each_attribute};
use crate::source::{Code, Source, literals};
use proc_macro2::{Ident, TokenStream, TokenTree};
use syn::visit::Visit;

const NAME_THE_ROLE: &str = "name the role, such as client, node or leader";
const NAME_THE_THING: &str = "name the thing";

/// Forbidden phrases in lower case, and what to write instead.
const FORBIDDEN: &[(&str, &str)] = &[
    ("whoever", NAME_THE_ROLE),
    ("whomever", NAME_THE_ROLE),
    ("somebody", NAME_THE_ROLE),
    ("nobody", NAME_THE_ROLE),
    ("anybody", NAME_THE_ROLE),
    ("who asks", NAME_THE_ROLE),
    ("who has it", NAME_THE_ROLE),
    ("what there is", NAME_THE_THING),
    ("all there is", NAME_THE_THING),
    ("what is asked", NAME_THE_THING),
    ("comes of it", "name the result"),
    ("so many", "state the number, or name the parameter"),
    ("is told", "say who sends what"),
    ("hears of", "say which message arrives"),
    ("of its own accord", "say what triggers the action"),
    ("in words", "say `as text`"),
    ("in vain", "say what fails"),
    ("lest", "say `so that ... not`"),
    ("anew", "say `again`"),
    ("for ever", "say `forever`, or state the limit"),
    ("unless said", "state the default"),
];

const STATE_THE_RESULT: &str = "state the result, not its target";
const STATE_THE_REASON: &str = "state the reason that holds, and leave the attempt to the commit";

/// Phrases that are forbidden in Markdown.
const DIARY: &[(&str, &str)] = &[
    ("goal", STATE_THE_RESULT),
    ("goals", STATE_THE_RESULT),
    ("we tried", STATE_THE_REASON),
    ("we have tried", STATE_THE_REASON),
    ("tried and rejected", STATE_THE_REASON),
];

/// The ends of the paths of pages that describe formats. They may name a release by its commit.
const FORMAT_PAGES: &[&str] = &["docs/how-to/upgrade.md", "-format.md", "tests/compat/README.md"];

/// Words between `pub` and the name of an item.
const KEYWORDS: &[&str] = &[
    "async", "const", "enum", "extern", "fn", "mod", "mut", "static", "struct", "trait", "type",
    "unsafe",
];

/// A word in lower case and its line.
type Word = (usize, String);

/// Checks a file.
pub fn check(source: &Source, report: Report<'_>) {
    if let Some(code) = &source.code {
        check_code(source, code, report);
    } else if source.path.ends_with(".md") && !source.is_frozen() {
        check_page(source, report);
    }
}

/// Checks the text of a page, without its code blocks and the targets of its links.
fn check_page(source: &Source, report: Report<'_>) {
    let (mut text, mut is_code) = (Vec::new(), false);
    for (line, content) in (1..).zip(source.text.lines()) {
        is_code ^= content.trim_start().starts_with("```");
        let content = if is_code || content.is_empty() { "." } else { content };
        text.extend(words(line, &without_link_targets(content)));
    }
    report_phrases(DIARY, &text, report);
    let describes_formats = FORMAT_PAGES.iter().any(|end| source.path.ends_with(end));
    let releases = crate::repository().join("tests/compat");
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

fn check_code(source: &Source, code: &Code, report: Report<'_>) {
    let mut text: Vec<Word> = Vec::new();
    for comment in source.comments() {
        // A phrase may span two lines of a comment, but not two comments.
        if text.last().is_some_and(|(line, _)| line + 1 < comment.line) {
            text.extend(words(comment.line, "."));
        }
        text.extend(words(comment.line, comment.text));
    }
    report_phrases(FORBIDDEN, &text, report);
    each_attribute(&code.tokens, &mut |attribute| {
        let name = attribute.stream().into_iter().next().map(|token| token.to_string());
        if matches!(name.as_deref(), Some("arg" | "command" | "value")) {
            for literal in literals(&attribute.stream()) {
                report_phrases(
                    FORBIDDEN,
                    &words(literal.span().start().line, &literal.to_string()),
                    report,
                );
            }
        }
    });
    // Earlier releases chose the names in a `compat` module.
    if source.is_compat() {
        return;
    }
    let mut names = Vec::new();
    public_names(&code.tokens, &mut names);
    Variants(&mut names).visit_file(&code.syntax);
    for name in names {
        report_phrases(
            FORBIDDEN,
            &words(name.span().start().line, &spaced(&name.to_string())),
            report,
        );
    }
}

fn report_phrases(forbidden: &[(&str, &str)], text: &[Word], report: Report<'_>) {
    for (phrase, instead) in forbidden {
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

/// Separates the words of a name such as `VoteReply` or `vote_reply`.
fn spaced(name: &str) -> String {
    let mut text = String::new();
    for character in name.chars() {
        if character.is_uppercase() && text.ends_with(char::is_lowercase) {
            text.push(' ');
        }
        text.push(if character == '_' { ' ' } else { character });
    }
    text
}

/// Collects the names of public items, methods and fields.
fn public_names(tokens: &TokenStream, names: &mut Vec<Ident>) {
    let mut is_public = false;
    for token in tokens.clone() {
        match token {
            TokenTree::Ident(ident) if ident == "pub" => is_public = true,
            TokenTree::Ident(ident) if is_public && !KEYWORDS.contains(&&*ident.to_string()) => {
                is_public = false;
                names.push(ident);
            }
            TokenTree::Group(group) => public_names(&group.stream(), names),
            _ => {}
        }
    }
}

/// Collects the variants of public enums.
struct Variants<'a>(&'a mut Vec<Ident>);

impl<'ast> Visit<'ast> for Variants<'_> {
    fn visit_item_enum(&mut self, item: &'ast syn::ItemEnum) {
        if !matches!(item.vis, syn::Visibility::Inherited) {
            self.0.extend(item.variants.iter().map(|variant| variant.ident.clone()));
        }
    }
}

#[test]
fn forbidden_phrases_are_reported_in_comments_and_help_texts() {
    for (phrase, _) in FORBIDDEN {
        let code = format!("//! Planted.\n\n/// One {phrase}.\nfn f() {{}} // two, {phrase}\n");
        assert_eq!(caught("phrases", "src/raft/core.rs", &code), [3, 4], "{phrase}");
        let help = format!(
            "#[command(about = \"Print {phrase}\")]\nstruct A {{\n/// Print {phrase}\nb: u8 }}"
        );
        assert_eq!(caught("phrases", "cli/src/main.rs", &help), [3, 1], "{phrase}");
    }
    assert_eq!(
        caught("phrases", "src/raft/core.rs", "// Waits so\n// many seconds.\nfn f() {}"),
        [1]
    );
    let fine = "// It does so. Many do.\n// so\n\n// many\nconst A: &str = \"// nobody\";";
    assert_eq!(caught("phrases", "src/raft/core.rs", fine), [0; 0]);
}

#[test]
fn forbidden_phrases_are_reported_in_public_names() {
    let code = "pub fn so_many() {}\npub(crate) const FOR_EVER: u8 = 0;\npub struct A { pub nobody: u8 }\n\
                fn nobody() {}\npub enum B {\nIsTold }\npub fn lesters() {}";
    assert_eq!(caught("phrases", "src/raft/core.rs", code), [1, 2, 3, 6]);
    assert_eq!(caught("phrases", "src/compat/api/items.rs", code), [0; 0]);
}

#[test]
fn a_diary_is_reported_in_the_text_of_a_page() {
    for (phrase, _) in DIARY {
        let page = format!("# A\n| {phrase} |\n```\n{phrase}\n```\nSo {phrase}.\n");
        assert_eq!(caught("phrases", "CHANGELOG.md", &page), [2, 6], "{phrase}");
    }
    assert_eq!(caught("phrases", "docs/a.md", "We\ntried it."), [1]);
    assert_eq!(caught("phrases", "docs/a.md", "# We\n\nTried [it](goals.rs)."), [0; 0]);
}

#[test]
fn only_pages_on_formats_name_commits_and_only_those_of_releases() {
    let page = "Since `9f054ae`.\nOf 220e376.\n1000000 defaced [files](a.md#of-220e376)\n";
    assert_eq!(caught("phrases", "docs/reference/performance.md", page), [1, 2]);
    assert_eq!(caught("phrases", "docs/reference/plan-format.md", page), [1]);
}
