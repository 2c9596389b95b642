//! The handles through which a program uses streams, and the task that moves their segments.
//!
//! The observer of a run locks the kernels while the world is locked. So no code here calls an
//! `Env` while it holds that lock.

use crate::connection::{ConnectionEnd, StreamError, WINDOW, wake};
use crate::datagrams::{DATAGRAM, Datagram};
use crate::network::{FaultChances, Kernels, LostPeer};
use crate::segment::{EndId, Ipv4Addr, Segment, SegmentContent, SocketAddrV4};
use crate::timers::KeepAlive;
use bytes::Bytes;
use labrpc::sim::{DropReason, Observed, Packet, SimCommand, View};
use labrpc::{Env, NodeId, Rng, Time, lock};
use std::future::poll_fn;
use std::io::Read;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

/// A recording keeps the bytes of a message of this size.
const SEGMENT_BYTES: usize = 4_000;
/// One in this many reads returns only a part of what it could.
const READS_PER_SPLIT: u64 = 16;

/// The streams of one run. A clone refers to the same network.
#[derive(Clone, Default)]
pub struct StreamNetwork(Arc<Mutex<Kernels>>);

impl StreamNetwork {
    /// Lets a connection to `localhost` reach whichever node listens at its port.
    pub fn share_localhost(&self) {
        lock(&self.0).port_owners.get_or_insert_default();
    }

    /// Gives each node a new address whenever it restarts.
    pub fn change_addresses(&self) {
        lock(&self.0).addresses.get_or_insert_default();
    }

    /// From now on, faults strike with these chances.
    pub fn set_fault_chances(&self, chances: FaultChances) {
        lock(&self.0).chances = chances;
    }

    /// Call this once in each boot. The streams then receive all one-way messages of the node.
    pub fn attach(&self, env: &Env) -> StreamHost {
        let splits = Arc::new(Mutex::new(env.rng("split reads")));
        let lookups = Arc::new(Mutex::new(env.rng("failed lookups")));
        lock(&self.0).boot(env.id(), env.boot());
        let host = StreamHost { network: self.clone(), env: env.clone(), splits, lookups };
        env.spawn_in_kernel(host.clone().serve());
        host
    }

    /// Whether a packet has data for a program: a part of a stream, or a datagram for an open port.
    pub(crate) fn carries_data(&self, packet: &Packet) -> bool {
        if packet.kind.name() != DATAGRAM {
            return packet.kind.name() == "data";
        }
        let kernels = &mut *lock(&self.0);
        let datagram = Datagram::decode(packet.kind, &packet.body);
        let receiver = kernels.running.get_mut(&packet.to);
        receiver.zip(datagram).is_some_and(|(kernel, it)| kernel.port_for(&it).is_some())
    }

    /// Call this for each event of the run. It acts for the machines whose process is down.
    pub fn observe(&self, seen: &Observed<'_>, world: &View<'_>) {
        let kernels = &mut *lock(&self.0);
        let is_reachable = |LostPeer { end, .. }: &LostPeer| {
            // The event of a command comes before its effect.
            let is_healing = match seen {
                Observed::Executed { command: SimCommand::Heal { from, to } } => {
                    from.contains(end.peer) && to.contains(end.node)
                }
                _ => false,
            };
            is_healing || world.is_linked(end.peer, end.node)
        };
        let mut ends = match *seen {
            Observed::Crashed { node, power, .. } => kernels.crash(node, power),
            Observed::Lost { packet, why: DropReason::Down } => Vec::from_iter(
                Segment::decode(&packet.body)
                    .filter(|it| it.kind() == packet.kind)
                    .map(|it| LostPeer { end: it.to.other(), last_place: None })
                    .filter(is_reachable),
            ),
            _ => Vec::new(),
        };
        ends.retain(|lost| kernels.killed.contains(&lost.end.peer));
        ends.append(&mut kernels.cut_off);
        for lost in ends {
            if is_reachable(&lost) {
                kernels.end_soon(lost);
            } else {
                kernels.cut_off.push(lost);
            }
        }
    }
}

/// The sockets of one boot.
#[derive(Clone)]
pub struct StreamHost {
    network: StreamNetwork,
    pub(crate) env: Env,
    splits: Arc<Mutex<Rng>>,
    lookups: Arc<Mutex<Rng>>,
}

impl StreamHost {
    /// The address of a node, or `None` if the name server fails for the moment. A node always
    /// finds its own name, which would be in `/etc/hosts`.
    pub fn look_up(&self, node: NodeId) -> Option<Ipv4Addr> {
        let is_own = node == self.env.id();
        let kernels = lock(&self.network.0);
        let fails = !is_own && lock(&self.lookups).chance(kernels.chances.failed_lookup);
        (!fails).then(|| kernels.address(node))
    }

    /// Port 0 stands for a free one.
    ///
    /// # Errors
    /// If the address is in use, or belongs to another node.
    pub fn listen(&self, at: SocketAddrV4) -> Result<StreamListener, StreamError> {
        let port = self.with(|it| it.listen(self.env.id(), at))??;
        Ok(StreamListener { host: self.clone(), address: SocketAddrV4::new(*at.ip(), port) })
    }

    /// Begins to connect. [`ByteStream::poll_writable`] tells the outcome.
    ///
    /// # Errors
    /// If the address is outside the simulation.
    pub fn connect(&self, to: SocketAddrV4) -> Result<ByteStream, StreamError> {
        self.connect_from(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0), to)
    }

    /// Like [`connect`](Self::connect), from a local address. The kernel chooses the IP address if
    /// it is unspecified, and the port if it is 0.
    ///
    /// # Errors
    /// Fails as `connect` does, and also if the local address is in use or belongs to another node.
    pub fn connect_from(
        &self,
        from: SocketAddrV4,
        to: SocketAddrV4,
    ) -> Result<ByteStream, StreamError> {
        let id = self.with(|it| it.connect(self.env.id(), from, to))??;
        self.flush();
        Ok(ByteStream { host: self.clone(), id })
    }

    /// Fails if the boot has ended.
    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut Kernels) -> T) -> Result<T, StreamError> {
        let kernels = &mut *lock(&self.network.0);
        let runs = kernels.running.get(&self.env.id()).is_some_and(|it| it.boot == self.env.boot());
        runs.then(|| change(kernels)).ok_or(StreamError::Reset)
    }

    fn flush(&self) {
        let node = self.env.id();
        while let Ok(Some(segment)) = self.with(|it| it.kernel(node).outbox.pop_front()) {
            if segment.to.node == node {
                _ = self.with(|it| it.arrive(segment));
            } else {
                let body = labgob::encode(&segment).expect("a segment has only plain data");
                self.env.send(segment.to.node, segment.kind(), body);
            }
        }
    }

    async fn serve(self) {
        let node = self.env.id();
        let mut timer = self.env.sleep_until(Time::NEVER);
        let mut resets = self.env.rng("connection resets");
        poll_fn(|context| {
            loop {
                while let Poll::Ready(message) = self.env.poll_recv(context) {
                    if let Some(datagram) = Datagram::decode(message.kind, &message.body) {
                        self.receive_datagram(message.from, datagram);
                    } else if let Some(segment) = Segment::decode(&message.body) {
                        _ = self.with(|it| it.arrive_or_break(segment, &mut resets));
                    }
                }
                let now = self.env.now();
                timer.reset(self.with(|it| it.tick(node, now)).unwrap_or(Time::NEVER));
                self.flush();
                _ = self.with(|it| it.kernel(node).task = Some(context.waker().clone()));
                ready!(Pin::new(&mut timer).poll(context));
            }
        })
        .await
    }
}

/// A port that accepts connections until it is dropped.
pub struct StreamListener {
    host: StreamHost,
    address: SocketAddrV4,
}

impl StreamListener {
    /// With the chosen port.
    pub fn address(&self) -> SocketAddrV4 {
        self.address
    }

    /// Ready if [`poll_accept`](Self::poll_accept) is.
    pub fn poll_ready(&self, context: &Context<'_>) -> Poll<()> {
        let first = self.host.with(|it| {
            let port = it.kernel(self.host.env.id()).ports.get_mut(&self.address)?;
            port.waiter = Some(context.waker().clone());
            port.backlog.front().map(drop)
        });
        first.ok().flatten().map_or(Poll::Pending, Poll::Ready)
    }

    /// Takes the oldest connection.
    pub fn poll_accept(&self, context: &Context<'_>) -> Poll<ByteStream> {
        ready!(self.poll_ready(context));
        let node = self.host.env.id();
        let port = self.address;
        let id = self.host.with(|it| it.kernel(node).ports.get_mut(&port)?.backlog.pop_front());
        Poll::Ready(ByteStream { host: self.host.clone(), id: id.ok().flatten().expect("ready") })
    }
}

impl Drop for StreamListener {
    fn drop(&mut self) {
        _ = self.host.with(|it| it.close_port(self.host.env.id(), self.address));
    }
}

/// One end of a connection. Dropping it closes the connection, and what it has written arrives.
pub struct ByteStream {
    host: StreamHost,
    id: EndId,
}

impl ByteStream {
    fn with<T>(&self, change: impl FnOnce(&mut ConnectionEnd) -> T) -> Result<T, StreamError> {
        self.host.with(|it| it.ends.get_mut(&self.id).map(change))?.ok_or(StreamError::Reset)
    }

    /// Whether the other end is on another node. With a shared localhost, addresses do not tell.
    pub fn is_remote(&self) -> bool {
        self.id.peer != self.id.node
    }

    /// Its own address, and that of the other end.
    ///
    /// # Errors
    /// If the boot has ended.
    pub fn addresses(&self) -> Result<[SocketAddrV4; 2], StreamError> {
        self.with(|end| end.addresses)
    }

    /// The number of bytes that can be read. 0 is the end of the stream.
    pub fn poll_readable(&self, context: &Context<'_>) -> Poll<Result<usize, StreamError>> {
        self.with(|ConnectionEnd { input, error, .. }| {
            if !input.bytes.is_empty() || input.has_ended {
                return Poll::Ready(Ok(input.bytes.len()));
            }
            input.reader = Some(context.waker().clone());
            error.map_or(Poll::Pending, |it| Poll::Ready(Err(it)))
        })?
    }

    /// Wakes the task at the next arrival, even if earlier bytes are unread. Returns whether the
    /// stream has ended.
    pub fn watch_input(&self, context: &Context<'_>) -> bool {
        let watch = |ConnectionEnd { input, .. }: &mut ConnectionEnd| {
            input.reader = Some(context.waker().clone());
            input.has_ended
        };
        self.with(watch).unwrap_or(true)
    }

    /// The number of bytes that can be written, once the connection exists.
    pub fn poll_writable(&self, context: &Context<'_>) -> Poll<Result<usize, StreamError>> {
        self.with(|ConnectionEnd { output, error, is_established, .. }| match *error {
            Some(error) => Poll::Ready(Err(error)),
            None if output.has_ended => Poll::Ready(Err(StreamError::BrokenPipe)),
            None if *is_established && output.unread_bytes < WINDOW => {
                Poll::Ready(Ok(WINDOW - output.unread_bytes))
            }
            None => {
                output.writer = Some(context.waker().clone());
                Poll::Pending
            }
        })?
    }

    /// Reads some bytes. The seed decides whether those are all that have arrived.
    pub fn poll_read(
        &self,
        context: &Context<'_>,
        into: &mut [u8],
    ) -> Poll<Result<usize, StreamError>> {
        let readable = ready!(self.poll_readable(context)).map_err(|why| self.report(why))?;
        let mut len = readable.min(into.len());
        let splits = &mut *lock(&self.host.splits);
        if len > 1 && splits.below(READS_PER_SPLIT) == 0 {
            len = splits.in_range(1..=len as u64 - 1) as usize;
        }
        self.with(|end| end.input.bytes.read_exact(&mut into[..len]).expect("they are there"))?;
        self.host.with(|it| {
            if let Some(ConnectionEnd { output, .. }) = it.ends.get_mut(&self.id.other()) {
                output.unread_bytes -= len;
                wake(&mut output.writer);
            }
        })?;
        Poll::Ready(Ok(len))
    }

    /// Copies bytes that have arrived, and leaves them unread.
    pub fn poll_peek(
        &self,
        context: &Context<'_>,
        into: &mut [u8],
    ) -> Poll<Result<usize, StreamError>> {
        ready!(self.poll_readable(context)).map_err(|why| self.report(why))?;
        Poll::Ready(self.with(|end| {
            let mut unread = &*end.input.bytes.make_contiguous();
            unread.read(into).expect("a slice never fails")
        }))
    }

    /// Writes as many bytes as the window has room for.
    pub fn poll_write(
        &self,
        context: &Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize, StreamError>> {
        if self.host.with(|it| it.has_lost_unix_reader(self.id))? {
            return Poll::Ready(Err(StreamError::BrokenPipe));
        }
        let writable = ready!(self.poll_writable(context)).map_err(|why| self.report(why))?;
        let len = writable.min(bytes.len());
        self.with(|end| end.output.unread_bytes += len)?;
        for part in bytes[..len].chunks(SEGMENT_BYTES).map(Bytes::copy_from_slice) {
            self.host.with(|it| it.send(self.id, SegmentContent::Data(part)))?;
        }
        self.host.flush();
        Poll::Ready(Ok(len))
    }

    /// What a read or a write returns for the error that has stopped it.
    fn report(&self, error: StreamError) -> StreamError {
        self.with(ConnectionEnd::take_error).unwrap_or(error)
    }

    /// Changes the keep-alive options. As on Linux, keep-alive is off at first.
    pub fn set_keep_alive(&self, change: impl FnOnce(&mut KeepAlive)) {
        _ = self.host.with(|it| {
            if let Some(end) = it.ends.get_mut(&self.id) {
                change(&mut end.keep_alive);
                end.probe_timer.stop();
                wake(&mut it.kernel(self.id.node).task);
            }
        });
    }

    /// Chooses whether a close resets the connection, as it does with a linger time of 0.
    pub fn set_reset_on_close(&self, resets: bool) {
        _ = self.with(|end| end.resets_on_close = resets);
    }

    /// Whether a reset or a timeout has ended a TCP connection. Linux then fails `shutdown` and
    /// `getpeername` with `ENOTCONN`.
    pub fn is_disconnected(&self) -> bool {
        self.with(|end| end.error.is_some() && !end.is_unix()).unwrap_or(true)
    }

    /// Ends the stream to the other end, which may go on writing.
    pub fn shut_down_writing(&self) {
        if self.with(|end| std::mem::replace(&mut end.output.has_ended, true)) == Ok(false) {
            _ = self.host.with(|it| it.send(self.id, SegmentContent::Close));
        }
    }

    /// From now on, a read does not wait. The peer of a Unix socket cannot write any more.
    pub fn shut_down_reading(&self) {
        _ = self.with(|ConnectionEnd { input, .. }| {
            input.has_ended = true;
            input.is_shut_down = true;
            wake(&mut input.reader);
        });
    }
}

impl Drop for ByteStream {
    fn drop(&mut self) {
        _ = self.host.with(|it| it.close(self.id));
    }
}
