//! The one way in which commands write a file for the user.
//!
//! The content goes to a *draft* with a unique name beside the file. A sync and a rename then put
//! it in place, so a reader finds all of the old content or all of the new, even after a crash. A
//! pipe or a device gets the content itself, when the draft is finished.

mod place;
mod temporary;

pub use place::{STANDARD_INPUT, STANDARD_OUTPUT, is_standard_output, is_stream, open_input};
pub use temporary::is_draft;

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use temporary::TemporaryFile;

const OWNER_ONLY: u32 = 0o600;
/// The umask limits this mode.
const EVERYONE: u32 = 0o666;
/// A file may be writable though it cannot be replaced: its directory is not ours, or the file
/// alone is mounted into a container.
const IN_PLACE_AFTER: [ErrorKind; 3] =
    [ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem, ErrorKind::ResourceBusy];

/// How a file treats what already has its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WriteRule {
    /// Follows links, and keeps the mode and the owner. Overwrites a file in place if it cannot be
    /// replaced.
    Ordinary,
    /// Likewise, but a new file is private to its owner, and an old one is never at risk.
    Precious,
    /// Takes over nothing: it replaces even a link, and has this mode.
    Fresh(u32),
    /// Fails if the name exists.
    OnlyNew,
}

/// Writes a file by [`WriteRule::Ordinary`].
///
/// # Errors
/// If the file cannot be written.
pub fn write_file(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    write_file_as(WriteRule::Ordinary, path.as_ref(), content.as_ref())
}

/// Writes a file whose content is ready.
///
/// # Errors
/// If the file cannot be written.
pub fn write_file_as(rule: WriteRule, path: &Path, content: &[u8]) -> io::Result<()> {
    if rule.follows_links() && is_stream(path) {
        return place::open_stream(path)?.write_all(content);
    }
    let mut draft = FileDraft::begin(rule, path)?;
    draft.file().write_all(content)?;
    draft.finish()
}

impl WriteRule {
    fn follows_links(self) -> bool {
        matches!(self, WriteRule::Ordinary | WriteRule::Precious)
    }
}

/// The future content of a file. A draft that is dropped or interrupted leaves no trace.
pub struct FileDraft {
    draft: TemporaryFile,
    rule: WriteRule,
    delivery: DraftDelivery,
}

enum DraftDelivery {
    Rename(PathBuf),
    InPlace(PathBuf),
    Stream(File),
}

impl FileDraft {
    /// Creates an empty draft. For a named pipe, waits until it has a reader.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn begin(rule: WriteRule, path: &Path) -> io::Result<FileDraft> {
        if rule.follows_links() && is_stream(path) {
            let delivery = DraftDelivery::Stream(place::open_stream(path)?);
            return Ok(FileDraft { draft: TemporaryFile::spool()?, rule, delivery });
        }
        let target = if rule.follows_links() { place::follow_links(path)? } else { path.into() };
        let old = fs::symlink_metadata(&target).ok();
        let names_directory = target.as_os_str().as_encoded_bytes().ends_with(b"/");
        if names_directory || old.as_ref().is_some_and(fs::Metadata::is_dir) {
            return Err(io::Error::from_raw_os_error(libc::EISDIR));
        }
        let mode = match rule {
            WriteRule::Fresh(mode) => mode,
            WriteRule::OnlyNew => EVERYONE,
            WriteRule::Ordinary if old.is_none() => EVERYONE,
            WriteRule::Ordinary | WriteRule::Precious => OWNER_ONLY,
        };
        let (draft, delivery) = match TemporaryFile::beside(&target, mode) {
            Ok(draft) => (draft, DraftDelivery::Rename(target)),
            Err(error) if old.is_some() && may_overwrite(rule, &error) => {
                OpenOptions::new().write(true).open(&target)?;
                (TemporaryFile::spool()?, DraftDelivery::InPlace(target))
            }
            Err(error) => return Err(error),
        };
        Ok(FileDraft { draft, rule, delivery })
    }

    /// The draft. It is always a regular file, so a writer can seek in it.
    pub fn file(&mut self) -> &mut File {
        &mut self.draft.file
    }

    /// The name of the draft, for a writer that opens it by itself.
    pub fn path(&self) -> &Path {
        &self.draft.path
    }

    /// Makes the draft the content of the file, durably.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn finish(self) -> io::Result<()> {
        let FileDraft { mut draft, rule, delivery } = self;
        match delivery {
            DraftDelivery::Stream(mut stream) => draft.copy_to(&mut stream),
            DraftDelivery::InPlace(target) => overwrite(&mut draft, &target),
            DraftDelivery::Rename(target) => match rename(&draft, rule, &target) {
                Err(error) if may_overwrite(rule, &error) => overwrite(&mut draft, &target),
                renamed => renamed.and_then(|()| sync_directory_of(&target)),
            },
        }
    }
}

fn may_overwrite(rule: WriteRule, error: &io::Error) -> bool {
    rule == WriteRule::Ordinary && IN_PLACE_AFTER.contains(&error.kind())
}

fn overwrite(draft: &mut TemporaryFile, target: &Path) -> io::Result<()> {
    draft.copy_to(&mut OpenOptions::new().write(true).truncate(true).open(target)?)
}

fn rename(draft: &TemporaryFile, rule: WriteRule, target: &Path) -> io::Result<()> {
    if let Some(old) = fs::metadata(target).ok().filter(|_| rule.follows_links()) {
        // A service must still read a file that root has changed. Only root can keep the owner, and
        // some file systems have no modes.
        _ = fchown(&draft.file, None, Some(old.gid()));
        _ = fchown(&draft.file, Some(old.uid()), None);
        _ = draft.file.set_permissions(old.permissions());
    }
    draft.file.sync_all()?;
    if rule == WriteRule::OnlyNew {
        match fs::hard_link(&draft.path, target) {
            // Some file systems have no hard links.
            Err(_) if fs::symlink_metadata(target).is_err() => {}
            linked => return linked,
        }
    }
    fs::rename(&draft.path, target)
}

fn sync_directory_of(file: &Path) -> io::Result<()> {
    // A directory can be writable but not readable, and some file systems cannot sync one.
    let impossible = [ErrorKind::PermissionDenied, ErrorKind::InvalidInput, ErrorKind::Unsupported];
    match File::open(place::directory_of(file)).and_then(|directory| directory.sync_all()) {
        Err(error) if impossible.contains(&error.kind()) => Ok(()),
        synced => synced,
    }
}

/// An input that can be read several times. That of a pipe is a private, temporary copy.
pub struct RereadableInput {
    given: PathBuf,
    copy: Option<TemporaryFile>,
}

impl RereadableInput {
    /// Reads a pipe to its end. Does not touch a regular file.
    ///
    /// # Errors
    /// As for [`open_input`], or if the directory for temporary files lacks room.
    pub fn open(path: &Path) -> io::Result<RereadableInput> {
        if !is_stream(path) {
            return Ok(RereadableInput { given: path.into(), copy: None });
        }
        let (mut input, mut copy) = (open_input(path)?, TemporaryFile::spool()?);
        io::copy(&mut input, &mut copy.file).map_err(temporary::spool_error)?;
        Ok(RereadableInput { given: path.into(), copy: Some(copy) })
    }

    /// The name that the user has given, for messages.
    pub fn name(&self) -> &Path {
        &self.given
    }

    /// The regular file with the content.
    pub fn path(&self) -> &Path {
        self.copy.as_ref().map_or(&self.given, |copy| &copy.path)
    }
}

#[cfg(test)]
mod tests;
