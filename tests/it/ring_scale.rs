//! Rings that are too large for a plan: the pure nodes, with a network that delivers each message
//! at once and a disk that never waits. `--nocapture` prints the figures.

use bytes::Bytes;
use labrpc::{NodeId, Rng, Time};
use shardlab::ring::{
    CausalContext, Envelope, Member, MemberTable, Output, Quorums, RingConfig, RingInput, RingNode,
    RingReply, RingRequest, WriteRequest, range_of,
};
use std::collections::{BTreeMap, VecDeque};

struct PureRing {
    seeds: MemberTable,
    /// The running nodes.
    nodes: BTreeMap<NodeId, RingNode>,
    now: Time,
    /// Messages of this kind are lost on their way to this node.
    lost: Option<(&'static str, NodeId)>,
    /// The bytes of all delivered messages of anti-entropy.
    repair_bytes: u64,
}

impl PureRing {
    /// The nodes are in three zones in turn.
    fn new(count: u32, virtual_nodes: u32) -> PureRing {
        let seeds = (1..=count).map(|nth| (NodeId(nth), Member::seed(nth % 3, virtual_nodes)));
        let (seeds, nodes, now) = (seeds.collect(), BTreeMap::new(), Time::ZERO);
        let mut ring = PureRing { seeds, nodes, now, lost: None, repair_bytes: 0 };
        (1..=count).for_each(|nth| ring.start_empty(NodeId(nth)));
        ring
    }

    fn start_empty(&mut self, id: NodeId) {
        let rng = Rng::new(self.now.nanos(), &id.to_string());
        let config = RingConfig::new(id, self.seeds.clone());
        self.nodes.insert(id, RingNode::new(config, Vec::new(), self.now, rng));
    }

    /// Processes an input, and all that follows from it. Returns the reply to a request.
    fn step(&mut self, first: NodeId, input: RingInput) -> Option<RingReply> {
        let (mut queue, mut result) = (VecDeque::from([(first, input)]), None);
        while let Some((id, input)) = queue.pop_front() {
            let Some(node) = self.nodes.get_mut(&id) else { continue };
            node.step(self.now, input);
            let ready = node.ready();
            queue.extend((!ready.records.is_empty()).then_some((id, RingInput::Durable)));
            for output in ready.outputs {
                match output {
                    Output::Message(to, message) if self.delivers(to, &message) => {
                        queue.push_back((to, RingInput::Message(id, message)));
                    }
                    Output::Message(..) => {}
                    Output::Reply(_, reply) => result = reply,
                }
            }
        }
        result
    }

    fn delivers(&mut self, to: NodeId, message: &Envelope) -> bool {
        let kind = message.kind().name();
        if kind == "anti-entropy" {
            self.repair_bytes += labgob::encode(message).unwrap().len() as u64;
        }
        self.lost != Some((kind, to))
    }

    /// Runs rounds until a condition holds. Returns their number.
    fn rounds_until(&mut self, limit: u32, is_done: impl Fn(&PureRing) -> bool) -> u32 {
        let round = RingConfig::new(NodeId(1), MemberTable::new()).round;
        for rounds in 1..=limit {
            self.now += round;
            for id in Vec::from_iter(self.nodes.keys().copied()) {
                self.step(id, RingInput::Alarm);
            }
            if is_done(self) {
                return rounds;
            }
        }
        panic!("the condition does not hold after {limit} rounds");
    }

    /// Replaces the values of a key, through a node.
    fn put(&mut self, via: NodeId, key: u32, size: usize) {
        let (key, quorums) =
            (Bytes::from(format!("key-{key:06}")), Quorums { r: 2, w: 2, sloppy: false });
        let mut ask = |request| self.step(via, RingInput::Request(0, request));
        let context = match ask(RingRequest::Get(key.clone(), Some(quorums))) {
            Some(RingReply::Versions(versions)) => versions.context,
            _ => CausalContext::default(),
        };
        let Some(RingReply::Ticket(ticket)) = ask(RingRequest::Ticket) else { panic!("no ticket") };
        let write = WriteRequest {
            key,
            value: Some(vec![0; size].into()),
            context,
            quorums: Some(quorums),
        };
        assert_eq!(ask(RingRequest::Write(ticket, write)), Some(RingReply::Done));
    }

    fn copies(&self) -> usize {
        self.nodes.values().map(|node| node.objects().count()).sum()
    }

    /// Whether each running node believes that exactly this many members are dead.
    fn all_count_as_dead(&self, count: usize) -> bool {
        self.nodes
            .values()
            .all(|node| self.seeds.keys().filter(|id| node.is_dead(**id)).count() == count)
    }
}

#[test]
fn a_thousand_nodes_lose_a_zone_with_its_disks_and_converge() {
    const KEYS: u32 = 5_000;
    let mut ring = PureRing::new(1_000, 4);
    (0..KEYS).for_each(|key| ring.put(NodeId(key % 1_000 + 1), key, 10));
    assert_eq!(ring.copies(), 3 * KEYS as usize);
    let zone = Vec::from_iter((3..=1_000).step_by(3).map(NodeId));
    ring.nodes.retain(|id, _| !zone.contains(id));
    assert_eq!(ring.copies(), 2 * KEYS as usize);
    let detected = ring.rounds_until(60, |ring| ring.all_count_as_dead(zone.len()));
    (KEYS..2 * KEYS).for_each(|key| ring.put(NodeId(key % 333 * 3 + 1), key, 10));
    zone.iter().for_each(|id| ring.start_empty(*id));
    let revived = ring.rounds_until(40, |ring| ring.all_count_as_dead(0));
    let refilled = revived + ring.rounds_until(300, |ring| ring.copies() == 6 * KEYS as usize);
    println!("rounds: dead everywhere {detected}, alive everywhere {revived}, refilled {refilled}");
}

#[test]
fn anti_entropy_sends_little_more_than_what_differs() {
    const KEYS: u32 = 20_000;
    // Beside small values, keys, digests and version vectors weigh more.
    for (every, size, limit) in
        [(10, 1_000, 1.5), (100, 1_000, 1.5), (1, 100, 3.0), (100, 100, 5.5)]
    {
        let mut ring = PureRing::new(3, 16);
        (0..KEYS).for_each(|key| ring.put(NodeId(1), key, size));
        ring.lost = Some(("replicate", NodeId(3)));
        (0..KEYS).step_by(every).for_each(|key| ring.put(NodeId(1), key, size + 1));
        // The loss continues, so that the retries of the writes repair nothing.
        let outdated = |ring: &PureRing| {
            let objects = ring.nodes[&NodeId(3)].objects();
            objects.filter(|(_, object)| object.values()[0].len() == size).count()
        };
        let differing = (0..KEYS).step_by(every).count();
        assert_eq!(outdated(&ring), KEYS as usize);
        ring.rounds_until(100, |ring| outdated(ring) == KEYS as usize - differing);
        let ratio = ring.repair_bytes as f64 / (differing * ("key-000000".len() + size)) as f64;
        println!("1 of {every} keys differs, with values of {size} bytes: {ratio:.2} times");
        assert!(ratio <= limit, "the limit is {limit}");
    }
}

#[test]
fn gossip_tells_each_node_the_keys_of_all_and_the_hot_range() {
    let mut ring = PureRing::new(20, 16);
    (0..500).for_each(|key| ring.put(NodeId(1), key, 10));
    let keys = |node: &RingNode| node.status().ranges().iter().map(|range| range.keys).sum::<u64>();
    ring.rounds_until(100, |ring| ring.nodes.values().all(|node| keys(node) == 1_500));
    for _ in 0..100 {
        (0..5).for_each(|_| ring.put(NodeId(1), 7, 10));
        ring.rounds_until(1, |_| true);
    }
    for node in ring.nodes.values() {
        let hot = Vec::from_iter(node.status().hot_ranges().iter().map(|(range, _)| *range));
        assert_eq!(hot, [range_of(b"key-000007")]);
    }
}
