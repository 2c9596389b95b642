//! The efficiency scenarios of a sharded store. [`sim_model::kit::bounds`] explains their purpose.
//!
//! The leader of a group asks the controller for the next configuration every 100 ms. These
//! requests count as those of a client.

use super::two_groups::{G2, G3, READER, WRITER, get_in, put_in, two_groups};
use super::{AdministratorSteps, join, leave};
use crate::messages::every;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, s, servers};
use sim_model::plan::{Action, Condition, KvOp, Plan, Selector};
use sim_model::system::MessageClass::{ClientReply, ClientRequest, ServiceReply, ServiceRequest};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::efficiency(
        "shard-move-in-a-pipeline",
        "The pieces of a large shard overtake each other; the new owner must fetch several at once, and each only once.",
        pipeline,
    ),
    Scenario::efficiency(
        "shard-window-of-pieces",
        "The pieces of a large shard are late; the new owner must request exactly a window of them.",
        window,
    ),
    Scenario::efficiency(
        "shard-from-a-minority",
        "The old owner of a shard has lost its majority; its last server must hand out the frozen copy.",
        minority,
    ),
    Scenario::efficiency(
        "shard-from-a-slow-group",
        "The old owner of a shard answers after the timeout; the new owner must wait longer.",
        slow_source,
    ),
    Scenario::efficiency(
        "shard-from-new-servers",
        "The old owner of a shard has other servers by now; the new owner must ask the controller for them.",
        new_servers,
    ),
    Scenario::efficiency(
        "shard-move-during-a-transfer",
        "A shard arrives while its new owner refuses commands for a transfer; the same leader must install it without a second fetch.",
        during_transfer,
    ),
    Scenario::efficiency(
        "shard-back-without-a-move",
        "All groups leave, and one joins again; it must take back its own shards without a message.",
        own_shards,
    ),
    Scenario::efficiency(
        "shard-client-ahead-of-the-groups",
        "No group can read the latest configuration; a client that knows it must still find the owner.",
        client_ahead,
    ),
    Scenario::efficiency(
        "shard-client-backs-off",
        "A shard is stuck between two groups; a client must pause longer and longer between its requests.",
        back_off,
    ),
    Scenario::efficiency(
        "shard-client-remembers-the-leader",
        "The last server of a group leads; a client must look for it only once.",
        known_leader,
    ),
    Scenario::efficiency(
        "shard-client-waits-for-slow-servers",
        "Replies take most of the timeout; a client must wait for them.",
        slow_replies,
    ),
    Scenario::efficiency(
        "shard-client-leaves-a-deposed-leader",
        "A deposed leader keeps rejecting a write; its client must try another server.",
        deposed_leader,
    ),
    Scenario::efficiency(
        "shard-client-with-a-short-deadline",
        "An operation has timed out; the next one must ask the controller first, but only for half of its time.",
        short_deadline,
    ),
    Scenario::efficiency(
        "shard-retry-without-the-log",
        "A reply is lost, and then the group's majority; the last server must answer the retry from the session.",
        cached_reply,
    ),
];

/// Shard 0 has this many pieces after [`fill`].
const PIECES: u64 = 41;

fn fill(plan: &mut Plan) {
    plan.knobs.shard_chunk = 1_000;
    plan.invoke(WRITER, put_in(0, &"v".repeat(40_000))).await_done(WRITER);
}

fn pipeline(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    fill(&mut plan);
    plan.act(every(ServiceReply).delay("distance", DurationRange::millis(20, 30)))
        .start_count()
        .assign(0, G3);
    // 100 ms until the new owner knows the configuration, 30 ms until the old owner has adopted it,
    // and at most 33 ms for the first piece, for each of five windows, and for the deletion. The
    // new owner may ask up to three times before the shard is frozen.
    plan.sleep_millis(450).expect_sent(ServiceRequest, PIECES + 1..=PIECES + 4);
    plan.invoke(READER, get_in(0)).expect_done(READER, 10);
    plan
}

fn window(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    fill(&mut plan);
    freeze(&mut plan);
    // The first piece tells the size of the shard. Then the new owner requests a window of eight.
    plan.act(every(ServiceReply).skip(1).hold("pieces"));
    plan.start_count().release("first piece").expect_sent(ServiceRequest, 8..=8).release("pieces");
    plan
}

/// G2 freezes shard 0. The rule `first piece` holds the requests of G3.
fn freeze(plan: &mut Plan) {
    plan.act(every(ServiceRequest).hold("first piece"));
    plan.assign(0, G3).sleep_millis(250);
}

fn minority(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    freeze(&mut plan);
    plan.crash(servers([5, 6])).release("first piece");
    // The held request goes to S4, the first server of the group.
    plan.invoke(READER, get_in(0)).expect_done(READER, 20).expect_failures(0);
    plan
}

fn slow_source(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    freeze(&mut plan);
    plan.act(every(ServiceReply).delay("distance", DurationRange::millis(700, 700)))
        .release("first piece");
    // Requests time out after 500 ms for a second. Then the timeout doubles.
    plan.invoke(READER, get_in(0)).expect_done(READER, 2_500).expect_failures(0);
    plan
}

/// When the shard moves, the configuration names only S4 for G2.
fn new_servers(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    let set_servers = |servers: &[u32]| KvOp::SetServers { group: G2, servers: servers.into() };
    plan.administer([set_servers(&[4])]);
    freeze(&mut plan);
    plan.crash(s(4)).release("first piece").administer([set_servers(&[5, 6])]);
    // The new owner asks the controller after a second without a reply.
    plan.invoke(READER, get_in(0)).expect_done(READER, 1_500).expect_failures(0);
    plan
}

/// Makes a server lead its group.
fn lead(plan: &mut Plan, server: u32) {
    plan.act(Action::Transfer { to: s(server) });
    plan.expect_soon(Condition::LeaderAmong(s(server)), 50).sleep_millis(50);
}

/// The successor is down, so S7 gives up the transfer after 300 ms.
fn during_transfer(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    lead(&mut plan, 7);
    freeze(&mut plan);
    plan.crash(s(9)).act(Action::Transfer { to: s(9) }).start_count().release("first piece");
    // Only the deletion remains. It may first go to a follower.
    plan.sleep_millis(400).expect_sent(ServiceRequest, 1..=2);
    plan.invoke(READER, get_in(0)).expect_done(READER, 15);
    plan
}

fn own_shards(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    plan.invoke(WRITER, put_in(0, "0")).administer([leave(&[G3])]).sleep_millis(500).start_count();
    plan.administer([leave(&[G2]), join(&[G2])]).sleep_millis(500);
    plan.invoke(READER, get_in(0)).expect_done(READER, 10).expect_sent(ServiceRequest, 0..=0);
    plan
}

fn client_ahead(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    plan.split(Selector::Group(1), Selector::Group(1).not()).assign(0, G3);
    // Round trips for the latest configuration, to G3, for the configuration of G3, and to G2.
    plan.invoke(READER, get_in(0)).expect_done(READER, 10).expect_failures(0);
    plan
}

fn back_off(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    freeze(&mut plan);
    // The pauses are 30, 60 and 120 ms, and then 240 ms. That allows 15 rounds of a request to G3
    // and one to the controller, after a first request for the configuration. G2 adds 29 or 30
    // requests, and G3 asks for the servers of G2 once a second.
    plan.start_count().invoke(READER, get_in(0)).sleep_millis(3_000);
    plan.expect_sent(ClientRequest, 60..=64).release("first piece").expect_done(READER, 250);
    plan
}

fn known_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    lead(&mut plan, 6);
    plan.invoke(READER, get_in(0)).await_done(READER).sleep_millis(200).start_count();
    for _ in 0..10 {
        plan.invoke(READER, get_in(0));
    }
    // Each group may ask the controller once.
    plan.expect_done(READER, 45).expect_sent(ClientRequest, 10..=12);
    plan
}

fn slow_replies(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    plan.act(every(ClientReply).delay("distance", DurationRange::millis(400, 400)));
    // Two requests each to the controller and to the group: the first may reach a follower.
    plan.invoke(READER, get_in(0)).expect_done(READER, 1_700).expect_failures(0);
    plan
}

/// S7 is isolated from the other servers, and never learns that its group gains the shard.
fn deposed_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    lead(&mut plan, 7);
    plan.disconnect(s(7)).wait_leader(servers([8, 9])).assign(0, G3).sleep_millis(500);
    // The pauses up to the longest one take 450 ms.
    plan.invoke(READER, put_in(0, "0")).expect_done(READER, 550).expect_failures(0);
    plan
}

/// The deadline of an operation is shorter than the timeout of one request, which is 500 ms.
fn short_deadline(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    plan.knobs.operation_timeout = SimDuration::millis(400);
    let read_twice = |plan: &mut Plan| {
        plan.invoke(READER, get_in(0)).invoke(READER, get_in(0)).await_done(READER);
    };
    plan.invoke(READER, get_in(0)).await_done(READER).assign(0, G3).sleep_millis(300);
    read_twice(plan.crash(Selector::Group(G2)));
    // Now the known group works, and the controller does not.
    plan.expect_failures(1).crash(Selector::Group(1));
    read_twice(plan.act(every(ClientReply).take(1).lose("reply")));
    plan.expect_failures(2);
    plan
}

fn cached_reply(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    plan.invoke(WRITER, put_in(0, "0")).await_done(WRITER);
    plan.act(every(ClientReply).take(1).lose("reply")).invoke(WRITER, put_in(0, "1"));
    // The clerk tries each of the three servers for 500 ms before it returns to the leader.
    plan.sleep_millis(50).crash(Selector::Group(G2).and(Selector::Followers));
    plan.expect_done(WRITER, 1_600).expect_failures(0);
    plan
}
