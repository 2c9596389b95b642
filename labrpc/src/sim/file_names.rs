//! The names of the files on a simulated disk, and changes to them.

use super::paths::{is_directory, renamed};
use std::sync::Arc;

pub(super) type Name = Arc<str>;

/// The names of a directory with their inodes, in order. A disk has few files, and most names
/// differ in length, so a linear search is the fastest.
#[derive(Clone, Default)]
pub(super) struct FileNames(pub Vec<(Name, u32)>);

impl FileNames {
    #[inline(always)]
    pub(super) fn get(&self, file: &str) -> Option<&u32> {
        self.0.iter().find(|(name, _)| **name == *file).map(|(_, inode)| inode)
    }

    pub(super) fn insert(&mut self, file: Name, inode: u32) {
        match self.0.binary_search_by(|(name, _)| name.cmp(&file)) {
            Ok(at) => self.0[at].1 = inode,
            Err(at) => self.0.insert(at, (file, inode)),
        }
    }

    pub(super) fn remove(&mut self, file: &str) {
        self.0.retain(|(name, _)| **name != *file);
    }

    /// Moves everything below the directory `from` to the directory `to`.
    fn move_children(&mut self, from: &str, to: &str) {
        for (name, inode) in std::mem::take(&mut self.0) {
            let moved = renamed(&name, from, to).map(Name::from);
            self.insert(moved.unwrap_or(name), inode);
        }
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &u32> {
        self.0.iter().map(|(_, inode)| inode)
    }
}

/// A change to the directory that is not durable yet.
#[derive(Clone, Debug)]
pub(super) enum NameChange {
    Create { name: Name, inode: u32 },
    Rename { from: Name, to: Name, inode: u32 },
    Remove { name: Name },
}

impl NameChange {
    pub(super) fn apply(&self, names: &mut FileNames) {
        match self {
            NameChange::Create { name, inode } => {
                names.insert(name.clone(), *inode);
            }
            NameChange::Rename { from, to, inode } => {
                // The creation of `from` may have been lost, so the change refers to the inode.
                names.remove(from);
                names.insert(to.clone(), *inode);
                if is_directory(from) {
                    names.move_children(from, to);
                }
            }
            NameChange::Remove { name } => {
                names.remove(name);
            }
        }
    }
}
