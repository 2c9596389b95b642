//! Describes an API as a set of lines. A later API keeps the promise if it has each of them.
//!
//! | line | a program may |
//! |---|---|
//! | `pub ...`, `impl ...` | use this signature or implementation, as `public-api` prints it |
//! | `use PATH`, `use PATH = NAME` | name the item by this path |
//! | `exhaustive NAME { ... }` | list all variants or fields |
//! | `implementable NAME`, `requires NAME::ITEM` | implement the trait with only these items |
//! | `dyn NAME` | make objects of the trait |
//! | `feature PACKAGE/NAME` | enable the feature |
//!
//! Each item has one name in all lines, the one that the release gave it. So an item may move, or
//! get a new name, if its paths stay.

use crate::paths::{Definition, ItemPath, Paths};
use crate::rustdoc::{Library, Workspace, is_hidden};
use regex_lite::{Captures, Regex};
use rustdoc_types::{
    Attribute, GenericBound, Id, Item, ItemEnum, ItemKind, StructKind, Trait, VariantKind,
};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type Facts = BTreeSet<String>;

/// A stable program cannot rely on an implementation of these traits.
const UNUSABLE: [&str; 4] = ["Drop", "Freeze", "StructuralPartialEq", "UnsafeUnpin"];
/// The private modules of std change with the compiler. These names need at least the first module.
const REPEATED_IN_STD: [&str; 7] =
    ["Error", "IntoIter", "Iter", "Ordering", "Receiver", "Result", "Write"];
const AUTO_TRAITS: [&str; 5] = ["RefUnwindSafe", "Send", "Sync", "Unpin", "UnwindSafe"];

#[derive(Default)]
pub(crate) struct Listing {
    /// Without the hidden items.
    pub(crate) promised: Facts,
    /// With them, because a hidden alias keeps a promise.
    pub(crate) all: Facts,
    /// The types that are hidden themselves, and not only under an alias.
    hidden_types: BTreeSet<String>,
}

impl Listing {
    /// rustdoc does not say which auto traits a hidden type implements.
    pub(crate) fn cannot_check(&self, fact: &str) -> bool {
        let Some((head, rest)) = fact.split_once(" for ") else { return false };
        AUTO_TRAITS.contains(&head.rsplit(' ').next().unwrap_or_default())
            && self.hidden_types.contains(rest.split(['<', ' ']).next().unwrap_or_default())
    }

    fn add(&mut self, fact: String, is_hidden: bool) {
        self.promised.extend((!is_hidden).then(|| fact.clone()));
        self.all.insert(fact);
    }
}

/// The one name of each item.
struct ItemNames<'a> {
    of_items: BTreeMap<Definition<'a>, &'a str>,
    shown: BTreeSet<Definition<'a>>,
    by_path: BTreeMap<&'a str, Definition<'a>>,
    crates: BTreeSet<&'a str>,
    path: Regex,
}

impl<'a> ItemNames<'a> {
    fn new(paths: &'a Paths<'a>, release: &Facts) -> ItemNames<'a> {
        let named = paths.all.iter().filter_map(|path| Some((path, path.definition?)));
        let mut named = Vec::from_iter(named);
        named.sort_by_cached_key(|(ItemPath { text, is_hidden, .. }, (owner, _))| {
            let is_new = !release.contains(&format!("use {text}"));
            let is_foreign = !text.starts_with(&format!("{owner}::"));
            std::cmp::Reverse((is_new, *is_hidden, is_foreign, text.matches("::").count(), text))
        });
        let places = paths
            .defined_at
            .iter()
            .filter(|it| !matches!(it.1, ItemKind::Module | ItemKind::Variant));
        let places = places.map(|(path, _, item)| (&**path, *item));
        ItemNames {
            of_items: named.iter().map(|(path, item)| (*item, &*path.text)).collect(),
            shown: named.iter().filter(|(path, _)| !path.is_hidden).map(|it| it.1).collect(),
            by_path: places.chain(named.iter().map(|(path, item)| (&*path.text, *item))).collect(),
            crates: paths.defined_at.iter().map(|(.., (name, _))| *name).collect(),
            path: Regex::new(r"\b[a-z_]\w*(::(r#)?\w+)+").expect("the pattern is valid"),
        }
    }

    /// The item whose path begins this one, and the rest.
    fn split<'p>(&self, path: &'p str) -> Option<(Definition<'a>, &'p str)> {
        let mut ends = [path.len()].into_iter().chain(path.rmatch_indices("::").map(|it| it.0));
        let is_named = |item: &&Definition<'_>| self.of_items.contains_key(*item);
        ends.find_map(|end| Some((*self.by_path.get(&path[..end]).filter(is_named)?, &path[end..])))
    }

    /// An item without a name keeps its modules only if it is from another project.
    fn apply(&self, line: &str) -> String {
        let rename = |found: &Captures<'_>| {
            let segments = Vec::from_iter(found[0].split("::"));
            let (owner, name) = (segments[0], segments[segments.len() - 1]);
            let is_std = ["core", "alloc", "std"].contains(&owner);
            match self.split(&found[0]) {
                Some((item, rest)) => format!("{}{rest}", self.of_items[&item]),
                None if is_std && REPEATED_IN_STD.contains(&name) => {
                    format!("{}::{name}", segments[1])
                }
                None if is_std || self.crates.contains(owner) => name.into(),
                None => found[0].into(),
            }
        };
        self.path.replace_all(line, rename).into_owned()
    }

    fn mentions_hidden_item(&self, line: &str) -> bool {
        let mut items = self.path.find_iter(line).filter_map(|path| self.split(path.as_str()));
        items.any(|(item, _)| !self.shown.contains(&item))
    }
}

/// The facts of a workspace, with the names that its items have in `release`.
pub(crate) fn list(workspace: &Workspace, paths: &Paths<'_>, release: &Facts) -> Listing {
    let (names, mut listing) = (ItemNames::new(paths, release), Listing::default());
    for ItemPath { text, definition, is_hidden } in &paths.all {
        let name = definition.map(|item| names.of_items[&item]).filter(|name| name != text);
        let name = name.map(|name| format!(" = {name}")).unwrap_or_default();
        listing.add(format!("use {text}{name}"), *is_hidden);
    }
    for (&item, name) in &names.of_items {
        listing.hidden_types.extend(is_hidden(paths.item(item)).then(|| name.to_string()));
        for fact in shape(&workspace.0[item.0], name, paths.item(item)) {
            listing.add(fact, !names.shown.contains(&item));
        }
    }
    for (name, library) in &workspace.0 {
        listing.add(format!("package {} = {name}", library.package), false);
        for (feature, enabled) in &library.features {
            let fact = format!("feature {}/{feature}", library.package);
            enabled.iter().for_each(|other| listing.add(format!("{fact} enables {other}"), false));
            listing.add(fact, false);
        }
        add_signatures(name, library, &names, &mut listing);
    }
    listing
}

fn add_signatures(name: &str, library: &Library, names: &ItemNames<'_>, listing: &mut Listing) {
    let [private_fields, lifetime, representation] = [r"\((_, )*_\)$", r"'\w+", r"^#\[repr.*?\] "]
        .map(|pattern| Regex::new(pattern).expect("the pattern is valid"));
    // Whether each item is hidden. A parent comes before its members, and an ignored one is absent.
    let mut parents = BTreeMap::<Id, bool>::new();
    for printed in &library.items {
        let Some(item) = library.docs.index.get(&printed.id()) else { continue };
        let parent = printed
            .parent_id()
            .and_then(|id| Some((library.docs.index.get(&id)?, parents.get(&id)?)));
        let line = printed.to_string().replace("#[non_exhaustive] ", "");
        let is_hidden = match (&item.inner, parent) {
            _ if names.of_items.contains_key(&(name, item.id)) => {
                !names.shown.contains(&(name, item.id))
            }
            (ItemEnum::Impl(block), Some((parent, is_parent_hidden))) => {
                let of_trait = block.trait_.as_ref().and_then(|it| it.path.rsplit("::").next());
                let is_copy =
                    block.blanket_impl.is_some() && !matches!(parent.inner, ItemEnum::Trait(_));
                if block.is_negative || is_copy || of_trait.is_some_and(|it| UNUSABLE.contains(&it))
                {
                    continue;
                }
                *is_parent_hidden || is_hidden(item) || names.mentions_hidden_item(&line)
            }
            // The trait has these signatures already.
            (ItemEnum::Function(_), Some((Item { inner: ItemEnum::Impl(block), .. }, _)))
                if block.trait_.is_some() =>
            {
                continue;
            }
            (_, Some((_, is_parent_hidden))) => *is_parent_hidden || is_hidden(item),
            (_, None) => continue,
        };
        parents.insert(item.id, is_hidden);
        let mut fact = names.apply(&private_fields.replace(&line, ""));
        if fact.starts_with("impl") {
            let unnamed =
                lifetime.replace_all(
                    &fact,
                    |it: &Captures<'_>| if &it[0] == "'static" { "'static" } else { "'_" },
                );
            fact = unnamed.replace("impl<'_>", "impl").replace("impl<'_, ", "impl<");
        }
        // An item may become constant or get a representation, but must then stay so.
        listing
            .add(representation.replace(&fact, "").replace("pub const fn ", "pub fn "), is_hidden);
        listing.add(fact, is_hidden);
    }
}

/// What a program may rely on to be absent from a type or a trait.
fn shape(library: &Library, name: &str, item: &Item) -> Vec<String> {
    let members =
        |ids: &[Id]| Vec::from_iter(ids.iter().filter_map(|id| library.docs.index.get(id)));
    let names =
        |ids: &[Id]| Vec::from_iter(members(ids).into_iter().filter_map(|it| it.name.clone()));
    let fields = |ids: &[Id]| Vec::from_iter(BTreeSet::from_iter(names(ids)));
    let mut facts = Vec::new();
    let complete_list = match &item.inner {
        ItemEnum::Trait(definition) => {
            return trait_shape(name, definition, &members(&definition.items));
        }
        ItemEnum::Enum(definition) => {
            for variant in members(&definition.variants) {
                let name = format!("{name}::{}", variant.name.as_deref().unwrap_or_default());
                facts.extend(shape(library, &name, variant));
            }
            // The order matters too, for casts, comparisons and encodings.
            Some(names(&definition.variants))
        }
        ItemEnum::Struct(definition) => match &definition.kind {
            StructKind::Unit => Some(Vec::new()),
            StructKind::Tuple(ids) => {
                ids.iter().copied().collect::<Option<Vec<Id>>>().map(|it| names(&it))
            }
            StructKind::Plain { fields: ids, has_stripped_fields } => {
                (!has_stripped_fields).then(|| fields(ids))
            }
        },
        ItemEnum::Variant(variant) => match &variant.kind {
            VariantKind::Plain => None,
            VariantKind::Tuple(ids) => Some(names(&Vec::from_iter(ids.iter().flatten().copied()))),
            VariantKind::Struct { fields: ids, .. } => Some(fields(ids)),
        },
        _ => None,
    };
    let list = complete_list.filter(|_| !item.attrs.contains(&Attribute::NonExhaustive));
    facts.extend(list.map(|list| format!("exhaustive {name} {{ {} }}", list.join(", "))));
    facts
}

fn trait_shape(name: &str, definition: &Trait, members: &[&Item]) -> Vec<String> {
    let mut facts = Vec::from_iter(definition.is_dyn_compatible.then(|| format!("dyn {name}")));
    let is_seal = |bound: &GenericBound| matches!(bound, GenericBound::TraitBound { trait_, .. } if trait_.path.ends_with("Sealed"));
    if definition.bounds.iter().any(is_seal) {
        return facts;
    }
    let required = members.iter().filter(|member| match &member.inner {
        ItemEnum::Function(function) => !function.has_body,
        ItemEnum::AssocConst { value, .. } => value.is_none(),
        _ => true,
    });
    facts.extend(required.filter_map(|it| Some(format!("requires {name}::{}", it.name.as_ref()?))));
    facts.push(format!("implementable {name}"));
    facts
}

/// The ways in which the `current` facts break the programs of a release.
pub(crate) fn broken(release: &Facts, current: &Listing) -> Vec<String> {
    // An item may lose its bounds.
    let is_unbounded =
        |fact: &str| fact.split_once(" where ").is_some_and(|it| current.all.contains(it.0));
    let lost = release.difference(&current.all).filter(|fact| !is_unbounded(fact));
    let lost = lost.filter(|fact| !fact.starts_with("requires ") && !current.cannot_check(fact));
    let required =
        current.all.difference(release).filter_map(|fact| fact.strip_prefix("requires "));
    let required = required.filter(|item| {
        item.rsplit_once("::")
            .is_some_and(|(name, _)| release.contains(&format!("implementable {name}")))
    });
    let lost = lost.map(|fact| format!("this has changed or is gone: `{fact}`"));
    lost.chain(required.map(|item| format!("the new `{item}` has no default"))).collect()
}

/// Objects to a new fact that would keep a type from growing after the next release.
pub(crate) fn cannot_grow(fact: &str) -> Option<String> {
    let name = fact.strip_prefix("exhaustive ")?.split(' ').next()?;
    Some(format!("`{name}` could never grow: add `#[non_exhaustive]`, or make a field private"))
}
