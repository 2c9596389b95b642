//! Moves, hints, repairs, reads and writes of the ring.

use super::{CLIENT, MEGABYTE, SlowLinks, at_both_rates, boot, key, value};
use bytes::Bytes;
use labrpc::sim::{MessageAction, Rule, SimCommand};
use labrpc::{Env, NodeId};
use shardlab::ring::{
    Member, MoveTarget, RingClerk, RingConfig, RingNode, RingServer, WriteRequest,
};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Many small values and a few large ones, by count and size.
const CONTENTS: [(usize, usize); 2] = [(1_000, 2_000), (5, MEGABYTE)];

/// Nodes 1 to 4, with three homes for each key.
struct SlowRing {
    links: SlowLinks,
    servers: Vec<Arc<Mutex<Option<RingServer>>>>,
}

impl SlowRing {
    async fn start(links: SlowLinks, members: u32) -> SlowRing {
        let start = move |env: Env| async move {
            let seeds = (1..=members).map(|id| (NodeId(id), Member::seed(id, 32))).collect();
            let config = RingConfig::new(env.id(), seeds);
            RingServer::start(env, "ring", config, Box::new(|_| {})).await.unwrap()
        };
        let mut servers = Vec::new();
        for node in 1..=4 {
            servers.push(boot(&links.lab, node, start).await);
        }
        links.pause(3).await;
        SlowRing { links, servers }
    }

    fn inspect<T>(&self, node: u32, look: impl FnOnce(&RingNode) -> T) -> T {
        self.servers[node as usize - 1].lock().unwrap().as_ref().unwrap().inspect(look)
    }

    fn keys(&self, node: u32) -> usize {
        self.inspect(node, |node| node.objects().count())
    }

    fn copies(&self) -> usize {
        (1..=4).map(|node| self.keys(node)).sum()
    }

    fn clerk(&self, node: u32) -> RingClerk {
        RingClerk::new(self.links.client.clone(), vec![NodeId(node)])
    }

    fn deadline(&self) -> labrpc::Time {
        self.links.client.now() + Duration::from_secs(10)
    }

    async fn write(&self, node: u32, key: Bytes, value: Option<Bytes>) {
        let write = WriteRequest { key, value, context: Default::default(), quorums: None };
        self.clerk(node).write(write, self.deadline()).await.unwrap();
    }

    async fn fill(&mut self, (count, size): (usize, usize)) {
        for nth in 0..count {
            self.write(1, key(nth), Some(value(size))).await;
        }
        self.links.pause(3).await;
        self.links.slow_down();
    }

    async fn fill_without_node_3(&mut self, content: (usize, usize)) {
        self.links.lab.execute(SimCommand::Crash { node: NodeId(3), power: false });
        self.links.pause(5).await;
        self.fill(content).await;
        self.links.lab.execute(SimCommand::Boot { node: NodeId(3) });
    }

    async fn move_node_4(&self, virtual_nodes: u32) {
        let target = MoveTarget { virtual_nodes, range: None };
        self.clerk(4).start_move(NodeId(4), target, self.deadline()).await.unwrap();
    }
}

#[test]
fn a_node_that_joins_gets_each_key_once() {
    for (count, size) in CONTENTS {
        at_both_rates(move |links| async move {
            let mut ring = SlowRing::start(links, 3).await;
            ring.fill((count, size)).await;
            ring.move_node_4(32).await;
            let has_joined = async || ring.keys(4) > 0 && ring.copies() == 3 * count;
            ring.links.wait_until(count * size, has_joined).await;
            ring.links.assert_carried(ring.keys(4) * size, |_, _| true).await;
        });
    }
}

#[test]
fn each_key_of_a_node_that_leaves_travels_once() {
    for (count, size) in CONTENTS {
        at_both_rates(move |links| async move {
            let mut ring = SlowRing::start(links, 4).await;
            ring.fill((count, size)).await;
            let data = ring.keys(4) * size;
            ring.move_node_4(0).await;
            ring.links.wait_until(data, async || ring.keys(4) == 0).await;
            assert_eq!(ring.copies(), 3 * count);
            ring.links.assert_carried(data, |_, _| true).await;
        });
    }
}

/// With three members there is no node for hints, so anti-entropy works alone.
#[test]
fn hints_and_anti_entropy_bring_each_missed_key_once() {
    for (members, (count, size)) in [3, 4].into_iter().flat_map(|n| CONTENTS.map(|it| (n, it))) {
        at_both_rates(move |links| async move {
            let mut ring = SlowRing::start(links, members).await;
            ring.fill_without_node_3((count, size)).await;
            let nodes = |nth| ring.inspect(1, |node| node.view().preference_list(&key(nth)));
            let missed = (0..count).filter(|nth| nodes(*nth)[..3].contains(&NodeId(3))).count();
            let is_repaired = async || ring.keys(3) == missed && ring.copies() == 3 * count;
            ring.links.wait_until(missed * size, is_repaired).await;
            ring.links.assert_carried(missed * size, |_, _| true).await;
        });
    }
}

#[test]
fn several_reads_repair_a_home_once() {
    at_both_rates(|links| async move {
        let mut ring = SlowRing::start(links, 3).await;
        ring.fill_without_node_3((1, MEGABYTE)).await;
        let get = async |node| ring.clerk(node).get(key(0), None, ring.deadline()).await;
        futures::future::try_join_all([1, 2].map(get)).await.unwrap();
        ring.links.wait_until(MEGABYTE, async || ring.keys(3) == 1).await;
        ring.links.assert_carried(MEGABYTE, |_, to| to == 3).await;
    });
}

/// One of the four nodes is no home of the key. It costs one more hop.
#[test]
fn a_large_value_crosses_each_hop_of_a_write_and_of_a_read_once() {
    for (position, hops) in [(0, 3), (3, 4)] {
        at_both_rates(move |links| async move {
            let mut ring = SlowRing::start(links, 4).await;
            let node = ring.inspect(1, |node| node.view().preference_list(&key(0))[position].0);
            ring.links.slow_down();
            ring.write(node, key(0), Some(value(MEGABYTE))).await;
            ring.links.assert_carried((hops - 1) * MEGABYTE, |from, _| from != CLIENT).await;
            ring.links.slow_down();
            ring.clerk(node).get(key(0), None, ring.deadline()).await.unwrap();
            ring.links.assert_carried(hops * MEGABYTE, |_, _| true).await;
        });
    }
}

/// Each collected tombstone changes the generation of the receiver.
#[test]
fn deletes_of_other_keys_do_not_void_an_object_on_its_way() {
    at_both_rates(|links| async move {
        let mut ring = SlowRing::start(links, 3).await;
        ring.fill((0, 0)).await;
        let deletes = async {
            for nth in 1..100 {
                ring.write(2, key(nth), None).await;
                ring.links.lab.sleep(Duration::from_millis(50)).await;
            }
        };
        futures::future::join(ring.write(1, key(0), Some(value(MEGABYTE))), deletes).await;
        ring.links.assert_carried(3 * MEGABYTE, |_, _| true).await;
    });
}

#[test]
fn a_late_large_object_does_not_return_after_its_own_key_is_collected() {
    at_both_rates(|links| async move {
        let ring = SlowRing::start(links, 3).await;
        let (lab, kinds) = (&ring.links.lab, vec!["replicate".into()]);
        let rule = Rule { to: NodeId(3).into(), kinds, ..Rule::new("late", MessageAction::Hold) };
        lab.execute(SimCommand::AddRule(rule));
        ring.write(1, key(0), Some(value(10_000))).await;
        let context = ring.clerk(1).get(key(0), None, ring.deadline()).await.unwrap().context;
        let delete = WriteRequest { key: key(0), value: None, context, quorums: None };
        ring.clerk(1).write(delete, ring.deadline()).await.unwrap();
        ring.links.wait_until(0, async || ring.copies() == 0).await;
        assert!(lab.view(|view| view.held_count("late")) > 0);
        lab.execute(SimCommand::Release { rule: "late".into(), deliver: true });
        ring.links.pause(1).await;
        assert_eq!(ring.copies(), 0);
    });
}

/// A real node would queue the copy for the dead home, and deliver it beside the hint.
#[test]
fn a_large_write_with_a_quorum_sends_nothing_to_a_dead_home() {
    at_both_rates(|links| async move {
        let mut ring = SlowRing::start(links, 3).await;
        ring.links.lab.execute(SimCommand::Crash { node: NodeId(3), power: false });
        ring.links.pause(5).await;
        ring.links.slow_down();
        ring.write(1, key(0), Some(value(30_000))).await;
        ring.links.assert_carried(30_000, |from, _| from == 1).await;
    });
}
