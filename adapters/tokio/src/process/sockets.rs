//! TCP, UDP and Unix sockets.

#![allow(non_upper_case_globals, reason = "the names of the calls are those of C")]

use super::Process;
use super::calls::refusal;
use super::errors::{Answer, CallError};
use super::objects::{Description, Object, Socket, SocketState};
use super::socket_addresses::{SocketName, ip_address};
use super::transfers::Transfer;
use crate::os::SystemCall;
use labrpc::lock;
use libc::*;
use sim_posix::Pollable;
use sim_streams::{Ipv4Addr, SocketAddrV4, StreamError};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

const ANYWHERE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

impl Process {
    pub(super) fn socket(self: &Arc<Self>, domain: c_int, flags: c_int) -> Answer {
        let kind = flags & !(SOCK_NONBLOCK | SOCK_CLOEXEC);
        let unbound = match (domain, kind) {
            (AF_INET | AF_INET6 | AF_UNIX, SOCK_STREAM) => Pollable::Unbound(Default::default()),
            (AF_INET | AF_INET6, SOCK_DGRAM) => Pollable::UnboundDatagrams(Default::default()),
            _ => {
                let what = format!("opens a socket of domain {domain} and type {kind}");
                return Err(CallError::Unsupported(what + ", which is not simulated"));
            }
        };
        let number = lock(&self.sockets).add(unbound)? as u32;
        let socket = Socket { number, domain, kind, state: Mutex::default() };
        Ok(self.open(Object::Socket(socket), flags & SOCK_NONBLOCK | O_RDWR))
    }

    pub(super) async fn socket_call(
        self: &Arc<Self>,
        description: &Description,
        socket: &Socket,
        call: &SystemCall,
    ) -> Answer {
        match call.number {
            SYS_bind | SYS_connect => {
                self.take_turns(1).await;
                let binds = call.number == SYS_bind;
                let address = self.address_for(socket, call, binds).await?;
                if binds {
                    self.bind(socket, address)?;
                } else {
                    self.connect(description, socket, address).await?;
                }
            }
            SYS_listen if !self.has_started(socket) => self.start(socket, None)?,
            SYS_listen => {}
            SYS_accept | SYS_accept4 => return self.accept(description, socket, call).await,
            SYS_getsockname | SYS_getpeername => {
                let name = self.name(socket, call.number == SYS_getpeername)?;
                name.write(socket.domain, call.address(1), call.address(2))?;
            }
            SYS_setsockopt => self.set_option(socket, call)?,
            SYS_getsockopt => self.get_option(description, socket, call)?,
            SYS_shutdown => lock(&self.sockets).shut_down(socket.number, call.int(1) as u32 + 1)?,
            _ => return Err(refusal(call)),
        }
        description.waker.wake_by_ref();
        Ok(0)
    }

    /// The address in the arguments of `bind` or `connect`.
    async fn address_for(
        &self,
        socket: &Socket,
        call: &SystemCall,
        binds: bool,
    ) -> Answer<SocketAddrV4> {
        let name = match SocketName::read(call.address(1), call.int(2) as usize)? {
            SocketName::Ip(address) => return Ok(address),
            SocketName::Unix(name) => name,
        };
        let path = match name.split_first() {
            Some((0, rest)) => [b"@", rest].concat(),
            _ => self.in_working_directory(&name).into_bytes(),
        };
        let address = self.files().await.unix_address(&self.machine.streams, &path, binds).await?;
        lock(&socket.state).names[usize::from(!binds)] = name;
        Ok(address)
    }

    fn has_started(&self, socket: &Socket) -> bool {
        let sockets = lock(&self.sockets);
        let entry = sockets.get(socket.number);
        !matches!(entry, Ok(Pollable::Unbound(_) | Pollable::UnboundDatagrams(_)))
    }

    fn start(&self, socket: &Socket, remote: Option<SocketAddrV4>) -> Answer<()> {
        let local = lock(&socket.state).bound.unwrap_or(ANYWHERE);
        Ok(lock(&self.sockets).start(socket.number, &self.machine.streams, local, remote)?)
    }

    fn bind(&self, socket: &Socket, address: SocketAddrV4) -> Answer<()> {
        if self.has_started(socket) {
            return Err(EINVAL.into());
        }
        lock(&socket.state).bound = Some(address);
        if socket.kind == SOCK_DGRAM {
            self.start(socket, None)?;
            lock(&socket.state).bound = None;
        }
        Ok(())
    }

    async fn connect(
        &self,
        description: &Description,
        socket: &Socket,
        remote: SocketAddrV4,
    ) -> Answer<()> {
        match lock(&self.sockets).get(socket.number)? {
            Pollable::Datagrams(open) => {
                lock(&socket.state).bound = Some(open.connect(remote)?);
                return Ok(());
            }
            Pollable::Stream(_) | Pollable::Listener(..) => return Err(EISCONN.into()),
            _ => {}
        }
        self.start(socket, Some(remote))?;
        let deadline = self.deadline_of(description, socket, 0, SO_SNDTIMEO);
        let outcome = || match self.connection_outcome(description, socket) {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => Err(EAGAIN.into()),
        };
        match self.when_ready(description, deadline, outcome).await {
            Err(CallError::Errno(EAGAIN)) => Err(EINPROGRESS.into()),
            outcome => outcome,
        }
    }

    pub(super) fn connection_outcome(
        &self,
        description: &Description,
        socket: &Socket,
    ) -> Poll<Answer<()>> {
        let context = &mut Context::from_waker(&description.waker);
        lock(&self.sockets).poll(socket.number, false, context).map_err(CallError::from)
    }

    async fn accept(
        self: &Arc<Self>,
        description: &Description,
        listener: &Socket,
        call: &SystemCall,
    ) -> Answer {
        self.take_turns(1).await;
        let deadline = self.deadline_of(description, listener, 0, SO_RCVTIMEO);
        let accept = || Ok(lock(&self.sockets).accept(listener.number)? as u32);
        let number = self.when_ready(description, deadline, accept).await?;
        self.repeat_edge(description, EPOLLIN);
        let state = SocketState { bound: None, ..lock(&listener.state).clone() }.into();
        let socket = Socket { number, state, domain: listener.domain, kind: listener.kind };
        let peer = match socket.domain {
            AF_UNIX => SocketName::Unix(Vec::new()),
            _ => SocketName::Ip(lock(&self.sockets).addresses(number)?[1]),
        };
        peer.write(socket.domain, call.address(1), call.address(2))?;
        let flags = if call.number == SYS_accept4 { call.int(3) & SOCK_NONBLOCK } else { 0 };
        Ok(self.open(Object::Socket(socket), flags | O_RDWR))
    }

    fn name(&self, socket: &Socket, of_peer: bool) -> Answer<SocketName> {
        let state = lock(&socket.state);
        let sockets = lock(&self.sockets);
        let is_connected = match sockets.get(socket.number)? {
            Pollable::Stream(stream) => !stream.is_disconnected(),
            Pollable::Datagrams(open) => open.peer().is_some(),
            _ => false,
        };
        let addresses = sockets.addresses(socket.number);
        Ok(match addresses {
            _ if of_peer && !is_connected => return Err(ENOTCONN.into()),
            _ if socket.domain == AF_UNIX => {
                SocketName::Unix(state.names[usize::from(of_peer)].clone())
            }
            Ok([_, peer]) if of_peer => SocketName::Ip(peer),
            Ok([own, _]) if socket.kind == SOCK_STREAM => SocketName::Ip(own),
            _ => SocketName::Ip(state.bound.or(addresses.ok().map(|it| it[0])).unwrap_or(ANYWHERE)),
        })
    }

    pub(super) async fn receive(
        &self,
        description: &Description,
        socket: &Socket,
        how: &Transfer,
        into: &mut [u8],
    ) -> Answer {
        if how.flags & !(MSG_PEEK | MSG_DONTWAIT | MSG_TRUNC | MSG_CMSG_CLOEXEC) != 0 {
            return Err(CallError::Unsupported(format!(
                "receives with the flags {:#x}",
                how.flags
            )));
        }
        let room = into.len();
        let attempt = || {
            let sockets = lock(&self.sockets);
            Ok(match sockets.get(socket.number)? {
                Pollable::UnboundDatagrams(_) => return Err(EAGAIN.into()),
                _ if how.flags & MSG_PEEK != 0 => sockets.peek(socket.number, into)?,
                Pollable::Datagrams(_) => sockets.receive_from(socket.number, into)?,
                _ => (ANYWHERE, sockets.read(socket.number, into)?),
            })
        };
        let deadline = self.deadline_of(description, socket, how.flags, SO_RCVTIMEO);
        let (source, len) = self.when_ready(description, deadline, attempt).await?;
        self.repeat_edge(description, EPOLLIN);
        SocketName::Ip(source).write(socket.domain, how.address, how.address_room)?;
        Ok(if how.flags & MSG_TRUNC == 0 { len.min(room) } else { len })
    }

    pub(super) fn send(
        &self,
        description: &Description,
        socket: &Socket,
        how: &Transfer,
        bytes: &[u8],
    ) -> Answer {
        if socket.kind == SOCK_DGRAM {
            let to = (!how.address.is_null()).then(|| ip_address(how.address, how.address_len));
            if !self.has_started(socket) {
                self.start(socket, None)?;
                description.waker.wake_by_ref();
            }
            lock(&self.sockets).send_to(socket.number, to.transpose()?, bytes)?;
            return Ok(bytes.len());
        }
        let sockets = lock(&self.sockets);
        let most = match sockets.get(socket.number)? {
            Pollable::Stream(stream) if stream.is_remote() => self.longest_write,
            _ => usize::MAX,
        };
        let len = sockets.write(socket.number, &bytes[..bytes.len().min(most)])?;
        drop(sockets);
        if len < bytes.len() {
            self.repeat_edge(description, EPOLLOUT);
        }
        Ok(len)
    }

    pub(super) fn socket_readiness(&self, socket: &Socket, watchers: &Waker) -> c_int {
        let context = &Context::from_waker(watchers);
        let bits = |bits: c_int, is_set: bool| if is_set { bits } else { 0 };
        match lock(&self.sockets).get(socket.number) {
            Ok(Pollable::Stream(stream)) => {
                let output = stream.poll_writable(context);
                let has_failed =
                    matches!(output, Poll::Ready(Err(why)) if why != StreamError::BrokenPipe);
                bits(EPOLLRDHUP, stream.watch_input(context))
                    | bits(EPOLLIN, stream.poll_readable(context).is_ready())
                    | bits(EPOLLOUT, output.is_ready())
                    | bits(EPOLLERR | EPOLLHUP, has_failed)
            }
            Ok(Pollable::Listener(it, _)) => bits(EPOLLIN, it.poll_ready(context).is_ready()),
            Ok(Pollable::Datagrams(it)) => {
                EPOLLOUT | bits(EPOLLIN, it.poll_readable(context).is_ready())
            }
            Ok(Pollable::UnboundDatagrams(_)) => EPOLLOUT,
            _ => 0,
        }
    }
}
