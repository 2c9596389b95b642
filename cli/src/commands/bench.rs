//! `shardlab bench`: runs a load test against a cluster or a ring.

use super::local::variable;
use super::target::{ClusterArgs, DIR};
use super::tls_args::TlsArgs;
use super::{
    CliError, CliResult, duration, positive_duration, print, runtime_error, shutdown_signal,
};
use clap::{Parser, ValueEnum};
use server::bench::{self, BenchError, BenchResult, BenchStore, Pace, Popularity, Settings};
use server::ring::{RING_FILE, RingConnection, RingFile};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use userio::{FileDraft, WriteRule};

const HELP: &str = "\
Without --rate, each client starts its next operation when the previous one completes (a closed
loop). Clients stop sending while the cluster is stalled, so the percentiles understate the delays
that real users would see. This is known as coordinated omission.

With --rate, operations are scheduled at fixed or random times (an open loop). Latency is measured
from the scheduled time, so it includes any time spent waiting for a free client.

Exit codes:
  0  success
  1  the keys for --history already exist, or a file is not writable
  2  usage error
  3  could not connect, or no operation completed";

/// Run a load test and report throughput and latency. Ctrl-C ends the test early and prints the
/// results so far.
#[derive(Parser)]
#[command(after_help = HELP)]
pub struct BenchArgs {
    /// Number of concurrent clients. Each client runs one operation at a time.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4096))]
    clients: u32,
    /// Start this many operations per second (open loop) [default: closed loop]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    rate: Option<u64>,
    /// Start operations at fixed intervals, or at random intervals like independent users.
    #[arg(long, value_enum, default_value_t = Intervals::Fixed, requires = "rate")]
    arrivals: Intervals,
    /// Number of distinct keys to use.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    keys: u64,
    /// Pick keys from a Zipf distribution, in which the nth key's probability is proportional to
    /// 1/n^EXPONENT [default: uniform]
    #[arg(long, value_name = "EXPONENT", num_args = 0..=1, default_missing_value = "0.99")]
    zipf: Option<f64>,
    /// Prefix for the benchmark's keys. A history can be checked only if its keys did not exist
    /// beforehand, so --history needs an unused prefix and picks a random one by default [default:
    /// `bench/` for a cluster, `lww/bench/` for a ring]
    #[arg(long)]
    prefix: Option<String>,
    /// Size of each value, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 100)]
    value_size: usize,
    /// Percentage of operations that are reads. The rest are puts.
    #[arg(long, value_name = "PERCENT", default_value_t = 50)]
    reads: u32,
    /// How long to measure for.
    #[arg(long = "for", value_name = "DURATION", value_parser = positive_duration, default_value = "10s")]
    duration: Duration,
    /// How long to run before the measurement starts.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "2s")]
    warm_up: Duration,
    /// Skip the initial phase that writes every key once.
    #[arg(long)]
    no_load: bool,
    /// Random seed for choosing the operations and their arrival times.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Write the results to this file as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write all operations and replies to this file, for `shardlab check-history`. Implies
    /// --no-load.
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Connect to the cluster through this node. Repeat the option to list fallback nodes
    /// [env: SHARDLAB_ENDPOINT]
    #[arg(long, value_name = "HOST:PORT")]
    endpoint: Vec<String>,
    /// Use the local cluster or ring stored in this directory [env: SHARDLAB_DIR]
    #[arg(long, value_name = "DIR", conflicts_with = "endpoint")]
    dir: Option<PathBuf>,
    /// Timeout for each operation, including retries.
    #[arg(long, value_name = "DURATION", value_parser = positive_duration, default_value = "10s")]
    timeout: Duration,
    /// Read the cluster's shared secret from this file. Not needed with --dir [env:
    /// SHARDLAB_SECRET for the secret itself]
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
}

#[derive(Clone, Copy, ValueEnum)]
enum Intervals {
    Fixed,
    Poisson,
}

pub fn bench(args: BenchArgs) -> CliResult {
    // Use all cores: a single thread could be slower than the cluster, and the test would measure
    // itself.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(runtime_error)?;
    let result = server::block_on(&runtime, run(args));
    // Do not wait for operations in flight.
    runtime.shutdown_background();
    result
}

async fn run(args: BenchArgs) -> CliResult {
    let ring = args.ring()?;
    let settings = args.settings(if ring.is_some() { "lww/" } else { "" });
    settings.check().map_err(CliError::usage)?;
    // Open the files before the test, to report errors early.
    let json = args.json.as_deref().map(create).transpose()?;
    let history_file = args.history.as_deref().map(create).transpose()?;
    let BenchArgs { dir, endpoint, secret_file, tls, timeout, .. } = args;
    let cluster = ClusterArgs { dir, endpoint, secret_file, tls, timeout };
    let stop = shutdown_signal()?;
    let store = match &ring {
        Some(file) => BenchStore::Ring(
            RingConnection::new(file, None, timeout)?.with_placement().await?.into(),
        ),
        None => BenchStore::Cluster(cluster.connect().await?.0),
    };
    let duration = humantime::format_duration(settings.duration);
    userio::errln!("measuring for {duration}; Ctrl-C stops the test and prints the results so far");
    let BenchResult { report, history } =
        bench::bench(store, settings, stop).await.map_err(bench_error)?;
    print(format!("{}\n{report}", report.settings))?;
    if let (Some(file), Some(path)) = (json, &args.json) {
        write(file, |file| writeln!(file, "{}", report.to_json()))
            .map_err(|error| not_writable(path, error))?;
    }
    if let (Some(file), Some(path), Some(history)) = (history_file, &args.history, history) {
        write(file, |file| history.write(file)).map_err(|error| not_writable(path, error))?;
        let path = userio::path::quoted(path);
        let count = history.operations.len();
        let program = userio::path::quoted(std::env::args_os().next().unwrap_or_default());
        print(format!(
            "history {count} operations; check them with `{program} check-history {path}`\n"
        ))?;
    }
    if report.replies() == 0 { Err(CliError::unknown("no operation completed")) } else { Ok(()) }
}

impl BenchArgs {
    /// The ring, if the directory of the test has one.
    fn ring(&self) -> Result<Option<RingFile>, CliError> {
        let dir = self.dir.clone().or_else(|| variable(DIR).map(userio::path::expand));
        let dir = dir.filter(|dir| self.endpoint.is_empty() && dir.join(RING_FILE).exists());
        dir.map(|dir| RingFile::load(&dir).map_err(CliError::usage)).transpose()
    }

    /// The default prefixes of keys begin with `bucket`.
    fn settings(&self, bucket: &str) -> Settings {
        let pace = match (self.rate, self.arrivals) {
            (None, _) => Pace::Closed,
            (Some(rate), Intervals::Fixed) => Pace::Fixed(rate),
            (Some(rate), Intervals::Poisson) => Pace::Poisson(rate),
        };
        let prefix = match &self.prefix {
            Some(prefix) => prefix.clone(),
            None if self.history.is_some() => format!("{bucket}bench-{:08x}/", random_number()),
            None => format!("{bucket}bench/"),
        };
        Settings {
            clients: self.clients,
            pace,
            keys: self.keys,
            popularity: self.zipf.map_or(Popularity::Uniform, Popularity::Zipf),
            prefix,
            value_size: self.value_size,
            reads: self.reads,
            warm_up: self.warm_up,
            duration: self.duration,
            seed: self.seed,
            load: !self.no_load,
            history: self.history.is_some(),
        }
    }
}

fn random_number() -> u32 {
    getrandom::u32().expect("the system provides entropy")
}

/// The file keeps its content until there are results.
fn create(path: &Path) -> Result<FileDraft, CliError> {
    FileDraft::begin(WriteRule::Ordinary, path).map_err(|error| not_writable(path, error))
}

fn not_writable(path: &Path, error: std::io::Error) -> CliError {
    CliError::failed(format!("cannot write `{}`: {error}", path.display()))
}

fn write(
    mut draft: FileDraft,
    text: impl FnOnce(&mut BufWriter<&mut File>) -> std::io::Result<()>,
) -> std::io::Result<()> {
    let mut file = BufWriter::new(draft.file());
    text(&mut file)?;
    file.into_inner()?;
    draft.finish()
}

fn bench_error(error: BenchError) -> CliError {
    match error {
        BenchError::Settings(error) => CliError::usage(error),
        BenchError::Siblings(_) => CliError::usage(error),
        BenchError::NotEmpty(_) => CliError::failed(error),
        BenchError::StoppedEarly | BenchError::Setup(_) => CliError::unknown(error),
    }
}
