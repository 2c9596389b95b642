//! Crash points: servers crash between two effects, for example:
//!
//! - between a write and its sync,
//! - between a sync and the message that depends on it,
//! - while a file is replaced,
//! - between applying an entry and replying.
//!
//! Targets promises that are made before the data is durable, and steps in the wrong order. The
//! seed picks the effect, and which occurrence of it.

use super::{NemesisSteps, frequent_snapshots};
use crate::feature::Feature;
use labrpc::sim::{CrashTiming, DurationRange, Effect, SimDuration};
use sim_model::plan::{Action, Selector};

pub(super) const NEMESIS: Feature = Feature {
    name: "crash-on-effect",
    about: "servers crash right before or after a write, sync, rename, truncation, message, or event",
    install: |builder, plan, duration| {
        let often = [Effect::Write, Effect::Sync, Effect::Send, Effect::Emit];
        // These effects are rare: most occur only when a file is replaced.
        let seldom = [Effect::Rename, Effect::SyncDir, Effect::Truncate];
        let who =
            [Selector::Leader, Selector::Followers.any(1), Selector::All.any(1), Selector::All];
        // Some plans target only file replacements, and take frequent snapshots to cause them.
        let only_files = builder.rng.chance(600_000);
        if only_files {
            frequent_snapshots(builder, plan);
        }
        let pause = if only_files {
            DurationRange::millis(200, 1_500)
        } else {
            DurationRange::millis(400, 3_000)
        };
        for at in builder.times(duration, pause) {
            let (effect, nth) = if only_files || builder.rng.chance(200_000) {
                (*builder.rng.pick(&seldom), builder.rng.in_range(1..=2))
            } else {
                (*builder.rng.pick(&often), builder.rng.in_range(1..=12))
            };
            let act = Action::CrashAt {
                who: builder.rng.pick(&who).clone(),
                effect,
                on: String::new(),
                nth: nth as u32,
                edge: *builder.rng.pick(&[CrashTiming::Before, CrashTiming::After]),
                power: builder.rng.chance(700_000),
                back_after: Some(SimDuration::micros(
                    *builder.rng.pick(&[0, 5_000, 20_000, 200_000, 2_000_000]),
                )),
            };
            plan.at(at, act);
        }
    },
    ..Feature::NEMESIS
};
