//! The client of the ring. It tries one node after another, but never sends a write twice.

mod boot;
mod scan;

pub(super) use scan::ScanReach;

pub use scan::RingPage;

use super::config::Quorums;
use super::membership::{MoveTarget, RingView};
use super::message::{RingError, RingReply, RingRequest, Versions, WriteRequest, encode, kind};
use super::packet::{self, ClerkAnswer, ClerkRequest};
use super::status::RingStatus;
use super::version::Object;
use crate::pacing::{LARGE_MESSAGE, LONGEST_DELAY, await_reply, longest_crossing};
use bytes::Bytes;
use futures::future::{Either, select};
use labrpc::{Env, NodeId, PendingCall, Rng, Time, lock};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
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
/// The clerk uses the ticket of a reply for this long. If the node has failed since its reply, the
/// outcome of the write is unknown, whereas a request for a ticket would have found another node.
const TICKET_AGE: Duration = Duration::from_millis(100);

/// What clerks have learned about a node.
#[derive(Default)]
struct NodeContact {
    /// Until when they avoid the node, because it was silent.
    avoided_until: Time,
    /// Whether they have asked for a ticket since the node was last silent. Clerks that only read
    /// need none.
    uses_tickets: bool,
    /// Unused tickets with their arrivals, the oldest first.
    tickets: VecDeque<(Time, u64)>,
}

impl NodeContact {
    fn has_ticket(&mut self, now: Time) -> bool {
        while self.tickets.front().is_some_and(|(arrival, _)| *arrival + TICKET_AGE < now) {
            self.tickets.pop_front();
        }
        !self.tickets.is_empty()
    }
}

/// A client of the ring.
pub struct RingClerk {
    env: Env,
    nodes: Vec<NodeId>,
    view: Option<Arc<RingView>>,
    contacts: Arc<Mutex<BTreeMap<NodeId, NodeContact>>>,
    rng: Arc<Mutex<Rng>>,
    /// How long after its deadline an operation may wait for a busy link.
    overtime: Duration,
    lacks_room: AtomicBool,
}

impl RingClerk {
    /// A client that may contact these nodes.
    pub fn new(env: Env, nodes: Vec<NodeId>) -> RingClerk {
        let rng = env.rng(&format!("ring clerk {}", env.next_id_in_boot()));
        let contacts = Arc::default();
        let rng = Arc::new(Mutex::new(rng));
        RingClerk {
            env,
            nodes,
            view: None,
            contacts,
            rng,
            overtime: Duration::ZERO,
            lacks_room: false.into(),
        }
    }

    /// A clerk for another task. Both share their tickets, and what they learn about silent nodes.
    pub fn another(&self) -> RingClerk {
        RingClerk {
            lacks_room: false.into(),
            env: self.env.clone(),
            nodes: self.nodes.clone(),
            view: self.view.clone(),
            contacts: self.contacts.clone(),
            rng: self.rng.clone(),
            overtime: self.overtime,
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
        let request = ClerkRequest::Plain(RingRequest::Status);
        match self.call(node, &request, REPLY_TIMEOUT, Time::NEVER).await? {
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
        for node in self.nodes_in_turn(&key, false) {
            // A write often follows.
            let wants_ticket = self.contact(node, |it, now| it.uses_tickets && !it.has_ticket(now));
            let wrap = if wants_ticket { ClerkRequest::AndTicket } else { ClerkRequest::Plain };
            let request = wrap(RingRequest::Get(key.clone(), quorums));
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
        let nodes = self.nodes_in_turn(&write.key, true);
        let request = |ticket| ClerkRequest::AndTicket(RingRequest::Write(ticket, write.clone()));
        self.call_once(nodes, request, deadline).await
    }

    /// Merges an object from [`RingClerk::scan`] into its key, with its siblings and their past.
    ///
    /// # Errors
    /// As for [`RingClerk::write`], but it is safe to repeat the call.
    pub async fn restore(
        &mut self,
        key: Bytes,
        object: Object,
        deadline: Time,
    ) -> Result<(), RingError> {
        let nodes = self.nodes_in_turn(&key, true);
        let request = |ticket| ClerkRequest::Restore(ticket, key.clone(), object.clone());
        self.call_once(nodes, request, deadline).await
    }

    /// Begins to remove members that are lost for good. They can never join again. The removal has
    /// ended when their rows have no virtual nodes, and needs all other members for that.
    ///
    /// # Errors
    /// [`RingError::InvalidMove`] if a node is unknown, or fewer than N would remain.
    /// It is safe to repeat the call.
    pub async fn start_removal(&self, lost: &[NodeId], deadline: Time) -> Result<(), RingError> {
        let mut nodes = self.nodes.clone();
        nodes.retain(|node| !lost.contains(node));
        let request = |ticket| ClerkRequest::Remove(ticket, lost.into());
        self.call_once(nodes.into_iter().cycle(), request, deadline).await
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
        let request = |ticket| ClerkRequest::Plain(RingRequest::Move(ticket, target));
        self.call_once(std::iter::repeat(node), request, deadline).await
    }

    /// All nodes again and again, in a random order that spreads the load.
    fn nodes_in_turn(&mut self, key: &[u8], writes: bool) -> impl Iterator<Item = NodeId> + use<> {
        lock(&self.rng).shuffle(&mut self.nodes);
        let now = self.env.now();
        let homes = self.view.as_ref().map(|view| view.homes(key));
        let mut contacts = lock(&self.contacts);
        let mut ranked = Vec::from_iter(self.nodes.iter().map(|&node| {
            let contact = contacts.entry(node).or_default();
            let is_proxy = homes.as_ref().is_some_and(|homes| !homes.contains(node));
            ((now < contact.avoided_until, is_proxy, writes && !contact.has_ticket(now)), node)
        }));
        ranked.sort_by_key(|(rank, _)| *rank);
        (0..ranked.len()).cycle().map(move |nth| ranked[nth].1)
    }

    fn contact<T>(&self, node: NodeId, visit: impl FnOnce(&mut NodeContact, Time) -> T) -> T {
        let now = self.env.now();
        visit(lock(&self.contacts).entry(node).or_default(), now)
    }

    async fn ticket(&self, node: NodeId, deadline: Time) -> Option<u64> {
        let kept = self.contact(node, |it, now| it.has_ticket(now).then(|| it.tickets.pop_front()));
        if let Some((_, ticket)) = kept.flatten() {
            return Some(ticket);
        }
        let request = ClerkRequest::Plain(RingRequest::Ticket);
        let reply = self.call(node, &request, TICKET_TIMEOUT, deadline).await?;
        let RingReply::Ticket(ticket) = reply else { return None };
        self.contact(node, |it, _| it.uses_tickets = true);
        Some(ticket)
    }

    /// `request` gets a ticket of the node that receives it.
    async fn call_once(
        &self,
        nodes: impl Iterator<Item = NodeId>,
        request: impl Fn(u64) -> ClerkRequest,
        deadline: Time,
    ) -> Result<(), RingError> {
        let mut full = Vec::new();
        self.lacks_room.store(false, Ordering::Relaxed);
        for node in nodes {
            // Every node has had its turn since this one refused.
            if full.contains(&node) {
                self.lacks_room.store(true, Ordering::Relaxed);
                break;
            }
            if let Some(request) = self.ticket(node, deadline).await.map(&request) {
                let answer = self.exchange(node, &request, REPLY_TIMEOUT, deadline).await;
                if matches!(answer, Some(ClerkAnswer::NoRoom)) {
                    full.push(node);
                    continue;
                }
                match answer.and_then(ClerkAnswer::into_reply) {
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
        request: &ClerkRequest,
        timeout: Duration,
        deadline: Time,
    ) -> Option<RingReply> {
        self.exchange(node, request, timeout, deadline).await?.into_reply()
    }

    /// Whether the last write has failed with [`RingError::Unavailable`] because a disk is nearly
    /// full.
    pub fn lacks_room(&self) -> bool {
        self.lacks_room.load(Ordering::Relaxed)
    }

    async fn exchange(
        &self,
        node: NodeId,
        request: &ClerkRequest,
        timeout: Duration,
        deadline: Time,
    ) -> Option<ClerkAnswer> {
        let (writes, reads) = match request {
            ClerkRequest::Plain(it) | ClerkRequest::AndTicket(it) => {
                (matches!(it, RingRequest::Write(..)), matches!(it, RingRequest::Get(..)))
            }
            other => (matches!(other, ClerkRequest::Restore(..)), false),
        };
        let Some(body) = request.encode() else {
            return Some(ClerkAnswer::Plain(RingReply::Failed(RingError::TooLarge)));
        };
        let now = self.env.now();
        let end = deadline + self.overtime;
        // On a slower link, the largest value may use all of the overtime.
        let is_restore = matches!(request, ClerkRequest::Restore(..));
        let slowness = if self.overtime.is_zero() || is_restore { 1 } else { 4 };
        let until = match body.len() as u64 {
            // A write is never repeated, so giving up early gains nothing.
            size @ LARGE_MESSAGE.. if writes => {
                end.min(now + timeout + slowness * longest_crossing(size))
            }
            _ => deadline.min(now + timeout),
        };
        let mut call = self.env.start_call(node, kind::CLIENT, body, until);
        let reply = if reads || writes {
            self.await_coordinator(&mut call, node, until, end).await
        } else {
            await_reply(&self.env, &mut call, node, end).await
        };
        let answer = reply.and_then(|reply| packet::decode(&reply, ClerkAnswer::Plain));
        self.contact(node, |contact, now| {
            contact.avoided_until = Time::ZERO;
            match answer {
                Some(ClerkAnswer::AndTicket(_, ticket)) => contact.tickets.push_back((now, ticket)),
                Some(_) => {}
                None => *contact = NodeContact { avoided_until: now + AVOIDANCE, ..<_>::default() },
            }
        });
        answer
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
