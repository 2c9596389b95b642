//! Sorts received messages: one-way messages and requests enter queues, and replies go to the calls
//! that wait for them.

use super::config::{Limits, QueueLimit};
use super::connection;
use super::frame::{FramedMessage, WireError};
use super::partial_messages::PartialMessages;
use super::queue::Queue;
use crate::id::{Boot, NodeId};
use crate::locks::{lock, read, write};
use crate::message::{Direction, Kind, OneWayMessage, Request};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::task::{Context, Waker};
use std::time::Instant;

/// Messages to write to one connection, or to successive connections with the same peer.
pub(crate) type Outbox = Queue<FramedMessage>;

/// The route of the reply to a request.
#[derive(Clone)]
pub(crate) enum ReplyPath {
    /// The node sent the request to itself.
    Local,
    /// The connection on which the request arrived. The caller needs no address.
    Connection { outbox: Arc<Outbox>, arrived: Instant },
}

impl fmt::Debug for ReplyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplyPath::Local => "Local",
            ReplyPath::Connection { .. } => "Connection",
        })
    }
}

/// Routes received messages to their queues.
pub(crate) struct Router {
    pub inbox: Queue<OneWayMessage>,
    pub requests: Queue<Request>,
    /// Queues for requests to the admin API, by the hash of their kind.
    queues: RwLock<BTreeMap<u64, Arc<Queue<Request>>>>,
    inbox_limit: QueueLimit,
    pub calls: Calls,
    pub partial_messages: PartialMessages,
    pub received: AtomicU64,
    pub overflowed: AtomicU64,
    pub late: AtomicU64,
}

impl Router {
    pub fn new(limits: &Limits) -> Router {
        Router {
            inbox: Queue::new(limits.inbox),
            requests: Queue::new(limits.inbox),
            queues: RwLock::default(),
            inbox_limit: limits.inbox,
            calls: Calls::default(),
            partial_messages: PartialMessages::default(),
            received: AtomicU64::new(0),
            overflowed: AtomicU64::new(0),
            late: AtomicU64::new(0),
        }
    }

    /// Delivers a message from a connection. An unexpected direction is an error, which closes the
    /// connection.
    pub fn deliver(
        &self,
        from: NodeId,
        side: connection::Side,
        outbox: &Arc<Outbox>,
        message: FramedMessage,
    ) -> Result<(), WireError> {
        let FramedMessage { direction, call, kind, body } = message;
        self.received.fetch_add(1, Ordering::Relaxed);
        match (side, direction) {
            (connection::Side::Accepted, Direction::OneWay) => {
                self.deliver_one_way(from, kind, body)
            }
            (connection::Side::Accepted, Direction::Request) => {
                let (outbox, arrived) = (outbox.clone(), Instant::now());
                let reply_path = ReplyPath::Connection { outbox, arrived };
                self.deliver_request(from, kind, body, call, reply_path);
            }
            (connection::Side::Dialled, Direction::Reply) => self.deliver_reply(from, call, body),
            (_, other) => return Err(WireError::Unexpected(other)),
        }
        Ok(())
    }

    pub fn deliver_one_way(&self, from: NodeId, kind: Kind, body: Bytes) {
        let size = body.len();
        self.count(self.inbox.push(OneWayMessage { from, kind, body }, size));
    }

    pub fn deliver_request(
        &self,
        from: NodeId,
        kind: Kind,
        body: Bytes,
        call: u64,
        reply_path: ReplyPath,
    ) {
        let size = body.len();
        let request = Request { from, kind, body, call, reply_path: Some(reply_path) };
        let queues = read(&self.queues);
        self.count(match queues.get(&kind.hash()) {
            Some(queue) => queue.push(request, size),
            None => self.requests.push(request, size),
        });
    }

    /// Redirects requests of this kind to the returned queue.
    pub fn register_queue(&self, kind: Kind) -> Arc<Queue<Request>> {
        let queue = Arc::new(Queue::new(self.inbox_limit));
        write(&self.queues).insert(kind.hash(), queue.clone());
        queue
    }

    pub fn deliver_reply(&self, from: NodeId, call: u64, body: Bytes) {
        if !self.calls.answer(from, call, body) {
            self.late.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn count(&self, was_room: bool) {
        self.overflowed.fetch_add(u64::from(!was_room), Ordering::Relaxed);
    }

    /// Drops all messages: the boot is over.
    pub fn close(&self) {
        self.inbox.close();
        self.requests.close();
        read(&self.queues).values().for_each(|queue| queue.close());
    }
}

/// Calls that wait for their replies.
#[derive(Default)]
pub(crate) struct Calls {
    last: AtomicU64,
    waiting: Mutex<BTreeMap<u64, WaitingCall>>,
}

struct WaitingCall {
    /// Only this node may reply.
    to: NodeId,
    answer: Option<Bytes>,
    caller: Option<Waker>,
}

impl Calls {
    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, WaitingCall>> {
        lock(&self.waiting)
    }

    /// Makes the numbers of this boot differ from those of other boots.
    pub fn number_from(&self, boot: Boot) {
        self.last.store(u64::from(boot.0) << 44, Ordering::Relaxed);
    }

    /// A new number for a call or a one-way message.
    pub fn next_number(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Starts to wait for a reply. Returns the number of the call.
    pub fn open(&self, to: NodeId) -> u64 {
        let call = self.next_number();
        self.lock().insert(call, WaitingCall { to, answer: None, caller: None });
        call
    }

    /// Stores the reply and wakes the caller. Returns `false` if no call waits for a reply from
    /// this sender.
    fn answer(&self, from: NodeId, number: u64, body: Bytes) -> bool {
        let mut waiting = self.lock();
        let Some(call) = waiting.get_mut(&number).filter(|call| call.to == from) else {
            return false;
        };
        call.answer.get_or_insert(body);
        let caller = call.caller.take();
        drop(waiting);
        if let Some(caller) = caller {
            caller.wake();
        }
        true
    }

    pub fn take(&self, number: u64, context: &Context<'_>) -> Option<Bytes> {
        let mut waiting = self.lock();
        let call = waiting.get_mut(&number)?;
        let answer = call.answer.take();
        if answer.is_none() {
            match &call.caller {
                Some(caller) if caller.will_wake(context.waker()) => {}
                _ => call.caller = Some(context.waker().clone()),
            }
        }
        answer
    }

    pub fn close(&self, number: u64) {
        self.lock().remove(&number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::Limits;

    const KIND: Kind = Kind::new("test");

    fn message(direction: Direction, call: u64) -> FramedMessage {
        FramedMessage { direction, call, kind: KIND, body: Bytes::from_static(b"body") }
    }

    #[test]
    fn a_reply_is_accepted_only_from_the_called_node_and_only_while_the_call_is_open() {
        let limits = Limits::default();
        let router = Router::new(&limits);
        let outbox = Arc::new(Outbox::new(limits.queue));
        let call = router.calls.open(NodeId(2));
        let context = Context::from_waker(Waker::noop());
        let deliver = |from| {
            router
                .deliver(
                    NodeId(from),
                    connection::Side::Dialled,
                    &outbox,
                    message(Direction::Reply, call),
                )
                .unwrap();
        };
        deliver(3);
        assert_eq!(
            (router.calls.take(call, &context), router.late.load(Ordering::Relaxed)),
            (None, 1)
        );
        deliver(2);
        assert_eq!(router.calls.take(call, &context).unwrap(), "body");
        router.calls.close(call);
        deliver(2);
        assert_eq!(router.late.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn an_admin_queue_gets_the_requests_of_its_kind_and_the_node_gets_all_others() {
        let router = Router::new(&Limits::default());
        let queue = router.register_queue(Kind::new("another kind"));
        for kind in [KIND, Kind::new("another kind")] {
            router.deliver_request(NodeId(2), kind, Bytes::new(), 1, ReplyPath::Local);
        }
        assert_eq!(router.requests.try_pop().map(|request| request.kind), Some(KIND));
        assert_eq!(queue.try_pop().map(|request| request.kind), Some(Kind::new("another kind")));
        assert!(router.requests.try_pop().is_none() && queue.try_pop().is_none());
        router.close();
        router.deliver_request(
            NodeId(2),
            Kind::new("another kind"),
            Bytes::new(),
            2,
            ReplyPath::Local,
        );
        assert!(queue.try_pop().is_none(), "the boot is over");
    }

    #[test]
    fn messages_with_an_unexpected_direction_are_errors() {
        let limits = Limits::default();
        let router = Router::new(&limits);
        let outbox = Arc::new(Outbox::new(limits.queue));
        let wrong = [
            (connection::Side::Accepted, Direction::Reply),
            (connection::Side::Dialled, Direction::Request),
            (connection::Side::Dialled, Direction::OneWay),
        ];
        for (side, direction) in wrong {
            let outcome = router.deliver(NodeId(2), side, &outbox, message(direction, 1));
            assert!(matches!(outcome, Err(WireError::Unexpected(_))), "{side:?} {direction:?}");
        }
        assert!(router.inbox.try_pop().is_none() && router.requests.try_pop().is_none());
    }

    #[derive(Default)]
    struct WakeCount(AtomicU64);

    impl std::task::Wake for WakeCount {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_reply_wakes_the_task_that_polled_the_call_last() {
        let router = Router::new(&Limits::default());
        let call = router.calls.open(NodeId(2));
        let tasks: [Arc<WakeCount>; 2] = Default::default();
        for task in &tasks {
            let waker = Waker::from(task.clone());
            assert_eq!(router.calls.take(call, &Context::from_waker(&waker)), None);
        }
        router.deliver_reply(NodeId(2), call, Bytes::new());
        assert_eq!(tasks.map(|task| task.0.load(Ordering::Relaxed)), [0, 1]);
    }
}
