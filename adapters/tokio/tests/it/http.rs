//! A store in memory on axum with a client on reqwest, and a mistake for each check.

use crate::lab::{assert_has, sleep, verdict};
use axum::{Router, routing::post};
use sim::prelude::DurationRange;
use sim_tokio::{ServerFault, ServiceResult, TokioService};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpListener;

type HttpClient = reqwest::Client;

async fn serve(address: &str) -> ServiceResult {
    let map = Arc::new(Mutex::new(BTreeMap::<String, String>::new()));
    let execute = move |command: String| async move {
        let mut map = map.lock().unwrap();
        let old = match Vec::from_iter(command.split(' '))[..] {
            ["get", key] => map.get(key).cloned(),
            ["put", key, value] => map.insert(key.into(), value.into()),
            ["delete", key] => map.remove(key),
            ["swap", key, old, new] if map.get(key).is_some_and(|it| it == old) => {
                map.insert(key.into(), new.into())
            }
            _ => None,
        };
        old.unwrap_or_default()
    };
    let listener = TcpListener::bind(address).await?;
    Ok(axum::serve(listener, Router::new().route("/", post(execute))).await?)
}

async fn ask(client: HttpClient, command: String) -> ServiceResult<Option<String>> {
    let text = client.post("http://s1/").body(command).send().await?.text().await?;
    Ok(Some(text).filter(|it| !it.is_empty()))
}

fn store_with<F>(server: fn() -> F) -> TokioService<HttpClient>
where
    F: Future<Output = ServiceResult> + Send + 'static,
{
    let connect = async |_| Ok(HttpClient::builder().no_proxy().build()?);
    TokioService::new("memory", move |_| server(), connect)
        .get(|client, key| ask(client, format!("get {key}")))
        .put(async |client, key, value| ask(client, format!("put {key} {value}")).await.map(drop))
        .delete(async |client, key| ask(client, format!("delete {key}")).await.map(drop))
        .compare_and_swap(async |client, key, old, new| {
            Ok(ask(client, format!("swap {key} {old} {new}")).await?.is_some())
        })
        .clients(2)
        .load(Duration::from_millis(10)..Duration::from_secs(2))
}

fn store() -> TokioService<HttpClient> {
    store_with(|| serve("0.0.0.0:80"))
}

fn without_faults(service: TokioService<HttpClient>) -> String {
    verdict(&service.suite(), "no-faults", 0, |_| {})
}

#[test]
fn a_store_in_memory_survives_faults_that_keep_its_process() {
    store().faults(&[ServerFault::Lossy, ServerFault::Pauses, ServerFault::Clocks]).test(4);
}

#[test]
#[should_panic(expected = "linearizab")]
fn a_store_in_memory_fails_when_it_is_killed() {
    store().faults(&[ServerFault::Kills]).test(10);
}

#[test]
fn no_message_and_no_timer_of_an_operation_is_late() {
    let service = store().operation("Time", async |client, _, _| {
        let start = tokio::time::Instant::now();
        ask(client, "get k0".into()).await?;
        assert!(start.elapsed() < Duration::from_micros(500));
        sleep(5).await;
        assert!(start.elapsed() < Duration::from_millis(7));
        Ok(())
    });
    let said =
        verdict(&service.suite(), "no-faults", 0, |it| it.net.delay = DurationRange::millis(0, 0));
    assert_eq!(said, "pass");
}

#[test]
fn a_run_without_a_successful_operation_fails() {
    let said = without_faults(store_with(|| serve("localhost:80")).clients(1));
    assert_has(&said, "availability: ");
    assert_has(&said.to_lowercase(), "connection refused");
}

#[test]
fn a_server_that_misses_the_load_fails() {
    let late = store_with(|| async {
        let deaf = TcpListener::bind("0.0.0.0:80").await?;
        sleep(3_000).await;
        drop(deaf);
        serve("0.0.0.0:80").await
    });
    assert_has(
        &without_faults(late.timeout(Duration::from_millis(50))),
        "real-work: no write succeeded",
    );
}

#[test]
fn servers_must_talk_unless_they_are_independent() {
    assert_has(&without_faults(store().servers(2)), "real-work: S2 exchanged no data");
    assert_eq!(without_faults(store().servers(2).independent_servers()), "pass");
}

#[test]
fn a_server_that_returns_fails() {
    assert_has(&without_faults(store_with(|| async { Ok(()) })), "server-runs: S1 has returned");
}

#[test]
fn a_panic_of_a_client_fails_the_run() {
    let service = store().operation("Audit", async |_, _, _| panic!("the sum is wrong"));
    assert_has(&without_faults(service), "the sum is wrong");
}

#[test]
#[should_panic(expected = "also fails without the bug")]
fn another_failure_does_not_detect_a_bug() {
    store_with(|| async { Ok(()) }).bug("harmless", "Nothing.").detect("harmless", 1);
}

#[test]
#[should_panic(expected = "it needs `get`")]
fn writes_without_reads_are_refused() {
    let service = TokioService::new("blind", |_| serve("0.0.0.0:80"), async |_| Ok(()));
    service.put(async |(), _, _| Ok(())).test(1);
}

#[test]
#[should_panic(expected = "has one group of 2 servers")]
fn the_plan_of_another_cluster_is_refused() {
    let suite = store().suite();
    store().servers(2).replay(&suite.plan(suite.scenario("swarm").unwrap(), 0, None).to_json());
}
