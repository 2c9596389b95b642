//! The options of sockets. `sim-posix` applies those that concern the network.

use super::Process;
use super::errors::{Answer, CallError};
use super::objects::{Description, Socket};
use super::socket_addresses::write_sized;
use crate::os::{Address, SystemCall};
use labrpc::{Time, lock};
use libc::*;
use sim_posix::Errno;
use std::task::Poll;
use std::time::Duration;

const BUFFER_BYTES: c_int = 128 << 10;
/// These are only stored. A call reads the first two.
const STORED: [(c_int, c_int); 5] = [
    (SOL_SOCKET, SO_RCVTIMEO),
    (SOL_SOCKET, SO_SNDTIMEO),
    (IPPROTO_IP, IP_TTL),
    (IPPROTO_IPV6, IPV6_V6ONLY),
    (IPPROTO_IPV6, IPV6_TCLASS),
];

impl Process {
    pub(super) fn set_option(&self, socket: &Socket, call: &SystemCall) -> Answer<()> {
        let option @ (level, name) = (call.int(1), call.int(2));
        let value = match option {
            (SOL_SOCKET, SO_LINGER) => match call.address(3).read()? {
                linger { l_onoff: 0, .. } => u32::MAX,
                linger { l_linger, .. } => l_linger as u32,
            },
            _ => call.address(3).read()?,
        };
        if !STORED.contains(&option) {
            match lock(&self.sockets).set_option(socket.number, (level as u32, name as u32), value)
            {
                Err(Errno::NoSuchOption) if level != IPPROTO_TCP || socket.kind == SOCK_STREAM => {
                    let what = format!("sets socket option {name} at level {level}");
                    return Err(CallError::Unsupported(what + ", which is not simulated"));
                }
                outcome => outcome?,
            }
        }
        let bytes = call.address(3).bytes(call.int(4) as usize)?;
        lock(&socket.state).options.insert(option, bytes.into());
        Ok(())
    }

    pub(super) fn get_option(
        &self,
        description: &Description,
        socket: &Socket,
        call: &SystemCall,
    ) -> Answer<()> {
        let option = (call.int(1), call.int(2));
        let stored = lock(&socket.state).options.get(&option).cloned();
        let number = match option {
            (SOL_SOCKET, SO_ERROR) => match self.connection_outcome(description, socket) {
                Poll::Ready(Err(CallError::Errno(why))) if ![EPIPE, EINVAL].contains(&why) => why,
                _ => 0,
            },
            (SOL_SOCKET, SO_TYPE) => socket.kind,
            (SOL_SOCKET, SO_DOMAIN) => socket.domain,
            (SOL_SOCKET, SO_RCVBUF | SO_SNDBUF) => BUFFER_BYTES,
            (IPPROTO_IP, IP_TTL) => 64,
            _ => 0,
        };
        // The longest structure has 16 bytes.
        let usual = || [&number.to_ne_bytes()[..], &[0; 12]].concat();
        write_sized(&stored.unwrap_or_else(usual), call.address(3), call.address(4))
    }

    /// Until when a call may block. `None` if it may not.
    pub(super) fn deadline_of(
        &self,
        description: &Description,
        socket: &Socket,
        flags: c_int,
        timeout: c_int,
    ) -> Option<Time> {
        if !description.blocks() || flags & MSG_DONTWAIT != 0 {
            return None;
        }
        let options = &lock(&socket.state).options;
        let bytes =
            options.get(&(SOL_SOCKET, timeout)).filter(|it| it.len() >= size_of::<timeval>());
        let time = bytes.and_then(|it| Address::of(it.as_ptr()).read::<timeval>().ok());
        let span = time.map(|it| {
            Duration::from_secs(it.tv_sec as u64) + Duration::from_micros(it.tv_usec as u64)
        });
        Some(self.deadline_after(span.filter(|it| !it.is_zero())))
    }
}
