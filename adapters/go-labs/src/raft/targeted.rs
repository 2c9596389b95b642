//! Scenarios that drive one classic mistake each to its effect.
//!
//! No check sees the votes and logs of a Go server, and its timeouts are unknown. So these
//! scenarios wait for messages, and a server that must not campaign is down until its turn.

use MessageClass::{Append, AppendReply, Install, VoteReply, VoteRequest};
use Selector::{All, Followers, Leader};
use sim::plan::{Condition, OnTimeout, Step};
use sim::prelude::*;

pub(super) fn of_part(part: &str) -> &'static [Scenario] {
    match part {
        "3A" => ELECTION,
        "3B" => REPLICATION,
        "3C" => PERSISTENCE,
        _ => COMPACTION,
    }
}

const ELECTION: &[Scenario] = &[
    Scenario::extended(
        "3a-two-candidates",
        "Two candidates of one term ask the same voter; it must refuse the second.",
        two_candidates,
    ),
    Scenario::extended(
        "3a-even-split",
        "Four servers are split in halves; neither half may elect a leader.",
        even_split,
    ),
    Scenario::extended(
        "3a-vote-of-old-term",
        "A vote arrives in the next term, which has a leader; the candidate must not count it.",
        vote_of_old_term,
    ),
];

const REPLICATION: &[Scenario] = &[
    Scenario::extended(
        "3b-overtaken-request",
        "An old request arrives after a newer one; the follower must keep the newer entry.",
        overtaken_request,
    ),
    Scenario::extended(
        "3b-overtaken-reply",
        "A reply arrives after the leader's log has grown; it must not count for the new entry.",
        overtaken_reply,
    ),
    Scenario::extended(
        "3b-reply-of-old-term",
        "A server leads again, and gets a reply of its first term; that must commit nothing.",
        reply_of_old_term,
    ),
];

const PERSISTENCE: &[Scenario] = &[
    Scenario::extended(
        "3c-only-copy",
        "A follower restarts with the only copy of a committed entry; it must still have the entry.",
        only_copy,
    ),
    Scenario::extended(
        "3c-second-candidate",
        "A voter restarts, and meets another candidate of the same term; it must refuse.",
        second_candidate,
    ),
    Scenario::extended(
        "3c-overwritten-majority",
        "An entry of an old term reaches a majority, and is overwritten; no server may apply it.",
        overwritten_majority,
    ),
];

const COMPACTION: &[Scenario] = &[Scenario::extended(
    "3d-overtaken-snapshot",
    "A snapshot arrives after a newer one and further entries; the follower must ignore it.",
    overtaken_snapshot,
)];

/// A message arrives and is answered within this time.
const MOMENT: SimDuration = SimDuration::millis(10);
/// Enough for a server that polls its state.
const REACTION: SimDuration = SimDuration::millis(200);

fn await_held(plan: &mut Plan, rule: &str) {
    let (condition, within) =
        (Condition::Held { rule: rule.into(), count: 1 }, SimDuration::secs(5));
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::SkipRest });
}

/// The first message of a rule stays held until [`Action::Release`], and the later ones pass.
fn await_one(plan: &mut Plan, rule: &str) {
    await_held(plan, rule);
    plan.remove_rule(rule);
}

/// No leader is heard. A server that crashes at once has no state, so it needs no persistence.
fn elections(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = cluster(builder, servers);
    plan.final_phase.serve = false;
    plan.lose("heartbeats", Append, All, All);
    plan
}

fn two_candidates(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [one, other, voter]) = (elections(builder, 3), [1, 2, 3].map(Selector::s));
    plan.crash(voter.clone()).split(one.clone(), other.clone());
    plan.hold("one", VoteRequest, one, voter.clone()).hold(
        "other",
        VoteRequest,
        other,
        voter.clone(),
    );
    await_held(&mut plan, "one");
    await_held(&mut plan, "other");
    // Both requests arrive at once, so that their handlers can interleave.
    plan.restart(voter).sleep(MOMENT).remove_rule("one").act(Action::Release("one".into()));
    plan.release("other").sleep(REACTION);
    plan
}

fn even_split(builder: &mut PlanBuilder) -> Plan {
    let mut plan = elections(builder, 4);
    plan.act(Action::Partition(vec![All.any(2)]));
    plan.then(Step::ExpectNoLeader { of: All, after: SimDuration::secs(3) });
    plan
}

/// The voter of term 1 wins term 2 with the third server, while the candidate tries again.
fn vote_of_old_term(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [candidate, voter, third]) = (elections(builder, 3), [1, 2, 3].map(Selector::s));
    plan.crash(candidate.clone().not()).split(candidate.clone(), third.clone());
    plan.hold("request", VoteRequest, candidate.clone(), voter.clone());
    plan.hold("vote", VoteReply, voter.clone(), candidate.clone());
    plan.lose("news", VoteRequest, voter.clone(), candidate.clone());
    plan.hold("rival", VoteRequest, voter.clone(), third.clone());
    await_held(&mut plan, "request");
    plan.restart(voter.clone()).sleep(MOMENT).release("request").sleep(MOMENT);
    plan.hold("second request", VoteRequest, candidate, voter);
    await_held(&mut plan, "second request");
    await_held(&mut plan, "rival");
    plan.restart(third)
        .sleep(MOMENT)
        .release("rival")
        .sleep(MOMENT)
        .release("vote")
        .sleep(REACTION);
    plan
}

/// Three servers with a first command, and the names of the leader and of one follower.
fn leader_and_follower(builder: &mut PlanBuilder) -> (Plan, [Selector; 2]) {
    let mut plan = three_servers(builder);
    plan.agree(All).check_one_leader().bind("leader", Leader).bind("follower", Followers.any(1));
    (plan, ["leader", "follower"].map(Selector::bound))
}

/// The follower has the only copy of a committed entry when the leader leaves.
fn overtaken_request(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [leader, follower]) = leader_and_follower(builder);
    let both = leader.clone().or(follower.clone());
    plan.disconnect(both.clone().not()).hold("old", Append, leader.clone(), follower);
    plan.propose(leader.clone(), 1, "overtaken");
    await_one(&mut plan, "old");
    plan.agree_among(1, both).lose("newer", Append, leader.clone(), All).sleep(MOMENT);
    plan.act(Action::Release("old".into())).sleep(MOMENT).connect(All).disconnect(leader.clone());
    plan.agree_among(1, leader.not());
    plan
}

fn overtaken_reply(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [leader, _]) = leader_and_follower(builder);
    plan.hold("replies", AppendReply, All, leader.clone()).propose(leader.clone(), 1, "stored");
    await_held(&mut plan, "replies");
    plan.sleep(MOMENT).lose("entries", Append, leader.clone(), All).propose(
        leader.clone(),
        1,
        "lost",
    );
    plan.release("replies").sleep(REACTION).disconnect(leader.clone());
    plan.agree_among(1, leader.not());
    plan
}

/// The old reply and one true copy would be a majority for an entry that three servers lack.
fn reply_of_old_term(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [first, mate, keeper]) =
        (cluster(builder, 5), ["first", "mate", "keeper"].map(Selector::bound));
    let others = first.clone().or(mate.clone()).not();
    plan.agree(All).check_one_leader().bind("first", Leader).bind("mate", Followers.any(1));
    plan.bind("keeper", others.clone().any(1)).act(Action::Partition(vec![others.clone()]));
    // The new entries reach exactly as far as these, so that no index lies beyond the log.
    plan.hold("old", AppendReply, mate, first.clone()).propose(first.clone(), 3, "lost");
    plan.sleep(REACTION).remove_rule("old").agree_among(1, others).act(Action::Heal).agree(All);
    let rivals = first.clone().not();
    plan.lose("rivals", VoteRequest, rivals.clone(), All).lose("rule", Append, rivals, All);
    plan.lose("entries", Append, first.clone(), keeper.clone().not());
    let (condition, within) = (Condition::LeaderAmong(first.clone()), SimDuration::secs(5));
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::SkipRest });
    plan.propose(first.clone(), 1, "new").sleep(MOMENT).act(Action::Release("old".into()));
    let gone = first.or(keeper);
    plan.sleep(REACTION).disconnect(gone.clone()).remove_rule("rivals").remove_rule("rule");
    plan.agree_among(1, gone.not());
    plan
}

fn only_copy(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [leader, follower]) = leader_and_follower(builder);
    let both = leader.clone().or(follower);
    plan.crash(both.clone().not()).agree_among(1, both.clone()).crash(both);
    plan.restart(leader.clone().not()).agree_among(1, leader.not());
    plan
}

fn overtaken_snapshot(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [_, follower]) = leader_and_follower(builder);
    plan.knobs.snapshot_every = Some(5);
    plan.crash(follower.clone()).agree_among(7, follower.clone().not());
    plan.hold("old", Install, All, follower.clone()).restart(follower);
    await_one(&mut plan, "old");
    plan.agree_among(7, All).act(Action::Release("old".into())).sleep(REACTION).agree(All);
    plan
}

fn cluster(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan(servers);
    plan.final_phase.converge = false;
    plan
}

fn three_servers(builder: &mut PlanBuilder) -> Plan {
    cluster(builder, 3)
}

fn second_candidate(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, late, first) =
        (three_servers(builder), Selector::s(3), Selector::bound("first"));
    let voter = first.clone().or(late.clone()).not();
    plan.sleep(MOMENT).crash(late.clone()).lose("heartbeats", Append, All, All);
    plan.wait_leader(All).bind("first", Leader).disconnect(first).crash(voter.clone());
    plan.hold("request", VoteRequest, late.clone(), voter.clone()).restart(late);
    await_held(&mut plan, "request");
    plan.restart(voter).sleep(MOMENT).release("request").sleep(SimDuration::millis(300));
    plan
}

/// Figure 8. The old entry reaches a majority even without its leader, in case that does not count
/// itself. While one server must win an election, only a bare majority runs.
fn overwritten_majority(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, 5);
    let [first, second, spare] = ["first", "second", "spare"].map(Selector::bound);
    plan.agree(All).check_one_leader().lose("entries", Append, All, All);
    plan.bind("first", Leader).propose(first.clone(), 1, "old").crash(first.clone());
    plan.wait_leader(All).bind("second", Leader).propose(second.clone(), 1, "new");
    plan.crash(second.clone()).bind("spare", Selector::Up.any(1)).crash(spare.clone());
    plan.remove_rule("entries").restart(first.clone());
    await_leader(&mut plan);
    plan.restart(spare.clone()).sleep(SimDuration::secs(1));
    let gone = first.or(spare);
    plan.crash(gone.clone()).restart(second);
    await_leader(&mut plan);
    plan.agree_among(1, gone.not());
    plan
}

/// Only one server of a bare majority can win, which may take many rounds.
fn await_leader(plan: &mut Plan) {
    let condition = Condition::LeaderAmong(All);
    let within = SimDuration::secs(20);
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::SkipRest });
}
