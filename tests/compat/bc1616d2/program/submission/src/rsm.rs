//! Part 4A: the replicated state machine, between Raft and a service. Part 4C adds snapshots.

use serde::{Deserialize, Serialize};
use shardlab_labs::futures::StreamExt;
use shardlab_labs::futures::channel::oneshot;
use shardlab_labs::futures::future::BoxFuture;
use shardlab_labs::raft::{ApplyMsg, RaftNode};
use shardlab_labs::rsm::{RaftLink, Rsm, StateMachine, WrongLeader};
use shardlab_labs::{Bytes, Env, Index, decode, encode};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often a waiting call looks at the term. Raft does not announce a new one.
const TERM_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Passes operations through Raft to a state machine.
pub struct ReplicatedStateMachine {
    env: Env,
    raft: RaftNode,
    waiters: Waiters,
}

/// The waiting calls, by the index that Raft has promised them. Dropping one fails its call.
type Waiters = Arc<Mutex<BTreeMap<Index, Waiter>>>;

struct Waiter {
    id: u64,
    result: oneshot::Sender<Bytes>,
}

/// An entry of the log. The id tells equal operations of different calls apart.
#[derive(Serialize, Deserialize)]
struct LoggedRequest {
    id: u64,
    op: Bytes,
}

impl Rsm for ReplicatedStateMachine {
    fn new(env: Env, link: RaftLink, machine: Box<dyn StateMachine>) -> ReplicatedStateMachine {
        let (raft, waiters) = (link.raft.clone(), Waiters::default());
        env.spawn(apply_all(link, machine, Arc::clone(&waiters)));
        ReplicatedStateMachine { env, raft, waiters }
    }

    fn submit(&self, op: Bytes) -> BoxFuture<'_, Result<Bytes, WrongLeader>> {
        Box::pin(async move {
            let id = self.env.random();
            let (index, term) =
                self.raft.start(encode(&LoggedRequest { id, op })).ok_or(WrongLeader)?;
            // No other task runs before the next `await`, so the result cannot be missed.
            let (result, mut receiver) = oneshot::channel();
            self.waiters.lock().unwrap().insert(index, Waiter { id, result });
            while self.raft.state().0 == term {
                if let Some(result) = self.env.timeout(TERM_CHECK_INTERVAL, &mut receiver).await {
                    return result.map_err(|_| WrongLeader);
                }
            }
            Err(WrongLeader)
        })
    }
}

/// Owns the state machine, because only this task knows to which index its state belongs.
async fn apply_all(mut link: RaftLink, mut machine: Box<dyn StateMachine>, waiters: Waiters) {
    while let Some(message) = link.applies.next().await {
        match message {
            ApplyMsg::Command { index, command } => {
                let LoggedRequest { id, op } = decode(&command);
                let result = machine.do_op(&op);
                let waiter = waiters.lock().unwrap().remove(&index);
                if let Some(waiter) = waiter.filter(|waiter| waiter.id == id) {
                    // The call may have given up already.
                    let _ = waiter.result.send(result);
                }
                if link.max_log_bytes.is_some_and(|limit| link.raft.log_bytes() >= limit) {
                    link.raft.snapshot(index, machine.snapshot());
                }
            }
            ApplyMsg::Snapshot(snapshot) => {
                machine.restore(&snapshot.data);
                // A snapshot has no results for the calls that it covers.
                waiters.lock().unwrap().retain(|&index, _| index > snapshot.index);
            }
        }
    }
}
