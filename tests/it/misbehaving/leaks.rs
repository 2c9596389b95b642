//! `--check-determinism` tells the sources of nondeterminism apart.

use super::run_command;
use labrpc::{Env, Kind, NodeId};
use std::io::Read;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

pub fn leak(env: &Env, bug: &str) {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    static FIRST_DRAW: OnceLock<u64> = OnceLock::new();
    let value = match bug {
        "counts-runs" => RUNS.fetch_add(1, Ordering::Relaxed),
        "keeps-its-first-draw" => *FIRST_DRAW.get_or_init(|| env.rng("leak").below(1 << 30)),
        "reads-its-process-id" => std::process::id().into(),
        "reads-entropy" | "reads-entropy-and-panics" => {
            let mut bytes = [0; 8];
            std::fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
            u64::from_le_bytes(bytes)
        }
        _ => return,
    };
    env.send(NodeId(1), Kind::new(format!("leak-{value}").leak()), "");
    assert!(!bug.ends_with("panics"));
}

fn diverges(options: &str) -> String {
    let line = format!("run initial-election --check-determinism --disable progress {options}");
    let (code, says) = run_command(&Vec::from_iter(line.split(' ')));
    assert!(code == Some(1) && says.contains("\nDIVERGED  "), "{line}: {says}");
    says
}

pub fn a_divergence_names_its_likely_source() {
    for (bug, seeds, source) in [
        ("counts-runs", 1, "process state that outlives a run"),
        ("keeps-its-first-draw", 3, "process state that outlives a run"),
        ("reads-its-process-id", 1, "a value that each process gets once"),
        ("reads-entropy", 1, "entropy that bypasses libc"),
    ] {
        let says = diverges(&format!("--bug {bug} --seeds {seeds}"));
        let place = concat!("First difference: S2, at ", file!(), ":");
        for part in [source, place, "docs/how-to/test-a-library.md"] {
            assert!(says.contains(part), "{bug}: {part}: {says}");
        }
    }
}

pub fn a_run_that_ends_in_a_violation_is_compared() {
    for known in ["", " --known panic"] {
        let says = diverges(&format!("--bug reads-entropy-and-panics --seeds 9{known}"));
        assert!(says.contains("\n1 of 1 run failed"), "{says}");
    }
}
