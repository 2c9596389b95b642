//! The directories of a simulated disk: which changes a sync makes durable, and which combinations
//! of changes can survive a power failure.
//!
//! Nodes refer to a file by its whole [path](super::paths). Here, an entry belongs to the inode of
//! its directory instead, so renaming a directory is one atomic change, and losing a directory
//! loses everything in it.

use super::file_names::{FileNames, Name};
use super::hash_rng::HashRng;
use super::paths::{is_directory, split};
use crate::settings::FileSystem;
use std::collections::{BTreeMap, BTreeSet};

/// A name within a directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct EntryName {
    directory: u32,
    name: Name,
}

/// What a name refers to.
#[derive(Clone, Copy)]
struct EntryTarget {
    inode: u32,
    is_directory: bool,
}

/// An atomic change that is not durable yet. A creation has only `to`, a removal has only `from`,
/// and a rename has both. A change to a file's size or blocks has neither.
#[derive(Default)]
struct MetadataChange {
    number: u64,
    inode: u32,
    is_directory: bool,
    from: Option<EntryName>,
    to: Option<EntryName>,
    /// The inode that the change removes or replaces.
    unlinked: Option<u32>,
    /// For a move to another directory: that directory and all those above it.
    new_ancestors: Vec<u32>,
    /// For a change to a file's size or blocks: the number of the patch that caused it.
    patch: Option<u64>,
}

impl MetadataChange {
    fn slots(&self) -> impl Iterator<Item = &EntryName> {
        self.from.iter().chain(&self.to)
    }

    fn is_in(&self, directory: u32) -> bool {
        self.slots().any(|slot| slot.directory == directory)
    }
}

/// The durable directory entries of one disk, and the pending changes to them.
pub(super) struct Directories {
    model: FileSystem,
    /// The directories that are used without being created, such as the root and `tmp/`. They
    /// always exist, and their inode numbers count down from `u32::MAX`.
    roots: Vec<Name>,
    /// Includes the entries of directories whose own names are not durable yet.
    durable: BTreeMap<EntryName, EntryTarget>,
    pending: Vec<MetadataChange>,
    next_number: u64,
}

impl Directories {
    pub(super) fn new(model: FileSystem, names: &FileNames) -> Directories {
        let mut directories = Directories {
            model,
            roots: Vec::new(),
            durable: BTreeMap::new(),
            pending: Vec::new(),
            next_number: 0,
        };
        directories.reset(names);
        directories
    }

    /// Starts again with exactly these names, all of them durable.
    pub(super) fn reset(&mut self, names: &FileNames) {
        self.pending.clear();
        self.durable.clear();
        for (path, inode) in &names.0 {
            let slot = self.slot(names, path);
            self.durable
                .insert(slot, EntryTarget { inode: *inode, is_directory: is_directory(path) });
        }
    }

    pub(super) fn has_journal(&self) -> bool {
        self.model == FileSystem::Ext4
    }

    pub(super) fn has_pending_changes(&self) -> bool {
        !self.pending.is_empty()
    }

    /// A sync that is issued now can cover only the changes with lower numbers.
    pub(super) fn next_number(&self) -> u64 {
        self.next_number
    }

    /// The inode number of the directory at `path`.
    pub(super) fn directory(&mut self, current: &FileNames, path: &str) -> u32 {
        if let Some(inode) = current.get(path) {
            return *inode;
        }
        let known = self.roots.iter().position(|root| **root == *path);
        let nth = known.unwrap_or(self.roots.len());
        if known.is_none() {
            self.roots.push(Name::from(path));
        }
        u32::MAX - nth as u32
    }

    fn slot(&mut self, current: &FileNames, path: &str) -> EntryName {
        let (parent, name) = split(path);
        EntryName { directory: self.directory(current, parent), name: Name::from(name) }
    }

    fn record(&mut self, change: MetadataChange) {
        self.pending.push(MetadataChange { number: self.next_number, ..change });
        self.next_number += 1;
    }

    /// Records that an inode loses the path `from` and gains the path `to`. `current` holds the
    /// names before the change.
    pub(super) fn relink(
        &mut self,
        current: &FileNames,
        inode: u32,
        from: Option<&str>,
        to: Option<&str>,
    ) {
        let path = to.or(from).expect("a change has a path");
        let mut new_ancestors = Vec::new();
        if from.is_some_and(|from| split(from).0 != split(path).0) {
            let parent = split(path).0;
            for (end, _) in parent.match_indices('/') {
                new_ancestors.extend(current.get(&parent[..=end]).copied());
            }
        }
        let change = MetadataChange {
            inode,
            is_directory: is_directory(path),
            from: from.map(|path| self.slot(current, path)),
            to: to.map(|path| self.slot(current, path)),
            unlinked: current.get(path).copied(),
            new_ancestors,
            ..MetadataChange::default()
        };
        self.record(change);
    }

    /// Records that a patch changes the size of a file or allocates blocks for it. ext4 writes this
    /// to the same journal as the changes to names.
    pub(super) fn resize(&mut self, inode: u32, patch: u64) {
        if self.has_journal() {
            self.record(MetadataChange { inode, patch: Some(patch), ..MetadataChange::default() });
        }
    }

    /// Completes a sync of a file or directory that was issued before the change `issued_at`.
    /// Returns whether any durable entry changed.
    pub(super) fn sync(&mut self, inode: u32, issued_at: u64) -> bool {
        let is_covered = |change: &MetadataChange| {
            let is_own = self.has_journal() && change.inode == inode;
            change.number < issued_at && (is_own || change.is_in(inode))
        };
        let chosen = Vec::from_iter(self.pending.iter().map(is_covered));
        self.commit(chosen)
    }

    pub(super) fn sync_all(&mut self) {
        self.commit(vec![true; self.pending.len()]);
    }

    /// Keeps some pending changes and loses the others. For each lost [resize](Self::resize),
    /// returns the inode and the number of the patch.
    pub(super) fn fail_power(&mut self, keep: u32, mut rng: HashRng) -> Vec<(u32, u64)> {
        let count = self.pending.len() as u64;
        let chosen = if self.has_journal() && keep > 0 {
            // A separate draw for each change would almost never cut a long journal early.
            let kept = if rng.chance(keep) { count } else { rng.below(count) };
            Vec::from_iter((0..count).map(|nth| nth < kept))
        } else {
            Vec::from_iter((0..count).map(|_| rng.chance(keep)))
        };
        self.commit(chosen);
        let lost = Vec::from_iter(self.pending.iter().filter_map(|it| Some((it.inode, it.patch?))));
        let reachable = self.durable_names();
        self.reset(&reachable);
        lost
    }

    /// Makes the chosen changes durable, along with those that must precede them. Returns whether
    /// any durable entry changed.
    fn commit(&mut self, mut chosen: Vec<bool>) -> bool {
        let Some(last) = chosen.iter().rposition(|it| *it) else { return false };
        match self.model {
            FileSystem::Ext4 => chosen[..last].fill(true),
            FileSystem::Posix => self.choose_prerequisites(&mut chosen),
        }
        let mut has_changed = false;
        for (change, is_chosen) in std::mem::take(&mut self.pending).into_iter().zip(chosen) {
            if !is_chosen {
                self.pending.push(change);
                continue;
            }
            has_changed |= change.patch.is_none();
            if let Some(from) = &change.from {
                self.durable.remove(from);
            }
            let link = EntryTarget { inode: change.inode, is_directory: change.is_directory };
            if let Some(to) = change.to {
                self.durable.insert(to, link);
            }
        }
        has_changed
    }

    /// POSIX does not order unrelated changes, but a durable file that nobody removed must keep a
    /// name. A change therefore needs the earlier ones that:
    ///
    /// * use one of the same names, such as the rename that freed the name of a new file;
    /// * empty the directory that it removes;
    /// * create or move the directories into which it moves something.
    fn choose_prerequisites(&self, chosen: &mut [bool]) {
        let mut slots: BTreeSet<&EntryName> = BTreeSet::new();
        let mut unlinked: BTreeSet<u32> = BTreeSet::new();
        let mut ancestors: BTreeSet<u32> = BTreeSet::new();
        for (change, is_chosen) in self.pending.iter().zip(chosen).rev() {
            *is_chosen |= ancestors.contains(&change.inode)
                || change.slots().any(|it| slots.contains(it) || unlinked.contains(&it.directory));
            if *is_chosen {
                slots.extend(change.slots());
                unlinked.extend(change.unlinked);
                ancestors.extend(&change.new_ancestors);
            }
        }
    }

    /// The paths that can be reached through durable entries alone.
    pub(super) fn durable_names(&self) -> FileNames {
        let mut names = FileNames::default();
        let mut unvisited = Vec::from_iter(self.roots.iter().cloned().zip((0..=u32::MAX).rev()));
        while let Some((parent, directory)) = unvisited.pop() {
            let first = EntryName { directory, name: Name::from("") };
            let entries = self.durable.range(first..);
            for (slot, link) in entries.take_while(|(slot, _)| slot.directory == directory) {
                let end = if link.is_directory { "/" } else { "" };
                let path = Name::from(format!("{parent}{}{end}", slot.name));
                if link.is_directory {
                    unvisited.push((path.clone(), link.inode));
                }
                names.insert(path, link.inode);
            }
        }
        names
    }

    /// The inodes that have a name now, or may have one after a power failure.
    pub(super) fn inodes_in_use(&self) -> BTreeSet<u32> {
        let pending = self.pending.iter().map(|change| change.inode);
        self.durable.values().map(|link| link.inode).chain(pending).collect()
    }
}

#[cfg(test)]
#[path = "directories_tests.rs"]
mod tests;
