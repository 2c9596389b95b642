//! The client of the ring. It tries one node after another, but never sends a write twice.

use super::config::Quorums;
use super::driver::encode;
use super::membership::{MoveTarget, RingView};
use super::message::{RingError, RingReply, RingRequest, Versions, WriteRequest, kind};
use super::status::RingStatus;
use crate::few::map::QueueMap;
use crate::few::sort_few;
use crate::pacing::{LARGE_MESSAGE, LONGEST_DELAY, await_reply, longest_crossing};
use bytes::Bytes;
use futures::future::{Either, select};
use labrpc::{Env, NodeId, PendingCall, Rng, Time, lock};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long the clerk waits for a ticket, for the reply to a read, and for any other reply.
const TICKET_TIMEOUT: Duration = Duration::from_millis(150);
const READ_TIMEOUT: Duration = Duration::from_millis(500);
const REPLY_TIMEOUT: Duration = Duration::from_millis(1_200);
/// This long before it gives up on a node, the clerk asks whether the node makes progress.
const PROGRESS_TIMEOUT: Duration = Duration::from_millis(250);
/// The pause before the next node, so that a node that refuses at once is not flooded.
const PAUSE: Duration = Duration::from_millis(20);
/// After a node has not replied, the clerk prefers the others for this long.
const AVOIDANCE: Duration = Duration::from_secs(10);

/// A client of the ring.
pub struct RingClerk {
    env: Env,
    nodes: Vec<NodeId>,
    view: Option<Arc<RingView>>,
    /// Until when the clerk avoids each node that was silent.
    avoided: Arc<Mutex<QueueMap<NodeId, Time>>>,
    rng: Rng,
    /// How long after its deadline an operation may wait for a busy link.
    overtime: Duration,
}

impl RingClerk {
    /// A client that may contact these nodes.
    pub fn new(env: Env, nodes: Vec<NodeId>) -> RingClerk {
        let rng = env.rng(&format!("ring clerk {}", env.next_id_in_boot()));
        RingClerk { env, nodes, view: None, avoided: Arc::default(), rng, overtime: Duration::ZERO }
    }

    /// A clerk for another task. Both share what they learn about silent nodes.
    pub fn another(&self) -> RingClerk {
        let (view, avoided) = (self.view.clone(), self.avoided.clone());
        RingClerk {
            view,
            avoided,
            overtime: self.overtime,
            ..RingClerk::new(self.env.clone(), self.nodes.clone())
        }
    }

    /// Lets the clerk try the homes of a key first, which saves a proxy (§6.4). An outdated view
    /// costs only time.
    pub fn with_view(self, view: Arc<RingView>) -> RingClerk {
        RingClerk { view: Some(view), ..self }
    }

    /// Lets an operation last up to 30 s beyond its deadline while large values are on their way.
    pub fn with_overtime(self) -> RingClerk {
        RingClerk { overtime: LONGEST_DELAY, ..self }
    }

    /// Asks a node what it knows about the ring. `None` if it does not reply.
    pub async fn status(&self, node: NodeId) -> Option<RingStatus> {
        match self.call(node, &RingRequest::Status, REPLY_TIMEOUT, Time::NEVER).await? {
            RingReply::Status(status) => Some(status),
            _ => None,
        }
    }

    /// Reads a key, with these quorums or else those of the ring.
    ///
    /// # Errors
    /// [`RingError::Unavailable`] at the deadline, or [`RingError::InvalidQuorum`].
    pub async fn get(
        &mut self,
        key: Bytes,
        quorums: Option<Quorums>,
        deadline: Time,
    ) -> Result<Versions, RingError> {
        let nodes = self.nodes_in_turn(&key);
        let request = RingRequest::Get(key, quorums);
        for node in nodes {
            match self.call(node, &request, READ_TIMEOUT, deadline).await {
                Some(RingReply::Versions(versions)) => return Ok(versions),
                Some(RingReply::Failed(error)) if error != RingError::Unavailable => {
                    return Err(error);
                }
                _ if self.pause(deadline).await => {}
                _ => break,
            }
        }
        Err(RingError::Unavailable)
    }

    /// Puts or deletes a key.
    ///
    /// # Errors
    /// After [`RingError::Unknown`], the write may still take effect.
    pub async fn write(&mut self, write: WriteRequest, deadline: Time) -> Result<(), RingError> {
        let nodes = self.nodes_in_turn(&write.key);
        self.call_once(nodes, |ticket| RingRequest::Write(ticket, write.clone()), deadline).await
    }

    /// Lets a node begin to join, to leave, or to change its weight.
    ///
    /// # Errors
    /// After [`RingError::Unknown`], the move may have begun. It is safe to repeat the call.
    pub async fn start_move(
        &self,
        node: NodeId,
        target: MoveTarget,
        deadline: Time,
    ) -> Result<(), RingError> {
        let request = |ticket| RingRequest::Move(ticket, target);
        self.call_once(std::iter::repeat(node), request, deadline).await
    }

    /// All nodes again and again, in a random order that spreads the load.
    fn nodes_in_turn(&mut self, key: &[u8]) -> impl Iterator<Item = NodeId> + use<> {
        self.rng.shuffle(&mut self.nodes);
        let (homes, avoided) =
            (self.view.as_ref().map(|view| view.homes(key)), lock(&self.avoided));
        sort_few(&mut self.nodes, |node| {
            let is_avoided = avoided.get(node).is_some_and(|until| self.env.now() < *until);
            (is_avoided, homes.as_ref().is_some_and(|homes| !homes.contains(*node)))
        });
        self.nodes.clone().into_iter().cycle()
    }

    async fn call_once(
        &self,
        nodes: impl Iterator<Item = NodeId>,
        request: impl Fn(u64) -> RingRequest,
        deadline: Time,
    ) -> Result<(), RingError> {
        for node in nodes {
            let ticket = self.call(node, &RingRequest::Ticket, TICKET_TIMEOUT, deadline).await;
            if let Some(RingReply::Ticket(ticket)) = ticket {
                match self.call(node, &request(ticket), REPLY_TIMEOUT, deadline).await {
                    Some(RingReply::Done) => return Ok(()),
                    Some(RingReply::Failed(RingError::Unavailable)) => {}
                    Some(RingReply::Failed(error)) => return Err(error),
                    _ => return Err(RingError::Unknown),
                }
            }
            if !self.pause(deadline).await {
                break;
            }
        }
        Err(RingError::Unavailable)
    }

    async fn call(
        &self,
        node: NodeId,
        request: &RingRequest,
        timeout: Duration,
        deadline: Time,
    ) -> Option<RingReply> {
        let (body, now, end) = (encode(request), self.env.now(), deadline + self.overtime);
        let until = match body.len() as u64 {
            // A write is never repeated, so giving up early gains nothing.
            size @ LARGE_MESSAGE.. if matches!(request, RingRequest::Write(..)) => {
                end.min(now + timeout + longest_crossing(size))
            }
            _ => deadline.min(now + timeout),
        };
        let mut call = self.env.start_call(node, kind::CLIENT, body, until);
        let reply = if matches!(request, RingRequest::Get(..) | RingRequest::Write(..)) {
            self.await_coordinator(&mut call, node, until, end).await
        } else {
            await_reply(&self.env, &mut call, node, end).await
        };
        match reply {
            Some(_) => lock(&self.avoided).remove(&node),
            None => lock(&self.avoided).insert(node, self.env.now() + AVOIDANCE),
        };
        labgob::decode(&reply?).ok()
    }

    /// Waits until `until`, and longer while the node says that it waits for a busy link.
    async fn await_coordinator(
        &self,
        call: &mut PendingCall<'_>,
        node: NodeId,
        mut until: Time,
        end: Time,
    ) -> Option<Bytes> {
        while until < end {
            call.reset(until - PROGRESS_TIMEOUT);
            if let Ok(reply) = (&mut *call).await {
                return Some(reply);
            }
            call.reset(until);
            let probe =
                self.env.start_call(node, kind::PROGRESS, encode(&RingRequest::Ticket), until);
            match select(&mut *call, probe).await {
                Either::Left((Ok(reply), _)) => return Some(reply),
                Either::Right((Ok(_), _)) => until = end.min(until + REPLY_TIMEOUT),
                _ => break,
            }
        }
        call.reset(until);
        await_reply(&self.env, call, node, end).await
    }

    /// Returns whether there is time for another attempt.
    async fn pause(&self, deadline: Time) -> bool {
        self.env.sleep_until(deadline.min(self.env.now() + PAUSE)).await;
        self.env.now() < deadline
    }
}
