//! One end of a stream, behind the methods that tokio's streams and their halves share.

use super::errors::io_error;
use crate::machine::{BootMachine, Waiters};
use bytes::BufMut;
use sim_streams::ByteStream;
use std::future::poll_fn;
use std::io::{self, IoSlice, IoSliceMut};
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{Interest, ReadBuf, Ready};

/// The most that one `try_read_buf` takes.
const READ_BYTES: usize = 64 << 10;
/// The most that one write takes, of which each boot draws one. Machines differ in `tcp_wmem`.
const WRITE_BYTES: [usize; 4] = [4 << 10, 16 << 10, usize::MAX, usize::MAX];

pub(super) struct Connection {
    pub(super) bytes: ByteStream,
    readers: Waiters,
    writers: Waiters,
    longest_write: usize,
}

impl Connection {
    pub(super) fn new(machine: &Arc<BootMachine>, bytes: ByteStream) -> Connection {
        let longest_write = match bytes.is_remote() {
            true => *machine.env.rng("send buffers").pick(&WRITE_BYTES),
            false => usize::MAX,
        };
        Connection {
            longest_write,
            bytes,
            readers: Waiters::new(machine),
            writers: Waiters::new(machine),
        }
    }

    pub(super) fn poll_read(
        &self,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.readers.poll(context, |context| {
            let read = self.bytes.poll_read(context, into.initialize_unfilled());
            read.map_ok(|len| into.advance(len)).map_err(io_error)
        })
    }

    pub(super) fn poll_peek(
        &self,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        self.readers.poll(context, |context| {
            let len = std::task::ready!(self.bytes.poll_peek(context, into.initialize_unfilled()));
            Poll::Ready(len.inspect(|len| into.advance(*len)).map_err(io_error))
        })
    }

    pub(super) fn poll_write(
        &self,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.writers.poll(context, |it| self.write(it, bytes))
    }

    fn write(&self, context: &Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.bytes
            .poll_write(context, &bytes[..bytes.len().min(self.longest_write)])
            .map_err(io_error)
    }

    /// An error counts as readiness, and the next read reports it.
    pub(super) fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        self.readers.poll(context, |it| {
            self.bytes.poll_readable(it).map(|len| match len {
                Ok(1..) => Ok(Ready::READABLE),
                _ => Ok(Ready::READABLE | Ready::READ_CLOSED),
            })
        })
    }

    pub(super) fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        self.writers.poll(context, |it| {
            self.bytes.poll_writable(it).map(|len| match len {
                Ok(_) => Ok(Ready::WRITABLE),
                Err(_) => Ok(Ready::WRITABLE | Ready::WRITE_CLOSED),
            })
        })
    }

    pub(super) async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        poll_fn(|context| {
            let read = interest.is_readable().then(|| self.poll_read_ready(context));
            let write = interest.is_writable().then(|| self.poll_write_ready(context));
            let mut all = Ready::EMPTY;
            for poll in read.into_iter().chain(write) {
                if let Poll::Ready(ready) = poll? {
                    all |= ready;
                }
            }
            if all.is_empty() { Poll::Pending } else { Poll::Ready(Ok(all)) }
        })
        .await
    }

    pub(super) fn try_read(&self, into: &mut [u8]) -> io::Result<usize> {
        self.readers.attempt(|it| self.bytes.poll_read(it, into).map_err(io_error))
    }

    pub(super) fn try_read_vectored(&self, into: &mut [IoSliceMut<'_>]) -> io::Result<usize> {
        self.try_read(into.iter_mut().find(|it| !it.is_empty()).map_or(&mut [], |it| it))
    }

    pub(super) fn try_read_buf(&self, into: &mut impl BufMut) -> io::Result<usize> {
        let mut bytes = vec![0; into.chunk_mut().len().min(READ_BYTES)];
        self.try_read(&mut bytes).inspect(|len| into.put_slice(&bytes[..*len]))
    }

    pub(super) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.writers.attempt(|it| self.write(it, bytes))
    }

    pub(super) fn try_write_vectored(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        self.try_write(parts.iter().find(|it| !it.is_empty()).map_or(&[], |it| it))
    }
}

/// Makes a type with the method `connection` readable.
macro_rules! reading {
    ($reader:ty) => {
        const _: () = {
            use std::io;
            use std::task::{Context, Poll};
            use tokio::io::ReadBuf;

            impl $reader {
                /// Waits until a read would not wait.
                pub async fn readable(&self) -> io::Result<()> {
                    std::future::poll_fn(|context| self.poll_read_ready(context)).await
                }

                /// Polls for [`readable`](Self::readable).
                pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                    self.connection().poll_read_ready(context).map_ok(drop)
                }

                /// Reads, or fails with `WouldBlock`.
                pub fn try_read(&self, into: &mut [u8]) -> io::Result<usize> {
                    self.connection().try_read(into)
                }

                /// Like [`try_read`](Self::try_read), into the first buffer that is not empty.
                pub fn try_read_vectored(
                    &self,
                    into: &mut [io::IoSliceMut<'_>],
                ) -> io::Result<usize> {
                    self.connection().try_read_vectored(into)
                }

                /// Like [`try_read`](Self::try_read), and advances the buffer.
                pub fn try_read_buf<B: bytes::BufMut>(&self, into: &mut B) -> io::Result<usize> {
                    self.connection().try_read_buf(into)
                }

                /// Waits for bytes, and copies them without consuming them.
                pub async fn peek(&self, into: &mut [u8]) -> io::Result<usize> {
                    let mut into = ReadBuf::new(into);
                    std::future::poll_fn(|context| self.poll_peek(context, &mut into)).await
                }

                /// Polls for [`peek`](Self::peek).
                pub fn poll_peek(
                    &self,
                    context: &mut Context<'_>,
                    into: &mut ReadBuf<'_>,
                ) -> Poll<io::Result<usize>> {
                    self.connection().poll_peek(context, into)
                }
            }

            impl tokio::io::AsyncRead for $reader {
                fn poll_read(
                    self: std::pin::Pin<&mut Self>,
                    context: &mut Context<'_>,
                    into: &mut ReadBuf<'_>,
                ) -> Poll<io::Result<()>> {
                    self.connection().poll_read(context, into)
                }
            }
        };
    };
}

/// Makes a type with the method `connection` writable.
macro_rules! writing {
    ($writer:ty) => {
        const _: () = {
            use std::io;
            use std::pin::Pin;
            use std::task::{Context, Poll};

            impl $writer {
                /// Waits until a write would not wait.
                pub async fn writable(&self) -> io::Result<()> {
                    std::future::poll_fn(|context| self.poll_write_ready(context)).await
                }

                /// Polls for [`writable`](Self::writable).
                pub fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                    self.connection().poll_write_ready(context).map_ok(drop)
                }

                /// Writes, or fails with `WouldBlock`.
                pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
                    self.connection().try_write(bytes)
                }

                /// Like [`try_write`](Self::try_write), with the first buffer that is not empty.
                pub fn try_write_vectored(&self, parts: &[io::IoSlice<'_>]) -> io::Result<usize> {
                    self.connection().try_write_vectored(parts)
                }
            }

            impl tokio::io::AsyncWrite for $writer {
                fn poll_write(
                    self: Pin<&mut Self>,
                    context: &mut Context<'_>,
                    bytes: &[u8],
                ) -> Poll<io::Result<usize>> {
                    self.connection().poll_write(context, bytes)
                }

                fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
                    Poll::Ready(Ok(()))
                }

                fn poll_shutdown(
                    self: Pin<&mut Self>,
                    _: &mut Context<'_>,
                ) -> Poll<io::Result<()>> {
                    self.connection().bytes.shut_down_writing();
                    Poll::Ready(Ok(()))
                }
            }
        };
    };
}
