//! Removes unit tests, the adapters for the laboratory, and code that only selects a planted bug.

use super::edit::{Source, parse, range};
use crate::Result;
use syn::visit::{self, Visit};
use syn::{Attribute, Expr, Field, FieldValue, ImplItemFn, Item, Member, PathSegment, Stmt};

pub fn strip(text: &str) -> Result<String> {
    let mut source = Source::new(text);
    Items { source: &mut source }.visit_file(&parse(text)?);
    Ok(source.finish())
}

struct Items<'s, 't> {
    source: &'s mut Source<'t>,
}

impl<'ast> Visit<'ast> for Items<'_, '_> {
    fn visit_item(&mut self, item: &'ast Item) {
        let is_unwanted = match item {
            Item::Mod(it) => it.ident == "bugs" || is_left_out(&it.attrs),
            Item::Fn(it) => {
                names_bug(|names| names.visit_signature(&it.sig)) || is_left_out(&it.attrs)
            }
            Item::Impl(it) => is_left_out(&it.attrs),
            Item::Use(it) => is_left_out(&it.attrs),
            Item::Const(it) => is_left_out(&it.attrs),
            _ => false,
        };
        if is_unwanted {
            self.source.remove(range(item));
        } else {
            visit::visit_item(self, item);
        }
    }

    fn visit_impl_item_fn(&mut self, function: &'ast ImplItemFn) {
        if names_bug(|names| names.visit_signature(&function.sig)) || is_left_out(&function.attrs) {
            self.source.remove(range(function));
        } else {
            visit::visit_impl_item_fn(self, function);
        }
    }

    fn visit_field(&mut self, field: &'ast Field) {
        if names_bug(|names| names.visit_type(&field.ty)) {
            self.source.remove(range(field));
        }
    }

    fn visit_field_value(&mut self, field: &'ast FieldValue) {
        if matches!(&field.member, Member::Named(name) if name == "bug") {
            self.source.remove(range(field));
        } else {
            visit::visit_field_value(self, field);
        }
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        // A bug with a statement of its own: `bug!(self, Name => return);`.
        if matches!(statement, Stmt::Macro(it) if it.mac.path.is_ident("bug")) {
            return self.source.remove(range(statement));
        }
        // Planting a bug: `config.bug = bug`.
        if let Stmt::Expr(Expr::Assign(assignment), _) = statement
            && let Expr::Field(field) = &*assignment.left
            && matches!(&field.member, Member::Named(name) if name == "bug")
        {
            return self.source.remove(range(statement));
        }
        visit::visit_stmt(self, statement);
    }
}

/// Whether a type or a signature contains the name `Bug`.
fn names_bug(look: impl FnOnce(&mut BugFinder)) -> bool {
    let mut names = BugFinder { has_bug: false };
    look(&mut names);
    names.has_bug
}

struct BugFinder {
    has_bug: bool,
}

impl<'ast> Visit<'ast> for BugFinder {
    fn visit_path_segment(&mut self, segment: &'ast PathSegment) {
        self.has_bug |= segment.ident == "Bug";
        visit::visit_path_segment(self, segment);
    }
}

/// Whether a `cfg` attribute limits this item to the tests, the adapters or the planted bugs.
pub fn is_left_out(attributes: &[Attribute]) -> bool {
    attributes.iter().filter(|attribute| attribute.path().is_ident("cfg")).any(|attribute| {
        let syn::Meta::List(list) = &attribute.meta else { return false };
        let condition = list.tokens.to_string();
        ["test", "feature = \"sim\"", "feature = \"zoo\""].contains(&condition.as_str())
    })
}
