//! Keeps a leader in office while one large entry fills its link to a follower.
//!
//! Heartbeats wait behind such an entry, perhaps for seconds. So the leader first announces it with
//! a heartbeat, unless the link has just proved fast.
//!
//! The follower's driver delivers this heartbeat again and again, as long as bytes of
//! the entry arrive. That is safe, because the network may duplicate any message too.

use crate::raft::core::Input;
use crate::raft::message::Message;
use labrpc::{Env, NodeId, Sleep};
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

/// An announcement after which no other message of its sender has arrived.
pub(crate) struct Keepalive {
    from: NodeId,
    message: Message,
    timer: Sleep,
}

impl Keepalive {
    #[inline]
    pub fn observe(
        slot: &mut Option<Keepalive>,
        (from, message): (NodeId, &Message),
        env: &Env,
        interval: Duration,
    ) {
        if matches!(message, Message::AppendEntries(it) if it.is_announcement()) {
            *slot = Some(Keepalive { from, message: message.clone(), timer: env.sleep(interval) });
        } else if slot.as_ref().is_some_and(|it| it.from == from) {
            *slot = None;
        }
    }

    /// The announcement, if it is due again.
    #[inline(never)]
    pub fn poll(
        slot: &mut Option<Keepalive>,
        context: &mut Context<'_>,
        env: &Env,
        interval: Duration,
    ) -> Option<Input> {
        let Keepalive { from, message, .. } =
            slot.take_if(|it| Pin::new(&mut it.timer).poll(context).is_ready())?;
        env.receiving_from().contains(&from).then(|| {
            Keepalive::observe(slot, (from, &message), env, interval);
            Input::Message { from, message }
        })
    }
}
