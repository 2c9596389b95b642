//! A small language for scripts about one key of a ring.
//!
//! Servers are numbered by their place in the preference list of the key: 1 to 3 are its homes, and
//! 4 and 5 its fallbacks. Client `n` contacts only server `n`. Each operation ends before the next
//! step begins.

use labrpc::NodeId;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, idle_client};
use sim_model::plan::{Action, Knobs, KvOp, Plan, RuleAction, Selector};
use sim_model::system::MessageClass;
use sim_model::system::ring::{RingKnobs, RingQuorums};

pub(super) const SLOPPY: RingQuorums = RingQuorums { r: 2, w: 2, sloppy: true };
pub(super) const ALL: &[u32] = &[1, 2, 3, 4, 5];

/// An empty plan for a ring.
pub(crate) fn ring_plan(builder: &mut PlanBuilder, servers: u32, ring: RingKnobs) -> Plan {
    let mut plan = builder.plan(servers);
    plan.knobs = Knobs { ring, operation_timeout: SimDuration::secs(2), ..Knobs::default() };
    plan
}

pub(super) struct Story {
    pub plan: Plan,
    pub key: String,
    /// The preference list of the key, and then the spares.
    order: Vec<NodeId>,
    /// The number of operations of each client so far.
    counts: Vec<u32>,
}

impl Story {
    /// Five servers, with N = 3, R = 2, W = 2 and strict quorums.
    pub fn strict(builder: &mut PlanBuilder) -> Story {
        Story::new(builder, 5, RingKnobs::default(), "")
    }

    pub fn sloppy(builder: &mut PlanBuilder) -> Story {
        Story::new(builder, 5, RingKnobs { quorums: SLOPPY, ..RingKnobs::default() }, "")
    }

    /// The key begins with `prefix`. The seed decides the rest, and so the homes.
    pub fn new(builder: &mut PlanBuilder, servers: u32, knobs: RingKnobs, prefix: &str) -> Story {
        let key = format!("{prefix}k{}", builder.rng.below(100));
        let system = builder.ring.as_ref().expect("the system is a ring");
        let mut order = system.preference_list(&knobs, servers, key.as_bytes());
        let mut plan = ring_plan(builder, servers, knobs);
        let names: Vec<String> = order.iter().map(NodeId::to_string).collect();
        plan.sampled.push(format!("the preference list of `{key}` is {}", names.join(", ")));
        order.extend((order.len() as u32 + 1..=servers).map(NodeId));
        plan.clients = order.iter().map(|node| idle_client(Selector::Server(*node))).collect();
        let mut story = Story { plan, key, counts: vec![0; order.len()], order };
        // Until then, each server has heard from each other one.
        story.wait(2);
        story
    }

    pub fn servers(&self, places: &[u32]) -> Selector {
        let servers = places.iter().map(|place| Selector::Server(self.order[*place as usize - 1]));
        servers.reduce(Selector::or).unwrap_or(Selector::None)
    }

    pub fn end(&mut self) -> Plan {
        std::mem::take(&mut self.plan)
    }

    pub fn wait(&mut self, seconds: u64) -> &mut Story {
        self.plan.sleep(SimDuration::secs(seconds));
        self
    }

    /// Continues with another key. The numbers of the servers stay as they are.
    pub fn other_key(&mut self) -> &mut Story {
        self.key.push('b');
        self
    }

    // --- clients

    pub fn call(&mut self, client: u32, op: KvOp) -> &mut Story {
        let count = &mut self.counts[client as usize - 1];
        *count += 1;
        self.plan.invoke(client, op).await_completed(client, *count);
        self
    }

    pub fn get(&mut self, client: u32) -> &mut Story {
        self.call(client, KvOp::Get { key: self.key.clone() })
    }

    /// Replaces what this client has last read. Without a read, it replaces nothing.
    pub fn put(&mut self, client: u32, value: &str) -> &mut Story {
        self.call(client, KvOp::Put { key: self.key.clone(), value: value.into() })
    }

    pub fn delete(&mut self, client: u32) -> &mut Story {
        self.call(client, KvOp::Delete { key: self.key.clone() })
    }

    pub fn expect_no_failure(&mut self) -> &mut Story {
        self.plan.expect_failures(0);
        self
    }

    // --- faults

    pub fn act(&mut self, action: Action) -> &mut Story {
        self.plan.act(action);
        self
    }

    /// Cuts these servers off from the others, and ends an earlier partition.
    pub fn partition(&mut self, places: &[u32]) -> &mut Story {
        self.act(Action::Partition(vec![self.servers(places)]))
    }

    pub fn heal(&mut self) -> &mut Story {
        self.act(Action::Heal)
    }

    pub fn power_off(&mut self, places: &[u32]) -> &mut Story {
        self.act(Action::Crash { who: self.servers(places), power: true })
    }

    /// Restarts servers with empty disks.
    pub fn wipe(&mut self, places: &[u32]) -> &mut Story {
        let who = self.servers(places);
        self.power_off(places).act(Action::Wipe { who: who.clone(), safely: false }).plan.boot(who);
        self
    }

    /// Adds a rule for the messages of a class to these servers. The class names the rule.
    pub fn rule(&mut self, class: MessageClass, to: &[u32], action: RuleAction) -> &mut Story {
        self.plan.rule(&rule_name(class), class, Selector::All, self.servers(to), action);
        self
    }

    pub fn lose(&mut self, class: MessageClass, to: &[u32]) -> &mut Story {
        self.rule(class, to, RuleAction::Drop)
    }

    pub fn hold(&mut self, class: MessageClass, to: &[u32]) -> &mut Story {
        self.rule(class, to, RuleAction::Hold)
    }

    /// Removes a rule. The messages that it holds stay held.
    pub fn allow(&mut self, class: MessageClass) -> &mut Story {
        self.act(Action::RemoveRule(rule_name(class)))
    }

    /// Delivers the messages that a rule holds, and waits for their effects.
    pub fn release(&mut self, class: MessageClass) -> &mut Story {
        self.act(Action::Release(rule_name(class))).wait(1)
    }
}

fn rule_name(class: MessageClass) -> String {
    serde_json::json!(class).as_str().expect("a class is a name").into()
}
