//! The tests of any group that keeps keys in a replicated log. Students write its handlers and its
//! clerk in lab 4, and again in lab 5.

use crate::service_faults::{MOMENT, hurry, millis_in, without_replies};
use crate::workload::{KeyOp, custom};
use Selector::{All, Followers, Leader};
use labrpc::Rng;
use labrpc::sim::NetConditions;
use sim::plan::{Action, KvOp, Plan, Selector};
use sim::scenario::dsl::idle_client;
use sim::system::MessageClass;

/// Where a plan has the group. Each test adds its clients and its script to an empty plan.
#[derive(Clone, Copy)]
pub struct KeyGroup {
    /// `None`: the plan has no other servers.
    pub group: Option<u32>,
    /// An operation, as the clients of the lab expect it.
    pub encode: fn(KeyOp) -> KvOp,
}

impl KeyGroup {
    /// The service of lab 4.
    pub const ALONE: KeyGroup = KeyGroup { group: None, encode: |op| custom(&op) };

    /// The servers of a selector that belong to the group.
    pub fn only(self, servers: Selector) -> Selector {
        match self.group {
            Some(group) => Selector::Group(group).and(servers),
            None => servers,
        }
    }

    /// An operation on a key.
    pub fn op(self, kind: fn(String) -> KeyOp, key: &str) -> KvOp {
        (self.encode)(kind(key.into()))
    }

    /// The followers store a put, but their replies are lost. A follower then campaigns at once, so
    /// the leader answers `WrongLeader` before the clerk times out. The next leader commits it.
    pub fn leader_changes(self, mut plan: Plan) -> Plan {
        plan.clients = vec![idle_client(All)];
        for round in 0..4 {
            plan.invoke(1, self.op(KeyOp::Get, "k")).await_completed(1, 2 * round + 1);
            plan.lose("replies", MessageClass::AppendReply, All, self.only(Leader));
            plan.invoke(1, self.op(KeyOp::Put, "k")).sleep(MOMENT);
            plan.act(hurry(self.only(Followers).any(1))).sleep(MOMENT).remove_rule("replies");
            plan.await_completed(1, 2 * round + 2);
        }
        plan
    }

    /// The old leader has just committed an entry, and three clients still try it first.
    pub fn stale_leader(self, mut plan: Plan, rng: &mut Rng) -> Plan {
        let old = || Selector::bound("old");
        let get = |key| self.op(KeyOp::Get, key);
        let put_at = |key: &str, version| (self.encode)(KeyOp::PutAt(key.into(), version));
        plan.clients = vec![idle_client(All); 4];
        plan.invoke(2, self.op(KeyOp::Update, "a")).await_completed(2, 1);
        plan.invoke(3, get("a")).invoke(4, get("a")).await_completed(3, 1).await_completed(4, 1);
        plan.bind("old", self.only(Leader)).act(match rng.chance(500_000) {
            true => Action::DisconnectFromServers(old()),
            false => Action::Cut { from: old().not(), to: old() },
        });
        plan.act(hurry(self.only(Followers).any(1))).wait_leader(self.only(old().not()));
        plan.invoke(1, put_at("a", 1)).invoke(1, put_at("b", 0)).await_completed(1, 2);
        plan.invoke(2, get(rng.pick::<&str>(&["a", "b"])));
        plan.invoke(3, put_at("a", 2)).invoke(4, put_at("b", 1));
        plan.await_completed(2, 2).await_completed(3, 2).await_completed(4, 2);
        plan
    }

    /// The clerk's next answer comes from the very next server, or only after many rounds.
    pub fn outage(self, mut plan: Plan, rng: &mut Rng) -> Plan {
        plan.clients = vec![idle_client(All); 2];
        for (who, round) in [(Leader, 0), (All, 1)] {
            plan.invoke(1, self.op(KeyOp::Update, "k")).await_completed(1, 2 * round + 1);
            plan.act(without_replies(&NetConditions::default()));
            plan.invoke(1, self.op(KeyOp::Put, "k"));
            if rng.chance(700_000) {
                plan.sleep(MOMENT);
            }
            plan.power_off(self.only(who)).act(Action::Net(NetConditions::default()));
            plan.invoke(2, self.op(KeyOp::Get, "k"));
            if round == 0 {
                plan.act(hurry(self.only(Selector::Up).any(1)));
                plan.await_completed(1, 2).await_completed(2, 1);
            } else {
                plan.sleep(millis_in(rng, 500..=40_000));
            }
            plan.restart(self.only(All));
        }
        plan
    }
}
