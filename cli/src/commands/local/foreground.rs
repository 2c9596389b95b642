//! Makes this process a node of either store: its log, its runtime and its exit code.

use crate::commands::{CliError, CliResult, runtime_error, shutdown_signal};
use clap::ValueEnum;
use futures::future::LocalBoxFuture;
use server::node::NodeError;
use std::io::IsTerminal;
use tokio::runtime::Builder;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

#[derive(Clone, Copy, ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Sends the log to standard error.
pub fn init_log(format: LogFormat, filter: Targets) {
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let lines = match format {
        LogFormat::Text => lines.with_ansi(std::io::stderr().is_terminal()).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
}

/// Runs a node. Its argument completes when a signal asks the process to stop.
pub fn run(
    runtime: &mut Builder,
    node: impl AsyncFnOnce(LocalBoxFuture<'static, ()>) -> Result<(), NodeError>,
) -> CliResult {
    let runtime = runtime.enable_all().build().map_err(runtime_error)?;
    let result = runtime.block_on(async {
        node(Box::pin(shutdown_signal()?)).await.map_err(|error| match error {
            NodeError::Config(_) | NodeError::Listen { .. } => CliError::usage(error),
            _ => CliError::failed(error),
        })
    });
    // Do not wait for DNS lookups in other threads.
    runtime.shutdown_background();
    result
}
