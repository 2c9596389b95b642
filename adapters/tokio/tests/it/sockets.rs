//! TCP, UDP and host names. The package `sim-streams` tests more faults.

use crate::lab::{assert_has, keep_alive, run, run_servers, sleep, verdict};
use sim::prelude::*;
use sim_tokio::TokioService;
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};

#[test]
fn more_than_a_window_arrives_in_order_and_then_ends() {
    let said = run(|| async {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        let mut near = TcpStream::connect("s1:7").await?;
        let (mut far, peer) = listener.accept().await?;
        assert_eq!(peer, near.local_addr()?);
        let (sent, mut got) = (Vec::from_iter((0..75_000).flat_map(u32::to_le_bytes)), Vec::new());
        let write = async { near.write_all(&sent).await.and(near.shutdown().await) };
        tokio::try_join!(write, far.read_to_end(&mut got))?;
        Ok(format!("{} {}", near.peer_addr()?, got == sent))
    });
    assert_eq!(said, "10.0.0.1:7 true");
}

#[test]
fn a_bad_address_has_its_kind_of_error() {
    let said = run(|| async {
        let _first = TcpListener::bind("localhost:7").await?;
        let mut errors = Vec::from_iter(TcpListener::bind("0.0.0.0:7").await.err());
        for address in ["s1:7", "s2:7", "s1"] {
            errors.extend(TcpStream::connect(address).await.err());
        }
        Ok(format!("{:?}", Vec::from_iter(errors.iter().map(|it| it.kind()))))
    });
    assert_eq!(said, "[AddrInUse, ConnectionRefused, Uncategorized, InvalidInput]");
}

#[test]
fn a_name_can_change_its_address_and_fail_to_resolve() {
    let faults = [
        (50, Action::Crash { who: Selector::s(2), power: false }),
        (60, Action::Restart(Selector::All)),
        // Lookups fail from the first event of the workload on.
        (1_010, Action::Pause(Selector::s(2))),
    ];
    let edit = |plan: &mut Plan| {
        plan.set("address_changes", 1).set("name_failures", 1_000_000);
    };
    let said = run_servers(2, &faults, edit, 0, |node| async move {
        if node.index() == 1 {
            return pending().await;
        }
        let old = Vec::from_iter(lookup_host("s2:7").await?);
        sleep(100).await;
        let new = Vec::from_iter(lookup_host("s2:7").await?);
        sleep(1_000).await;
        let error = TcpStream::connect("s2:7").await.map(drop).unwrap_err();
        Ok(format!("{old:?} {new:?} {error}"))
    });
    assert_has(&said, "[10.0.0.2:7] [10.0.1.2:7]");
    assert_has(&said, "Temporary failure in name resolution");
}

#[test]
fn only_keep_alive_detects_a_peer_that_has_lost_power() {
    let faults = [(100, Action::Crash { who: Selector::s(2), power: true })];
    let longer = |plan: &mut Plan| {
        plan.sleep(SimDuration::secs(30));
    };
    let said = run_servers(2, &faults, longer, 0, |node| async move {
        let _listener = TcpListener::bind("0.0.0.0:7").await?;
        if node.index() == 1 {
            return pending().await;
        }
        sleep(10).await;
        let second = Duration::from_secs(1);
        let mut plain = TcpStream::connect("s2:7").await?;
        let mut probing = TcpStream::connect("s2:7").await?;
        keep_alive(&probing, second, 2)?;
        let error = probing.read_u8().await.unwrap_err();
        let hangs = tokio::time::timeout(20 * second, plain.read_u8()).await.is_err();
        Ok(format!("{:?} {hangs}", error.kind()))
    });
    assert_eq!(said, "TimedOut true");
}

#[test]
fn a_listener_of_ipv6_accepts_ipv4() {
    let said = run(|| async {
        let listener = TcpListener::bind("[::]:7").await?;
        let _near = TcpStream::connect("s1:7").await?;
        Ok(format!("{} {}", listener.local_addr()?, listener.accept().await?.1.ip()))
    });
    assert_eq!(said, "[::]:7 ::ffff:10.0.0.1");
}

#[test]
fn datagrams_travel_between_servers_and_can_be_lost() {
    let script = |node: sim_tokio::ServiceNode| async move {
        let socket = UdpSocket::bind("0.0.0.0:7").await?;
        sleep(10).await;
        if node.index() == 1 {
            for _ in 0..100 {
                socket.send_to(b"ping", "s1:7").await?;
            }
            return pending().await;
        }
        sleep(500).await;
        Ok(std::iter::from_fn(|| socket.try_recv(&mut [0; 4]).ok()).count().to_string())
    };
    assert_eq!(run_servers(2, &[], |_| {}, 0, script), "100");
    let lossy = run_servers(2, &[], |plan| plan.net.drop = 500_000, 0, script);
    assert!((30..70).contains(&lossy.parse::<u32>().unwrap()), "{lossy}");
}

#[test]
fn the_seed_decides_how_much_one_write_to_another_server_takes() {
    let script = |node: sim_tokio::ServiceNode| async move {
        let _listener = TcpListener::bind("0.0.0.0:7").await?;
        if node.index() == 1 {
            return pending().await;
        }
        sleep(10).await;
        Ok(TcpStream::connect("s2:7").await?.write(&[0; 20_000]).await?.to_string())
    };
    let lengths =
        BTreeSet::from_iter((0..20).map(|seed| run_servers(2, &[], |_| {}, seed, script)));
    assert_eq!(Vec::from_iter(lengths), ["16384", "20000", "4096"]);
}

#[test]
fn writes_over_a_shared_localhost_are_short_too() {
    let serve = async |node: sim_tokio::ServiceNode| {
        if node.index() == 1 {
            let _listener = TcpListener::bind("127.0.0.1:7").await?;
            return pending().await;
        }
        sleep(10).await;
        let len = TcpStream::connect("127.0.0.1:7").await?.write(&[0; 20_000]).await?;
        Err(format!("wrote {len}").into())
    };
    let service = TokioService::new("local", serve, async |_| Ok(())).servers(2).share_localhost();
    let suite = service.operation("Idle", async |(), _, _| Ok(())).suite();
    let said = String::from_iter((0..20).map(|seed| verdict(&suite, "no-faults", seed, |_| {})));
    assert_has(&said, "wrote 4096");
}
