//! The ways in which the process of a node can end.

use crate::lab::{assert_has, failure_of, run, sleep};
use sim_tokio::{ServerFault, ServiceResult, TokioService};
use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

#[test]
fn an_exit_ends_only_its_node() {
    for _ in 0..2 {
        let said = run(|| async { std::process::exit(3) });
        assert_has(&said, "server-runs: S1 has exited with status 3; `std::process::exit` was");
    }
}

#[test]
fn an_abort_and_a_crash_are_ordinary_failures() {
    fn descend(depth: u64) -> u64 {
        if black_box(depth) == u64::MAX { 0 } else { descend(depth + 1) + black_box(1) }
    }
    let abort = run(|| async { Ok(String::with_capacity(black_box(1 << 60))) });
    assert_has(&abort, "panic: S1 has aborted");
    assert_has(&abort, "with_capacity` was called");
    assert_has(&run(|| async { Ok(descend(0).to_string()) }), "S1 has overflowed its stack");
    // SAFETY: none; the node must crash.
    let invalid = || async { Ok(unsafe { black_box(8 as *const u8).read_volatile() }.to_string()) };
    assert_has(&run(invalid), "S1 has crashed with SIGSEGV");
}

#[test]
fn a_second_panic_does_not_hide_the_first() {
    struct Fragile;
    impl Drop for Fragile {
        fn drop(&mut self) {
            panic!("second");
        }
    }
    let said = run(|| async {
        let _fragile = Fragile;
        panic!("first")
    });
    assert_has(&said, "panic: S1 panicked: first");
}

#[test]
fn a_loop_without_a_call_is_reported_with_its_place() {
    fn spin() {
        while !black_box(AtomicBool::new(false)).load(Relaxed) {
            std::hint::spin_loop();
        }
    }
    let said = run(|| async { Ok(format!("{:?}", spin())) });
    assert_has(&said, "endless-loop: S1 computes for 20 s");
    assert_has(&said, "endings");
}

/// Keeps a log of all writes. At SIGTERM it compacts the log, and may forget the last write.
async fn serve(forgets: bool) -> ServiceResult {
    let mut terminate = signal(SignalKind::terminate())?;
    let log = std::fs::read_to_string("log").unwrap_or_default();
    let pairs = log.lines().filter_map(|it| it.split_once(' '));
    let mut values = BTreeMap::from_iter(pairs.map(|it| (it.0.to_owned(), it.1.to_owned())));
    let mut log = std::fs::File::options().create(true).append(true).open("log")?;
    let listener = TcpListener::bind("0.0.0.0:7").await?;
    loop {
        let mut stream = tokio::select! {
            accepted = listener.accept() => accepted?.0,
            _ = terminate.recv() => break,
        };
        let mut request = String::new();
        _ = tokio::time::timeout(Duration::from_millis(100), stream.read_to_string(&mut request))
            .await;
        let Some((key, value)) = request.strip_suffix('\n').and_then(|it| it.split_once(' '))
        else {
            continue;
        };
        if !value.is_empty() {
            std::io::Write::write_all(&mut log, request.as_bytes())?;
            values.insert(key.into(), value.into());
        }
        let value = values.get(key).cloned().unwrap_or_default();
        _ = stream.write_all(format!("{value}\n").as_bytes()).await;
    }
    sleep(5).await;
    let lines = values.iter().skip(forgets.into()).map(|(key, value)| format!("{key} {value}\n"));
    std::fs::write("draft", String::from_iter(lines))?;
    Ok(std::fs::rename("draft", "log")?)
}

async fn call(key: String, value: String) -> ServiceResult<Option<String>> {
    let mut stream = TcpStream::connect("s1:7").await?;
    stream.write_all(format!("{key} {value}\n").as_bytes()).await?;
    stream.shutdown().await?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    Ok(Some(reply.strip_suffix('\n').ok_or("no reply")?.into())
        .filter(|it: &String| !it.is_empty()))
}

#[test]
fn a_mistake_in_a_graceful_shutdown_is_found() {
    let service = |forgets| {
        TokioService::new("graceful", move |_| serve(forgets), async |_| Ok(()))
            .get(|(), key| call(key, String::new()))
            .put(async |(), key, value| call(key, value).await.map(drop))
            .faults(&[ServerFault::Kills])
            .rate(20)
    };
    service(false).test(8);
    let report = failure_of(|| service(true).without_replay().test(8));
    assert_has(&report, "linearizability");
    assert_has(&report, "SIGTERM");
}

#[test]
fn a_hook_of_the_service_does_not_hide_a_panic() {
    let serve = async |_| {
        std::panic::set_hook(Box::new(|_| {}));
        tokio::spawn(async { panic!("unheard") });
        std::future::pending().await
    };
    let service = TokioService::new("hooked", serve, async |_| Ok(()));
    let service = service.operation("Idle", async |(), _, _| Ok(())).without_replay();
    assert_has(&failure_of(|| service.test(1)), "panicked: unheard");
}
