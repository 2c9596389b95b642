//! Refuses the words with which safe Rust reaches beyond one node of one run.
//!
//! The scan looks at tokens, not at syntax. `macro_rules` can move a word into any position, but
//! cannot create one. The derive macros of serde can: they turn strings into code. So the scan also
//! looks into each string that could be code.

use proc_macro2::{Delimiter, Literal, TokenStream, TokenTree};

/// Words, and why a submission may not use them.
const FORBIDDEN: &[(&[&str], &str)] = &[
    (&["static"], "all nodes and runs would share it; keep the state in a struct"),
    (&["unsafe", "asm", "global_asm", "naked_asm"], "a submission must be safe Rust"),
    (&["extern"], "a submission may use only the crates of the skeleton"),
    (&["path"], "as an attribute it reads another file; choose another name"),
    (&["include", "include_str", "include_bytes", "debugger_visualizer"], "it reads another file"),
    (&["catch_unwind"], "the tester must see each panic"),
    // The first would remove the tester's faults from a client. The second would give it a disk.
    (&["with_gate", "boot_for_tester"], "only the tester may call it"),
];

/// Tokens that the scan has yet to look at.
struct PendingTokens {
    tokens: TokenStream,
    /// The line of the string that has these tokens, if they are in a string.
    string_line: Option<usize>,
    /// Whether items can be here. In a string, serde accepts a path or a type. Those have items
    /// only in a block or in the arguments of a macro. So "the fast path" is a harmless string.
    is_code: bool,
}

/// Checks one file.
///
/// # Errors
/// A sentence for the student, about the first line with a problem.
pub fn check(name: &str, text: &str) -> Result<(), String> {
    // The compiler skips a shebang and front matter. There, `/*` would hide code from the scan.
    let is_shebang = text.starts_with("#!") && !text.starts_with("#![");
    if is_shebang || text.trim_start().starts_with("---") {
        return Err(format!("`{name}` begins like a script: remove its first line."));
    }
    let tokens = text.parse().map_err(|why: proc_macro2::LexError| {
        let line = why.span().start().line;
        format!(
            "The submission does not compile: {name}:{line} has an unmatched bracket or quote, or \
             a stray character."
        )
    })?;
    // A list instead of recursion, because a submission can nest brackets to any depth.
    let mut pending = vec![PendingTokens { tokens, string_line: None, is_code: true }];
    let mut problems = Vec::new();
    while let Some(next) = pending.pop() {
        scan_level(next, &mut pending, &mut problems);
    }
    match problems.into_iter().min() {
        Some((line, problem)) => Err(format!("{name}:{line} {problem}.")),
        None => Ok(()),
    }
}

fn scan_level(
    level: PendingTokens,
    pending: &mut Vec<PendingTokens>,
    problems: &mut Vec<(usize, String)>,
) {
    let PendingTokens { tokens, string_line, is_code } = level;
    let tokens = Vec::from_iter(tokens);
    let is_punct = |nth: Option<usize>, wanted| {
        let token = nth.and_then(|nth| tokens.get(nth));
        matches!(token, Some(TokenTree::Punct(punct)) if punct.as_char() == wanted)
    };
    let is_macro_call = |nth: usize| {
        is_punct(Some(nth + 1), '!') && matches!(tokens.get(nth + 2), Some(TokenTree::Group(_)))
    };
    for (nth, token) in tokens.iter().enumerate() {
        let line = || string_line.unwrap_or_else(|| token.span().start().line);
        let before = nth.checked_sub(1);
        match token {
            TokenTree::Group(group) => {
                let has_items = group.delimiter() == Delimiter::Brace || is_punct(before, '!');
                let is_code = is_code || has_items;
                pending.push(PendingTokens { tokens: group.stream(), string_line, is_code });
            }
            // In `'r"\" "`, the compiler sees a lifetime and a string, but this scan a raw string.
            // The two would disagree about where the code continues.
            TokenTree::Literal(_) if string_line.is_none() && is_punct(before, '\'') => {
                problems.push((line(), "has a lifetime that touches a string: add a space".into()));
            }
            TokenTree::Literal(literal) => {
                pending.extend(tokens_in(literal).map(|tokens| PendingTokens {
                    tokens,
                    string_line: Some(line()),
                    is_code: false,
                }));
            }
            // For the compiler, a lifetime is one token. No macro can take the word out of it.
            TokenTree::Ident(_) if is_punct(before, '\'') => {}
            TokenTree::Ident(word) if is_code || is_macro_call(nth) => {
                problems.extend(problem_of(&word.to_string()).map(|problem| (line(), problem)));
            }
            _ => {}
        }
    }
}

/// The content of a string, if it consists of tokens.
fn tokens_in(literal: &Literal) -> Option<TokenStream> {
    litrs::StringLit::parse(literal.to_string()).ok()?.value().parse().ok()
}

fn problem_of(word: &str) -> Option<String> {
    let word = word.strip_prefix("r#").unwrap_or(word);
    let (_, why) = FORBIDDEN.iter().find(|(words, _)| words.contains(&word))?;
    Some(format!("uses `{word}`, which is not allowed: {why}"))
}
