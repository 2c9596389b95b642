//! Reads a checkpoint from a server, chunk by chunk, while the server continues to work.

use super::message::{EXPORT, ExportedChunk, Request, Response};
use crate::pacing::{Pace, SMALLEST_PIECE, TransferLog, await_reply};
use labrpc::{Env, Index, NodeId, Time};
use std::time::Duration;

/// The least time for one request.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(50);

/// No server has sent the next chunk in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no server of the group has sent its state in time")]
pub struct Unavailable;

/// The download of one checkpoint from any of several servers.
pub struct Download {
    env: Env,
    servers: Vec<NodeId>,
    /// The checkpoint must cover this entry.
    covers: Index,
    /// How long to wait for the start of a chunk.
    patience: Duration,
    /// The position in `servers` of the server to ask.
    server: usize,
    preferred: Option<usize>,
    /// The index of the checkpoint, and the offset of its next chunk.
    next: Option<(Index, u64)>,
    pace: Pace,
    log: Option<TransferLog<String>>,
}

impl Download {
    pub fn new(env: Env, servers: Vec<NodeId>, covers: Index, patience: Duration) -> Download {
        Download {
            env,
            servers,
            covers,
            patience,
            server: 0,
            preferred: None,
            next: None,
            pace: Pace::default(),
            log: None,
        }
    }

    /// Begins with this server, and waits while it writes the checkpoint.
    pub fn preferring(mut self, server: NodeId) -> Download {
        self.preferred = self.servers.iter().position(|other| *other == server);
        self.server = self.preferred.unwrap_or(0);
        self
    }

    /// Lets the group commit a new entry, which the checkpoint then covers too. Call this first.
    ///
    /// # Errors
    /// [`Unavailable`].
    pub async fn cover_new_entry(&mut self) -> Result<(), Unavailable> {
        let start = self.env.now();
        while !self.servers.is_empty() && self.env.now().since(start) < self.patience {
            if let Some(Response::Committed(index)) = self.ask(&Request::Barrier).await {
                self.covers = index;
                return Ok(());
            }
            self.server = (self.server + 1) % self.servers.len();
            self.env.sleep(PAUSE).await;
        }
        Err(Unavailable)
    }

    /// The next chunk. If the server fails, the download starts again with another one: **a chunk
    /// at offset 0 replaces all earlier chunks.** Do not call this after the last chunk.
    ///
    /// # Errors
    /// [`Unavailable`].
    pub async fn next_chunk(&mut self) -> Result<ExportedChunk, Unavailable> {
        let start = self.env.now();
        while !self.servers.is_empty() && self.env.now().since(start) < self.patience {
            let (index, offset) = self.next.unwrap_or((self.covers, 0));
            let asked_at = self.env.now();
            match self.ask(&Request::Export { index, offset }).await {
                Some(Response::Exported(chunk)) => {
                    self.advance(&chunk, asked_at);
                    return Ok(*chunk);
                }
                Some(Response::Busy)
                    if self.preferred == Some(self.server)
                        && self.env.now().since(start) < self.patience / 4 => {}
                // A lost message is no reason to discard what has arrived.
                None if offset > 0 && self.env.now().since(start) < self.patience / 2 => {}
                _ => (self.server, self.next) = ((self.server + 1) % self.servers.len(), None),
            }
            self.env.sleep(PAUSE).await;
        }
        self.end_log(TransferLog::abandon);
        Err(Unavailable)
    }

    fn advance(&mut self, chunk: &ExportedChunk, asked_at: Time) {
        let index = chunk.snapshot.last.index;
        let size = chunk.data.len() as u64;
        self.next = Some((index, chunk.offset + size));
        if size >= SMALLEST_PIECE {
            self.pace.measure(size, self.env.now().since(asked_at), ATTEMPT_TIMEOUT);
        }
        if chunk.offset == 0 {
            self.end_log(TransferLog::abandon);
            let subject = format!("downloading a checkpoint from {}", self.servers[self.server]);
            self.log = Some(TransferLog::start(&self.env, subject).since(asked_at));
        }
        self.log.iter_mut().for_each(|log| log.advance(&self.env, chunk.offset + size));
        if chunk.done {
            self.end_log(TransferLog::finish);
        }
    }

    fn end_log(&mut self, end: fn(TransferLog<String>, &Env)) {
        self.log.take().into_iter().for_each(|log| end(log, &self.env));
    }

    async fn ask(&self, request: &Request<(), ()>) -> Option<Response<(), ()>> {
        let server = self.servers[self.server];
        let request = labgob::encode(request).expect("it is small");
        // The patience must suffice for a second request, and then for other servers.
        let timeout = self.pace.timeout().min(self.patience / 4).max(ATTEMPT_TIMEOUT);
        let mut call = self.env.start_call(server, EXPORT, request, self.env.now() + timeout);
        labgob::decode(&await_reply(&self.env, &mut call, server, Time::NEVER).await?).ok()
    }
}
