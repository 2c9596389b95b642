//! Reads the file of a disk engine that release 0.1.1 wrote, and never changes it.
//!
//! The file is a `redb` database, with a B-tree for each table.

mod pages;

use bytes::Bytes;
use labrpc::BlockingFile;
use pages::Pages;
use redb::{
    Database, ReadOnlyTable, ReadableDatabase, ReadableTable, TableDefinition, TableHandle,
};
use shardlab::engine::{
    Checkpoint, DiskEngine, DiskOptions, Engine, EngineError, Label, ReadView, RowSource, Rows,
    TableId,
};
use std::collections::BTreeMap;
use std::ops::Bound;

/// One row: the owner of the file, and its [`Label`].
const LABEL: TableDefinition<'_, (), &[u8]> = TableDefinition::new("label");
/// The head, in numbered pieces.
const HEAD: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("head");

/// The latest checkpoint in the file of a disk engine of any release.
pub(crate) fn checkpoint_of_any_format(
    file: Box<dyn BlockingFile>,
    options: DiskOptions<'_>,
) -> Result<Checkpoint, EngineError> {
    match has_format(&*file) {
        true => read(file, options),
        false => DiskEngine::open(file, options)?.checkpoint(),
    }
}

/// Whether a file has this format. False also if its header is unreadable.
pub(super) fn has_format(file: &dyn BlockingFile) -> bool {
    pages::read_header(file).is_some()
}

/// The latest checkpoint in a file. Corrupt rows show only when they are read.
pub(super) fn read(
    file: Box<dyn BlockingFile>,
    DiskOptions { name, owner, cache_bytes }: DiskOptions<'_>,
) -> Result<Checkpoint, EngineError> {
    let pages = Pages::open(file, name)?;
    let mut builder = redb::Builder::new();
    builder.set_cache_size(usize::try_from(cache_bytes).unwrap_or(usize::MAX));
    let database = builder.create_with_backend(pages.clone()).map_err(|why| pages.damaged(why))?;
    let mut source = Tables { tables: BTreeMap::new(), pages: pages.clone(), database };
    let (label, head) = source.open().map_err(|why| pages.damaged(why))?;
    let (found, label): (String, Label) =
        labgob::decode(&label).map_err(|why| pages.damaged(why))?;
    if found != owner {
        return Err(EngineError::WrongOwner { file: name.into(), found, expected: owner.into() });
    }
    Ok(Checkpoint { label, head: head.into(), view: ReadView::new(source, pages.health()) })
}

fn parse_table_name(name: &str) -> Option<TableId> {
    let (first, second) = name.split_once('-')?;
    Some(TableId(first.parse().ok()?, second.parse().ok()?))
}

/// The tables of one read transaction.
struct Tables {
    tables: BTreeMap<TableId, ReadOnlyTable<&'static [u8], &'static [u8]>>,
    pages: Pages,
    database: Database,
}

impl Tables {
    /// Opens the tables of rows. Returns the encoded label, and the head.
    fn open(&mut self) -> Result<(Vec<u8>, Vec<u8>), redb::Error> {
        let txn = self.database.begin_read()?;
        let label = txn.open_table(LABEL)?.get(())?.map(|label| label.value().to_vec());
        let mut head = Vec::new();
        for piece in txn.open_table(HEAD)?.iter()? {
            head.extend_from_slice(piece?.1.value());
        }
        for table in txn.list_tables()? {
            if let Some(id) = parse_table_name(table.name()) {
                self.tables.insert(id, txn.open_table(TableDefinition::new(table.name()))?);
            }
        }
        Ok((label.unwrap_or_default(), head))
    }

    fn or_fail<T>(&self, read: Result<T, redb::StorageError>) -> Option<T> {
        read.map_err(|why| self.pages.damaged(why)).ok()
    }
}

impl RowSource for Tables {
    fn get(&self, table: TableId, key: &[u8]) -> Option<Bytes> {
        let value = self.or_fail(self.tables.get(&table)?.get(key))??;
        Some(Bytes::copy_from_slice(value.value()))
    }

    fn range(&self, table: TableId, from: Bound<Bytes>) -> Rows<'_> {
        let bounds = (from.as_ref().map(|key| &key[..]), Bound::Unbounded);
        let table = self.tables.get(&table);
        let rows = table.and_then(|table| self.or_fail(table.range::<&[u8]>(bounds)));
        Box::new(rows.into_iter().flatten().map_while(|row| {
            let (key, value) = self.or_fail(row)?;
            Some((Bytes::copy_from_slice(key.value()), Bytes::copy_from_slice(value.value())))
        }))
    }

    fn tables(&self) -> Vec<TableId> {
        self.tables.keys().copied().collect()
    }
}
