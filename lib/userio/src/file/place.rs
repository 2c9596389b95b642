//! What a name stands for: a file, perhaps behind links, or a stream.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The name of standard input. It works here even if the system cannot open it, as for a socket.
pub const STANDARD_INPUT: &str = "/dev/stdin";
/// Likewise for standard output.
pub const STANDARD_OUTPUT: &str = "/dev/stdout";
/// As in Linux.
const MAX_LINKS: usize = 40;

pub(super) fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The name at the end of a chain of links, which need not exist. The chain ends at a descriptor.
pub(super) fn follow_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_path_buf();
    for _ in 0..MAX_LINKS {
        match fs::read_link(&path) {
            Ok(next) if !is_descriptor(&path) => path = directory_of(&path).join(next),
            _ => return Ok(path),
        }
    }
    Err(io::Error::from_raw_os_error(libc::ELOOP))
}

/// Whether a name stands for a file that a process has open, as `/dev/fd/3` does.
fn is_descriptor(path: &Path) -> bool {
    let has_descriptors =
        |it: PathBuf| it.ends_with("fd") && (it.starts_with("/proc") || it == Path::new("/dev/fd"));
    [STANDARD_INPUT, STANDARD_OUTPUT].map(Path::new).contains(&path)
        || directory_of(path).canonicalize().is_ok_and(has_descriptors)
}

/// Whether each write would add to the earlier ones, as with a pipe, a device or `/dev/stdout`.
pub fn is_stream(path: &Path) -> bool {
    follow_links(path).is_ok_and(|it| is_descriptor(&it))
        || fs::metadata(path).is_ok_and(|it| !it.is_file() && !it.is_dir())
}

/// Whether what is written to `path` would mix with what the program prints.
pub fn is_standard_output(path: &Path) -> bool {
    let id = |it: fs::Metadata| (it.dev(), it.ino());
    let is_same =
        || Ok::<_, io::Error>(id(fs::metadata(path)?) == id(own(io::stdout())?.metadata()?));
    path == Path::new(STANDARD_OUTPUT) || is_stream(path) && is_same().unwrap_or(false)
}

fn own(stream: impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}

pub(super) fn open_stream(path: &Path) -> io::Result<File> {
    if is_standard_output(path) {
        return own(io::stdout());
    }
    // The shell has already emptied the file behind a descriptor, unless the user wrote `>>`.
    let is_file = fs::metadata(path)?.is_file();
    OpenOptions::new().write(true).append(is_file).open(path)
}

/// Opens a file or a stream with data that no person types.
///
/// # Errors
/// If it cannot be opened, or is a terminal.
pub fn open_input(path: &Path) -> io::Result<File> {
    let file = if path == Path::new(STANDARD_INPUT) { own(io::stdin()) } else { File::open(path) }?;
    if file.is_terminal() {
        return Err(io::Error::other("it is a terminal; name a file, or use a pipe"));
    }
    Ok(file)
}
