//! `check-history`: checks the histories of any system for linearizability or serializability.

mod consistency;
mod evidence;
mod input;
mod linearizability;
mod meanings;
pub mod output;
mod page;
mod progress;
mod report;
mod transactions;

pub use page::to_timeline;

pub use consistency::ConsistencyModel;

use clap::ValueEnum;
use history::file::{EventOrder, HistoryOptions, TxnWorkload};
use history::{Key, ObjectModel, Value};
use meanings::FileCheck;
use output::{INCONCLUSIVE, OK, USAGE, VIOLATION, one_line};
use report::HistoryReport;
use std::path::PathBuf;
use std::time::Duration;

/// What the index of keys, the weaker levels and the page take for one access to a key, in bytes.
const INDEX_BYTES: usize = 20;
const LEVELS_BYTES: usize = 400;
const PAGE_BYTES: usize = 600;
/// How often the page holds each key and value while it is made.
const PAGE_COPIES: usize = 16;

#[derive(clap::Args)]
pub struct CheckHistoryArgs {
    /// History files to check, in JSON or EDN. Jepsen histories are accepted too (see
    /// docs/reference/history-format.md).
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Kind of object that each key holds. You can omit this for Elle transactions.
    #[arg(long, value_enum, default_value_t = ModelKind::Kv)]
    model: ModelKind,
    /// Treat this value as equivalent to a missing key. For example, use `--absent ""` if your
    /// system returns an empty value for missing keys. This turns off version checking.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    absent: Option<String>,
    /// Initial value of every key. Use `null` if the keys do not exist when the history starts.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    initial: Option<String>,
    /// Initial value of a single key. Repeat the option to set several keys.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    initial_of: Vec<(Key, Value)>,
    /// Choose whether events are ordered by their position in the file or by their `time` field.
    /// Order by time if you concatenated several logs. If you omit this option, both orders must
    /// give the same verdict.
    #[arg(long, value_parser = ["lines", "time"])]
    order: Option<String>,
    /// Whether every value is a `[key value]` tuple. By default, this is detected from the file.
    #[arg(long, value_parser = ["yes", "no"])]
    tuples: Option<String>,
    /// Take the key of each operation from this field. The default is `key`.
    #[arg(long, value_name = "FIELD")]
    key_field: Option<String>,
    /// Whether to check that `version` counts each key's writes starting from 1, or to ignore the
    /// field. By default, this is detected from the file.
    #[arg(long, value_parser = ["check", "ignore"])]
    versions: Option<String>,
    /// Consistency model to check Elle transactions against. The default is strict-serializable.
    #[arg(long, value_enum, value_name = "LEVEL")]
    consistency: Option<ConsistencyModel>,
    /// Save the first history that does not pass as an HTML page. If they all pass, the last one is
    /// saved instead.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Memory limit for the process, in MiB. The default is 4096, of which a single search may use
    /// at most 1024.
    #[arg(long, value_name = "MIB")]
    memory: Option<usize>,
    /// Give up on a file after this time, such as `30s` or `5m`. By default, there is no limit.
    #[arg(long, value_name = "DURATION", value_parser = timeout)]
    timeout: Option<Duration>,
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
    #[value(alias = "cas-register")]
    Register,
    /// Key/value store: get, put, append, delete, compare-and-set, scan, transactions.
    Kv,
    /// Elle transactions that read and append to lists.
    ListAppend,
    /// Elle transactions that read and write registers.
    RwRegister,
}

fn key_and_value(text: &str) -> Result<(Key, Value), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_string().into(), value.to_string().into()))
}

/// A number without a unit counts seconds.
fn timeout(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let duration = seconds.or_else(|| humantime::parse_duration(text).ok());
    duration.filter(|it| !it.is_zero()).ok_or("expected a time above 0, such as `30s` or `5m`")
}

impl CheckHistoryArgs {
    fn model(&self) -> ObjectModel {
        if matches!(self.model, ModelKind::Register) {
            ObjectModel::Register
        } else {
            ObjectModel::Kv
        }
    }

    fn options(&self) -> HistoryOptions {
        let is = |option: &Option<String>, word: &str| option.as_ref().map(|it| it == word);
        let mut options = HistoryOptions::new(self.model());
        options.workload = match self.model {
            ModelKind::ListAppend => Some(TxnWorkload::ListAppend),
            ModelKind::RwRegister => Some(TxnWorkload::RwRegister),
            ModelKind::Register | ModelKind::Kv => None,
        };
        options.absent = self.absent.clone().map(Value::from);
        let value = |text: String| (text != "null" && text != "nil").then(|| text.into());
        options.initial = self.initial.clone().map(value);
        options.initial_of = self.initial_of.iter().cloned().collect();
        let order = |by_time| if by_time { EventOrder::Time } else { EventOrder::Lines };
        options.order = is(&self.order, "time").map(order);
        options.tuples = is(&self.tuples, "yes");
        options.key_field = self.key_field.clone();
        options.versions = is(&self.versions, "check");
        let [levels, page] = [self.levels, self.html.is_some()].map(usize::from);
        options.bytes_per_access = INDEX_BYTES + levels * LEVELS_BYTES + page * PAGE_BYTES;
        options.copies = page * PAGE_COPIES;
        options
    }
}

/// Checks the files and prints their reports. Returns the exit code.
///
/// # Errors
/// If the page cannot be written.
pub fn check_history(args: &CheckHistoryArgs) -> Result<u8, String> {
    let mut worst = OK;
    // A page, and whether its history passes.
    let mut page: Option<(String, bool)> = None;
    for file in &args.files {
        let name = file.display().to_string();
        let needs_page = args.html.is_some() && page.as_ref().is_none_or(|(_, passes)| *passes);
        let result = progress::follow(&name, args.timeout, |progress| {
            let shares = input::MemoryShares(args.memory);
            FileCheck { name: &name, args, progress, needs_page, shares }.run(file)
        });
        let code = match result.map_err(meanings::NoVerdict::code_and_reason) {
            Ok(report) => {
                if args.json {
                    report.print_json(&name)
                } else {
                    report.print(&name)
                }
                page = report.page.map(|page| (page, report.code == OK)).or(page);
                report.code
            }
            Err((code @ INCONCLUSIVE, details)) if args.json => {
                HistoryReport { code, details, ..HistoryReport::default() }.print_json(&name);
                code
            }
            Err((code, why)) => {
                userio::errln!("error: {}", one_line(&format!("{name}: {why}")));
                code
            }
        };
        worst = worse(worst, code);
    }
    if let Some(path) = &args.html {
        match page {
            Some((page, passes)) if !passes || worst == OK => userio::write_file(path, page)
                .map_err(|error| format!("cannot write `{}`: {error}", path.display()))?,
            // The page must not show a history that passes as the reason for the exit code.
            _ => userio::errln!(
                "error: did not write `{}`: a file has no verdict, and all other histories pass",
                path.display()
            ),
        }
    }
    Ok(worst)
}

/// The more important of two exit codes. A violation comes first, then a usage error, then an
/// inconclusive check.
fn worse(one: u8, other: u8) -> u8 {
    let rank =
        |code: &u8| [OK, INCONCLUSIVE, USAGE, VIOLATION].iter().position(|known| known == code);
    [one, other].into_iter().max_by_key(rank).unwrap_or(USAGE)
}
