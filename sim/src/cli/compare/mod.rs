//! `compare`: runs a sharded store and a ring under the same faults and load.
//! `docs/explanation/cap.md` explains the results.

mod measure;
mod plot;

use super::{OK, Usage, VIOLATION, show, write};
use crate::campaign::Seeds;
use crate::history::History;
use crate::plan::Plan;
use crate::runner::{Record, run_plan};
use crate::scenario::Suite;
use crate::scenario::comparison::{Outage, staleness, under_outage};
use crate::system::ring::RingQuorums;
use measure::{Observations, StalenessCurve};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct CompareArgs {
    /// Run each store under each fault with these seeds: N means 0 to N-1, and A..B means A to B-1.
    #[arg(long, default_value = "20")]
    seeds: Seeds,
    /// Plot availability and staleness to this SVG file.
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
}

/// The stores, and the quorums of those that are rings.
const STORES: [(&str, Option<RingQuorums>); 4] = [
    ("sharded store", None),
    ("ring, strict, R=W=2", Some(RingQuorums { r: 2, w: 2, sloppy: false })),
    ("ring, sloppy, R=W=2", Some(RingQuorums { r: 2, w: 2, sloppy: true })),
    ("ring, sloppy, R=W=1", Some(RingQuorums { r: 1, w: 1, sloppy: true })),
];

pub fn compare(suites: &[Suite], args: &CompareArgs) -> Result<u8, Usage> {
    let is_sharded =
        |it: &&Suite| it.system.as_kv().is_some() && it.system.as_controller().is_some();
    let ring = suites.iter().find(|suite| {
        suite.system.ring().is_some_and(|it| it.options().ring_capabilities.sloppy_quorums)
    });
    let (sharded, ring) = (suites.iter().find(is_sharded).zip(ring))
        .ok_or_else(|| Usage("this program needs a sharded store and a ring to compare".into()))?;
    let mut exit_code = OK;
    let mut availability = Vec::new();
    let mut run = |suite: &Suite, plan: Plan| -> Result<History, Usage> {
        let report = run_plan(&suite.system, &plan, Record::Nothing);
        if let Some(violation) = report.violation().filter(|_| exit_code == OK) {
            let file = PathBuf::from("compare-failure.json");
            write(&file, plan.to_json())?;
            userio::errln!(
                "error: a run violates `{}`: replay `{}`",
                violation.check,
                file.display()
            );
            exit_code = VIOLATION;
        }
        Ok(report.history)
    };
    show(row("fault", "store", Observations::HEADER.map(String::from)));
    show(row("---", "---", Observations::HEADER.map(|title| "-".repeat(title.len() - 1) + ":")));
    for (outage, fault) in Outage::ALL {
        for (store, quorums) in STORES {
            let suite = if quorums.is_some() { ring } else { sharded };
            let mut observations = Observations::default();
            for seed in args.seeds.0.clone() {
                observations.add(&run(suite, under_outage(suite, quorums, outage, seed))?);
            }
            show(row(fault, store, observations.cells()));
            availability.push(observations.availability());
        }
    }
    let mut curve = StalenessCurve::default();
    for seed in args.seeds.0.clone() {
        curve.add(&run(ring, staleness(ring, seed))?);
    }
    show("\n| after the write | reads | stale | PBS predicts |\n|---|--:|--:|--:|\n");
    for point in curve.points() {
        let from = point.millis.start;
        let to = point.millis.end;
        let reads = point.reads;
        let stale = 100.0 * point.stale;
        let predicted = 100.0 * point.predicted;
        show(format_args!("| {from} to {to} ms | {reads} | {stale:.1} % | {predicted:.1} % |\n"));
    }
    if let Some(path) = &args.plot {
        write(path, plot::svg(&availability, &curve.points()))?;
    }
    Ok(exit_code)
}

/// A row of a table in Markdown, aligned for a terminal.
fn row(fault: &str, store: &str, cells: [String; 6]) -> String {
    let cells = cells.iter().zip(Observations::HEADER);
    let cells = cells.map(|(cell, title)| format!(" {cell:>0$} |", title.len()));
    format!("| {fault:14} | {store:19} |{}\n", cells.collect::<String>())
}
