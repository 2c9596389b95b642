//! Sends the records of `tracing` and `log` to the standard error of their node, and so into the
//! trace of the run.

use std::io::{self, Write};
use std::sync::LazyLock;
use tracing::Dispatch;
use tracing_log::{AsLog, LogTracer};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;

// tidy: allow(pure): `tracing` examines all its call sites again for each new subscriber.
static SUBSCRIBER: LazyLock<Dispatch> = LazyLock::new(|| {
    // tidy: allow(pure): printed lines are not part of the digest.
    let wanted = std::env::var("RUST_LOG").ok().filter(|it| !it.is_empty());
    let filter: Targets = wanted.as_deref().unwrap_or("info").parse().unwrap_or_else(|why| {
        let advice = "use a level, or a list such as `info,my_service=debug`";
        _ = writeln!(io::stderr(), "warning: the trace ignores RUST_LOG: {why}; {advice}");
        Targets::new().with_default(LevelFilter::INFO)
    });
    let levels = filter.iter().map(|it| it.1).chain(filter.default_level());
    // If the test has a logger of its own, that one prints the records.
    _ = LogTracer::init_with_filter(levels.max().unwrap_or(LevelFilter::OFF).as_log());
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(|| TraceWriter)
        .with_ansi(false)
        .with_target(false)
        .without_time();
    let filter = filter.with_target("madsim", LevelFilter::OFF);
    Dispatch::new(tracing_subscriber::registry().with(filter).with(lines))
});

/// Call this in the host before the first node starts.
pub(crate) fn prepare() {
    LazyLock::force(&SUBSCRIBER);
}

/// Runs a thread of a node, or a step of a [`BootRuntime`](crate::BootRuntime).
pub(crate) fn in_trace<T>(work: impl FnOnce() -> T) -> T {
    tracing::dispatcher::with_default(&SUBSCRIBER, work)
}

struct TraceWriter;

impl Write for TraceWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = line.trim_ascii_start();
        // A thread of a node does not know its run.
        if !labrpc::sim::print(format_args!("{}", String::from_utf8_lossy(text))) {
            io::stderr().write_all(text)?;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
