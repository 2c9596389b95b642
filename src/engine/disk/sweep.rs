//! A sweep empties some segments: it passes over the index in steps, and copies each record that it
//! finds in them. So values need no keys beside them, and the copies are in the order of their
//! keys.
//!
//! Each step is a commit that changes no row. After a restart, a new sweep begins.

use super::index_writer::IndexWriter;
use super::manifest::Manifest;
use super::node::{IndexNode, KeyTarget};
use super::records::{extents, size_at};
use super::space::Usage;
use crate::engine::{EngineError, TableId};

pub struct Sweep {
    /// For each segment, whether to empty it.
    is_chosen: Vec<bool>,
    segment_bytes: u64,
    /// The key at which the next step begins.
    next: (TableId, Vec<u8>),
}

/// How much of the file of an idle engine may stay unused.
#[derive(Clone, Copy)]
pub enum Waste {
    /// Sweeps are rare, and the file is up to 1.9 times as large as its live bytes.
    Usual,
    /// For a disk that is nearly full: up to 1.25 times.
    Little,
}

impl Sweep {
    /// A sweep, if the file wastes enough for one. `is_taken` has the segments that a view can
    /// read. `reserve` is the free space that further commits will need; 0 if none are expected.
    pub fn if_due(usage: &Usage, is_taken: &[bool], reserve: u64, waste: Waste) -> Option<Sweep> {
        let size = usage.segment_bytes;
        let live = usage.live_bytes();
        let used = usage.live.iter().filter(|bytes| **bytes > 0).count() as u64 * size;
        let end = usage.live.len() as u64 * size;
        let slack = reserve + 4 * size;
        // The live bytes for each unused one in the used segments, and the free bytes in between.
        // A sweep can lengthen the file, so a full disk must get back all that it has freed.
        let (ratio, free) = match waste {
            Waste::Usual => (2, used / 4),
            Waste::Little => (4, 0),
        };
        let longest = if reserve > 0 { 2 * live + slack } else { used + free };
        let is_chosen = if used > live + live / ratio + slack {
            emptiest(usage, size * ratio / (ratio + 1))
        } else if end > longest + slack {
            last_ones(usage, is_taken)
        } else {
            return None;
        };
        let next = Default::default();
        is_chosen.contains(&true).then_some(Sweep { is_chosen, segment_bytes: size, next })
    }

    pub fn empties(&self, offset: u64) -> bool {
        self.is_chosen.get((offset / self.segment_bytes) as usize) == Some(&true)
    }

    pub fn moves(&self, place: &[u8]) -> bool {
        extents(place).any(|extent| self.empties(extent.offset))
    }

    /// Leaves alone the segments that are empty by now, because they may be filled again. Returns
    /// whether others remain.
    pub fn forget_empty(&mut self, usage: &Usage) -> bool {
        self.is_chosen.truncate(usage.live.len());
        self.is_chosen.iter_mut().zip(&usage.live).for_each(|(it, live)| *it &= *live > 0);
        self.is_chosen.contains(&true)
    }

    /// Reads about `budget` bytes, and copies those that must move. Returns whether work remains.
    pub fn step(
        &mut self,
        writer: &mut IndexWriter<'_>,
        manifest: &mut Manifest,
        mut budget: usize,
    ) -> Result<bool, EngineError> {
        for piece in manifest.head.iter_mut().filter(|piece| self.moves(&piece.place)) {
            let content = writer.reader.records.read(&piece.place)?;
            writer.out.usage.release(&piece.place);
            piece.place = writer.out.append(&content)?.into();
            budget = budget.saturating_sub(content.len());
            if budget == 0 {
                return Ok(true);
            }
        }
        let (first, key) = std::mem::take(&mut self.next);
        for (table, root) in manifest.roots.range_mut(first..).filter(|it| !it.1.is_empty()) {
            let from = if *table == first { &key[..] } else { &[] };
            let (changes, next) = self.copy_values(writer, (root, from), &mut budget)?;
            if changes.count() > 0 {
                *root = writer.update(root, &changes)?;
            }
            if let Some(key) = next {
                self.next = (*table, key);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the changes to a table, and the next key if the budget ends before the table.
    fn copy_values(
        &self,
        writer: &mut IndexWriter<'_>,
        (root, from): (&[u8], &[u8]),
        budget: &mut usize,
    ) -> Result<(IndexNode, Option<Vec<u8>>), EngineError> {
        let mut changes = IndexNode::new(0);
        let mut next = None;
        let mut moves_node = false;
        let IndexWriter { reader, out, .. } = writer;
        reader.walk((root, from), &mut |place, node| {
            moves_node |= self.moves(place);
            if node.height() > 0 {
                return Ok(true);
            }
            let (Ok(first) | Err(first)) = node.search(from);
            let mut moving = Vec::new();
            let mut places = Vec::new();
            for (key, target) in (first..node.count()).map(|at| node.entry(at)) {
                if *budget == 0 {
                    next = Some(key.to_vec());
                    break;
                }
                let place = if self.moves(target.place()) { target.place() } else { &[] };
                // A change that keeps its target still rewrites all nodes above its key.
                if std::mem::take(&mut moves_node) || !place.is_empty() {
                    moving.push((key, target, size_at(place)));
                    places.extend_from_slice(place);
                }
                *budget = budget.saturating_sub(size_at(place) + node.bytes().len() / node.count());
            }
            let mut values = &reader.records.read_scattered(&places)?[..];
            for (key, target, size) in moving {
                let value;
                (value, values) = values.split_at(size);
                let copy = out.append(value)?;
                changes.push(key, if size == 0 { target } else { KeyTarget::Place(&copy) });
            }
            Ok(next.is_none())
        })?;
        Ok((changes, next))
    }
}

/// Chooses the segments that free the most for each copied byte. The copies need room until the
/// sweep ends. So they are at most a quarter of the live bytes, or of the space that they free. A
/// segment with `full` live bytes stays.
fn emptiest(usage: &Usage, full: u64) -> Vec<bool> {
    let mut segments = Vec::from_iter(usage.live.iter().map(|live| u64::from(*live)).zip(0..));
    segments.retain(|(live, _)| (1..full).contains(live));
    segments.sort_unstable();
    let mut is_chosen = vec![false; usage.live.len()];
    let mut room = usage.live_bytes() / 4;
    for (live, segment) in segments {
        is_chosen[segment] = room > 0 || live < usage.segment_bytes / 4;
        room = room.saturating_sub(live);
    }
    is_chosen
}

/// Chooses the segments at the end of the file, as far as their records fit into free ones before.
fn last_ones(usage: &Usage, is_taken: &[bool]) -> Vec<bool> {
    let mut is_chosen = vec![false; usage.live.len()];
    let mut needed = usage.segment_bytes;
    let mut free = is_taken[..usage.live.len()].iter().filter(|it| !**it).count() as u64;
    for (segment, live) in usage.live.iter().enumerate().rev() {
        free -= u64::from(!is_taken[segment]);
        // An eighth is for the nodes that change.
        needed += u64::from(live + live / 8);
        if needed > free * usage.segment_bytes {
            break;
        }
        is_chosen[segment] = *live > 0;
    }
    is_chosen
}
