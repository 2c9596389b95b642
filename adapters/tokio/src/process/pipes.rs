//! Pipes and pairs of sockets, with which the threads of a process wake each other.

use super::errors::Answer;
use super::watchers::Watchers;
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
    /// The first end reads what the second writes. For sockets, the reverse holds too.
    pub(super) fn pair(is_socket: bool) -> [PipeEnd; 2] {
        let forth = Some(Arc::default());
        let back = is_socket.then(Arc::default);
        let watchers = Arc::<Watchers>::default();
        let first =
            PipeEnd { input: forth.clone(), output: back.clone(), watchers: watchers.clone() };
        [first, PipeEnd { input: back, output: forth, watchers }]
    }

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
        let has_room = |pipe: &Pipe| pipe.is_closed || pipe.bytes.len() < CAPACITY;
        let is_writable = self.output.as_ref().is_some_and(|it| has_room(&lock(it)));
        if is_writable { input | EPOLLOUT } else { input }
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
