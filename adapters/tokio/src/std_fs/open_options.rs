//! Opens a file.

use super::File;
use super::errors::{io_error, os_error, path_error};
use super::names::{check_path, name_of, on_disk, paths};
use labrpc::sim::paths::is_directory;
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// How to open a file.
#[derive(Clone, Debug, Default)]
pub struct OpenOptions {
    pub(super) read: bool,
    pub(super) write: bool,
    pub(super) append: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
    pub(super) syncs_each_write: bool,
}

macro_rules! options {
    ($($name:ident: $about:literal,)*) => {$(
        #[doc = $about]
        pub fn $name(&mut self, $name: bool) -> &mut OpenOptions {
            self.$name = $name;
            self
        }
    )*};
}

impl OpenOptions {
    /// All options are off.
    pub fn new() -> OpenOptions {
        OpenOptions::default()
    }

    options! {
        read: "Allows reads.",
        write: "Allows writes.",
        append: "Allows writes, each at the end of the file.",
        truncate: "Empties the file.",
        create: "Creates the file if it does not exist.",
        create_new: "Creates the file, and fails if it exists.",
    }

    /// Opens a file, or a directory for a sync.
    ///
    /// # Errors
    /// If the options contradict each other, or what is at the path.
    pub fn open<P: AsRef<Path>>(&self, path: P) -> io::Result<File> {
        let name = name_of(&path)?;
        let creates = self.create || self.create_new;
        let options = OpenOptions { write: self.write || self.append, ..*self };
        let is_invalid = match options.write {
            true => self.append && self.truncate && !self.create_new,
            false => !self.read || creates || self.truncate,
        };
        if is_invalid {
            return Err(ErrorKind::InvalidInput.into());
        }
        on_disk(|disk| {
            check_path(disk, path)?;
            match paths(disk).find(&name).map_err(path_error)? {
                Some(_) if self.create_new => return Err(os_error(ErrorKind::AlreadyExists)),
                Some(it) if is_directory(&it) && options.write => {
                    return Err(os_error(ErrorKind::IsADirectory));
                }
                Some(_) if self.truncate => {
                    disk.open(&name).and_then(|it| it.truncate(0)).map_err(io_error)?;
                }
                None if creates => {
                    paths(disk).check_place(&name).map_err(path_error)?;
                    disk.create(&name).map_err(io_error)?;
                }
                _ => {}
            }
            Ok(File::of(paths(disk).existing(&name).map_err(path_error)?, options))
        })
    }
}

/// Of the flags, only `O_SYNC` and `O_DSYNC` have an effect.
impl OpenOptionsExt for OpenOptions {
    fn mode(&mut self, _: u32) -> &mut OpenOptions {
        self
    }

    fn custom_flags(&mut self, flags: i32) -> &mut OpenOptions {
        self.syncs_each_write = flags & (libc::O_SYNC | libc::O_DSYNC) != 0;
        self
    }
}
