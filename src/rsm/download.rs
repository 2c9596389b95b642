//! Reads a checkpoint from a server, chunk by chunk, while the server continues to work.

use super::message::{EXPORT, ExportedChunk, Request, Response};
use labrpc::{Env, Index, NodeId};
use std::time::Duration;

/// The time for one request.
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
    /// How long to wait for a chunk.
    patience: Duration,
    /// The position in `servers` of the server to ask.
    server: usize,
    /// The index of the checkpoint, and the offset of its next chunk.
    next: Option<(Index, u64)>,
}

impl Download {
    pub fn new(env: Env, servers: Vec<NodeId>, covers: Index, patience: Duration) -> Download {
        Download { env, servers, covers, patience, server: 0, next: None }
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
            match self.ask(&Request::Export { index, offset }).await {
                Some(Response::Exported(chunk)) => {
                    let end = chunk.offset + chunk.data.len() as u64;
                    self.next = Some((chunk.snapshot.last.index, end));
                    return Ok(*chunk);
                }
                // A lost message is no reason to discard what has arrived.
                None if offset > 0 && self.env.now().since(start) < self.patience / 2 => {}
                _ => (self.server, self.next) = ((self.server + 1) % self.servers.len(), None),
            }
            self.env.sleep(PAUSE).await;
        }
        Err(Unavailable)
    }

    async fn ask(&self, request: &Request<(), ()>) -> Option<Response<(), ()>> {
        let request = labgob::encode(request).expect("it is small");
        let (server, deadline) = (self.servers[self.server], self.env.now() + ATTEMPT_TIMEOUT);
        labgob::decode(&self.env.call(server, EXPORT, request, deadline).await.ok()?).ok()
    }
}
