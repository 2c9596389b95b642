//! Services that a client would call broken, although no read returns a wrong value.

use crate::lab::{assert_has, idle_service, sleep, verdict};
use futures::future::{FutureExt, select_ok, try_join_all};
use sim::plan::Fault;
use sim::prelude::{Action, Selector, SimDuration};
use sim_tokio::{ServerFault, ServiceNode, ServiceResult, TokioService};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

async fn ask(host: String, depth: u8) -> ServiceResult {
    let mut stream = TcpStream::connect((host, 7000)).await?;
    stream.write_u8(depth).await?;
    Ok(stream.read_u8().await.map(drop)?)
}

/// Answers a client once one other server has answered, or all of them.
async fn relay(node: ServiceNode, needs_all: bool) -> ServiceResult {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let mut stream = listener.accept().await?.0;
        let mut peers = node.hosts().to_vec();
        peers.remove(node.index());
        tokio::spawn(async move {
            let calls = peers.into_iter().map(|peer| ask(peer, 1).boxed());
            match stream.read_u8().await? {
                0 if needs_all => _ = try_join_all(calls).await?,
                0 => _ = select_ok(calls).await?,
                _ => {}
            }
            ServiceResult::Ok(stream.write_u8(0).await?)
        });
    }
}

fn relays(needs_all: bool) -> TokioService<String> {
    let serve = move |node| relay(node, needs_all);
    let service = TokioService::new("relays", serve, async |hosts| Ok(hosts[0].clone()));
    service.servers(3).operation("Ask", |host, _, _| ask(host, 0))
}

#[test]
fn a_healthy_majority_must_answer_while_another_server_is_faulty() {
    for scenario in ["pauses", "kills", "partitions"] {
        let run = |service: TokioService<_>| verdict(&service.suite(), scenario, 0, |_| {});
        assert_eq!(run(relays(false)), "pass");
        assert_eq!(run(relays(false).available_within(Duration::from_secs(2))), "pass");
        assert_eq!(run(relays(true).quorum(3)), "pass");
    }
    for scenario in ["pauses", "kills"] {
        let found = verdict(&relays(true).suite(), scenario, 0, |_| {});
        assert_has(&found, "quorum-answers: a quorum (s");
        assert_has(&found, "for 30s, but no call of `Ask` has succeeded");
    }
}

#[test]
fn servers_whose_link_is_cut_in_one_direction_are_not_a_quorum() {
    let suite = relays(true).servers(2).available_within(Duration::from_secs(2)).suite();
    let cut = Action::Cut { from: Selector::s(1), to: Selector::s(2) };
    let faults = [(2, cut), (20, Action::Heal)];
    let faults = faults.map(|(secs, action)| Fault { at: SimDuration::secs(secs), action });
    assert_eq!(verdict(&suite, "lossy", 0, |plan| plan.faults = faults.into()), "pass");
}

#[test]
fn a_client_without_a_timeout_does_not_prolong_the_outage() {
    let suite = relays(true).never_replace_clients().suite();
    assert_has(&verdict(&suite, "pauses", 0, |_| {}), "the call does not return");
}

/// A store inside the client, which accepts one in `period` valid swaps.
fn swapping_store(period: u32) -> String {
    let values = Arc::new(Mutex::new(BTreeMap::<String, String>::new()));
    let swaps = Arc::new(AtomicU32::new(0));
    let connect = move |_| std::future::ready(Ok((values.clone(), swaps.clone())));
    let service = TokioService::new("swaps", |_| std::future::pending(), connect)
        .get(async |(values, _), key| Ok(values.lock().unwrap().get(&key).cloned()))
        .put(async |(values, _), key, value| {
            values.lock().unwrap().insert(key, value);
            Ok(())
        })
        .compare_and_swap(move |(values, swaps), key, old, new| async move {
            sleep(50).await;
            let values = &mut *values.lock().unwrap();
            let is_swapped = values.get(&key) == Some(&old)
                && swaps.fetch_add(1, Relaxed).is_multiple_of(period);
            values.extend(is_swapped.then_some((key, new)));
            Ok(is_swapped)
        });
    verdict(&service.suite(), "no-faults", 0, |_| {})
}

#[test]
fn a_refused_swap_claims_that_the_key_had_another_value() {
    assert_eq!(swapping_store(1), "pass");
    assert_has(&swapping_store(2), "linearizability");
}

#[test]
fn the_setup_comes_first_and_a_final_assertion_must_hold_in_the_end() {
    let run = |failures: u32| {
        let calls = Arc::new(AtomicU32::new(0));
        let connect = move |_| std::future::ready(Ok(calls.clone()));
        let service = TokioService::new("hooks", |_| std::future::pending(), connect)
            .setup(async |calls| {
                calls.store(1, Relaxed);
                Ok(())
            })
            .operation("Work", async |calls, _, _| {
                assert_eq!(calls.load(Relaxed), 1);
                Ok(())
            })
            .finally(move |calls| async move {
                let agree = calls.fetch_add(1, Relaxed) > failures;
                if agree { Ok(()) } else { Err("the replicas differ".into()) }
            });
        verdict(&service.suite(), "no-faults", 0, |_| {})
    };
    assert_eq!(run(5), "pass");
    assert_has(&run(u32::MAX), "`finally 1` fails for 60s");
}

#[test]
#[should_panic(expected = "INCONCLUSIVE  idle pauses: almost no operation succeeded in 3 of 3")]
fn a_service_that_works_only_after_the_faults_has_not_passed() {
    let start = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
    let service = idle_service().faults(&[ServerFault::Pauses]).date(start);
    let service = service.operation("Idle", move |(), _, _| async move {
        let is_ready = SystemTime::now() > start + Duration::from_secs(40);
        if is_ready { Ok(()) } else { Err("busy".into()) }
    });
    sim::testing::passes_for(&service.suite(), "pauses", 0..3);
}

#[test]
fn a_server_must_pause_before_it_dials_a_dead_peer_again() {
    let run = |pause: u64| {
        let serve = move |_| async move {
            loop {
                _ = TcpStream::connect("s2:7000").await;
                if pause > 0 {
                    sleep(pause).await;
                }
            }
        };
        let service = TokioService::new("dials", serve, async |_| Ok(())).servers(2);
        let service = service.independent_servers().operation("Idle", async |(), _, _| Ok(()));
        verdict(&service.suite(), "no-faults", 0, |_| {})
    };
    assert_eq!(run(1), "pass");
    assert_has(&run(0), "dial-storm: S1 has redialled S2");
}
