//! Syncs fail as on Linux: the lost data stays readable. The servers stop and restart at once,
//! often while their disks still fail. Later the power fails, which empties the cache.
//!
//! Targets a recovery that trusts what it reads, or that does not survive a failure of its own.

use crate::feature::Feature;
use crate::nemesis::{NemesisSteps, crash, frequent_snapshots, it};
use labrpc::settings;
use labrpc::sim::{DiskConditions, DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::faults;
use sim_model::plan::{Action, Engines, Plan, Selector, TriggerEvent};

pub(super) const FOCUS: Feature = Feature {
    name: "failed-syncs",
    about: "syncs fail but their data stays readable; servers restart, and later lose power",
    // A system that does not expect its disk to lose data may rely on a sync at its start.
    needs: |it| it.supports(settings::FAILED_SYNC_KEEPS_CACHE.name),
    excludes: &[],
    install,
    ..Feature::FOCUS
};

fn install(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    plan.set(settings::FAILED_SYNC_KEEPS_CACHE.name, 1);
    plan.disk = faults::disk(builder);
    if builder.abilities.engines && builder.rng.chance(900_000) {
        plan.knobs.engines =
            *builder.rng.pick(&[Engines::Disk, Engines::Disk, Engines::Disk, Engines::Alternating]);
        plan.knobs.snapshot_bytes = Some(*builder.rng.pick(&[200, 500]));
    } else if builder.abilities.snapshots && builder.rng.chance(600_000) {
        frequent_snapshots(builder, plan);
    }
    let pause = DurationRange::millis(1, *builder.rng.pick(&[30, 300]));
    let restart = [(pause, Action::Restart(it()))];
    plan.whenever(TriggerEvent::Crashed, SimDuration::ZERO, 1_000_000, restart);
    let rng = &mut builder.rng;
    let failing = || Selector::bound("failing");
    for _ in 0..duration.0.as_secs() / 3 {
        let who = [Selector::Leader.or(Selector::All.any(1)), Selector::All.any(2), Selector::All];
        let sync_error = *rng.pick(&[50_000, 100_000, 300_000]);
        let healthy = plan.disk.clone();
        let conditions = DiskConditions { sync_error, ..healthy.clone() };
        plan.sleep_millis(rng.below(1_000)).bind("failing", rng.pick(&who).clone());
        plan.act(Action::Disk { who: failing(), conditions });
        plan.sleep_millis(rng.in_range(500..=3_000));
        plan.act(Action::Disk { who: failing(), conditions: healthy });
        plan.sleep_millis(rng.below(1_000)).act(crash(failing(), true));
    }
    plan.sleep(SimDuration::secs(1));
}
