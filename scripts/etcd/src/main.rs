//! Compares etcd and shardlab under the same load on one machine.
//!
//! Each round measures the writes of both clusters and then their reads. The measurements are
//! short, so that other load on the machine affects both clusters similarly. On a shared machine,
//! only the ratio between the clusters within a round is meaningful.
//!
//! Both clusters run all the time, on the same disk. While one is measured, the other one is idle.
//! The end of the output shows how much CPU time an idle cluster uses.

mod disk;
mod etcd;
mod grpc;
mod http;
mod load;
mod ours;
mod processes;
mod table;

use clap::Parser;
use etcd::Etcd;
use hdrhistogram::Histogram;
use http::{Reply, with_dashboard};
use load::{Kind, Load};
use ours::{Disk, Shardlab};
use processes::own_cpu;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use table::Side;

/// The clients of both systems take their time from the servers, so they should need little.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Maximum time for a cluster to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of measured syncs in each round.
const SYNCS: u32 = 100;

/// Compare the performance of etcd and shardlab under the same load.
#[derive(Parser)]
struct Args {
    /// Store the data of both clusters in this directory, and remove the data of earlier runs. A
    /// directory in memory, such as tmpfs, is rejected.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Run this `shardlab` program.
    #[arg(long, value_name = "FILE")]
    shardlab: PathBuf,
    /// Run this `etcd` program.
    #[arg(long, value_name = "FILE", default_value = "etcd")]
    etcd: PathBuf,
    /// Set the number of rounds.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Set the length of a measurement. A round measures writes and reads for each interface.
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration, default_value = "3s")]
    span: Duration,
    /// Set the warm-up time before each measurement.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "1s")]
    warm_up: Duration,
    /// Set the number of clients. Each executes one operation at a time.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..))]
    clients: u64,
    /// Set the size of a value in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 256)]
    value_size: usize,
    /// Set the number of keys.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Set the number of connections to etcd, which the clients share. The shardlab client has one
    /// connection to each server.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    etcd_connections: u64,
    /// Measure HTTP: against etcd's JSON gateway, against the native client, and with an open
    /// dashboard.
    #[arg(long)]
    http: bool,
    /// Measure shardlab over gRPC, with the same library and number of connections as etcd.
    #[arg(long, conflicts_with = "http")]
    grpc: bool,
    /// With --grpc, give each put of shardlab a request id. etcd has no such ids.
    #[arg(long, requires = "grpc")]
    request_ids: bool,
    /// Run shardlab with the disk engine and this much memory for each server, such as 512MiB.
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// Measure one load, half reads and half writes of keys that follow Zipf's law. By default,
    /// writes and reads are measured separately, and all keys are equally likely.
    #[arg(long)]
    mixed: bool,
}

/// The two clusters that are compared.
struct Clusters {
    etcd: Etcd,
    ours: Shardlab,
    /// The number of connections for gRPC.
    connections: usize,
}

/// A cluster, and how the clients use it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Interface {
    EtcdGrpc,
    EtcdJson,
    Native,
    Grpc { sends_ids: bool },
    Http,
    HttpWithDashboard,
}

impl Interface {
    /// The heading of its column.
    fn name(self) -> &'static str {
        match self {
            Interface::EtcdGrpc => "etcd gRPC",
            Interface::EtcdJson => "etcd JSON",
            Interface::Native => "native",
            Interface::Grpc { .. } => "gRPC",
            Interface::Http => "HTTP",
            Interface::HttpWithDashboard => "dashboard",
        }
    }
}

/// The results of one interface.
#[derive(Default)]
struct Results {
    writes: Side,
    reads: Side,
    mixed: Side,
}

impl Results {
    fn of(&mut self, kind: Kind) -> &mut Side {
        match kind {
            Kind::Write => &mut self.writes,
            Kind::Read => &mut self.reads,
            Kind::Mixed => &mut self.mixed,
        }
    }
}

impl Args {
    /// The pairs of interfaces to compare. The first of a pair is the baseline.
    fn comparisons(&self) -> &'static [[Interface; 2]] {
        use Interface::*;
        if self.http {
            &[[EtcdJson, Http], [Native, Http], [Http, HttpWithDashboard]]
        } else if self.request_ids {
            &[[EtcdGrpc, Grpc { sends_ids: true }]]
        } else if self.grpc {
            &[[EtcdGrpc, Grpc { sends_ids: false }]]
        } else {
            &[[EtcdGrpc, Native]]
        }
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.expect("cannot start the tokio runtime");
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = compare(&args) => outcome,
            _ = tokio::signal::ctrl_c() => Err("interrupted".into()),
        }
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            userio::errln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

async fn compare(args: &Args) -> Reply<()> {
    let (etcd_dir, our_dir) = (args.dir.join("etcd"), args.dir.join("shardlab"));
    for dir in [&etcd_dir, &our_dir] {
        let _ = std::fs::remove_dir_all(dir);
        std::fs::create_dir_all(dir)
            .map_err(|why| format!("cannot create `{}`: {why}", dir.display()))?;
    }
    disk::check(&args.dir)?;
    let load = Load {
        clients: args.clients,
        keys: args.keys,
        value_size: args.value_size,
        warm_up: args.warm_up,
        span: args.span,
    };
    let etcd =
        Etcd::start(&args.etcd, &etcd_dir, args.etcd_connections as usize, START_TIMEOUT).await?;
    let (program, clients) = ((&*args.shardlab, args.memory.as_deref()), args.clients as usize);
    let ours = Shardlab::start(program, &our_dir, clients, args.grpc, START_TIMEOUT).await?;
    let mut both = Clusters { etcd, ours, connections: args.etcd_connections as usize };
    let failed = |cluster: &str, why| format!("cannot write the initial keys to {cluster}: {why}");
    both.etcd.store.fill(load).await.map_err(|why| failed("etcd", why))?;
    both.ours.store.fill(load).await.map_err(|why| failed("shardlab", why))?;
    let idle = both.idle().await;
    let mut syncs = load::microseconds();
    let interfaces = args.comparisons().iter().flatten();
    let mut results: BTreeMap<_, _> = interfaces.map(|it| (*it, Results::default())).collect();
    for round in 0..args.rounds {
        disk::sync_times(&args.dir, SYNCS, &mut syncs).map_err(|why| {
            format!("cannot measure the sync latency in `{}`: {why}", args.dir.display())
        })?;
        // A measurement can slow down the next one, so the order alternates.
        let mut order: Vec<_> = results.iter_mut().collect();
        if round % 2 == 1 {
            order.reverse();
        }
        let kinds = if args.mixed { &[Kind::Mixed][..] } else { &[Kind::Write, Kind::Read] };
        for kind in kinds {
            for (interface, results) in &mut order {
                both.measure(**interface, *kind, load, round, results.of(*kind)).await?;
            }
        }
        userio::errln!("round {} of {}", round + 1, args.rounds);
    }
    print(args, &syncs, &results, idle);
    if args.http {
        let (_, watched) = with_dashboard(&both.ours.http_address, both.idle()).await?;
        userio::outln!(
            "CPU cores used by shardlab while idle, with an open dashboard: {watched:.3}"
        );
    }
    failures(&results)
}

impl Clusters {
    /// Measures one interface once, and adds the results to `side`.
    async fn measure(
        &mut self,
        interface: Interface,
        kind: Kind,
        load: Load,
        round: u64,
        side: &mut Side,
    ) -> Reply<()> {
        let grpc;
        let (store, members) = match interface {
            Interface::EtcdGrpc => (&self.etcd.store, &self.etcd.members),
            Interface::EtcdJson => (&self.etcd.http, &self.etcd.members),
            Interface::Grpc { sends_ids } => {
                grpc = self.ours.grpc(self.connections, sends_ids).await?;
                (&grpc, &self.ours.members)
            }
            Interface::Native => (&self.ours.store, &self.ours.members),
            Interface::Http | Interface::HttpWithDashboard => (&self.ours.http, &self.ours.members),
        };
        let seed = round * 2 + u64::from(kind == Kind::Read);
        let disk_before = self.disk(interface).await?;
        let written_before = members.written();
        let measuring = store.measure(kind, load, seed, || (members.cpu(), own_cpu()));
        let (found, before, after) = match interface {
            Interface::HttpWithDashboard => {
                with_dashboard(&self.ours.http_address, measuring).await??
            }
            _ => measuring.await?,
        };
        let disk = self.disk(interface).await?;
        side.rates.push(found.latency.len() as f64 / load.span.as_secs_f64());
        side.cpu.0 += after.0 - before.0;
        side.cpu.1 += after.1 - before.1;
        side.written += members.written() - written_before;
        side.syncs += disk.syncs - disk_before.syncs;
        side.disk_operations += disk.operations - disk_before.operations;
        side.found.add(&found);
        self.etcd.members.check()?;
        Ok(self.ours.members.check()?)
    }

    /// The disk counters of the cluster behind an interface.
    async fn disk(&self, interface: Interface) -> Result<Disk, String> {
        match interface {
            Interface::EtcdGrpc | Interface::EtcdJson => {
                Ok(Disk { syncs: self.etcd.syncs().await?, ..Disk::default() })
            }
            _ => self.ours.disk().await,
        }
    }

    /// The CPU cores that each cluster uses while idle: first etcd, then shardlab.
    async fn idle(&self) -> (f64, f64) {
        let cpu = || (self.etcd.members.cpu(), self.ours.members.cpu());
        let (before, begun) = (cpu(), Instant::now());
        tokio::time::sleep(Duration::from_secs(3)).await;
        let (after, seconds) = (cpu(), begun.elapsed().as_secs_f64());
        ((after.0 - before.0).as_secs_f64() / seconds, (after.1 - before.1).as_secs_f64() / seconds)
    }
}

fn print(
    args: &Args,
    syncs: &Histogram<u64>,
    results: &BTreeMap<Interface, Results>,
    idle: (f64, f64),
) {
    let ms = |percent| syncs.value_at_percentile(percent) as f64 / 1e3;
    let (clients, value_size, keys) = (args.clients, args.value_size, args.keys);
    userio::outln!(
        "three servers for each cluster on this machine, data in {}",
        args.dir.display()
    );
    userio::outln!(
        "{clients} clients in a closed loop, values of {value_size} bytes, {keys} keys, {} rounds",
        args.rounds
    );
    userio::outln!(
        "fdatasync after an append of {} bytes, {} times: p50 {:.2} ms, p99 {:.2} ms",
        disk::APPENDED,
        syncs.len(),
        ms(50.0),
        ms(99.0)
    );
    for [base, ours] in args.comparisons() {
        userio::outln!("\n{:<38}{:>12}{:>12}{:>10}", "", base.name(), ours.name(), "ratio");
        let (base, ours) = (&results[base], &results[ours]);
        if args.mixed {
            userio::out!("{}", table::rows("operations", &base.mixed, &ours.mixed));
            continue;
        }
        userio::out!("{}", table::rows("writes", &base.writes, &ours.writes));
        userio::out!("{}", table::rows("reads", &base.reads, &ours.reads));
        let ratio = |results: &Results| results.reads.rate() / results.writes.rate();
        userio::outln!("{:<38}{:>12.2}{:>12.2}", "reads / writes", ratio(base), ratio(ours));
        userio::outln!("{:<38}{:>24}", "disk operations during reads", ours.reads.disk_operations);
    }
    let etcd = version(&args.etcd);
    userio::outln!(
        "\nCPU cores used while idle: {:.3} by {etcd}, {:.3} by shardlab",
        idle.0,
        idle.1
    );
}

/// Fails if any operation failed, because fast failures would look like good performance.
fn failures(results: &BTreeMap<Interface, Results>) -> Reply<()> {
    for (interface, results) in results {
        for side in [&results.writes, &results.reads, &results.mixed] {
            let (count, error) = &side.found.failed;
            if *count > 0 {
                let name = interface.name();
                return Err(
                    format!("{count} operations failed ({name}), for example: {error}").into()
                );
            }
        }
    }
    Ok(())
}

/// The version that etcd reports.
fn version(program: &Path) -> String {
    let output = std::process::Command::new(program).arg("--version").output();
    let text = output
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default();
    let version = text.lines().next().and_then(|line| line.rsplit(' ').next()).unwrap_or_default();
    format!("etcd {version}")
}
