//! The one way in which commands write a file for the user.
//!
//! The content goes to a temporary file in the same directory. A sync and a rename then put it in
//! place, so a reader finds all of the old content or all of the new, even after a crash. A pipe or
//! a device cannot be replaced, so it is opened and gets the content when that is complete.

mod place;
mod private;
mod temporary;

pub use place::{STANDARD_INPUT, STANDARD_OUTPUT, is_standard_output, is_stream, open_input};
pub use private::{hide_from_others, make_private};
pub use temporary::is_draft;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

const OWNER_ONLY: u32 = 0o600;
/// The umask limits this mode.
const EVERYONE: u32 = 0o666;

/// How a file treats what already has its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WriteRule {
    /// Follows links, and keeps the mode and the owner.
    Ordinary,
    /// Follows links and keeps the owner, who alone can read the file.
    Private,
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
        return rule.open_stream(path)?.write_all(content);
    }
    let mut draft = FileDraft::begin(rule, path)?;
    draft.file().write_all(content)?;
    draft.finish()
}

impl WriteRule {
    fn open_stream(self, path: &Path) -> io::Result<File> {
        let stream = place::open_stream(path)?;
        // For `> FILE`, the shell has created the file with the usual mode.
        if self == WriteRule::Private && stream.metadata()?.is_file() {
            _ = stream.set_permissions(fs::Permissions::from_mode(OWNER_ONLY));
        }
        Ok(stream)
    }

    fn follows_links(self) -> bool {
        matches!(self, WriteRule::Ordinary | WriteRule::Private)
    }
}

/// The future content of a file. If it is dropped unfinished, the file stays as it was.
pub struct FileDraft {
    temporary: NamedTempFile,
    rule: WriteRule,
    destination: DraftDestination,
}

enum DraftDestination {
    Name(PathBuf),
    Stream(File),
}

impl FileDraft {
    /// Creates an empty temporary file. For a named pipe, waits until it has a reader.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn begin(rule: WriteRule, path: &Path) -> io::Result<FileDraft> {
        if rule.follows_links() && is_stream(path) {
            let destination = DraftDestination::Stream(rule.open_stream(path)?);
            return Ok(FileDraft { temporary: temporary::spool()?, rule, destination });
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
            WriteRule::Ordinary | WriteRule::Private => OWNER_ONLY,
        };
        let temporary = temporary::beside(&target, mode)?;
        Ok(FileDraft { temporary, rule, destination: DraftDestination::Name(target) })
    }

    /// The temporary file. It is always a regular file, so a writer can seek in it.
    pub fn file(&mut self) -> &mut File {
        self.temporary.as_file_mut()
    }

    /// The name of the temporary file, for a writer that opens it by itself.
    pub fn path(&self) -> &Path {
        self.temporary.path()
    }

    /// Puts the content in place, durably.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn finish(self) -> io::Result<()> {
        let mut file = self.temporary.as_file();
        match self.destination {
            DraftDestination::Stream(mut stream) => {
                file.rewind()?;
                io::copy(&mut file, &mut stream)?;
                if stream.metadata()?.is_file() { stream.sync_all() } else { Ok(()) }
            }
            DraftDestination::Name(target) => {
                if self.rule.follows_links() {
                    inherit_access(file, &target, self.rule);
                }
                file.sync_all()?;
                match self.rule {
                    WriteRule::OnlyNew => self.temporary.persist_noclobber(&target)?,
                    _ => self.temporary.persist(&target)?,
                };
                sync_directory_of(&target)
            }
        }
    }
}

/// A service must still read a file that root has changed. Only root can keep the owner, and some
/// file systems have no modes.
fn inherit_access(file: &File, target: &Path, rule: WriteRule) {
    if let Ok(old) = fs::metadata(target) {
        _ = fchown(file, None, Some(old.gid()));
        _ = fchown(file, Some(old.uid()), None);
        if rule != WriteRule::Private {
            _ = file.set_permissions(old.permissions());
        }
    }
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
    copy: Option<NamedTempFile>,
}

impl RereadableInput {
    /// Lets `fill` copy a pipe into a private temporary file. Does not touch a regular file.
    ///
    /// # Errors
    /// As for [`open_input`], or if the directory for temporary files is full.
    pub fn open(
        path: &Path,
        fill: impl FnOnce(File, &Path) -> io::Result<()>,
    ) -> io::Result<RereadableInput> {
        if !is_stream(path) {
            return Ok(RereadableInput { given: path.into(), copy: None });
        }
        let input = open_input(path)?;
        let copy = temporary::spool()?;
        fill(input, copy.path()).map_err(temporary::spool_error)?;
        Ok(RereadableInput { given: path.into(), copy: Some(copy) })
    }

    /// The name that the user has given, for messages.
    pub fn name(&self) -> &Path {
        &self.given
    }

    /// The regular file with the content.
    pub fn path(&self) -> &Path {
        self.copy.as_ref().map_or(&self.given, NamedTempFile::path)
    }
}

#[cfg(test)]
mod tests;
