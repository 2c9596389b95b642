//! Knows which connections are in the middle of a message, for [`crate::Env::receiving_from`].

use super::connection::Side;
use crate::id::NodeId;
use crate::locks::lock;
use crate::time::Time;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// A message makes progress for this long after some of its bytes. TCP needs that much to recover
/// from repeated losses.
const LONGEST_STALL: Duration = Duration::from_secs(2);
/// The longest pause between two messages of a busy link.
const LONGEST_GAP: Duration = Duration::from_millis(250);

/// Until when each connection counts as receiving.
#[derive(Default)]
pub(crate) struct PartialMessages(Mutex<BTreeMap<(NodeId, Side), Time>>);

impl PartialMessages {
    pub fn senders(&self, now: Time) -> Vec<NodeId> {
        let mut connections = lock(&self.0);
        connections.retain(|_, until| now < *until);
        let mut senders = Vec::from_iter(connections.keys().map(|(node, _)| *node));
        senders.dedup();
        senders
    }

    pub fn reporter(&self, remote: NodeId, side: Side) -> ProgressReporter<'_> {
        ProgressReporter { all: self, connection: (remote, side), partial: None }
    }
}

/// Reports for one connection. A message that arrives at once costs no lock and no clock.
pub(crate) struct ProgressReporter<'a> {
    all: &'a PartialMessages,
    connection: (NodeId, Side),
    /// When the current message began, and its bytes so far.
    partial: Option<(Time, usize)>,
}

impl ProgressReporter<'_> {
    /// The reader waits with this many bytes of a message. 0: it is between two messages.
    pub fn report(&mut self, bytes: usize, now: impl FnOnce() -> Time) {
        if bytes == self.partial.map_or(0, |(_, known)| known) {
            return;
        }
        let now = now();
        let began = self.partial.map_or(now, |(began, _)| began);
        self.partial = (bytes > 0).then_some((began, bytes));
        let span = if bytes > 0 { LONGEST_STALL } else { LONGEST_GAP.min(2 * now.since(began)) };
        lock(&self.all.0).insert(self.connection, now + span);
    }
}

impl Drop for ProgressReporter<'_> {
    fn drop(&mut self) {
        lock(&self.all.0).remove(&self.connection);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_receives_until_its_message_stalls_or_ends_or_it_closes() {
        let (all, at) = (PartialMessages::default(), |ms: u64| Time::from_nanos(ms * 1_000_000));
        let mut reporter = all.reporter(NodeId(2), Side::Dialled);
        let steps =
            [(0, 9, 1), (1_999, 9, 1), (2_000, 9, 0), (2_100, 20, 1), (2_200, 0, 1), (2_450, 0, 0)];
        for (now, bytes, senders) in steps {
            reporter.report(bytes, || at(now));
            assert_eq!(all.senders(at(now)).len(), senders, "at {now} ms");
        }
        reporter.report(5, || at(3_000));
        drop(reporter);
        assert_eq!(all.senders(at(3_000)), []);
    }
}
