//! Runs the same probes on Linux and in the simulator.

mod probes;
mod socket_probes;
mod storage_probes;

use crate::lab::run;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io;
use std::sync::OnceLock;
use std::time::Duration;

/// The result of each probe, by name.
#[derive(Debug, Default)]
pub(crate) struct ProbeResults(BTreeMap<&'static str, String>);

impl ProbeResults {
    fn add(&mut self, name: &'static str, result: io::Result<impl Debug>) {
        let text = match result {
            Ok(value) => format!("{value:?}"),
            Err(why) => format!("{:?}, {:?}, {why}", why.kind(), why.raw_os_error()),
        };
        assert!(self.0.insert(name, text).is_none(), "two probes are named {name}");
    }
}

#[tokio::test]
async fn each_probe_has_the_same_result_as_on_linux() {
    static SIMULATED: OnceLock<ProbeResults> = OnceLock::new();
    let root = format!("{}/probes-{}", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let real = tokio::time::timeout(Duration::from_secs(120), probes::probe(&root)).await;
    std::fs::remove_dir_all(&root).unwrap();
    let real = real.expect("no probe hangs on Linux").unwrap();
    let said = run(|| async {
        let results = probes::probe("/data").await?;
        SIMULATED.set(results).unwrap();
        Ok("finished".into())
    });
    assert_eq!(said, "finished");

    let mut differing = BTreeSet::new();
    for (name, on_linux) in real.0 {
        let simulated = &SIMULATED.get().unwrap().0[name];
        println!("{name}: {on_linux}");
        if *simulated != on_linux {
            println!("    but in the simulator: {simulated}");
            differing.insert(name);
        }
    }
    assert!(differing.is_empty(), "{differing:?}");
}
