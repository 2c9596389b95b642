//! Accepts the requests of clients, and brings each write to one coordinator, at most once.
//!
//! Any node coordinates a read. A write is forwarded to a home of its key, because each coordinator
//! adds an entry to the version vector (§5).
//!
//! The network can duplicate a write. A second dot for it would be a false conflict, and a late one
//! could bring back a replaced value. So a write needs a *ticket* from its receiver, which is good
//! for one use in one boot. The request for a ticket also finds a node that is reachable. A busy
//! client needs no such request, because each reply brings its next ticket.

use super::bugs::bug;
use super::config::Quorums;
use super::core::RingNode;
use super::links::Cargo;
use super::message::{RingError, RingMessage, RingReply, RingRequest, WriteRequest};
use super::outbox::Output;
use super::packet::LocalPage;
use super::version::{CausalContext, Object};
use crate::pacing::limits::LONGEST_DELAY;
use bytes::Bytes;
use labrpc::settings;
use labrpc::{NodeId, Time};
use std::ops::Bound;
use std::time::Duration;

/// The maximum size of a key, in bytes.
const MAX_KEY: usize = 4 << 10;
/// A page of a scan ends after this many keys, or this many bytes.
const PAGE_KEYS: usize = 1_024;
const PAGE_BYTES: u64 = 256 << 10;

/// Where the reply of a coordinator goes.
#[derive(Clone, Copy)]
pub(super) enum Requester {
    /// To the request with this number.
    Client(u64),
    /// To the forwarded write with this id.
    Proxy(NodeId, u64),
}

/// A write for which this node is the proxy.
pub(super) struct ForwardedWrite {
    number: u64,
    write: WriteRequest,
    /// The first home that has sent a ticket, and that ticket.
    coordinator: Option<(NodeId, u64)>,
    sent_at: Time,
    deadline: Time,
    /// By how much busy links have postponed the deadline.
    overtime: Duration,
}

impl ForwardedWrite {
    pub fn delayed_request(&self) -> Option<u64> {
        (!self.overtime.is_zero()).then_some(self.number)
    }

    fn postpone(&mut self, span: Duration) {
        if self.overtime < LONGEST_DELAY {
            self.deadline += span;
            self.overtime += span;
        }
    }
}

impl RingNode {
    pub(super) fn on_request(&mut self, number: u64, request: RingRequest) {
        let client = Requester::Client(number);
        match request {
            RingRequest::Get(key, _) if key.len() > MAX_KEY => {
                self.reply(client, RingReply::Failed(RingError::TooLarge));
            }
            RingRequest::Get(key, quorums) => match self.admit(quorums) {
                Ok(quorums) => self.coordinate_read(client, key, quorums),
                Err(error) => self.reply(client, RingReply::Failed(error)),
            },
            RingRequest::Status => self.reply(client, RingReply::Status(self.status())),
            RingRequest::Ticket => {
                let ticket = self.new_ticket();
                self.reply(client, RingReply::Ticket(ticket));
            }
            // The first copy of the request gets the reply.
            RingRequest::Write(ticket, _) | RingRequest::Move(ticket, _)
                if !self.use_ticket(ticket) =>
            {
                self.outbox.ready.outputs.push(Output::Reply(number, None));
            }
            RingRequest::Write(_, write) => self.on_write(number, write),
            RingRequest::Move(_, target) => {
                let reply =
                    self.start_move(target).map_or_else(RingReply::Failed, |()| RingReply::Done);
                self.outbox.when_durable(Output::Reply(number, Some(reply)));
            }
        }
    }

    pub(super) fn on_remove(&mut self, number: u64, ticket: u64, lost: &[NodeId]) {
        let reply = self.use_ticket(ticket).then(|| {
            let begun = self.admit(None).and_then(|_| self.start_removal(lost));
            begun.map_or_else(RingReply::Failed, |()| RingReply::Done)
        });
        self.outbox.when_durable(Output::Reply(number, reply));
    }

    /// Concurrent writes can make an object larger than one write may, so its size has no limit.
    pub(super) fn on_restore(&mut self, number: u64, ticket: u64, key: Bytes, object: &Object) {
        let client = Requester::Client(number);
        if !self.use_ticket(ticket) {
            self.outbox.ready.outputs.push(Output::Reply(number, None));
        } else if key.len() > MAX_KEY {
            self.reply(client, RingReply::Failed(RingError::TooLarge));
        } else if let Err(error) = self.admit(None) {
            self.reply(client, RingReply::Failed(error));
        } else {
            self.coordinate_merge(client, key, object);
        }
    }

    pub(super) fn scan(
        &self,
        prefix: &Bytes,
        after: Option<Bytes>,
    ) -> Result<LocalPage, RingError> {
        self.admit(None)?;
        let after = after.filter(|after| after >= prefix);
        let from = after.map_or(Bound::Included(prefix.clone()), Bound::Excluded);
        let mut all = self.store.objects(from).take_while(|(key, _)| key.starts_with(prefix));
        let mut objects = Vec::new();
        let mut bytes = 0;
        while objects.len() < settings::PAGE_ITEMS.limit(&self.tuning, PAGE_KEYS)
            && bytes < PAGE_BYTES
            && let Some((key, object)) = all.next()
        {
            bytes += key.len() as u64 + object.size();
            objects.push((key, object));
        }
        Ok(LocalPage {
            members: self.view.table().clone(),
            stamps: self.stamps.table.clone(),
            objects,
            has_more: all.next().is_some(),
        })
    }

    /// Returns the quorums of a request, if this node can serve it.
    fn admit(&self, quorums: Option<Quorums>) -> Result<Quorums, RingError> {
        let quorums = quorums.unwrap_or(self.config.quorums);
        if ![quorums.r, quorums.w].iter().all(|count| (1..=self.config.n).contains(count)) {
            return Err(RingError::InvalidQuorum);
        }
        // The collection of tombstones asks only members, so no other node may have data.
        if self.view.is_member(self.config.me) { Ok(quorums) } else { Err(RingError::Unavailable) }
    }

    fn on_write(&mut self, number: u64, write: WriteRequest) {
        let value = write.value.as_ref().map_or(0, |value| value.len() as u64);
        if write.key.len() > MAX_KEY || value + write.context.size() > self.max_object() {
            return self.reply(Requester::Client(number), RingReply::Failed(RingError::TooLarge));
        }
        if let Err(error) = self.admit(write.quorums) {
            return self.reply(Requester::Client(number), RingReply::Failed(error));
        }
        if self.view.homes(&write.key).contains(self.config.me) {
            return self.coordinate_write(Requester::Client(number), write);
        }
        let id = self.new_id();
        let sent_at = self.now;
        let deadline = self.now + self.config.timeout;
        let coordinator = None;
        let overtime = Duration::ZERO;
        self.forward(
            id,
            ForwardedWrite { number, write, coordinator, sent_at, deadline, overtime },
        );
    }

    fn forward(&mut self, id: u64, mut forwarded: ForwardedWrite) {
        if let Some((coordinator, ticket)) = forwarded.coordinator {
            let write = if bug!(self, ProxyLosesContext) {
                WriteRequest { context: CausalContext::default(), ..forwarded.write.clone() }
            } else {
                forwarded.write.clone()
            };
            let size = write.value.as_ref().map_or(0, |value| value.len() as u64);
            if self.may_send(coordinator, Cargo::Request(id), size) {
                self.send(coordinator, RingMessage::Forward { id, ticket, write });
            }
        } else {
            for &home in self.view.homes(&forwarded.write.key).all() {
                self.send(home, RingMessage::NeedTicket { id });
            }
        }
        forwarded.sent_at = self.now;
        self.next_retry = self.next_retry.min(self.now + self.config.retry);
        self.forwarded.insert(id, forwarded);
    }

    pub(super) fn retry_forwarded_writes(&mut self) {
        for (id, mut forwarded) in std::mem::take(&mut self.forwarded) {
            let client = Requester::Client(forwarded.number);
            let due = forwarded.sent_at + self.config.retry;
            let is_sent = forwarded.coordinator.is_some();
            if self.now < due {
                self.next_retry = self.next_retry.min(due);
                self.forwarded.insert(id, forwarded);
            } else if !is_sent && self.admit(forwarded.write.quorums).is_ok_and(|it| it.sloppy) {
                // No home answers, so this node is the first fallback.
                self.coordinate_write(client, forwarded.write);
            } else if self.now < forwarded.deadline {
                if forwarded
                    .coordinator
                    .is_some_and(|(it, _)| self.is_delayed(it, forwarded.sent_at))
                {
                    forwarded.postpone(self.config.retry);
                }
                self.forward(id, forwarded);
            } else {
                let error = if is_sent { RingError::Unknown } else { RingError::Unavailable };
                self.reply(client, RingReply::Failed(error));
            }
        }
    }

    pub(super) fn on_ticket(&mut self, from: NodeId, id: u64, ticket: u64) {
        if self.forwarded.get(&id).is_some_and(|forwarded| forwarded.coordinator.is_none())
            && let Some(forwarded) = self.forwarded.remove(&id)
        {
            self.forward(id, ForwardedWrite { coordinator: Some((from, ticket)), ..forwarded });
        }
    }

    /// The coordinator has the write and waits for a busy link. It says so at each of its retries.
    pub(super) fn on_coordinator_progress(&mut self, id: u64) {
        if let Some(forwarded) = self.forwarded.get_mut(&id) {
            forwarded.postpone(self.config.retry);
            // Another copy is of no use, so the next retry is the end.
            forwarded.sent_at = forwarded.deadline;
        }
    }

    pub(super) fn on_forward(&mut self, from: NodeId, id: u64, ticket: u64, write: WriteRequest) {
        if self.use_ticket(ticket) {
            let proxy = Requester::Proxy(from, id);
            match self.admit(write.quorums) {
                Ok(_) => self.coordinate_write(proxy, write),
                Err(error) => self.reply(proxy, RingReply::Failed(error)),
            }
        }
    }

    pub(super) fn on_outcome(&mut self, id: u64, reply: RingReply) {
        if let Some(forwarded) = self.forwarded.remove(&id) {
            self.reply(Requester::Client(forwarded.number), reply);
        }
    }

    pub(super) fn new_ticket(&mut self) -> u64 {
        let ticket = self.new_id();
        self.tickets.insert(ticket, self.now + self.config.timeout);
        ticket
    }

    pub(super) fn use_ticket(&mut self, ticket: u64) -> bool {
        if bug!(self, CoordinatedTwice) {
            self.tickets.contains_key(&ticket)
        } else {
            self.tickets.remove(&ticket).is_some()
        }
    }

    pub(super) fn reply(&mut self, requester: Requester, reply: RingReply) {
        match requester {
            Requester::Client(number) => {
                self.outbox.ready.outputs.push(Output::Reply(number, Some(reply)));
            }
            Requester::Proxy(node, id) => self.send(node, RingMessage::Outcome { id, reply }),
        }
    }
}
