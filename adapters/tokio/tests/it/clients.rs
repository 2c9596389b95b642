//! What the test does with the errors and the values of a client.

use crate::lab::{assert_has, idle_service, sleep, verdict};
use sim_tokio::{NotExecuted, ServiceResult, TokioService};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

fn without_faults<C: Clone + Send + 'static>(service: TokioService<C>) -> String {
    verdict(&service.suite(), "no-faults", 0, |_| {})
}

#[test]
fn an_error_without_faults_fails_the_run_unless_it_is_allowed() {
    let service = || {
        let ask = async |(), key, _| if key == "k2" { Err("hung up".into()) } else { Ok(()) };
        idle_service().operation("Ask", ask)
    };
    let said = without_faults(service());
    assert_has(&said, "no-errors: without any fault, `Ask k2` of client ");
    assert_has(&said, "fails: hung up");
    assert_eq!(without_faults(service().allow_errors_without_faults()), "pass");
}

/// The most operations that one client gets, if all after its first end in this way.
fn life_of_client<F>(end: fn() -> F) -> u32
where
    F: Future<Output = ServiceResult> + Send + 'static,
{
    let longest = Arc::new(AtomicU32::new(0));
    let seen = longest.clone();
    let service =
        TokioService::new("life", |_| std::future::pending(), async |_| Ok(Arc::default()));
    let service = service.operation("Use", move |uses: Arc<AtomicU32>, _, _| {
        let uses = uses.fetch_add(1, Relaxed) + 1;
        seen.fetch_max(uses, Relaxed);
        async move { if uses > 1 { end().await } else { Ok(()) } }
    });
    assert_eq!(without_faults(service.allow_errors_without_faults()), "pass");
    longest.load(Relaxed)
}

#[test]
fn a_client_survives_two_errors_but_no_cancellation() {
    let error = || async { Err("reset".into()) };
    let hang = || async {
        sleep(5_000).await;
        Ok(())
    };
    assert_eq!(life_of_client(error), 4);
    assert_eq!(life_of_client(hang), 2);
}

#[test]
fn a_client_that_is_never_replaced_must_recover() {
    let failing = |errors: std::ops::Range<u32>| {
        let service =
            TokioService::new("old", |_| std::future::pending(), async |_| Ok(Arc::default()));
        let service = service.operation("Use", move |uses: Arc<AtomicU32>, _, _| {
            let fails = errors.contains(&uses.fetch_add(1, Relaxed));
            async move { if fails { Err("closed".into()) } else { Ok(()) } }
        });
        without_faults(service.never_replace_clients().allow_errors_without_faults())
    };
    assert_eq!(failing(5..60), "pass");
    assert_has(&failing(5..u32::MAX), "`Use` of an old one still fails: closed");
}

#[test]
fn each_method_of_an_old_client_must_recover() {
    let service =
        TokioService::new("old", |_| std::future::pending(), async |_| Ok(Arc::default()));
    let service = service.operation("Ask", async |_, _, _| Ok(()));
    let service = service.operation("Write", async |uses: Arc<AtomicU32>, _, _| {
        if uses.fetch_add(1, Relaxed) < 5 { Ok(()) } else { Err("no leader".into()) }
    });
    let said = without_faults(service.never_replace_clients().allow_errors_without_faults());
    assert_has(&said, "`Write` of an old one still fails: no leader");
}

#[test]
fn the_destructor_of_a_client_may_spawn_a_task() {
    struct Session;
    impl Drop for Session {
        fn drop(&mut self) {
            tokio::spawn(sleep(1));
        }
    }
    let service = || {
        TokioService::new("bye", |_| std::future::pending(), async |_| Ok(Arc::new(Session)))
            .operation("Use", async |_, _, _| Ok(()))
    };
    assert_eq!(without_faults(service()), "pass");
    assert_eq!(without_faults(service().never_replace_clients()), "pass");
}

#[test]
fn a_client_that_is_never_replaced_may_be_slow_but_must_return() {
    let waiting = |millis| {
        let wait = move |(), _, _| async move {
            sleep(millis).await;
            Ok(())
        };
        without_faults(idle_service().operation("Wait", wait).never_replace_clients())
    };
    assert_eq!(waiting(5_000), "pass");
    assert_has(&waiting(1_000_000), "`Wait` has not returned for ");
}

#[test]
fn a_timeout_lists_the_tasks_of_the_service_that_still_wait() {
    let line = line!() + 3;
    let serve = async |_| {
        tokio::spawn(sleep(1));
        tokio::spawn(std::future::pending::<()>());
        std::future::pending().await
    };
    let service = TokioService::new("stuck", serve, async |_| Ok(())).faults(&[]);
    let suite = service
        .operation("Wait", |(), _, _| std::future::pending())
        .never_replace_clients()
        .suite();
    let plan = suite.plan(suite.scenario("no-faults").unwrap(), 0, None);
    let report = sim::testing::execute_plan(&suite.system, &plan, sim::runner::Record::Everything);
    let blocked = sim::timeline::threads::blocked(&report.timeline()).join("\n");
    assert_has(&blocked, &format!("tests/it/clients.rs:{line} waits ("));
    assert_has(&blocked, "idle for ");
    assert_eq!(blocked.matches("clients.rs").count(), 1, "{blocked}");
}

/// A store that all clients of one run share. `put` may change a value, and decides the result.
fn store(
    put: fn(&mut String) -> ServiceResult,
) -> TokioService<Arc<Mutex<BTreeMap<String, String>>>> {
    let map = Arc::new(Mutex::new(BTreeMap::<String, String>::new()));
    TokioService::new(
        "shared",
        |_| std::future::pending(),
        move |_| std::future::ready(Ok(map.clone())),
    )
    .get(async |map, key| Ok(map.lock().unwrap().get(&key).cloned()))
    .put(move |map, key, mut value| async move {
        let result = put(&mut value);
        map.lock().unwrap().insert(key, value);
        result
    })
}

#[test]
fn an_operation_that_claims_no_effect_must_have_none() {
    let vague = store(|value| if value.contains('7') { Err("lost".into()) } else { Ok(()) });
    assert_eq!(without_faults(vague.allow_errors_without_faults()), "pass");
    let lying =
        store(
            |value| if value.contains('7') { Err(NotExecuted::because("lost"))? } else { Ok(()) },
        );
    assert_has(&without_faults(lying.allow_errors_without_faults()), "linearizability: ");
}

#[test]
fn long_values_must_come_back_whole() {
    let cut = |value: &mut String| {
        value.truncate(255);
        Ok(())
    };
    assert_eq!(without_faults(store(cut)), "pass");
    assert_eq!(without_faults(store(cut).max_value_bytes(255)), "pass");
    assert_has(&without_faults(store(cut).max_value_bytes(5_000)), " (255/");
}

#[test]
fn each_seed_draws_a_rate_unless_the_test_sets_one() {
    let sizes = |service: TokioService<()>| {
        let suite = service.suite();
        let plans = (0..20).map(|seed| suite.plan(suite.scenario("swarm").unwrap(), seed, None));
        Vec::from_iter(BTreeSet::from_iter(plans.map(|it| it.clients[0].ops.len())))
    };
    assert_eq!(sizes(idle_service().clients(1)), [40, 121, 400, 1_201, 2_000]);
    assert_eq!(sizes(idle_service().clients(1).rate(50)), [200]);
}
