//! The calls that take a path. Most paths are on the simulated disk, and a few on the real one.

#![allow(non_upper_case_globals, reason = "the names of the calls are those of C")]

use super::Process;
use super::errors::{Answer, CallError, from_linux};
use super::file_names::{bytes_of, text_of};
use super::files::write_status;
use super::objects::{Device, Object};
use crate::os::SystemCall;
use crate::settings::normalized;
use labrpc::lock;
use labrpc::sim::paths::is_directory;
use libc::*;
use sim_posix::{Errno, ROOT};
use std::ffi::{CString, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Nodes may read these for their certificates, time zones and debug information.
const SYSTEM_PATHS: [&str; 5] = ["/etc", "/lib", "/lib64", "/usr", "/proc/self/exe"];
/// These would describe the real machine, so they do not exist.
const HIDDEN_PATHS: [&str; 2] = ["/proc", "/sys"];

enum Place {
    /// From the root of the node's disk, with what the test would mean by the same path.
    Disk(String, PathBuf),
    Real(CString),
    Device(Device),
}

fn path_of(text: &str) -> PathBuf {
    OsString::from_vec(bytes_of(text)).into()
}

/// As on Linux, `..` does not lead above the root.
fn below_root(path: &str) -> String {
    let mut depth = 0_u32;
    let stays = |part: &&str| match *part {
        "" | "." => true,
        ".." if depth == 0 => false,
        ".." => {
            depth -= 1;
            true
        }
        _ => {
            depth += 1;
            true
        }
    };
    Vec::from_iter(path.split('/').filter(stays)).join("/")
}

pub(super) fn real_path_of(descriptor: c_int) -> Option<PathBuf> {
    // tidy: allow(pure): the descriptor is that of a real file.
    std::fs::read_link(format!("/proc/self/fd/{descriptor}")).ok()
}

/// A backtrace reads the program, and the files beside it.
fn is_beside_program(path: &Path) -> bool {
    // tidy: allow(pure): this decides only which real files a node sees.
    std::env::current_exe().is_ok_and(|it| it.parent() == path.parent())
}

impl Process {
    pub(super) fn in_working_directory(&self, path: &[u8]) -> String {
        let path = text_of(path);
        if path.starts_with('/') { path } else { lock(&self.directory).clone() + &path }
    }

    pub(super) fn working_directory(&self, into: &mut [u8]) -> Answer {
        let mut bytes = normalized(&path_of(&lock(&self.directory))).into_os_string().into_vec();
        bytes.push(0);
        into.get_mut(..bytes.len()).ok_or(ERANGE)?.copy_from_slice(&bytes);
        Ok(bytes.len())
    }

    async fn absolute(&self, base: c_int, path: &[u8]) -> Answer<String> {
        if path.is_empty() {
            return Err(ENOENT.into());
        } else if base == AT_FDCWD || path.starts_with(b"/") {
            return Ok(self.in_working_directory(path));
        }
        let directory = match self.description(base)?.as_ref().map(|it| &it.object) {
            Some(Object::File(file)) => self.files().await.name(*file)?.to_owned(),
            Some(_) => return Err(ENOTDIR.into()),
            None => text_of(real_path_of(base).ok_or(EBADF)?.as_os_str().as_bytes()),
        };
        Ok(format!("/{directory}/{}", text_of(path)))
    }

    /// `nth` is the position of the path among the arguments, after that of its directory.
    async fn place(&self, call: &SystemCall, nth: usize, changes: bool) -> Answer<Place> {
        let base = nth.checked_sub(1).map_or(AT_FDCWD, |it| call.int(it));
        let text = call.address(nth).text()?;
        let given = self.absolute(base, text).await?;
        let path = normalized(&path_of(&given));
        let in_test = match base == AT_FDCWD && !text.starts_with(b"/") {
            true => normalized(&path_of(&given[1..])),
            false => path.clone(),
        };
        let real = |path: PathBuf| {
            Ok(Place::Real(CString::new(path.into_os_string().into_vec()).or(Err(EINVAL))?))
        };
        if self.machine.cluster.options.allows(&in_test) {
            return real(in_test);
        }
        let is_of_system = SYSTEM_PATHS.iter().any(|it| path.starts_with(it));
        Ok(match path.to_str().unwrap_or_default() {
            "/dev/null" => Place::Device(Device::Null),
            "/dev/random" | "/dev/urandom" => Place::Device(Device::Random),
            "/dev/stdout" | "/dev/stderr" => Place::Device(Device::Output),
            shown if is_of_system && changes => {
                let what = format!("changes `{shown}`, which is a path of the real system");
                return Err(CallError::Unsupported(what));
            }
            _ if is_of_system => return real(path),
            _ if HIDDEN_PATHS.iter().any(|it| path.starts_with(it)) => return Err(ENOENT.into()),
            shown if !changes && shown.contains("/deps/") && is_beside_program(&path) => {
                return real(path);
            }
            _ => Place::Disk(below_root(&given), in_test),
        })
    }

    pub(super) async fn path_call(self: &Arc<Self>, call: &SystemCall) -> Answer {
        let nth = usize::from(![SYS_statfs, SYS_chdir].contains(&call.number));
        let changes = match call.number {
            SYS_openat => call.int(2) & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC) != 0,
            SYS_newfstatat | SYS_statx | SYS_faccessat | SYS_faccessat2 | SYS_readlinkat
            | SYS_statfs => false,
            _ => true,
        };
        let place = self.place(call, nth, changes).await?;
        let renames = [SYS_renameat, SYS_renameat2].contains(&call.number);
        let target = if renames { Some(self.place(call, 3, true).await?) } else { None };
        match (place, target) {
            (Place::Real(_), _) if call.number == SYS_chdir => {
                Err(CallError::unsupported("makes a real directory its working directory"))
            }
            (Place::Real(path), None) => {
                let result = from_linux(call.with(nth, path.as_ptr() as usize).on_real_machine())?;
                lock(&self.real_files)
                    .extend((call.number == SYS_openat).then_some(result as c_int));
                Ok(result)
            }
            (Place::Real(from), Some(Place::Real(to))) => {
                let call = call.with(1, from.as_ptr() as usize).with(3, to.as_ptr() as usize);
                from_linux(call.on_real_machine())
            }
            (Place::Device(device), None) => match call.number {
                SYS_openat => Ok(self.open(Object::Device(device), call.int(2))),
                SYS_newfstatat | SYS_statx => write_status(call, S_IFCHR | 0o666, [0; 8]),
                _ => Err(EACCES.into()),
            },
            (Place::Disk(path, real), None) => {
                self.take_turns(1).await;
                let answer = self.disk_call(&path, call).await;
                if answer == Err(ENOENT.into()) && !changes {
                    self.mention_real_file(&path, &real);
                }
                answer
            }
            (Place::Disk(from, _), Some(Place::Disk(to, _))) => {
                self.take_turns(1).await;
                self.rename(&from, &to, call).await
            }
            _ => Err(EXDEV.into()),
        }
    }

    /// A service that lacks its configuration or its certificate would only report that.
    fn mention_real_file(&self, path: &str, real: &Path) {
        if real.is_file() {
            let warning = format!(
                "a node has not found `{path}`; to let it read `{}`, call `allow_real_path`",
                real.display()
            );
            labrpc::sim::print(format_args!("{warning}\n"));
            lock(&self.machine.cluster.counts).warnings.insert(warning);
        }
    }

    async fn disk_call(self: &Arc<Self>, path: &str, call: &SystemCall) -> Answer {
        let mut files = self.files().await;
        let path = files.resolve(ROOT, path.as_bytes())?;
        match call.number {
            SYS_openat if call.int(2) & O_TMPFILE == O_TMPFILE => return Err(EOPNOTSUPP.into()),
            SYS_openat => {
                let flags = call.int(2);
                let bits = |pairs: &[(c_int, u32)]| {
                    pairs.iter().filter(|it| flags & it.0 != 0).map(|it| it.1).sum::<u32>()
                };
                let how = bits(&[
                    (O_CREAT, sim_posix::CREATE),
                    (O_DIRECTORY, sim_posix::ONLY_DIRECTORY),
                    (O_EXCL, sim_posix::EXCLUSIVE),
                    (O_TRUNC, sim_posix::TRUNCATE),
                ]);
                let rights = match flags & O_ACCMODE {
                    O_RDONLY => sim_posix::MAY_READ,
                    O_WRONLY => sim_posix::MAY_WRITE,
                    _ => sim_posix::MAY_READ | sim_posix::MAY_WRITE,
                };
                let writing = bits(&[(O_APPEND, sim_posix::APPEND), (O_DSYNC, sim_posix::SYNC)]);
                let inode = files.find(&path).is_err().then(|| files.metadata.number(&path));
                let file = files.open(path, how, rights, writing).await?;
                let mode = Some(call.int(3) as u32 & 0o755);
                inode.into_iter().for_each(|new| files.metadata.change(new, |it| it.mode = mode));
                return Ok(self.open(Object::File(file), flags));
            }
            SYS_mkdirat => files.create_directory(path).await?,
            SYS_unlinkat => files.remove(path, call.int(2) & AT_REMOVEDIR != 0).await?,
            SYS_chdir => {
                let name = Some(files.find(&path)?).filter(|it| is_directory(it)).ok_or(ENOTDIR)?;
                *lock(&self.directory) = format!("/{name}");
            }
            _ => return files.metadata_call(&files.find(&path)?, call),
        }
        Ok(0)
    }

    async fn rename(&self, from: &str, to: &str, call: &SystemCall) -> Answer {
        let mut files = self.files().await;
        let [from, to] = [from, to].map(|it| files.resolve(ROOT, it.as_bytes()));
        let to = to?;
        match if call.number == SYS_renameat2 { call.int(4) as c_uint } else { 0 } {
            RENAME_NOREPLACE if files.find(&to) != Err(Errno::NotFound) => Err(EEXIST.into()),
            0 | RENAME_NOREPLACE => Ok(files.rename(from?, to).await.map(|()| 0)?),
            _ => Err(CallError::unsupported("exchanges two files, which is not simulated")),
        }
    }
}
