//! The tasks of a server. Only these functions wait, and they never hold the lock while they do.

use crate::message::{APPEND, VOTE};
use crate::replicate::Rpc;
use crate::state::{Config, Peer, Persistent, Signal, State};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, SinkExt, StreamExt};
use labrpc::persister::{LastSave, Saver};
use labrpc::{Env, NodeId, Request};
use serde::Serialize;
use sim::system::ApplyMsg;
use std::sync::{Arc, Mutex};

/// A running server.
pub struct Server {
    env: Env,
    state: Mutex<State>,
}

/// The owner that is recorded on a server's disk.
pub fn identity(node: NodeId) -> String {
    format!("foreign raft {node}")
}

/// Decodes the saved state and the snapshot.
pub fn decode(saved: LastSave) -> Result<(Persistent, Bytes), String> {
    if saved.state.is_empty() {
        return Ok(Default::default());
    }
    let persistent = labgob::decode(&saved.state)
        .map_err(|error| format!("cannot decode the saved state: {error}"))?;
    Ok((persistent, saved.snapshot.into()))
}

impl Server {
    /// Reads the disk and starts the tasks. Returns the server and its stream of committed entries,
    /// which buffers at most `waiting` messages.
    pub async fn boot(
        env: Env,
        config: Config,
        servers: &[NodeId],
        waiting: usize,
    ) -> Result<(Arc<Server>, mpsc::Receiver<ApplyMsg>), String> {
        let opened = Saver::open(env.disk(), &identity(config.me), None).await;
        let (saver, saved) = opened.map_err(|refused| refused.to_string())?;
        let disk = decode(saved)?;
        let (save_signal, save_wanted) = Signal::new();
        let (apply_signal, apply_wanted) = Signal::new();
        let (applies, delivered) = mpsc::channel(waiting);
        let others = servers.iter().copied().filter(|server| *server != config.me);
        let (mut peers, mut peer_signals) = (std::collections::BTreeMap::new(), Vec::new());
        for node in others {
            let (signal, signaled) = Signal::new();
            peers.insert(node, Peer::new(signal));
            peer_signals.push((node, signaled));
        }
        let chance = (env.rng("election"), env.now());
        let state =
            Mutex::new(State::new(config, disk, chance, peers, (save_signal, apply_signal)));
        let server = Arc::new(Server { env: env.clone(), state });
        env.spawn(server.clone().tick());
        env.spawn(server.clone().receive());
        env.spawn(server.clone().save(saver, save_wanted));
        env.spawn(server.clone().apply(applies, apply_wanted));
        for (node, signaled) in peer_signals {
            env.spawn(server.clone().replicate_to(node, signaled));
        }
        Ok((server, delivered))
    }

    /// Calls `look` with the state locked. No other function locks the state.
    pub fn with<T>(&self, look: impl FnOnce(&mut State) -> T) -> T {
        look(&mut self.state.lock().expect("the lock is not poisoned"))
    }

    /// Starts an election whenever the election timeout elapses.
    async fn tick(self: Arc<Self>) {
        loop {
            self.env.sleep_until(self.with(|state| state.deadline())).await;
            let now = self.env.now();
            self.with(|state| state.tick(now));
        }
    }

    /// Sends a peer the requests of a candidate or leader. Several may be in flight: a heartbeat
    /// does not wait for a delayed or lost reply.
    async fn replicate_to(self: Arc<Self>, node: NodeId, mut signaled: mpsc::Receiver<()>) {
        let mut calls = FuturesUnordered::new();
        loop {
            let now = self.env.now();
            let retry_at = match self.with(|state| state.next_call(node, now)) {
                Ok(call) => {
                    calls.push(self.clone().call(node, call));
                    continue;
                }
                Err(retry_at) => retry_at,
            };
            // An unbiased select would use randomness that does not come from the seed.
            futures::select_biased! {
                (call, answer) = calls.select_next_some() => if let Some(answer) = answer {
                    let handled = self.with(|state| state.handle_reply(node, &call, &answer));
                    handled.expect("servers of the same version can decode each other's messages");
                },
                () = signaled.select_next_some() => {}
                () = self.env.sleep_until(retry_at).fuse() => {}
            }
        }
    }

    /// Sends one request and returns the reply, or `None` after the timeout.
    async fn call(self: Arc<Self>, node: NodeId, call: Rpc) -> (Rpc, Option<Bytes>) {
        let deadline = self.env.now() + self.with(|state| state.call_timeout());
        let answer = self.env.call(node, call.kind(), call.encode(), deadline).await;
        (call, answer.ok())
    }

    /// Handles requests. A reply that depends on unsaved state waits for the disk; then `save`
    /// sends it.
    async fn receive(self: Arc<Self>) {
        loop {
            let request = self.env.accept().await;
            let answer = self
                .answer(&request)
                .expect("servers of the same version can decode each other's messages");
            if let Some((request, body)) =
                self.with(|state| state.reply_when_durable(request, answer))
            {
                self.env.reply(&request, body);
            }
        }
    }

    fn answer(&self, request: &Request) -> Result<Bytes, labgob::Error> {
        let (now, body) = (self.env.now(), &request.body);
        if request.kind == VOTE {
            let args = labgob::decode(body)?;
            encode(&self.with(|state| state.request_vote(&args, now)))
        } else if request.kind == APPEND {
            let args = labgob::decode(body)?;
            encode(&self.with(|state| state.append_entries(&args, now)))
        } else {
            let args = labgob::decode(body)?;
            encode(&self.with(|state| state.install_snapshot(&args, now)))
        }
    }

    /// Saves each change and then sends the replies that waited for it. After a disk error the
    /// server halts, because it could no longer keep its promises.
    async fn save(self: Arc<Self>, mut saver: Saver, mut signaled: mpsc::Receiver<()>) {
        loop {
            signaled.select_next_some().await;
            while let Some(save) = self.with(|state| state.begin_save()) {
                if let Err(error) = saver.save(&save.state, save.snapshot.as_deref()).await {
                    self.env.halt(&error.to_string()).await;
                }
                for (request, body) in self.with(|state| state.end_save(&save)) {
                    self.env.reply(&request, body);
                }
            }
        }
    }

    /// Sends committed entries to the service. A slow service delays only this task.
    async fn apply(
        self: Arc<Self>,
        mut applies: mpsc::Sender<ApplyMsg>,
        mut signaled: mpsc::Receiver<()>,
    ) {
        loop {
            signaled.select_next_some().await;
            while let Some(message) = self.with(|state| state.next_apply()) {
                if applies.send(message).await.is_err() {
                    return;
                }
            }
        }
    }
}

fn encode(reply: &impl Serialize) -> Result<Bytes, labgob::Error> {
    labgob::encode(reply).map(Bytes::from)
}
