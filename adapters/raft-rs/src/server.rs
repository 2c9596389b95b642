//! Starts a server, and passes the calls of its service to its driver.

use crate::driver::{DriverHandle, RawDriver};
use bytes::Bytes;
use futures::FutureExt;
use futures::channel::{mpsc, oneshot};
use futures::future::BoxFuture;
use sim::prelude::{Booted, Env, Index, NodeId, PeerSetup, RaftPeer, Term};
use sim_library::{KvService, LogStore};
use std::sync::{Arc, Mutex};

pub async fn boot(env: Env, setup: PeerSetup) -> Result<Booted, String> {
    let log = LogStore::open(&env).await?;
    let (service, (calls, queue)) = (KvService::new(&env, &setup), mpsc::unbounded());
    let handle = Arc::new(DriverHandle { calls, state: Mutex::default() });
    let driver = RawDriver::new(env.clone(), setup, log, service.clone(), handle.clone());
    env.spawn(driver.map_err(|error| error.to_string())?.run(queue));
    let (node, peer) = (env.clone(), handle.clone());
    env.spawn(async move {
        loop {
            service.serve(peer.clone(), node.accept().await);
        }
    });
    Ok(sim_library::booted(env, handle))
}

impl RaftPeer for DriverHandle {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        self.ask(|driver| driver.propose(command))
    }

    fn state(&self) -> (Term, bool) {
        *labrpc::lock(&self.state)
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn transfer(&self, to: NodeId) {
        self.tell(move |driver| driver.transfer(to));
    }

    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        self.ask(move |driver| driver.reconcile(&voters))
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        let (sender, index) = oneshot::channel();
        self.tell(|driver| driver.read(sender));
        Box::pin(index.map(Result::ok))
    }
}
