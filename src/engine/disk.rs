//! The engine that keeps its rows in a file, and a bounded cache in memory.
//!
//! A commit appends records: the new values, the changed nodes of the index, the new parts of the
//! head, and a manifest. When they are durable, it points the header to that manifest. The engine
//! reaches the file only through [`labrpc::BlockingFile`], so the simulator can tear its writes.
//!
//! * `header`, `records`, `space` and `manifest` are the layout of the file;
//! * `node`, `cache`, `index` and `index_writer` are the index;
//! * `head` finds the new parts of a head, and `sweep` reclaims space;
//! * `commits` puts them together.

mod cache;
mod commits;
mod head;
pub(crate) mod header;
mod index;
mod index_writer;
mod manifest;
mod node;
mod records;
mod space;
mod sweep;

use super::{Batch, CacheStats, Checkpoint, Engine, EngineError};
use cache::NodeCache;
use commits::Committer;
use index::IndexReader;
use labrpc::settings;
use labrpc::{BlockingFile, DiskError, Tuning, lock};
use manifest::{FORMAT, Manifest};
use records::{RecordFile, SEGMENT};
use space::Usage;
use std::sync::{Arc, Mutex};
use sweep::Waste;

/// How to open the file of a [`DiskEngine`].
#[derive(Clone, Copy, Debug)]
pub struct DiskOptions<'a> {
    /// The name of the file, for messages.
    pub name: &'a str,
    /// The engine refuses the file of another owner.
    pub owner: &'a str,
    /// The size of the cache for the index.
    pub cache_bytes: u64,
}

/// An engine in one file. It needs no clean shutdown: after a crash, it opens the file as fast as
/// ever, in the state of the last commit.
pub struct DiskEngine {
    index: Arc<IndexReader>,
    committer: Mutex<Committer>,
    /// A copy, so that monitoring does not wait for a commit.
    live_bytes: Mutex<u64>,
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
        let segment_bytes =
            settings::ENGINE_SEGMENT_BYTES.limit(tuning, SEGMENT).next_power_of_two();
        DiskEngine::on(file, options, tuning, |_| Ok(Manifest::new(options.owner, segment_bytes)))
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
        let header = header::recover(&*file, options.name, tuning)?;
        match header.first().copied().unwrap_or(FORMAT) {
            FORMAT => DiskEngine::on(file, options, tuning, |file| Manifest::read(file, &header)),
            other => Err(EngineError::WrongOwner {
                file: options.name.into(),
                found: format!("another release with engine format {other}"),
                expected: format!("a release with engine format {FORMAT}"),
            }),
        }
    }

    fn on(
        file: Box<dyn BlockingFile>,
        DiskOptions { name, owner, cache_bytes }: DiskOptions<'_>,
        tuning: &Tuning,
        manifest: impl FnOnce(&RecordFile) -> Result<Manifest, EngineError>,
    ) -> Result<DiskEngine, EngineError> {
        let records = RecordFile { file, name: name.into(), health: Arc::default() };
        let manifest = manifest(&records)?;
        if manifest.owner != owner {
            let file = name.into();
            let found = manifest.owner.clone();
            let expected = owner.into();
            records.health.fail(EngineError::WrongOwner { file, found, expected });
        }
        let live_bytes = Mutex::new(manifest.usage.live_bytes());
        let index = Arc::new(IndexReader { records, cache: NodeCache::new(cache_bytes).into() });
        let committer = Committer::new(index.clone(), manifest, tuning.clone())?.into();
        Ok(DiskEngine { index, committer, live_bytes })
    }

    /// Nothing runs after a failure: it is unknown which commit the file has.
    fn run<T>(
        &self,
        job: impl FnOnce(&mut Committer) -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let committer = &mut *lock(&self.committer);
        let health = &self.index.records.health;
        health.check()?;
        let outcome = job(committer).map_err(|error| health.fail(error));
        *lock(&self.live_bytes) = committer.manifest().usage.live_bytes();
        outcome
    }
}

impl Engine for DiskEngine {
    fn checkpoint(&self) -> Result<Checkpoint, EngineError> {
        self.run(|committer| Ok(committer.checkpoint()))
    }

    fn commit(&self, batch: &Batch) -> Result<Checkpoint, EngineError> {
        self.run(|committer| committer.commit(batch))
    }

    fn commit_within(&self, batch: &Batch, room: u64) -> Result<Option<Checkpoint>, EngineError> {
        self.run(|committer| committer.within(room, |committer| committer.commit(batch)))
    }

    fn commit_unless_full(&self, batch: &Batch) -> Result<Option<Checkpoint>, EngineError> {
        self.run(|committer| committer.up_to(u64::MAX, |committer| committer.commit(batch)))
    }

    fn reclaim_within(&self, room: u64, is_scarce: bool) -> Result<bool, EngineError> {
        let waste = if is_scarce { Waste::Little } else { Waste::Usual };
        self.run(|committer| committer.within(room, |committer| committer.reclaim_if_idle(waste)))
            .map(|has_work| has_work == Some(true))
    }

    fn cache_stats(&self) -> CacheStats {
        lock(&self.index.cache).stats
    }

    fn reclaim_space(&self) -> Result<bool, EngineError> {
        self.run(|committer| committer.reclaim_if_idle(Waste::Usual))
    }

    fn live_bytes(&self) -> u64 {
        *lock(&self.live_bytes)
    }

    fn pin(&self) -> Box<dyn Send> {
        Box::new(lock(&self.committer).manifest())
    }

    fn verify_space(&self) -> Result<(), EngineError> {
        let manifest = lock(&self.committer).manifest();
        let mut found = Usage { live: Vec::new(), ..manifest.usage };
        found.add(&manifest.own_places);
        found.add(&manifest.head_places());
        for root in manifest.roots.values().filter(|root| !root.is_empty()) {
            self.index.places(root, |place| found.add(place))?;
        }
        if found.live == manifest.usage.live {
            return Ok(());
        }
        let counted = manifest.usage.live_bytes();
        let found = found.live_bytes();
        Err(self.index.records.damaged(format!("it counts {counted} live bytes, but has {found}")))
    }
}

/// A file that an engine may open to read it. It consists of a function that reads, as
/// [`BlockingFile::read_at`] does. What the engine writes when it opens the file is discarded.
pub struct ReadOnly<F>(pub F);

impl<F: Fn(u64, &mut [u8]) -> Result<bool, DiskError> + Send + Sync> BlockingFile for ReadOnly<F> {
    /// The engine uses the size only to shorten the file.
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
