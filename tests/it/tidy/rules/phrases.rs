//! Forbids phrases that force readers to guess who does what, in comments, help text and public
//! names.
//!
//! `docs/style.md` has the rules for all text. This list contains only the worst phrases, so text
//! that passes may still be hard to read. Help text is in doc comments or in strings of clap
//! attributes.

use super::{Report, caught, each_attribute};
use crate::tidy::source::{Code, Source, literals};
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

/// Words between `pub` and the name of an item.
const KEYWORDS: &[&str] = &[
    "async", "const", "enum", "extern", "fn", "mod", "mut", "static", "struct", "trait", "type",
    "unsafe",
];

/// A word in lower case and its line.
type Word = (usize, String);

/// Checks a file.
pub fn check(source: &Source, code: &Code, report: Report<'_>) {
    let mut text: Vec<Word> = Vec::new();
    for comment in source.comments() {
        // A phrase may span two lines of a comment, but not two comments.
        if text.last().is_some_and(|(line, _)| line + 1 < comment.line) {
            text.extend(words(comment.line, "."));
        }
        text.extend(words(comment.line, comment.text));
    }
    report_phrases(&text, report);
    each_attribute(&code.tokens, &mut |attribute| {
        let name = attribute.stream().into_iter().next().map(|token| token.to_string());
        if matches!(name.as_deref(), Some("arg" | "command" | "value")) {
            for literal in literals(&attribute.stream()) {
                report_phrases(&words(literal.span().start().line, &literal.to_string()), report);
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
        report_phrases(&words(name.span().start().line, &spaced(&name.to_string())), report);
    }
}

fn report_phrases(text: &[Word], report: Report<'_>) {
    for (phrase, instead) in FORBIDDEN {
        let phrase_words: Vec<&str> = phrase.split(' ').collect();
        for window in text.windows(phrase_words.len()) {
            if window.iter().map(|(_, word)| word).eq(&phrase_words) {
                report(window[0].0, format!("`{phrase}`: {instead} (see docs/style.md)"));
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
