//! `check-history`: checks the histories of any system for linearizability, and for weaker levels.

use super::{INCONCLUSIVE, OK, USAGE, Usage, VIOLATION, one_line, show};
use crate::history::{
    History, ObjectModel, OpId, Outcome, Reply, Value, describe, quoted, to_timeline,
};
use crate::levels::{LevelVerdict, LevelVerdicts, check_levels};
use crate::lin::{Counterexample, Limits, Verdict, check_as};
use clap::ValueEnum;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Instant;
use timeline::page::RunPage;

#[derive(clap::Args)]
pub struct CheckHistoryArgs {
    /// Check the histories in these files: JSON or EDN, including those of Jepsen (see
    /// docs/reference/history-format.md).
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Choose the kind of object that each key holds.
    #[arg(long, value_enum, default_value_t = ModelKind::Kv)]
    model: ModelKind,
    /// Treat this value and an absent key as the same state. Use `--absent ""` if a read of an
    /// absent key returns an empty value. Versions are then not checked.
    #[arg(long, value_name = "VALUE")]
    absent: Option<String>,
    /// Write an HTML page of the first history that does not pass, or of the last one if all pass.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Limit the memory of the process, in MiB. A history is read even if it exceeds the limit.
    #[arg(long, default_value_t = 1024, value_name = "MIB")]
    memory: usize,
    /// Also check sequential and causal consistency, and the session guarantees. The exit code
    /// still depends on linearizability alone.
    #[arg(long)]
    levels: bool,
    /// Print a JSON object for each file.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum ModelKind {
    /// Register: read, write, compare-and-set.
    Register,
    /// Key/value store: get, put, append, delete, compare-and-set, scan, transactions.
    Kv,
}

pub fn check_history(args: &CheckHistoryArgs) -> Result<u8, Usage> {
    let mut worst = OK;
    // A page, and whether its history passes.
    let mut page: Option<(String, bool)> = None;
    for file in &args.files {
        let name = file.display().to_string();
        let history = match read(file, args) {
            Ok(history) => history,
            Err(why) => {
                userio::errln!("error: {}", one_line(&format!("{name}: {why}")));
                worst = worse(worst, USAGE);
                continue;
            }
        };
        let limits = search_limits(args.memory.saturating_mul(1 << 20), file);
        let verdict = check_and_print(&name, &history, limits, args);
        if args.html.is_some() && page.as_ref().is_none_or(|(_, passes)| *passes) {
            page = Some((html(&name, &history, &verdict), verdict.is_ok()));
        }
        worst = worse(worst, exit_code(&verdict));
    }
    if let Some(path) = &args.html {
        match page {
            Some((page, passes)) if !passes || worst == OK => super::write(path, &page)?,
            // The page must not show a history that passes as the reason for the exit code.
            _ => userio::errln!(
                "error: did not write `{}`: a file is unreadable, and all other histories pass",
                path.display()
            ),
        }
    }
    Ok(worst)
}

/// Checks a history. Prints a violation as soon as it is certain, and its counterexample later.
fn check_and_print(
    name: &str,
    history: &History,
    limits: Limits,
    args: &CheckHistoryArgs,
) -> Verdict {
    let start = Instant::now();
    let (operations, mut millis, mut is_announced) = (history.operations.len(), 0.0, false);
    let headline = |word, millis: f64| {
        show(format_args!("{name}: {word}, {operations} operations, {millis:.3} ms\n"))
    };
    let verdict = check_as(history, model(args), limits, &mut |is_violated| {
        millis = start.elapsed().as_secs_f64() * 1e3;
        is_announced = is_violated && !args.json;
        if is_announced {
            headline(VIOLATED, millis);
        }
    });
    let (word, details) = (word(&verdict), details(history, &verdict));
    let levels = || args.levels.then(|| check_levels(history, &verdict, limits));
    if args.json {
        let mut result = json!({ "file": name, "verdict": word.to_lowercase(),
            "operations": operations, "milliseconds": millis, "details": details.trim() });
        for (level, verdict) in levels().unwrap_or_default() {
            let (word, details) =
                (level_word(&verdict).to_lowercase(), level_details(history, &verdict));
            result["levels"][level.name()] = json!({ "verdict": word, "details": details.trim() });
        }
        show(format_args!("{result}\n"));
    } else {
        if !is_announced {
            headline(word, millis);
        }
        show(details);
        levels().into_iter().for_each(|levels| show(levels_text(history, word, &levels)));
    }
    verdict
}

/// What the search for a file may use if the whole process may use `total` bytes. The rest is an
/// estimate, because a measurement would make the verdict depend on the files before this one.
fn search_limits(total: usize, file: &Path) -> Limits {
    const PROGRAM: usize = 32 << 20;
    let history = file.metadata().map_or(0, |file| 4 * file.len() as usize);
    // The allocator keeps the old copies of tables that grew.
    Limits { memory: (total.saturating_sub(PROGRAM + history) / 3 * 2).max(1 << 20) }
}

fn model(args: &CheckHistoryArgs) -> ObjectModel {
    match args.model {
        ModelKind::Register => ObjectModel::Register,
        ModelKind::Kv => ObjectModel::Kv,
    }
}

fn read(file: &Path, args: &CheckHistoryArgs) -> Result<History, String> {
    let text =
        std::fs::read_to_string(file).map_err(|error| format!("cannot read the file: {error}"))?;
    let absent = args.absent.clone().map(Value::from);
    let history = History::parse_with_absent(&text, model(args), absent)
        .map_err(|error| error.to_string())?;
    let has_reply = history.operations.iter().any(|op| matches!(op.outcome, Outcome::Ok { .. }));
    match history.operations.len() {
        0 => Err("the file has no operations (see docs/reference/history-format.md)".into()),
        count if !has_reply => {
            Err(format!("there is nothing to check: none of the {count} operations has a reply"))
        }
        _ => Ok(history),
    }
}

const VIOLATED: &str = "VIOLATED";

fn word(verdict: &Verdict) -> &'static str {
    match verdict {
        Verdict::Ok => "ok",
        Verdict::Violated(_) => VIOLATED,
        Verdict::Unknown(_) => "UNKNOWN",
    }
}

fn exit_code(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Ok => OK,
        Verdict::Violated(_) => VIOLATION,
        Verdict::Unknown(_) => INCONCLUSIVE,
    }
}

/// The more important of two exit codes. A violation comes first, then a usage error, then an
/// inconclusive check.
fn worse(one: u8, other: u8) -> u8 {
    let rank =
        |code: &u8| [OK, INCONCLUSIVE, USAGE, VIOLATION].iter().position(|known| known == code);
    [one, other].into_iter().max_by_key(rank).unwrap_or(USAGE)
}

fn details(history: &History, verdict: &Verdict) -> String {
    match verdict {
        Verdict::Ok => String::new(),
        Verdict::Unknown(why) => {
            format!("  {why}\n  That is the share of the search in `--memory`: raise the limit.\n")
        }
        Verdict::Violated(window) => {
            let lines = window.conflict.iter().map(|id| {
                let mark = if *id == window.breaking_op { "=>" } else { "  " };
                format!("  {mark} {}\n", describe(&history.operations[id.0]))
            });
            let hint = if reads_tuples(history, window) { TUPLE_HINT } else { "" };
            format!(
                "  Key {} is not linearizable between events {} and {} ({} operations). {}:\n{}{hint}",
                quoted(&window.key),
                window.from.nth,
                window.to.nth,
                window.operations.len(),
                reason(history, window),
                lines.collect::<String>()
            )
        }
    }
}

fn level_word(verdict: &LevelVerdict) -> &'static str {
    match verdict {
        LevelVerdict::Holds => "ok",
        LevelVerdict::Violated(..) => VIOLATED,
        LevelVerdict::Unknown(_) => "UNKNOWN",
    }
}

fn level_details(history: &History, verdict: &LevelVerdict) -> String {
    match verdict {
        LevelVerdict::Holds => String::new(),
        LevelVerdict::Unknown(why) => format!("    {why}\n"),
        LevelVerdict::Violated(why, ops) => {
            let line = |op: &OpId| format!("      {}\n", describe(&history.operations[op.0]));
            format!("    {why}:\n{}", ops.iter().map(line).collect::<String>())
        }
    }
}

/// A line for each level. Levels with the same reason share it, under the last of them.
fn levels_text(history: &History, linearizable: &str, levels: &LevelVerdicts) -> String {
    let mut text = format!("  {:20} {linearizable}\n", "linearizable");
    let mut levels = levels.iter().peekable();
    while let Some((level, verdict)) = levels.next() {
        text += &format!("  {:20} {}\n", level.name(), level_word(verdict));
        if levels.peek().is_none_or(|(_, next)| *next != verdict) {
            text += &level_details(history, verdict);
        }
    }
    text
}

const TUPLE_HINT: &str = "  The values look like tuples `[key value]`. If they are, invoke each \
                          read with `[key nil]`.\n";

/// Whether the history has no keys, and a read of the conflict returned a list of two elements.
fn reads_tuples(history: &History, window: &Counterexample) -> bool {
    let is_tuple = |id: &OpId| match &history.operations[id.0].outcome {
        Outcome::Ok { reply: Reply::Value { value: Some(value), .. }, .. } => {
            serde_json::from_slice::<[serde_json::Value; 2]>(value).is_ok()
        }
        _ => false,
    };
    window.key.is_empty() && window.conflict.iter().any(is_tuple)
}

/// Returns what is wrong with the operations of the conflict.
fn reason(history: &History, window: &Counterexample) -> &'static str {
    if !window.component.is_empty() {
        return "No order explains the marked reply. The others are the last operations on its keys";
    }
    let [OpId(only)] = window.conflict[..] else {
        return "These operations contradict each other";
    };
    match &history.operations[only].outcome {
        // If the reply has a version, that may be the reason instead.
        Outcome::Ok { reply: Reply::Value { value: Some(_), version: 0 }, .. } => {
            "No client had written the value that this operation returned"
        }
        _ => "No order of the other operations explains this reply",
    }
}

fn html(name: &str, history: &History, verdict: &Verdict) -> String {
    let mut timeline = to_timeline(name, history, verdict);
    if let (Some(violation), Verdict::Violated(window)) = (&mut timeline.violation, verdict) {
        violation.detail += &format!(". {}", reason(history, window));
    }
    RunPage::of(&timeline).to_html()
}
