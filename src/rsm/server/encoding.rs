//! The bytes of the commands that a server proposes and applies.

use crate::raft::Payload;
use crate::rsm::machine::StateMachine;
use crate::rsm::replica::{LogCommand, SESSIONLESS};
use bytes::Bytes;

/// Whether a small entry can cause much work. One tick can let any number of keys expire.
pub(super) fn may_take_long<M: StateMachine>(payload: &Payload) -> bool {
    let is_quick = |command: &Bytes| match labgob::decode(command) {
        Ok(LogCommand::Sessionless(command)) => M::is_quick(&command),
        _ => false,
    };
    is_sessionless(payload) && !matches!(payload, Payload::Command(it) if is_quick(it))
}

fn is_sessionless(payload: &Payload) -> bool {
    let Payload::Command(command) = payload else { return false };
    command.first() == Some(&SESSIONLESS)
}

/// The log keeps the result, so it has no spare capacity.
pub(super) fn encoded(command: &LogCommand<impl serde::Serialize>) -> Bytes {
    Bytes::copy_from_slice(&labgob::encode(command).expect("its size was checked"))
}

#[cfg(test)]
#[test]
fn the_driver_can_rely_on_the_encodings_of_commands() {
    use crate::rsm::{Request, SessionId};
    let session = SessionId(300);
    let seq = 7;
    let command = "put";
    let request = labgob::encode(&Request::<_, ()>::Operate { session, seq, command }).unwrap();
    assert_eq!(encoded(&LogCommand::Operate { session, seq, command }), request);
    assert!(is_sessionless(&Payload::Command(encoded(&LogCommand::Sessionless(command)))));
}
