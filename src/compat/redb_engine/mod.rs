//! The disk engine of release 6f36aba7. A server converts such a file if its disk has room.
//! Otherwise it commits to the file, as programs do that open it with a `DiskEngine`.
//!
//! The file is a `redb` database: a copy-on-write B-tree for each table. A batch is one write
//! transaction, and a view is a read transaction.

pub(crate) mod pages;

pub(crate) use pages::FORMAT;

use crate::engine::view::{Health, RowSource, Rows};
use crate::engine::{
    Batch, CacheStats, Checkpoint, DiskOptions, Engine, EngineError, Label, ReadView, TableId,
};
use bytes::Bytes;
use labrpc::{BlockingFile, lock};
use pages::Pages;
use redb::{
    ReadOnlyTable, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, TableHandle,
    WriteTransaction,
};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex};

/// One row: the owner of the file, and its [`Label`].
const LABEL: TableDefinition<'_, (), &[u8]> = TableDefinition::new("label");
/// The head, in numbered pieces.
const HEAD: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("head");
/// A piece just fits into 64 KiB. `redb` rounds the space for a value up to a power of two.
const HEAD_PIECE: usize = (64 << 10) - 64;

type Definition<'a> = TableDefinition<'a, &'static [u8], &'static [u8]>;

fn table_name(TableId(first, second): TableId) -> String {
    format!("{first}-{second}")
}

fn parse_table_name(name: &str) -> Option<TableId> {
    let (first, second) = name.split_once('-')?;
    Some(TableId(first.parse().ok()?, second.parse().ok()?))
}

pub(crate) struct RedbEngine(Arc<Database>);

/// Stays open as long as the engine or one of its views exists.
struct Database {
    redb: redb::Database,
    pages: Pages,
    owner: String,
    health: Arc<Health>,
    /// The head of the latest commit, once it is known. It can be larger than the cache.
    head: Mutex<Option<Bytes>>,
}

impl Drop for Database {
    /// `redb` would write when it is dropped. But then the file may already belong to a successor.
    fn drop(&mut self) {
        self.pages.close();
        // This fails at its first access. Otherwise `redb` would prepare a whole commit first.
        // tidy: allow(pure): a panic ends the run, and a second one would abort the process.
        if !std::thread::panicking() {
            // If a read fails first, the check has nothing to prepare either.
            if self.redb.cache_stats().used_bytes() == 0 {
                _ = self.redb.begin_read().map(|txn| txn.open_table(LABEL).is_ok());
            }
            _ = self.redb.check_integrity();
        }
    }
}

impl RedbEngine {
    /// For tests of the conversion.
    pub fn create(
        file: Box<dyn BlockingFile>,
        options: DiskOptions<'_>,
    ) -> Result<RedbEngine, EngineError> {
        let health = Arc::<Health>::default();
        RedbEngine::on(Pages::create(file, options.name, health.clone()), health, options)
    }

    pub fn open(
        file: Box<dyn BlockingFile>,
        options: DiskOptions<'_>,
        header: &[u8],
    ) -> Result<RedbEngine, EngineError> {
        let health = Arc::<Health>::default();
        RedbEngine::on(Pages::open(file, options.name, health.clone(), header)?, health, options)
    }

    fn on(
        pages: Pages,
        health: Arc<Health>,
        options: DiskOptions<'_>,
    ) -> Result<RedbEngine, EngineError> {
        let mut builder = redb::Builder::new();
        builder.set_cache_size(usize::try_from(options.cache_bytes).unwrap_or(usize::MAX));
        let redb = builder.create_with_backend(pages.clone()).map_err(|why| pages.damaged(why))?;
        let owner = options.owner.into();
        let head = Mutex::default();
        Ok(RedbEngine(Arc::new(Database { redb, pages, owner, health, head })))
    }

    fn write(&self, batch: &Batch) -> Result<(), redb::Error> {
        let mut txn = self.0.redb.begin_write()?;
        // Without this, `redb` reads the whole file after a crash.
        txn.set_quick_repair(true);
        for table in &batch.dropped {
            txn.delete_table(Definition::new(&table_name(*table)))?;
        }
        for (table, changes) in &batch.rows {
            let mut table = txn.open_table(Definition::new(&table_name(*table)))?;
            for (key, value) in changes.range(Bound::Unbounded) {
                match value {
                    Some(value) => table.insert(&*key, &*value)?,
                    None => table.remove(&*key)?,
                };
            }
        }
        if let Some(head) = &batch.head {
            write_head(&txn, head)?;
        }
        let label = labgob::encode(&(&self.0.owner, batch.label)).expect("a label is small");
        txn.open_table(LABEL)?.insert((), &*label)?;
        Ok(txn.commit()?)
    }

    /// The latest checkpoint. `head` saves reading the head, if the caller knows it.
    fn read(&self, head: Option<&Bytes>) -> Result<Checkpoint, EngineError> {
        let Database { redb, pages, owner, health, .. } = &*self.0;
        let read = || -> Result<_, redb::Error> {
            let txn = redb.begin_read()?;
            let label = txn.open_table(LABEL)?.get(())?.map(|label| label.value().to_vec());
            let head = head.cloned().map_or_else(|| read_head(&txn), Ok)?;
            Ok((label.unwrap_or_default(), head, open_tables(&txn)?))
        };
        let (label, head, tables) = read().map_err(|why| pages.damaged(why))?;
        let (found, label): (String, Label) =
            labgob::decode(&label).map_err(|why| pages.damaged(why))?;
        if found != *owner {
            let file = pages.name().into();
            let expected = owner.clone();
            return Err(EngineError::WrongOwner { file, found, expected });
        }
        let view = ReadView::new(Tables { tables, database: self.0.clone() }, health.clone());
        Ok(Checkpoint { label, head, view })
    }
}

impl Engine for RedbEngine {
    fn checkpoint(&self) -> Result<Checkpoint, EngineError> {
        self.read(None)
    }

    fn commit(&self, batch: &Batch) -> Result<Checkpoint, EngineError> {
        self.write(batch).map_err(|why| self.0.pages.damaged(why))?;
        let head = &mut *lock(&self.0.head);
        let checkpoint = self.read(batch.head.as_ref().or(head.as_ref()))?;
        *head = Some(checkpoint.head.clone());
        Ok(checkpoint)
    }

    fn has_earlier_format(&self) -> bool {
        true
    }

    fn cache_stats(&self) -> CacheStats {
        let stats = self.0.redb.cache_stats();
        let bytes = stats.used_bytes() as u64;
        CacheStats { hits: stats.read_hits(), misses: stats.read_misses(), bytes }
    }
}

fn write_head(txn: &WriteTransaction, head: &[u8]) -> Result<(), redb::Error> {
    txn.delete_table(HEAD)?;
    let mut table = txn.open_table(HEAD)?;
    for (number, piece) in (0..).zip(head.chunks(HEAD_PIECE)) {
        table.insert(number, piece)?;
    }
    Ok(())
}

fn read_head(txn: &ReadTransaction) -> Result<Bytes, redb::Error> {
    let mut head = Vec::new();
    for piece in txn.open_table(HEAD)?.iter()? {
        head.extend_from_slice(piece?.1.value());
    }
    Ok(head.into())
}

type OpenTables = BTreeMap<TableId, ReadOnlyTable<&'static [u8], &'static [u8]>>;

fn open_tables(txn: &ReadTransaction) -> Result<OpenTables, redb::Error> {
    let mut tables = BTreeMap::new();
    for table in txn.list_tables()? {
        if let Some(id) = parse_table_name(table.name()) {
            tables.insert(id, txn.open_table(Definition::new(table.name()))?);
        }
    }
    Ok(tables)
}

/// The tables of a read transaction. `redb` reuses none of their pages while they are open.
struct Tables {
    tables: OpenTables,
    database: Arc<Database>,
}

impl Tables {
    fn or_fail<T>(&self, read: Result<T, redb::StorageError>) -> Option<T> {
        read.map_err(|why| self.database.pages.damaged(why)).ok()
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
