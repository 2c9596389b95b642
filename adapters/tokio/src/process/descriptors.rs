//! The descriptors of a run, and the calls that apply to all kinds.
//!
//! No number is used twice, so a descriptor that reaches another node through a static is noticed.

#![allow(non_upper_case_globals, reason = "the names of the calls are those of C")]

use super::Process;
use super::calls::refusal;
use super::errors::{Answer, CallError, from_linux};
use super::objects::{Description, Device, Object};
use super::paths::real_path_of;
use super::pipes::PipeEnd;
use crate::os::{Address, SystemCall};
use labrpc::lock;
use libc::*;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};

/// The lower numbers are those of the real process.
const FIRST: c_int = 100_000;

// tidy: allow(pure): a static of a library can keep a descriptor of an earlier run.
static NEXT: AtomicI32 = AtomicI32::new(FIRST);

pub(super) struct DescriptorTable {
    open: Mutex<BTreeMap<c_int, Arc<Description>>>,
    /// The descriptors before this one belong to earlier runs.
    first: c_int,
}

impl Default for DescriptorTable {
    fn default() -> DescriptorTable {
        let device = |it| Description::new(Object::Device(it), O_RDWR, Weak::new());
        let standard = (0..).zip([Device::Null, Device::Output, Device::Output].map(device));
        DescriptorTable { open: Mutex::new(standard.collect()), first: NEXT.load(Relaxed) }
    }
}

impl DescriptorTable {
    fn insert(&self, description: Arc<Description>) -> usize {
        let number = NEXT.fetch_add(1, Relaxed);
        lock(&self.open).insert(number, description);
        number as usize
    }
}

/// The domain of a descriptor of the real process, if it is a socket.
fn real_domain(call: &SystemCall) -> Option<c_int> {
    let mut domain: c_int = 0;
    let mut len = size_of::<c_int>() as socklen_t;
    let arguments = [SOL_SOCKET as usize, SO_DOMAIN as _, &raw mut domain as _, &raw mut len as _];
    let mut query = (1..).zip(arguments).fold(*call, |query, (nth, it)| query.with(nth, it));
    query.number = SYS_getsockopt;
    (query.on_real_machine() == 0).then_some(domain)
}

fn only_reads(call: &SystemCall) -> bool {
    match call.number {
        SYS_fcntl => [F_DUPFD, F_DUPFD_CLOEXEC, F_GETFD, F_SETFD, F_GETFL].contains(&call.int(1)),
        SYS_ioctl => [TCGETS, TCGETS2, FIOCLEX].contains(&(call.int(1) as Ioctl)),
        SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_lseek | SYS_getdents64
        | SYS_fstat | SYS_newfstatat | SYS_statx | SYS_fstatfs | SYS_fadvise64 | SYS_close
        | SYS_dup => true,
        _ => false,
    }
}

impl Process {
    /// A node may read any real file that is open, but may change only those that the test allows.
    pub(super) fn check_real_file(&self, descriptor: c_int, only_reads: bool) -> Answer<()> {
        let path = (!only_reads).then(|| real_path_of(descriptor)).flatten();
        match path.filter(|it| !self.machine.cluster.options.allows(it)) {
            Some(path) => Err(CallError::Unsupported(format!(
                "does more than read `{}`, a real file",
                path.display()
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn open(self: &Arc<Self>, object: Object, flags: c_int) -> usize {
        let description = Description::new(object, flags, Arc::downgrade(self));
        self.machine.cluster.descriptors.insert(description)
    }

    pub(super) fn pipe(self: &Arc<Self>, out: Address, flags: c_int) -> Answer {
        let [reader, writer] = PipeEnd::pair(false).map(Object::Pipe);
        out.write([
            self.open(reader, flags) as c_int,
            self.open(writer, flags | O_WRONLY) as c_int,
        ])?;
        Ok(0)
    }

    pub(super) fn socket_pair(self: &Arc<Self>, kind: c_int, out: Address) -> Answer {
        if kind & !(SOCK_NONBLOCK | SOCK_CLOEXEC) != SOCK_STREAM {
            return Err(CallError::unsupported("opens a pair of sockets that are no streams"));
        }
        let open = |end| self.open(Object::Pipe(end), kind & SOCK_NONBLOCK | O_RDWR) as c_int;
        out.write(PipeEnd::pair(true).map(open))?;
        Ok(0)
    }

    pub(super) fn counter(self: &Arc<Self>, count: u32, flags: c_int) -> Answer {
        if flags & EFD_SEMAPHORE != 0 {
            return Err(CallError::unsupported("uses an `eventfd` as a semaphore"));
        }
        Ok(self.open(Object::Counter(u64::from(count).into()), flags | O_RDWR))
    }

    /// `None` for a descriptor of the real process.
    pub(super) fn description(&self, number: c_int) -> Answer<Option<Arc<Description>>> {
        let table = &self.machine.cluster.descriptors;
        let Some(description) = lock(&table.open).get(&number).cloned() else {
            return match number {
                ..FIRST => Ok(None),
                // Only the waker of a dead task can still have it.
                _ if number < table.first => {
                    Ok(Some(Description::new(Object::Device(Device::Null), O_RDWR, Weak::new())))
                }
                _ => Err(EBADF.into()),
            };
        };
        let is_own = std::ptr::eq(description.owner.as_ptr(), self);
        if !is_own && matches!(description.object, Object::File(_) | Object::Socket(_)) {
            let what = "uses a file or a socket that another node or an earlier boot has opened; \
                        all of them share the program's statics";
            return Err(CallError::unsupported(what));
        }
        Ok(Some(description))
    }

    /// A call whose first argument is a descriptor of the real process.
    pub(super) fn real_descriptor_call(self: &Arc<Self>, call: &SystemCall) -> Answer {
        let is_copy = call.number == SYS_dup
            || call.number == SYS_fcntl && [F_DUPFD, F_DUPFD_CLOEXEC].contains(&call.int(1));
        match real_domain(call) {
            None => {
                self.check_real_file(call.int(0), only_reads(call))?;
                let result = from_linux(call.on_real_machine())?;
                let open = &mut *lock(&self.real_files);
                open.retain(|it| call.number != SYS_close || *it != call.int(0));
                open.extend(is_copy.then_some(result as c_int));
                Ok(result)
            }
            Some(AF_UNIX) if is_copy => Ok(self.open(Object::RealSocket(call.int(0)), O_NONBLOCK)),
            Some(AF_UNIX) if [SYS_write, SYS_sendto].contains(&call.number) => {
                let result = call.on_real_machine();
                let open = lock(&self.machine.cluster.descriptors.open);
                let copies = open.values().filter(|it| matches!(it.object, Object::RealSocket(_)));
                copies.for_each(|it| it.waker.wake_by_ref());
                from_linux(result)
            }
            Some(_) => Err(CallError::unsupported("uses a socket that was opened before the run")),
        }
    }

    pub(super) async fn descriptor_call(self: &Arc<Self>, call: &SystemCall) -> Answer {
        let number = call.int(0);
        let Some(description) = self.description(number)? else {
            return self.real_descriptor_call(call);
        };
        let table = &self.machine.cluster.descriptors;
        match (call.number, call.int(1), &description.object) {
            (SYS_close, ..) if number >= FIRST => drop(lock(&table.open).remove(&number)),
            (SYS_close, ..) | (SYS_fcntl, F_SETFD, _) => {}
            (SYS_dup, ..) | (SYS_fcntl, F_DUPFD | F_DUPFD_CLOEXEC, _) => {
                return Ok(table.insert(description));
            }
            (SYS_fcntl, F_GETFD, _) => return Ok(FD_CLOEXEC as usize),
            (SYS_fcntl, F_GETFL, _) => return Ok(description.flags.load(Relaxed) as usize),
            (SYS_fcntl, F_SETFL, _) => description.set_blocking(call.int(2) & O_NONBLOCK == 0),
            (SYS_ioctl, request, _) => match request as Ioctl {
                FIONBIO => description.set_blocking(call.address(2).read::<c_int>()? == 0),
                FIOCLEX | FIONCLEX => {}
                TCGETS | TCGETS2 | TIOCGWINSZ => return Err(ENOTTY.into()),
                _ => return Err(CallError::Unsupported(format!("uses the ioctl {request:#x}"))),
            },
            (.., Object::File(file)) => return self.file_call(*file, call).await,
            (SYS_fstat | SYS_newfstatat | SYS_statx, _, object) => {
                let mode = match object {
                    Object::Socket(_) | Object::RealSocket(_) => S_IFSOCK,
                    Object::Pipe(_) => S_IFIFO,
                    _ => S_IFCHR,
                };
                return super::files::write_status(call, mode | 0o666, [0; 8]);
            }
            (SYS_lseek, ..) => return Err(ESPIPE.into()),
            (SYS_fsync | SYS_fdatasync, ..) => return Err(EINVAL.into()),
            (.., Object::Socket(socket)) => {
                return self.socket_call(&description, socket, call).await;
            }
            (SYS_shutdown, how, Object::Pipe(end)) => end.shut_down(how),
            _ => return Err(refusal(call)),
        }
        Ok(0)
    }
}
