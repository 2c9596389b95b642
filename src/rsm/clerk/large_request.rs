//! Sends a large request only to a leader, and only once unless it is lost.
//!
//! Where a clerk would repeat a small request, it sends a *probe*: a [`Request::Barrier`]. The
//! probe follows the request through the link and through the log. So if the probe is answered
//! first, the request or its reply is lost. Probes to the other servers find a new leader.
//!
//! A clerk waits for a slow leader in the same way, except that it repeats the request itself.

use super::{FinalResponse, ServiceClerk, encoded};
use crate::pacing::{LARGE_MESSAGE, LONGEST_DELAY, await_reply, longest_crossing};
use crate::rsm::machine::StateMachine;
use crate::rsm::message::decode_response;
use crate::rsm::message::{EXPORT, Request, Response};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use labrpc::{Kind, NodeId, Time};

fn probe_body() -> Bytes {
    encoded::<(), ()>(&Request::Barrier, 0)
}

/// What the presumed leader gets each time that a reply is overdue.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reminder {
    Probe,
    /// The request again. It shares the log entry of the first copy, while a probe needs its own.
    Copy,
}

impl<M: StateMachine> ServiceClerk<M> {
    /// One attempt at the presumed leader. Sets `was_sent` if it gets as far as the request.
    pub(super) async fn attempt_large(
        &self,
        (kind, body): (Kind, Bytes),
        end: Time,
        was_sent: &mut bool,
    ) -> Option<FinalResponse<M>> {
        if self.should_probe_first(body.len() as u64) {
            match self.call_with_probes((EXPORT, probe_body()), Reminder::Probe, end).await? {
                Response::Committed(_) => {}
                refusal => return Some(refusal),
            }
        }
        *was_sent = true;
        self.call_with_probes((kind, body), Reminder::Probe, end).await
    }

    /// A probe costs a commit. That is worth it if the server has not answered the last request,
    /// or if that was a while ago and a mistake would cost more than a timeout.
    fn should_probe_first(&self, bytes: u64) -> bool {
        let timeout = self.config.attempt_timeout;
        self.last_answered.is_none_or(|(server, asked_at)| {
            server != self.presumed_leader()
                || self.env.now().since(asked_at).min(longest_crossing(bytes)) > timeout
        })
    }

    /// Waits for the reply until `end`, or until no other server names this one as its leader.
    pub(super) async fn call_with_probes(
        &self,
        (kind, body): (Kind, Bytes),
        reminder: Reminder,
        end: Time,
    ) -> Option<FinalResponse<M>> {
        let env = &self.env;
        let server = self.presumed_leader();
        let timeout = self.config.attempt_timeout;
        // Followers may name a leader forever that this clerk cannot reach.
        let end = end.min(env.now() + LONGEST_DELAY + longest_crossing(body.len() as u64));
        let after = |span| end.min(env.now() + span);
        let patience = 2 * timeout + longest_crossing(body.len() as u64);
        // Without followers, nothing shows that the server still leads. But no other server could
        // take the request, and a second copy would only queue behind the first.
        let has_no_choice = self.servers.len() == 1 && body.len() as u64 >= LARGE_MESSAGE;
        let mut give_up = if has_no_choice { end } else { after(patience) };
        let size = body.len();
        let mut call = env.start_call(server, kind, body.clone(), after(timeout));
        let gets_copies = |to: NodeId| to == server && reminder == Reminder::Copy;
        let mut probes = FuturesUnordered::new();
        let mut is_overtaken = false;
        let verdict = loop {
            let event = if probes.is_empty() {
                Either::Left((&mut call).await)
            } else {
                match select(&mut call, probes.select_next_some()).await {
                    Either::Left((reply, _)) => Either::Left(reply),
                    Either::Right((answer, _)) => Either::Right(answer),
                }
            };
            match event {
                Either::Left(Ok(reply)) => return decode_response(&reply, size),
                Either::Left(Err(_)) if env.now() >= give_up => break None,
                Either::Left(Err(_)) => {
                    for &to in self.servers.iter() {
                        if !gets_copies(to) {
                            probes.push(self.ask(to, (EXPORT, probe_body()), end));
                        } else if !env.receiving_from().contains(&to) {
                            probes.push(self.ask(to, (kind, body.clone()), end));
                        }
                    }
                    call.reset(after(timeout));
                }
                Either::Right((from, response)) => match response {
                    // An earlier copy may still be served.
                    Some(Response::Busy) => {}
                    Some(_) if gets_copies(from) => return response,
                    // Neighbours in a queue may swap places. A new probe is well behind.
                    Some(Response::Committed(_)) if from == server && !is_overtaken => {
                        is_overtaken = true;
                        probes.clear();
                        probes.push(self.ask(server, (EXPORT, probe_body()), end));
                    }
                    Some(Response::Committed(_)) => break Some(Response::Unknown(Some(from))),
                    Some(Response::NotLeader(_)) if from == server => break response,
                    Some(Response::NotLeader(hint)) if hint == Some(server) => {
                        give_up = after(patience)
                    }
                    _ => {}
                },
            }
        };
        // The answer to a probe may have overtaken the reply.
        call.reset(after(self.config.backoff));
        let reply = await_reply(env, &mut call, server, end).await;
        reply.map_or(verdict, |reply| decode_response(&reply, size))
    }

    async fn ask(
        &self,
        server: NodeId,
        (kind, body): (Kind, Bytes),
        end: Time,
    ) -> (NodeId, Option<FinalResponse<M>>) {
        let size = body.len();
        let reply = self.env.call(server, kind, body, end).await;
        (server, reply.ok().and_then(|reply| decode_response(&reply, size)))
    }
}
