//! Starts a guest, and passes ticks, messages, and the calls of its service to it.

use crate::frames::{self, CHANGE, MESSAGE, PROPOSE, READ, START, SURVEY, TICK, TRANSFER, bits};
use crate::host::{RawNodeHost, RawNodeNotes};
use crate::settings::{self, DEMOTE, JOINT};
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use labrpc::lock;
use sim::prelude::{Booted, Env, Index, NodeId, PeerSetup, RaftPeer, Term};
use sim_go::library::LibraryNode;
use sim_library::{KvService, LogId, LogStore, MemberChange, next_change};
use sim_wasm::{GuestFrame, GuestInput};
use std::sync::Arc;
use std::time::Duration;

pub(crate) async fn boot(node: LibraryNode, env: Env, setup: PeerSetup) -> Result<Booted, String> {
    let (store, service) = (LogStore::open(&env).await?, KvService::new(&env, &setup));
    let notes = RawNodeNotes { state: (store.image().vote.0, false), ..Default::default() }.into();
    let (input, variables) = (GuestInput::default(), settings::environment(&env, &setup.knobs));
    let host = Arc::new(RawNodeHost { env: env.clone(), setup, store, service, input, notes });
    host.load();
    host.input.send_frame(START, &[bits(host.setup.voters.iter().copied().collect())], &[]);
    let receiver = host.clone();
    node.spawn((&env, &host.setup), variables, host.input.clone(), move |it| receiver.receive(it));
    env.spawn(host.clone().tick());
    env.spawn(host.clone().deliver());
    env.spawn(host.clone().accept());
    Ok(sim_library::booted(env, host))
}

impl RawNodeHost {
    async fn tick(self: Arc<Self>) {
        let (env, knobs) = (&self.env, &self.setup.knobs);
        let tick = settings::tick(knobs);
        let mut next = env.now() + env.rng("ticks").duration_between(Duration::ZERO, tick);
        loop {
            env.sleep_until(next).await;
            // After a pause or a jump of the clock, one timeout is enough.
            next = next.max(env.now() - knobs.election.max.0);
            while next <= env.now() {
                self.input.send_frame(TICK, &[], &[]);
                next += tick;
            }
        }
    }

    async fn deliver(self: Arc<Self>) {
        loop {
            let frame = GuestFrame::decode(self.env.recv().await.body).expect("a server wrote it");
            self.input.send_frame(MESSAGE, &[], &frame.data);
        }
    }

    async fn accept(self: Arc<Self>) {
        loop {
            self.service.serve(self.clone(), self.env.accept().await);
        }
    }

    /// `None` if the call fails.
    async fn ask<const N: usize>(
        &self,
        kind: u8,
        numbers: &[u64],
        data: &[u8],
    ) -> Option<[u64; N]> {
        let (id, (caller, answer)) = (self.env.next_id_in_boot(), oneshot::channel());
        lock(&self.notes).calls.insert(id, caller);
        self.input.send_frame(kind, &[&[id], numbers].concat(), data);
        answer.await.ok()?.try_into().ok()
    }
}

impl RaftPeer for RawNodeHost {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<LogId>> {
        Box::pin(async move {
            let [index, term] = self.state().1.then(|| self.ask(PROPOSE, &[], &command))?.await?;
            Some((Index(index), Term(term)))
        })
    }

    fn state(&self) -> (Term, bool) {
        lock(&self.notes).state
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn transfer(&self, to: NodeId) {
        self.input.send_frame(TRANSFER, &[to.0.into()], &[]);
    }

    fn reconcile_membership(&self, wanted: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async move {
            let [voters, outgoing, learners, since, current] = self.ask(SURVEY, &[], &[]).await?;
            let (members, joint) =
                (frames::members([voters, outgoing, learners]), JOINT.get(&self.env));
            let change = match next_change(&members, &wanted, frames::nodes(current), joint > 0)? {
                MemberChange::Done => return Some(true),
                MemberChange::LeaveJoint(_) => [since, 0, 0, 0, 0],
                MemberChange::AddLearner(node) => [since, 0, 0, bits(node.into()), 0],
                MemberChange::RemoveLearner(node) => [since, 0, 0, 0, bits(node.into())],
                MemberChange::SetVoters(new) => {
                    let (joining, leaving) = (bits(new) & !voters, voters & !bits(new));
                    match DEMOTE.get(&self.env) {
                        0 => [since, joint, joining, 0, leaving],
                        _ => [since, joint, joining, leaving, 0],
                    }
                }
            };
            self.ask(CHANGE, &change, &[]).await.map(|[_index, _term]| false)
        })
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        Box::pin(async move { self.ask(READ, &[], &[]).await.map(|[index]| Index(index)) })
    }
}
