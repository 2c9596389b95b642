//! A message does not change between its sender and its receiver.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "message-immutable",
    property: "A message arrives with the bytes that its sender sent",
    source: "the simulator passes messages without copying or changing them",
    lesson: "The sender shares the message's memory with the receiver, and changed the message \
             after sending it. This cannot happen on a real network, and it hides real bugs, so \
             fix it first.",
    watches: &[FactKind::Delivered],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct MessageImmutable;

impl Invariant for MessageImmutable {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, _: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Delivered { packet, .. } = fact else { return Ok(()) };
        if xxhash_rust::xxh3::xxh3_64(&packet.body) != packet.hash {
            let (from, to, kind) = (packet.from, packet.to, packet.kind);
            return Err(format!("{kind} from {from} to {to} was changed after it was sent"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, packet};
    use bytes::Bytes;

    #[test]
    fn a_changed_byte_is_a_violation() {
        let mut harness = Harness::new(2, MessageImmutable);
        let mut message = packet(1, 2);
        assert_eq!(harness.observe(&Fact::Delivered { packet: &message, wire: None }), Ok(()));
        message.body = Bytes::from_static(b"b0dy");
        assert!(harness.observe(&Fact::Delivered { packet: &message, wire: None }).is_err());
    }
}
