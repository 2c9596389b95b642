//! What a descriptor can refer to.

use super::Process;
use super::pipes::PipeEnd;
use super::watchers::{ChangedDescriptors, Watchers};
use labrpc::lock;
use libc::{O_ACCMODE, O_APPEND, O_NONBLOCK, c_int};
use sim_streams::SocketAddrV4;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::task::Waker;

/// What one or more descriptors refer to.
pub(super) struct Description {
    pub(super) object: Object,
    /// As `F_GETFL` returns them.
    pub(super) flags: AtomicI32,
    pub(super) watchers: Arc<Watchers>,
    /// Wakes the watchers.
    pub(super) waker: Waker,
    pub(super) owner: Weak<Process>,
}

pub(super) enum Object {
    /// With its number in `sim-posix`.
    File(u32),
    Socket(Socket),
    Pipe(PipeEnd),
    /// An `eventfd`.
    Counter(AtomicU64),
    Epoll(Arc<Epoll>),
    Device(Device),
    /// A copy of a Unix socket of the real process. tokio's signals arrive through one.
    RealSocket(c_int),
}

#[derive(Clone, Copy)]
pub(super) enum Device {
    Null,
    Random,
    /// Its lines appear in the trace.
    Output,
}

impl Description {
    pub(super) fn new(object: Object, flags: c_int, owner: Weak<Process>) -> Arc<Description> {
        let watchers = match &object {
            Object::Pipe(end) => end.watchers.clone(),
            Object::Epoll(epoll) => epoll.changed.watchers.clone(),
            _ => Arc::default(),
        };
        let flags = AtomicI32::new(flags & (O_ACCMODE | O_NONBLOCK | O_APPEND));
        Arc::new(Description { object, flags, waker: watchers.clone().into(), watchers, owner })
    }

    pub(super) fn blocks(&self) -> bool {
        self.flags.load(Relaxed) & O_NONBLOCK == 0
    }

    pub(super) fn set_blocking(&self, blocks: bool) {
        let others = self.flags.load(Relaxed) & !O_NONBLOCK;
        self.flags.store(if blocks { others } else { others | O_NONBLOCK }, Relaxed);
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        match (&self.object, self.owner.upgrade()) {
            (Object::File(file), Some(owner)) => lock(&owner.closed_files).push(*file),
            (Object::Socket(socket), Some(owner)) => _ = lock(&owner.sockets).close(socket.number),
            _ => {}
        }
    }
}

pub(super) struct Socket {
    /// In `sim-posix`.
    pub(super) number: u32,
    pub(super) domain: c_int,
    pub(super) kind: c_int,
    pub(super) state: Mutex<SocketState>,
}

#[derive(Clone, Default)]
pub(super) struct SocketState {
    /// A stream takes this address when it listens or connects.
    pub(super) bound: Option<SocketAddrV4>,
    /// Of a Unix socket: its own name, and that of its peer.
    pub(super) names: [Vec<u8>; 2],
    /// The bytes of each option that was set, by its level and its name.
    pub(super) options: BTreeMap<(c_int, c_int), Vec<u8>>,
}

#[derive(Default)]
pub(super) struct Epoll {
    pub(super) interests: Mutex<BTreeMap<c_int, Interest>>,
    pub(super) changed: Arc<ChangedDescriptors>,
}

pub(super) struct Interest {
    pub(super) description: Weak<Description>,
    /// `None` after the event of `EPOLLONESHOT`.
    pub(super) events: Option<c_int>,
    pub(super) data: u64,
}
