//! Calls methods of the student's objects, through `go/shardlab/service/objects.go`.

use crate::answers::LastAnswers;
use crate::frames::OPERATION;
use crate::lessons::LAB_INTERFACE;
use crate::process::GoProcess;
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{self, Either};
use labrpc::{NodeId, lock};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sim::oracle::runner_check;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The operations of one process that have not returned.
pub(super) struct Operations {
    pub(super) process: Arc<GoProcess>,
    results: Mutex<BTreeMap<u64, oneshot::Sender<Bytes>>>,
}

/// How to make an object.
pub(super) struct Recipe<'a> {
    /// The first gets the servers. A second one gets the result of the first, and the name.
    pub(super) functions: &'static [&'static str],
    pub(super) servers: Vec<NodeId>,
    pub(super) name: &'a str,
}

/// A clerk, a lock or a controller, which executes one method after another, or else a counter.
#[derive(Clone)]
pub(super) struct GoObject {
    pub(super) operations: Arc<Operations>,
    /// 0 is the counter.
    pub(super) number: u64,
    /// The operation that makes it, until its first use. The course makes a clerk only when the
    /// service is ready, so `MakeClerk` may ask for the configuration.
    pub(super) unmade: Arc<Mutex<Option<Value>>>,
    pub(super) answers: Arc<Mutex<LastAnswers>>,
    pub(super) client: Option<WaitingClient>,
}

#[derive(Clone)]
pub(super) struct WaitingClient {
    pub(super) env: shardlab_labs::Env,
    pub(super) number: u32,
    /// How long it waits for a method.
    pub(super) limit: Duration,
}

impl Recipe<'_> {
    pub(super) fn operation(&self) -> Value {
        let servers = Vec::from_iter(self.servers.iter().map(|it| it.0 - 1));
        json!({"Make": self.functions, "Servers": servers, "Name": self.name})
    }
}

impl Operations {
    pub(super) fn new(process: Arc<GoProcess>) -> Arc<Operations> {
        Arc::new(Operations { process, results: Mutex::default() })
    }

    pub(super) fn complete(&self, id: u64, results: Bytes) {
        if let Some(caller) = lock(&self.results).remove(&id) {
            _ = caller.send(results);
        }
    }
}

impl GoObject {
    fn send(&self, operation: &Value) -> u64 {
        let GoProcess { env, input, .. } = &*self.operations.process;
        let id = env.next_id_in_boot();
        input.send_frame(OPERATION, &[id, self.number], operation.to_string().as_bytes());
        id
    }

    /// `arguments` is a list, and `R` is the list of the results.
    pub(super) async fn call<R: DeserializeOwned>(&self, method: &str, arguments: Value) -> R {
        let (caller, results) = oneshot::channel();
        lock(&self.unmade).take().inspect(|operation| _ = self.send(operation));
        if let Some(client) = &self.client {
            let answers = &mut *lock(&self.answers);
            (answers.operation_began, answers.calls_of_operation) = (client.env.now(), 0);
        }
        let id = self.send(&json!({"Method": method, "Arguments": arguments}));
        lock(&self.operations.results).insert(id, caller);
        let overdue = pin!(self.report_wait(method, &arguments));
        let results = match future::select(results, overdue).await {
            Either::Left((results, _)) => results,
            Either::Right(((), results)) => results.await,
        };
        let results = results.expect("this object keeps the sender");
        let Ok(results) = serde_json::from_slice(&results) else {
            let text = String::from_utf8_lossy(&results);
            let text = String::from_iter(text.chars().take(80));
            return self
                .refuse(&format!(
                    "returns {text} from `{method}`, which the skeleton does not allow"
                ))
                .await;
        };
        results
    }

    async fn report_wait(&self, method: &str, arguments: &Value) {
        // These wait for other clients, or take many steps. The tests have limits for them.
        let is_long = ["Acquire", "ChangeConfigTo", "InitController"].contains(&method);
        let Some(WaitingClient { env, number, limit }) = self.client.as_ref().filter(|_| !is_long)
        else {
            return;
        };
        env.sleep(*limit).await;
        let first =
            arguments.get(0).filter(|it| !it.is_object()).map(Value::to_string).unwrap_or_default();
        let (first, answers) =
            (String::from_iter(first.chars().take(40)), lock(&self.answers).describe(env.now()));
        let detail =
            format!("C{number} has waited {}s for `{method}({first})`{answers}", limit.as_secs());
        self.operations.process.observer.violate(runner_check("availability"), detail);
    }

    /// Calls a method whose results do not matter.
    pub(super) async fn perform(&self, method: &str, arguments: Value) {
        self.call::<Vec<Value>>(method, arguments).await;
    }

    /// Reports a result that makes no sense. The operation then never returns.
    pub(super) async fn refuse<R>(&self, what: &str) -> R {
        self.operations.process.violate(LAB_INTERFACE, what);
        future::pending().await
    }
}
