//! Services whose runs differ, and what a test prints about its runs.

use crate::lab::{assert_has, failure_of, idle_service};
use futures::future::ready;
use sim_tokio::{ServerFault, TokioService};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::net::UdpSocket;

/// The pause of each operation, and so the whole run, depends on the number.
fn pausing(number: fn() -> u64) -> TokioService<()> {
    idle_service().rate(10).operation("Pause", move |(), _, _| async move {
        tokio::time::sleep(Duration::from_millis(number() % 97)).await;
        Ok(())
    })
}

fn number_from_libraries() -> u64 {
    let choose = async {
        futures::select! { it = ready(1) => it, it = ready(2) => it }
    };
    let choice: u64 = futures::FutureExt::now_or_never(choose).unwrap();
    let first = hashbrown::HashSet::<u64>::from_iter(0..100).into_iter().next().unwrap();
    choice ^ first ^ ahash::RandomState::new().hash_one(0) ^ fastrand::u64(..)
}

#[test]
fn statics_of_libraries_do_not_stop_a_test() {
    pausing(number_from_libraries).test(2);
}

#[test]
fn a_raw_system_call_gets_the_entropy_of_the_seed() {
    pausing(|| {
        let mut number = 0_u64;
        // SAFETY: the buffer has eight bytes.
        assert_eq!(unsafe { libc::syscall(libc::SYS_getrandom, &raw mut number, 8, 0) }, 8);
        number
    })
    .test(1);
}

#[test]
fn a_failure_that_depends_on_a_static_is_shrunk_and_replays() {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let service = || {
        pausing(|| {
            let calls = CALLS.fetch_add(1, Relaxed) + 1;
            assert!(calls != 3, "the third call of a process");
            calls
        })
    };
    let report = failure_of(|| service().test(1));
    assert_has(&report, "C4 panicked: the third call of a process");
    assert_has(&report, "with 2 operations");
    assert_has(&report, "SHARDLAB_SEEDS=0..1 cargo test");
    let directory = report.rsplit_once("Saved:").unwrap().1.trim();
    let plan = std::fs::read_to_string(format!("{directory}/shrunk.json")).unwrap();
    assert_has(&failure_of(|| service().replay(&plan)), "the third call of a process");
}

#[test]
fn runs_that_still_differ_show_where_and_can_go_on_without_replay() {
    let real_state = || std::fs::read("/proc/self/stat").unwrap().into_iter().map(u64::from).sum();
    let service = || pausing(real_state).allow_real_path("/proc/self/stat");
    let report = failure_of(|| service().test(1));
    for part in ["DIVERGED", "invokes Pause", "Run B continues", "a real file", "`without_replay`"]
    {
        assert_has(&report.split_whitespace().collect::<Vec<_>>().join(" "), part);
    }
    service().without_replay().test(1);
    let broken = service().operation("Break", async |(), _, _| panic!("broken"));
    assert_has(&failure_of(|| broken.without_replay().test(1)), "broken");
}

/// Starts the current test again to call the function, and returns its status and its errors.
fn output_of(test: impl FnOnce()) -> (Option<i32>, String) {
    if std::env::var_os("IS_WATCHED").is_some() {
        test();
        std::process::exit(0);
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([std::thread::current().name().unwrap(), "--exact"]);
    command.env("IS_WATCHED", "1").env_remove("SHARDLAB_SEEDS");
    let Output { status, stderr, .. } = command.output().unwrap();
    (status.code(), String::from_utf8(stderr).unwrap())
}

#[test]
fn a_pass_says_what_it_has_tried() {
    let read = async |(), _, _| {
        UdpSocket::bind("0.0.0.0:0").await?.send_to(b"lost", "s1:7").await?;
        assert!(!std::fs::exists("Cargo.toml")?);
        Ok(())
    };
    let service = idle_service().operation("Read", read).rate(300).faults(&[ServerFault::Lossy]);
    let (status, said) = output_of(|| service.test(2));
    assert_eq!(status, Some(0));
    for part in
        ["idle: 3 runs\n", " succeeded, 0 failed", " lost packets", "has not found `/Cargo.toml`"]
    {
        assert_has(&said, part);
    }
}

#[test]
#[cfg(target_arch = "x86_64")]
fn the_counter_of_the_processor_follows_the_clock_of_the_node() {
    let script = || async {
        // SAFETY: the instruction has no preconditions.
        let read = || unsafe { std::arch::x86_64::_rdtsc() };
        let start = read();
        std::thread::sleep(Duration::from_millis(300));
        Ok(((read() - start) / 1_000_000).to_string())
    };
    assert_eq!(crate::lab::run(script), "300");
}
