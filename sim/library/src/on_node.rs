//! Moves the calls of the runner to tasks of the node.
//!
//! There, a library finds [`Env::current`], and a call ends with a crash or waits during a pause.

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use labrpc::{Env, Index, NodeId, Term};
use sim_model::system::{Booted, RaftPeer};
use std::sync::Arc;

/// Hands a server with its own state machine to the runner. A read confirms each finished change of
/// the membership, because a deposed leader may know only an older one.
pub fn booted(env: Env, peer: Arc<dyn RaftPeer>) -> Booted {
    Booted { peer: Arc::new(OnNode { env, peer }), applies: Box::pin(futures::stream::pending()) }
}

struct OnNode {
    env: Env,
    peer: Arc<dyn RaftPeer>,
}

impl OnNode {
    fn run<T: Send + 'static>(
        &self,
        call: impl Future<Output = Option<T>> + Send + 'static,
    ) -> BoxFuture<'_, Option<T>> {
        let (sender, result) = oneshot::channel();
        self.env.spawn(call.map(|value| _ = sender.send(value)));
        Box::pin(result.map(Result::unwrap_or_default))
    }
}

impl RaftPeer for OnNode {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        let peer = self.peer.clone();
        self.run(async move { peer.start(command).await })
    }

    fn state(&self) -> (Term, bool) {
        self.peer.state()
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn transfer(&self, to: NodeId) {
        let peer = self.peer.clone();
        self.env.spawn(async move { peer.transfer(to) });
    }

    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        let peer = self.peer.clone();
        self.run(async move {
            if !peer.reconcile_membership(voters.clone()).await? {
                return Some(false);
            }
            let before = peer.state();
            peer.read().await?;
            (peer.state() == before).then_some(true)
        })
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        let peer = self.peer.clone();
        self.run(async move { peer.read().await })
    }
}
