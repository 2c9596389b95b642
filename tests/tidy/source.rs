//! Reads the text files of the repository.

use crate::path::{Path, paths};
use proc_macro2::{LineColumn, Literal, TokenStream, TokenTree};
use std::collections::BTreeMap;
use std::fs;
use walkdir::{DirEntry, WalkDir};

/// Extensions of the files to read.
const TEXT: [&str; 11] =
    ["rs", "md", "toml", "sh", "json", "txt", "snap", "yml", "yaml", "lock", "html"];

/// A text file of the repository.
pub struct Source {
    /// The path from the root of the repository, with slashes.
    pub path: String,
    pub text: String,
    /// The parsed code, if this is a Rust file that is not generated.
    pub code: Option<Code>,
}

/// The code of a Rust file.
pub struct Code {
    pub tokens: TokenStream,
    pub syntax: syn::File,
    /// All paths that the file names, including those inside macros.
    pub paths: Vec<Path>,
}

impl Source {
    /// Parses the text if the path ends with `.rs` and the file is not generated.
    ///
    /// # Panics
    /// If such a file is not valid Rust.
    pub fn new(path: &str, text: &str) -> Source {
        let is_generated = text.starts_with("// This file is @generated");
        let code = (path.ends_with(".rs") && !is_generated).then(|| {
            let tokens: TokenStream =
                text.parse().unwrap_or_else(|why| panic!("{path} is not valid Rust: {why}"));
            let syntax = syn::parse2(tokens.clone())
                .unwrap_or_else(|why| panic!("{path} is not valid Rust: {why}"));
            let paths = paths(path, tokens.clone());
            Code { tokens, syntax, paths }
        });
        Source { path: path.into(), text: text.into(), code }
    }
}

/// One line of a comment in a Rust file.
pub struct Comment<'a> {
    pub line: usize,
    /// The comment without its slashes.
    pub text: &'a str,
    /// The line of the file, with its indentation and any code before the comment.
    pub whole_line: &'a str,
    pub follows_code: bool,
}

impl Source {
    /// All comments that start with `//`, including doc comments, in order of their lines.
    pub fn comments(&self) -> Vec<Comment<'_>> {
        let Some(code) = &self.code else { return Vec::new() };
        let spans = literals(&code.tokens).into_iter().map(|literal| literal.span());
        let ends: BTreeMap<LineColumn, LineColumn> =
            spans.map(|span| (span.start(), span.end())).collect();
        // A doc comment is a literal that starts at its first slash, and a string starts at its
        // quote.
        let is_in_string = |place: LineColumn| {
            ends.range(..place).next_back().is_some_and(|(_, end)| *end > place)
        };
        let mut comments = Vec::new();
        for (index, whole_line) in self.text.lines().enumerate() {
            let line = index + 1;
            let start = whole_line.match_indices("//").map(|(start, _)| start).find(|start| {
                let column = whole_line[..*start].chars().count();
                !is_in_string(LineColumn { line, column })
            });
            if let Some(start) = start {
                let text = whole_line[start..].trim_start_matches(['/', '!']);
                let follows_code = !whole_line[..start].trim().is_empty();
                comments.push(Comment { line, text, whole_line, follows_code });
            }
        }
        comments
    }
}

/// All literals in the code. The content of a doc comment is a literal too.
pub fn literals(tokens: &TokenStream) -> Vec<Literal> {
    let mut found = Vec::new();
    for token in tokens.clone() {
        match token {
            TokenTree::Group(group) => found.extend(literals(&group.stream())),
            TokenTree::Literal(literal) => found.push(literal),
            TokenTree::Ident(_) | TokenTree::Punct(_) => {}
        }
    }
    found
}

/// All text files of the repository, in order of their paths.
pub fn tree(root: &std::path::Path) -> Vec<Source> {
    let files = WalkDir::new(root).sort_by_file_name().into_iter().filter_entry(is_included);
    let mut sources = Vec::new();
    for file in files {
        let file = file.expect("the files of the repository are readable");
        if !file.file_type().is_file() || !is_text(&file) {
            continue;
        }
        let relative = file.path().strip_prefix(root).expect("the walk starts at the root");
        let path = relative.to_str().expect("file names are valid UTF-8").replace('\\', "/");
        let text = fs::read_to_string(file.path()).unwrap_or_else(|why| panic!("{path}: {why}"));
        sources.push(Source::new(&path, &text));
    }
    sources
}

fn is_text(file: &DirEntry) -> bool {
    let name = file.file_name().to_string_lossy();
    match name.rsplit_once('.') {
        Some((_, extension)) => TEXT.contains(&extension),
        None => name.starts_with("LICENSE"),
    }
}

/// Excludes the output of builds and campaigns, and hidden files except the shared settings.
fn is_included(entry: &DirEntry) -> bool {
    if entry.depth() == 0 {
        return true;
    }
    let name = entry.file_name().to_string_lossy();
    let is_hidden = name.starts_with('.') && name != ".cargo" && name != ".github";
    let is_built = entry.file_type().is_dir()
        && (name == "target" || name == "failures" || entry.path().join("CACHEDIR.TAG").exists());
    !(is_hidden || is_built)
}

#[test]
fn comments_are_distinguished_from_strings() {
    let text =
        "//! One\nconst A: &str = \"// no\n// no\"; // two\n/// Three // same\nfn f() {} //\n";
    let source = Source::new("src/a.rs", text);
    let comments: Vec<(usize, &str)> =
        source.comments().iter().map(|one| (one.line, one.text)).collect();
    assert_eq!(comments, [(1, " One"), (3, " two"), (4, " Three // same"), (5, "")]);
}
