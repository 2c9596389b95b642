//! Unauthenticated and misbehaving peers: what the log says about them, what they cost, and that
//! the node keeps serving others.

use crate::certificates::{Authority, load};
use crate::logs::Logs;
use crate::machine::{
    PING, S1, S2, Served, can_talk, config, handshake_by_hand, introduce, pair, run, soon, until,
};
use futures::future::{Either, select};
use labrpc::net::{Host, HostConfig, Limits};
use labrpc::{NodeId, Time};
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The documented memory limit of a connection before the handshake completes.
const STRANGER: usize = 8 << 10;
/// The same limit for a peer that has started a TLS handshake.
const STRANGER_IN_TLS: usize = 80 << 10;
/// A frame header that claims a length of one gigabyte.
const GIGABYTE: [u8; 12] = *b"SL\x01\x00\x01\x02\x03\x04\x00\x00\x00\x40";

async fn served(logs: Logs, limits: Limits) -> Served {
    Served::start(logs, HostConfig { limits, ..config(S1) }, config(S2)).await
}

/// Checks that the node closes this connection without sending anything.
async fn is_closed(served: &Served, mut stream: TcpStream) {
    let heard = soon(&served.env, stream.read(&mut [0; 8])).await;
    assert!(
        heard.is_err() || heard.is_ok_and(|bytes| bytes == 0),
        "the node closed the connection"
    );
}

#[test]
fn other_protocols_are_logged_once_and_get_no_reply() {
    let first_words: [(&[u8], &str); 4] = [
        (b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "speaks HTTP"),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 and then randomness", "speaks TLS"),
        (b"SSH-2.0-OpenSSH_9.7\r\n", "does not speak the node protocol"),
        (&[0; 100], "does not speak the node protocol"),
    ];
    for (words, told) in first_words {
        run(|logs| async move {
            let served = served(logs, Limits::default()).await;
            let mut stream = TcpStream::connect(served.address).await.unwrap();
            let from = stream.local_addr().unwrap();
            stream.write_all(words).await.unwrap();
            is_closed(&served, stream).await;
            served.goes_on(&format!("peer {from} {told}")).await;
            assert_eq!(served.one.counters().turned_away, 1);
        });
    }
}

/// The deadline applies to the handshake as a whole and not to each byte.
#[test]
fn silent_and_slow_peers_have_the_same_handshake_deadline() {
    for pause in [None, Some(Duration::from_millis(20))] {
        run(|logs| async move {
            let limits = Limits { handshake: Duration::from_millis(200), ..Limits::default() };
            let served = served(logs, limits).await;
            let stream = TcpStream::connect(served.address).await.unwrap();
            let from = stream.local_addr().unwrap();
            let (mut read, mut write) = stream.into_split();
            // 75 bytes at intervals of 20 ms would take more than a second.
            let env = served.env.clone();
            let talk = async {
                let Some(pause) = pause else { return std::future::pending().await };
                for byte in b"shardlab\x04\0".iter().chain(&[0; 65]) {
                    if write.write_all(&[*byte]).await.is_err() {
                        break;
                    }
                    env.sleep(pause).await;
                }
                std::future::pending::<()>().await;
            };
            let talk = pin!(talk);
            let hang_up = pin!(async { read.read(&mut [0; 8]).await });
            let ended = soon(&served.env, select(talk, hang_up)).await;
            assert!(matches!(ended, Either::Right(_)), "the node closed the connection");
            served.goes_on(&format!("peer {from} did not finish the handshake within 200ms")).await;
        });
    }
}

#[test]
fn a_frame_header_above_the_limit_closes_the_connection_without_an_allocation() {
    let ((), cost) = testkit::gauge::peak_memory_of(|| {
        run(|logs| async move {
            let served = served(logs, Limits::default()).await;
            let mut hostile = handshake_by_hand(served.address).await;
            hostile.write_all(&GIGABYTE).await.unwrap();
            is_closed(&served, hostile).await;
            served.goes_on(": frame of 1073741824 bytes, but at most").await;
        });
    });
    assert!(cost < 1 << 20, "{cost} bytes were allocated, including those of both nodes");
}

/// The node accepts a claimed length within the limit, but allocates memory only as data arrives.
#[test]
fn a_stalled_message_closes_its_connection() {
    let ((), cost) = testkit::gauge::peak_memory_of(|| {
        run(|logs| async move {
            let limits = Limits { stalled: Duration::from_millis(300), ..Limits::default() };
            let served = served(logs, limits).await;
            let mut hostile = handshake_by_hand(served.address).await;
            let header =
                [&b"SL\x01\x00\x01\x02\x03\x04"[..], &(60u32 << 20).to_le_bytes()].concat();
            hostile.write_all(&header).await.unwrap();
            let drip = async {
                while hostile.write_all(b".").await.is_ok() {
                    served.env.sleep(Duration::from_millis(20)).await;
                }
            };
            soon(&served.env, drip).await;
            served.goes_on(": a message stalled: less than 64 KiB arrived in 300ms").await;
        });
    });
    assert!(cost < 1 << 20, "{cost} bytes were allocated, including those of both nodes");
}

/// A large message may take any amount of time as long as it makes progress.
#[test]
fn a_large_message_over_a_slow_connection_arrives() {
    run(|logs| async move {
        let limits = Limits { stalled: Duration::from_secs(1), ..Limits::default() };
        let served = served(logs, limits).await;
        let mut slow = handshake_by_hand(served.address).await;
        let body = vec![7; 6 * (96 << 10)];
        let mut frame = Vec::new();
        // A one-way message, so the call number is 0.
        let head = [&[0u8][..], &0u64.to_le_bytes(), &PING.hash().to_le_bytes()].concat();
        labgob::frame::append(&mut frame, &[head, body.clone()].concat());
        for piece in frame.chunks(96 << 10) {
            slow.write_all(piece).await.unwrap();
            served.env.sleep(Duration::from_millis(250)).await;
        }
        assert_eq!(soon(&served.env, served.env.recv()).await.body, body);
        // The connection may be silent between two messages.
        served.env.sleep(Duration::from_millis(1_200)).await;
        assert_eq!(served.logs.count("closed the connection from"), 0);
    });
}

/// The first `bytes` bytes of the longest possible TLS handshake message.
fn endless_handshake(bytes: usize) -> Vec<u8> {
    let mut said = vec![1, 0, 0xff, 0xfb];
    said.resize(bytes, 7);
    let records = said.chunks(16 << 10);
    records
        .flat_map(|part| [&[0x16, 3, 1][..], &(part.len() as u16).to_be_bytes(), part].concat())
        .collect()
}

/// Some peers send nothing, and others send as much of a TLS handshake as a node accepts.
#[test]
fn unauthenticated_peers_of_a_tls_host_stay_within_the_documented_memory_limits() {
    const SEATS: usize = 60;
    for (said, most) in [(Vec::new(), STRANGER), (endless_handshake(65_000), STRANGER_IN_TLS)] {
        let said_each = said.len();
        run(|logs| async move {
            let authority = Authority::new("the authority");
            let with = |node| HostConfig { tls: load(&authority.of_node(node)), ..config(node) };
            let limits = Limits {
                connections: SEATS,
                handshake: Duration::from_secs(600),
                ..Limits::default()
            };
            let (one, two) = pair(HostConfig { limits, ..with(S1) }, with(S2));
            assert!(can_talk(&two, &one).await);
            let (address, before) = (one.local_addr().unwrap(), testkit::gauge::allocated_bytes());
            let (go, wait) = std::sync::mpsc::channel::<()>();
            let crowd = std::thread::spawn(move || {
                let come = |_| {
                    let mut stream = std::net::TcpStream::connect(address).unwrap();
                    let _ = std::io::Write::write_all(&mut stream, &said);
                    stream
                };
                let all: Vec<_> = (0..SEATS + 20).map(come).collect();
                let _ = wait.recv();
                drop(all);
            });
            until(&one.env(), "excess connections are rejected", || {
                one.counters().turned_away >= 21
            })
            .await;
            let cost = || usize::try_from(testkit::gauge::allocated_bytes() - before).unwrap_or(0);
            until(&one.env(), "their input is buffered", || cost() >= SEATS * said_each).await;
            let cost = cost();
            assert!(
                cost > 0 && cost <= SEATS * most,
                "{cost} bytes for {SEATS} unauthenticated peers"
            );
            assert!(can_talk(&two, &one).await, "the node still serves its peer");
            drop(go);
            crowd.join().unwrap();
            assert_eq!(two.counters().peers[&S1].connections, 1, "{logs:?}");
        });
    }
}

/// A thousand silent connections. Those above the limit are rejected and counted, but only a few
/// rejections are logged. The others stay within the documented memory limit. Existing peers are
/// not affected, and new ones can connect afterwards.
#[test]
fn a_thousand_connections_stay_within_limits_and_do_not_affect_peers() {
    const SEATS: usize = 300;
    let all = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let more = rustix::process::Rlimit { current: all.maximum, maximum: all.maximum };
    rustix::process::setrlimit(rustix::process::Resource::Nofile, more).unwrap();
    run(|logs| async move {
        let limits =
            Limits { connections: SEATS, handshake: Duration::from_secs(600), ..Limits::default() };
        let served = served(logs, limits).await;
        let (one, address, before) =
            (&served.one, served.address, testkit::gauge::allocated_bytes());
        // A separate thread, whose memory does not count as the node's.
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let crowd = std::thread::spawn(move || {
            let come = |_| std::net::TcpStream::connect(address).unwrap();
            let all: Vec<_> = (0..1_000).map(come).collect();
            let _ = wait.recv();
            drop(all);
        });
        // The other node uses one of the connections.
        let sent_away = (1_000 - (SEATS - 1)) as u64;
        until(&served.env, "excess connections are rejected", || {
            one.counters().turned_away >= sent_away
        })
        .await;
        let cost = usize::try_from(testkit::gauge::allocated_bytes() - before).unwrap_or(0);
        assert!(
            cost > 0 && cost <= SEATS * STRANGER,
            "{cost} bytes for {SEATS} unauthenticated peers"
        );
        assert!(can_talk(&served.two, one).await, "the node still serves its peer");
        let seconds = served.env.now().since(Time::ZERO).as_secs() as usize;
        let lines = served.logs.count("WARN shardlab::net");
        assert!(
            (16..=17 + seconds).contains(&lines),
            "{lines} lines in {seconds} s: {:?}",
            served.logs
        );
        assert!(
            served.logs.has("was rejected: the limit of 300 connections is reached"),
            "{:?}",
            served.logs
        );
        drop(go);
        crowd.join().unwrap();
        let three = Host::start(config(NodeId(3))).unwrap();
        introduce(&three, one);
        assert!(can_talk(&three, one).await, "new peers can connect again");
        assert!(can_talk(&served.two, one).await);
        assert_eq!(
            served.two.counters().peers[&S1].connections,
            1,
            "the original connection is still in use"
        );
        assert_eq!(
            one.counters().turned_away,
            sent_away,
            "closing an accepted connection is not a rejection"
        );
    });
}
