//! Recognizes the second process that an action of the plan starts under the id of a server.
//!
//! The oracle follows only the first process of each server. So it must not see the events of the
//! second process, nor the messages between this process and the servers. Only the recording and
//! [`ProtocolMonitor::notice`](super::ProtocolMonitor::notice) receive them.

use labrpc::NodeId;
use labrpc::sim::Observed;

/// Whether an event happens on the node `process`, or concerns a message from or to this node.
#[inline(always)]
pub fn is_involved(process: NodeId, seen: &Observed<'_>) -> bool {
    match *seen {
        Observed::Sent { packet, .. }
        | Observed::Delivered { packet }
        | Observed::Lost { packet, .. } => packet.from == process || packet.to == process,
        Observed::NodeIdle { node }
        | Observed::Emitted { node, .. }
        | Observed::Timer { node }
        | Observed::Disk { node, .. }
        | Observed::Booting { node, .. }
        | Observed::Crashed { node, .. }
        | Observed::Paused { node }
        | Observed::Resumed { node } => node == process,
        Observed::Reported { node, .. } | Observed::Note { node, .. } => node == Some(process),
        Observed::Executed { .. } => false,
    }
}
