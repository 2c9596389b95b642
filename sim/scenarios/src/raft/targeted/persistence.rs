//! Targeted scenarios for bugs in persistence.

use crate::messages::sent;
use labrpc::sim::{CrashTiming, Effect, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Plan, Selector, Step};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "acknowledged-from-memory",
        "A follower with a stalled disk loses power; it must not have acknowledged any unsynced entry.",
        from_memory,
    ),
    Scenario::targeted(
        "leader-with-a-stalled-disk",
        "A leader with a stalled disk loses power; it must not have counted its unsynced entry.",
        stalled_leader,
    ),
    Scenario::targeted(
        "power-lost-between-log-and-snapshot",
        "A server loses power right before it writes a snapshot file; it must recover.",
        between_files,
    )
    .requires(&[Requirement::RequestKinds, Requirement::Snapshots]),
    Scenario::targeted(
        "crash-while-the-log-is-rewritten",
        "A server crashes while it compacts its log; it must recover every entry.",
        rewriting,
    )
    .requires(&[Requirement::RequestKinds, Requirement::Snapshots]),
    Scenario::targeted(
        "power-lost-with-half-an-install",
        "A power failure tears the write of a snapshot and its term; the server must recover both or neither.",
        half_an_install,
    )
    .requires(&[Requirement::RequestKinds, Requirement::Snapshots]),
    Scenario::targeted(
        "power-lost-by-all",
        "All servers lose power right after a commit; the committed entries must survive.",
        all_lose_power,
    ),
    Scenario::targeted(
        "bit-flip-before-the-last-write",
        "A bit flips in an acknowledged entry of a stopped server; the server must refuse to start.",
        flip_before_last_write,
    ),
    Scenario::targeted(
        "power-lost-while-catching-up",
        "A power failure tears a write of several entries; the server must recover and catch up.",
        catching_up,
    ),
    Scenario::targeted(
        "restart-right-after-the-election",
        "All servers restart right after their first election; they must elect another leader.",
        early_restart,
    ),
    Scenario::targeted(
        "power-lost-after-compaction",
        "All servers lose power after they have compacted their logs; they must recover every entry.",
        compacted_logs,
    )
    .requires(&[Requirement::RequestKinds, Requirement::Snapshots]),
    Scenario::targeted(
        "voter-with-an-old-disk",
        "A server returns with an old copy of its disk; its vote must not elect a leader that lacks committed entries.",
        old_disk,
    )
    .requires(&[Requirement::OutdatedPeers]),
    Scenario::targeted(
        "voter-that-has-lost-entries",
        "A follower loses entries, and the leader crashes; the follower must vote as if it still had the entries.",
        incomplete_voter,
    )
    .requires(&[Requirement::LogRepair]),
    Scenario::targeted(
        "candidate-that-has-lost-entries",
        "A follower loses entries, and the leader crashes; the follower must not campaign without the entries.",
        incomplete_candidate,
    )
    .requires(&[Requirement::LogRepair]),
    Scenario::targeted(
        "repair-that-is-cut-off",
        "A follower loses entries, and the leader crashes after it has sent only one of them again; the follower must not campaign.",
        partial_repair,
    )
    .requires(&[Requirement::LogRepair, Requirement::ReplyKinds]),
    Scenario::targeted(
        "old-disk-that-started-alone",
        "A server starts twice from an old copy of its disk, the first time in isolation; the others must still refuse the server.",
        old_disk_alone,
    )
    .requires(&[Requirement::OutdatedPeers]),
];

fn from_memory(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).disconnect(s(3));
    plan.act(Action::StallDisk { who: s(2), span: SimDuration::millis(300) })
        .propose(s(1), 1, "risky")
        .sleep(SETTLE);
    plan.power_off(s(2)).crash(s(1)).boot(s(2)).sleep_millis(300);
    plan.connect(s(3)).campaign(s(3)).campaign(s(3));
    plan
}

fn stalled_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).disconnect(s(3));
    plan.act(Action::StallDisk { who: s(1), span: SimDuration::millis(300) })
        .propose(s(1), 1, "risky")
        .sleep(SETTLE);
    plan.power_off(s(1)).crash(s(2)).boot(s(1)).sleep_millis(300);
    plan.connect(s(3)).campaign(s(3)).campaign(s(3));
    plan
}

fn between_files(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(5);
    plan.elect(1).power_off_at(2, Effect::Write, "snap", 1, CrashTiming::Before);
    plan.agree_many(8, 16, servers([1, 3])).sleep(SETTLE).agree(Selector::All);
    plan
}

fn rewriting(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(5);
    let back_after = Some(SimDuration::millis(10));
    let (effect, edge) = (Effect::Truncate, CrashTiming::After);
    plan.elect(1).act(Action::CrashAt {
        who: s(2),
        effect,
        on: "log".into(),
        nth: 1,
        edge,
        power: false,
        back_after,
    });
    plan.agree_many(12, 2_000, servers([1, 3])).sleep(SETTLE).agree(Selector::All);
    plan
}

fn half_an_install(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(5);
    plan.knobs.chunk = 64 << 10;
    plan.disk.tear = 1_000_000;
    plan.elect(1).agree(Selector::All);
    // A torn write may by chance be complete. The second round tears nothing, and shows whether the
    // snapshot or the term becomes durable first.
    for (old, new, torn) in [(1, 2, true), (2, 1, false)] {
        plan.disconnect(s(3)).crash(s(old)).boot(s(old));
        plan.elect(new).agree_many(12, 16, servers([1, 2])).sleep(SETTLE);
        // An AppendEntries request would store the term before the snapshot, in a separate write.
        plan.lose("no appends", MessageClass::Append, s(new), s(3));
        if torn {
            plan.power_off_at(3, Effect::Sync, "log", 1, CrashTiming::Before);
        }
        plan.connect(s(3))
            .sleep(SimDuration::secs(1))
            .remove_rule("no appends")
            .agree(Selector::All);
    }
    plan
}

fn all_lose_power(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree_many(3, 16, Selector::All);
    plan.power_off(Selector::All).boot(Selector::All).elect(2).agree(Selector::All);
    plan
}

fn flip_before_last_write(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree_many(5, 60, Selector::All).sleep(SETTLE).power_off(s(3));
    // The log has more than 500 bytes. Only damage to its last entry looks like a torn write.
    plan.act(Action::Corrupt { who: s(3), file: "log-".into(), offset: 200, safely: false })
        .restart(s(3));
    plan.then(Step::ExpectRecoveryRefused(s(3))).agree_among(2, servers([1, 2]));
    plan.final_phase.converge = false;
    plan
}

fn catching_up(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.disk.tear = 1_000_000;
    plan.elect(1).agree(Selector::All);
    // The first round tears no write, so S3 writes all missing entries at once. In the second
    // round, a part of them may survive the torn write.
    for torn in [false, true] {
        plan.disconnect(s(3)).agree_many(4, 600, servers([1, 2]));
        if torn {
            plan.power_off_at(3, Effect::Sync, "log", 1, CrashTiming::Before);
        }
        plan.connect(s(3)).sleep(SimDuration::secs(1)).agree(Selector::All);
    }
    plan
}

fn early_restart(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).sleep(SETTLE).crash(Selector::All).boot(Selector::All);
    plan.elect(2).agree(Selector::All);
    plan
}

fn compacted_logs(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(5);
    plan.elect(1).agree_many(12, 2_000, Selector::All).sleep(SETTLE);
    plan.power_off(Selector::All).boot(Selector::All).elect(2).agree(Selector::All);
    plan
}

fn old_disk(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).take_image(s(2), "old").crash(s(2)).boot(s(2));
    plan.disconnect(s(3)).agree_many(3, 16, servers([1, 2])).sleep(SETTLE);
    plan.crash(servers([1, 2])).roll_back(s(2), "old");
    // S3 remembers the boot of S2 that followed the image.
    plan.connect(s(3)).restart(s(2)).sleep(SETTLE).campaign(s(3)).campaign(s(3));
    plan
}

/// S1 leads and has committed three entries with the help of S2, and then the disk of S2 loses
/// them. S3 never had these entries, and is cut off. The image is from the latest boot of S2, so
/// only S1 can notice the loss.
fn lost_entries(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).take_image(s(2), "before").disconnect(s(3));
    plan.agree_many(3, 16, servers([1, 2])).sleep(SETTLE).crash(s(2)).roll_back(s(2), "before");
    plan
}

/// S2 learns from S1 that it has lost entries, but cannot reply before S1 crashes.
fn without_repair(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lost_entries(builder);
    plan.act(Action::Cut { from: s(2), to: s(1) }).boot(s(2)).sleep_millis(500);
    plan.crash(s(1)).connect(s(3));
    plan
}

fn incomplete_voter(builder: &mut PlanBuilder) -> Plan {
    let mut plan = without_repair(builder);
    plan.campaign(s(3)).campaign(s(3));
    plan
}

fn incomplete_candidate(builder: &mut PlanBuilder) -> Plan {
    let mut plan = without_repair(builder);
    plan.campaign(s(2)).campaign(s(2));
    plan
}

fn partial_repair(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lost_entries(builder);
    plan.knobs.max_entries = Some(1);
    // S1 learns of the loss from the first reply. It receives no other reply, so it sends only one
    // entry again.
    plan.act(sent(s(2), s(1)).of([MessageClass::AppendReply]).skip(1).lose("only one reply"));
    plan.boot(s(2)).sleep_millis(500).crash(s(1)).connect(s(3));
    plan.campaign(s(2)).campaign(s(2));
    plan
}

/// The old disk of S2 lacks the last committed entries, and a boot that S3 remembers. S2 first
/// starts while it is cut off. So the number of its next boot is higher than that of the boot that
/// S3 remembers.
fn old_disk_alone(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All).take_image(s(2), "old").crash(s(2)).boot(s(2));
    plan.disconnect(s(3)).agree_many(3, 16, servers([1, 2])).sleep(SETTLE);
    plan.crash(servers([1, 2])).roll_back(s(2), "old");
    plan.disconnect(s(2)).boot(s(2)).crash(s(2)).connect(servers([2, 3]));
    plan.restart(s(2)).sleep(SETTLE).campaign(s(3)).campaign(s(3));
    plan
}
