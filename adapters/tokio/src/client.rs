//! Calls the user's client, in the runtime of a client's node.

use crate::runtime::BootRuntime;
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::lock;
use sim_streams::internal::{MethodCall, MethodCaller, MethodOutcome};
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The result of a server or of an operation. `?` converts any error.
pub type ServiceResult<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

pub(crate) type UserFn<In, Out> =
    Box<dyn Fn(In) -> BoxFuture<'static, ServiceResult<Out>> + Send + Sync>;

/// Takes a key, the value that a swap expects, and a new value. `None`: no such key, or no swap.
type UserMethod<C> = UserFn<(C, [String; 3]), Option<String>>;

pub(crate) struct ClientCode<C> {
    pub(crate) connect: UserFn<Vec<String>, C>,
    pub(crate) methods: BTreeMap<String, UserMethod<C>>,
    pub(crate) timeout: Duration,
}

pub(crate) struct TokioClient<C> {
    pub(crate) code: Arc<ClientCode<C>>,
    pub(crate) runtime: BootRuntime,
    /// By first host. An error may leave a reply on its way, so it ends the connection.
    pub(crate) connected: Arc<Mutex<BTreeMap<String, C>>>,
}

impl<C: Clone + Send + 'static> MethodCaller for TokioClient<C> {
    fn ask(
        &self,
        _: u32,
        hosts: Vec<String>,
        op: &MethodCall,
        old: &[u8],
    ) -> BoxFuture<'static, (MethodOutcome, Bytes)> {
        let (code, connected, name) = (self.code.clone(), self.connected.clone(), op.call.clone());
        let words = [op.key.clone(), String::from_utf8_lossy(old).into(), op.value.clone()];
        let runtime = self.runtime.clone();
        runtime.set_resting(false);
        let call = runtime.spawn(async move {
            let (deadline, first) = (Instant::now() + code.timeout, hosts[0].clone());
            let known = lock(&connected).remove(&first);
            let client = match known {
                Some(client) => client,
                None => match until(deadline, (code.connect)(hosts)).await {
                    Ok(client) => client,
                    Err(why) => return (MethodOutcome::NotExecuted, why),
                },
            };
            let result = until(deadline, code.methods[&name]((client.clone(), words))).await;
            lock(&connected).extend(result.is_ok().then_some((first, client)));
            match result {
                Ok(Some(value)) => (MethodOutcome::Done, value.into()),
                Ok(None) => (MethodOutcome::Negative, Bytes::new()),
                Err(why) => (MethodOutcome::Unknown, why),
            }
        });
        Box::pin(async move {
            // The runtime reports a panic, which ends the run.
            let Ok(answer) = call.await else { return std::future::pending().await };
            runtime.set_resting(true);
            answer
        })
    }
}

async fn until<T>(deadline: Instant, call: BoxFuture<'_, ServiceResult<T>>) -> Result<T, Bytes> {
    let result = timeout_at(deadline, call).await.or(Err("no answer within the timeout"))?;
    result.map_err(|why| with_causes(&*why).into())
}

/// The errors of hyper and tonic say little without their sources.
pub(crate) fn with_causes(error: &dyn Error) -> String {
    let (text, cause) = (error.to_string(), error.source().map(with_causes).unwrap_or_default());
    if text.contains(&cause) { text } else { format!("{text}: {cause}") }
}
