//! The descriptors for which a guest polls: sockets, syncs and signals. No call on them blocks.

use crate::errors::{CallResult, Errno};
use bytes::Bytes;
use sim_streams::{
    ByteStream, DatagramSocket, SocketAddrV4, StreamError, StreamHost, StreamListener,
};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

pub const SOCKETS: Range<u32> = 1024..3072;
/// The type of such a file in WASI.
pub const SOCKET: u64 = 6;

// The level and the number of socket options on Linux.
const TCP: u32 = 6;
const SO_RCVBUF: (u32, u32) = (1, 8);
const SO_KEEPALIVE: (u32, u32) = (1, 9);
const SO_LINGER: (u32, u32) = (1, 13);
const TCP_KEEPIDLE: (u32, u32) = (6, 4);
const TCP_KEEPINTVL: (u32, u32) = (6, 5);
const TCP_KEEPCNT: (u32, u32) = (6, 6);
/// These succeed without an effect, because common libraries give up if they fail.
const IGNORED_OPTIONS: &[(u32, u32)] = &[
    (0, 1),  // IP_TOS
    (1, 2),  // SO_REUSEADDR
    (1, 7),  // SO_SNDBUF
    (1, 15), // SO_REUSEPORT
    (6, 1),  // TCP_NODELAY
    (6, 9),  // TCP_DEFER_ACCEPT
    (6, 12), // TCP_QUICKACK
    (6, 18), // TCP_USER_TIMEOUT
    (6, 23), // TCP_FASTOPEN
    (6, 25), // TCP_NOTSENT_LOWAT
];

/// The options that a socket passes on to its future connections.
type SocketOptions = BTreeMap<(u32, u32), u32>;

pub enum Pollable {
    /// A socket that neither listens nor connects yet.
    Unbound(SocketOptions),
    UnboundDatagrams(SocketOptions),
    Datagrams(DatagramSocket),
    Listener(StreamListener, SocketOptions),
    Stream(ByteStream),
    /// A sync in progress, or a wait for a signal.
    Pending(Pin<Box<dyn Future<Output = CallResult> + Send>>),
    Finished(CallResult),
}

#[derive(Default)]
pub struct GuestSockets(BTreeMap<u32, Pollable>);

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
            StreamError::MessageTooLong => Errno::MessageTooLong,
            StreamError::InvalidPort => Errno::Invalid,
        }
    }
}

fn at_once<T>(call: impl FnOnce(&Context<'_>) -> Poll<Result<T, StreamError>>) -> CallResult<T> {
    match call(&Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => Ok(outcome?),
        Poll::Pending => Err(Errno::Again),
    }
}

fn copy_datagram(
    (source, payload): (SocketAddrV4, Bytes),
    into: &mut [u8],
) -> (SocketAddrV4, usize) {
    let len = payload.len().min(into.len());
    into[..len].copy_from_slice(&payload[..len]);
    (source, payload.len())
}

fn apply_option(stream: &ByteStream, option: (u32, u32), value: u32) {
    let seconds = Duration::from_secs(value.into());
    match option {
        SO_LINGER => stream.set_reset_on_close(value == 0),
        SO_KEEPALIVE => stream.set_keep_alive(|it| it.is_enabled = value != 0),
        TCP_KEEPIDLE => stream.set_keep_alive(|it| it.idle = seconds),
        TCP_KEEPINTVL => stream.set_keep_alive(|it| it.interval = seconds),
        TCP_KEEPCNT => stream.set_keep_alive(|it| it.probes = value),
        _ => {}
    }
}

fn apply_datagram_option(socket: &DatagramSocket, option: (u32, u32), value: u32) {
    if option == SO_RCVBUF {
        socket.set_receive_buffer(value as usize);
    }
}

fn with_options(stream: ByteStream, options: &SocketOptions) -> Pollable {
    for (option, value) in options {
        apply_option(&stream, *option, *value);
    }
    Pollable::Stream(stream)
}

impl GuestSockets {
    pub fn has(&self, descriptor: u32) -> bool {
        self.0.contains_key(&descriptor)
    }

    pub fn get(&self, descriptor: u32) -> CallResult<&Pollable> {
        self.0.get(&descriptor).ok_or(Errno::BadDescriptor)
    }

    pub fn add(&mut self, entry: Pollable) -> CallResult<usize> {
        let free = SOCKETS.into_iter().find(|it| !self.has(*it)).ok_or(Errno::TooManyFiles)?;
        self.0.insert(free, entry);
        Ok(free as usize)
    }

    pub fn close(&mut self, descriptor: u32) -> CallResult {
        self.0.remove(&descriptor).map(drop).ok_or(Errno::BadDescriptor)
    }

    fn stream(&self, descriptor: u32) -> CallResult<&ByteStream> {
        match self.0.get(&descriptor) {
            Some(Pollable::Stream(stream)) => Ok(stream),
            Some(Pollable::Unbound(_) | Pollable::Listener(..)) => Err(Errno::NotConnected),
            _ => Err(Errno::BadDescriptor),
        }
    }

    fn datagrams(&self, descriptor: u32) -> CallResult<&DatagramSocket> {
        match self.0.get(&descriptor) {
            Some(Pollable::Datagrams(socket)) => Ok(socket),
            _ => Err(Errno::BadDescriptor),
        }
    }

    pub fn addresses(&self, socket: u32) -> CallResult<[SocketAddrV4; 2]> {
        match self.0.get(&socket) {
            Some(Pollable::Listener(listener, _)) => Ok([listener.address(); 2]),
            Some(Pollable::Datagrams(it)) => Ok([it.address(), it.peer().unwrap_or(it.address())]),
            _ => Ok(self.stream(socket)?.addresses()?),
        }
    }

    /// Connects a new socket to `remote`, or lets it listen if that is `None`.
    pub fn start(
        &mut self,
        socket: u32,
        network: &StreamHost,
        local: SocketAddrV4,
        remote: Option<SocketAddrV4>,
    ) -> CallResult {
        let started = match (self.0.get(&socket), remote) {
            (Some(Pollable::Unbound(options)), Some(remote)) => {
                with_options(network.connect_from(local, remote)?, options)
            }
            (Some(Pollable::Unbound(options)), None) => {
                Pollable::Listener(network.listen(local)?, options.clone())
            }
            (Some(Pollable::UnboundDatagrams(options)), _) => {
                let socket = network.bind_datagrams(local, remote)?;
                options.iter().for_each(|it| apply_datagram_option(&socket, *it.0, *it.1));
                Pollable::Datagrams(socket)
            }
            _ => return Err(Errno::BadDescriptor),
        };
        self.0.insert(socket, started);
        Ok(())
    }

    pub fn accept(&mut self, listener: u32) -> CallResult<usize> {
        let Some(Pollable::Listener(listener, options)) = self.0.get(&listener) else {
            return Err(Errno::BadDescriptor);
        };
        let stream = at_once(|context| listener.poll_accept(context).map(Ok))?;
        let accepted = with_options(stream, options);
        self.add(accepted)
    }

    pub fn read(&self, socket: u32, into: &mut [u8]) -> CallResult<usize> {
        if self.datagrams(socket).is_ok() {
            return Ok(self.receive_from(socket, into)?.1.min(into.len()));
        }
        self.stream(socket).and_then(|it| at_once(|context| it.poll_read(context, into)))
    }

    pub fn write(&self, socket: u32, bytes: &[u8]) -> CallResult<usize> {
        if self.datagrams(socket).is_ok() {
            return self.send_to(socket, None, bytes).map(|()| bytes.len());
        }
        self.stream(socket).and_then(|it| at_once(|context| it.poll_write(context, bytes)))
    }

    /// Like [`read`](Self::read), but leaves the bytes unread. Also returns their source.
    pub fn peek(&self, socket: u32, into: &mut [u8]) -> CallResult<(SocketAddrV4, usize)> {
        if let Ok(socket) = self.datagrams(socket) {
            return Ok(copy_datagram(at_once(|context| socket.poll_peek(context))?, into));
        }
        let stream = self.stream(socket)?;
        let len = at_once(|context| stream.poll_peek(context, into))?;
        Ok((stream.addresses()?[1], len))
    }

    /// Returns the source and the whole length of a datagram. What does not fit is discarded.
    pub fn receive_from(&self, socket: u32, into: &mut [u8]) -> CallResult<(SocketAddrV4, usize)> {
        let socket = self.datagrams(socket)?;
        Ok(copy_datagram(at_once(|context| socket.poll_receive(context))?, into))
    }

    /// Without an address, the datagram goes to the socket's peer.
    pub fn send_to(&self, socket: u32, to: Option<SocketAddrV4>, bytes: &[u8]) -> CallResult {
        let socket = self.datagrams(socket)?;
        Ok(socket.send_to(to.or(socket.peer()).ok_or(Errno::DestinationRequired)?, bytes)?)
    }

    pub fn set_option(&mut self, socket: u32, option: (u32, u32), value: u32) -> CallResult {
        let entry = self.0.get_mut(&socket).ok_or(Errno::BadDescriptor)?;
        let is_udp = matches!(entry, Pollable::UnboundDatagrams(_) | Pollable::Datagrams(_));
        let valid = match option {
            (TCP, _) if is_udp => return Err(Errno::NoSuchOption),
            SO_RCVBUF | SO_LINGER | SO_KEEPALIVE => 0..=u32::MAX,
            TCP_KEEPIDLE | TCP_KEEPINTVL => 1..=32_767,
            TCP_KEEPCNT => 1..=127,
            _ if IGNORED_OPTIONS.contains(&option) => return Ok(()),
            _ => return Err(Errno::NoSuchOption),
        };
        if !valid.contains(&value) {
            return Err(Errno::Invalid);
        }
        match entry {
            Pollable::Stream(stream) => apply_option(stream, option, value),
            Pollable::Datagrams(socket) => apply_datagram_option(socket, option, value),
            Pollable::Unbound(options)
            | Pollable::UnboundDatagrams(options)
            | Pollable::Listener(_, options) => _ = options.insert(option, value),
            _ => return Err(Errno::BadDescriptor),
        }
        Ok(())
    }

    /// Bit 0 of `directions` is reading, and bit 1 is writing.
    pub fn shut_down(&self, socket: u32, directions: u32) -> CallResult {
        if self.stream(socket)?.is_disconnected() {
            return Err(Errno::NotConnected);
        }
        if directions & 1 != 0 {
            self.stream(socket)?.shut_down_reading();
        }
        if directions & 2 != 0 {
            self.stream(socket)?.shut_down_writing();
        }
        Ok(())
    }

    /// How a sync or an attempt to connect has ended, or `Again`.
    pub async fn outcome(&mut self, descriptor: u32) -> CallResult {
        match poll_fn(|context| Poll::Ready(self.poll(descriptor, false, context))).await {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => Err(Errno::Again),
        }
    }

    /// Ready if a read or a write would not fail with `Again`.
    pub fn poll(
        &mut self,
        descriptor: u32,
        for_reading: bool,
        context: &mut Context<'_>,
    ) -> Poll<CallResult> {
        let entry = self.0.get_mut(&descriptor).ok_or(Errno::BadDescriptor)?;
        match entry {
            Pollable::Unbound(_) | Pollable::UnboundDatagrams(_) => {
                Poll::Ready(Err(Errno::Invalid))
            }
            Pollable::Datagrams(it) if for_reading => it.poll_readable(context).map(Ok),
            Pollable::Datagrams(_) => Poll::Ready(Ok(())),
            Pollable::Listener(listener, _) => listener.poll_ready(context).map(Ok),
            Pollable::Stream(it) if for_reading => it.poll_readable(context)?.map(|_| Ok(())),
            Pollable::Stream(it) => it.poll_writable(context)?.map(|_| Ok(())),
            Pollable::Finished(outcome) => Poll::Ready(*outcome),
            Pollable::Pending(future) => {
                let outcome = ready!(future.as_mut().poll(context));
                *entry = Pollable::Finished(outcome);
                Poll::Ready(outcome)
            }
        }
    }
}
