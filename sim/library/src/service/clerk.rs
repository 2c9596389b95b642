//! The client of the service: tries one server after another until one answers.

use super::wire::{CLIENT, ClerkRequest, ServerAnswer, TAG};
use futures::future::BoxFuture;
use history::Call;
use labrpc::{Env, Time};
use sim_model::system::kv::{CallError, ClerkReply, ClerkSetup, KvClerk, KvSystem};

/// What an adapter returns from `as_kv`.
pub struct KvClerks;

impl KvSystem for KvClerks {
    fn clerk(&self, env: Env, setup: ClerkSetup) -> Box<dyn KvClerk> {
        let session = env.rng(&format!("session {}", env.next_id_in_boot())).below(u64::MAX);
        Box::new(RoundRobinClerk { env, setup, session, number: 0, attempts: 0 })
    }
}

struct RoundRobinClerk {
    env: Env,
    setup: ClerkSetup,
    session: u64,
    number: u64,
    /// Failed attempts. They select the server.
    attempts: usize,
}

fn is_supported(call: &Call) -> bool {
    let value = match call {
        Call::Txn(_) => return false,
        Call::Get { .. } | Call::Scan { .. } => return true,
        Call::Delete { .. } => 0,
        Call::Put { value, .. } | Call::Append { value, .. } | Call::Cas { value, .. } => {
            value.len()
        }
    };
    call.key().len() <= kvapi::MAX_KEY && value <= kvapi::MAX_VALUE
}

impl KvClerk for RoundRobinClerk {
    fn call<'a>(
        &'a mut self,
        call: &'a Call,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ClerkReply, CallError>> {
        Box::pin(async move {
            let (env, ClerkSetup { servers, knobs, .. }) = (&self.env, &self.setup);
            if !is_supported(call) || servers.is_empty() {
                return Err(CallError::Unsupported);
            }
            self.number += 1;
            let (session, number, call) = (self.session, self.number, call.clone());
            let request = crate::encode(&ClerkRequest { tag: TAG, session, number, call });
            let mut patience = knobs.attempt_timeout.0 / 4;
            while env.now() < deadline {
                let server = servers[self.attempts % servers.len()];
                let until = deadline.min(env.now() + patience);
                let reply = env.call(server, CLIENT, request.clone(), until).await;
                match reply.map(|body| labgob::decode(&body).expect("a server wrote the reply")) {
                    Ok(Some(ServerAnswer(reply))) => {
                        return Ok(ClerkReply { reply, positions: Vec::new() });
                    }
                    Ok(None) => {}
                    Err(_) => patience += patience / 4,
                }
                self.attempts += 1;
                if self.attempts.is_multiple_of(servers.len()) {
                    env.sleep(knobs.heartbeat.0).await;
                }
            }
            Err(CallError::Unknown)
        })
    }
}
