//! Moves the bytes of one connection between its socket and its protocol.
//!
//! The next commands are executed only after the socket has taken the last replies. So a client
//! that reads slowly holds only the results of one window of commands, which `memory` counts.
//!
//! But many clients send a whole pipeline before they read the first reply. If the node only waited
//! for such a client, both would wait forever. Therefore the node *reads ahead* while it cannot
//! write: it stores the commands, and executes them later.
//!
//! Other clients send commands and close the connection without reading. The node then executes the
//! commands that have arrived, and discards their replies.

use super::services::PortService;
use bytes::BytesMut;
use futures::FutureExt;
use futures::future::{Either, select};
use protocols::Flow;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout, timeout_at};

/// The usual size of a read, in bytes.
const CHUNK: usize = 16 << 10;
/// The size of a read in a long pipeline. The commands of one read share a round trip to the store.
const LONG_READ: usize = 4 * CHUNK;
/// How far a connection reads ahead: 64 MiB.
pub const READ_AHEAD_CHUNKS: usize = (64 << 20) / CHUNK;
/// A connection that waits for its client keeps no larger buffers than this, in bytes.
const IDLE_BUFFER: usize = 128 << 10;
/// How many bytes of replies a client that has left can still cause. Writes have short replies, so
/// this limit ends only the reads that no longer serve anyone.
const MAX_DISCARDED: usize = 64 << 20;
/// How long to discard input before closing. A socket with unread input resets the connection, and
/// the client may then lose the last reply.
const LINGER: Duration = Duration::from_millis(250);

/// One connection.
pub struct Conversation<'a, T> {
    stream: T,
    /// The input that was read ahead. Each chunk holds a permit of `budget`.
    ahead: VecDeque<(Vec<u8>, SemaphorePermit<'a>)>,
    budget: &'a Semaphore,
    /// How long the client may leave a reply unread, or remain without the password.
    unread: Duration,
    /// When the connection ends, unless the client authenticates. `None` if it has.
    auth_deadline: Option<Instant>,
    /// The bytes of replies since the client has left.
    discarded: usize,
    /// Whether the last read has filled the buffer, so that more input is probably waiting.
    has_filled_input: bool,
}

impl<'a, T: AsyncRead + AsyncWrite + Unpin> Conversation<'a, T> {
    pub fn new(stream: T, budget: &'a Semaphore, unread: Duration) -> Conversation<'a, T> {
        Conversation {
            stream,
            ahead: VecDeque::new(),
            budget,
            unread,
            auth_deadline: None,
            discarded: 0,
            has_filled_input: false,
        }
    }

    /// Serves commands until the client leaves or is too slow, or until the node stops.
    pub async fn run(
        mut self,
        service: &impl PortService,
        mut stopping: watch::Receiver<()>,
    ) -> io::Result<()> {
        let mut stopped = pin!(stopping.changed());
        let (mut input, mut output) = (BytesMut::new(), Vec::new());
        let (mut state, mut flow, mut is_first) = (service.open(), Flow::NeedInput, true);
        while flow != Flow::Close {
            self.limit_anonymous_time(service.is_anonymous(&state))?;
            if flow == Flow::NeedInput {
                output.shrink_to(IDLE_BUFFER);
                match select(stopped.as_mut(), pin!(self.receive(&mut input))).await {
                    Either::Left(_) | Either::Right((Ok(0), _)) => break,
                    Either::Right((received, _)) => received?,
                };
            }
            // Any web page can make a browser send a body with commands to a loopback address.
            if std::mem::take(&mut is_first) && input.starts_with(b"POST ") {
                break;
            }
            let had_large_input = input.len() > IDLE_BUFFER;
            flow = service.serve(&mut state, &mut input, &mut output).await;
            if had_large_input && input.len() <= CHUNK {
                input = BytesMut::from(&input[..]);
            }
            if flow == Flow::Close
                && service.answers_rest(&state)
                && let Some(Ok(1..)) = unconstrained(self.receive(&mut input)).now_or_never()
            {
                flow = Flow::Continue;
            }
            self.send_or_discard(&output).await?;
            output.clear();
        }
        timeout(LINGER, self.close()).await.unwrap_or(Ok(()))
    }

    /// Otherwise clients without the password could occupy all connections forever.
    fn limit_anonymous_time(&mut self, is_anonymous: bool) -> io::Result<()> {
        let begin = || Instant::now() + self.unread;
        self.auth_deadline = is_anonymous.then(|| self.auth_deadline.unwrap_or_else(begin));
        match self.auth_deadline {
            Some(deadline) if Instant::now() >= deadline => Err(io::ErrorKind::TimedOut.into()),
            _ => Ok(()),
        }
    }

    /// Appends to `input`. Returns the number of new bytes, which is 0 after the end of the input.
    async fn receive(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        let before = input.len();
        while input.len() - before < LONG_READ
            && let Some((chunk, _permit)) = self.ahead.pop_front()
        {
            input.extend_from_slice(&chunk);
        }
        if input.len() > before {
            return Ok(input.len() - before);
        }
        if self.has_filled_input {
            input.reserve(LONG_READ);
        } else if input.capacity() - input.len() < CHUNK / 4 {
            input.reserve(CHUNK);
        }
        let received = match self.auth_deadline {
            Some(deadline) => timeout_at(deadline, self.stream.read_buf(input)).await?,
            None => self.stream.read_buf(input).await,
        };
        self.has_filled_input = input.len() == input.capacity() && self.auth_deadline.is_none();
        received
    }

    async fn send_or_discard(&mut self, output: &[u8]) -> io::Result<()> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        if self.discarded == 0 {
            match self.send(output).await {
                Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => {}
                sent => return sent,
            }
        }
        self.discarded += output.len();
        // Commands without keys would otherwise never give way to other connections.
        tokio::task::yield_now().await;
        if self.discarded > MAX_DISCARDED { Err(BrokenPipe.into()) } else { Ok(()) }
    }

    async fn send(&mut self, mut output: &[u8]) -> io::Result<()> {
        while !output.is_empty() {
            match self.when_writable(|stream, context| stream.poll_write(context, output)).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => output = &output[written..],
            }
        }
        self.when_writable(|stream, context| stream.poll_flush(context)).await
    }

    /// Completes a write, and reads ahead while the write has to wait.
    async fn when_writable<R>(
        &mut self,
        write: impl Fn(Pin<&mut T>, &mut Context<'_>) -> Poll<io::Result<R>>,
    ) -> io::Result<R> {
        // Most writes do not wait, and need no timer.
        let first = poll_fn(|context| Poll::Ready(write(Pin::new(&mut self.stream), context)));
        if let Poll::Ready(result) = first.await {
            return result;
        }
        let deadline = self.auth_deadline.unwrap_or_else(|| Instant::now() + self.unread);
        let waiting = poll_fn(|context| {
            let written = write(Pin::new(&mut self.stream), context);
            if written.is_pending() && self.auth_deadline.is_none() {
                self.read_ahead(context);
            }
            written
        });
        timeout_at(deadline, waiting).await?
    }

    /// Stores the input that has arrived, as far as the limits permit. An error only ends the
    /// input: with TLS, it can mean that the client has closed its side and awaits the replies.
    fn read_ahead(&mut self, context: &mut Context<'_>) {
        loop {
            if let Some((chunk, _)) = self.ahead.back_mut().filter(|(last, _)| last.len() < CHUNK) {
                match pin!(self.stream.read_buf(chunk)).poll(context) {
                    Poll::Pending | Poll::Ready(Ok(0) | Err(_)) => return,
                    Poll::Ready(_) => {}
                }
            } else if self.ahead.len() < READ_AHEAD_CHUNKS
                && let Ok(permit) = self.budget.try_acquire()
            {
                self.ahead.push_back((Vec::with_capacity(CHUNK), permit));
            } else {
                return;
            }
        }
    }

    async fn close(&mut self) -> io::Result<()> {
        self.stream.shutdown().await?;
        tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.map(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join;
    use tokio::io::{DuplexStream, duplex};
    use tokio::runtime::Builder;

    /// Long, because the machine can be busy.
    const PATIENCE: Duration = Duration::from_secs(60);

    struct EchoService;

    impl PortService for EchoService {
        /// True after the input `LOGOUT`.
        type State = bool;
        const ERROR: &'static str = "error";

        fn open(&self) -> bool {
            false
        }

        fn is_anonymous(&self, state: &bool) -> bool {
            *state
        }

        async fn serve(
            &self,
            state: &mut bool,
            input: &mut BytesMut,
            output: &mut Vec<u8>,
        ) -> Flow {
            *state |= input.starts_with(b"LOGOUT");
            output.extend_from_slice(&input.split());
            Flow::NeedInput
        }
    }

    /// Runs a client, which can stop the node by dropping the sender. Returns how the conversation
    /// has ended.
    fn converse(
        chunks: usize,
        unread: Duration,
        client: impl AsyncFnOnce(DuplexStream, watch::Sender<()>),
    ) -> io::Result<()> {
        let (ours, theirs) = duplex(1_000);
        let (budget, (stopping, stopped)) = (Semaphore::new(chunks), watch::channel(()));
        let node = Conversation::new(ours, &budget, unread).run(&EchoService, stopped);
        let both = async { timeout(PATIENCE / 2, join(node, client(theirs, stopping))).await };
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        let (ended, ()) = runtime.block_on(both).expect("node and client wait for each other");
        assert_eq!(budget.available_permits(), chunks);
        ended
    }

    #[test]
    fn a_client_can_send_a_long_pipeline_and_close_its_side_before_it_reads() {
        let sent: Vec<u8> = (0..10 * CHUNK).map(|nth| (nth % 251) as u8).collect();
        let client = async |mut stream: DuplexStream, _running| {
            stream.write_all(&sent).await.unwrap();
            stream.shutdown().await.unwrap();
            let mut received = Vec::new();
            stream.read_to_end(&mut received).await.unwrap();
            assert!(received == sent, "{} bytes differ from the sent ones", received.len());
        };
        converse(10, PATIENCE, client).unwrap();
    }

    #[test]
    fn a_client_that_never_reads_is_disconnected_at_the_limit_of_the_read_ahead() {
        let client = async |mut stream: DuplexStream, _running| {
            stream.write_all(&vec![0; 4 * CHUNK]).await.unwrap_err();
        };
        let ended = converse(3, Duration::from_millis(50), client);
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn a_client_without_the_password_is_disconnected_whether_it_is_idle_or_busy() {
        for chatter in [&b""[..], b"a"] {
            let client = async |mut stream: DuplexStream, _running| {
                stream.write_all(b"LOGOUT").await.unwrap();
                while stream.read_u8().await.is_ok() && stream.write_all(chatter).await.is_ok() {}
            };
            let ended = converse(1, Duration::from_millis(50), client);
            assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
    }

    #[test]
    fn a_stopping_node_sends_its_replies_and_closes_the_connection() {
        let client = async |mut stream: DuplexStream, running| {
            stream.write_all(b"ab").await.unwrap();
            assert_eq!(stream.read_u8().await.unwrap(), b'a');
            drop(running);
            let mut rest = Vec::new();
            stream.read_to_end(&mut rest).await.unwrap();
            assert_eq!(rest, b"b");
        };
        converse(1, PATIENCE, client).unwrap();
    }

    #[test]
    fn the_request_of_a_browser_does_not_reach_the_protocol() {
        let client = async |mut stream: DuplexStream, _running| {
            stream.write_all(b"POST / HTTP/1.1\r\n\r\nflush_all\r\n").await.unwrap();
            assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
        };
        converse(1, PATIENCE, client).unwrap();
    }
}
