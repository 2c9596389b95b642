//! Clock steps, faults that choose their own target, and servers that exit after a disk fault.

use crate::lab::{assert_has, run_servers, run_with, sleep, verdict};
use labrpc::sim::DiskConditions;
use sim::prelude::*;
use sim::runner::Record;
use sim_tokio::{ServerFault, ServiceResult, TokioService};
use std::future::pending;
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::fs;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

const EXCUSE_EXITS: &str = "disk_faults_excuse_exits";

fn excuse_exits(plan: &mut Plan) {
    plan.set(EXCUSE_EXITS, 1);
}

fn wall_millis() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// A service that is available as long as `work` runs.
fn listening<F>(fault: ServerFault, work: fn() -> F) -> Suite
where
    F: Future<Output = ServiceResult> + Send + 'static,
{
    let serve = move |_| async move {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        work().await
    };
    TokioService::new("listening", serve, async |_| Ok(()))
        .operation("Connect", async |(), _, _| {
            TcpStream::connect("s1:7").await?;
            Ok(())
        })
        .faults(&[fault])
        .suite()
}

async fn keep_writing() -> ServiceResult {
    let mut log = fs::File::create("log").await?;
    loop {
        log.write_u8(1).await?;
        sleep(5).await;
    }
}

#[test]
fn a_step_of_the_wall_clock_leaves_the_monotonic_clock_alone() {
    let faults = [(50, Action::ClockJump { who: Selector::All, by: SimDuration::secs(60) })];
    for (direction, expected) in [(1, "60 0"), (2, "-60 0")] {
        let edit = |plan: &mut Plan| {
            plan.set("wall_clock_steps", direction);
        };
        let said = run_servers(1, &faults, edit, 0, |_| async {
            let wall = wall_millis();
            let monotonic = tokio::time::Instant::now();
            sleep(100).await;
            let seconds = (wall_millis() - wall).div_euclid(1_000);
            Ok(format!("{seconds} {}", monotonic.elapsed().as_secs()))
        });
        assert_eq!(said, expected);
    }
}

#[test]
fn a_server_may_exit_after_a_failed_write_only_if_the_plan_says_so() {
    let returns = listening(ServerFault::FailedWrites, keep_writing);
    let unwraps = listening(ServerFault::FailedWrites, || async {
        keep_writing().await.unwrap();
        Ok(())
    });
    for (suite, check) in [(returns, "server-runs: "), (unwraps, "panic: ")] {
        let strict = |seed| verdict(&suite, "failed-writes", seed, |it| it.unset(EXCUSE_EXITS));
        let seed = (0..10).find(|seed| strict(*seed).starts_with(check)).expect("a write fails");
        assert_eq!(verdict(&suite, "failed-writes", seed, |_| {}), "pass");
    }
}

#[test]
fn a_server_restarts_soon_after_an_excused_exit() {
    let disk = |write_error| Action::Disk {
        who: Selector::All,
        conditions: DiskConditions { write_error, ..DiskConditions::default() },
    };
    let faults = [(50, disk(1_000_000)), (100, disk(0))];
    let said = run_servers(1, &faults, excuse_exits, 0, |_| async {
        if let Ok(start) = fs::read_to_string("start").await {
            assert!(wall_millis() - start.parse::<i64>()? < 1_000);
            return Ok("restarted".into());
        }
        fs::write("start", wall_millis().to_string()).await?;
        keep_writing().await.map(|()| String::new())
    });
    assert_eq!(said, "restarted");
}

#[test]
fn a_panic_on_a_healthy_disk_is_not_excused() {
    let said = run_servers(1, &[], excuse_exits, 0, |_| async {
        Ok(fs::read_to_string("missing").await.unwrap())
    });
    assert!(said.starts_with("panic: "), "{said}");
}

#[test]
fn the_busiest_server_is_the_one_that_talks_to_both_others() {
    let faults = [
        (200, Action::Crash { who: Selector::bound("busiest"), power: false }),
        (210, Action::Restart(Selector::All)),
    ];
    let unchanged = |_: &mut Plan| {};
    let said = run_servers(3, &faults, unchanged, 0, |node| async move {
        if fs::try_exists("started").await? {
            return Ok("restarted".into());
        }
        fs::write("started", "").await?;
        let _listener = TcpListener::bind("0.0.0.0:7").await?;
        sleep(10).await;
        if node.index() != 1 {
            let mut hub = TcpStream::connect("s2:7").await?;
            while hub.write_u8(1).await.is_ok() {
                sleep(5).await;
            }
        }
        pending().await
    });
    assert_eq!(said, "server-runs: S2 has returned the error: restarted");
}

#[test]
fn corruption_of_any_file_flips_one_bit_of_data() {
    let script = || async {
        if fs::try_exists("data").await? {
            let mut data = fs::read("data/index").await?;
            data.extend(fs::read("data/log").await?);
            assert_eq!(data.split_off(8), [0_u8; 996]);
            return Ok(data.iter().map(|byte| byte.count_zeros()).sum::<u32>().to_string());
        }
        fs::create_dir_all("data").await?;
        fs::write("data/empty", "").await?;
        fs::write("data/index", [u8::MAX; 4]).await?;
        let mut log = fs::File::create("data/log").await?;
        log.set_len(1_000).await?;
        log.write_u32(u32::MAX).await?;
        log.flush().await?;
        pending().await
    };
    for offset in [0, 1, 1_001, 4_000_000_006] {
        let faults = [
            (50, Action::Crash { who: Selector::All, power: false }),
            (55, Action::Corrupt { who: Selector::All, file: "*".into(), offset, safely: false }),
            (60, Action::Restart(Selector::All)),
        ];
        assert_eq!(run_with(0, &faults, script), "1");
    }
}

#[test]
fn availability_is_not_checked_if_a_server_refuses_its_corrupt_disk() {
    let suite = listening(ServerFault::Corruption, || async {
        if fs::try_exists("data").await? && fs::read("data").await? != b"intact" {
            return Err("wrong checksum".into());
        }
        fs::write("data", "intact").await?;
        pending().await
    });
    let plan = suite.plan(suite.scenario("corruption").unwrap(), 0, None);
    let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    assert_eq!(report.violation().map(|it| &it.detail), None);
    assert_has(&report.unreached.join("\n"), "calls that need it are not checked, because S1");
}
