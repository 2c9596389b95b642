//! Targeted scenarios for bugs in elections.

use labrpc::sim::{CrashTiming, DurationRange, Effect, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Condition, FinalPhase, Plan, RuleAction, Selector, Step};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "vote-lost-with-the-power",
        "A voter loses power right after its vote and restarts; it must not vote for the other candidate.",
        vote_lost,
    ),
    Scenario::targeted(
        "candidacy-lost-with-the-power",
        "A candidate loses power before its own vote is durable; it must not have requested any votes.",
        candidacy_lost,
    ),
    Scenario::targeted(
        "candidate-without-the-last-commit",
        "A server that missed a committed entry campaigns; it must not win.",
        short_log,
    ),
    Scenario::targeted(
        "long-log-of-an-old-term",
        "A deposed leader with a long log campaigns; it must not win against a log of a later term.",
        long_old_log,
    ),
    Scenario::targeted(
        "longer-log-against-later-term",
        "Two servers remain, one with the longer log, one with the later last term; the later term must win.",
        crossed_logs,
    ),
    Scenario::targeted(
        "vote-that-comes-a-term-late",
        "A vote from the previous term reaches a candidate; the candidate must ignore it.",
        late_vote,
    )
    .requires(&[Requirement::RequestKinds, Requirement::ReplyKinds]),
    Scenario::targeted(
        "vote-that-comes-twice",
        "A candidate in a minority receives the same vote twice; it must count the vote once.",
        double_vote,
    )
    .requires(&[Requirement::RequestKinds, Requirement::ReplyKinds]),
    Scenario::targeted(
        "second-candidate-of-a-term",
        "A second candidate of the same term asks a follower for its vote; the follower must refuse.",
        second_candidate,
    ),
    Scenario::targeted(
        "halves-of-an-even-cluster",
        "Four servers are split into halves, and one server in each campaigns; neither candidate may win.",
        halves,
    ),
    Scenario::targeted(
        "deaf-deposed-leader",
        "A deposed leader that cannot receive keeps sending heartbeats; the others must elect a new leader.",
        deaf_leader,
    ),
    Scenario::targeted(
        "transfer-to-a-server-that-is-down",
        "A leader tries to transfer its leadership to a server that is down; the leader must later accept commands again.",
        failed_transfer,
    )
    .requires(&[Requirement::RequestKinds, Requirement::LeadershipTransfer]),
    Scenario::targeted(
        "timeout-now-of-a-deposed-leader",
        "A TimeoutNow request of a deposed leader arrives late; the receiver must not depose the next leader.",
        late_timeout_now,
    )
    .requires(&[Requirement::RequestKinds, Requirement::LeadershipTransfer]),
    Scenario::targeted(
        "leader-in-a-lasting-minority",
        "A leader is isolated for a long time; with check-quorum it must step down.",
        lasting_minority,
    ),
    Scenario::targeted(
        "pre-vote-under-a-live-leader",
        "A server loses contact only with the leader, and requests pre-votes; the others must deny them.",
        lost_leader,
    ),
];

fn vote_lost(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.split(s(1), s(2)).hold("late", MessageClass::VoteRequest, s(2), s(3));
    // S3 has had no reason to send a message yet. Its first message is its vote.
    plan.power_off_at(3, Effect::Send, "", 1, CrashTiming::After);
    plan.campaign(s(2)).campaign(s(1));
    plan.release("late");
    plan
}

fn candidacy_lost(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.hold("late", MessageClass::VoteRequest, s(3), s(1));
    // S3 must not learn that S1 campaigns or leads.
    plan.act(Action::Cut { from: s(1), to: s(3) });
    plan.lose("not to the voter", MessageClass::VoteRequest, s(3), s(2));
    plan.act(Action::StallDisk { who: s(1), span: SimDuration::millis(300) });
    plan.campaign(s(1)).campaign(s(3));
    plan.power_off(s(1)).boot(s(1)).sleep_millis(300);
    plan.act(Action::Restore { from: s(1), to: s(3) }).release("late");
    plan
}

fn short_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(3)).agree_among(1, servers([1, 2]));
    plan.crash(s(1)).connect(s(3)).campaign(s(3)).campaign(s(3));
    plan
}

fn long_old_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 8, "own").await_stored("own", s(1));
    plan.elect(2).agree_among(2, servers([2, 3]));
    plan.crash(s(2)).connect(s(1)).sleep(SETTLE);
    // In the first attempt, S1 learns the later term. From the second attempt on, S1 campaigns in
    // an even later term.
    plan.campaign(s(1)).campaign(s(1)).campaign(s(1));
    plan
}

fn crossed_logs(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.noop = false;
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 2, "longer").await_stored("longer", s(1));
    plan.lose("unreplicated", MessageClass::Append, s(3), s(2));
    plan.elect(3).propose(s(3), 1, "later").await_stored("later", s(3));
    plan.crash(servers([2, 3])).boot(s(3)).connect(s(1));
    // S2 stays down. The other two servers are a majority.
    let within = SimDuration::secs(120);
    plan.then(Step::Agree { count: 1, size: 16, via: Selector::All, on: servers([1, 3]), within });
    plan.final_phase =
        FinalPhase { core: Some(servers([1, 3])), converge: false, serve: false, within };
    plan
}

fn late_vote(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.retransmit_votes = false;
    plan.split(s(1), s(3));
    plan.hold("late", MessageClass::VoteReply, s(2), s(1));
    plan.campaign(s(1));
    plan.lose("no news of the candidate", MessageClass::VoteRequest, s(2), s(1));
    plan.lose("no news of the leader", MessageClass::Append, s(2), s(1));
    plan.elect(2).campaign(s(1));
    plan.release("late");
    plan
}

fn double_vote(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 5);
    plan.split(servers([1, 2]), servers([3, 4, 5]));
    let soon = DurationRange::of(SimDuration::ZERO, SimDuration::millis(5));
    plan.rule("twice", MessageClass::VoteReply, s(2), s(1), RuleAction::Duplicate(soon));
    plan.campaign(s(3)).campaign(s(1));
    plan
}

fn second_candidate(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.split(s(1), s(2)).hold("late", MessageClass::VoteRequest, s(2), s(3));
    plan.campaign(s(2)).elect(1).await_caught_up(servers([1, 3]));
    plan.release("late");
    plan
}

fn halves(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 4);
    plan.split(servers([1, 2]), servers([3, 4]));
    plan.campaign(s(1)).campaign(s(3));
    plan
}

fn deaf_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 5);
    // The timeouts are short enough for an election without the script, and long enough for
    // heartbeats to arrive in time.
    plan.knobs.election = DurationRange::millis(600, 1_200);
    plan.elect(1).agree(Selector::All);
    plan.act(Action::Cut { from: Selector::All, to: s(1) });
    plan.elect(2).crash(s(2));
    let condition = Condition::LeaderAmong(servers([3, 4, 5]));
    plan.expect_soon(condition, 30_000);
    plan
}

fn failed_transfer(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).crash(s(2)).act(Action::Transfer { to: s(2) });
    // This is longer than any election timeout, so the leader must have given up the transfer.
    plan.sleep(SimDuration::secs(25)).agree_among(1, servers([1, 3])).boot(s(2));
    plan
}

fn late_timeout_now(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).sleep(SETTLE);
    plan.hold_all("late", s(1), s(3)).act(Action::Transfer { to: s(3) }).sleep(SETTLE);
    // S3 has heard from S2 for a second when the request arrives.
    plan.remove_rule("late").elect(2).sleep(SimDuration::secs(1));
    plan.release("late").agree(Selector::All);
    plan
}

/// With pre-vote, the isolated server does not enter later terms. Otherwise it would depose the
/// next leader when it returns.
fn lasting_minority(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.pre_vote = builder.abilities.pre_vote;
    plan.knobs.check_quorum = builder.abilities.check_quorum;
    plan.elect(1).agree(Selector::All).disconnect(s(1));
    // This is longer than two election timeouts. In this time, the others elect a leader.
    plan.sleep(SimDuration::secs(45)).connect(s(1)).agree(Selector::All);
    plan
}

fn lost_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.pre_vote = builder.abilities.pre_vote;
    plan.elect(1).agree(Selector::All).split(s(1), s(3)).sleep(SimDuration::secs(1));
    plan.campaign(s(3)).restore(s(1), s(3)).agree(Selector::All);
    plan
}

trait CatchUpSteps {
    /// Waits until the durable logs of these servers reach the commit index, but for at most 5
    /// seconds.
    fn await_caught_up(&mut self, on: Selector) -> &mut Plan;
}

impl CatchUpSteps for Plan {
    fn await_caught_up(&mut self, on: Selector) -> &mut Plan {
        let condition = Condition::CaughtUp(on);
        self.wait_for(condition, 5_000).sleep(SETTLE)
    }
}
