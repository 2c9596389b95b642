//! Tests of hosts with real sockets and files, for behaviour that the simulator does not have.

use crate::machine::{
    PING, S1, S2, answers_within, can_talk, config, handshake_by_hand, introduce, localhost, pair,
    run, soon, until,
};
use futures::future::{join, join_all};
use labrpc::net::{Host, HostConfig, Limits, PeerInfo, QueueLimit, Secret, StartError, probe};
use labrpc::persister::{Persister, RecoveryError};
use labrpc::{CallError, DiskError, Event, Index, Kind, NodeId, Role, Term};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Whether `one` gets no reply from `two` within 300 ms. That is enough for several connection
/// attempts, because each fails immediately.
async fn cannot_talk(one: &Host, two: &Host) -> bool {
    !answers_within(Duration::from_millis(300), one, two).await
}

#[test]
fn a_client_without_an_address_gets_replies() {
    run(|_| async {
        let server = Host::start(config(S1)).unwrap();
        let client = Host::start(HostConfig::new(NodeId(100), 7)).unwrap();
        introduce(&client, &server);
        assert!(can_talk(&client, &server).await);
        assert_eq!(client.local_addr(), None);
        assert_eq!(client.env().disk().read("f").await, Err(DiskError::NoDirectory));
        assert_eq!(
            client.counters().peers[&S1].connections,
            1,
            "one connection carries requests and replies"
        );
        server.env().send(NodeId(100), PING, vec![1]);
        assert_eq!(server.counters().without_address, 1);
    });
}

#[test]
fn a_linked_host_is_reached_without_a_socket_until_it_stops() {
    run(|_| async {
        let server = Host::start(HostConfig::new(S1, 7)).unwrap();
        let client = Host::start(HostConfig::new(NodeId(100), 7)).unwrap();
        client.link_to(&server);
        let (caller, callee) = (client.env(), server.env());
        let deadline = caller.now() + Duration::from_secs(60);
        let calls = (0..50).map(|nth| caller.call(S1, PING, vec![nth], deadline));
        let serve_backwards = async {
            let mut requests = Vec::new();
            for nth in 0..50 {
                let request = soon(&callee, callee.accept()).await;
                assert_eq!((request.from, request.body[0]), (NodeId(100), nth));
                requests.push(request);
            }
            requests.iter().rev().for_each(|request| callee.reply(request, request.body.clone()));
        };
        let (replies, ()) = join(join_all(calls), serve_backwards).await;
        assert!(replies.into_iter().map(|reply| reply.unwrap()[0]).eq(0..50));
        client.set_peer(S1, "127.0.0.1:1");
        assert!(cannot_talk(&client, &server).await, "the address replaces the link");
        client.link_to(&server);
        assert!(can_talk(&client, &server).await);
        server.stop().await;
        let deadline = caller.now() + Duration::from_millis(20);
        assert_eq!(caller.call(S1, PING, vec![0], deadline).await, Err(CallError::Deadline));
        client.stop().await;
    });
}

#[test]
fn nodes_of_different_clusters_reject_each_other_and_log_the_reason() {
    run(|logs| async move {
        let (one, two) = pair(config(S1), HostConfig { cluster: 9, ..config(S2) });
        assert!(cannot_talk(&one, &two).await);
        let address = two.local_addr().unwrap();
        logs.one(&format!(
            "peer S2 at {address} belongs to cluster 9, but this node belongs to cluster 7: check"
        ));
        assert!(
            logs.count("belongs to cluster 7, but this node belongs to cluster 9: check") >= 1,
            "{logs:?}"
        );
        let counters = one.counters().peers[&S2];
        assert!(counters.connections == 0 && counters.unreachable >= 1, "{counters:?}");
        assert!(two.counters().turned_away >= 1);
    });
}

#[test]
fn nodes_can_communicate_only_with_the_same_secret() {
    run(|logs| async move {
        let with =
            |id, secret: &str| HostConfig { secret: Some(Secret::new(secret)), ..config(id) };
        let (one, two) = pair(with(S1, "sixteen bytes or more"), with(S2, "sixteen bytes or more"));
        assert!(can_talk(&one, &two).await && can_talk(&two, &one).await);
        let (one, two) = pair(with(S1, "sixteen bytes or more"), with(S2, "and these are others"));
        assert!(cannot_talk(&one, &two).await);
        let other = "has a different shared secret";
        logs.one(&format!("peer S2 at {} {other}", two.local_addr().unwrap()));
        assert!(logs.count(other) >= 2, "both sides log it: {logs:?}");
        let (one, two) = pair(config(S1), with(S2, "sixteen bytes or more"));
        assert!(cannot_talk(&one, &two).await);
        assert!(logs.count("has a shared secret, but this node has none") >= 1, "{logs:?}");
        let short = Host::start(with(S1, "short")).err().unwrap().to_string();
        assert!(
            short.starts_with("the shared secret has 5 bytes")
                && short.contains("16 bytes or more"),
            "{short}"
        );
        assert!(!logs.has("sixteen"), "the log contains a secret");
    });
}

#[test]
fn an_http_client_is_rejected_with_one_log_line() {
    run(|logs| async move {
        let (one, two) = pair(config(S1), config(S2));
        let mut browser = TcpStream::connect(one.local_addr().unwrap()).await.unwrap();
        browser.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut answer = Vec::new();
        let env = one.env();
        // The connection is closed, or reset because the host did not read the whole request.
        let _ = soon(&env, browser.read_to_end(&mut answer)).await;
        assert!(answer.is_empty());
        until(&env, "it is counted", || one.counters().turned_away == 1).await;
        let line = logs.one(&format!("peer {} speaks HTTP", browser.local_addr().unwrap()));
        assert!(line.contains("nodes use separate ports"), "{line}");
        assert!(can_talk(&two, &one).await, "other peers are not affected");
    });
}

#[test]
fn silent_peers_and_excess_connections_are_rejected() {
    run(|logs| async move {
        let limits =
            Limits { connections: 1, handshake: Duration::from_millis(100), ..Limits::default() };
        let one = Host::start(HostConfig { limits, ..config(S1) }).unwrap();
        let (env, address) = (one.env(), one.local_addr().unwrap());
        let mut mute = TcpStream::connect(address).await.unwrap();
        assert_eq!(
            soon(&env, mute.read(&mut [0; 8])).await.unwrap(),
            0,
            "the connection is closed"
        );
        logs.one(&format!(
            "peer {} did not finish the handshake within 100ms",
            mute.local_addr().unwrap()
        ));

        let _first = handshake_by_hand(address).await;
        let mut second = TcpStream::connect(address).await.unwrap();
        assert_eq!(soon(&env, second.read(&mut [0; 8])).await.unwrap(), 0);
        logs.one(&format!(
            "peer {} was rejected: the limit of 1 connections",
            second.local_addr().unwrap()
        ));
        assert_eq!(one.counters().turned_away, 2);
    });
}

/// Only the called node may reply, even if another peer guesses the number of the call.
#[test]
fn a_reply_on_the_wrong_connection_closes_it() {
    run(|logs| async move {
        let one = Host::start(config(S1)).unwrap();
        let mut hostile = handshake_by_hand(one.local_addr().unwrap()).await;
        let mut frame = Vec::new();
        labgob::frame::append(
            &mut frame,
            &[&[2u8][..], &1u64.to_le_bytes(), &PING.hash().to_le_bytes()].concat(),
        );
        hostile.write_all(&frame).await.unwrap();
        assert_eq!(soon(&one.env(), hostile.read(&mut [0; 8])).await.unwrap(), 0);
        until(&one.env(), "the error is logged", || logs.has("unexpected message direction Reply"))
            .await;
    });
}

#[test]
fn a_port_in_use_is_an_error_that_says_what_to_do() {
    run(|_| async {
        let home = tempfile::tempdir().unwrap();
        let one = Host::start(config(S1)).unwrap();
        let address = one.local_addr().unwrap();
        let again = || {
            Host::start(HostConfig {
                listen: Some(address),
                dir: Some(home.path().join("d")),
                ..config(S1)
            })
        };
        let error = again().err().expect("the port is taken");
        assert!(matches!(&error, StartError::Listen { address: named, .. } if *named == address));
        let said = error.to_string();
        assert!(
            said.contains(&address.to_string())
                && said.contains("another process uses this port: stop that process"),
            "{said}"
        );
        assert!(!home.path().join("d").exists(), "a failed start creates no files");
        one.stop().await;
        assert_eq!(again().unwrap().local_addr(), Some(address), "the port is free again");
    });
    let error = Host::start(HostConfig::new(S1, 7)).err().unwrap();
    assert!(matches!(error, StartError::NoRuntime), "{error}");
}

#[test]
fn messages_to_an_unreachable_peer_are_dropped_and_the_connection_recovers() {
    run(|logs| async move {
        let (one, two) = pair(config(S1), config(S2));
        assert!(can_talk(&one, &two).await);
        let address = two.local_addr().unwrap();
        two.stop().await;
        drop(two);
        let env = one.env();
        until(&env, "the peer is unreachable", || {
            env.send(S2, PING, vec![1]);
            one.counters().peers[&S2].unreachable > 10
        })
        .await;
        let away = one.counters().peers[&S2];
        assert_eq!(away.connections, 1, "{away:?}");
        assert_eq!(
            logs.count(&format!("peer S2 at {address} cannot be reached")),
            1,
            "it is logged once: {logs:?}"
        );
        let two = Host::start(HostConfig { listen: Some(address), ..config(S2) }).unwrap();
        let back = two.env();
        env.spawn({
            let env = env.clone();
            async move {
                loop {
                    env.send(S2, PING, vec![200]);
                    env.sleep(Duration::from_millis(5)).await;
                }
            }
        });
        soon(&env, async { while back.recv().await.body[0] != 200 {} }).await;
        assert_eq!(one.counters().peers[&S2].connections, 2);
    });
}

#[test]
fn a_full_queue_drops_and_counts_the_newest_messages() {
    run(|_| async {
        // This listener never answers the handshake, so accepted messages stay in the queue.
        let mute = TcpListener::bind(localhost()).await.unwrap();
        let limits =
            Limits { queue: QueueLimit { messages: 10, bytes: 1_000 }, ..Limits::default() };
        let one = Host::start(HostConfig { limits, ..config(S1) }).unwrap();
        one.set_peer(S2, mute.local_addr().unwrap().to_string());
        let env = one.env();
        (0..25).for_each(|n| env.send(S2, PING, vec![n]));
        let counters = one.counters().peers[&S2];
        assert_eq!((counters.sent, counters.overflowed, counters.bytes), (10, 15, 10));

        // The peer gets a new address. The messages queued for the old one are dropped.
        let two = Host::start(config(S2)).unwrap();
        introduce(&one, &two);
        env.send(S2, PING, vec![100]);
        assert_eq!(soon(&env, two.env().recv()).await.body[0], 100);
        env.send(S2, PING, vec![0; Limits::default().frame + 1]);
        assert_eq!(
            one.counters().peers[&S2].overflowed,
            16,
            "a message above the size limit is not sent"
        );
    });
}

#[test]
fn a_slow_reader_loses_excess_messages_and_counts_them() {
    run(|_| async {
        let limits =
            Limits { inbox: QueueLimit { messages: 10, bytes: 1_000 }, ..Limits::default() };
        let (one, two) = pair(config(S1), HostConfig { limits, ..config(S2) });
        let (env, slow) = (one.env(), two.env());
        (0..25).for_each(|n| env.send(S2, PING, vec![n]));
        until(&env, "all have arrived", || two.counters().received == 25).await;
        assert_eq!(two.counters().overflowed, 15);
        let kept: Vec<u8> =
            std::iter::from_fn(|| slow.try_recv()).map(|message| message.body[0]).collect();
        assert_eq!(kept, (0..10).collect::<Vec<_>>());
    });
}

#[test]
fn a_late_reply_is_counted() {
    run(|_| async {
        let (one, two) = pair(config(S1), config(S2));
        let (env, server) = (one.env(), two.env());
        let outcome = env.call(S2, PING, vec![1], env.now() + Duration::from_millis(50)).await;
        assert_eq!(outcome, Err(CallError::Deadline));
        let request = soon(&env, server.accept()).await;
        server.reply(&request, vec![2]);
        until(&env, "the late reply is counted", || one.counters().late_replies == 1).await;
    });
}

#[test]
fn a_directory_has_one_owner_and_numbers_its_boots() {
    run(|_| async {
        let home = tempfile::tempdir().unwrap();
        let start =
            || Host::start(HostConfig { dir: Some(home.path().into()), ..config(S1) }).unwrap();
        let one = start();
        let opened = Persister::open(one.env().disk(), "S1", None).await;
        assert!(opened.is_ok());
        let two = start();
        assert_eq!((one.env().boot().0, two.env().boot().0), (1, 2));
        let refused = Persister::open(two.env().disk(), "S1", None).await.err();
        assert_eq!(refused, Some(RecoveryError::Disk(DiskError::Locked)));
        one.stop().await;
        assert_eq!(two.env().disk().lock().await, Ok(()));
    });
    run(|_| async {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error =
            Host::start(HostConfig { dir: Some(file.path().into()), ..config(S1) }).err().unwrap();
        let said = error.to_string();
        assert!(matches!(error, StartError::Directory { .. }), "{said}");
        assert!(said.contains(&file.path().display().to_string()), "{said}");
    });
}

/// Starts a node with its files in this directory. The node knows the address of `peer`.
fn start_in(dir: &Path, id: NodeId, peer: Option<&Host>) -> Result<Host, StartError> {
    let host = Host::start(HostConfig { dir: Some(dir.into()), ..config(id) })?;
    peer.into_iter().for_each(|peer| introduce(&host, peer));
    Ok(host)
}

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[test]
fn a_node_with_an_old_or_empty_disk_is_refused_and_does_not_start_again() {
    run(|logs| async move {
        let home = tempfile::tempdir().unwrap();
        let [own, files, old, empty] =
            ["own", "files", "old", "empty"].map(|name| home.path().join(name));
        let one = start_in(&own, S1, None).unwrap();
        for boot in 1..=2 {
            let two = start_in(&files, S2, Some(&one)).unwrap();
            assert!(can_talk(&two, &one).await);
            two.stop().await;
            if boot == 1 {
                copy_files(&files, &old);
            }
        }
        // The peer still knows the boots after its own restart.
        one.stop().await;
        let one = start_in(&own, S1, None).unwrap();
        for dir in [&old, &empty] {
            let two = start_in(dir, S2, Some(&one)).unwrap();
            two.env().send(S1, PING, vec![1]);
            let why = soon(&one.env(), two.wait_until_halted()).await;
            assert!(why.contains("because it has heard from a boot 2"), "{why}");
            two.stop().await;
            let error = start_in(dir, S2, None).err().unwrap().to_string();
            assert!(error.contains("a peer has refused this node"), "{error}");
        }
        assert!(logs.count("but this node has heard from a boot 2") >= 2, "{logs:?}");
        let two = start_in(&files, S2, Some(&one)).unwrap();
        assert!(can_talk(&two, &one).await, "the original files are up to date");
    });
}

#[test]
fn of_two_processes_with_one_id_the_earlier_boot_is_refused() {
    run(|_| async {
        let home = tempfile::tempdir().unwrap();
        let [files, copy] = ["files", "copy"].map(|name| home.path().join(name));
        let one = Host::start(config(S1)).unwrap();
        let first = start_in(&files, S2, Some(&one)).unwrap();
        assert!(can_talk(&first, &one).await);
        copy_files(&files, &copy);
        let second = start_in(&copy, S2, Some(&one)).unwrap();
        assert!(can_talk(&second, &one).await, "this looks like a restart");
        let env = one.env();
        env.spawn({
            let (env, first) = (env.clone(), first.env());
            async move {
                loop {
                    first.send(S1, PING, vec![1]);
                    env.sleep(Duration::from_millis(5)).await;
                }
            }
        });
        let why = soon(&env, first.wait_until_halted()).await;
        assert!(why.contains("two processes use its id"), "{why}");
        assert!(can_talk(&second, &one).await);
    });
}

#[test]
fn disk_operations_are_counted() {
    run(|_| async {
        let home = tempfile::tempdir().unwrap();
        let host = Host::start(HostConfig { dir: Some(home.path().into()), ..config(S1) }).unwrap();
        let disk = host.env().disk();
        disk.append("f", vec![0; 100]).await.unwrap();
        // All syncs are requested before the disk can complete one, so some are merged.
        let syncs = futures::future::join_all((0..20).map(|_| disk.sync("f"))).await;
        assert!(syncs.iter().all(Result::is_ok));
        disk.sync_dir().await.unwrap();
        let before = host.counters().disk;
        assert_eq!((before.writes, before.bytes, before.dir_syncs, before.reads), (1, 100, 1, 0));
        assert!((1..=20).contains(&before.syncs));
        disk.read("f").await.unwrap();
        let after = host.counters().disk;
        assert_eq!(after.reads, 1);
        assert_eq!(
            (after.writes, after.syncs),
            (before.writes, before.syncs),
            "a read writes nothing"
        );
    });
}

#[test]
fn events_are_counted_and_logged_with_the_text_of_traces() {
    run(|logs| async move {
        let host = Host::start(config(S1)).unwrap();
        let env = host.env();
        env.emit(&Event::Role { role: Role::Leader, term: Term(3) });
        env.emit_all(&[Event::Applied { index: Index(8) }, Event::Applied { index: Index(9) }]);
        assert!(logs.one("LEADER of T3").starts_with("INFO shardlab::event"), "{logs:?}");
        assert!(logs.one("applied up to #9").starts_with("DEBUG shardlab::event"), "{logs:?}");
        let events = host.counters().events;
        assert_eq!((events["role"], events["applied"]), (1, 2));
    });
}

#[test]
fn the_host_reports_why_a_node_halted() {
    run(|logs| async move {
        let host = Host::start(config(S1)).unwrap();
        let env = host.env();
        env.spawn({
            let env = env.clone();
            async move {
                env.halt("the disk failed: replace it").await;
            }
        });
        let watch = Host::start(HostConfig::new(S2, 7)).unwrap();
        assert_eq!(
            soon(&watch.env(), host.wait_until_halted()).await,
            "the disk failed: replace it"
        );
        assert!(
            logs.one("STOPS: the disk failed: replace it").starts_with("ERROR shardlab::event"),
            "{logs:?}"
        );

        let host = Host::start(config(S1)).unwrap();
        host.env().spawn(async { panic!("on purpose") });
        let why = soon(&watch.env(), host.wait_until_halted()).await;
        assert_eq!(why, "a task of the node panicked: on purpose");
    });
}

#[test]
fn the_node_at_an_address_can_be_identified() {
    run(|logs| async move {
        let secret = Some(Secret::new("sixteen bytes and more"));
        let host = Host::start(HostConfig { secret, ..config(S1) }).unwrap();
        let address = host.local_addr().unwrap().to_string();
        let peer = probe(&address, None, Duration::from_secs(10)).await.unwrap();
        assert_eq!(peer, PeerInfo { cluster: 7, node: S1, boot: 1, has_secret: true });
        until(&host.env(), "the probe is logged", || {
            logs.has("asked for the identity of this node")
        })
        .await;
        assert_eq!(
            (host.counters().turned_away, logs.count("WARN")),
            (0, 0),
            "a probe is neither a warning nor a rejection"
        );
        let nobody = TcpListener::bind(localhost()).await.unwrap();
        let address = nobody.local_addr().unwrap().to_string();
        let why = probe(&address, None, Duration::from_millis(50)).await.unwrap_err().to_string();
        assert_eq!(why, format!("{address} did not finish the handshake within 50ms"));
        drop(nobody);
        let why = probe(&address, None, Duration::from_secs(10)).await.unwrap_err().to_string();
        assert!(why.starts_with(&format!("{address} cannot be reached")), "{why}");
    });
}

#[test]
fn the_reason_for_an_unreachable_peer_is_available_until_it_is_reachable() {
    run(|_| async {
        let secret = |words: &str| Some(Secret::new(words));
        let one =
            Host::start(HostConfig { secret: secret("sixteen bytes and more"), ..config(S1) })
                .unwrap();
        let two = Host::start(HostConfig { secret: secret("sixteen bytes or more"), ..config(S2) })
            .unwrap();
        introduce(&one, &two);
        let env = one.env();
        assert_eq!(one.unreachable_reason(S2), None, "there was no attempt yet");
        env.send(S2, PING, vec![1]);
        until(&env, "the reason is known", || one.unreachable_reason(S2).is_some()).await;
        assert!(
            one.unreachable_reason(S2).unwrap().contains("has a different shared secret"),
            "{:?}",
            one.unreachable_reason(S2)
        );
        two.stop().await;
        let two =
            Host::start(HostConfig { secret: secret("sixteen bytes and more"), ..config(S2) })
                .unwrap();
        introduce(&one, &two);
        until(&env, "the peer is reachable", || {
            env.send(S2, PING, vec![1]);
            one.unreachable_reason(S2).is_none()
        })
        .await;
    });
}

#[test]
fn admin_requests_do_not_reach_the_node() {
    const ADMIN: Kind = Kind::new("admin");
    run(|_| async {
        let (one, two) = pair(config(S1), config(S2));
        let (env, node) = (one.env(), two.env());
        let queue = two.admin_requests(ADMIN);
        let asked = env.call(S2, ADMIN, vec![1], env.now() + Duration::from_secs(10));
        let answered = async {
            let request = queue.accept().await;
            node.reply(&request, vec![2]);
        };
        let (answer, ()) = soon(&env, futures::future::join(asked, answered)).await;
        assert_eq!(answer.unwrap(), vec![2]);
        assert!(can_talk(&one, &two).await, "the node still receives other requests");
    });
}
