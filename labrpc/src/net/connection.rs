//! Runs one authenticated connection: writes queued messages and delivers received ones until the
//! connection ends.

use super::env::NetEnv;
use super::frame::{FramedMessage, MessageCodec, WireError};
use super::router::Outbox;
use crate::id::NodeId;
use futures::future::select;
use futures::{SinkExt, StreamExt};
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tokio_util::codec::{FramedRead, FramedWrite};

/// Size of the read buffer.
const READ: usize = 16 << 10;
/// Bytes collected for one write before the socket must accept them.
const WRITE: usize = 256 << 10;

/// At least this many bytes of a partial message, or the rest of it, must arrive within
/// [`Limits::stalled`](super::Limits::stalled).
const MIN_PROGRESS: usize = 64 << 10;

/// Which end of the connection this is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Side {
    /// Sends one-way messages and requests, and receives replies.
    Dialled,
    /// Receives one-way messages and requests, and sends replies.
    Accepted,
}

/// Transfers messages until the connection ends. Returns the reason.
pub(crate) async fn run<S: AsyncRead + AsyncWrite>(
    stream: S,
    env: &NetEnv,
    remote: NodeId,
    side: Side,
    outbox: &Arc<Outbox>,
) -> WireError {
    let (read, write) = tokio::io::split(stream);
    let frames = MessageCodec::new(env.limits.frame);
    let mut incoming = FramedRead::with_capacity(read, frames, READ);
    let mut stall_detector = StallDetector::new(env.limits.stalled);
    let mut progress = env.router.partial_messages.reporter(remote, side);
    let mut poll_next = |context: &mut Context<'_>| {
        let next = stall_detector.poll_next(&mut incoming, context);
        let partial = if next.is_pending() { incoming.read_buffer().len() } else { 0 };
        progress.report(partial, || env.now());
        next
    };
    let reading = pin!(async {
        loop {
            let delivered = match poll_fn(&mut poll_next).await {
                Some(message) => message.and_then(|message| {
                    env.note_arrival(remote, &message);
                    env.router.deliver(remote, side, outbox, message)
                }),
                None => Err(io::Error::from(io::ErrorKind::ConnectionAborted).into()),
            };
            match delivered {
                Ok(()) => {}
                // Drop the error text of the TLS library, which does not help an operator.
                Err(WireError::Io(why)) if why.kind() == io::ErrorKind::UnexpectedEof => {
                    return io::Error::from(why.kind()).into();
                }
                Err(why) => return why,
            }
        }
    });
    let mut outgoing = FramedWrite::new(write, frames);
    outgoing.set_backpressure_boundary(WRITE);
    let writing = pin!(async {
        loop {
            let written = write_all_that_waits(&mut outgoing, outbox).await;
            if let Err(why) = written {
                return why;
            }
        }
    });
    select(reading, writing).await.factor_first().0
}

/// Detects a partial message that has stalled. Between messages, a peer may be silent for any
/// length of time.
struct StallDetector {
    timeout: Duration,
    timer: Option<Pin<Box<Sleep>>>,
    /// Received bytes of the partial message when the timer was last set. `None` between messages.
    seen: Option<usize>,
}

impl StallDetector {
    fn new(timeout: Duration) -> StallDetector {
        StallDetector { timeout, timer: None, seen: None }
    }

    fn poll_next<R: AsyncRead + Unpin>(
        &mut self,
        incoming: &mut FramedRead<R, MessageCodec>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<FramedMessage, WireError>>> {
        if let Poll::Ready(next) = incoming.poll_next_unpin(context) {
            self.seen = None;
            return Poll::Ready(next);
        }
        let has = incoming.read_buffer().len();
        if has == 0 {
            return Poll::Pending;
        }
        let timer = self.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.timeout)));
        if self.seen.is_none_or(|seen| has >= seen + MIN_PROGRESS) {
            self.seen = Some(has);
            timer.as_mut().reset(Instant::now() + self.timeout);
        }
        let stalled = WireError::Stalled { least: MIN_PROGRESS, timeout: self.timeout };
        timer.as_mut().poll(context).map(|()| Some(Err(stalled)))
    }
}

/// Waits for a message and then writes all queued messages together.
async fn write_all_that_waits<W: AsyncWrite + Unpin>(
    outgoing: &mut FramedWrite<W, MessageCodec>,
    outbox: &Outbox,
) -> Result<(), WireError> {
    let first = poll_fn(|context| outbox.poll_pop(context)).await;
    // The runtime runs this task right after the sender that woke it. Without this pause, the other
    // senders have had no turn, and each message costs its own system call.
    tokio::task::yield_now().await;
    outgoing.feed(first).await?;
    while let Some(message) = outbox.try_pop() {
        outgoing.feed(message).await?;
    }
    outgoing.flush().await
}

/// Configures a socket. Writes are sent immediately, because messages are batched before they reach
/// the socket. A peer that acknowledges nothing for `timeout` counts as lost. With default
/// settings, TCP would retry for 15 minutes at growing intervals, and would notice a recovered peer
/// only minutes later.
///
/// # Errors
/// The error of the system, usually because the connection has ended.
pub fn configure_socket(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    use rustix::net::sockopt;
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, timeout.max(Duration::from_secs(1)))?;
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(stream, u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX))?;
    Ok(())
}
