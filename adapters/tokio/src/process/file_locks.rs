//! The locks of files. A node has one process, so only its own descriptors can conflict.

use super::Process;
use super::errors::{Answer, CallError};
use super::files::{FilesInUse, RangeLock};
use crate::os::SystemCall;
use libc::{F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_UNLCK, F_WRLCK, LOCK_NB, c_int};
use std::time::Duration;

/// A thread that waits for a lock looks this often.
const RETRY: Duration = Duration::from_millis(10);

impl FilesInUse<'_> {
    fn lock_range(&mut self, file: u32, call: &SystemCall) -> Answer {
        let mut asked: libc::flock = call.address(2).read()?;
        let kind = c_int::from(asked.l_type);
        let end =
            if asked.l_len == 0 { i64::MAX } else { asked.l_start.saturating_add(asked.l_len) };
        let new = RangeLock { file, bytes: asked.l_start..end, is_exclusive: kind == F_WRLCK };
        let overlaps = |it: &RangeLock| it.bytes.start < end && new.bytes.start < it.bytes.end;
        let conflict = self.all.range_locks.iter().find(|it| {
            let is_other = it.file != file && self.name(it.file) == self.name(file);
            kind != F_UNLCK && is_other && overlaps(it) && (it.is_exclusive || new.is_exclusive)
        });
        if call.int(1) == F_OFD_GETLK {
            let held = |it: &RangeLock| if it.is_exclusive { F_WRLCK } else { libc::F_RDLCK };
            asked.l_type = conflict.map_or(F_UNLCK, held) as libc::c_short;
            call.address(2).write(asked)?;
            return Ok(0);
        } else if conflict.is_some() {
            return Err(libc::EAGAIN.into());
        }
        let locks = &mut self.all.range_locks;
        let replaced = Vec::from_iter(locks.extract_if(.., |it| it.file == file && overlaps(it)));
        for old in replaced {
            let rests = [old.bytes.start..new.bytes.start, end..old.bytes.end];
            let rests = rests.into_iter().filter(|it| !it.is_empty());
            locks.extend(rests.map(|bytes| RangeLock { bytes, ..old.clone() }));
        }
        locks.extend((kind != F_UNLCK).then_some(new));
        Ok(0)
    }
}

impl Process {
    /// `flock`, or `fcntl` with a command for locks.
    pub(super) async fn lock_call(&self, file: u32, call: &SystemCall) -> Answer {
        loop {
            let mut files = self.files().await;
            let (outcome, waits) = match (call.number, call.int(1)) {
                (libc::SYS_flock, mode) => {
                    let outcome = files.lock(file, (mode & !LOCK_NB) as u32);
                    (outcome.map(|()| 0).map_err(CallError::from), mode & LOCK_NB == 0)
                }
                (_, command @ (F_OFD_GETLK | F_OFD_SETLK | F_OFD_SETLKW)) => {
                    (files.lock_range(file, call), command == F_OFD_SETLKW)
                }
                // These belong to the process.
                (_, libc::F_SETLK | libc::F_SETLKW) => return Ok(0),
                (_, libc::F_GETLK) => {
                    return Ok(call.address(2).write(F_UNLCK as libc::c_short).map(|()| 0)?);
                }
                (_, other) => {
                    return Err(CallError::Unsupported(format!("uses the fcntl command {other}")));
                }
            };
            if !waits || outcome != Err(libc::EAGAIN.into()) {
                return outcome;
            }
            drop(files);
            self.machine.env.sleep(RETRY).await;
        }
    }
}
