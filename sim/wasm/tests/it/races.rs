//! The probes find the data races of a Go program, invent none, and keep its meaning.

use labrpc::sim::{NoObserver, Setup, SimCommand, SimHandle};
use labrpc::{Env, NodeId, lock};
use sim_model::system::ServiceObserver;
use sim_model::{CodeAct, CodeObserver, CodeRemark, LockPlace};
use sim_wasm::{GoBuild, GuestModule, GuestSetup};
use sim_wasm::{GuestProbes, PROBE_PACKAGE, ProbeSetup};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/races");

struct NoDelays;

impl CodeObserver for NoDelays {
    fn delay_before(&self, _: &LockPlace) -> Duration {
        Duration::ZERO
    }

    fn locate(&self, _: CodeAct, _: Arc<str>) {}

    fn remark(&self, _: CodeRemark) -> bool {
        true
    }
}

/// The races of a case, its output, and its end.
fn run(module: &GuestModule, case: &str) -> Vec<String> {
    let seen: Arc<Mutex<Vec<String>>> = Arc::default();
    let setup =
        GuestSetup { name: "n1".into(), arguments: vec![case.into()], ..Default::default() };
    let (module, all) = (module.clone(), seen.clone());
    let boot = move |env: Env| {
        let (module, setup, all) = (module.clone(), setup.clone(), all.clone());
        let add = move |line: String| lock(&all).push(line);
        let (violate, print) = (add.clone(), add.clone());
        let observer = (ServiceObserver::new(|_| {}).with_code(Arc::new(NoDelays)))
            .on_violation(move |_, detail| violate(detail));
        let guest = (setup, GuestProbes::new(observer, str::to_owned));
        let receive = move |line: bytes::Bytes| {
            print(String::from_utf8_lossy(&line).into());
            Ok(())
        };
        Box::pin(async move { add(module.run_with_probes(env, guest, receive).await.detail) }) as _
    };
    let main = move |sim: SimHandle| async move {
        sim.add_node(NodeId(1), Default::default(), Arc::new(boot));
        sim.execute(SimCommand::Boot { node: NodeId(1) });
        sim.sleep(Duration::from_secs(1)).await;
    };
    let run = std::thread::spawn(move || {
        let (net, limits) = Default::default();
        let setup = Setup { seed: 0, schedule: 0, net, limits, observer: Box::new(NoObserver) };
        labrpc::sim::run(setup, main).outcome
    });
    run.join().unwrap().unwrap();
    lock(&seen).clone()
}

#[test]
fn exactly_the_racy_cases_have_a_race_with_both_lines() {
    if !testkit::tool::has_go() {
        return;
    }
    let in_package =
        |(name, text): &(&str, &str)| (Path::new("probe").join(name), Some(text.to_string()));
    let overlay = PROBE_PACKAGE.iter().map(in_package).collect();
    let build = GoBuild { directory: SOURCE.into(), overlay, ..GoBuild::default() };
    let (directory, import_path) = ("probe".into(), "races/probe".into());
    let setup = ProbeSetup { directory, import_path, untouched: vec![], reports_turns: false };
    let built = build.run_with_probes(&setup);
    let built = built.unwrap();
    assert!(built.locks.unwrap().contains(&LockPlace { function: "main.locked".into(), nth: 1 }));
    let module = GuestModule::compile(&built.module).unwrap();

    let code = std::fs::read_to_string(Path::new(SOURCE).join("main.go")).unwrap();
    let cases =
        Vec::from_iter(code.lines().filter_map(|it| it.strip_prefix("\t\"")?.split_once("\":")));
    assert!(cases.len() > 20);
    for (case, _) in cases {
        let seen = run(&module, case);
        let (races, end) = seen.split_at(usize::from(case.starts_with("racy-")));
        assert_eq!(end, ["done", "n1 ended with exit code 0"], "{case}: {seen:?}");
        assert!(races.iter().all(|it| it.matches("(races/main.go:").count() == 2), "{seen:?}");
    }
    let line = code.lines().position(|it| it.contains("\"racy-field\"")).unwrap() + 1;
    let race = format!(
        "n1 has a data race\n  a goroutine reads `s.term` (races/main.go:{line})\n  another one \
         has written `s.term` (races/main.go:{line})"
    );
    assert_eq!(run(&module, "racy-field")[0], race);
    let race = &run(&module, "racy-write-under-read-lock")[0];
    assert!(race.contains("a goroutine writes"), "{race}");
    let race = &run(&module, "racy-before-lock")[0];
    assert!(race.contains("a goroutine has read") && race.ends_with("with a lock held"), "{race}");
}
