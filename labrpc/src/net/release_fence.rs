//! Keeps the nodes of release 6f36aba7 out of a cluster whose logs they would misread.
//!
//! The hello of a later node says whether its fence is closed. Its peers then close theirs, before
//! they can receive anything and pass it on. Clients always pass.

use super::entropy::entropy;
use super::frame::WireError;
use super::handshake::HandshakeError;
use super::tls::is_node;
use crate::compat::release_mark;
use crate::id::NodeId;
use futures::future::select;
use std::collections::BTreeSet;
use std::io;
use std::pin::pin;
use tokio::sync::watch;

/// Without a shared secret or TLS, anyone can connect under any id.
const MAX_EARLIER: usize = 1 << 12;

#[derive(Debug, Default)]
pub(super) struct ReleaseFence(watch::Sender<FenceState>);

#[derive(Debug, Default)]
struct FenceState {
    is_closed: bool,
    /// The admitted nodes whose last hello had no mark.
    earlier: BTreeSet<NodeId>,
}

fn refusal() -> io::Error {
    io::Error::other(
        "it runs an earlier release, which this cluster no longer admits; install this release \
         there (see docs/how-to/upgrade.md)",
    )
}

impl ReleaseFence {
    pub fn close(&self) {
        self.0.send_modify(|state| state.is_closed = true);
    }

    /// The nonce for a hello of this node.
    pub fn nonce(&self) -> [u8; 32] {
        release_mark::marked(entropy(), self.0.borrow().is_closed)
    }

    /// Checks the nonce of an authenticated peer.
    pub fn admit(&self, own: NodeId, peer: NodeId, nonce: &[u8]) -> Result<(), HandshakeError> {
        let mut admitted = Ok(());
        if is_node(own) && is_node(peer) {
            self.0.send_modify(|state| match release_mark::is_fence_closed(nonce) {
                Some(is_closed) => {
                    state.is_closed |= is_closed;
                    state.earlier.remove(&peer);
                }
                None if state.is_closed || state.earlier.len() >= MAX_EARLIER => {
                    admitted = Err(HandshakeError::Unreachable(refusal()));
                }
                None => _ = state.earlier.insert(peer),
            });
        }
        admitted
    }

    /// Runs a connection until it ends, or until the fence shuts its peer out.
    pub async fn guard(&self, peer: NodeId, run: impl Future<Output = WireError>) -> WireError {
        let mut state = self.0.subscribe();
        if !state.borrow().earlier.contains(&peer) {
            return run.await;
        }
        let closed = async {
            _ = state.wait_for(|state| state.is_closed).await;
            WireError::Io(refusal())
        };
        select(pin!(closed), pin!(run)).await.factor_first().0
    }
}
