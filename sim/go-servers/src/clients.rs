//! The clients of a run. They share one guest, so that the user's checks can compare what several
//! clients have seen.

use crate::description::host_name;
use crate::operation::{APPEND, GET, MethodCall, MethodOutcome, PUT, STORE_CALLS, SWAP};
use crate::program::{ServerProgram, guest_setup};
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use labrpc::{Env, NodeId, lock};
use serde::Deserialize;
use sim::oracle::{CheckInfo, runner_check};
use sim::system::black_box::{BlackBoxClient, Referee};
use sim::timeline::text::printable;
use sim_streams::internal::StreamNetwork;
use sim_wasm::{GuestFailure, GuestFrame, GuestInput, GuestSetup};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long the last client repeats an operation.
const RECOVERY: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);
/// The values of the last client have numbers from here on, which no plan reaches.
const FINAL_VALUES: u64 = 1_000_000;
const SHOWN_BYTES: usize = 400;

/// The laboratory's check of this name, in the terms of such a system.
const AVAILABILITY: &CheckInfo = &CheckInfo::external(
    "availability",
    "When all faults have ended, reads and writes succeed, whichever host a client tries first",
    "docs/reference/go-servers.md",
    "Read the servers' logs with `--trace`. If the scenario `no-faults` fails too, compare the \
     addresses of servers and client: a server must listen at more than `localhost`. If only the \
     leader serves, the client must try all its hosts. An answer such as \"empty\" is a \
     result, and no error.",
);

pub(crate) struct ClientGuest {
    program: &'static ServerProgram,
    referee: Arc<dyn Referee>,
    input: GuestInput,
    state: Mutex<LoadState>,
}

#[derive(Default)]
struct LoadState {
    has_started: bool,
    waiting: BTreeMap<u64, oneshot::Sender<(MethodOutcome, Bytes)>>,
    /// By key: the value that a client has last read or written.
    latest: BTreeMap<String, Bytes>,
    /// The methods that have succeeded.
    proven: BTreeSet<String>,
    keys: BTreeSet<String>,
}

fn shown(text: &[u8]) -> String {
    printable(String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES)]).trim())
}

impl ClientGuest {
    pub(crate) fn new(program: &'static ServerProgram, referee: Arc<dyn Referee>) -> ClientGuest {
        ClientGuest { program, referee, input: GuestInput::default(), state: Mutex::default() }
    }

    /// Starts the guest on the node of a client, unless it runs.
    pub(crate) fn start(self: &Arc<Self>, network: &StreamNetwork, env: Env) {
        if std::mem::replace(&mut lock(&self.state).has_started, true) {
            return;
        }
        let (program, receiver, referee) = (self.program, self.clone(), self.referee.clone());
        let (input, machine) = (self.input.clone(), program.machine(network.attach(&env)));
        let setup = GuestSetup { input, ..guest_setup("client".into(), referee.now()) };
        env.clone().spawn(async move {
            let receive = move |frame| receiver.receive(frame);
            let end = program.client.run_on_machine(env, (setup, None, machine), receive).await;
            referee.violate(end.failure.check, format!("the {}", end.failure.detail));
        });
    }

    /// Without `Put` and `Append`, any method of the user may be the one that writes.
    pub(crate) fn has_written(&self) -> bool {
        let creates = |name: &String| [PUT, APPEND].contains(&name.as_str());
        let is_store = self.program.file.client.operations.keys().any(creates);
        lock(&self.state).proven.iter().any(|it| if is_store { creates(it) } else { it != GET })
    }

    fn receive(&self, frame: Bytes) -> Result<(), GuestFailure> {
        use MethodOutcome::*;
        let misuse = |detail: String| GuestFailure { check: runner_check("panic"), detail };
        let GuestFrame { kind, numbers, data } = GuestFrame::decode(frame)
            .ok_or_else(|| misuse("client writes to descriptor 4".into()))?;
        if let Some(outcome) = [Done, Negative, Unknown, NotExecuted].get(usize::from(kind)) {
            let waiter = numbers.first().and_then(|it| lock(&self.state).waiting.remove(it));
            waiter.into_iter().for_each(|it| _ = it.send((*outcome, data.clone())));
            return Ok(());
        }
        let text = String::from_utf8_lossy(&data);
        let (name, detail) = text.split_once('\0').unwrap_or_default();
        let [name, detail] = [name, detail].map(|it| shown(it.as_bytes()));
        let check = self.program.checks.iter().find(|it| it.id == name).ok_or_else(|| {
            misuse(format!("client reports `{name}`, which is not in `client.checks`: {detail}"))
        })?;
        self.referee.violate(check, detail);
        Ok(())
    }
}

pub(crate) struct ServerClient {
    pub(crate) guest: Arc<ClientGuest>,
    pub(crate) env: Env,
    pub(crate) number: u32,
    /// The first of its hosts.
    pub(crate) server: NodeId,
}

impl BlackBoxClient for ServerClient {
    fn execute<'a>(&'a mut self, op: &'a serde_json::Value) -> BoxFuture<'a, ()> {
        let op = MethodCall::deserialize(op).expect("the plan is valid");
        Box::pin(async move { _ = self.call(&op).await })
    }
}

impl ServerClient {
    async fn call(&self, op: &MethodCall) -> Result<(), String> {
        let ClientGuest { referee, state, .. } = &*self.guest;
        let old = lock(state).latest.get(&op.key).cloned().unwrap_or("none".into());
        let in_history = op.in_history(old.clone());
        match in_history.clone() {
            Some(call) => referee.invoked(self.number, call),
            None => referee.began(self.number, format!("{} {} {}", op.call, op.key, op.value)),
        }
        let (outcome, data) = self.ask(op, &old).await;
        let result = match outcome {
            MethodOutcome::Negative if op.call == SWAP => Err("it did not swap".into()),
            MethodOutcome::Done | MethodOutcome::Negative => Ok(()),
            _ => Err(shown(&data)),
        };
        if in_history.is_some() {
            if let Err(why) = &result {
                referee.note(Some(self.env.id()), &format!("{} fails: {why}", op.call));
            }
            referee.returned(self.number, op.reply(outcome, &data));
        } else {
            let verb = if result.is_ok() { "" } else { "the error: " };
            referee.ended(self.number, format!("{verb}{}", shown(&data)));
        }
        let state = &mut *lock(state);
        state.keys.extend(in_history.map(|_| op.key.clone()));
        state.proven.extend(result.is_ok().then(|| op.call.clone()));
        if outcome == MethodOutcome::Done && [GET, PUT, SWAP].contains(&&*op.call) {
            let value = if op.call == GET { data } else { op.value.clone().into() };
            state.latest.insert(op.key.clone(), value);
        }
        result
    }

    async fn ask(&self, op: &MethodCall, old: &[u8]) -> (MethodOutcome, Bytes) {
        let ClientGuest { program, state, input, .. } = &*self.guest;
        let mut hosts = Vec::from_iter(program.servers().map(host_name));
        hosts.rotate_left(self.server.0 as usize - 1);
        let (hosts, (sender, answer)) = (hosts.join(" "), oneshot::channel());
        let words =
            [op.call.as_bytes(), hosts.as_bytes(), op.key.as_bytes(), op.value.as_bytes(), old];
        lock(state).waiting.insert(self.number.into(), sender);
        let timeout = program.file.client.timeout.0.as_nanos() as u64;
        input.send_frame(0, &[self.number.into(), timeout], &words.join(&0));
        answer.await.expect("the guest's state outlives its clients")
    }

    /// The last step of a run.
    pub(crate) async fn verify(mut self) {
        if let Err(detail) = self.examine().await {
            self.guest.referee.violate(AVAILABILITY, detail);
        }
    }

    async fn examine(&mut self) -> Result<(), String> {
        let (program, mut values) = (self.guest.program, FINAL_VALUES..);
        let (table, guest) = (&program.file.client, self.guest.clone());
        let has = |name: &&str| table.operations.contains_key(*name);
        let keys = lock(&guest.state).keys.clone();
        for server in program.servers().filter(|_| has(&GET)) {
            self.server = server;
            for key in &keys {
                self.insist(&[GET], key, &mut values).await?;
            }
        }
        // Otherwise a system could pass that refuses an operation, or all writes after a fault.
        let create = [PUT, APPEND].into_iter().find(has);
        for server in program.servers() {
            self.server = server;
            for name in table.operations.keys() {
                let is_due = create.is_none() || STORE_CALLS.contains(&name.as_str());
                if is_due || !lock(&guest.state).proven.contains(name) {
                    let before =
                        create.into_iter().chain([GET]).filter(|it| name == SWAP && has(it));
                    self.insist(&Vec::from_iter(before.chain([&**name])), "k0", &mut values)
                        .await?;
                }
            }
        }
        self.server = NodeId(1);
        if has(&GET) {
            self.insist(&[GET], "k0", &mut values).await?;
        }
        for name in &table.finally {
            self.insist(&[name], "k0", &mut values).await?;
        }
        Ok(())
    }

    /// Calls these methods until the last of them succeeds.
    async fn insist(
        &self,
        names: &[&str],
        key: &str,
        values: &mut std::ops::RangeFrom<u64>,
    ) -> Result<(), String> {
        let deadline = self.env.now() + RECOVERY;
        loop {
            let mut result = Ok(());
            for (name, value) in names.iter().zip(&mut *values) {
                let op = MethodCall { key: key.into(), ..MethodCall::new(name, 0, value) };
                result = self.call(&op).await.map_err(|why| (name, why));
            }
            let Err((name, why)) = result else { return Ok(()) };
            if self.env.now() >= deadline {
                return Err(format!(
                    "while no fault is active, `{name}` fails for {RECOVERY:?} at a client whose \
                     first host is {}: {why}",
                    host_name(self.server)
                ));
            }
            self.env.sleep(PAUSE).await;
        }
    }
}
