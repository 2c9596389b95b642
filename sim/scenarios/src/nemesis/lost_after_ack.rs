//! Lost after the acknowledgement: a server loses power as soon as its reply has arrived, and is
//! back before anyone has missed it. So the same leader carries on with what it was told.
//!
//! Targets senders that never go back, such as to an earlier chunk of a snapshot or of a shard, and
//! receivers that acknowledge what they only have in memory.

use super::{BEFORE_TIMEOUT, NOW, NemesisSteps, crash, frequent_snapshots, later, other};
use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::MessageClass::{AppendReply, InstallReply, ServiceReply};
use sim_model::plan::{Action, Selector, TriggerEvent};

pub(super) const NEMESIS: Feature = Feature {
    name: "lost-after-ack",
    about: "a server loses power right after it has acknowledged entries or a chunk, and returns at once",
    needs: |it| it.knows_messages(),
    install: |builder, plan, duration| {
        let then = [(NOW, crash(other(), true)), (BEFORE_TIMEOUT, Action::Restart(other()))];
        for (class, chance) in
            [(AppendReply, 5_000), (InstallReply, 300_000), (ServiceReply, 50_000)]
        {
            if builder.sends(class) {
                let cooldown = SimDuration::millis(builder.rng.in_range(300..=1_500));
                plan.whenever(TriggerEvent::Delivered(class), cooldown, chance, then.clone());
            }
        }
        if !builder.abilities.snapshots {
            return;
        }
        // A follower that was away needs a snapshot of several chunks.
        frequent_snapshots(builder, plan);
        plan.knobs.chunk = plan.knobs.chunk.min(200);
        let absent = || Selector::bound("absent for a snapshot");
        for at in builder.times(duration, DurationRange::millis(1_500, 3_000)) {
            let who = Selector::Followers.any(1);
            plan.at(at, Action::Bind { name: "absent for a snapshot".into(), who });
            plan.at(at, Action::DisconnectFromServers(absent()));
            plan.at(later(at, SimDuration::secs(1)), Action::Connect(absent()));
        }
    },
    ..Feature::NEMESIS
};
