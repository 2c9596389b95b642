//! Runs a script on the servers of a service.

use sim::plan::Fault;
use sim::prelude::*;
use sim::runner::Record;
use sim_tokio::{ServiceNode, ServiceResult, TokioService};
use socket2::{SockRef, TcpKeepalive};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use tokio::net::TcpStream;

/// The check that fails and its detail, or `pass`.
pub fn verdict(suite: &Suite, scenario: &str, seed: u64, edit: impl FnOnce(&mut Plan)) -> String {
    let mut plan = suite.plan(suite.scenario(scenario).unwrap(), seed, None);
    edit(&mut plan);
    let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    report.violation().map_or("pass".into(), |it| format!("{}: {}", it.check, it.detail))
}

/// What the script returns, or else the verdict. The times of faults are in milliseconds.
pub fn run_with<F>(seed: u64, faults: &[(u64, Action)], script: fn() -> F) -> String
where
    F: Future<Output = ServiceResult<String>> + Send + 'static,
{
    run_servers(1, faults, |_| {}, seed, move |_| script())
}

/// Like [`run_with`], on several servers and with an edited plan. The result of a server other than
/// the first comes as a verdict.
pub fn run_servers<F>(
    servers: u32,
    faults: &[(u64, Action)],
    edit: impl FnOnce(&mut Plan),
    seed: u64,
    script: impl Fn(ServiceNode) -> F + Copy + Send + Sync + 'static,
) -> String
where
    F: Future<Output = ServiceResult<String>> + Send + 'static,
{
    let serve = move |node: ServiceNode| async move { Err(script(node).await?.into()) };
    let service = TokioService::new("script", serve, async |_| Ok(())).servers(servers);
    let suite = service.operation("Idle", async |(), _, _| Ok(())).suite();
    let fault = |(at, action)| Fault { at: SimDuration::millis(at), action };
    let verdict = verdict(&suite, "no-faults", seed, |plan| {
        plan.clients.clear();
        plan.faults = faults.iter().cloned().map(fault).collect();
        edit(plan);
    });
    verdict.replace("server-runs: S1 has returned the error: ", "")
}

pub fn run<F: Future<Output = ServiceResult<String>> + Send + 'static>(
    script: fn() -> F,
) -> String {
    run_with(0, &[], script)
}

/// A server that does nothing, and an operation that does nothing.
pub fn idle_service() -> TokioService<()> {
    let service = TokioService::new("idle", |_| std::future::pending(), async |_| Ok(()));
    service.operation("Idle", async |(), _, _| Ok(())).faults(&[])
}

pub async fn sleep(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in: {text}");
}

pub fn keep_alive(stream: &TcpStream, interval: Duration, probes: u32) -> std::io::Result<()> {
    let options = TcpKeepalive::new().with_time(interval).with_interval(interval);
    SockRef::from(stream).set_tcp_keepalive(&options.with_retries(probes))
}

/// The message with which a test fails.
pub fn failure_of(test: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(test)).unwrap_err().downcast().unwrap()
}
