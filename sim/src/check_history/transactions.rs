//! Checks the transactions of Elle for a level of isolation, and describes the result.

use super::ConsistencyModel::{self, Serializable, StrictSerializable};
use super::meanings::{FileCheck, NoVerdict};
use super::report::HistoryReport;
use crate::check_history::output::{INCONCLUSIVE, OK, VIOLATION};
use crate::check_history::page::txn_timeline;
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
    let level = match (check.args.consistency, txns.has_invocations) {
        (Some(StrictSerializable), false) => {
            let why = "strict serializability needs an `invoke` for each transaction";
            return Err(NoVerdict::Invalid(why.into()));
        }
        (None, false) => {
            report.notes.push("the file has no invocations, so real time is not checked".into());
            Serializable
        }
        (level, _) => level.unwrap_or(StrictSerializable),
    };
    let whose = |txn: usize| {
        let operation = &file.history.operations[txn];
        let end = operation.returned().map(|at| format!(" to #{}", file.place_of(at.nth)));
        let start = file.place_of(operation.invoked.nth);
        format!("client {}, #{start}{}", operation.process, end.unwrap_or_default())
    };
    let (start, checker) = (Instant::now(), TxnCheck::new(&file.history, txns, &whose));
    let judge =
        |it: ConsistencyModel| it.judge(&checker, check.limits(file), &check.progress.watch);
    let verdict = judge(level).map_err(NoVerdict::LimitReached)?;
    report.millis = start.elapsed().as_secs_f64() * 1e3;
    (report.consistency, report.code) = (level.name(), exit_code(&verdict));
    let objects = if txns.workload == TxnWorkload::ListAppend { "lists" } else { "registers" };
    let claim = |level, holds: bool| {
        let (not, do_not) = if holds { ("", "") } else { ("not ", "do not ") };
        let predicate = match level {
            StrictSerializable => format!("are {not}strictly serializable"),
            Serializable => format!("are {not}serializable"),
            _ => format!("{do_not}meet the level {}", ConsistencyModel::name(level)),
        };
        format!("  The transactions on {objects} {predicate}.\n")
    };
    report.details = match &verdict {
        TxnVerdict::Ok => claim(level, true),
        TxnVerdict::Invalid(why) => return Err(NoVerdict::Invalid(why.clone())),
        TxnVerdict::Unknown => {
            let memory = check.limits(file).memory >> 20;
            check.undecided(&format!("found neither an anomaly nor an order in {memory} MiB"))
        }
        TxnVerdict::Violated(found) => {
            let hint = "if the system does not promise real time, add `--consistency serializable`";
            report.notes.extend(found.needs_real_time.then(|| hint.into()));
            let level = if found.needs_real_time { level } else { level.min(Serializable) };
            let evidence = found.evidence.replace('\n', "\n  ");
            format!("{}  {}: {evidence}\n", claim(level, false), found.title)
        }
    };
    if verdict == TxnVerdict::Ok
        && checker.observed_writes().all(|(writer, reader)| writer == reader)
    {
        report
            .notes
            .push("no read shows a write of another transaction, so this proves little".into());
    }
    if check.args.levels && level == StrictSerializable {
        report
            .levels
            .extend(judge(Serializable).map(|it| ("serializable", exit_code(&it), String::new())));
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
