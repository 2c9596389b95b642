//! Open files. Reads and writes take no time, as with a page cache. A sync waits for the disk.

use super::errors::{EBADF, EINVAL, follows_linux, io_error, numbered, os_error};
use super::names::{self, Metadata, check_path, is_directory, name_of, on_disk};
use crate::machine::BootMachine;
use labrpc::{BlockingFile, lock};
use std::io::{self, ErrorKind, SeekFrom};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

/// The simulated disk is in the memory of the host.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// Reads a whole file. Fails if there is none.
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let name = name_of(&path)?;
    on_disk(|disk| {
        check_path(disk, path)?;
        names::check_place(disk, &name).and_then(|()| disk.read(&name).map_err(io_error))
    })
    .await
}

/// Like [`read`]. Also fails if the content is not UTF-8.
pub async fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    String::from_utf8(read(path).await?).map_err(|why| match follows_linux() {
        true => io::Error::new(ErrorKind::InvalidData, "stream did not contain valid UTF-8"),
        false => io::Error::new(ErrorKind::InvalidData, why),
    })
}

/// Creates or empties a file, and writes to it without a sync. Fails as [`File::create`] does.
pub async fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = File::create(path).await?;
    let result = file.write_now(content.as_ref()).map(drop);
    file.machine.run(async { result }).await
}

/// How to open a file.
#[derive(Clone, Debug, Default)]
pub struct OpenOptions {
    read: bool,
    write: bool,
    append: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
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
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let name = name_of(&path)?;
        let creates = self.create || self.create_new;
        let options = OpenOptions { write: self.write || self.append, ..*self };
        let is_invalid = match options.write {
            true => self.append && self.truncate && !self.create_new,
            false => !self.read || creates || self.truncate,
        };
        on_disk(|disk| {
            if is_invalid {
                return Err(ErrorKind::InvalidInput.into());
            }
            check_path(disk, path)?;
            match names::find(disk, &name)? {
                Some(_) if self.create_new => return Err(os_error(ErrorKind::AlreadyExists)),
                Some(it) if is_directory(&it) && options.write => {
                    return Err(os_error(ErrorKind::IsADirectory));
                }
                Some(_) if self.truncate => {
                    disk.open(&name).and_then(|it| it.truncate(0)).map_err(io_error)?;
                }
                None if creates => {
                    names::check_place(disk, &name)?;
                    disk.create(&name).map_err(io_error)?;
                }
                _ => {}
            }
            let name = names::existing(disk, &name)?;
            let machine = BootMachine::current();
            let id = machine.env.next_id_in_boot();
            lock(&machine.open_files).insert(id, name);
            Ok(File { machine, id, options, position: 0, has_yielded: false })
        })
        .await
    }
}

/// An open file. It follows a renaming. Unlike a real one, it fails once it is removed or replaced.
pub struct File {
    machine: Arc<BootMachine>,
    id: u64,
    options: OpenOptions,
    position: u64,
    has_yielded: bool,
}

impl File {
    /// Opens a file for reads, or a directory for a sync. Fails if there is none.
    pub async fn open(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().read(true).open(path).await
    }

    /// Creates or empties a file, for writes. Fails if its directory does not exist.
    pub async fn create(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().write(true).create(true).truncate(true).open(path).await
    }

    /// Makes the content of a file durable. For a directory, makes the names in it durable.
    pub async fn sync_all(&self) -> io::Result<()> {
        let disk = self.machine.env.disk();
        loop {
            let name = self.name()?;
            let sync = async {
                if is_directory(&name) {
                    disk.sync_dir_at(&name).await
                } else {
                    disk.sync(&name).await
                }
            };
            let result = self.machine.run(async { sync.await.map_err(io_error) }).await;
            // The disk syncs by name, and another task may have renamed the file meanwhile.
            if self.name()? == name {
                return result;
            }
        }
    }

    /// The same as [`sync_all`](Self::sync_all).
    pub async fn sync_data(&self) -> io::Result<()> {
        self.sync_all().await
    }

    /// Cuts the file, or extends it with zeros. Fails unless it is open for writes.
    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        on_disk(|_| {
            let file = self.content(self.options.write, EINVAL)?;
            file.truncate(limited(len)?).map_err(io_error)
        })
        .await
    }

    /// Describes the file.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        on_disk(|disk| Metadata::of(disk, &self.name()?)).await
    }

    fn name(&self) -> io::Result<String> {
        let why = "the simulated disk cannot use an open file that was removed or replaced";
        let name = lock(&self.machine.open_files).get(&self.id).cloned();
        name.ok_or_else(|| io::Error::new(ErrorKind::Unsupported, why))
    }

    /// Fails with `errno` if the access is not allowed.
    fn content(&self, is_allowed: bool, errno: i32) -> io::Result<Box<dyn BlockingFile>> {
        let name = self.name()?;
        match (is_allowed, is_directory(&name)) {
            (true, false) => self.machine.env.blocking_disk().open(&name).map_err(io_error),
            (true, true) => Err(os_error(ErrorKind::IsADirectory)),
            (false, true) => Err(numbered(errno, ErrorKind::IsADirectory.into())),
            (false, false) => {
                let why = format!("`{name}` is not open for this kind of access");
                Err(numbered(errno, io::Error::other(why)))
            }
        }
    }

    /// tokio gives a read or a write to another thread, so other tasks run between two of them.
    fn poll_turn(&mut self, context: &Context<'_>) -> Poll<()> {
        if std::mem::take(&mut self.has_yielded) {
            return Poll::Ready(());
        }
        self.has_yielded = true;
        context.waker().wake_by_ref();
        Poll::Pending
    }

    fn read_now(&mut self, into: &mut ReadBuf<'_>) -> io::Result<()> {
        let file = self.content(self.options.read, EBADF)?;
        let left = file.size().map_err(io_error)?.saturating_sub(self.position);
        let len = into.remaining().min(left as usize);
        if len > 0 {
            file.read_at(self.position, into.initialize_unfilled_to(len)).map_err(io_error)?;
        }
        into.advance(len);
        self.position += len as u64;
        Ok(())
    }

    /// On a full disk, writes what fits and then fails. A short count would be wrong, because
    /// tokio's thread goes on with the rest.
    fn write_now(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let file = self.content(self.options.write, EBADF)?;
        let size = file.size().map_err(io_error)?;
        let mut at = if self.options.append { size } else { self.position };
        limited(at.saturating_add(bytes.len() as u64))?;
        let free = self.machine.env.blocking_disk().free_bytes().filter(|_| follows_linux());
        let space = free.unwrap_or(u64::MAX).saturating_add(size.saturating_sub(at));
        let (fitting, rest) = bytes.split_at(space.min(bytes.len() as u64) as usize);
        for part in [fitting, rest].into_iter().filter(|it| !it.is_empty()) {
            file.write_at(at, part).map_err(io_error)?;
            at += part.len() as u64;
            self.position = at;
        }
        Ok(bytes.len())
    }
}

fn limited(len: u64) -> io::Result<u64> {
    if len <= MAX_FILE_BYTES { Ok(len) } else { Err(os_error(ErrorKind::FileTooLarge)) }
}

impl Drop for File {
    fn drop(&mut self) {
        lock(&self.machine.open_files).remove(&self.id);
    }
}

impl AsyncRead for File {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_turn(context));
        self.machine.clone().poll(context, |_| Poll::Ready(self.read_now(into)))
    }
}

impl AsyncWrite for File {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_turn(context));
        self.machine.clone().poll(context, |_| Poll::Ready(self.write_now(bytes)))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        let (base, distance) = match to {
            SeekFrom::Start(at) => (at, 0),
            SeekFrom::Current(by) => (self.position, by),
            // This function cannot wait, so `poll_complete` stops a crashed process.
            SeekFrom::End(_) if self.machine.has_crashed() => return Ok(()),
            SeekFrom::End(by) => (self.content(true, EBADF)?.size().map_err(io_error)?, by),
        };
        let position = base.checked_add_signed(distance);
        self.position = position.ok_or_else(|| os_error(ErrorKind::InvalidInput))?;
        Ok(())
    }

    fn poll_complete(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<u64>> {
        if self.machine.has_crashed() { Poll::Pending } else { Poll::Ready(Ok(self.position)) }
    }
}
