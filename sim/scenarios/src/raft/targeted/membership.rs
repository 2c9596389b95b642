//! Targeted scenarios for bugs in membership changes.

use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Condition, Plan, Selector, Step};
use sim_model::system::MessageClass;

const REQUIREMENTS: &[Requirement] = &[Requirement::RequestKinds, Requirement::MembershipChanges];
const WITH_SNAPSHOTS: &[Requirement] =
    &[Requirement::RequestKinds, Requirement::MembershipChanges, Requirement::Snapshots];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "change-that-nobody-saw",
        "A removal reaches no follower; the next leader must commit an entry before it starts another change.",
        unseen_change,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "two-changes-at-once",
        "An isolated leader must not remove both followers before the first removal is committed.",
        two_changes,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "learner-in-place-of-a-voter",
        "A leader is isolated with a learner; the learner must not count towards a majority.",
        learner_for_voter,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "leader-taken-out-alone",
        "A leader removes itself; it must not count itself towards the majority for the removal.",
        leader_alone,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "leader-needed-until-it-is-gone",
        "A leader of two servers removes itself and crashes; it must lead again to commit the removal.",
        needed_leader,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "learner-with-the-latest-log",
        "Two voters need the vote of a learner that has a later log; the learner must win an election.",
        needed_learner,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "change-that-is-cut-off",
        "A membership change is truncated from a log; the server must use the previous configuration again.",
        cut_change,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "snapshot-behind-a-change",
        "A server restarts from a snapshot; it must recover the configuration that the \
         snapshot contains.",
        snapshot_of_change,
    )
    .requires(WITH_SNAPSHOTS),
    Scenario::targeted(
        "learner-that-is-down",
        "A server is down when it is added to a cluster with older entries; the server must stay a learner.",
        learner_down,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "removal-of-a-dead-server",
        "Two of four servers crash; the other two must be able to commit the removal of one of them.",
        dead_server,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "change-that-arrives-in-a-snapshot",
        "A server misses a membership change and receives a snapshot; it must use the \
         configuration in the snapshot.",
        change_in_snapshot,
    )
    .requires(WITH_SNAPSHOTS),
    Scenario::targeted(
        "removal-that-needs-a-silent-server",
        "One of three servers is silent; the leader must not remove the other follower.",
        silent_server,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "removal-committed-with-a-later-entry",
        "The removal of a leader commits together with a later entry; the leader must step down.",
        later_entry,
    )
    .requires(&[
        Requirement::RequestKinds,
        Requirement::ReplyKinds,
        Requirement::MembershipChanges,
    ]),
    Scenario::targeted(
        "candidate-unknown-to-a-voter",
        "Only a new server can win an election; a voter that does not know the new server must vote for it.",
        unknown_candidate,
    )
    .requires(REQUIREMENTS),
];

/// Long enough for several attempts by the administrator.
const ADMIN_RETRIES: SimDuration = SimDuration::millis(400);

/// A controlled cluster with spares: `voters` initial members among `servers` servers.
fn with_spares(builder: &mut PlanBuilder, voters: u32, servers: u32) -> Plan {
    let mut plan = controlled_cluster(builder, servers);
    plan.voters = Some(voters);
    plan.knobs.pre_vote = false;
    plan.knobs.check_quorum = true;
    plan
}

/// The bug in single-server membership changes that Ongaro corrected in 2015, with two removals. S1
/// removes S4 and reaches no other server. S2 does not know about this removal and removes S1. Then
/// {S1, S3} is a majority of one configuration, and {S2, S4} of the other.
fn unseen_change(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 4, 4);
    plan.elect(1).agree(Selector::All);
    plan.split(s(1), servers([2, 3, 4]))
        .reconfigure(servers([1, 2, 3]))
        .sleep(ADMIN_RETRIES)
        .reconfigure(Selector::None);
    // S2 is elected, but its entries reach no other server yet.
    plan.reboot(servers([3, 4])).lose("nothing", MessageClass::Append, s(2), Selector::All);
    plan.elect(2).reconfigure(servers([2, 3, 4])).sleep(ADMIN_RETRIES).reconfigure(Selector::None);
    plan.split(s(2), s(3)).remove_rule("nothing").propose(s(2), 1, "to S4").sleep(ADMIN_RETRIES);
    plan.split(s(3), s(4)).restore(s(1), s(3)).reboot(servers([1, 3]));
    plan.campaign(s(1)).campaign(s(1)).propose(s(1), 1, "to S3").sleep(ADMIN_RETRIES);
    plan.act(Action::Heal).reconfigure(servers([1, 2, 3])).await_reconfigured();
    plan
}

fn two_changes(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).reconfigure(s(1)).sleep(ADMIN_RETRIES);
    // If S1 counted only itself, it would commit an entry that the others do not have.
    plan.propose(s(1), 1, "alone")
        .reconfigure(servers([1, 2, 3]))
        .reboot(s(3))
        .elect(2)
        .agree_among(1, servers([2, 3]));
    plan.connect(s(1));
    plan
}

fn learner_for_voter(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 4);
    plan.elect(1).agree(servers([1, 2, 3]));
    // While S4 is down it cannot catch up, so it stays a learner.
    plan.crash(s(4)).reconfigure(Selector::All).sleep(ADMIN_RETRIES).reconfigure(Selector::None);
    plan.split(servers([1, 4]), servers([2, 3]))
        .boot(s(4))
        .propose(s(1), 1, "with a learner")
        .sleep(ADMIN_RETRIES);
    plan.crash(servers([1, 4]))
        .reboot(s(3))
        .elect(2)
        .agree_among(1, servers([2, 3]))
        .boot(servers([1, 4]));
    plan.act(Action::Heal).reconfigure(Selector::All).await_reconfigured().agree(Selector::All);
    plan
}

/// With the bug, the removal is committed too early, but still on a majority of the old
/// configuration. The damage is that the remaining servers depend on S1, which may shut down.
fn leader_alone(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(3)).reconfigure(servers([2, 3])).sleep(ADMIN_RETRIES);
    plan.connect(s(3)).await_reconfigured().agree(servers([2, 3]));
    plan
}

fn needed_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 2, 2);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(2))
        .reconfigure(s(2))
        .sleep(ADMIN_RETRIES)
        .crash(Selector::All)
        .connect(s(2))
        .boot(Selector::All);
    plan.then(Step::WaitLeader { of: Selector::All, within: SimDuration::secs(60) })
        .await_reconfigured()
        .agree(s(2));
    plan
}

/// S1 and S2 each promote S4 as leaders, but reach no other voter. S3 then replaces the promotion
/// in the log of S4, and crashes. S1 and S2 count four voters, so they need the vote of S4.
fn needed_learner(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 4);
    let reconfigure_briefly = |plan: &mut Plan| {
        plan.reconfigure(Selector::All).sleep(ADMIN_RETRIES).reconfigure(Selector::None);
    };
    plan.elect(1).agree(servers([1, 2, 3])).crash(s(4));
    reconfigure_briefly(&mut plan);
    plan.boot(s(4)).agree(Selector::All).split(s(1), servers([2, 3]));
    reconfigure_briefly(&mut plan);
    plan.reboot(Selector::All).elect(2).agree_among(1, servers([2, 3, 4])).split(s(2), s(3));
    reconfigure_briefly(&mut plan);
    plan.reboot(Selector::All).restore(s(1), s(3));
    plan.lose("entries", MessageClass::Append, s(3), s(1)).elect(3);
    plan.propose(s(3), 1, "on S4").await_stored("on S4", servers([3, 4]));
    plan.crash(s(3)).remove_rule("entries").act(Action::Heal);
    plan.then(Step::WaitLeader { of: Selector::All, within: SimDuration::secs(120) });
    plan.agree_among(1, servers([1, 2, 4])).boot(s(3));
    plan
}

fn cut_change(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 4, 4);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1))
        .reconfigure(servers([1, 2, 3]))
        .sleep(ADMIN_RETRIES)
        .reconfigure(Selector::All);
    plan.reboot(servers([3, 4])).elect(2).agree_among(2, servers([2, 3, 4]));
    plan.connect(s(1)).agree(Selector::All);
    plan.split(servers([1, 2]), servers([3, 4])).reboot(s(2)).campaign(s(1));
    plan
}

fn snapshot_of_change(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 1, 3);
    plan.knobs.snapshot_every = Some(10);
    plan.elect(1).reconfigure(Selector::All).await_reconfigured().agree_many(20, 16, Selector::All);
    plan.expect_soon(Condition::Snapshot(s(1)), 5_000);
    plan.crash(s(1))
        .disconnect(s(1))
        .boot(s(1))
        .campaign(s(1))
        .propose(s(1), 1, "alone")
        .sleep(SETTLE);
    plan.connect(s(1));
    plan
}

fn learner_down(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 4);
    plan.elect(1).agree(servers([1, 2, 3])).crash(s(4));
    // The check `learner-caught-up` ignores entries that are younger than two election timeouts.
    plan.sleep(SimDuration::secs(45)).reconfigure(Selector::All).sleep(ADMIN_RETRIES);
    plan.boot(s(4)).await_reconfigured().agree(Selector::All);
    plan
}

/// S1 and S2 are a majority of three servers, but not of four. So the removal of S4 can commit only
/// if the new configuration is in force as soon as it is in the log.
fn dead_server(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 4, 4);
    plan.elect(1).agree(Selector::All);
    plan.crash(servers([3, 4])).reconfigure(servers([1, 2, 3])).await_reconfigured();
    plan.agree(servers([1, 2])).boot(servers([3, 4]));
    plan
}

/// S3 is away while S4 and S5 join. S2 and S3 are a majority of the old configuration, but not of
/// the new one.
fn change_in_snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 5);
    plan.knobs.snapshot_every = Some(10);
    plan.elect(1).agree(servers([1, 2, 3]));
    plan.disconnect(s(3)).reconfigure(Selector::All).await_reconfigured();
    plan.agree_many(20, 16, servers([1, 2, 4, 5]));
    plan.expect_soon(Condition::Snapshot(s(1)), 5_000);
    plan.connect(s(3)).agree(Selector::All);
    plan.split(servers([2, 3]), servers([1, 4, 5])).reboot(s(2)).campaign(s(3));
    plan
}

/// S3 is silent for longer than the shortest election timeout. If S1 removed S2, it could commit
/// nothing without S3.
fn silent_server(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 3);
    plan.elect(1).agree(Selector::All).disconnect(s(3)).sleep(SimDuration::secs(11));
    plan.reconfigure(servers([1, 3])).sleep(ADMIN_RETRIES).reconfigure(Selector::None);
    plan.agree(servers([1, 2])).connect(s(3));
    plan
}

/// S1 receives no acknowledgement until its log contains its own removal and a later command. The
/// next acknowledgement of each follower covers both.
fn later_entry(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 3);
    plan.elect(1).agree(Selector::All);
    plan.lose("acknowledgements", MessageClass::AppendReply, servers([2, 3]), s(1));
    plan.reconfigure(servers([2, 3])).sleep(ADMIN_RETRIES).propose(s(1), 1, "later").sleep(SETTLE);
    plan.remove_rule("acknowledgements").await_reconfigured().wait_leader(servers([2, 3]));
    plan
}

/// S3 misses the change that adds S4. Then S1 replicates an entry only to S4, and crashes. S4 now
/// has the most up-to-date log, and needs the vote of S3 to lead.
fn unknown_candidate(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_spares(builder, 3, 4);
    plan.elect(1).agree(servers([1, 2, 3]));
    plan.disconnect(s(3)).reconfigure(Selector::All).await_reconfigured();
    plan.split(s(1), s(2)).propose(s(1), 1, "on S4").await_stored("on S4", servers([1, 4]));
    plan.crash(s(1)).act(Action::Heal).reboot(servers([2, 3])).elect(4);
    plan.agree_among(1, servers([2, 3, 4])).boot(s(1));
    plan
}
