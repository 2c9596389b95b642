//! When a call returns false. Solutions rely on these times, which are those of the course's
//! network: soon after a random loss, and later if the server cannot be reached.

use crate::answers::LastAnswers;
use bytes::Bytes;
use labrpc::sim::DropReason;
use labrpc::{Env, Kind, NodeId, lock};
use sim::CodeAct;
use sim::system::black_box::Referee;
use sim_wasm::GuestProbes;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// In the tests of Raft, a call to an unreachable server can take this long.
pub const LONGEST_WAIT: Duration = Duration::from_secs(7);
/// In the tests of services, a call fails this soon if its server is unreachable, or has crashed.
const SHORT_WAIT: Duration = Duration::from_millis(100);
const FIRST_LOOK: Duration = Duration::from_millis(30);
/// After this many calls in one operation, the network is slower for a clerk. Otherwise one that
/// tries again without a pause would take minutes to reach the deadline of its operation.
const PROMPT_CALLS: u32 = 500;
const SLOWDOWN: Duration = Duration::from_millis(20);

/// Where a call begins.
#[derive(Clone)]
pub struct Caller {
    pub env: Env,
    pub probes: GuestProbes,
    /// `None` for a server.
    pub client: Option<CallingClient>,
}

#[derive(Clone)]
pub struct CallingClient {
    /// With it, the tester pauses a controller or cuts it off.
    pub gate: shardlab_labs::Env,
    pub answers: Arc<Mutex<LastAnswers>>,
}

pub struct Route {
    pub caller: Caller,
    /// `None`: the run has no such server.
    pub to: Option<NodeId>,
    pub kind: Kind,
    /// After this time, the call fails although its handler still runs, unlike in the course.
    pub longest: Duration,
    /// In the tests of services.
    pub referee: Option<Arc<dyn Referee>>,
}

impl Route {
    pub fn longest_patience(&self) -> Duration {
        if self.referee.is_some() { SHORT_WAIT } else { LONGEST_WAIT }
    }

    async fn open_to(&self) -> Option<NodeId> {
        let to = self.to?;
        match &self.caller.client {
            Some(client) => client.gate.passes_gate(to, self.kind).await.then_some(to),
            None => Some(to),
        }
    }
}

/// `patience` is how long the call takes if the server cannot be reached.
pub async fn call(route: &Route, request: (Bytes, u64), patience: Duration) -> Option<Bytes> {
    let (client, env) = (route.caller.client.as_ref().zip(route.to), &route.caller.env);
    client.inspect(|(client, to)| lock(&client.answers).begin(*to, env.now(), route.kind));
    if client.is_some_and(|(client, _)| lock(&client.answers).calls_of_operation > PROMPT_CALLS) {
        env.sleep(SLOWDOWN).await;
    }
    let reply = exchange(route, request, patience).await;
    client.inspect(|(client, to)| {
        lock(&client.answers).end(*to, (env.now(), route.kind), reply.clone())
    });
    reply
}

async fn exchange(
    route: &Route,
    (request, site): (Bytes, u64),
    patience: Duration,
) -> Option<Bytes> {
    let Caller { env, probes, .. } = &route.caller;
    let Some(to) = route.open_to().await else {
        env.sleep(patience.max(FIRST_LOOK)).await;
        return None;
    };
    let boot_of_server = || route.referee.as_ref().and_then(|it| it.boot_of(to));
    let (start, mut boot, mut waited) = (env.now(), boot_of_server(), FIRST_LOOK);
    probes.locate(CodeAct::Call, site);
    let mut pending = env.start_call(to, route.kind, request, start + waited);
    loop {
        if let Ok(reply) = (&mut pending).await {
            return Some(reply);
        }
        // The request may have reached a server that was down when the call began.
        boot = boot.or_else(boot_of_server);
        waited = match pending.loss() {
            Some(DropReason::Cut | DropReason::Down) if waited < patience => patience,
            None if waited < route.longest && boot == boot_of_server() => {
                route.longest.min(waited + waited.min(route.longest_patience()))
            }
            _ => return None,
        };
        pending.reset(start + waited);
    }
}
