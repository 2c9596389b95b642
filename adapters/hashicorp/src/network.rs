//! Carries the guest's calls over the simulated network.

use crate::frames::{self, ANSWER, REQUEST};
use crate::settings::TIMEOUT;
use crate::state::GoServer;
use crate::wire::{METHODS, PRE_VOTE, SNAPSHOT, TIMEOUT_NOW};
use bytes::Bytes;
use labrpc::{Event, Index, NodeId, Term, lock};
use sim_library::CLIENT;
use std::sync::Arc;

impl GoServer {
    pub async fn accept(self: Arc<Self>) {
        loop {
            let request = self.env.accept().await;
            if request.kind == CLIENT {
                self.service.serve(self.clone(), request);
                continue;
            }
            let (id, mut frame) = (self.env.next_id_in_boot(), frames::decode(&request.body));
            frame.numbers[..2].copy_from_slice(&[id, request.from.0.into()]);
            lock(&self.notes).requests.insert(id, request);
            self.input.send_frame(REQUEST, &frame.numbers, &frame.data);
        }
    }

    pub async fn call(self: Arc<Self>, message: Bytes, numbers: Vec<u64>) {
        let (id, to, kind) = (numbers[0], NodeId(numbers[1] as u32), METHODS[numbers[2] as usize]);
        if kind == SNAPSHOT {
            self.env.emit(&Event::SnapshotSent { to, index: Index(numbers[4]) });
        }
        // A transfer lasts until its call ends, so the transport decides whether it ends in time.
        let timeouts = if kind == TIMEOUT_NOW { 1 } else { TIMEOUT.get(&self.env) as u32 };
        let deadline = self.env.now() + self.setup.knobs.election.min.0 * timeouts;
        let reply = self.env.call(to, kind, message, deadline).await;
        let mut answer = reply.map_or(vec![0], |reply| frames::decode(&reply).numbers);
        if let [_, term, 1, last, ..] = answer[..]
            && kind != PRE_VOTE
        {
            let notes = &mut *lock(&self.notes);
            let acked = notes.acked.entry(to).or_default();
            *acked = (Term(term), Index(last)).max(*acked);
        }
        answer[0] = id;
        self.input.send_frame(ANSWER, &answer, &[]);
    }
}
