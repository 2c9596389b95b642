//! Removes the imports that only the planted bugs used.

use super::edit::{Source, parse, range};
use crate::Result;
use proc_macro2::{TokenStream, TokenTree};
use std::collections::BTreeSet;
use syn::{Item, UseTree};

/// Removes the imports of bugs, and every import whose name is used in `before`, the original
/// file, but no longer in `text`.
///
/// # Errors
/// If one of the two does not parse.
pub fn strip(before: &str, text: &str) -> Result<String> {
    let (was_used, is_used) = (used_names(before)?, used_names(text)?);
    let is_dropped = |name: &str| {
        ["bugs", "bug", "Bug"].contains(&name)
            || (was_used.contains(name) && !is_used.contains(name))
    };
    let file = parse(text)?;
    let mut source = Source::new(text);
    for item in &file.items {
        let Item::Use(it) = item else { continue };
        match render(&it.tree, &is_dropped) {
            None => source.remove(range(item)),
            Some(tree) => source.replace(range(&it.tree), tree),
        }
    }
    Ok(source.finish())
}

/// The tree without the dropped names; `None` if nothing is left.
fn render(tree: &UseTree, is_dropped: &impl Fn(&str) -> bool) -> Option<String> {
    match tree {
        UseTree::Path(path) if path.ident == "bugs" => None,
        UseTree::Path(path) => Some(format!("{}::{}", path.ident, render(&path.tree, is_dropped)?)),
        UseTree::Name(name) => {
            let name = name.ident.to_string();
            (!is_dropped(&name)).then_some(name)
        }
        UseTree::Rename(it) => {
            let name = it.rename.to_string();
            (!is_dropped(&name)).then(|| format!("{} as {name}", it.ident))
        }
        UseTree::Glob(_) => Some("*".into()),
        UseTree::Group(group) => {
            let kept: Vec<String> =
                group.items.iter().filter_map(|it| render(it, is_dropped)).collect();
            match &kept[..] {
                [] => None,
                [one] if one != "self" => Some(one.clone()),
                all => Some(format!("{{{}}}", all.join(", "))),
            }
        }
    }
}

/// The names in a file outside its imports.
fn used_names(text: &str) -> Result<BTreeSet<String>> {
    let file = parse(text)?;
    let mut names = BTreeSet::new();
    for item in file.items.iter().filter(|item| !matches!(item, Item::Use(_))) {
        let tokens = text[range(item)].parse().map_err(|why| format!("cannot parse: {why}"))?;
        collect(tokens, &mut names);
    }
    Ok(names)
}

fn collect(tokens: TokenStream, names: &mut BTreeSet<String>) {
    for token in tokens {
        match token {
            TokenTree::Ident(ident) => _ = names.insert(ident.to_string()),
            TokenTree::Group(group) => collect(group.stream(), names),
            _ => {}
        }
    }
}
