//! The names by which submitted files refer to other crates and files. Unit tests do not count,
//! because the grader does not compile them.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};

/// Each name has one of its places, as `file:line`.
#[derive(Default)]
pub struct NamesInUse {
    /// `mod NAME;`
    pub file_modules: BTreeMap<String, String>,
    /// `crate::NAME`, unless a submitted file defines this macro.
    pub of_root: BTreeMap<String, String>,
    /// The first names of paths, unless their file defines or imports them.
    crates: BTreeMap<String, String>,
    macros: BTreeSet<String>,
}

impl NamesInUse {
    pub fn of(sources: &[(&str, &str)]) -> NamesInUse {
        let mut names = NamesInUse::default();
        for (file, text) in sources {
            names.add_file(file, text.parse().unwrap_or_default());
        }
        names.of_root.retain(|name, _| !names.macros.contains(name));
        names
    }

    pub fn use_of_crate(&self, name: &str) -> Option<&String> {
        self.crates.get(name)
    }

    fn add_file(&mut self, file: &str, tokens: TokenStream) {
        let (mut first_names, mut local) = (BTreeMap::new(), BTreeSet::new());
        // Each list of tokens, with `a` if it is the list in `a::{...}`.
        let mut pending = vec![(tokens, None)];
        while let Some((tokens, list_of)) = pending.pop() {
            let tokens = without_tests(tokens);
            let texts = Vec::from_iter(tokens.iter().map(text_of));
            let words = Vec::from_iter(texts.iter().map(String::as_str));
            for (nth, token) in tokens.iter().enumerate() {
                let parent = match words[..nth] {
                    [.., "use" | "=" | ";" | ",", ":", ":"] => None,
                    [.., parent, ":", ":"] => Some(parent.to_owned()),
                    [] | [.., ","] => list_of.clone(),
                    _ => None,
                };
                let (name, place) = match token {
                    TokenTree::Ident(name) => {
                        (name.to_string(), format!("{file}:{}", name.span().start().line))
                    }
                    TokenTree::Group(group) => {
                        pending.push((group.stream(), parent));
                        continue;
                    }
                    _ => continue,
                };
                match (parent.as_deref(), &words[..nth], &words[nth + 1..]) {
                    (_, [.., "mod"], [";", ..]) => _ = self.file_modules.insert(name, place),
                    (_, [.., "macro_rules", "!"], _) => _ = self.macros.insert(name),
                    (Some(parent), ..) if name == "self" => _ = local.insert(parent.into()),
                    (Some("crate"), ..) => _ = self.of_root.insert(name, place),
                    (_, [.., "mod" | "as"], _) | (Some(_), _, [] | [";" | ",", ..]) => {
                        local.insert(name);
                    }
                    (None, [.., "use"], _) | (None, _, [":", ":", ..]) => {
                        first_names.entry(name).or_insert(place);
                    }
                    _ => {}
                }
            }
        }
        self.crates.extend(first_names.into_iter().filter(|(name, _)| !local.contains(name)));
    }
}

fn text_of(token: &TokenTree) -> String {
    if matches!(token, TokenTree::Group(_)) { String::new() } else { token.to_string() }
}

/// Omits each item after `#[test]`, or after a `#[cfg(...)]` that may be false for the grader.
fn without_tests(tokens: TokenStream) -> Vec<TokenTree> {
    let mut is_in_test = false;
    let is_kept = |token: &TokenTree| {
        let was_in_test = is_in_test;
        match token {
            TokenTree::Group(group) if group.delimiter() == Delimiter::Bracket => {
                let attribute = group.stream().to_string().replace(' ', "");
                is_in_test |= attribute == "test"
                    || attribute.starts_with("cfg(") && attribute != "cfg(not(test))";
            }
            TokenTree::Group(group) => is_in_test &= group.delimiter() != Delimiter::Brace,
            _ => is_in_test &= text_of(token) != ";",
        }
        !was_in_test
    };
    tokens.into_iter().filter(is_kept).collect()
}
