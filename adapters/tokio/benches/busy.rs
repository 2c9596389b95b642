//! The requests per CPU second of one service, here and in turmoil.
//!
//! Three clients each keep a connection. If the service is busy, they send a line whenever the
//! previous one has come back. If it is mostly idle, each sends one line in a second.
//! `cargo bench -p sim-tokio` is optimized, and `--profile dev` builds as `cargo test` does.

mod cpu_time;

use cpu_time::cpu_seconds;
use sim::runner::Record;
use sim_tokio::TokioService;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{self, AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::Mutex;

const CLIENTS: u32 = 3;
/// The name of each load, its length, and its requests per second.
const LOADS: [(&str, Duration, u32); 2] =
    [("busy", Duration::from_secs(20), 1_000), ("idle", Duration::from_secs(600), CLIENTS)];
const ROUNDS: u32 = 3;

static REQUESTS: AtomicU64 = AtomicU64::new(0);

async fn echo(stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    while stream.read_line(&mut line).await? > 0 {
        stream.write_all(std::mem::take(&mut line).as_bytes()).await?;
    }
    Ok(())
}

async fn ask(stream: &mut BufReader<impl AsyncRead + AsyncWrite + Unpin>) -> io::Result<()> {
    let mut line = String::new();
    stream.write_all(b"put k1 v1e\n").await?;
    stream.read_line(&mut line).await?;
    assert_eq!(line, "put k1 v1e\n");
    REQUESTS.fetch_add(1, Relaxed);
    Ok(())
}

/// Each request is an operation of the plan, so the time includes drawing it.
fn in_shardlab(length: Duration, rate: u32) {
    use tokio::net::{TcpListener, TcpStream};
    let serve = async |_| {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        loop {
            tokio::spawn(echo(listener.accept().await?.0));
        }
    };
    let connect =
        async |_| Ok(Arc::new(Mutex::new(BufReader::new(TcpStream::connect("s1:7").await?))));
    let suite = TokioService::new("busy", serve, connect)
        .operation("Ask", async |stream, _, _| Ok(ask(&mut *stream.lock().await).await?))
        .clients(CLIENTS)
        .rate(rate)
        .load(Duration::from_millis(10)..length)
        .suite();
    let plan = suite.plan(suite.scenario("no-faults").expect("each service has it"), 0, None);
    let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    assert!(report.violation().is_none());
}

/// turmoil steps each host every millisecond, so it is fastest with messages that take one step.
fn in_turmoil(length: Duration, rate: u32) {
    use turmoil::net::{TcpListener, TcpStream};
    let mut builder = turmoil::Builder::new();
    builder.simulation_duration(2 * length).max_message_latency(Duration::from_millis(1));
    let mut simulation = builder.build();
    simulation.host("s1", async || {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        loop {
            tokio::spawn(echo(listener.accept().await?.0));
        }
    });
    for number in 0..CLIENTS {
        simulation.client(format!("c{number}"), async move {
            let mut stream = BufReader::new(TcpStream::connect("s1:7").await?);
            while turmoil::elapsed() < length {
                ask(&mut stream).await?;
                if rate == CLIENTS {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
            Ok(())
        });
    }
    simulation.run().expect("no request fails");
}

fn main() {
    for (load, length, rate) in (0..ROUNDS).flat_map(|_| LOADS) {
        for (name, run) in [("sim-tokio", in_shardlab as fn(_, _)), ("turmoil", in_turmoil)] {
            let start = cpu_seconds();
            run(length, rate);
            let requests = REQUESTS.swap(0, Relaxed);
            let speed = requests as f64 / (cpu_seconds() - start);
            println!("{load} {name:<10} {requests} requests, {speed:.0} per CPU second");
        }
    }
}
