//! A system under test that panics, aborts, hangs or is nondeterministic is reported as a finding
//! with its seed, and the campaign continues. A system that prints does no harm.
//!
//! This program is both the campaign and its workers, so it has its own `main`.

mod crashes;
#[cfg(target_os = "linux")]
mod forks;
mod known;
mod leaks;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream;
use labrpc::persister::Directory;
use labrpc::{Env, Index, NodeId, Term};
use sim::campaign::{Finding, Job, Options, WORKER};
use sim::scenario::Suite;
use sim::system::{Booted, BugInfo, PeerSetup, RaftPeer, Recovered, SystemUnderTest};
use sim::zoo::{Cache, Method, RunLimits, measure};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;

/// A server that never leads. Its planted bug selects how it misbehaves.
struct Misbehaving;

struct Silent;

const BUGS: [&str; 18] = [
    "does-nothing",
    "prints",
    "panics",
    "dies",
    "dies-when-shrunk",
    "never-waits",
    "goes-round",
    "looks-at-addresses",
    "locks-twice",
    "recurses",
    "takes-long",
    "is-suspended",
    "panics-by-seed",
    "counts-runs",
    "keeps-its-first-draw",
    "reads-its-process-id",
    "reads-entropy",
    "reads-entropy-and-panics",
];

/// With this argument the program deletes its own executable and continues.
const LOSES_ITS_FILE: &str = "loses-its-file";

impl SystemUnderTest for Misbehaving {
    fn name(&self) -> &'static str {
        "misbehaving"
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(async move {
            let bug = match setup.bug.as_deref().unwrap_or_default() {
                "dies-when-shrunk" if setup.servers.len() < 3 => "dies",
                "dies-when-shrunk" => "panics",
                bug => bug,
            };
            env.spawn(misbehave(env.clone(), bug.into()));
            Ok(Booted { peer: Arc::new(Silent), applies: Box::pin(stream::pending()) })
        })
    }

    fn recover(&self, _: NodeId, _: &dyn Directory) -> Result<Recovered, String> {
        Ok(Recovered::default())
    }

    fn bugs(&self) -> Vec<BugInfo> {
        BUGS.map(|name| BugInfo {
            name,
            about: "misbehaves as named",
            directed: None,
            classification: None,
        })
        .into()
    }
}

impl RaftPeer for Silent {
    fn start(&self, _: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        Box::pin(std::future::ready(None))
    }

    fn state(&self) -> (Term, bool) {
        (Term(0), false)
    }

    fn snapshot(&self, _: Index, _: Bytes) {}
}

async fn misbehave(env: Env, bug: String) {
    env.sleep(Duration::from_millis(5)).await;
    match bug.as_str() {
        "panics" => panic!("out of ideas"),
        "prints" => {
            println!("a line\n");
            print!("a line without an end");
            eprintln!("an error");
        }
        "dies" => {
            eprintln!("cannot continue");
            std::process::abort()
        }
        "never-waits" => {
            eprintln!("round and round");
            loop {
                std::hint::spin_loop();
            }
        }
        "locks-twice" if env.id() == NodeId(2) => {
            let mutex = std::sync::Mutex::new(());
            let _guards = [mutex.lock(), mutex.lock()];
        }
        "recurses" if env.id() == NodeId(2) => recurse(&env, &[0; 3_000]),
        "takes-long" if env.id() == NodeId(2) => std::thread::sleep(Duration::from_secs(4)),
        "is-suspended" if env.id() == NodeId(2) => {
            let script = "kill -STOP $PPID; sleep 3; kill -CONT $PPID";
            Command::new("sh")
                .args(["-c", script])
                .spawn()
                .expect("it starts")
                .wait()
                .expect("it ends");
        }
        "goes-round" => loop {
            env.sleep(Duration::from_nanos(1)).await;
        },
        "looks-at-addresses" => {
            let address =
                &raw const bug as u64 ^ bug.as_ptr() as u64 ^ misbehave as *const () as u64;
            env.sleep(Duration::from_nanos(address % 1_000_003)).await;
        }
        "panics-by-seed" if env.id() == NodeId(2) => known::panic_by_seed(&env),
        _ if env.id() == NodeId(2) => leaks::leak(&env, &bug),
        _ => {}
    }
}

/// Overflows the stack inside the allocator or the simulator, whose lock then stays taken.
fn recurse(env: &Env, bytes: &[u8]) {
    if env.now() != labrpc::Time::NEVER {
        recurse(env, &std::hint::black_box(bytes.to_vec()));
    }
}

/// The findings of a short campaign.
fn found(bug: &str, check: bool) -> Vec<Finding> {
    let job = |seed| Job {
        suite: "misbehaving".into(),
        scenario: "initial-election".into(),
        seed,
        bug: Some(bug.into()),
        disabled_checks: if check { vec!["progress".into()] } else { Vec::new() },
    };
    let jobs: Vec<Job> = (0..3).map(job).collect();
    let options = Options {
        jobs: 2,
        max_failures: 100,
        hang_after: Duration::from_secs(2),
        check_determinism: check,
        json: None,
        quiet: true,
    };
    let mut seen = Vec::new();
    let report = |job: &Job, _: &Finding| seen.push(job.seed);
    let results =
        sim::campaign::run(jobs.into_iter(), 3, &options, report).expect("workers can be started");
    let seeds: std::collections::BTreeSet<u64> =
        results.failures.iter().map(|(job, _)| job.seed).collect();
    assert_eq!(seeds.len(), 3, "{bug}: each run has a finding: {:?}", results.failures);
    assert_eq!(seen.len(), results.failures.len(), "{bug}: each finding is reported once");
    assert!(
        results.failures.is_sorted_by_key(|(job, _)| job.seed),
        "{bug}: the findings are in the order of the jobs"
    );
    let failed = results.has_failed();
    let decided = results.is_conclusive();
    assert_eq!(
        (failed, decided),
        if matches!(bug, "dies" | "never-waits") { (false, false) } else { (true, true) }
    );
    results.failures.into_iter().map(|(_, found)| found).collect()
}

/// Asserts that every run violates this check, with details that contain `says`.
fn violates(bug: &str, check: &str, says: &str) {
    for found in found(bug, false) {
        match found {
            Finding::Violation(violation) => {
                assert_eq!(violation.check, check, "{bug}: {}", violation.detail);
                assert!(violation.detail.contains(says), "{bug}: {}", violation.detail);
            }
            other => panic!("{bug}: {other:?}"),
        }
    }
}

/// Runs the command line. Returns its exit code and its output.
fn run_command(arguments: &[&str]) -> (Option<i32>, String) {
    let this = std::env::current_exe().expect("this program has a file");
    let output = Command::new(this)
        .current_dir(env!("CARGO_TARGET_TMPDIR"))
        .args(arguments)
        .output()
        .expect("it starts");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into())
}

/// A run that hangs or dies is neither a failure nor a success.
fn hung_and_died_runs_are_inconclusive() {
    let (code, says) =
        run_command(&["replay", "initial-election", "--bug", "never-waits", "--hang-after", "1"]);
    assert!(
        code == Some(3) && says.starts_with("HUNG  misbehaving initial-election, seed 0\n"),
        "{code:?}: {says}"
    );
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("results.json");
    let path = file.to_str().expect("the path is text");
    let (code, says) = run_command(&[
        "run",
        "initial-election",
        "--seeds",
        "2",
        "--bug",
        "dies",
        "--quiet",
        "--json",
        path,
    ]);
    assert!(
        code == Some(3) && says.contains("stopped after 1 failure (--max-failures): "),
        "{code:?}: {says}"
    );
    assert!(says.contains("Last output on standard error:\n      cannot continue\n"), "{says}");
    let lines = std::fs::read_to_string(&file).expect("the lines are written");
    assert!(
        lines.lines().any(|line| line.starts_with(r#"{"found":"died","suite":"misbehaving""#)),
        "{lines}"
    );
}

fn each_command_names_the_task_that_did_not_return_and_shows_the_last_events() {
    let page = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("stuck.html");
    let check = |command: &str, bug: &str, why: &str| {
        let line = format!("{command} --bug {bug} --hang-after 1");
        let (code, says) = run_command(&Vec::from_iter(line.split(' ')));
        let task = "S2 did not return from the task spawned at tests/it/misbehaving/main.rs:";
        assert!(code == Some(3) && says.contains(task) && says.contains(why), "{line}: {says}");
        assert!(says.contains(" e1 ") && says.contains("BOOT no. 1"), "{line}: {says}");
    };
    _ = std::fs::remove_file(&page);
    std::thread::scope(|scope| {
        for command in [
            "run initial-election --jobs 1",
            "replay initial-election",
            "replay initial-election --trace",
            "view initial-election --out stuck.html",
            "explain initial-election",
            "shrink initial-election",
        ] {
            let blocked = if cfg!(target_os = "linux") { "still blocked" } else { "still" };
            scope.spawn(move || check(command, "locks-twice", blocked));
            scope.spawn(move || check(command, "recurses", "overflowed its stack"));
        }
    });
    assert!(page.exists());
}

fn a_long_step_and_a_suspended_worker_are_no_hangs() {
    std::thread::scope(|scope| {
        for bug in ["takes-long", "is-suspended --hang-after 2 --check-determinism"] {
            scope.spawn(move || {
                let line = format!("run initial-election --seeds 1 --disable progress --bug {bug}");
                let (code, says) = run_command(&Vec::from_iter(line.split(' ')));
                assert_eq!(code, Some(0), "{line}: {says}");
            });
        }
    });
}

/// Every run fails, including those that are in progress when the campaign has enough failures.
fn no_more_failures_are_reported_than_asked_for() {
    for (jobs, most) in [("1", "1"), ("3", "5")] {
        let (code, says) = run_command(&[
            "run",
            "initial-election",
            "--seeds",
            "90",
            "--bug",
            "panics",
            "--quiet",
            "--jobs",
            jobs,
            "--max-failures",
            most,
        ]);
        assert_eq!(code, Some(1), "{says}");
        let count = |start: &str| says.lines().filter(|line| line.starts_with(start)).count();
        let failures: usize = most.parse().expect("it is a number");
        let heading = "VIOLATED  panic  in misbehaving initial-election, seed ";
        assert_eq!((count("FOUND  "), count(heading)), (failures, failures), "{says}");
        for seed in 0..failures {
            assert!(says.contains(&format!("FOUND  {heading}{seed}\n")), "{says}");
        }
        assert!(says.contains(&format!(": {failures} of 90 runs done")), "{says}");
        let end =
            if failures == 1 { "run failed\n" } else { "runs failed: a failure rate of 100 %" };
        assert!(says.contains(&format!("\n{failures} of {failures} {end}")));
        // Equal failures share a report, and the others get one line each.
        assert_eq!(count("  Lesson:"), 1, "{says}");
        if failures == 5 {
            assert!(says.contains("\n4 more failures, each with the command"), "{says}");
            assert!(says.contains(" --seed 4 --bug panics\n\n"), "{says}");
        }
    }
}

/// A terminal sends Ctrl-C to the campaign and to its workers, so this test sends the signal to the
/// whole process group.
fn an_interrupted_campaign_reports_its_results() {
    let this = std::env::current_exe().expect("this program has a file");
    let mut campaign = Command::new(this)
        .current_dir(env!("CARGO_TARGET_TMPDIR"))
        .args(["run", "initial-election", "--bug", "panics", "--jobs", "1", "--quiet"])
        .args(["--seeds", "1000000", "--max-failures", "1000000"])
        .process_group(0)
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut output = BufReader::new(campaign.stdout.take().expect("it is piped"));
    let mut says = String::new();
    while !says.contains("FOUND") {
        let count = output.read_line(&mut says).expect("the output is text");
        assert!(count > 0, "the campaign has ended: {says}");
    }
    let group = format!("-{}", campaign.id());
    // A minimal system has `kill` only inside its shell.
    let kill = format!("kill -s INT -- {group}");
    let sent = Command::new("sh").args(["-c", &kill]).status().expect("`sh` starts");
    assert!(sent.success(), "{sent}");
    output.read_to_string(&mut says).expect("the output is text");
    assert_eq!(campaign.wait().expect("it ends").code(), Some(130), "{says}");
    assert!(says.contains("\ninterrupted: ") && says.contains(" of 1000000 runs done\n"), "{says}");
    assert!(!says.contains("DIED"), "the workers must survive the signal: {says}");
}

/// The server never makes progress, so each run in the zoo also fails without the bug.
fn a_failure_that_also_occurs_without_the_bug_is_not_a_detection() {
    let folder = tempfile::tempdir().unwrap();
    let suite = sim::scenario::raft::suite(Arc::new(Misbehaving));
    let bug = suite
        .system
        .bugs()
        .into_iter()
        .find(|bug| bug.name == "panics")
        .expect("the system has this bug");
    let limits = RunLimits { course: 7, hunt: [9; 3], detections: 2, sample: 4 };
    let options = Options {
        jobs: 2,
        max_failures: 1,
        hang_after: Duration::from_secs(20),
        check_determinism: false,
        json: None,
        quiet: true,
    };
    let mut cache = Cache::open(folder.path(), "this".into()).expect("the folder can be used");
    for (column, runs) in [(Method::Course, 7), (Method::Hunt, 9)] {
        let cell = measure(&suite, &bug, column, &limits, &options, &mut cache)
            .expect("workers can be started");
        assert_eq!((cell.runs, cell.detections.len(), cell.dismissed), (runs, 0, runs), "{cell:?}");
        assert_eq!((cell.compared, cell.active), (4, 4), "a panic changes the digest: {cell:?}");
        // The result is cached, so no worker is needed.
        let nobody = Options { hang_after: Duration::ZERO, ..options.clone() };
        let again = measure(&suite, &bug, column, &limits, &nobody, &mut cache)
            .expect("it is in the cache");
        assert_eq!(again, cell);
    }
}

/// A new build during a campaign removes the executable.
#[cfg(target_os = "linux")]
fn a_campaign_continues_after_its_executable_was_removed() {
    let this = std::env::current_exe().expect("this program has a file");
    let copy = this.with_extension(format!("copy-{}", std::process::id()));
    std::fs::copy(&this, &copy).expect("it can be copied");
    let status = Command::new(&copy).arg(LOSES_ITS_FILE).status().expect("the copy starts");
    assert!(status.success(), "{status}");
    assert!(!copy.exists(), "it removed its file");
}

fn main() -> ExitCode {
    let suites: [Suite; 1] = [sim::scenario::raft::suite(Arc::new(Misbehaving))];
    match std::env::args().nth(1).as_deref() {
        Some(WORKER | "run" | "hunt" | "report" | "replay" | "view" | "explain" | "shrink") => {
            return sim::cli::main(&suites);
        }
        Some(crashes::TESTS_A_RECURSION) => crashes::test_a_recursion(&suites[0]),
        Some(LOSES_ITS_FILE) => {
            let file = std::env::current_exe().expect("this program has a file");
            std::fs::remove_file(file).expect("it can be removed");
            violates("does-nothing", "progress", "");
            return ExitCode::SUCCESS;
        }
        _ => {}
    }
    #[cfg(target_os = "linux")]
    forks::a_fork_that_shares_its_past_ends_as_one_that_repeats_it();
    known::known_failures_neither_fail_nor_pass();
    known::only_known_failures_before_the_last_finding_count();
    known::a_bad_signature_gets_one_line();
    leaks::a_divergence_names_its_likely_source();
    leaks::a_run_that_ends_in_a_violation_is_compared();
    violates("does-nothing", "progress", "");
    for found in found("does-nothing", false) {
        let Finding::Violation(violation) = &found else { panic!("{found:?}") };
        assert!(violation.at > 0, "the time passes even if all servers are silent");
    }
    violates("prints", "progress", "");
    violates("panics", "panic", "out of ideas");
    violates("goes-round", "budget-exceeded", "");
    for found in found("dies", false) {
        assert!(
            matches!(&found, Finding::Died { stderr, .. } if stderr.contains("cannot continue")),
            "{found:?}"
        );
    }
    for found in found("never-waits", false) {
        assert!(
            matches!(&found, Finding::Hung { stderr, .. } if stderr.contains("round and round")),
            "{found:?}"
        );
    }
    let diverged = |found: &Finding| matches!(found, Finding::Diverged(_));
    assert!(
        found("looks-at-addresses", true).iter().any(diverged),
        "addresses differ between processes"
    );
    hung_and_died_runs_are_inconclusive();
    each_command_names_the_task_that_did_not_return_and_shows_the_last_events();
    crashes::a_crash_in_a_test_ends_its_process_and_names_the_seed();
    crashes::shrinking_continues_after_a_smaller_plan_has_crashed();
    a_long_step_and_a_suspended_worker_are_no_hangs();
    no_more_failures_are_reported_than_asked_for();
    an_interrupted_campaign_reports_its_results();
    a_failure_that_also_occurs_without_the_bug_is_not_a_detection();
    #[cfg(target_os = "linux")]
    a_campaign_continues_after_its_executable_was_removed();
    println!("{} kinds of misbehaviour were found", BUGS.len());
    ExitCode::SUCCESS
}
