//! Runs a [`RingNode`]: waits for its inputs, and carries out its work. It makes no decisions.

use super::core::{RingInput, RingNode};
use super::links::NO_TICKET;
use super::message::{RingReply, encode, kind};
use super::outbox::{Output, RingReady};
use super::packet::{self, ClerkAnswer, ClerkRequest, RingPacket};
use super::server::{RingObserver, RingServer};
use super::storage::{Doorkeeper, RingStorage};
use crate::engine::EngineError;
use crate::pacing::TransferLog;
use futures::channel::mpsc::UnboundedReceiver;
use futures::{FutureExt, StreamExt};
use labrpc::settings;
use labrpc::{Env, NodeId, Request, Sleep, Time, lock};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::{Context, Poll};

/// The number of packets, and of requests, that the node takes before it sends anything.
const BATCH: usize = 64;

/// Why a driver cannot continue.
pub(super) enum DriverEnd {
    Failed(EngineError),
    Refused(&'static str),
}

enum DriverInput {
    Alarm,
    Durable,
    Packet(NodeId, RingPacket),
    Request(Request, ClerkRequest),
}

pub(super) struct RingDriver {
    env: Env,
    server: RingServer,
    storage: RingStorage,
    damage: UnboundedReceiver<()>,
    alarm: Sleep,
    /// [`BATCH`], unless a simulation lowers it.
    batch: usize,
    has_room: bool,
    checks_gauges: bool,
    /// The requests that wait for their replies, by number, and whether each wants a ticket.
    requests: BTreeMap<u64, (Request, bool)>,
    answers: Vec<(Request, ClerkAnswer)>,
    transfer_logs: BTreeMap<NodeId, TransferLog<String>>,
}

impl RingDriver {
    pub fn new(
        env: &Env,
        server: RingServer,
        storage: RingStorage,
        damage: UnboundedReceiver<()>,
    ) -> RingDriver {
        RingDriver {
            env: env.clone(),
            alarm: env.sleep_until(server.inspect(RingNode::deadline)),
            server,
            storage,
            damage,
            batch: settings::RING_INPUTS.limit(&env.tuning(), BATCH),
            has_room: true,
            checks_gauges: crate::gauge::are_checked(&env.tuning()),
            requests: BTreeMap::new(),
            answers: Vec::new(),
            transfer_logs: BTreeMap::new(),
        }
    }

    pub async fn run(mut self, observer: &RingObserver) -> (DriverEnd, RingStorage) {
        let mut inputs = Vec::new();
        loop {
            if let Err(end) = self.process(&mut inputs, observer) {
                return (end, self.storage);
            }
            if let Err(error) = poll_fn(|context| self.poll_inputs(context, &mut inputs)).await {
                return (DriverEnd::Failed(error), self.storage);
            }
        }
    }

    fn poll_inputs(
        &mut self,
        context: &mut Context<'_>,
        inputs: &mut Vec<DriverInput>,
    ) -> Poll<Result<(), EngineError>> {
        if self.storage.poll_write(context)?.is_ready() {
            inputs.push(DriverInput::Durable);
        }
        let mut has_work = self.storage.poll_checkpoint(context, &self.server.node)?.is_ready();
        if let Poll::Ready(Some(())) = self.damage.poll_next_unpin(context) {
            self.storage.replace_damaged_files();
            has_work = true;
        }
        if self.has_room {
            has_work |= self.poll_network(context, inputs);
            if self.alarm.poll_unpin(context).is_ready() {
                inputs.push(DriverInput::Alarm);
            }
        }
        if has_work || !inputs.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Messages and requests that do not decode are dropped, like those that the network loses.
    fn poll_network(&mut self, context: &mut Context<'_>, inputs: &mut Vec<DriverInput>) -> bool {
        let mut has_received = false;
        for _ in 0..self.batch {
            let Poll::Ready(message) = self.env.poll_recv(context) else { break };
            has_received = true;
            let packet = packet::decode(&message.body, RingPacket::of);
            inputs.extend(packet.map(|packet| DriverInput::Packet(message.from, packet)));
        }
        for _ in 0..self.batch {
            let Poll::Ready(request) = self.env.poll_accept(context) else { break };
            has_received = true;
            if request.kind == kind::PROGRESS {
                self.report_progress(&request);
            } else if let Some(decoded) = packet::decode(&request.body, ClerkRequest::Plain) {
                inputs.push(DriverInput::Request(request, decoded));
            }
        }
        has_received
    }

    fn report_progress(&self, probe: &Request) {
        let is_its = |number| self.requests.get(&number).is_some_and(|it| it.0.from == probe.from);
        if self.server.inspect(|node| node.delayed_requests().any(is_its)) {
            self.env.reply(probe, encode(&RingReply::Ticket(NO_TICKET)));
        }
    }

    fn process(
        &mut self,
        inputs: &mut Vec<DriverInput>,
        observer: &RingObserver,
    ) -> Result<(), DriverEnd> {
        let now = self.env.now();
        let shared = self.server.node.clone();
        let mut node = lock(&shared);
        if let Some(read) = self.server.wall_clock.get() {
            node.set_wall_clock(read());
        }
        if inputs.iter().any(depends_on_links) {
            node.set_receiving_from(self.env.receiving_from());
        }
        if self.checks_gauges && inputs.iter().any(|it| !matches!(it, DriverInput::Durable)) {
            self.storage.check_gauges(&node);
        }
        inputs.drain(..).for_each(|input| self.step(&mut node, now, input));
        // After either failure, no effect of these steps leaves the node.
        node.store.check().map_err(DriverEnd::Failed)?;
        node.refusal().map_or(Ok(()), |why| Err(DriverEnd::Refused(why)))?;
        if !(node.transfers.is_empty() && self.transfer_logs.is_empty()) {
            log_transfers(&self.env, &node, &mut self.transfer_logs);
        }
        self.storage.prepare(&mut node);
        let RingReady { events, outputs, records } = node.ready();
        if !records.is_empty() {
            self.storage.write(&mut node, &records);
        }
        let mut packets = Vec::new();
        for output in outputs {
            match output {
                Output::Message(to, message) => node.pack(&mut packets, to, message),
                Output::Reply(number, reply) => self.answer(&mut node, number, reply),
            }
        }
        self.has_room = self.storage.has_room(&node);
        self.alarm.reset(node.deadline());
        drop(node);
        for (event, source) in events {
            self.env.locate(source);
            observer(event);
        }
        for packet in packets {
            packet.encode().into_iter().for_each(|it| self.env.send(packet.to, packet.kind, it));
        }
        for (request, answer) in self.answers.drain(..) {
            answer.encode().into_iter().for_each(|body| self.env.reply(&request, body));
        }
        Ok(())
    }

    fn step(&mut self, node: &mut RingNode, now: Time, input: DriverInput) {
        let room = &self.storage.checkpoints.room;
        let door = room.is_known().then(|| Doorkeeper {
            room,
            may_grow: self.storage.may_grow(node),
            copies: self.storage.copies_of_records(),
        });
        match input {
            DriverInput::Alarm => {
                node.is_log_full = !room.can_log();
                node.step(now, RingInput::Alarm);
            }
            DriverInput::Durable => node.step(now, RingInput::Durable),
            DriverInput::Packet(from, packet) => receive(node, now, door, (from, packet)),
            DriverInput::Request(request, decoded) => {
                match door.and_then(|door| door.turn_away(node, &decoded)) {
                    Some(answer) => self.answers.extend(answer.map(|answer| (request, answer))),
                    None => node.step_with(now, |node| self.accept(node, request, decoded)),
                }
            }
        }
    }

    fn accept(&mut self, node: &mut RingNode, request: Request, decoded: ClerkRequest) {
        let number = self.env.next_id_in_boot();
        let wants_ticket = !matches!(decoded, ClerkRequest::Plain(_));
        match decoded {
            ClerkRequest::Plain(it) | ClerkRequest::AndTicket(it) => node.on_request(number, it),
            ClerkRequest::Restore(ticket, key, it) => node.on_restore(number, ticket, key, &it),
            ClerkRequest::Remove(ticket, lost) => node.on_remove(number, ticket, &lost),
            ClerkRequest::Boot => {
                return self.answers.push((request, ClerkAnswer::Boot(node.boot_report())));
            }
            ClerkRequest::Scan { prefix, after } => {
                let failed = |error| ClerkAnswer::Plain(RingReply::Failed(error));
                let page = node.scan(&prefix, after).map_or_else(failed, ClerkAnswer::Page);
                return self.answers.push((request, page));
            }
        }
        self.requests.insert(number, (request, wants_ticket));
    }

    fn answer(&mut self, node: &mut RingNode, number: u64, reply: Option<RingReply>) {
        if let Some(((request, wants_ticket), reply)) = self.requests.remove(&number).zip(reply) {
            let answer = match wants_ticket && !matches!(reply, RingReply::Failed(_)) {
                true => ClerkAnswer::AndTicket(reply, node.new_ticket()),
                false => ClerkAnswer::Plain(reply),
            };
            self.answers.push((request, answer));
        }
    }
}

fn depends_on_links(input: &DriverInput) -> bool {
    match input {
        DriverInput::Alarm => true,
        DriverInput::Packet(_, packet) => packet.is_patient_offer(),
        DriverInput::Request(..) | DriverInput::Durable => false,
    }
}

fn log_transfers(env: &Env, node: &RingNode, logs: &mut BTreeMap<NodeId, TransferLog<String>>) {
    for (peer, transfer) in node.transfers.iter().filter(|(_, transfer)| transfer.has_sent()) {
        let start = || TransferLog::start(env, format!("sending missing keys to {peer}"));
        logs.entry(*peer).or_insert_with(start).advance(env, transfer.bytes);
    }
    let has_ended = |peer: &NodeId| !node.transfers.get(peer).is_some_and(|it| it.has_sent());
    for peer in Vec::from_iter(logs.keys().copied().filter(has_ended)) {
        let end = if node.is_dead(peer) { TransferLog::abandon } else { TransferLog::finish };
        logs.remove(&peer).into_iter().for_each(|log| end(log, env));
    }
}

/// Lets the node handle as much of a packet as its disk has space for.
fn receive(
    node: &mut RingNode,
    now: Time,
    door: Option<Doorkeeper<'_>>,
    (from, packet): (NodeId, RingPacket),
) {
    let keeps_stamps = door.as_ref().is_none_or(|it| it.fits(node, &packet.stamps));
    for &(of, stamp) in &packet.stamps {
        if keeps_stamps || of == node.config.me {
            node.learn_stamp(of, stamp);
        }
    }
    let unkept = (!keeps_stamps).then(|| (packet.stamps.clone(), node.view.table().clone()));
    for envelope in packet.into_envelopes() {
        // No collection of tombstones may advance without its stamps.
        if !keeps_stamps && envelope.kind() == kind::COLLECT {
            continue;
        }
        if door.as_ref().is_none_or(|door| door.admits(node, from, &envelope)) {
            node.step(now, RingInput::Message(from, envelope));
        }
    }
    // A member that returns needs its stamp, and the table is logged in any case.
    if let Some((stamps, _)) = unkept.filter(|(_, old)| old != node.view.table()) {
        stamps.into_iter().for_each(|(of, stamp)| node.learn_stamp(of, stamp));
    }
}
