//! A client of a run: it calls the user's client, and reports to the history.

use super::load::ServerLoad;
use super::operation::{APPEND, GET, MethodCall, MethodOutcome, PUT, STORE_CALLS, SWAP};
use super::workload::host_name;
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::{Env, NodeId, lock};
use serde::Deserialize;
use sim_model::system::black_box::BlackBoxClient;
use std::sync::Arc;
use std::time::Duration;
use timeline::text::printable;

const PAUSE: Duration = Duration::from_millis(500);
/// How long the last client retries while a server is out of service. It only wants to read what
/// the others still serve.
const FAILOVER: Duration = Duration::from_secs(2);
/// The values of the last client have numbers from here on, which no plan reaches.
const FINAL_VALUES: u64 = 1_000_000;
const SHOWN_BYTES: usize = 400;

pub fn shown(text: &[u8]) -> String {
    printable(String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES)]).trim())
}

/// The user's client.
pub trait MethodCaller: Send + Sync {
    /// Returns a value or the text of an error, within a timeout. A swap expects `old`.
    fn ask(
        &self,
        client: u32,
        hosts: Vec<String>,
        op: &MethodCall,
        old: &[u8],
    ) -> BoxFuture<'static, (MethodOutcome, Bytes)>;
}

pub struct ServerClient {
    load: Arc<ServerLoad>,
    caller: Arc<dyn MethodCaller>,
    env: Env,
    number: u32,
    /// The first of its hosts.
    server: NodeId,
}

impl BlackBoxClient for ServerClient {
    fn execute<'a>(&'a mut self, op: &'a serde_json::Value) -> BoxFuture<'a, ()> {
        let op = MethodCall::deserialize(op).expect("the plan is valid");
        let ServerLoad { referee, state, .. } = &*self.load;
        if lock(state).pending_setup.is_some() {
            referee.unreached("an operation is skipped, because the setup has not finished".into());
            return Box::pin(async {});
        }
        Box::pin(async move { _ = self.call(&op).await })
    }
}

impl ServerClient {
    pub fn new(
        load: Arc<ServerLoad>,
        caller: Arc<dyn MethodCaller>,
        env: Env,
        number: u32,
        server: Option<NodeId>,
    ) -> ServerClient {
        ServerClient { load, caller, env, number, server: server.unwrap_or(NodeId(1)) }
    }

    async fn call(&self, op: &MethodCall) -> Result<(), String> {
        let ServerLoad { workload, referee, state, .. } = &*self.load;
        let old = lock(state).latest.get(&op.key).cloned().unwrap_or("none".into());
        let in_history = op.in_history(old.clone());
        match in_history.clone() {
            Some(call) => referee.invoked(self.number, call),
            None => referee.began(self.number, format!("{} {} {}", op.call, op.key, op.value)),
        }
        let mut hosts = Vec::from_iter(workload.servers().map(host_name));
        hosts.rotate_left(self.server.0 as usize - 1);
        let (outcome, data) = self.caller.ask(self.number, hosts, op, &old).await;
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
        // The setup is not evidence that the workload has done anything.
        let is_proof = result.is_ok() && state.pending_setup.is_none();
        state.proven.extend(is_proof.then(|| op.call.clone()));
        if outcome == MethodOutcome::Done && [GET, PUT, SWAP].contains(&&*op.call) {
            let value = if op.call == GET { data } else { op.value.clone().into() };
            state.latest.insert(op.key.clone(), value);
        }
        result
    }

    /// The first step of a run. It calls each method of the setup until that succeeds.
    pub async fn set_up(mut self) {
        let load = self.load.clone();
        for name in &load.workload.setup {
            while let Err(why) = self.call(&MethodCall::new(name, 0, 0)).await {
                lock(&load.state).pending_setup = Some(format!("`{name}` fails: {why}"));
                self.server = NodeId(self.server.0 % load.workload.nodes + 1);
                self.env.sleep(PAUSE).await;
            }
        }
        lock(&load.state).pending_setup = None;
    }

    /// Returns false if a server that is out of service excuses an unfinished setup.
    async fn await_setup(&self) -> Result<bool, String> {
        let recovery = self.load.time_to_recover();
        let start = self.env.now();
        loop {
            let Some(why) = lock(&self.load.state).pending_setup.clone() else { return Ok(true) };
            if let Some(server) = self.load.referee.server_out_of_service() {
                self.load.waive_availability(server);
                return Ok(false);
            } else if self.env.now().since(start) >= recovery {
                return Err(format!("the setup did not finish within {recovery:?}: {why}"));
            }
            self.env.sleep(PAUSE).await;
        }
    }

    /// The last step of a run.
    pub async fn verify(mut self) {
        let has_written = self.load.has_written();
        if let Err(detail) = self.examine().await {
            self.load.referee.violate(self.load.checks.availability, detail);
        }
        self.load.report_idleness(has_written);
    }

    async fn examine(&mut self) -> Result<(), String> {
        if !self.await_setup().await? {
            return Ok(());
        }
        let load = self.load.clone();
        let mut values = FINAL_VALUES..;
        let ServerLoad { workload, state, .. } = &*load;
        let has = |name: &&str| workload.operations.contains_key(*name);
        let keys = lock(state).keys.clone();
        for server in workload.servers().filter(|_| has(&GET)) {
            self.server = server;
            for key in &keys {
                self.insist(&[GET], key, &mut values).await?;
            }
        }
        // Otherwise a system could pass that refuses an operation, or all writes after a fault.
        let create = [PUT, APPEND].into_iter().find(has);
        for server in workload.servers() {
            self.server = server;
            for name in workload.operations.keys() {
                let is_due = create.is_none() || STORE_CALLS.contains(&name.as_str());
                if is_due || !lock(state).proven.contains(name) {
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
        for name in &workload.finally {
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
        let recovery = self.load.time_to_recover();
        let start = self.env.now();
        loop {
            let mut result = Ok(());
            for (name, value) in names.iter().zip(&mut *values) {
                let op = MethodCall { key: key.into(), ..MethodCall::new(name, 0, value) };
                result = self.call(&op).await.map_err(|why| (name, why));
            }
            let Err((name, why)) = result else { return Ok(()) };
            let waited = self.env.now().since(start);
            if waited >= FAILOVER
                && let Some(server) = self.load.referee.server_out_of_service()
            {
                self.load.waive_availability(server);
                return Ok(());
            }
            if waited >= recovery {
                return Err(format!(
                    "while no fault is active, `{name}` fails for {recovery:?} at a client whose \
                     first host is {}: {why}",
                    host_name(self.server)
                ));
            }
            self.env.sleep(PAUSE).await;
        }
    }
}
