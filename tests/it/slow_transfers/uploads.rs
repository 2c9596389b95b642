//! A client waits for its large write on a link that is slower than transfers assume.

use super::{CLIENT, CarriedBytes, MEGABYTE, SlowLinks, boot, key, value};
use crate::world::controller::{Master, masters};
use crate::world::{Cluster, run_observed};
use labrpc::sim::{NetConditions, SimHandle};
use labrpc::{Env, NodeId};
use shardlab::raft;
use shardlab::ring::{Member, RingClerk, RingConfig, RingServer, WriteRequest};
use shardlab::shardkv::{Clerk, GroupConfig, GroupSettings, RetryPolicy, Server};
use shardlab::shardmaster::{GroupId, MasterClerk};
use std::time::Duration;

const SERVER: NodeId = NodeId(11);
const TIMEOUT: Duration = Duration::from_secs(30);

fn at_400_kbit<F: Future<Output = ()>>(test: impl Fn(SlowLinks) -> F + Copy + Send + 'static) {
    let main = move |lab: SimHandle| async move {
        let client = boot(&lab, CLIENT, std::future::ready).await;
        let client = client.lock().unwrap().take().unwrap();
        test(SlowLinks { since: lab.now(), lab, rate: 50_000, client }).await;
    };
    run_observed(1, NetConditions::default(), CarriedBytes::default(), main);
}

#[test]
fn a_group_of_one_server_gets_a_large_value_once() {
    at_400_kbit(|mut links| async move {
        Cluster::<Master<16>>::of(&links.lab, 3).start();
        let start = |env: Env| async move {
            let config = GroupConfig {
                raft: raft::Config::new(SERVER, vec![SERVER]),
                options: raft::DriverOptions::new("server"),
                service: Default::default(),
                settings: GroupSettings { group: GroupId(1), ..Default::default() },
                masters: masters().into(),
                timing: Default::default(),
            };
            Server::boot(env, config, None).await.unwrap()
        };
        let _server = boot(&links.lab, SERVER.0, start).await;
        let policy = RetryPolicy { deadline: TIMEOUT, ..RetryPolicy::default() };
        let mut master = MasterClerk::new(links.client.clone(), masters(), policy);
        master.join([(GroupId(1), vec![SERVER])]).await.unwrap();
        let mut clerk = Clerk::new(links.client.clone(), masters(), policy);
        clerk.put(key(0), value(1)).await.unwrap();
        links.slow_down();
        clerk.put(key(0), value(MEGABYTE)).await.unwrap();
        links.assert_carried(MEGABYTE, |from, _| from == CLIENT).await;
    });
}

#[test]
fn a_clerk_of_a_ring_uses_its_overtime_for_a_large_value() {
    at_400_kbit(|mut links| async move {
        let start = |env: Env| async move {
            let mut config = RingConfig::new(SERVER, [(SERVER, Member::seed(1, 32))].into());
            (config.n, config.quorums.r, config.quorums.w) = (1, 1, 1);
            RingServer::start(env, "ring", config, Box::new(|_| {})).await.unwrap()
        };
        let _server = boot(&links.lab, SERVER.0, start).await;
        links.pause(3).await;
        links.slow_down();
        let (value, context) = (Some(value(MEGABYTE)), Default::default());
        let write = WriteRequest { key: key(0), value, context, quorums: None };
        let mut clerk = RingClerk::new(links.client.clone(), vec![SERVER]).with_overtime();
        clerk.write(write, links.client.now() + Duration::from_secs(5)).await.unwrap();
    });
}
