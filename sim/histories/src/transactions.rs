//! Checks the transactions of Elle for serializability, and describes the result.

use super::TxnConsistency;
use super::meanings::{FileCheck, NoVerdict};
use super::report::HistoryReport;
use crate::output::{INCONCLUSIVE, OK, VIOLATION};
use crate::page::txn_timeline;
use history::file::{HistoryFile, MicroTxns, TxnWorkload};
use sim_check::serializability::{TxnCheck, TxnVerdict};
use std::time::Instant;
use timeline::page::RunPage;

pub fn check(
    check: &FileCheck<'_>,
    file: &HistoryFile,
    txns: &MicroTxns,
    report: &mut HistoryReport,
) -> Result<(), NoVerdict> {
    let is_strict = match (check.args.consistency, txns.has_invocations) {
        (Some(TxnConsistency::StrictSerializable), false) => {
            let why = "strict serializability needs an `invoke` for each transaction";
            return Err(NoVerdict::Invalid(why.into()));
        }
        (None, false) => {
            report.notes.push("the file has no invocations, so real time is not checked".into());
            false
        }
        (level, _) => level != Some(TxnConsistency::Serializable),
    };
    let whose = |txn: usize| {
        let operation = &file.history.operations[txn];
        let end = operation.returned().map(|at| format!(" to #{}", file.place_of(at.nth)));
        let start = file.place_of(operation.invoked.nth);
        format!("client {}, #{start}{}", operation.process, end.unwrap_or_default())
    };
    let (start, checker) = (Instant::now(), TxnCheck::new(&file.history, txns, &whose));
    let run = |is_strict| checker.run(is_strict, check.limits(file), &check.progress.watch);
    let verdict = run(is_strict);
    report.millis = start.elapsed().as_secs_f64() * 1e3;
    report.consistency = if is_strict { "strict-serializable" } else { "serializable" };
    report.code = exit_code(&verdict);
    let level = if is_strict { "strictly serializable" } else { "serializable" };
    let objects = if txns.workload == TxnWorkload::ListAppend { "lists" } else { "registers" };
    let subject = format!("  The transactions on {objects} are");
    report.details = match &verdict {
        TxnVerdict::Ok => format!("{subject} {level}.\n"),
        TxnVerdict::Invalid(why) => return Err(NoVerdict::Invalid(why.clone())),
        TxnVerdict::Unknown => {
            let memory = check.limits(file).memory >> 20;
            check.undecided(&format!("found neither an anomaly nor a serial order in {memory} MiB"))
        }
        TxnVerdict::Violated(found) => {
            let hint = "if the system does not promise real time, add `--consistency serializable`";
            report.notes.extend(found.needs_real_time.then(|| hint.into()));
            let level = if found.needs_real_time { level } else { "serializable" };
            let evidence = found.evidence.replace('\n', "\n  ");
            format!("{subject} not {level}.\n  {}: {evidence}\n", found.title)
        }
    };
    if check.args.levels && is_strict {
        report.levels.push(("serializable", exit_code(&run(false)), String::new()));
    }
    let timeline = || txn_timeline(check.name, &file.history, &checker, &verdict);
    report.page = check.needs_page.then(|| RunPage::of(&timeline()).to_html());
    Ok(())
}

fn exit_code(verdict: &TxnVerdict) -> u8 {
    match verdict {
        TxnVerdict::Ok => OK,
        TxnVerdict::Violated(_) => VIOLATION,
        TxnVerdict::Unknown | TxnVerdict::Invalid(_) => INCONCLUSIVE,
    }
}
