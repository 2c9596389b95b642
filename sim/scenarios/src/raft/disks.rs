//! Disk scenarios: lost, torn, stalled, and failed writes, bit flips, power failures, and outdated
//! or emptied disks. One scenario slows down the service, so that snapshots arrive before it has
//! applied earlier entries.

use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, LatencyTail, SimDuration};
use sim_model::kit::bounds::{BoundSteps, steady_cluster};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, commit, controlled_cluster, s};
use sim_model::kit::faults::outages;
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Condition, Fault, FinalPhase, Plan, Selector, Step};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "crash-at-any-effect",
        "Servers crash or lose power before or after a sampled effect; committed entries must survive.",
        crash_at_any_effect,
    ),
    Scenario::extended(
        "torn-tails",
        "All servers lose power repeatedly, which can tear their last writes; they must recover their logs.",
        torn_tails,
    ),
    Scenario::extended(
        "power-failure-after-ack",
        "A majority loses power right after a commit; the committed entries must survive.",
        power_failure_after_ack,
    ),
    Scenario::extended(
        "slow-disks",
        "Disks are slow and complete operations out of order; the cluster must make progress.",
        slow_disks,
    ),
    Scenario::extended(
        "stalled-disk",
        "The leader's disk stalls for seconds; the cluster must recover and keep all committed entries.",
        stalled_disk,
    ),
    Scenario::extended(
        "failing-disks",
        "Writes and syncs fail, and disks fill up; the servers must stop, and recover after the repair.",
        failing_disks,
    ),
    Scenario::extended(
        "damaged-log",
        "A bit flips in the durable log of a stopped server; the server must refuse to start.",
        damaged_log,
    ),
    Scenario::extended(
        "damaged-last-write",
        "A bit flips in the last write of a stopped server; the server must drop this write and receive the data again.",
        damaged_last_write,
    )
    .requires(&[Requirement::LogRepair]),
    Scenario::extended(
        "slow-service-snapshot",
        "Snapshots are installed while the service lags; it must not apply an entry twice or skip one.",
        slow_service,
    )
    .requires(&[Requirement::Snapshots]),
    Scenario::extended(
        "outdated-disk",
        "A server returns with an old copy of its disk; the others must refuse the server and still commit commands.",
        outdated_disk,
    )
    .requires(&[Requirement::OutdatedPeers]),
    Scenario::extended(
        "emptied-disk",
        "A server returns with an empty disk; the others must refuse the server and still commit commands.",
        emptied_disk,
    )
    .requires(&[Requirement::OutdatedPeers]),
    Scenario::extended(
        "second-process",
        "A second process runs on an old copy of a server's disk; the other servers must refuse the second process, and not the first.",
        second_process,
    )
    .requires(&[Requirement::OutdatedPeers]),
    Scenario::extended(
        "loss-that-only-the-leader-sees",
        "A server loses entries that it stored after its latest boot; the leader must send them again.",
        seen_by_the_leader,
    )
    .requires(&[Requirement::LogRepair]),
    Scenario::extended(
        "older-entries-return",
        "A disk loses acknowledged entries, and has the entries that they replaced again; the leader must repair this log.",
        older_entries,
    )
    .requires(&[Requirement::LogRepair]),
    Scenario::extended(
        "transfer-to-a-server-that-has-lost-entries",
        "The leader does not know yet that its successor has lost entries; the successor must not campaign.",
        incomplete_successor,
    )
    .requires(&[Requirement::LogRepair, Requirement::LeadershipTransfer, Requirement::RequestKinds, Requirement::ReplyKinds]),
];

fn crash_at_any_effect(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    plan.clients = builder.clients(4, 60, Selector::All, true);
    plan.disk.sync = DurationRange::of(
        SimDuration::micros(100),
        SimDuration::millis(*builder.rng.pick(&[1, 5, 20])),
    );
    let mut at = 300_000;
    for _ in 0..builder.rng.in_range(4..=12) {
        let effects = [
            Effect::Send,
            Effect::Write,
            Effect::Sync,
            Effect::SyncDir,
            Effect::Rename,
            Effect::Emit,
        ];
        let effect = *builder.rng.pick(&effects);
        let on = match effect {
            Effect::Send => {
                *builder.rng.pick(&["", "vote-reply", "append-reply", "append", "vote", "install"])
            }
            Effect::Emit => {
                *builder.rng.pick(&["", "term", "committed", "compacted", "installed", "appended"])
            }
            Effect::Write | Effect::Sync | Effect::Rename => {
                *builder.rng.pick(&["", "log-", "snap-"])
            }
            _ => "",
        };
        let pause = *builder.rng.pick(&[2, 10, 20, 200, 2_000]);
        let victims = [Selector::Leader, Selector::All.any(1), Selector::Followers.any(1)];
        let action = Action::CrashAt {
            who: builder.rng.pick(&victims).clone(),
            effect,
            on: on.into(),
            nth: builder.rng.in_range(1..=6) as u32,
            edge: *builder.rng.pick(&[CrashTiming::Before, CrashTiming::After]),
            power: builder.rng.chance(600_000),
            back_after: Some(SimDuration::millis(builder.rng.in_range(0..=pause))),
        };
        plan.faults.push(Fault { at: SimDuration::micros(at), action });
        at += builder.rng.in_range(50_000..=900_000);
    }
    plan.sleep(SimDuration::micros(at + 500_000));
    plan.recover_majority_first();
    plan
}

fn torn_tails(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    let sync = DurationRange::of(SimDuration::micros(100), SimDuration::millis(10));
    plan.disk = DiskConditions { sync, keep: 200_000, tear: 600_000, ..DiskConditions::default() };
    plan.clients = builder.clients(5, 60, Selector::All, true);
    plan.sleep(SimDuration::secs(1));
    for _ in 0..8 {
        plan.power_off(Selector::All).sleep_millis(builder.rng.in_range(0..=50));
        plan.restart(Selector::All).sleep_millis(builder.rng.in_range(5..=1_500));
    }
    plan.agree(Selector::All);
    plan
}

fn power_failure_after_ack(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    plan.disk.sync = DurationRange::of(SimDuration::millis(1), SimDuration::millis(15));
    let majority = plan.majority();
    for _ in 0..8 {
        plan.wait_leader(Selector::All).propose(Selector::Leader, 3, "burst");
        plan.agree_among(1, Selector::Leader);
        let (spared, lost) = (Selector::bound("spared"), Selector::bound("lost"));
        plan.bind("lost", Selector::All.any(majority)).bind("spared", lost.clone().not());
        plan.power_off(lost.clone());
        // The majority that lost power restarts first, and must still have the committed entries.
        plan.crash(spared.clone()).sleep_millis(builder.rng.in_range(0..=20)).restart(lost);
        plan.sleep_millis(builder.rng.in_range(0..=800)).restart(spared);
    }
    plan.agree(Selector::All);
    plan
}

fn slow_disks(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    // A vote must become durable within an election timeout.
    plan.knobs.election = DurationRange::millis(500, 1_000);
    plan.disk = DiskConditions {
        write: DurationRange::of(SimDuration::ZERO, SimDuration::millis(5)),
        sync: DurationRange::of(SimDuration::ZERO, SimDuration::millis(50)),
        tails: vec![LatencyTail { ppm: 10_000, delay: DurationRange::millis(50, 500) }],
        ..DiskConditions::default()
    };
    plan.clients = builder.clients(4, 60, Selector::All, true);
    plan.faults = outages(builder, 8, SimDuration::millis(1_500));
    plan.sleep(SimDuration::secs(12));
    plan.recover_majority_first();
    plan
}

fn stalled_disk(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    plan.clients = builder.clients(4, 60, Selector::All, true);
    plan.agree(Selector::All);
    let leader = Selector::bound("leader");
    for _ in 0..2 {
        plan.wait_leader(Selector::All).bind("leader", Selector::Leader);
        let span = SimDuration::millis(builder.rng.in_range(1_000..=8_000));
        plan.act(Action::StallDisk { who: leader.clone(), span }).propose(
            leader.clone(),
            2,
            "stalled",
        );
        plan.sleep(span).sleep_millis(500);
    }
    plan.agree(Selector::All);
    plan
}

fn failing_disks(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    plan.clients = builder.clients(4, 60, Selector::All, true);
    plan.agree(Selector::All);
    let sick = Selector::bound("sick");
    for _ in 0..4 {
        let conditions = match builder.rng.below(3) {
            0 => DiskConditions { write_error: 300_000, ..DiskConditions::default() },
            1 => DiskConditions { sync_error: 300_000, ..DiskConditions::default() },
            _ => DiskConditions {
                capacity: Some(builder.rng.in_range(100..=4_000)),
                ..DiskConditions::default()
            },
        };
        plan.bind("sick", Selector::All.any(1)).act(Action::Disk { who: sick.clone(), conditions });
        plan.sleep_millis(builder.rng.in_range(200..=1_500));
        plan.act(Action::Disk { who: sick.clone(), conditions: DiskConditions::default() });
        plan.restart(sick.clone()).sleep_millis(300);
    }
    plan.agree(Selector::All);
    plan
}

fn damaged_log(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    let victim = Selector::bound("victim");
    // Several synced batches, so that the bit flip hits data that is known to be durable.
    plan.agree_many(8, 60, Selector::All).bind("victim", Selector::All.any(1));
    plan.power_off(victim.clone()).agree_among(2, victim.clone().not());
    let offset = builder.rng.in_range(0..=250);
    plan.act(Action::Corrupt { who: victim.clone(), file: "log-".into(), offset, safely: false })
        .restart(victim.clone());
    plan.then(Step::ExpectRecoveryRefused(victim.clone())).agree_among(2, victim.not());
    plan.final_phase = FinalPhase { converge: false, serve: true, ..FinalPhase::default() };
    plan
}

/// Damage to the last write looks like a torn write. So the server starts, but without this write.
fn damaged_last_write(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    // The last entry is much larger than the rest of the log, so it contains the damaged byte.
    plan.elect(1).agree_many(3, 16, Selector::All).agree_many(1, 2_000, Selector::All);
    plan.sleep(SETTLE).crash(s(2));
    plan.act(Action::Corrupt { who: s(2), file: "log-".into(), offset: 1_500, safely: false });
    plan.boot(s(2)).agree(Selector::All);
    plan
}

fn slow_service(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_snapshots(3);
    plan.knobs.snapshot_every = Some(*builder.rng.pick(&[1, 2, 5]));
    plan.knobs.apply_lag =
        *builder.rng.pick(&[DurationRange::millis(1, 10), DurationRange::millis(0, 30)]);
    plan.knobs.max_unapplied = *builder.rng.pick(&[5, 50, 1_000]);
    plan.clients = builder.clients(4, 60, Selector::All, false);
    let away = Selector::bound("away");
    plan.agree(Selector::All);
    for _ in 0..6 {
        plan.bind("away", Selector::Followers.any(1)).disconnect(away.clone());
        plan.propose(Selector::Leader, 12, "many").sleep_millis(builder.rng.in_range(50..=400));
        plan.connect(away.clone()).sleep_millis(builder.rng.in_range(20..=500));
    }
    plan.then(commit(1, Selector::All, Selector::All, SimDuration::secs(30)));
    plan.final_phase.within = SimDuration::secs(40);
    plan
}

/// Takes an image of the disk of a server, `$victim`, and restarts the server. Then all other
/// servers remember a later boot than that of the image.
fn with_old_image(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    plan.clients = builder.clients(3, 60, Selector::All, true);
    let victim = Selector::bound("victim");
    plan.agree(Selector::All).bind("victim", Selector::All.any(1));
    let pause = SimDuration::millis(builder.rng.in_range(0..=500));
    plan.take_image(victim.clone(), "old").sleep(pause);
    plan.crash(victim.clone()).restart(victim).agree(Selector::All);
    plan
}

/// A server crashes, and an action changes its disk before it starts again. The others must refuse
/// the server, so that it stops.
fn boot_changed_disk(builder: &mut PlanBuilder, change_disk: fn(Selector) -> Action) -> Plan {
    let mut plan = with_old_image(builder);
    let victim = Selector::bound("victim");
    plan.act(Action::Crash { who: victim.clone(), power: builder.rng.chance(500_000) });
    // The log of the server may end after the commit index. These commands move the commit index
    // past that end, so the others need nothing from its disk.
    plan.agree_among(10, victim.clone().not()).act(change_disk(victim.clone()));
    plan.restart(victim.clone())
        .sleep_millis(100)
        .expect_soon(Condition::Down(victim.clone()), 1_000);
    plan.agree_among(3, victim.not());
    plan
}

fn outdated_disk(builder: &mut PlanBuilder) -> Plan {
    boot_changed_disk(builder, |who| Action::RollBack { who, to: "old".into(), safely: false })
}

fn emptied_disk(builder: &mut PlanBuilder) -> Plan {
    boot_changed_disk(builder, |who| Action::Wipe { who, safely: false })
}

fn second_process(builder: &mut PlanBuilder) -> Plan {
    let mut plan = with_old_image(builder);
    let (victim, near) = (Selector::bound("victim"), Selector::bound("near"));
    for _ in 0..3 {
        // The second process starts while the only server that it can reach is down. So no server
        // refuses it until that server returns.
        plan.bind("near", victim.clone().not().any(1)).crash(near.clone());
        let lasts = SimDuration::millis(builder.rng.in_range(500..=3_000));
        plan.act(Action::Clone {
            who: victim.clone(),
            from: "old".into(),
            near: near.clone(),
            lasts,
        });
        plan.sleep_millis(builder.rng.in_range(0..=1_500)).restart(near.clone());
        plan.agree(Selector::All);
    }
    plan
}

fn seen_by_the_leader(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    let victim = Selector::bound("victim");
    for _ in 0..4 {
        plan.agree(Selector::All).bind("victim", Selector::All.any(1));
        plan.take_image(victim.clone(), "before");
        // Every server has the lost entries, so the loss does no harm before its repair.
        plan.agree_many(builder.rng.in_range(1..=30) as u32, 16, Selector::All);
        plan.crash(victim.clone()).roll_back(victim.clone(), "before").restart(victim.clone());
    }
    plan.agree(Selector::All);
    plan
}

/// After the loss, the log of S3 is not too short. Only its terms show what is missing.
fn older_entries(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(3).disconnect(s(3)).propose(s(3), 10, "older").await_stored("older", s(3));
    plan.take_image(s(3), "older").elect(1).connect(s(3)).agree_many(2, 16, Selector::All);
    plan.sleep(SETTLE).crash(s(3)).roll_back(s(3), "older").boot(s(3)).agree(Selector::All);
    plan
}

/// S2 learns of its loss from a heartbeat. Its report does not reach the leader.
fn incomplete_successor(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.elect(1).take_image(s(2), "early").agree_many(2, 16, Selector::All);
    plan.lose("report", MessageClass::AppendReply, s(2), s(1))
        .crash(s(2))
        .roll_back(s(2), "early")
        .boot(s(2));
    plan.sleep_millis(200).start_count().act(Action::Transfer { to: s(2) }).sleep(SETTLE);
    plan.expect_sent(MessageClass::VoteRequest, 0..=0);
    plan
}
