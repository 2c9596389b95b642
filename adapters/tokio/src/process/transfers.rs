//! The many forms of reading and writing, for each kind of descriptor.

#![allow(non_upper_case_globals, reason = "the names of the calls are those of C")]

use super::Process;
use super::errors::{Answer, CallError, from_linux};
use super::objects::{Description, Device, Object};
use crate::os::{Address, SystemCall};
use libc::*;
use sim_posix::without_colours;
use std::mem::offset_of;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// A read or a write in any of its forms.
pub(super) struct Transfer {
    offset: Option<u64>,
    pub(super) flags: c_int,
    /// For a datagram: the other address, which may be null.
    pub(super) address: Address,
    /// A write gives the length of that address.
    pub(super) address_len: usize,
    /// A read has the length here.
    pub(super) address_room: Address,
}

impl Transfer {
    /// For an object without timeouts.
    fn deadline(&self, description: &Description) -> Option<labrpc::Time> {
        (description.blocks() && self.flags & MSG_DONTWAIT == 0).then_some(labrpc::Time::NEVER)
    }

    fn of(call: &SystemCall) -> Answer<(Transfer, Vec<(Address, usize)>)> {
        let none = Address::of(std::ptr::null::<u8>());
        let mut transfer =
            Transfer { offset: None, flags: 0, address: none, address_len: 0, address_room: none };
        let mut parts = match call.number {
            SYS_readv | SYS_writev | SYS_preadv | SYS_pwritev => {
                call.address(1).buffers(call.int(2) as usize)?
            }
            _ => vec![(call.address(1), call.size(2))],
        };
        match call.number {
            SYS_pread64 | SYS_pwrite64 | SYS_preadv | SYS_pwritev => {
                transfer.offset = Some(u64::try_from(call.size(3) as i64).or(Err(EINVAL))?);
            }
            SYS_recvfrom | SYS_sendto => {
                transfer.flags = call.int(3);
                transfer.address = call.address(4);
                transfer.address_len = call.int(5) as usize;
                transfer.address_room = call.address(5);
            }
            SYS_recvmsg | SYS_sendmsg => {
                let field = |offset| call.address(1).plus(offset);
                let message: msghdr = call.address(1).read()?;
                if call.number == SYS_recvmsg {
                    field(offset_of!(msghdr, msg_controllen)).write(0_usize)?;
                    field(offset_of!(msghdr, msg_flags)).write::<c_int>(0)?;
                } else if message.msg_controllen > 0 {
                    return Err(CallError::unsupported("sends a control message"));
                }
                parts = Address::of(message.msg_iov).buffers(message.msg_iovlen)?;
                transfer.flags = call.int(2);
                transfer.address = Address::of(message.msg_name);
                transfer.address_len = message.msg_namelen as usize;
                transfer.address_room = field(offset_of!(msghdr, msg_namelen));
            }
            _ => {}
        }
        Ok((transfer, parts))
    }
}

impl Process {
    pub(super) async fn transfer(self: &Arc<Self>, call: &SystemCall) -> Answer {
        let Some(description) = self.description(call.int(0))? else {
            return self.real_descriptor_call(call);
        };
        let reads = [SYS_read, SYS_readv, SYS_pread64, SYS_preadv, SYS_recvfrom, SYS_recvmsg];
        let reads = reads.contains(&call.number);
        match description.object {
            Object::RealSocket(real) if reads => {
                return from_linux(call.with(0, real as usize).on_real_machine());
            }
            // A thread that prints holds a lock that all nodes share.
            Object::Device(_) => {}
            _ => self.take_turns(1).await,
        }
        let (transfer, parts) = Transfer::of(call)?;
        match (&parts[..], reads) {
            ([(start, len)], true) => self.read(&description, &transfer, start.buffer(*len)?).await,
            ([(start, len)], false) => {
                self.write(&description, &transfer, start.bytes(*len)?).await
            }
            (_, true) => {
                let mut whole = vec![0; parts.iter().map(|it| it.1).sum()];
                let len = self.read(&description, &transfer, &mut whole).await?;
                let mut rest = &whole[..len.min(whole.len())];
                for (start, room) in parts {
                    _ = std::io::Read::read(&mut rest, start.buffer(room)?);
                }
                Ok(len)
            }
            (_, false) => {
                let parts = parts.iter().map(|(start, len)| start.bytes(*len));
                let whole = parts.collect::<Result<Vec<_>, _>>()?.concat();
                self.write(&description, &transfer, &whole).await
            }
        }
    }

    async fn read(&self, description: &Description, how: &Transfer, into: &mut [u8]) -> Answer {
        let deadline = how.deadline(description);
        match &description.object {
            Object::File(file) => Ok(self.files().await.read(*file, how.offset, into)?),
            Object::Device(Device::Random) => Ok(self.fill_with_entropy(into)),
            Object::Device(_) => Ok(0),
            _ if how.offset.is_some() => Err(ESPIPE.into()),
            Object::Socket(socket) => self.receive(description, socket, how, into).await,
            Object::Pipe(end) => {
                self.when_ready(description, deadline, || end.read(into, how.flags & MSG_PEEK != 0))
                    .await
            }
            Object::Counter(count) => {
                let take =
                    || Some(count.swap(0, Relaxed)).filter(|it| *it > 0).ok_or(EAGAIN.into());
                let count = self.when_ready(description, deadline, take).await?;
                *into.first_chunk_mut().ok_or(EINVAL)? = count.to_ne_bytes();
                Ok(size_of::<u64>())
            }
            Object::Epoll(_) | Object::RealSocket(_) => Err(EINVAL.into()),
        }
    }

    async fn write(&self, description: &Description, how: &Transfer, bytes: &[u8]) -> Answer {
        match &description.object {
            Object::File(file) => {
                Box::pin(async { Ok(self.files().await.write(*file, how.offset, bytes).await?) })
                    .await
            }
            Object::Device(Device::Output) => {
                let text = without_colours(&String::from_utf8_lossy(bytes));
                labrpc::sim::print(format_args!("{text}"));
                Ok(bytes.len())
            }
            Object::Device(_) => Ok(bytes.len()),
            _ if how.offset.is_some() => Err(ESPIPE.into()),
            Object::Socket(socket) => {
                self.write_mappings_back().await;
                let attempt = |rest: &[u8]| self.send(description, socket, how, rest);
                let deadline = self.deadline_of(description, socket, how.flags, SO_SNDTIMEO);
                self.write_all(description, deadline, bytes, attempt).await
            }
            Object::Pipe(end) => {
                self.write_all(description, how.deadline(description), bytes, |rest| {
                    end.write(rest)
                })
                .await
            }
            Object::Counter(count) => {
                count.fetch_add(u64::from_ne_bytes(*bytes.first_chunk().ok_or(EINVAL)?), Relaxed);
                description.waker.wake_by_ref();
                Ok(size_of::<u64>())
            }
            Object::Epoll(_) | Object::RealSocket(_) => Err(EINVAL.into()),
        }
    }

    /// A write that blocks takes all bytes, unless it fails on the way.
    async fn write_all(
        &self,
        description: &Description,
        deadline: Option<labrpc::Time>,
        bytes: &[u8],
        attempt: impl Fn(&[u8]) -> Answer,
    ) -> Answer {
        let mut written = 0;
        loop {
            match self.when_ready(description, deadline, || attempt(&bytes[written..])).await {
                Ok(len) => written += len,
                Err(_) if written > 0 => return Ok(written),
                Err(why) => return Err(why),
            }
            if written == bytes.len() || deadline.is_none() {
                return Ok(written);
            }
        }
    }
}
