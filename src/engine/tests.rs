//! Both engines against an ordered map, and the disk engine against damage. The laboratory tests
//! crashes.

#[path = "space_tests.rs"]
mod space;

use super::stream::{self, Encoder, Loader};
use super::*;
use bytes::Bytes;
use labrpc::{BlockingFile, DiskError, Index, Rng, lock};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex};

const OPTIONS: DiskOptions<'static> = DiskOptions { name: "state", owner: "S1", cache_bytes: 0 };
const TABLES: [TableId; 2] = [TableId(0, 0), TableId(300, 1)];

type Rows = Vec<(TableId, Bytes, Bytes)>;

/// A file in memory. Clones share it.
#[derive(Clone, Default)]
struct File(Arc<Mutex<Vec<u8>>>);

impl BlockingFile for File {
    fn size(&self) -> Result<u64, DiskError> {
        Ok(lock(&self.0).len() as u64)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<bool, DiskError> {
        let content = lock(&self.0);
        let part = content.get(offset as usize..offset as usize + buffer.len());
        Ok(part.map(|part| buffer.copy_from_slice(part)).is_some())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let mut content = lock(&self.0);
        let end = offset as usize + bytes.len();
        let len = content.len().max(end);
        content.resize(len, 0);
        content[offset as usize..end].copy_from_slice(bytes);
        Ok(())
    }

    fn truncate(&self, len: u64) -> Result<(), DiskError> {
        lock(&self.0).truncate(len as usize);
        Ok(())
    }

    fn sync(&self) -> Result<(), DiskError> {
        Ok(())
    }
}

fn on_disk() -> (DiskEngine, File) {
    let file = File::default();
    (DiskEngine::create(Box::new(file.clone()), OPTIONS).unwrap(), file)
}

/// An engine with small segments, nodes and pieces.
fn small_parts() -> (DiskEngine, File) {
    let limits =
        vec![("engine_segment_bytes", 2_048), ("engine_node_bytes", 128), ("head_piece_bytes", 64)];
    let file = File::default();
    let tuning = Tuning::new(limits, None);
    let options = DiskOptions { cache_bytes: 20_000, ..OPTIONS };
    (DiskEngine::create_tuned(Box::new(file.clone()), options, &tuning).unwrap(), file)
}

fn rows(view: &ReadView) -> Rows {
    view.rows(TableId::default(), Bytes::new()).collect()
}

/// A batch that sets these keys of the first table.
fn batch(index: u64, rows: impl Iterator<Item = (String, Vec<u8>)>) -> Batch {
    let rows: BTreeMap<Bytes, _> =
        rows.map(|(key, it)| (key.into(), Some(Bytes::from(it)))).collect();
    Batch {
        label: Label { index: Index(index), ..Label::default() },
        head: Some(format!("head {index}").into()),
        rows: [(TABLES[0], Arc::new(rows) as Arc<dyn Changes>)].into(),
        dropped: Vec::new(),
    }
}

/// Changes a table and its model alike, and compares a read.
fn step(rng: &mut Rng, table: &mut Table<Bytes>, model: &mut BTreeMap<Bytes, Bytes>) {
    let key = Bytes::from(vec![b'a' + rng.below(5) as u8; rng.below(3) as usize]);
    let value = Bytes::from(vec![rng.below(256) as u8; *rng.pick(&[0, 3, 300, 9_000])]);
    match rng.below(5) {
        0 => assert_eq!(table.remove(&key), model.remove(&key)),
        1 => assert_eq!(table.entry(&key).replace(value.clone()), model.insert(key, value)),
        2 => {
            table.insert(key.clone(), value.clone());
            model.insert(key, value);
        }
        3 => assert_eq!(table.get(&key).as_deref(), model.get(&key)),
        _ => {
            let from = rng.pick(&[Bound::Included(key.clone()), Bound::Excluded(key)]).clone();
            let found = table.range(from.clone()).map(|(key, value)| (key, value.into_owned()));
            let expected = model.range((from, Bound::Unbounded));
            assert!(found.eq(expected.map(|(key, value)| (key.clone(), value.clone()))));
        }
    }
}

#[test]
fn tables_act_like_maps_and_checkpoints_never_change() {
    for seed in 0..20 {
        let engine: Box<dyn Engine> =
            if seed % 2 == 0 { Box::new(on_disk().0) } else { Box::new(MemoryEngine::default()) };
        let mut rng = Rng::new(seed, "engine");
        let mut tables = TABLES.map(|id| (Table::<Bytes>::new(id), BTreeMap::new()));
        let mut view = ReadView::default();
        let mut earlier = Vec::new();
        for _ in 0..15 {
            let mut batch = Batch { head: Some(Bytes::new()), ..Batch::default() };
            if rng.chance(200_000) {
                tables[1] = (Table::new(TABLES[1]), BTreeMap::new());
                let (table, model) = &mut tables[1];
                step(&mut rng, table, model);
                batch.dropped.push(TABLES[1]);
            }
            tables.iter_mut().for_each(|(table, _)| table.move_changes(&mut batch));
            let row = |id, (key, value): (&Bytes, &Bytes)| (id, key.clone(), value.clone());
            let of = tables.iter().flat_map(|(it, model)| model.iter().map(|kv| row(it.id(), kv)));
            let expected: Rows = of.collect();
            let batch = Arc::new(batch);
            let open = view.with(batch.clone());
            view = engine.commit(&batch).unwrap().view;
            for current in [&open, &view] {
                earlier.push((current.clone(), expected.clone()));
                for (table, model) in &mut tables {
                    table.attach(current);
                    (0..10).for_each(|_| step(&mut rng, table, model));
                }
            }
        }
        earlier.iter().for_each(|(view, expected)| assert!(rows(view) == *expected, "seed {seed}"));
        assert_eq!(view.check(), Ok(()));
    }
}

#[test]
fn a_stream_can_be_read_at_any_offset_and_loaded_with_interruptions() {
    let source = MemoryEngine::default();
    let values = (0..60).map(|nth| (format!("{nth:02}"), vec![nth as u8; nth * 7]));
    let checkpoint = source.commit(&batch(1, values)).unwrap();
    let mut encoder = Encoder::new(checkpoint.head.clone());
    let mut read = |part| encoder.read(part, |table, key| checkpoint.view.rows(table, key));
    let (whole, done) = read((0, u64::MAX));
    assert_eq!((whole.len() as u64, done), (stream::size(&checkpoint), true));
    let mut rng = Rng::new(1, "stream");
    let size = whole.len() as u64;
    for _ in 0..2_000 {
        let offset = rng.below(size + 9);
        let length = rng.in_range(1..=500);
        let expected = whole.slice(offset.min(size) as usize..(offset + length).min(size) as usize);
        assert_eq!(read((offset, length)), (expected, offset + length >= size), "at {offset}");
    }
    let copy = on_disk().0;
    let mut loaded = 0;
    while loaded < size {
        let mut loader = Loader::resume(loaded);
        loader.push(&read((loaded, 700)).0).unwrap();
        copy.commit(&loader.take_batch(checkpoint.label)).unwrap();
        loaded = loader.loaded();
    }
    let copy = copy.checkpoint().unwrap();
    assert_eq!((&copy.head, rows(&copy.view)), (&checkpoint.head, rows(&checkpoint.view)));
    assert!(MemoryEngine::load(Label::default(), &whole[..whole.len() - 1]).is_err());
}

#[test]
fn values_span_segments_and_a_dropped_table_frees_them() {
    let (engine, file) = on_disk();
    let values = || (0..12).map(|nth| (format!("{nth:02}"), vec![nth; 1 << 20]));
    let written = rows(&engine.commit(&batch(1, values())).unwrap().view);
    let opened = DiskEngine::open(Box::new(file.clone()), OPTIONS).unwrap().checkpoint().unwrap();
    assert!(written.len() == 12 && rows(&opened.view) == written);
    let size = file.size().unwrap();
    for index in 2..8 {
        engine.commit(&Batch { dropped: vec![TABLES[0]], ..batch(index, values()) }).unwrap();
    }
    assert!(file.size().unwrap() < 4 * size, "{size} bytes before, {:?} after", file.size());
}

#[test]
fn the_file_of_another_owner_is_refused() {
    let (engine, file) = on_disk();
    engine.commit(&batch(1, std::iter::empty())).unwrap();
    let other = DiskEngine::open(Box::new(file), DiskOptions { owner: "S2", ..OPTIONS }).unwrap();
    assert!(matches!(other.checkpoint(), Err(EngineError::WrongOwner { .. })));
}

/// A file with a branch, several leaves, and the remains of earlier commits.
fn small_file() -> (Vec<u8>, Checkpoint) {
    let (engine, file) = small_parts();
    for index in 1..=2 {
        let values = (0..12).map(|nth| (format!("{nth:02}"), vec![index as u8 * 16 + nth; 500]));
        engine.commit(&batch(index, values)).unwrap();
    }
    let content = lock(&file.0).clone();
    (content, engine.checkpoint().unwrap())
}

/// Reads all of a damaged file. Returns whether the engine noticed the damage.
/// Panics if it returns anything but the content of the last commit.
fn is_noticed(content: Vec<u8>, expected: &(Label, Bytes, Rows)) -> bool {
    let run = || {
        let engine = DiskEngine::open(Box::new(File(Arc::new(Mutex::new(content)))), OPTIONS)?;
        let Checkpoint { label, head, view } = engine.checkpoint()?;
        assert_eq!((label, &head), (expected.0, &expected.1));
        let found = rows(&view);
        assert!(expected.2.starts_with(&found), "a wrong row");
        view.check()?;
        assert_eq!(found.len(), expected.2.len(), "rows are missing");
        Ok(())
    };
    match run() {
        Ok(()) => false,
        Err(EngineError::Damaged { .. }) => true,
        Err(other) => panic!("damage is reported as `{other}`"),
    }
}

#[test]
fn no_flipped_byte_causes_a_panic_or_a_wrong_value() {
    let (content, last) = small_file();
    let expected = (last.label, last.head, rows(&last.view));
    assert!(!is_noticed(content.clone(), &expected));
    let noticed = (0..content.len()).filter(|at| {
        let mut damaged = content.clone();
        damaged[*at] ^= 1 << (at % 8);
        is_noticed(damaged, &expected)
    });
    // The other bytes are unused, or in one copy of the header.
    assert!(noticed.count() > 12 * 500);
}

#[test]
fn no_truncation_causes_a_panic_or_a_wrong_value() {
    let (content, last) = small_file();
    let expected = (last.label, last.head, rows(&last.view));
    let noticed = (0..content.len()).filter(|len| is_noticed(content[..*len].to_vec(), &expected));
    assert!(noticed.count() > 12 * 500);
}

#[test]
fn a_view_has_each_part_of_its_head_after_later_commits() {
    let (engine, _) = small_parts();
    let head = |from: u32| Bytes::from_iter((from..from + 250).flat_map(u32::to_le_bytes));
    let commit = |index: u32| {
        let batch = batch(index.into(), std::iter::empty());
        engine.commit(&Batch { head: Some(head(37 * index)), ..batch }).unwrap()
    };
    let [_, old] = [1, 2].map(commit);
    (3..100).for_each(|index| drop(commit(index)));
    for range in [0..1_000, 0..1, 63..65, 64..128, 500..777, 999..1_000] {
        assert_eq!(old.view.head_part(range.clone()), Some(old.head.slice(range)));
    }
}
