//! A watch that gets no changes is not woken, and takes little memory.

use crate::http::HttpCluster;
use crate::sandbox::{Sandbox, TIMEOUT, args, free_http_ports};
use futures::stream::{FuturesUnordered, StreamExt};
use server::ClusterConfig;
use server::client::{Client, ClientOptions};
use std::cell::Cell;
use std::future::poll_fn;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::pin::pin;

const WATCHES: u64 = 200;

#[test]
fn changes_of_other_keys_advance_a_watch_without_waking_it() {
    let cluster = HttpCluster::small("idle-watch-wakeups", 1);
    let config = ClusterConfig::load(&cluster.sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoints = [config.find("m1").unwrap().address.clone()];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = ClientOptions { timeout: TIMEOUT, ..ClientOptions::default() };
        let client = Client::connect(&endpoints, options).await.unwrap();
        let mut idle = client.watch("idle", None).await.unwrap();
        let mut busy = client.watch("busy", None).await.unwrap();
        let polls = Cell::new(0);
        // This set polls its future only when that was woken.
        let mut waiting = FuturesUnordered::from_iter([async {
            let mut next = pin!(idle.next());
            poll_fn(|context| {
                polls.update(|polls| polls + 1);
                next.as_mut().poll(context)
            })
            .await
        }]);
        let writes = async {
            for nth in 0..10 {
                client.put(format!("busy{nth}"), "v").await.unwrap();
                busy.next().await.unwrap();
            }
        };
        tokio::select! {
            event = waiting.next() => panic!("the idle watch got {event:?}"),
            () = writes => drop(waiting),
        }
        assert_eq!(polls.get(), 1);
        assert_eq!(idle.cursor(), busy.cursor());
    });
}

#[test]
fn an_idle_watcher_takes_little_more_memory_than_its_connection() {
    let mut sandbox = Sandbox::new("idle-watch-memory");
    let port = free_http_ports();
    let up = format!("cluster up --groups 1 --replicas 1 --http {port} --dir data");
    sandbox.start_cluster(&args(&up), "up");
    let watch = |nth| {
        let mut stream = TcpStream::connect(("127.0.0.1", port + 1)).unwrap();
        let request = format!("GET /v1/watch/app{nth}/ HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 200");
        stream
    };
    let mut streams = Vec::from_iter((0..20).map(watch));
    let before = sandbox.memory_bytes("m1", "RssAnon");
    streams.extend((20..20 + WATCHES).map(watch));
    let each = sandbox.memory_bytes("m1", "RssAnon").saturating_sub(before) / WATCHES;
    assert!(each < 80_000, "{each} bytes for each watcher");
}
