//! Rules that drop, delay, duplicate or hold selected messages.
//!
//! The world checks each message against the active rules, in the order in which the rules were
//! added. The first rule that applies determines the outcome. If no rule applies, the network
//! conditions determine the outcome. On a cut link, messages are lost without regard to rules.

use super::duration::DurationRange;
use super::hash_rng::HashRng;
use crate::id::NodeId;
use crate::message::{Direction, Kind};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// A set of nodes. Node numbers must be below 128: adding a node with a higher number panics.
#[derive(Clone, Copy, PartialEq, Eq, Default, Hash)]
pub struct NodeSet(u128);

impl NodeSet {
    /// The empty set.
    pub const NONE: NodeSet = NodeSet(0);
    /// All possible nodes.
    pub const ALL: NodeSet = NodeSet(u128::MAX);
    /// Upper bound of node numbers, exclusive.
    pub const CAPACITY: u32 = 128;

    /// Whether the node is in the set.
    pub fn contains(self, node: NodeId) -> bool {
        node.0 < NodeSet::CAPACITY && self.0 >> node.0 & 1 == 1
    }

    /// Adds a node.
    ///
    /// # Panics
    /// If the node's number is not below [`NodeSet::CAPACITY`].
    pub fn insert(&mut self, node: NodeId) {
        assert!(node.0 < NodeSet::CAPACITY, "node numbers are below {}", NodeSet::CAPACITY);
        self.0 |= 1 << node.0;
    }

    /// Removes a node.
    pub fn remove(&mut self, node: NodeId) {
        if node.0 < NodeSet::CAPACITY {
            self.0 &= !(1 << node.0);
        }
    }

    /// The number of nodes in the set.
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Iterates over the nodes in ascending order.
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        let mut left = self.0;
        std::iter::from_fn(move || {
            let next = left.trailing_zeros();
            left &= left.wrapping_sub(1);
            (next < NodeSet::CAPACITY).then_some(NodeId(next))
        })
    }

    /// Returns the set of servers 1 to `count`.
    pub fn up_to(count: u32) -> NodeSet {
        (1..=count).map(NodeId).collect()
    }

    /// A hash of the set.
    pub fn hash(self) -> u64 {
        (self.0 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ (self.0 >> 64) as u64
    }

    /// The intersection of both sets.
    pub fn and(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & other.0)
    }

    /// The union of both sets.
    pub fn or(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 | other.0)
    }

    /// The nodes of this set that are not in the other.
    pub fn minus(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & !other.0)
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> NodeSet {
        let mut set = NodeSet::NONE;
        nodes.into_iter().for_each(|node| set.insert(node));
        set
    }
}

impl From<NodeId> for NodeSet {
    fn from(node: NodeId) -> NodeSet {
        NodeSet::from_iter([node])
    }
}

impl fmt::Display for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == NodeSet::ALL {
            return f.write_str("all nodes");
        }
        // Recordings name many sets, and the formatter is slow for single letters.
        let mut text = String::with_capacity(64);
        text.push('{');
        for NodeId(id) in self.iter() {
            if text.len() > 1 {
                text.push(' ');
            }
            text.push('S');
            for unit in [100, 10, 1] {
                if id >= unit || unit == 1 {
                    text.push(char::from(b'0' + (id / unit % 10) as u8));
                }
            }
        }
        text.push('}');
        f.write_str(&text)
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for NodeSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if *self == NodeSet::ALL {
            "all".serialize(serializer)
        } else {
            serializer.collect_seq(self.iter())
        }
    }
}

impl<'de> Deserialize<'de> for NodeSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeSet, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "expected \"all\" or a list of node numbers below 128")]
        enum Form {
            Word(String),
            List(Vec<NodeId>),
        }
        match Form::deserialize(deserializer)? {
            Form::Word(word) if word == "all" => Ok(NodeSet::ALL),
            Form::List(nodes) if nodes.iter().all(|node| node.0 < NodeSet::CAPACITY) => {
                Ok(nodes.into_iter().collect())
            }
            _ => Err(serde::de::Error::custom(
                "expected \"all\" or a list of node numbers below 128",
            )),
        }
    }
}

/// What a rule does with a message.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum MessageAction {
    /// Apply the network conditions and skip all later rules.
    Pass,
    /// Drop the message.
    Drop,
    /// Deliver the message with an extra delay on top of the base delay. No other condition
    /// applies.
    Delay(DurationRange),
    /// Deliver a duplicate with this extra delay. The network conditions apply to the message
    /// itself.
    Duplicate(DurationRange),
    /// Hold the message until [`SimCommand::Release`](super::SimCommand::Release) delivers or drops
    /// it.
    Hold,
}

/// Selects messages and determines what happens to them.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// The name with which commands remove the rule or release its messages.
    pub name: String,
    /// Senders.
    #[serde(default = "everyone")]
    pub from: NodeSet,
    /// Receivers.
    #[serde(default = "everyone")]
    pub to: NodeSet,
    /// Names of message kinds. If empty, all kinds match.
    #[serde(default)]
    pub kinds: Vec<String>,
    /// Directions: one-way messages, requests or replies. If empty, all directions match.
    #[serde(default)]
    pub directions: Vec<Direction>,
    /// The rule applies to a matching message with this probability, in parts per million.
    #[serde(default = "always")]
    pub chance: u32,
    /// The rule ignores the first `skip` matching messages.
    #[serde(default)]
    pub skip: u32,
    /// The rule applies to at most this many messages. If `None`, there is no limit.
    #[serde(default)]
    pub take: Option<u32>,
    /// What happens to the selected messages.
    pub verdict: MessageAction,
}

fn everyone() -> NodeSet {
    NodeSet::ALL
}

fn always() -> u32 {
    1_000_000
}

impl Rule {
    /// A rule that applies to every message on every link.
    pub fn new(name: impl Into<String>, verdict: MessageAction) -> Rule {
        Rule {
            name: name.into(),
            from: NodeSet::ALL,
            to: NodeSet::ALL,
            kinds: Vec::new(),
            directions: Vec::new(),
            chance: always(),
            skip: 0,
            take: None,
            verdict,
        }
    }

    fn matches(&self, from: NodeId, to: NodeId, kind: Kind, direction: Direction) -> bool {
        self.from.contains(from)
            && self.to.contains(to)
            && (self.directions.is_empty() || self.directions.contains(&direction))
            && (self.kinds.is_empty() || self.kinds.iter().any(|name| name == kind.name()))
    }
}

/// The active rules.
#[derive(Default)]
pub(crate) struct Rules(Vec<InForce>);

/// An active rule with its counters.
struct InForce {
    rule: Rule,
    /// The number of matching messages.
    seen: u32,
    /// Whether the rule has applied to a message.
    acted: bool,
}

impl Rules {
    pub fn add(&mut self, rule: Rule) {
        self.0.push(InForce { rule, seen: 0, acted: false });
    }

    pub fn remove(&mut self, name: &str) {
        self.0.retain(|entry| entry.rule.name != name);
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Rules that have not applied to any message yet.
    pub fn unused(&self) -> impl Iterator<Item = &Rule> {
        self.0.iter().filter(|entry| !entry.acted).map(|entry| &entry.rule)
    }

    /// The action of the first rule that applies, with the rule's name.
    pub fn apply_first_match(
        &mut self,
        from: NodeId,
        to: NodeId,
        kind: Kind,
        direction: Direction,
        seed: u64,
    ) -> Option<(&str, &MessageAction)> {
        for InForce { rule, seen, acted } in &mut self.0 {
            if !rule.matches(from, to, kind, direction) {
                continue;
            }
            *seen = seen.saturating_add(1);
            let link = u64::from(from.0) << 32 | u64::from(to.0);
            if rule.chance < always()
                && !HashRng::new(seed, [link, kind.hash(), (*seen).into()]).chance(rule.chance)
            {
                continue;
            }
            let past = seen.saturating_sub(rule.skip);
            if past > 0 && rule.take.is_none_or(|take| past <= take) {
                *acted = true;
                return Some((&rule.name, &rule.verdict));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);
    const VOTE: Kind = Kind::new("vote");

    #[test]
    fn the_first_applicable_rule_decides_and_skip_and_take_are_respected() {
        let mut rules = Rules::default();
        let only_second = Rule {
            skip: 1,
            take: Some(1),
            from: A.into(),
            ..Rule::new("second", MessageAction::Hold)
        };
        rules.add(only_second);
        rules.add(Rule::new("rest", MessageAction::Drop));
        assert_eq!(rules.unused().count(), 2);
        let mut ask = || {
            rules
                .apply_first_match(A, B, VOTE, Direction::OneWay, 1)
                .map(|(name, _)| name.to_string())
        };
        assert_eq!([ask(), ask(), ask()].map(Option::unwrap), ["rest", "second", "rest"]);
        assert_eq!(rules.unused().count(), 0);
        rules.remove("rest");
        assert!(rules.apply_first_match(B, A, VOTE, Direction::OneWay, 1).is_none());
    }

    #[test]
    fn a_rule_selects_messages_by_kind_and_direction() {
        let mut rules = Rules::default();
        rules.add(Rule {
            kinds: vec!["vote".into()],
            directions: vec![Direction::Reply],
            ..Rule::new("replies", MessageAction::Drop)
        });
        assert!(rules.apply_first_match(A, B, VOTE, Direction::Reply, 1).is_some());
        assert!(rules.apply_first_match(A, B, VOTE, Direction::Request, 1).is_none());
        assert!(rules.apply_first_match(A, B, Kind::new("append"), Direction::Reply, 1).is_none());
    }

    #[test]
    fn a_rule_applies_with_its_stated_probability() {
        let mut rules = Rules::default();
        rules.add(Rule { chance: 300_000, ..Rule::new("some", MessageAction::Drop) });
        let hits = (0..1_000)
            .filter(|_| rules.apply_first_match(A, B, VOTE, Direction::OneWay, 7).is_some())
            .count();
        assert!((250..350).contains(&hits), "{hits} of 1,000 at 30 %");
    }

    #[test]
    fn node_sets_support_set_operations() {
        let set = NodeSet::from_iter([NodeId(3), NodeId(1), NodeId(3)]);
        assert_eq!((set.len(), set.to_string()), (2, "{S1 S3}".into()));
        assert_eq!(set.minus(NodeId(1).into()).iter().collect::<Vec<_>>(), [NodeId(3)]);
        assert!(NodeSet::ALL.contains(NodeId(127)) && !NodeSet::ALL.contains(NodeId(128)));
    }
}
