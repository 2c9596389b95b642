//! Targeted scenarios for bugs in log replication.

use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Plan, Selector};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "figure-8-step-by-step",
        "An old entry reaches a majority; the leader must not commit it by counting replicas (Figure 8).",
        figure_8,
    ),
    Scenario::targeted(
        "append-that-comes-twice",
        "A duplicate AppendEntries arrives after later entries were committed; it must not truncate them.",
        late_append,
    ),
    Scenario::targeted(
        "leader-again-with-entries-of-its-own",
        "A leader with unreplicated entries is re-elected; it must replicate them to its followers.",
        leader_again,
    ),
    Scenario::targeted(
        "acknowledgement-while-the-log-grows",
        "A reply arrives after the leader's log has grown; the leader must count only the entries that the reply acknowledges.",
        late_acknowledgement,
    )
    .requires(&[Requirement::RequestKinds, Requirement::ReplyKinds]),
    Scenario::targeted(
        "heartbeat-over-a-stale-suffix",
        "A heartbeat reaches a deposed leader; the server must not commit its conflicting entries.",
        stale_suffix,
    ),
    Scenario::targeted(
        "heartbeat-beyond-a-stale-suffix",
        "A heartbeat refers to an entry that conflicts with a deposed leader's log; the server must reject the heartbeat.",
        unchecked_heartbeat,
    ),
    Scenario::targeted(
        "append-of-a-deposed-leader",
        "An AppendEntries from the previous term arrives late; the follower must reject it.",
        deposed_append,
    ),
    Scenario::targeted(
        "acknowledgement-of-an-earlier-leadership",
        "A leader receives an acknowledgement from its earlier leadership, for an entry that has been overwritten; the leader must ignore the acknowledgement.",
        old_acknowledgement,
    )
    .requires(&[Requirement::RequestKinds, Requirement::ReplyKinds]),
    Scenario::targeted(
        "one-follower-of-four",
        "An entry reaches only the leader and one of four followers, and both crash; the entry must not be committed.",
        one_follower,
    ),
    Scenario::targeted(
        "follower-with-a-longer-stale-log",
        "A deposed leader has a longer log than its successor; the conflicting entries must be removed.",
        longer_stale_log,
    ),
    Scenario::targeted(
        "refusal-of-an-append-from-before-a-restart",
        "A follower rejects an AppendEntries from before the leader's restart; the rejection must not confirm a new read.",
        refused_round,
    )
    .requires(&[Requirement::RequestKinds, Requirement::ConfirmedReads]),
    Scenario::targeted(
        "read-from-a-slow-service",
        "A client reads while the service is still applying a committed command; the read must include it.",
        slow_read,
    )
    .requires(&[Requirement::ConfirmedReads]),
    Scenario::targeted(
        "leader-again-after-an-overwrite",
        "A follower overwrites an entry of a leader; when this leader is re-elected, it must replicate the entry again.",
        overwritten,
    ),
    Scenario::targeted(
        "follower-with-a-truncated-log",
        "A follower's disk loses committed entries; the leader must send them again and commit new ones.",
        truncated_log,
    )
    .requires(&[Requirement::LogRepair]),
];

fn figure_8(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 5);
    plan.knobs.noop = false;
    // (a) S1 leads and replicates an entry to S2 only.
    plan.lose("only to S2", MessageClass::Append, s(1), servers([3, 4, 5]));
    plan.elect(1).propose(s(1), 1, "old").await_stored("old", servers([1, 2]));
    // (b) S1 crashes. S5 leads with the votes of S3 and S4, and replicates its entry to no other
    // server.
    plan.crash(s(1)).lose("to nobody", MessageClass::Append, s(5), Selector::All);
    plan.elect(5).propose(s(5), 1, "other").await_stored("other", s(5));
    // (c) S5 crashes. S1 leads again and replicates its old entry to a majority.
    plan.crash(s(5)).remove_rule("only to S2").boot(s(1)).lose(
        "not to S4",
        MessageClass::Append,
        s(1),
        s(4),
    );
    plan.campaign(s(1))
        .campaign(s(1))
        .wait_leader(s(1))
        .await_stored("old", servers([1, 2, 3]))
        .sleep_millis(500);
    // (d) S1 crashes. S5's last entry has the later term, so S5 wins and overwrites the old entry.
    plan.crash(s(1)).remove_rule("to nobody").boot(s(5));
    plan.campaign(s(5)).campaign(s(5)).campaign(s(5));
    plan
}

fn late_append(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.noop = false;
    plan.knobs.heartbeat = SimDuration::secs(3);
    plan.elect(1).agree(Selector::All).disconnect(s(3));
    plan.duplicate_next(MessageClass::Append, s(1), s(2), SimDuration::millis(500))
        .propose(s(1), 2, "first")
        .expect_committed("first", s(1));
    plan.propose(s(1), 2, "then").expect_committed("then", s(1)).sleep_millis(600);
    // S2 must still have the committed entries, which S3 missed.
    plan.crash(s(1)).connect(s(3)).campaign(s(3)).campaign(s(3));
    plan
}

fn leader_again(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 5);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 3, "own").await_stored("own", s(1)).crash(s(1)).boot(s(1));
    plan.lose("only votes", MessageClass::Append, s(1), Selector::All).connect(s(1)).elect(1);
    plan.remove_rule("only votes").sleep(SimDuration::secs(1)).agree(Selector::All);
    plan
}

fn late_acknowledgement(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).disconnect(s(3));
    plan.hold("late", MessageClass::AppendReply, s(2), s(1))
        .propose(s(1), 1, "sent")
        .await_stored("sent", s(2));
    plan.lose("kept back", MessageClass::Append, s(1), s(2))
        .propose(s(1), 2, "unsent")
        .await_stored("unsent", s(1));
    plan.release("late").sleep(SETTLE);
    plan.crash(s(1)).connect(s(3)).campaign(s(2)).campaign(s(2));
    plan
}

fn stale_suffix(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 2, "own").await_stored("own", s(1));
    plan.elect(2).agree_among(3, servers([2, 3]));
    // All entries sent to S1 in the meantime are lost, so a heartbeat reaches S1 first.
    plan.sleep_millis(500).connect(s(1)).sleep(SimDuration::secs(1));
    plan
}

fn unchecked_heartbeat(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 4, "own").await_stored("own", s(1));
    plan.elect(2).agree_among(3, servers([2, 3]));
    // The next leader sets nextIndex after all these entries, and begins with a heartbeat.
    plan.elect(3)
        .agree_among(1, servers([2, 3]))
        .sleep_millis(500)
        .connect(s(1))
        .sleep(SimDuration::secs(1));
    plan
}

fn deposed_append(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).split(s(1), s(3));
    plan.hold("late", MessageClass::Append, s(1), s(2))
        .propose(s(1), 1, "late")
        .await_stored("late", s(1))
        .sleep(SETTLE);
    plan.split(s(1), servers([2, 3])).elect(3).agree_among(1, servers([2, 3]));
    plan.restore(s(1), s(2)).release("late");
    plan
}

/// Only S1 and S2 have an entry. S3 overwrites it on S2 with another entry, which only S2 and S3
/// have. S1 can then win again with S4 and S5, which have neither entry.
fn overwritten_follower(builder: &mut PlanBuilder, hold: bool) -> Plan {
    let mut plan = controlled_cluster(builder, 5);
    plan.knobs.noop = false;
    plan.elect(1).agree(Selector::All).split(servers([1, 2]), servers([3, 4, 5]));
    if hold {
        plan.hold("late", MessageClass::AppendReply, s(2), s(1));
    }
    plan.propose(s(1), 1, "own").await_stored("own", servers([1, 2])).sleep(SETTLE);
    plan.split(s(1), s(2)).restore(s(2), servers([3, 4, 5]));
    plan.lose("only to S2", MessageClass::Append, s(3), servers([4, 5]));
    plan.elect(3).propose(s(3), 1, "other").await_stored("other", s(2)).crash(s(3));
    plan.lose("learns only", MessageClass::Append, s(1), servers([2, 4]))
        .restore(s(1), Selector::All);
    // S1 still believes that it leads. It must learn the later term before it can lead again.
    plan.sleep_millis(500).remove_rule("learns only");
    plan
}

fn old_acknowledgement(builder: &mut PlanBuilder) -> Plan {
    let mut plan = overwritten_follower(builder, true);
    plan.lose("not to the voters", MessageClass::Append, s(1), servers([2, 4, 5]));
    plan.campaign(s(1)).campaign(s(1)).wait_leader(s(1));
    plan.release("late");
    plan
}

fn overwritten(builder: &mut PlanBuilder) -> Plan {
    let mut plan = overwritten_follower(builder, false);
    plan.campaign(s(1)).campaign(s(1)).wait_leader(s(1)).agree(servers([1, 2, 4, 5]));
    plan
}

fn truncated_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).disconnect(s(3));
    // Only S1 and S2 have these entries. They are the last records in the log of S2.
    plan.agree_many(3, 16, servers([1, 2])).sleep(SETTLE).crash(s(2));
    plan.act(Action::TruncateLog { who: s(2), records: 2, safely: false }).boot(s(2));
    // S1 still leads, and needs S2 to commit anything.
    plan.crash(s(3)).agree_among(1, servers([1, 2]));
    plan.connect(s(3)).boot(s(3)).agree(Selector::All);
    plan
}

fn one_follower(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 5);
    plan.elect(1).agree(Selector::All);
    plan.lose("only to S2", MessageClass::Append, s(1), servers([3, 4, 5]));
    plan.propose(s(1), 1, "few").await_stored("few", servers([1, 2])).sleep(SETTLE);
    plan.crash(servers([1, 2])).campaign(s(3)).campaign(s(3));
    plan
}

fn longer_stale_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 20, "own").await_stored("own", s(1));
    plan.elect(2).agree_among(3, servers([2, 3]));
    // The next leader sets nextIndex after entries that conflict with those of S1.
    plan.elect(3).connect(s(1)).agree(Selector::All);
    plan
}

fn refused_round(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.hold("late", MessageClass::Append, s(1), s(2))
        .act(Action::Read { from: s(1) })
        .sleep(SETTLE)
        .remove_rule("late");
    plan.crash(s(1)).boot(s(1)).elect(1).agree(Selector::All).release("late");
    // Another server leads without S1 noticing. S1 does not know the latest commit index.
    plan.disconnect(s(1)).elect(2).agree_among(2, servers([2, 3]));
    plan.act(Action::Read { from: s(1) }).sleep(SETTLE).connect(s(1)).agree(Selector::All);
    plan
}

fn slow_read(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.act(Action::SlowService { who: s(1), lag: DurationRange::millis(200, 300) }).propose(
        s(1),
        1,
        "slow",
    );
    plan.await_stored("slow", Selector::All)
        .sleep(SETTLE)
        .act(Action::Read { from: s(1) })
        .expect_committed("slow", Selector::All);
    plan
}
