//! Replaces the connection between two hosts of the same process.
//!
//! The messages pass through the same bounded queues as on a connection. But they need no frames,
//! copies or system calls, and no handshake, because the process trusts itself.

use super::connection::Side;
use super::env::NetEnv;
use super::router::Outbox;
use crate::id::NodeId;
use futures::future::join;
use std::future::poll_fn;
use std::sync::Arc;

/// Carries the messages in `outbox` from `sender` to `receiver`, and the replies back. Never ends.
pub(crate) async fn run(sender: &NetEnv, receiver: &NetEnv, outbox: &Arc<Outbox>) {
    let replies = Arc::new(Outbox::new(receiver.limits.queue));
    let there = forward(outbox, sender.id, receiver, Side::Accepted, &replies);
    join(there, forward(&replies, receiver.id, sender, Side::Dialled, outbox)).await;
}

async fn forward(queue: &Outbox, from: NodeId, to: &NetEnv, side: Side, replies: &Arc<Outbox>) {
    loop {
        poll_fn(|context| queue.poll_filled(context)).await;
        // As on a connection, the other senders get a turn, so that the receiver gets a batch.
        tokio::task::yield_now().await;
        while let Some(message) = queue.try_pop() {
            to.note_arrival(from, &message);
            let delivered = to.router.deliver(from, side, replies, message);
            delivered.expect("a host queues replies and other messages separately");
        }
    }
}
