//! The engine that keeps its rows in a file, and a bounded cache in memory.
//!
//! The file is a `redb` database: a copy-on-write B-tree for each table. A batch is one write
//! transaction, and a view is a read transaction. `redb` reaches the file only through
//! [`labrpc::BlockingFile`], so the simulator can tear its writes and crash it at any of them.

use super::pages::Pages;
use super::view::{Health, RowSource, Rows};
use super::{Batch, CacheStats, Checkpoint, Engine, EngineError, Label, ReadView, TableId};
use crate::bugs::bug;
use crate::few::map::QueueMap;
use bytes::Bytes;
use labrpc::{BlockingFile, DiskError, Tuning, lock};
use redb::{
    ReadOnlyTable, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, TableHandle,
    WriteTransaction,
};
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

/// How to open the file of a [`DiskEngine`].
#[derive(Clone, Copy, Debug)]
pub struct DiskOptions<'a> {
    /// The name of the file, for messages.
    pub name: &'a str,
    /// The engine refuses the file of another owner.
    pub owner: &'a str,
    /// The size of the page cache.
    pub cache_bytes: u64,
}

/// An engine in one file. It needs no clean shutdown: after a crash, it opens the file as fast as
/// ever, in the state of the last commit.
#[derive(Clone)]
pub struct DiskEngine(Arc<Database>);

/// Stays open as long as the engine or one of its views exists.
struct Database {
    redb: redb::Database,
    pages: Pages,
    owner: String,
    tuning: Tuning,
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

impl DiskEngine {
    /// Creates an engine in an empty file. [`DiskEngine::open`] accepts it after the first commit.
    ///
    /// # Errors
    /// [`EngineError::Disk`].
    pub fn create(
        file: Box<dyn BlockingFile>,
        options: DiskOptions<'_>,
    ) -> Result<DiskEngine, EngineError> {
        DiskEngine::create_tuned(file, options, &Tuning::default())
    }

    pub(crate) fn create_tuned(
        file: Box<dyn BlockingFile>,
        options: DiskOptions<'_>,
        tuning: &Tuning,
    ) -> Result<DiskEngine, EngineError> {
        let health = Arc::<Health>::default();
        let pages = Pages::create(file, options.name, health.clone());
        DiskEngine::on(pages, health, options, tuning.clone())
    }

    /// Opens an existing file. Everything in it is durable on return. Damage to rows shows only
    /// when they are read.
    ///
    /// # Errors
    /// [`EngineError`].
    pub fn open(
        file: Box<dyn BlockingFile>,
        options: DiskOptions<'_>,
    ) -> Result<DiskEngine, EngineError> {
        DiskEngine::open_tuned(file, options, &Tuning::default())
    }

    pub(crate) fn open_tuned(
        file: Box<dyn BlockingFile>,
        options: DiskOptions<'_>,
        tuning: &Tuning,
    ) -> Result<DiskEngine, EngineError> {
        let health = Arc::<Health>::default();
        let pages = Pages::open(file, options.name, health.clone(), tuning)?;
        DiskEngine::on(pages, health, options, tuning.clone())
    }

    fn on(
        pages: Pages,
        health: Arc<Health>,
        options: DiskOptions<'_>,
        tuning: Tuning,
    ) -> Result<DiskEngine, EngineError> {
        let mut builder = redb::Builder::new();
        builder.set_cache_size(usize::try_from(options.cache_bytes).unwrap_or(usize::MAX));
        let redb = builder.create_with_backend(pages.clone()).map_err(|why| pages.damaged(why))?;
        let (owner, head) = (options.owner.into(), Mutex::default());
        Ok(DiskEngine(Arc::new(Database { redb, pages, owner, tuning, health, head })))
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
            write_head(&txn, head, &self.0.tuning)?;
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
            let (file, expected) = (pages.name().into(), owner.clone());
            return Err(EngineError::WrongOwner { file, found, expected });
        }
        let view = ReadView::new(Tables { tables, database: self.0.clone() }, health.clone());
        Ok(Checkpoint { label, head, view })
    }
}

impl Engine for DiskEngine {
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

    fn cache_stats(&self) -> CacheStats {
        let stats = self.0.redb.cache_stats();
        let bytes = stats.used_bytes() as u64;
        CacheStats { hits: stats.read_hits(), misses: stats.read_misses(), bytes }
    }
}

fn write_head(txn: &WriteTransaction, head: &[u8], tuning: &Tuning) -> Result<(), redb::Error> {
    if !bug!(tuning, limits::OLD_HEAD_PIECES_STAY) {
        txn.delete_table(HEAD)?;
    }
    let mut table = txn.open_table(HEAD)?;
    for (number, piece) in (0..).zip(head.chunks(tuning.limit("head_piece_bytes", HEAD_PIECE))) {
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

type OpenTables = QueueMap<TableId, ReadOnlyTable<&'static [u8], &'static [u8]>>;

fn open_tables(txn: &ReadTransaction) -> Result<OpenTables, redb::Error> {
    let mut tables = QueueMap::new();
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

/// A file that an engine may open to read it. It consists of a function that reads, as
/// [`BlockingFile::read_at`] does. What the engine writes when it opens the file is discarded.
pub struct ReadOnly<F>(pub F);

impl<F: Fn(u64, &mut [u8]) -> Result<bool, DiskError> + Send + Sync> BlockingFile for ReadOnly<F> {
    /// The engine does not use this: the size is in its header.
    fn size(&self) -> Result<u64, DiskError> {
        Ok(0)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<bool, DiskError> {
        self.0(offset, buffer)
    }

    fn write_at(&self, _: u64, _: &[u8]) -> Result<(), DiskError> {
        Ok(())
    }

    fn sync(&self) -> Result<(), DiskError> {
        Ok(())
    }
}

impl ReadOnly<()> {
    /// A file with this content.
    pub fn of(content: impl AsRef<[u8]> + Send + Sync + 'static) -> Box<dyn BlockingFile> {
        Box::new(ReadOnly(move |offset: u64, buffer: &mut [u8]| {
            let part = content.as_ref().get(offset as usize..offset as usize + buffer.len());
            Ok(part.map(|part| buffer.copy_from_slice(part)).is_some())
        }))
    }
}
