//! Combines the frames of many replies into one write. The library for HTTP/2 flushes after each
//! frame with 256 bytes of data or more, which would cost a system call for each value.

use labrpc::lock;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

/// The most bytes that wait for a write.
const BUFFER: usize = 32 << 10;
/// A ping has fewer bytes.
const LARGE_WRITE: usize = 1 << 10;

/// A stream that ignores flushes. A second handle sends the bytes instead.
pub struct CorkedStream<S>(Arc<Mutex<BufWriter<S>>>, Arc<AtomicBool>);

impl<S: AsyncWrite + Unpin> CorkedStream<S> {
    pub fn pair(stream: S) -> (CorkedStream<S>, CorkedStream<S>) {
        let shared = Arc::new(Mutex::new(BufWriter::with_capacity(BUFFER, stream)));
        let has_sent_data = Arc::<AtomicBool>::default();
        (CorkedStream(shared.clone(), has_sent_data.clone()), CorkedStream(shared, has_sent_data))
    }

    /// Whether a part of a large reply has left since the last call.
    pub fn take_progress(&self) -> bool {
        self.1.swap(false, Ordering::Relaxed)
    }

    /// Sends what the other handle has written.
    pub fn poll_send(&self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_flush(task)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for CorkedStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_read(task, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CorkedStream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *lock(&self.0)).poll_write(task, bytes);
        if matches!(written, Poll::Ready(Ok(LARGE_WRITE..))) {
            self.1.store(true, Ordering::Relaxed);
        }
        written
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_shutdown(task)
    }
}
