//! Reading a simulated disk without changing it.

use super::{DiskVersion, Image, SimDisk};
use crate::disk_op::DiskError;
use crate::persister::Directory;
use crate::sim::file_content::FileContent;
use crate::sim::file_names::{FileNames, Name};
use std::borrow::Cow;
use std::sync::Arc;

/// A read-only view of a node's disk for observers outside the node.
#[derive(Clone, Copy)]
pub struct DiskView<'a> {
    pub(super) disk: &'a SimDisk,
    pub(super) face: DiskVersion,
}

impl<'a> DiskView<'a> {
    /// The names of the files, in order.
    pub fn files(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.names().0.iter().map(|(name, _)| &**name)
    }

    /// The content of a file; `None` if this version of the disk has no such file.
    pub fn read(&self, file: &str) -> Option<Cow<'a, [u8]>> {
        self.file(file).map(bytes_of)
    }

    /// Like [`DiskView::read`], for the node itself, which cannot read a bad sector.
    pub(crate) fn read_from_device(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        let (_, inode) = self.disk.inode(file)?;
        let content =
            inode.is_readable(0..inode.len).then(|| bytes_of(inode.current()).into_owned());
        content.ok_or_else(|| DiskError::Failed(file.into()))
    }

    /// The length of a file as the node itself sees it.
    pub(crate) fn current_len(&self, file: &str) -> Result<u64, DiskError> {
        self.disk.size(file)
    }

    /// A disk on which these files are durable.
    pub(crate) fn copy(&self) -> SimDisk {
        let file = |(name, _): &(Name, u32)| Some((name.clone(), self.file(name)?.into_owned()));
        let mut copy = SimDisk::default();
        copy.restore(&Image(self.names().0.iter().filter_map(file).collect()));
        copy
    }

    fn file(&self, name: &str) -> Option<Cow<'a, FileContent>> {
        let inode = &self.disk.inodes[self.names().get(name)?];
        Some(match self.face {
            DiskVersion::Durable => Cow::Borrowed(&inode.durable),
            DiskVersion::Current => inode.current(),
        })
    }

    fn names(&self) -> &'a FileNames {
        match self.face {
            DiskVersion::Durable => &self.disk.durable,
            DiskVersion::Current => &self.disk.current,
        }
    }
}

fn bytes_of(content: Cow<'_, FileContent>) -> Cow<'_, [u8]> {
    match content {
        Cow::Borrowed(content) => content.whole(),
        Cow::Owned(content) => Cow::Owned(Arc::unwrap_or_clone(content.into_shared())),
    }
}

impl Directory for DiskView<'_> {
    fn names(&self) -> Vec<String> {
        self.files().map(String::from).collect()
    }
    fn content(&self, file: &str) -> Option<Cow<'_, [u8]>> {
        self.read(file)
    }
    fn shared_content(&self, file: &str) -> Option<Arc<Vec<u8>>> {
        Some(self.file(file)?.into_owned().into_shared())
    }
}
