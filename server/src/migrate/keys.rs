//! The keys that release 0.1.0 wrote to `cluster.toml` and `owner`.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Today's keys with their earlier names.
pub(crate) type RenamedKeys = &'static [(&'static str, &'static str)];

pub(crate) const OF_CONFIG: RenamedKeys =
    &[("this_node", "me"), ("removed", "gone"), ("role", "part")];
pub(crate) const OF_OWNER: RenamedKeys =
    &[("role", "part"), ("initial_members", "founders"), ("initial_members", "servers")];

/// Renames the keys of a table, and of the tables in its arrays. Each key keeps its place in the
/// text, for errors. A key that is present under both names stays, so that the reader refuses it.
pub(crate) fn upgrade(table: &mut DeTable<'_>, renamed: RenamedKeys) {
    for &(new, old) in renamed {
        if !table.contains_key(new)
            && let Some((key, value)) = table.remove_entry(old)
        {
            table.insert(Spanned::new(key.span(), new.into()), value);
        }
    }
    for (_, value) in table.iter_mut() {
        let DeValue::Array(items) = value.get_mut() else { continue };
        for item in items.iter_mut() {
            if let DeValue::Table(inner) = item.get_mut() {
                upgrade(inner, renamed);
            }
        }
    }
}
