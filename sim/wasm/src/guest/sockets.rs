//! The descriptors for which a guest waits in `poll_oneoff`: sockets, and syncs in progress.
//! No call on them blocks.

use super::memory::{Errno, WasiResult};
use sim_streams::internal::{ByteStream, SocketAddrV4, StreamError, StreamListener};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

pub(super) const SOCKETS: Range<u32> = 1024..3072;
/// The type of such a file in WASI.
pub(super) const SOCKET: u64 = 6;

// The level and the number of socket options on Linux.
const SO_KEEPALIVE: (u32, u32) = (1, 9);
const SO_LINGER: (u32, u32) = (1, 13);
const TCP_KEEPIDLE: (u32, u32) = (6, 4);
const TCP_KEEPINTVL: (u32, u32) = (6, 5);
const TCP_KEEPCNT: (u32, u32) = (6, 6);

pub(super) enum Pollable {
    Listener(StreamListener),
    Stream(ByteStream),
    Sync(Pin<Box<dyn Future<Output = WasiResult> + Send>>),
    Synced(WasiResult),
}

#[derive(Default)]
pub(super) struct GuestSockets(BTreeMap<u32, Pollable>);

impl From<StreamError> for Errno {
    fn from(error: StreamError) -> Errno {
        match error {
            StreamError::Refused => Errno::ConnectionRefused,
            StreamError::Reset => Errno::ConnectionReset,
            StreamError::TimedOut => Errno::TimedOut,
            StreamError::BrokenPipe => Errno::BrokenPipe,
            StreamError::Unreachable => Errno::NetworkUnreachable,
            StreamError::AddressInUse => Errno::AddressInUse,
            StreamError::AddressNotAvailable => Errno::AddressNotAvailable,
        }
    }
}

fn at_once<T>(call: impl FnOnce(&Context<'_>) -> Poll<Result<T, StreamError>>) -> WasiResult<T> {
    match call(&Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => Ok(outcome?),
        Poll::Pending => Err(Errno::Again),
    }
}

impl GuestSockets {
    pub(super) fn has(&self, descriptor: u32) -> bool {
        self.0.contains_key(&descriptor)
    }

    pub(super) fn add(&mut self, entry: Pollable) -> WasiResult<usize> {
        let free = SOCKETS.into_iter().find(|it| !self.has(*it)).ok_or(Errno::TooManyFiles)?;
        self.0.insert(free, entry);
        Ok(free as usize)
    }

    pub(super) fn close(&mut self, descriptor: u32) -> WasiResult {
        self.0.remove(&descriptor).map(drop).ok_or(Errno::BadDescriptor)
    }

    fn stream(&self, descriptor: u32) -> WasiResult<&ByteStream> {
        match self.0.get(&descriptor) {
            Some(Pollable::Stream(stream)) => Ok(stream),
            _ => Err(Errno::BadDescriptor),
        }
    }

    pub(super) fn addresses(&self, socket: u32) -> WasiResult<[SocketAddrV4; 2]> {
        match self.0.get(&socket) {
            Some(Pollable::Listener(listener)) => Ok([listener.address(); 2]),
            _ => Ok(self.stream(socket)?.addresses()?),
        }
    }

    pub(super) fn accept(&mut self, listener: u32) -> WasiResult<usize> {
        let Some(Pollable::Listener(listener)) = self.0.get(&listener) else {
            return Err(Errno::BadDescriptor);
        };
        let stream = at_once(|context| listener.poll_accept(context).map(Ok))?;
        self.add(Pollable::Stream(stream))
    }

    pub(super) fn read(&self, socket: u32, into: &mut [u8]) -> WasiResult<usize> {
        self.stream(socket).and_then(|it| at_once(|context| it.poll_read(context, into)))
    }

    pub(super) fn write(&self, socket: u32, bytes: &[u8]) -> WasiResult<usize> {
        self.stream(socket).and_then(|it| at_once(|context| it.poll_write(context, bytes)))
    }

    /// Sets a keep-alive option or the linger time of a connection. Other options have no effect.
    pub(super) fn set_option(&self, socket: u32, option: (u32, u32), value: u32) -> WasiResult {
        let Ok(stream) = self.stream(socket) else { return Ok(()) };
        let seconds = Duration::from_secs(value.into());
        let mut result = Ok(());
        match option {
            SO_LINGER => stream.set_reset_on_close(value == 0),
            SO_KEEPALIVE => stream.set_keep_alive(|it| it.is_enabled = value != 0),
            TCP_KEEPIDLE | TCP_KEEPINTVL | TCP_KEEPCNT => {
                stream.set_keep_alive(|it| match (option, value) {
                    (TCP_KEEPIDLE, 1..=32_767) => it.idle = seconds,
                    (TCP_KEEPINTVL, 1..=32_767) => it.interval = seconds,
                    (TCP_KEEPCNT, 1..=127) => it.probes = value,
                    _ => result = Err(Errno::Invalid),
                })
            }
            _ => {}
        }
        result
    }

    /// Bit 0 of `directions` is reading, and bit 1 is writing.
    pub(super) fn shut_down(&self, socket: u32, directions: u32) -> WasiResult {
        if directions & 1 != 0 {
            self.stream(socket)?.shut_down_reading();
        }
        if directions & 2 != 0 {
            self.stream(socket)?.shut_down_writing();
        }
        Ok(())
    }

    /// How a sync or an attempt to connect has ended, or `Again`.
    pub(super) async fn outcome(&mut self, descriptor: u32) -> WasiResult {
        match poll_fn(|context| Poll::Ready(self.poll(descriptor, false, context))).await {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => Err(Errno::Again),
        }
    }

    /// Ready if a read or a write would not fail with `Again`.
    pub(super) fn poll(
        &mut self,
        descriptor: u32,
        for_reading: bool,
        context: &mut Context<'_>,
    ) -> Poll<WasiResult> {
        let entry = self.0.get_mut(&descriptor).ok_or(Errno::BadDescriptor)?;
        match entry {
            Pollable::Listener(listener) => listener.poll_ready(context).map(Ok),
            Pollable::Stream(it) if for_reading => it.poll_readable(context)?.map(|_| Ok(())),
            Pollable::Stream(it) => it.poll_writable(context)?.map(|_| Ok(())),
            Pollable::Synced(outcome) => Poll::Ready(*outcome),
            Pollable::Sync(sync) => {
                let outcome = ready!(sync.as_mut().poll(context));
                *entry = Pollable::Synced(outcome);
                Poll::Ready(outcome)
            }
        }
    }
}
