//! The watches of one client share their requests.

use crate::sandbox::{Sandbox, TIMEOUT, args};
use futures::future::{join, join_all, try_join_all};
use server::ClusterConfig;
use server::client::{Client, ClientOptions};
use shardlab::shardkv::KINDS;
use std::time::{Duration, Instant};

const WATCHES: usize = 1_000;
const SHARDS: f64 = 4.0;

async fn reads(client: &Client) -> u64 {
    let status = client.status(client.find("g1-1").unwrap().id, TIMEOUT).await.unwrap();
    status.counters.messages[KINDS.query.name()].received
}

#[test]
fn a_thousand_watches_cost_a_group_no_more_requests_than_one_busy_watch() {
    let mut sandbox = Sandbox::new("many-watches");
    let up = "cluster up --groups 1 --replicas 1 --shards 4 --dir data";
    sandbox.start_cluster(&args(up), "up");
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoints = [config.find("m1").unwrap().address.clone()];
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let options = ClientOptions { timeout: TIMEOUT, ..ClientOptions::default() };
        let client = Client::connect(&endpoints, options).await.unwrap();
        let watches = try_join_all((0..WATCHES).map(|_| client.watch("w", None)));
        let mut watches = watches.await.unwrap();
        let (start, before) = (Instant::now(), reads(&client).await);
        let write = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            client.put("other", "v").await.unwrap();
            client.put("w", "v").await.unwrap();
        };
        let (events, ()) = join(join_all(watches.iter_mut().map(|it| it.next())), write).await;
        assert!(events.into_iter().all(|event| event.unwrap().change.key == "w"));
        let rate = (reads(&client).await - before) as f64 / start.elapsed().as_secs_f64();
        assert!(rate < 250.0 * SHARDS, "{rate} requests per second");
    });
}
