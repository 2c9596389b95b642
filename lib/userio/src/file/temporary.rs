//! A file with a unique name that does not outlive its use.
//!
//! | the use ends with | the file is removed by |
//! |---|---|
//! | a result or an error | `drop` |
//! | Ctrl-C, SIGTERM or SIGHUP | a handler, unless the program handles the signal itself |
//! | SIGKILL, or a crash of the machine | the next draft for the same name |

use super::OWNER_ONLY;
use super::place::directory_of;
use std::ffi::{CString, OsStr, c_char, c_int};
use std::fs::{self, File, OpenOptions};
use std::hash::BuildHasher;
use std::io::{self, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::ptr::{null, null_mut};
use std::sync::atomic::AtomicPtr;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

const SUFFIX: &str = ".draft";
const RANDOM_DIGITS: usize = 16;
/// The name of a draft has only this many bytes of the file's name, so it is never too long.
const MAX_STEM: usize = 100;
/// An empty draft that is younger may be about to get its lock.
const TIME_TO_LOCK: Duration = Duration::from_secs(60);

/// The names that a fatal signal removes. The code that empties a slot owns its pointer.
static DOOMED: [AtomicPtr<c_char>; 256] = [const { AtomicPtr::new(null_mut()) }; 256];

pub(super) struct TemporaryFile {
    pub(super) path: PathBuf,
    pub(super) file: File,
    _removal: RemovalOnSignal,
}

/// Whether a name in a directory is that of a draft.
pub fn is_draft(name: &OsStr) -> bool {
    stem_of(name).is_some()
}

fn stem_of(draft: &OsStr) -> Option<&str> {
    let (stem, random) =
        draft.to_str()?.strip_prefix('.')?.strip_suffix(SUFFIX)?.rsplit_once('.')?;
    let is_random =
        random.len() == RANDOM_DIGITS && random.bytes().all(|it| it.is_ascii_hexdigit());
    is_random.then_some(stem)
}

impl TemporaryFile {
    pub(super) fn beside(target: &Path, mode: u32) -> io::Result<TemporaryFile> {
        let name = target.file_name().ok_or(io::Error::from_raw_os_error(libc::ENOENT))?;
        let name = name.to_string_lossy();
        let stem = name.char_indices().take_while(|(at, _)| *at < MAX_STEM).map(|(_, it)| it);
        let (stem, directory) = (String::from_iter(stem), directory_of(target));
        remove_abandoned(directory, &stem);
        #[expect(clippy::disallowed_types, reason = "the name must differ in each process")]
        let random = std::hash::RandomState::new().hash_one(std::process::id());
        let path = directory.join(format!(".{stem}.{random:0RANDOM_DIGITS$x}{SUFFIX}"));
        let removal = RemovalOnSignal::of(&path)?;
        let file =
            OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(&path)?;
        // The lock shows that the draft is in use. Without locks, no draft counts as abandoned.
        _ = file.try_lock();
        Ok(TemporaryFile { path, file, _removal: removal })
    }

    /// A private file in the directory for temporary files.
    pub(super) fn spool() -> io::Result<TemporaryFile> {
        TemporaryFile::beside(&std::env::temp_dir().join("shardlab"), OWNER_ONLY)
            .map_err(spool_error)
    }

    pub(super) fn copy_to(&mut self, target: &mut File) -> io::Result<()> {
        self.file.rewind()?;
        io::copy(&mut self.file, target)?;
        if target.metadata()?.is_file() { target.sync_all() } else { Ok(()) }
    }
}

pub(super) fn spool_error(error: io::Error) -> io::Error {
    let directory = std::env::temp_dir();
    let problem =
        format!("cannot keep a copy in `{}` (see `TMPDIR`): {error}", directory.display());
    io::Error::new(error.kind(), problem)
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.path);
    }
}

fn remove_abandoned(directory: &Path, stem: &str) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let is_old =
            |it: &fs::Metadata| it.modified().ok()?.elapsed().ok()?.checked_sub(TIME_TO_LOCK);
        let had_lock = |it: fs::Metadata| it.is_file() && (it.len() > 0 || is_old(&it).is_some());
        if stem_of(&entry.file_name()) == Some(stem)
            && entry.metadata().is_ok_and(had_lock)
            && File::open(entry.path()).is_ok_and(|file| file.try_lock_shared().is_ok())
        {
            _ = fs::remove_file(entry.path());
        }
    }
}

/// Keeps a name in a slot of [`DOOMED`], if one is free.
struct RemovalOnSignal(Option<&'static AtomicPtr<c_char>>);

#[allow(unsafe_code, reason = "only a signal handler can act before a signal ends the process")]
impl RemovalOnSignal {
    fn of(path: &Path) -> io::Result<RemovalOnSignal> {
        let name = CString::new(path.as_os_str().as_encoded_bytes())?.into_raw();
        for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
            if Self::handler_of(signal) == libc::SIG_DFL {
                // SAFETY: the action is initialized, and its handler is async-signal-safe.
                unsafe {
                    let mut action: libc::sigaction = std::mem::zeroed();
                    (action.sa_sigaction, action.sa_flags) = (Self::handler(), libc::SA_NODEFER);
                    libc::sigaction(signal, &raw const action, null_mut());
                }
            }
        }
        let slot =
            DOOMED.iter().find(|it| it.compare_exchange(null_mut(), name, SeqCst, SeqCst).is_ok());
        if slot.is_none() {
            Self::free(name);
        }
        Ok(RemovalOnSignal(slot))
    }

    fn free(name: *mut c_char) {
        if !name.is_null() {
            // SAFETY: the pointer comes from `into_raw`, and is in no slot.
            drop(unsafe { CString::from_raw(name) });
        }
    }

    fn handler() -> libc::sighandler_t {
        // A function can have several addresses, but a static has one value.
        static HANDLER: extern "C" fn(c_int) = RemovalOnSignal::on_signal;
        HANDLER as libc::sighandler_t
    }

    fn handler_of(signal: c_int) -> libc::sighandler_t {
        // SAFETY: zeros are a valid action, and the call only writes to it.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            libc::sigaction(signal, null(), &raw mut action);
            action.sa_sigaction
        }
    }

    extern "C" fn on_signal(signal: c_int) {
        // A later handler also calls the earlier one. The program then ends in its own way.
        if Self::handler_of(signal) != Self::handler() {
            return;
        }
        let names = DOOMED.iter().map(|slot| slot.swap(null_mut(), SeqCst));
        // SAFETY: these calls are async-signal-safe, and no other thread has the names any more.
        unsafe {
            names.filter(|name| !name.is_null()).for_each(|name| _ = libc::unlink(name));
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
            // The first process of a container survives that.
            libc::_exit(128 + signal);
        }
    }
}

impl Drop for RemovalOnSignal {
    fn drop(&mut self) {
        self.0.inspect(|slot| Self::free(slot.swap(null_mut(), SeqCst)));
    }
}
