//! Describes the requests and responses of any service, for recordings.

use crate::rsm::message::OUT_OF_SPACE;
use crate::rsm::{Request, Response};
use labrpc::Direction;

/// Decodes only the start of a message, which does not depend on the service.
pub fn describe(direction: Direction, body: &[u8]) -> Option<String> {
    match direction {
        Direction::OneWay => None,
        Direction::Request => match labgob::decode_prefix::<Request<(), ()>>(body).ok()? {
            Request::Operate { session, seq, .. } => {
                Some(format!("session {}, command {seq}", session.0))
            }
            _ => None,
        },
        Direction::Reply if body == OUT_OF_SPACE => Some("no room".into()),
        Direction::Reply => response(labgob::decode_prefix(body).ok()?),
    }
}

fn response(response: Response<(), ()>) -> Option<String> {
    Some(match response {
        Response::Registered(session) => format!("session {}", session.0),
        Response::Done { index, .. } => format!("result for {index}"),
        Response::Read { index, .. } => format!("read at {index}"),
        Response::StaleRead { index, .. } => format!("stale read at {index}"),
        Response::Committed(index) => format!("committed up to {index}"),
        Response::NotLeader(_) => "not the leader".into(),
        Response::Unknown(_) => "unknown outcome".into(),
        Response::Busy => "busy".into(),
        Response::Expired => "the session has expired".into(),
        Response::RefusedByState(())
        | Response::Stale
        | Response::TooLarge(_)
        | Response::Malformed => "refused".into(),
        Response::Exported(_) => return None,
    })
}
