//! What a Go program sees of the host, and how it ends.

use labrpc::settings::FileSystem;
use labrpc::sim::{
    DiskConditions, EventTime, Observed, Observer, Setup, SimCommand, SimDuration, SimHandle, View,
};
use labrpc::{Env, NodeId, Tuning, lock};
use sim_streams::{FaultChances, StreamNetwork};
use sim_wasm::{FileMetadata, GuestMachine, OutputReader};
use sim_wasm::{GuestInput, GuestModule, GuestSetup};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

const NODE: NodeId = NodeId(1);
pub(crate) const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/probe");

static PROBE: LazyLock<Option<GuestModule>> =
    LazyLock::new(|| testkit::tool::has_go().then(|| GuestModule::open(SOURCE.as_ref()).unwrap()));

struct Unobserved;

impl OutputReader for Unobserved {}

impl Observer for Unobserved {
    fn observe(&mut self, _: EventTime, _: &Observed<'_>, _: &View<'_>, _: &mut Vec<SimCommand>) {}
}

/// The messages and the failure of the probe in 10 s. It gets the commands and a line after 5 s.
pub(crate) fn probe(mode: &str, seed: u64, commands: Vec<SimCommand>) -> Option<Vec<String>> {
    probe_with(Vec::new(), mode, seed, commands)
}

fn probe_with(
    settings: Vec<(&'static str, u64)>,
    mode: &str,
    seed: u64,
    commands: Vec<SimCommand>,
) -> Option<Vec<String>> {
    let module = PROBE.clone()?;
    let input = GuestInput::default();
    let seen = Arc::new(Mutex::default());
    let arguments = vec![mode.into(), SOURCE.into()];
    let name = "n1".into();
    let setup = GuestSetup { name, arguments, input: input.clone(), ..GuestSetup::default() };
    let lines: Arc<Mutex<Vec<String>>> = seen.clone();
    let wall = Arc::default();
    let metadata = FileMetadata::default();
    let keep = if mode == "server-pages" { 500_000 } else { 0 };
    let boot = move |env: Env| {
        let last_wall_time = Arc::clone(&wall);
        let metadata = metadata.clone();
        let module = module.clone();
        let setup = setup.clone();
        let lines = lines.clone();
        let last = lines.clone();
        let receive = move |line: bytes::Bytes| {
            lock(&lines).push(String::from_utf8_lossy(&line).into());
            Ok(())
        };
        Box::pin(async move {
            let failure = if setup.arguments[0].starts_with("server-") {
                let network = StreamNetwork::default();
                network.set_fault_chances(FaultChances { reset: 0, failed_lookup: 1_000_000 });
                let machine = GuestMachine {
                    streams: network.attach(&env),
                    hosts: vec![("n2".into(), NodeId(2))],
                    files: vec![("etc/state".into(), "initial".into())],
                    has_typical_disk: true,
                    last_wall_time,
                    earlier_starts: 0,
                    metadata,
                    sharing: None,
                    reader: Arc::new(Unobserved),
                    control: None,
                };
                module.run_on_machine(env, (setup, None, machine), receive).await.failure
            } else {
                module.run(env, setup, receive).await
            };
            lock(&last).push(format!("{}: {}", failure.check.id, failure.detail));
        }) as _
    };
    let main = move |sim: SimHandle| async move {
        sim.add_node(NODE, DiskConditions { keep, tear: 0, ..Default::default() }, Arc::new(boot));
        sim.tune(Tuning::new(settings, None));
        sim.use_file_system(FileSystem::Ext4);
        sim.execute(SimCommand::Boot { node: NODE });
        sim.sleep(Duration::from_secs(5)).await;
        commands.into_iter().for_each(|command| sim.execute(command));
        input.send_line(b"hello");
        sim.sleep(Duration::from_secs(5)).await;
    };
    let run = std::thread::spawn(move || {
        let (net, limits) = Default::default();
        let setup = Setup { seed, schedule: seed, net, limits, observer: Box::new(Unobserved) };
        labrpc::sim::run(setup, main).outcome
    });
    run.join().unwrap().unwrap();
    Some(lock(&seen).clone())
}

#[track_caller]
fn expect(mode: &str, commands: Vec<SimCommand>, lines: &[&str]) {
    probe(mode, 0, commands).inspect(|seen| assert_eq!(seen, lines));
}

#[test]
fn maps_selects_and_random_numbers_follow_the_seed() {
    let Some(first) = probe("chance", 0, vec![]) else { return };
    assert_eq!(probe("chance", 0, vec![]).unwrap(), first);
    assert_ne!(probe("chance", 1, vec![]).unwrap(), first);
}

#[test]
fn debug_output_changes_neither_selects_nor_random_numbers() {
    let Some(quiet) = probe("quiet", 0, vec![]) else { return };
    assert_eq!(probe("logging", 0, vec![]).unwrap(), quiet);
    assert_ne!(probe("quiet", 1, vec![]).unwrap(), quiet);
}

#[test]
fn the_clock_is_that_of_the_node_and_advances_for_a_loop_that_polls_it() {
    expect("clock", vec![], &["2026 2s"]);
    let jump = SimCommand::ClockJump { node: NODE, by: SimDuration::secs(55) };
    expect("clock", vec![jump], &["2026 2s", "a minute later"]);
}

#[test]
fn a_step_of_the_wall_clock_leaves_the_monotonic_clock_alone() {
    for (direction, elapsed) in [(1, "6s 1m6s"), (2, "6s -54s")] {
        let step = SimCommand::ClockJump { node: NODE, by: SimDuration::secs(60) };
        let settings = vec![("wall_clock_steps", direction)];
        let Some(seen) = probe_with(settings, "step", 0, vec![step]) else { return };
        assert_eq!(seen, [elapsed]);
    }
}

#[test]
fn a_full_disk_takes_what_fits_and_honours_reservations() {
    let conditions = DiskConditions { capacity: Some(0), ..Default::default() };
    let fill = SimCommand::Disk { node: NODE, conditions };
    let settings = vec![("disk_room_left", 10_000)];
    let Some(seen) = probe_with(settings, "server-full", 0, vec![fill]) else { return };
    let lines = [
        "<nil> 1022 MiB",
        "no space left on device 8192",
        "10000 write log: no space left on device",
        "1048576 <nil>",
        "0 <nil> <nil> 8192",
    ];
    assert_eq!(seen, lines);
}

#[test]
fn a_write_that_fails_midway_leaves_the_position_and_the_mappings_at_the_end_of_the_file() {
    let conditions = DiskConditions { write_error: 300_000, ..Default::default() };
    let fail = SimCommand::Disk { node: NODE, conditions };
    let Some(seen) = probe("server-failing", 0, vec![fail]) else { return };
    assert_eq!(seen, ["write log: input/output error true true true"]);
}

fn set_disk(conditions: DiskConditions) -> Vec<SimCommand> {
    vec![SimCommand::Disk { node: NODE, conditions }]
}

#[test]
fn a_failed_sync_leaves_a_gap_in_a_log_and_does_not_write_a_mapped_page_again() {
    let lost_store = r#""j input/output error "a a"#;
    let lines = ["sync log: input/output error", r#""a\x00c""#, lost_store, lost_store];
    let failing = DiskConditions { sync_error: 1_000_000, ..Default::default() };
    expect("server-failed-sync", set_disk(failing), &lines);
}

#[test]
fn renames_truncations_and_removals_fail_like_writes_and_then_change_nothing() {
    let failing = DiskConditions { write_error: 300_000, ..Default::default() };
    expect("server-failed-names", set_disk(failing), &["<nil> true"]);
}

#[test]
fn read_errors_strike_reads_but_not_a_write_to_a_part_of_a_page() {
    let failing = DiskConditions { read_error: 1_000_000, ..Default::default() };
    expect("server-failed-reads", set_disk(failing), &["read log: input/output error <nil>"]);
}

#[test]
fn timers_fire_while_a_goroutine_waits_for_input() {
    expect("echo", vec![], &["timer", "hello"]);
}

#[test]
fn files_and_directories_behave_as_in_posix() {
    expect("files", vec![], &["<nil> <nil>", "<nil> true", "[d b/] true true <nil>", "e two true"]);
}

#[test]
fn a_listing_survives_removals_and_a_file_keeps_its_identity_and_its_mode() {
    expect("listing", vec![], &["600 true true"]);
}

#[test]
fn a_process_has_its_own_id_and_may_wait_for_signals() {
    let restart =
        vec![SimCommand::Crash { node: NODE, power: false }, SimCommand::Boot { node: NODE }];
    expect("process", restart, &["n1 101 <nil>", "n1 201 <nil>"]);
}

#[test]
fn an_exclusive_lock_of_a_file_waits_for_all_others() {
    expect("locks", vec![], &["<nil> <nil>", "true", "closes <nil>", "<nil>"]);
}

#[test]
fn a_mapping_follows_its_file_as_far_as_it_has_memory() {
    let end = "memory-limit: n1 has mapped `/moved`, which outgrows the 16 MiB for that";
    expect("mapping", vec![], &[r#""one\x00tw\x00" <nil>"#, end]);
    let Some(seen) = probe("growing-mapping", 0, vec![]) else { return };
    assert_eq!(seen, ["<nil>", &end.replace("moved", "db")]);
}

#[test]
fn other_goroutines_of_a_server_run_during_a_sync() {
    expect("server-sync", vec![], &["meanwhile", "synced <nil>"]);
}

fn power_failure() -> Vec<SimCommand> {
    vec![SimCommand::Crash { node: NODE, power: true }, SimCommand::Boot { node: NODE }]
}

#[test]
fn a_server_keeps_its_provided_file_and_its_wall_clock_in_a_power_failure() {
    expect("server-state", power_failure(), &["initial", "earlier: true"]);
}

#[test]
fn a_write_to_a_typical_disk_survives_only_with_the_earlier_ones_to_its_page() {
    let left = (0..32).map(|seed| Some(probe("server-pages", seed, power_failure())?.concat()));
    let Some(left) = left.collect::<Option<std::collections::BTreeSet<_>>>() else { return };
    assert_eq!(Vec::from_iter(left), ["", "a", "ab"]);
}

#[test]
fn the_sockets_of_a_server_have_names_deadlines_and_errors() {
    let lines = [
        "true <nil> <nil>",
        "1048576 from 10.0.0.1:32768",
        "connect: connection refused",
        "i/o timeout",
        "lookup nowhere: no such host",
        "connect: network is unreachable",
        "lookup n2: server misbehaving true",
    ];
    expect("server-sockets", vec![], &lines);
}

#[test]
fn the_keep_alive_and_linger_options_of_a_server_take_effect() {
    let lines = ["<nil>", "write: broken pipe", "read: connection reset by peer"];
    let jump = SimCommand::ClockJump { node: NODE, by: SimDuration::secs(60) };
    expect("server-options", vec![jump], &lines);
}

#[test]
fn a_guest_sees_no_file_and_no_variable_of_the_host() {
    expect("host", vec![], &["true true true [d tmp/] []"]);
}

#[test]
fn only_a_power_failure_loses_what_is_not_synced() {
    for (power, left) in [(false, "synced, pending"), (true, "synced")] {
        let restart =
            vec![SimCommand::Crash { node: NODE, power }, SimCommand::Boot { node: NODE }];
        expect("power", restart, &[left]);
    }
}

#[test]
fn the_collection_of_a_large_heap_is_no_endless_loop() {
    expect("collect", vec![], &["200000"]);
}

#[test]
fn each_end_of_a_guest_is_a_finding_that_names_its_place() {
    for (mode, start, place) in [
        ("spin", "endless-loop: n1 computes without an end", "in main.spin"),
        ("allocate", "memory-limit: n1 needs more than 256 MiB", ""),
        ("recurse", "memory-limit: n1 overflows its stack", "in main.recurse"),
        ("flood", "memory-limit: n1 wrote over 4 MiB", ""),
        ("exit", "panic: n1 ended with exit code 3", "`no config`"),
        (
            "panic",
            "panic: n1 panicked: runtime error: index out of range",
            "probe/main.go:23  main.",
        ),
    ] {
        let Some(seen) = probe(mode, 0, vec![]) else { return };
        assert!(seen[0].starts_with(start) && seen[0].contains(place), "{seen:?}");
    }
}

#[test]
fn a_file_that_is_no_command_for_wasi_gets_one_line() {
    for (bytes, why) in [
        (&b"\x7fELF"[..], "not a module of WebAssembly"),
        (b"\0asm\x01\0\0\0\x01\x09", "the module is invalid"),
        (b"\0asm\x01\0\0\0", "does not export `_start`"),
    ] {
        let error = GuestModule::compile(bytes).err().unwrap();
        assert!(error.contains(why) && !error.contains('\n'), "{error}");
    }
}

#[test]
fn a_store_to_a_mapping_survives_a_kill_but_needs_msync_for_a_power_failure() {
    for (power, expected) in [(false, "ab- -rw-r-----"), (true, "a-- -rw-r-----")] {
        let faults = vec![SimCommand::Crash { node: NODE, power }, SimCommand::Boot { node: NODE }];
        let seen = probe("server-stores", 0, faults);
        seen.inspect(|seen| assert_eq!(seen[0], expected));
    }
}
