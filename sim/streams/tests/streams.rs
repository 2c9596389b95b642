//! What two programs see of a connection under each fault.

use labrpc::sim::{
    DurationRange, EventTime, NetConditions, Observed, Observer, RunLimits, Setup, SimCommand,
    SimDuration, SimHandle, View,
};
use labrpc::{Env, NodeId, lock};
use sim_streams::{
    ByteStream, DatagramSocket, FaultChances, KeepAlive, StreamError, StreamHost, StreamNetwork,
};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const SERVER: NodeId = NodeId(1);
const CLIENT: NodeId = NodeId(2);
/// The server echoes at the first, never reads at the second, and listens locally at the third.
const ECHO: &str = "10.0.0.1:7";
const DEAF: &str = "10.0.0.1:9";
const LOCAL: &str = "127.0.0.1:11";
/// The server closes each connection just before its first bytes arrive.
const RUDE: &str = "10.0.0.1:13";

struct Crashes(StreamNetwork);

impl Observer for Crashes {
    fn observe(&mut self, _: EventTime, it: &Observed<'_>, at: &View<'_>, _: &mut Vec<SimCommand>) {
        self.0.observe(it, at);
    }
}

async fn read(stream: &ByteStream) -> Result<Vec<u8>, StreamError> {
    let mut buffer = [0; 10_000];
    let len = poll_fn(|context| stream.poll_read(context, &mut buffer)).await?;
    Ok(buffer[..len].into())
}

async fn write(stream: &ByteStream, mut bytes: &[u8]) -> Result<(), StreamError> {
    while !bytes.is_empty() {
        bytes = &bytes[poll_fn(|context| stream.poll_write(context, bytes)).await?..];
    }
    Ok(())
}

async fn serve(env: Env, host: StreamHost) {
    let ip = host.look_up(SERVER).unwrap().to_string();
    let listen = |at: &str| host.listen(at.replace("10.0.0.1", &ip).parse().unwrap()).unwrap();
    let ports = [ECHO, DEAF, LOCAL].map(listen);
    let rude = listen(RUDE);
    let echo = host.bind_datagrams("0.0.0.0:7".parse().unwrap(), None).unwrap();
    env.spawn(async move {
        while let Ok((source, payload)) = poll_fn(|context| echo.poll_receive(context)).await {
            echo.send_to(source, &payload).unwrap();
        }
    });
    let own = env.clone();
    env.spawn(async move {
        let _stream = poll_fn(|context| rude.poll_accept(context)).await;
        own.sleep(Duration::from_millis(2)).await;
    });
    loop {
        let stream = poll_fn(|context| ports[0].poll_accept(context)).await;
        env.spawn(async move {
            while let Some(bytes) = read(&stream).await.ok().filter(|it| !it.is_empty()) {
                _ = write(&stream, &bytes).await;
            }
        });
    }
}

struct Dialler {
    env: Env,
    host: StreamHost,
    sim: SimHandle,
    network: StreamNetwork,
}

impl Dialler {
    async fn dial(&self, address: &str) -> Result<ByteStream, StreamError> {
        let stream = self.host.connect(address.parse().unwrap())?;
        poll_fn(|context| stream.poll_writable(context)).await.map(|_| stream)
    }

    /// The result, and the whole seconds that it took.
    async fn timed<T>(&self, work: impl Future<Output = T>) -> (T, u64) {
        let start = self.env.now();
        (work.await, self.env.now().since(start).as_secs())
    }
}

fn as_client<F: Future<Output = ()> + Send + 'static>(seed: u64, test: fn(Dialler) -> F) {
    let network = StreamNetwork::default();
    let has_ended = Arc::new(Mutex::new(false));
    let observer = Box::new(Crashes(network.clone()));
    let end = has_ended.clone();
    let main = move |sim: SimHandle| async move {
        let handle = sim.clone();
        let boot = Arc::new(move |env: Env| {
            let network = network.clone();
            let sim = handle.clone();
            let end = end.clone();
            Box::pin(async move {
                let host = network.attach(&env);
                match env.id() {
                    SERVER => serve(env, host).await,
                    _ => test(Dialler { env, host, sim, network }).await,
                }
                *lock(&end) = true;
            }) as _
        });
        for node in [SERVER, CLIENT] {
            sim.add_node(node, Default::default(), boot.clone());
            sim.execute(SimCommand::Boot { node });
        }
        sim.sleep(Duration::from_secs(3_000)).await;
    };
    let net = NetConditions::default();
    let limits = RunLimits { time: SimDuration::secs(3_600), ..RunLimits::default() };
    let run = move || {
        labrpc::sim::run(Setup { seed, schedule: seed, net, limits, observer }, main).outcome
    };
    std::thread::spawn(run).join().unwrap().unwrap();
    assert!(*lock(&has_ended), "the client still waits, with seed {seed}");
}

#[test]
fn all_bytes_arrive_once_and_in_order_whatever_the_network_does() {
    for seed in 0..40 {
        as_client(seed, |it| async move {
            let delay = DurationRange::millis(1, 400);
            let drop = 300_000;
            let duplicate = 200_000;
            it.sim.execute(SimCommand::Net(NetConditions {
                delay,
                drop,
                duplicate,
                ..Default::default()
            }));
            let sent = Vec::from_iter((0..100_000u32).flat_map(u32::to_le_bytes));
            let stream = Arc::new(it.dial(ECHO).await.unwrap());
            let mut echoed = Vec::new();
            let writer = stream.clone();
            let bytes = sent.clone();
            it.env.spawn(async move {
                write(&writer, &bytes).await.unwrap();
                writer.shut_down_writing();
            });
            while let part @ [_, ..] = &read(&stream).await.unwrap()[..] {
                echoed.extend_from_slice(part);
            }
            assert!(echoed == sent);
        });
    }
}

#[test]
fn some_reads_return_only_a_part_of_what_has_arrived() {
    as_client(0, |it| async move {
        let stream = it.dial(ECHO).await.unwrap();
        loop {
            write(&stream, b"hello").await.unwrap();
            it.env.sleep(Duration::from_secs(1)).await;
            if read(&stream).await.unwrap() != b"hello" {
                break;
            }
        }
    });
}

#[test]
fn a_writer_waits_for_a_peer_that_does_not_read() {
    as_client(0, |it| async move {
        let stream = it.dial(DEAF).await.unwrap();
        write(&stream, &vec![0; 128 << 10]).await.unwrap();
        it.env.sleep(Duration::from_secs(60)).await;
        let context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(stream.poll_write(&context, b"x").is_pending());
    });
}

#[test]
fn the_machine_of_a_killed_process_closes_resets_and_refuses_at_once() {
    as_client(0, |it| async move {
        let idle = it.dial(ECHO).await.unwrap();
        let unread = it.dial(DEAF).await.unwrap();
        write(&unread, b"x").await.unwrap();
        it.env.sleep(Duration::from_secs(1)).await;
        it.sim.execute(SimCommand::Crash { node: SERVER, power: false });
        assert_eq!(it.timed(read(&idle)).await, (Ok(Vec::new()), 0));
        assert_eq!(it.timed(read(&unread)).await, (Err(StreamError::Reset), 0));
        assert!(matches!(it.timed(it.dial(ECHO)).await, (Err(StreamError::Refused), 0)));
    });
}

#[test]
fn an_address_reaches_only_its_listener() {
    as_client(0, |it| async move {
        for refused in ["10.0.0.1:8", "10.0.0.1:11", LOCAL] {
            assert_eq!(it.dial(refused).await.err(), Some(StreamError::Refused));
        }
        assert_eq!(it.dial("192.0.2.1:7").await.err(), Some(StreamError::Unreachable));
        let listen = |address: &str| it.host.listen(address.parse().unwrap());
        let _both = [listen("127.0.0.1:5").unwrap(), listen("10.0.0.2:5").unwrap()];
        assert_eq!(listen("0.0.0.0:5").err(), Some(StreamError::AddressInUse));
        assert_eq!(listen(ECHO).err(), Some(StreamError::AddressNotAvailable));
        assert!(it.dial("127.0.0.1:5").await.is_ok());

        it.network.share_localhost();
        it.sim.execute(SimCommand::Crash { node: SERVER, power: false });
        it.sim.execute(SimCommand::Boot { node: SERVER });
        it.env.sleep(Duration::from_secs(1)).await;
        assert!(it.dial(LOCAL).await.is_ok());
        assert_eq!(it.dial("127.0.0.2:5").await.err(), Some(StreamError::Refused));
    });
}

const SECOND: Duration = Duration::from_secs(1);

fn keep_alive_as_in_go(options: &mut KeepAlive) {
    *options = KeepAlive { is_enabled: true, idle: 15 * SECOND, interval: 15 * SECOND, probes: 9 };
}

fn is_silent(stream: &ByteStream) -> bool {
    stream.poll_readable(&std::task::Context::from_waker(std::task::Waker::noop())).is_pending()
}

#[test]
fn only_keep_alive_or_a_write_reveals_a_half_open_connection() {
    as_client(0, |it| async move {
        let plain = it.dial(ECHO).await.unwrap();
        let probing = it.dial(ECHO).await.unwrap();
        probing.set_keep_alive(keep_alive_as_in_go);
        it.env.sleep(600 * SECOND).await;
        assert!(is_silent(&probing), "a live peer answers the probes");

        it.sim.execute(SimCommand::Crash { node: SERVER, power: true });
        it.sim.execute(SimCommand::Boot { node: SERVER });
        assert!(matches!(it.timed(read(&probing)).await, (Err(StreamError::Reset), 0..=15)));
        it.env.sleep(600 * SECOND).await;
        assert!(is_silent(&plain));
        write(&plain, b"x").await.unwrap();
        assert_eq!(it.timed(read(&plain)).await, (Err(StreamError::Reset), 0));
    });
}

#[test]
fn connections_to_a_silent_machine_time_out_as_on_linux() {
    as_client(0, |it| async move {
        let idle = it.dial(ECHO).await.unwrap();
        let busy = it.dial(ECHO).await.unwrap();
        it.sim.execute(SimCommand::Crash { node: SERVER, power: true });
        idle.set_keep_alive(keep_alive_as_in_go);
        assert_eq!(it.timed(read(&idle)).await, (Err(StreamError::TimedOut), 150));
        write(&busy, b"x").await.unwrap();
        assert_eq!(it.timed(read(&busy)).await, (Err(StreamError::TimedOut), 924));
        assert!(matches!(it.timed(it.dial(ECHO)).await, (Err(StreamError::TimedOut), 127)));
    });
}

#[test]
fn the_network_resets_a_connection_between_live_processes_and_the_error_comes_once() {
    as_client(0, |it| async move {
        let stream = it.dial(ECHO).await.unwrap();
        it.network.set_fault_chances(FaultChances { reset: 1_000_000, failed_lookup: 0 });
        write(&stream, b"x").await.unwrap();
        assert_eq!(read(&stream).await, Err(StreamError::Reset));
        assert_eq!(read(&stream).await, Ok(Vec::new()));
        assert_eq!(write(&stream, b"x").await, Err(StreamError::BrokenPipe));
    });
}

#[test]
fn the_second_write_after_the_peers_close_is_a_broken_pipe() {
    as_client(0, |it| async move {
        let stream = it.dial(RUDE).await.unwrap();
        assert_eq!(read(&stream).await, Ok(Vec::new()));
        write(&stream, b"x").await.unwrap();
        it.env.sleep(SECOND).await;
        assert_eq!(write(&stream, b"x").await, Err(StreamError::BrokenPipe));
    });
}

#[test]
fn a_close_without_lingering_and_a_closed_listener_reset_their_peers() {
    as_client(0, |it| async move {
        let listener = it.host.listen("0.0.0.0:5".parse().unwrap()).unwrap();
        let accepted = it.dial("10.0.0.2:5").await.unwrap();
        let waiting = it.dial("10.0.0.2:5").await.unwrap();
        poll_fn(|context| listener.poll_accept(context)).await.set_reset_on_close(true);
        assert_eq!(read(&accepted).await, Err(StreamError::Reset));
        drop(listener);
        assert_eq!(read(&waiting).await, Err(StreamError::Reset));
    });
}

#[test]
fn a_listener_with_a_full_backlog_ignores_new_connections() {
    as_client(0, |it| async move {
        let mut waiting = Vec::new();
        for _ in 0..=4_096 {
            waiting.push(it.dial(DEAF).await.unwrap());
        }
        assert_eq!(it.dial(DEAF).await.err(), Some(StreamError::TimedOut));
    });
}

#[test]
fn a_blocked_writer_and_a_half_close_notice_a_reboot_without_keep_alive() {
    as_client(0, |it| async move {
        let blocked = it.dial(DEAF).await.unwrap();
        let closing = it.dial(DEAF).await.unwrap();
        write(&blocked, &vec![0; 128 << 10]).await.unwrap();
        it.env.sleep(SECOND).await;
        it.sim.execute(SimCommand::Crash { node: SERVER, power: true });
        it.sim.execute(SimCommand::Boot { node: SERVER });
        assert_eq!(write(&blocked, b"x").await, Err(StreamError::Reset));
        closing.shut_down_writing();
        assert_eq!(read(&closing).await, Err(StreamError::Reset));
    });
}

#[test]
fn the_close_of_a_killed_process_arrives_after_a_partition() {
    as_client(0, |it| async move {
        let stream = it.dial(ECHO).await.unwrap();
        let from = [SERVER].into_iter().collect();
        let to = [CLIENT].into_iter().collect();
        it.sim.execute(SimCommand::Cut { from, to });
        it.sim.execute(SimCommand::Crash { node: SERVER, power: false });
        it.env.sleep(5 * SECOND).await;
        assert!(is_silent(&stream));
        it.sim.execute(SimCommand::Heal { from, to });
        assert_eq!(it.timed(read(&stream)).await, (Ok(Vec::new()), 0));
    });
}

#[test]
fn the_kernel_of_a_paused_process_accepts_connections_and_data() {
    as_client(0, |it| async move {
        it.env.sleep(SECOND).await;
        it.sim.execute(SimCommand::Pause { node: SERVER });
        let stream = it.dial(ECHO).await.unwrap();
        write(&stream, b"x").await.unwrap();
        it.env.sleep(1_000 * SECOND).await;
        assert!(is_silent(&stream), "there is neither an echo nor a timeout");
        it.sim.execute(SimCommand::Resume { node: SERVER });
        assert_eq!(it.timed(read(&stream)).await, (Ok(b"x".to_vec()), 0));
    });
}

#[test]
fn lookups_fail_by_chance_except_for_the_own_name() {
    as_client(0, |it| async move {
        let failures = |node| (0..100).filter(|_| it.host.look_up(node).is_none()).count();
        assert_eq!(failures(SERVER), 0);
        it.network.set_fault_chances(FaultChances { reset: 0, failed_lookup: 500_000 });
        assert!((25..75).contains(&failures(SERVER)));
        assert_eq!(failures(CLIENT), 0);
    });
}

#[test]
fn a_server_that_restarts_with_a_new_address_is_unreachable_at_the_old_one() {
    as_client(0, |it| async move {
        it.network.change_addresses();
        assert!(it.dial(ECHO).await.is_ok());
        it.sim.execute(SimCommand::Crash { node: SERVER, power: false });
        it.sim.execute(SimCommand::Boot { node: SERVER });
        it.env.sleep(SECOND).await;
        assert_eq!(it.dial(ECHO).await.err(), Some(StreamError::Unreachable));
        let new = format!("{}:7", it.host.look_up(SERVER).unwrap());
        assert!(it.dial(&new).await.is_ok());
    });
}

#[test]
fn a_connection_can_start_from_any_free_address_of_its_node() {
    as_client(0, |it| async move {
        let from = |at: &str| it.host.connect_from(at.parse().unwrap(), ECHO.parse().unwrap());
        let stream = from("0.0.0.0:5").unwrap();
        assert_eq!(stream.addresses().unwrap()[0].to_string(), "10.0.0.2:5");
        assert_eq!(from("10.0.0.2:5").err(), Some(StreamError::AddressInUse));
        assert_eq!(from("10.0.0.1:0").err(), Some(StreamError::AddressNotAvailable));
        assert_eq!(from("127.0.0.1:0").err(), Some(StreamError::Unreachable));
    });
}

impl Dialler {
    fn bind_datagrams(&self, peer: Option<&str>) -> DatagramSocket {
        let peer = peer.map(|it| it.parse().unwrap());
        self.host.bind_datagrams("0.0.0.0:0".parse().unwrap(), peer).unwrap()
    }

    /// Sends the numbers below `count`, waits, and returns all that has arrived.
    async fn exchange(&self, socket: &DatagramSocket, to: &str, count: u16) -> Vec<Answer> {
        for number in 0..count {
            socket.send_to(to.parse().unwrap(), &number.to_be_bytes()).unwrap();
        }
        self.env.sleep(Duration::from_secs(2)).await;
        let context = Context::from_waker(Waker::noop());
        Vec::from_iter(std::iter::from_fn(|| match socket.poll_receive(&context) {
            Poll::Ready(answer) => Some(answer.map(|(_, it)| u16::from_be_bytes([it[0], it[1]]))),
            Poll::Pending => None,
        }))
    }
}

type Answer = Result<u16, StreamError>;

#[test]
fn datagrams_are_lost_duplicated_and_reordered_with_their_messages() {
    as_client(0, |it| async move {
        let socket = it.bind_datagrams(None);
        it.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(it.exchange(&socket, ECHO, 100).await.len(), 100);
        let delay = DurationRange::millis(1, 400);
        let net = NetConditions { delay, drop: 100_000, duplicate: 100_000, ..Default::default() };
        it.sim.execute(SimCommand::Net(net));
        let answers = it.exchange(&socket, ECHO, 100).await;
        let numbers = Vec::from_iter(answers.into_iter().map(Result::unwrap));
        let distinct = BTreeSet::from_iter(&numbers).len();
        assert!((50..100).contains(&distinct) && distinct < numbers.len(), "{numbers:?}");
        assert!(!numbers.is_sorted());
    });
}

#[test]
fn only_a_connected_socket_learns_that_a_udp_port_is_closed() {
    as_client(0, |it| async move {
        let connected = it.bind_datagrams(Some(DEAF));
        it.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(it.exchange(&connected, DEAF, 1).await, [Err(StreamError::Refused)]);
        assert_eq!(it.exchange(&it.bind_datagrams(None), DEAF, 1).await, []);
    });
}

#[test]
fn a_udp_socket_for_an_outside_address_has_the_address_of_its_node() {
    as_client(0, |it| async move {
        let socket = it.bind_datagrams(Some("192.0.2.1:53"));
        assert_eq!(socket.address().ip().to_string(), "10.0.0.2");
        assert_eq!(it.exchange(&socket, "192.0.2.1:53", 1).await, []);
    });
}

#[test]
fn a_full_udp_buffer_drops_new_datagrams() {
    as_client(0, |it| async move {
        let socket = it.bind_datagrams(None);
        let own = format!("127.0.0.1:{}", socket.address().port());
        assert_eq!(it.exchange(&socket, &own, 1_000).await, Vec::from_iter((0..277).map(Ok)));
    });
}

#[test]
fn a_late_reply_does_not_reach_the_next_udp_socket() {
    as_client(0, |it| async move {
        it.env.sleep(Duration::from_secs(1)).await;
        it.bind_datagrams(None).send_to(ECHO.parse().unwrap(), b"late").unwrap();
        assert_eq!(it.exchange(&it.bind_datagrams(None), ECHO, 1).await, [Ok(0)]);
    });
}
