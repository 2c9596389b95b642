//! What a clerk does when a leader has no disk space for a command.
//!
//! A refusal does not prove that the command has no effect: an earlier try may already be in the
//! log, and a delayed duplicate may arrive after space has been freed. The clerk therefore sends a
//! cancellation under the same sequence number. Whichever reaches the log first is executed, and
//! the reply says which one it was.
//!
//! Cancellations take up space too, so for a while the clerk asks before it sends more data.

use super::{Failure, FinalResponse, ServiceClerk};
use crate::rsm::machine::{StateMachine, TooLarge};
use crate::rsm::message::{ROOM, Request, Response, RoomReport};
use crate::rsm::storage::cost;
use bytes::Bytes;
use labrpc::{Env, NodeId, Time};
use std::time::Duration;

/// After this time, a clerk sends a command without asking. It may belong to another group by now.
const CAUTION: Duration = Duration::from_secs(2);

type ServiceRequest<M> = Request<<M as StateMachine>::Command, <M as StateMachine>::Query>;

impl RoomReport {
    pub(crate) async fn ask(env: &Env, server: NodeId, deadline: Time) -> Option<RoomReport> {
        labgob::decode(&env.call(server, ROOM, Bytes::new(), deadline).await.ok()?).ok()
    }
}

/// The cancellation of a request, if this response refuses it for lack of disk space.
pub(crate) fn cancellation<M: StateMachine>(
    request: &ServiceRequest<M>,
    response: &FinalResponse<M>,
) -> Option<(ServiceRequest<M>, TooLarge)> {
    let (&Request::Operate { session, seq, ref command }, &Response::TooLarge(refusal)) =
        (request, response)
    else {
        return None;
    };
    let command = refusal.is_lack_of_room().then(|| M::cancellation(command))??;
    Some((Request::Operate { session, seq, command }, refusal))
}

/// What the response to a cancellation says about the refused command.
pub(crate) fn outcome<M: StateMachine>(
    response: FinalResponse<M>,
    refusal: TooLarge,
) -> FinalResponse<M> {
    match response {
        Response::Done { reply, .. } if M::is_cancelled(&reply) => Response::TooLarge(refusal),
        Response::TooLarge(_) => Response::Unknown(None),
        other => other,
    }
}

impl<M: StateMachine> ServiceClerk<M> {
    pub(super) fn note_refusal(&mut self, response: &FinalResponse<M>) {
        if matches!(response, Response::TooLarge(refusal) if refusal.is_lack_of_room()) {
            self.cautious_until = self.env.now() + CAUTION;
        }
    }

    /// Fails, without sending the command, if the leader would refuse it as it did the last one.
    pub(crate) async fn check_room(&mut self, command: &M::Command) -> Result<(), Failure> {
        if self.cautious_until == Time::ZERO || !M::admit(command)?.adds_data {
            return Ok(());
        }
        let now = self.env.now();
        let size = labgob::encode(command).map_or(0, |it| it.len());
        let deadline = now + self.config.attempt_timeout;
        if now < self.cautious_until
            && let Some(report) = RoomReport::ask(&self.env, self.presumed_leader(), deadline).await
            && cost(size) > report.refuses_above
        {
            return Err(TooLarge::out_of_space(size).into());
        }
        self.cautious_until = Time::ZERO;
        Ok(())
    }
}
