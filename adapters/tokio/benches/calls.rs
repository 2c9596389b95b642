//! The cost of a request and its reply on the simulated networks of labrpc, madsim and turmoil.
//!
//! `cargo bench -p sim-tokio --bench calls`
//!
//! Two nodes exchange the same values. On labrpc and on turmoil's UDP, labgob encodes them, whereas
//! madsim passes a `Box<dyn Any>`. Only labrpc sets a deadline for each call and adds every event
//! to a digest.

mod cpu_time;

use cpu_time::cpu_seconds;
use labrpc::sim::{
    BootFn, DiskConditions, DurationRange, NetConditions, NoObserver, RunLimits, Setup, SimCommand,
    SimDuration, SimHandle, run,
};
use labrpc::{Env, Kind, NodeId};
use madsim::net::Endpoint;
use madsim::net::rpc::Request;
use serde::{Deserialize, Serialize};
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const CALLS: u64 = 25_600;
/// turmoil runs each host once per millisecond, so a longer delay would only add idle steps there.
const LATENCY: Duration = Duration::from_millis(1);
const ROUNDS: usize = 9;
const PING: Kind = Kind::new("ping");
const CLIENT: NodeId = NodeId(1);
const SERVER: NodeId = NodeId(2);

#[derive(Serialize, Deserialize)]
struct Ping {
    number: u64,
    text: String,
}

impl Ping {
    fn new(number: u64) -> Ping {
        Ping { number, text: "twenty-four bytes of it".into() }
    }
}

impl Request for Ping {
    const ID: u64 = 1;
    type Response = u64;
}

fn boot_fn<F: Future<Output = ()> + Send + 'static>(
    boot: impl Fn(Env) -> F + Send + Sync + 'static,
) -> BootFn {
    Arc::new(move |env| Box::pin(boot(env)))
}

/// Runs two nodes on the simulated network of labrpc until the client ends.
fn ours<F: Future<Output = ()> + Send + 'static>(
    server: BootFn,
    client: impl Fn(Env) -> F + Send + Sync + 'static,
) {
    let net = NetConditions {
        delay: DurationRange::exactly(SimDuration(LATENCY)),
        ..NetConditions::default()
    };
    let limits = RunLimits { time: SimDuration::secs(100_000), ..RunLimits::default() };
    let setup = Setup { seed: 1, schedule: 1, net, limits, observer: Box::new(NoObserver) };
    let finished = run(setup, |sim: SimHandle| async move {
        let (done, wait) = futures::channel::oneshot::channel();
        let done = Arc::new(std::sync::Mutex::new(Some(done)));
        let client = Arc::new(client);
        sim.add_node(SERVER, DiskConditions::default(), server);
        let boot = boot_fn(move |env| {
            let (done, client) = (done.clone(), client.clone());
            async move {
                client(env).await;
                let _ = done.lock().unwrap().take().expect("booted once").send(());
            }
        });
        sim.add_node(CLIENT, DiskConditions::default(), boot);
        sim.execute(SimCommand::Boot { node: SERVER });
        sim.execute(SimCommand::Boot { node: CLIENT });
        wait.await.expect("the client ends");
    });
    assert!(finished.outcome.is_ok());
}

fn on_labrpc(in_flight: u64) {
    let server = boot_fn(|env| async move {
        loop {
            let request = env.accept().await;
            let ping: Ping = labgob::decode(&request.body).expect("ours");
            env.reply(
                &request,
                labgob::encode(&(ping.number + ping.text.len() as u64)).expect("small"),
            );
        }
    });
    ours(server, move |env| async move {
        let caller = env.clone();
        let one = move |number: u64| {
            let env = caller.clone();
            async move {
                let body = labgob::encode(&Ping::new(number)).expect("small");
                let deadline = env.now() + Duration::from_secs(1);
                let answer = env.call(SERVER, PING, body, deadline).await.expect("no loss");
                let sum: u64 = labgob::decode(&answer).expect("ours");
                assert_eq!(sum, number + 23);
            }
        };
        many(in_flight, |done| env.spawn(done), one).await;
    });
}

fn on_madsim(in_flight: u64) {
    let mut config = madsim::Config::default();
    config.net.send_latency = LATENCY..LATENCY + Duration::from_nanos(1);
    let runtime = madsim::runtime::Runtime::with_seed_and_config(1, config);
    let server: SocketAddr = "10.0.0.2:1".parse().expect("an address");
    let client: SocketAddr = "10.0.0.1:1".parse().expect("an address");
    runtime.create_node().ip(server.ip()).build().spawn(async move {
        let net = Endpoint::bind(server).await.expect("free");
        net.add_rpc_handler(|ping: Ping| async move { ping.number + ping.text.len() as u64 });
        std::future::pending::<()>().await;
    });
    let done = runtime.create_node().ip(client.ip()).build().spawn(async move {
        let net = Endpoint::bind(client).await.expect("free");
        madsim::time::sleep(Duration::from_millis(100)).await;
        let one = move |number: u64| {
            let net = net.clone();
            async move {
                // No deadline: with a timeout, madsim's endpoint loses replies when many calls are
                // in flight.
                assert_eq!(
                    net.call(server, Ping::new(number)).await.expect("no loss"),
                    number + 23
                );
            }
        };
        many(in_flight, |done| drop(madsim::task::spawn(done)), one).await;
    });
    runtime.block_on(done).expect("the client ends");
}

fn on_turmoil(in_flight: u64) {
    use turmoil::net::UdpSocket;
    let mut builder = turmoil::Builder::new();
    builder.simulation_duration(Duration::from_secs(100_000));
    builder.rng_seed(1).min_message_latency(LATENCY).max_message_latency(LATENCY);
    let mut simulation = builder.build();
    simulation.host("server", async || {
        let socket = UdpSocket::bind("0.0.0.0:1").await?;
        let mut buffer = [0; 64];
        loop {
            let (len, from) = socket.recv_from(&mut buffer).await?;
            let ping: Ping = labgob::decode(&buffer[..len])?;
            socket.send_to(&labgob::encode(&(ping.number + ping.text.len() as u64))?, from).await?;
        }
    });
    simulation.client("client", async move {
        let server = SocketAddr::new(turmoil::lookup("server"), 1);
        let mut callers = tokio::task::JoinSet::new();
        for _ in 0..in_flight {
            let socket = UdpSocket::bind("0.0.0.0:0").await?;
            callers.spawn(async move {
                let mut buffer = [0; 64];
                for number in 0..CALLS / in_flight {
                    let body = labgob::encode(&Ping::new(number)).expect("small");
                    socket.send_to(&body, server).await.expect("bound");
                    let (len, _) = socket.recv_from(&mut buffer).await.expect("no loss");
                    assert_eq!(labgob::decode::<u64>(&buffer[..len]).expect("ours"), number + 23);
                }
            });
        }
        callers.join_all().await;
        Ok(())
    });
    simulation.run().expect("no call fails");
}

/// Performs `CALLS` calls from `in_flight` tasks.
async fn many<F: Future<Output = ()> + Send + 'static>(
    in_flight: u64,
    spawn: impl Fn(futures::future::BoxFuture<'static, ()>),
    one: impl Fn(u64) -> F + Clone + Send + 'static,
) {
    let mut ends = Vec::new();
    for _ in 0..in_flight {
        let (send, end) = futures::channel::oneshot::channel::<()>();
        let one = one.clone();
        ends.push(end);
        spawn(Box::pin(async move {
            for number in 0..CALLS / in_flight {
                one(number).await;
            }
            let _ = send.send(());
        }));
    }
    for end in ends {
        end.await.expect("each caller ends");
    }
}

fn main() {
    let networks =
        [("labrpc", on_labrpc as fn(u64)), ("madsim", on_madsim), ("turmoil", on_turmoil)];
    for in_flight in [1, 64] {
        let mut times = networks.map(|_| Vec::new());
        for _ in 0..ROUNDS {
            for ((_, run), times) in networks.into_iter().zip(&mut times) {
                let start = cpu_seconds();
                // A simulation needs a thread that has run nothing else.
                std::thread::spawn(move || run(in_flight)).join().expect("no call fails");
                times.push((cpu_seconds() - start) * 1e6 / CALLS as f64);
            }
        }
        for ((name, _), mut times) in networks.into_iter().zip(times) {
            times.sort_by(f64::total_cmp);
            println!("{name:<8} {in_flight:>2} in flight: {:.2} µs per call", times[ROUNDS / 2]);
        }
    }
}
