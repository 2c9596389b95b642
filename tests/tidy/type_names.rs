//! Checks that no type name is defined more than twice, so that a search for a name finds its type.
//!
//! This rule needs the whole tree, unlike those under `rules`, and it allows no exceptions. It
//! reads syntax, so it does not see definitions inside macros. Types in `compat` modules do not
//! count: earlier releases chose their names.

use crate::source::Source;
use std::collections::BTreeMap;
use syn::Item;
use syn::visit::{self, Visit};

/// The limit that `docs/internals/style.md` sets.
const MAX_DEFINITIONS: usize = 2;

/// The types that a file defines. Associated types are not items, so they do not count: their trait
/// dictates their names.
struct TypeDefinitions<'ast>(Vec<&'ast syn::Ident>);

impl<'ast> Visit<'ast> for TypeDefinitions<'ast> {
    fn visit_item(&mut self, item: &'ast Item) {
        match item {
            Item::Struct(item) => self.0.push(&item.ident),
            Item::Enum(item) => self.0.push(&item.ident),
            Item::Union(item) => self.0.push(&item.ident),
            Item::Trait(item) => self.0.push(&item.ident),
            Item::Type(item) => self.0.push(&item.ident),
            _ => {}
        }
        visit::visit_item(self, item);
    }
}

/// Returns a message for each name that is defined too often.
pub fn repeated_names(tree: &[Source]) -> Vec<String> {
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for source in tree.iter().filter(|source| !source.is_compat()) {
        let Some(code) = &source.code else { continue };
        let mut definitions = TypeDefinitions(Vec::new());
        definitions.visit_file(&code.syntax);
        for name in definitions.0 {
            let place = format!("{}:{}", source.path, name.span().start().line);
            places.entry(name.to_string()).or_default().push(place);
        }
    }
    places.retain(|_, places| places.len() > MAX_DEFINITIONS);
    let message = |(name, places): (String, Vec<String>)| {
        format!(
            "`{name}` is defined {} times ({}): give at least {} of these types a more specific \
             name, starting with private types and those of tests",
            places.len(),
            places.join(", "),
            places.len() - MAX_DEFINITIONS
        )
    };
    places.into_iter().map(message).collect()
}

#[test]
fn a_third_definition_is_reported_with_all_places_and_the_fix() {
    for third in [
        "struct Args;",
        "pub enum Args {}",
        "union Args { a: u8 }",
        "trait Args {}",
        "type Args = u8;",
        "mod inner { struct Args; }",
        "fn f() { struct Args; }",
    ] {
        let tree = [
            Source::new("a.rs", "struct Args;"),
            Source::new("b.rs", "\nstruct Args;"),
            Source::new("c.rs", third),
        ];
        let messages = repeated_names(&tree);
        let [message] = &*messages else { panic!("`{third}` gave {messages:?}") };
        let start = "`Args` is defined 3 times (a.rs:1, b.rs:2, c.rs:1): give at least 1 of";
        assert!(message.starts_with(start), "{message}");
    }
}

#[test]
fn associated_types_strings_and_pages_do_not_count() {
    let tree = [
        Source::new("a.rs", "struct Args; mod inner { struct Args; }"),
        Source::new("b.rs", "trait T { type Args; } impl T for u8 { type Args = u8; }"),
        Source::new("c.rs", "const TEXT: &str = \"struct Args;\";"),
        Source::new("d.md", "struct Args;"),
    ];
    assert_eq!(repeated_names(&tree), [""; 0]);
}

#[test]
fn types_of_earlier_releases_do_not_count() {
    let tree = [
        Source::new("a.rs", "struct Args; mod inner { struct Args; }"),
        Source::new("sim/src/compat/api/raft.rs", "struct Args;"),
        Source::new("tests/compat/220e376/foreign/src/lib.rs", "struct Args;"),
    ];
    assert_eq!(repeated_names(&tree), [""; 0]);
}
