//! Checks that the stores and their checks share only data types. A check that calls a function of
//! the store repeats its mistakes.

use super::source::Source;
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use syn::{ImplItem, Item, Visibility};

/// The code that decides what a store must do.
const CHECKS: [&str; 6] = [
    "lib/history/src/lib.rs",
    RULES,
    "sim/check/src/",
    "sim/model/src/system/",
    "sim/oracle/src/",
    "sim/runner/src/",
];
/// The checks' own version of the logic in `kvapi`.
const RULES: &str = "lib/history/src/rules/";
/// The code under test.
const STORES: [&str; 4] = ["src/", "lib/kvapi/src/", "lib/protocols/src/", "server/src/"];
/// Tells the checks the shard of a key, by their own rule.
const ADAPTER: &str = "src/shardkv/lab/mod.rs";
/// Methods that other types have too. They count only on these receivers.
const COMMON: [(&str, &str); 5] = [
    ("keys", "txn"),
    ("value", "kind"),
    ("covers", "clear"),
    ("size", "txn"),
    ("has_extended_ops", "txn"),
];

/// A public function or constant of `kvapi`, or of the checks' rules.
struct SharedItem {
    /// Its type, or its package.
    owner: String,
    name: String,
    /// For a method: the number of its arguments besides `self`.
    arity: Option<usize>,
}

fn items_in(tree: &[Source], folder: &str, package: &str) -> Vec<SharedItem> {
    let files = tree.iter().filter(|source| source.path.starts_with(folder));
    let mut found = Vec::new();
    let mut add = |visibility: &Visibility, owner: &str, name: &syn::Ident, arity| {
        if matches!(visibility, Visibility::Public(_)) {
            found.push(SharedItem { owner: owner.into(), name: name.to_string(), arity });
        }
    };
    for item in files.flat_map(|source| &source.code).flat_map(|code| &code.syntax.items) {
        match item {
            Item::Fn(it) => add(&it.vis, package, &it.sig.ident, None),
            Item::Const(it) => add(&it.vis, package, &it.ident, None),
            Item::Impl(block) => {
                let syn::Type::Path(owner) = &*block.self_ty else { continue };
                let owner = owner.path.segments[0].ident.to_string();
                for item in &block.items {
                    match item {
                        ImplItem::Fn(it) => {
                            let arity = it.sig.receiver().map(|_| it.sig.inputs.len() - 1);
                            add(&it.vis, &owner, &it.sig.ident, arity);
                        }
                        ImplItem::Const(it) => add(&it.vis, &owner, &it.ident, None),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    found
}

/// The line and the name of each call of a shared method.
fn method_calls(tokens: TokenStream, shared: &[SharedItem], found: &mut Vec<(usize, String)>) {
    let tokens = Vec::from_iter(tokens);
    for window in tokens.windows(4) {
        let [receiver, TokenTree::Punct(dot), TokenTree::Ident(name), TokenTree::Group(arguments)] =
            window
        else {
            continue;
        };
        let list = Vec::from_iter(arguments.stream());
        let parts = list.split(|it| matches!(it, TokenTree::Punct(mark) if mark.as_char() == ','));
        let arity = Some(parts.filter(|part| !part.is_empty()).count());
        let receivers = Vec::from_iter(COMMON.iter().filter(|(common, _)| name == common));
        if dot.as_char() == '.'
            && arguments.delimiter() == Delimiter::Parenthesis
            && shared.iter().any(|it| *name == it.name && it.arity == arity)
            && (receivers.is_empty()
                || receivers.iter().any(|(_, own)| receiver.to_string() == *own))
        {
            found.push((name.span().start().line, name.to_string()));
        }
    }
    for token in tokens {
        if let TokenTree::Group(group) = token {
            method_calls(group.stream(), shared, found);
        }
    }
}

/// Describes each use of the other side's logic. Tests may compare both sides.
fn uses(source: &Source, shared: &[SharedItem], rules: &[SharedItem]) -> Vec<String> {
    let is_in = |places: &[&str]| places.iter().any(|place| source.path.starts_with(place));
    let Some(code) = source.code.as_ref().filter(|_| !source.path.contains("tests")) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for path in &code.paths {
        let [.., owner, name] = &path.segments[..] else { continue };
        let is_among =
            |items: &[SharedItem]| items.iter().any(|it| it.owner == *owner && it.name == *name);
        let is_shared = is_among(shared);
        let is_rule = is_among(rules) && source.path != ADAPTER;
        if (is_in(&CHECKS) && is_shared) || (is_in(&STORES) && is_rule) {
            found.push((path.line, path.text()));
        }
    }
    if is_in(&CHECKS) {
        method_calls(code.tokens.clone(), shared, &mut found);
    }
    let before_tests = source.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    found.retain(|(line, _)| *line <= before_tests.lines().count());
    found.iter().map(|(line, name)| format!("{}:{line}: `{name}`", source.path)).collect()
}

pub(super) fn assert_no_shared_logic(tree: &[Source]) {
    let shared = items_in(tree, "lib/kvapi/src/", "kvapi");
    let rules = items_in(tree, RULES, "history");
    assert!(rules.iter().any(|it| it.name == "add_decimals"), "the walk missed the rules");
    assert!(shared.iter().any(|it| it.name == "slot_of"), "the walk missed kvapi");
    let found =
        Vec::from_iter(tree.iter().flat_map(|source| uses(source, &shared, &rules))).join("\n");
    assert!(found.is_empty(), "stores use `kvapi`, and checks use `history/src/rules`:\n{found}");
    let adapter = tree.iter().find(|source| source.path == ADAPTER).expect("the adapter exists");
    assert!(adapter.text.contains("shard_of_key("), "{ADAPTER} must use the rule of the checks");
}

#[test]
fn a_check_may_use_the_types_of_the_stores_but_not_their_logic() {
    let api = "pub const MAX: u8 = 1; pub fn sum() {} \
               impl Txn { pub fn new() {} pub fn keys(&self) {} pub fn is_long(&self) {} }";
    let shared = items_in(&[Source::new("lib/kvapi/src/lib.rs", api)], "lib/", "kvapi");
    let rules = [Source::new("lib/history/src/rules/mod.rs", "pub fn add_decimals() {}")];
    let rules = items_in(&rules, RULES, "history");
    let count = |path, code: &str| {
        uses(&Source::new(path, &format!("fn f() {{ {code}; }}")), &shared, &rules).len()
    };
    for code in ["kvapi::MAX", "kvapi::sum()", "Txn::new()", "txn.keys()", "g(it.is_long())"] {
        assert_eq!([count("sim/oracle/src/a.rs", code), count("src/a.rs", code)], [1, 0], "{code}");
    }
    assert_eq!(count("sim/oracle/src/a.rs", "kvapi::Txn { ops }; map.keys(); it.is_long(2)"), 0);
    assert_eq!(count("src/a.rs", "history::add_decimals()"), 1);
}
