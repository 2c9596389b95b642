//! Saves a configuration as an edit of its file, so that the operator's comments, order and
//! spelling stay. This module does not know what the keys mean.

use crate::migrate::keys::RenamedKeys;
use std::io;
use std::path::Path;
use toml_edit::{ArrayOfTables, Decor, DocumentMut, Item, RawString, Table, TableLike};
use userio::text::{self, TextLimits};

/// What an edit must know about a kind of file.
pub(crate) struct TomlLayout<'a> {
    /// The key that identifies a table in an array.
    pub identity: &'a str,
    /// The file keeps the name that it uses for each of these keys.
    pub renamed: RenamedKeys,
    /// Reads a text, and prints it as a new file would have it. `None` if it is invalid.
    pub normalize: &'a dyn Fn(&str) -> Option<String>,
}

impl TomlLayout<'_> {
    /// Gives the file the meaning of `new`, atomically and durably.
    pub fn save(&self, path: &Path, new: &str) -> io::Result<()> {
        // A link stays a link.
        let path = path.canonicalize().unwrap_or_else(|_| path.into());
        let edited = text::read(&path, TextLimits::SMALL).ok().and_then(|old| self.edit(&old, new));
        userio::write_file(&path, edited.as_deref().unwrap_or(new))
    }

    /// Changes only the values in which the normal form of `old` differs from `new`.
    fn edit(&self, old: &str, new: &str) -> Option<String> {
        let parse = |text: &str| text.parse::<DocumentMut>().ok();
        let (mut file, before) = (parse(old)?, parse(&(self.normalize)(old)?)?);
        let mut orphans = String::new();
        self.edit_table(file.as_table_mut(), &*before, &*parse(new)?, &mut orphans);
        let text = file.to_string() + &orphans;
        // The meaning matters more than the comments.
        ((self.normalize)(&text)? == (self.normalize)(new)?).then_some(text)
    }

    /// The comments of what is removed go to `orphans`, and from there to the next new table. So
    /// they follow a node that moves to another array.
    fn edit_table(
        &self,
        file: &mut dyn TableLike,
        before: &dyn TableLike,
        after: &dyn TableLike,
        orphans: &mut String,
    ) {
        for (key, _) in before.iter().filter(|(key, _)| !after.contains_key(key)) {
            let key = self.spelling(file, key);
            *orphans += &comments_of_key(file, key);
            file.remove(key);
        }
        for (key, new) in after.iter() {
            let (old, key) = (before.get(key).unwrap_or(&Item::None), self.spelling(file, key));
            match new {
                Item::Value(new) if old.to_string() != new.to_string() => {
                    let mut new = new.clone();
                    match file.get_mut(key).and_then(Item::as_value_mut) {
                        Some(value) => {
                            *new.decor_mut() = value.decor().clone();
                            *value = new;
                        }
                        None => _ = file.insert(key, Item::Value(new)),
                    }
                }
                Item::Table(new) => {
                    let item = file.entry(key).or_insert(toml_edit::table());
                    if let Some(file) = item.as_table_like_mut() {
                        self.edit_table(
                            file,
                            old.as_table().unwrap_or(&Table::new()),
                            new,
                            orphans,
                        );
                    }
                }
                Item::ArrayOfTables(new) => {
                    let item = file.entry(key).or_insert(toml_edit::array());
                    let old = old.as_array_of_tables().cloned().unwrap_or_default();
                    self.edit_array(item, &old, new, orphans);
                }
                _ => {}
            }
        }
    }

    /// The file has either `[[key]]` or `key = [{...}]`.
    fn edit_array(
        &self,
        file: &mut Item,
        before: &ArrayOfTables,
        after: &ArrayOfTables,
        orphans: &mut String,
    ) {
        let identity = |table: &dyn TableLike| {
            table.get(self.identity).map(|it| (it.as_integer(), it.as_str().map(String::from)))
        };
        let find = |tables: &ArrayOfTables, table: &dyn TableLike| {
            tables.iter().find(|it| identity(*it) == identity(table)).cloned()
        };
        let mut nth = 0;
        while let Some(item) = file.get_mut(nth) {
            let comments = comments_of(item);
            let Some(table) = item.as_table_like_mut() else { return };
            if let Some((old, new)) = find(before, table).zip(find(after, table)) {
                self.edit_table(table, &old, &new, orphans);
                nth += 1;
                continue;
            }
            *orphans += &comments;
            file.as_array_of_tables_mut().into_iter().for_each(|it| _ = it.remove(nth));
            file.as_array_mut().into_iter().for_each(|it| _ = it.remove(nth));
        }
        for new in after.iter().filter(|new| find(before, *new).is_none()) {
            // A clone would bring its position in the other document.
            let mut table = Table::new();
            self.edit_table(&mut table, &Table::new(), new, orphans);
            if let Some(tables) = file.as_array_of_tables_mut() {
                table.decor_mut().set_prefix(format!("\n{}", std::mem::take(orphans)));
                tables.push(table);
            } else if let Some(values) = file.as_array_mut() {
                values.push(table.into_inline_table());
            }
        }
    }

    fn spelling<'a>(&'a self, file: &dyn TableLike, key: &'a str) -> &'a str {
        let used = self.renamed.iter().find(|(new, old)| *new == key && file.contains_key(old));
        used.map_or(key, |(_, old)| old)
    }
}

fn comments_of_key(table: &dyn TableLike, key: &str) -> String {
    let Some((key, item)) = table.get_key_value(key) else { return String::new() };
    comment_lines(key.leaf_decor()) + &comments_of(item)
}

fn comments_of(item: &Item) -> String {
    let decor = item.as_table().map(Table::decor).or(item.as_value().map(|it| it.decor()));
    let tables = item.as_table_like().into_iter();
    let inner = tables.flat_map(|table| table.iter().map(|(key, _)| comments_of_key(table, key)));
    decor.map(comment_lines).into_iter().chain(inner).collect()
}

fn comment_lines(decor: &Decor) -> String {
    let texts = decor.prefix().into_iter().chain(decor.suffix()).filter_map(RawString::as_str);
    let lines = texts.flat_map(str::lines).map(str::trim).filter(|line| !line.is_empty());
    lines.flat_map(|line| [line, "\n"]).collect()
}
