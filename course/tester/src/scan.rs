//! Refuses the words with which safe Rust reaches beyond one node of one run.
//!
//! The scan looks at tokens, not at syntax. `macro_rules` can move a word into any position, but
//! cannot create one. The derive macros of serde can: they turn strings into code. So the scan also
//! looks into each string that could be code. It searches such a string as plain text, because two
//! lexers can disagree about where a comment or a literal in it ends.

use proc_macro2::{Literal, TokenStream, TokenTree};

/// The largest file of a submission, in bytes.
pub const MAX_FILE_BYTES: u64 = 256 << 10;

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
    /// Whether a string here can get to serde: in its attribute, or through a macro.
    can_reach_serde: bool,
}

/// Checks one file.
///
/// # Errors
/// A sentence for the student, about the first line with a problem.
pub fn check(name: &str, text: &str) -> Result<(), String> {
    if text.len() as u64 > MAX_FILE_BYTES {
        return Err(format!("`{name}` is larger than {} KiB.", MAX_FILE_BYTES >> 10));
    }
    let text = text.trim_start_matches('\u{feff}');
    // The compiler skips a shebang and front matter. There, `/*` would hide code from the scan.
    let is_shebang = text.starts_with("#!") && !text.starts_with("#![");
    if is_shebang || text.trim_start().starts_with("---") {
        return Err(format!("`{name}` begins like a script: remove its first line."));
    }
    // The compiler converts line endings first, also in strings.
    let tokens = text.replace("\r\n", "\n").parse().map_err(|why: proc_macro2::LexError| {
        let line = why.span().start().line;
        format!(
            "The submission does not compile: {name}:{line} has an unmatched bracket or quote, or \
             a stray character."
        )
    })?;
    // A list instead of recursion, because a submission can nest brackets to any depth.
    let mut pending = vec![PendingTokens { tokens, can_reach_serde: false }];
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
    let tokens = Vec::from_iter(level.tokens);
    for (nth, token) in tokens.iter().enumerate() {
        let before = &tokens[..nth];
        let follows_quote = before.last().is_some_and(|token| is_punct(token, '\''));
        let problem = match token {
            TokenTree::Group(group) => {
                let can_reach_serde = level.can_reach_serde || opens_macro_or_serde(before);
                pending.push(PendingTokens { tokens: group.stream(), can_reach_serde });
                None
            }
            // In `'r"\" "`, the compiler sees a lifetime and a string, but this scan a raw string.
            // The two would disagree about where the code continues.
            TokenTree::Literal(_) if follows_quote => {
                Some("has a lifetime that touches a string: add a space".into())
            }
            TokenTree::Literal(literal) if level.can_reach_serde => problem_of_string(literal),
            // For the compiler, a lifetime is one token. No macro can take the word out of it.
            TokenTree::Ident(word) if !follows_quote => problem_of(&word.to_string()),
            _ => None,
        };
        problems.extend(problem.map(|problem| (token.span().start().line, problem)));
    }
}

fn is_punct(token: &TokenTree, wanted: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == wanted)
}

/// Whether these tokens end in `name!`, `macro_rules! name` or `serde`.
fn opens_macro_or_serde(tokens: &[TokenTree]) -> bool {
    tokens.iter().rev().take(2).any(|token| match token {
        TokenTree::Ident(word) => word == "serde" || word == "r#serde",
        _ => is_punct(token, '!'),
    })
}

fn problem_of_string(literal: &Literal) -> Option<String> {
    let literal = literal.to_string();
    // Serde accepts no other kind of literal.
    if !literal.starts_with(['"', 'r']) {
        return None;
    }
    let Ok(string) = litrs::StringLit::parse(literal) else {
        return Some("has a malformed string".into());
    };
    let text = string.value();
    if !could_have_items(text) {
        return None;
    }
    let mut words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    words.find_map(problem_of).or_else(|| {
        // A string in this string could spell a word with escapes.
        (text.contains('"') && text.contains('\\'))
            .then(|| "has a string with brackets, quotes and backslashes: split it".into())
    })
}

/// In a string, serde accepts a path, a type or a bound. Those have items only in a block or in the
/// arguments of a macro. So "the fast path! term={term:?}" is a harmless string.
fn could_have_items(text: &str) -> bool {
    let is_placeholder = |rest: &str| {
        let is_format = |it: char| it.is_ascii_alphanumeric() || "_:?#.<>^+$".contains(it);
        rest.trim_start_matches(is_format).starts_with('}')
    };
    // A comment can come before the arguments.
    let has_arguments = |rest: &str| {
        rest.trim_start_matches(|it: char| !it.is_ascii_graphic()).starts_with(['(', '[', '{', '/'])
    };
    !text.split('{').skip(1).all(is_placeholder) || text.split('!').skip(1).any(has_arguments)
}

fn problem_of(word: &str) -> Option<String> {
    let word = word.strip_prefix("r#").unwrap_or(word);
    let (_, why) = FORBIDDEN.iter().find(|(words, _)| words.contains(&word))?;
    Some(format!("uses `{word}`, which is not allowed: {why}"))
}
