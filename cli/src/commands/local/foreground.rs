//! Makes this process a node of either store: its log, its runtime and its exit code.

use crate::commands::{CliError, CliResult, runtime_error, shutdown_signal};
use clap::ValueEnum;
use futures::future::LocalBoxFuture;
use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit, umask};
use serde_json::{Value, json};
use server::log_queue::LogQueue;
use server::names;
use server::node::NodeError;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;
use tokio::runtime::Builder;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// How long a node that ends waits for the reader of its log.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Standard error, with the names of nodes instead of their ids. Each write is one whole event.
struct NamedLog(LogFormat, LogQueue);

impl Write for NamedLog {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = match self.0 {
            LogFormat::Text => names::in_text(&String::from_utf8_lossy(event)),
            LogFormat::Json => {
                let mut fields: Value = serde_json::from_slice(event)?;
                // Programs select by `node`, so it stays the id.
                for (from, to) in [("message", "message"), ("node", "node_name")] {
                    if let Some(text) = fields[from].as_str() {
                        fields[to] = names::in_text(text).into();
                    }
                }
                format!("{fields}\n")
            }
        };
        self.1.push(line);
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The limits on connections are shares of the soft limit on descriptors, which is only 256 in a
/// shell of macOS. That system can refuse the first value, but not the second.
fn raise_descriptor_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    for wanted in [65_536, 10_240] {
        let wanted = maximum.map_or(wanted, |maximum| maximum.min(wanted));
        if current.is_none_or(|current| current >= wanted)
            || setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_ok()
        {
            return;
        }
    }
}

/// Sets up the limits, the allocator and the log of a node. This may replace the process, so call
/// it early.
pub fn prepare(storage: &server::StorageConfig, format: LogFormat, filter: Targets) -> LogQueue {
    // Whatever a node writes can contain keys and values.
    umask(Mode::RWXG | Mode::RWXO);
    raise_descriptor_limit();
    let allocator = storage.budget().map_or(Ok(()), |_| shardlab_allocator::make_compact());
    shardlab_allocator::keep_freed_memory();
    let log = init_log(format, filter);
    if let Err(error) = allocator {
        tracing::warn!("cannot change the allocator, so the node may exceed `memory`: {error}");
    }
    log
}

/// Sends the log to standard error.
fn init_log(format: LogFormat, filter: Targets) -> LogQueue {
    let queue = LogQueue::start(io::stderr(), move |count| {
        let message = format!("dropped {count} log lines, because nobody read them in time");
        match format {
            LogFormat::Text => format!("WARN {message}\n"),
            LogFormat::Json => format!("{}\n", json!({ "level": "WARN", "message": message })),
        }
    });
    let shared = queue.clone();
    let lines =
        tracing_subscriber::fmt::layer().with_writer(move || NamedLog(format, shared.clone()));
    let lines = match format {
        LogFormat::Text => lines.with_ansi(io::stderr().is_terminal()).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
    queue
}

/// Runs a node. Its argument completes when a signal asks the process to stop.
pub fn run(
    log: &LogQueue,
    runtime: &mut Builder,
    node: impl AsyncFnOnce(LocalBoxFuture<'static, ()>) -> Result<(), NodeError>,
) -> CliResult {
    let runtime = runtime.enable_all().build().map_err(runtime_error)?;
    let result = server::block_on(&runtime, async {
        node(Box::pin(shutdown_signal()?)).await.map_err(|error| match error {
            NodeError::Config(_) | NodeError::Listen { .. } => CliError::usage(error),
            _ => CliError::failed(error),
        })
    });
    // Do not wait for DNS lookups in other threads.
    runtime.shutdown_background();
    if !log.flush(FLUSH_TIMEOUT) {
        // Printing the error would wait for the same reader.
        std::process::exit(result.is_err().into());
    }
    result
}
