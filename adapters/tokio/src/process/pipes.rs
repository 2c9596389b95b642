//! Pipes, pairs of sockets and counters, with which the threads of a process wake each other.

use super::Process;
use super::descriptors::Object;
use super::errors::{Answer, CallError};
use super::polling::Watchers;
use crate::os::Address;
use labrpc::lock;
use libc::{EAGAIN, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, c_int};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::Wake;

const CAPACITY: usize = 64 << 10;

#[derive(Default)]
struct Pipe {
    bytes: VecDeque<u8>,
    /// At either end.
    is_closed: bool,
}

pub(super) struct PipeEnd {
    input: Option<Arc<Mutex<Pipe>>>,
    output: Option<Arc<Mutex<Pipe>>>,
    /// Of both ends.
    pub(super) watchers: Arc<Watchers>,
}

impl PipeEnd {
    pub(super) fn read(&self, into: &mut [u8], only_peeks: bool) -> Answer {
        let pipe = &mut *lock(self.input.as_ref().ok_or(libc::EBADF)?);
        if pipe.bytes.is_empty() && !pipe.is_closed {
            return Err(EAGAIN.into());
        }
        let len = into.len().min(pipe.bytes.len());
        into[..len].copy_from_slice(&pipe.bytes.make_contiguous()[..len]);
        if !only_peeks {
            pipe.bytes.drain(..len);
            self.watchers.wake_by_ref();
        }
        Ok(len)
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Answer {
        let pipe = &mut *lock(self.output.as_ref().ok_or(libc::EBADF)?);
        let len = bytes.len().min(CAPACITY - pipe.bytes.len());
        if pipe.is_closed {
            return Err(libc::EPIPE.into());
        } else if len == 0 && !bytes.is_empty() {
            return Err(EAGAIN.into());
        }
        pipe.bytes.extend(&bytes[..len]);
        self.watchers.wake_by_ref();
        Ok(len)
    }

    pub(super) fn readiness(&self) -> c_int {
        let input = self.input.as_ref().map_or(0, |pipe| match &*lock(pipe) {
            Pipe { is_closed: true, .. } if self.output.is_some() => EPOLLIN | EPOLLRDHUP,
            Pipe { is_closed: true, .. } => EPOLLIN | EPOLLHUP,
            Pipe { bytes, .. } => EPOLLIN * c_int::from(!bytes.is_empty()),
        });
        let pipe = self.output.as_ref().map(|it| lock(it));
        input
            | EPOLLOUT
                * c_int::from(pipe.is_some_and(|it| it.is_closed || it.bytes.len() < CAPACITY))
    }

    pub(super) fn shut_down(&self, how: c_int) {
        let input = self.input.iter().filter(|_| how != libc::SHUT_WR);
        let output = self.output.iter().filter(|_| how != libc::SHUT_RD);
        input.chain(output).for_each(|it| lock(it).is_closed = true);
        self.watchers.wake_by_ref();
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        self.shut_down(libc::SHUT_RDWR);
    }
}

impl Process {
    pub(super) fn pipe(self: &Arc<Self>, out: Address, flags: c_int) -> Answer {
        self.open_ends(None, [flags | libc::O_RDONLY, flags | libc::O_WRONLY], out)
    }

    pub(super) fn socket_pair(self: &Arc<Self>, kind: c_int, out: Address) -> Answer {
        if kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) != libc::SOCK_STREAM {
            return Err(CallError::unsupported("opens a pair of sockets that are no streams"));
        }
        self.open_ends(Some(Arc::default()), [kind & libc::SOCK_NONBLOCK | libc::O_RDWR; 2], out)
    }

    fn open_ends(
        self: &Arc<Self>,
        back: Option<Arc<Mutex<Pipe>>>,
        flags: [c_int; 2],
        out: Address,
    ) -> Answer {
        let forth = Some(Arc::default());
        let watchers = Arc::<Watchers>::default();
        let open = |input, output, flags| {
            let end = PipeEnd { input, output, watchers: watchers.clone() };
            self.open(Object::Pipe(end), flags) as c_int
        };
        out.write([open(forth.clone(), back.clone(), flags[0]), open(back, forth, flags[1])])?;
        Ok(0)
    }

    pub(super) fn counter(self: &Arc<Self>, count: u32, flags: c_int) -> Answer {
        if flags & libc::EFD_SEMAPHORE != 0 {
            return Err(CallError::unsupported("uses an `eventfd` as a semaphore"));
        }
        Ok(self.open(Object::Counter(u64::from(count).into()), flags | libc::O_RDWR))
    }
}
