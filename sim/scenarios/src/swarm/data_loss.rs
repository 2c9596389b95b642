//! Disks lose durable data amid the random faults.
//!
//! The runner skips each loss unless the other servers can spare the data. A second kind of loss
//! could take the copies that made the first one safe, and so could a change of the members.

use crate::feature::{Aspect, Feature};
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::faults::in_sequence;
use sim_model::plan::{Action, Plan, Selector};

const LOSS: Feature = Feature {
    changes: &[Aspect::Faults, Aspect::DataLoss],
    excludes: &[Aspect::Members, Aspect::DataLoss],
    percent: 10,
    ..Feature::NEMESIS
};

pub(super) const FEATURES: &[Feature] = &[
    Feature {
        name: "lost-disk",
        about: "a server returns with an old or empty disk, or a second process runs on the old one",
        needs: |it| it.abilities.outdated_peers,
        install: lose_disk,
        ..LOSS
    },
    Feature {
        name: "truncated-logs",
        about: "followers restart without the last entries that they have acknowledged",
        needs: |it| it.abilities.log_repair,
        percent: 15,
        install: truncate_logs,
        ..LOSS
    },
    Feature {
        name: "damaged-log",
        about: "the log of a server is damaged while only a bare majority has its entries",
        // Only a system with engines can repair a log.
        needs: |it| it.abilities.engines,
        percent: 25,
        install: damage_logs,
        ..LOSS
    },
];

/// Chooses a server that may never come back, and returns it with its group. It is the last server
/// of the group, because some clients contact only one of the first servers. It is not among the
/// servers that have to make progress in the final phase.
fn choose_victim(rng: &mut Rng, plan: &mut Plan) -> (u32, Selector) {
    let group = rng.in_range(1..=u64::from(plan.groups)) as u32;
    let victim = Selector::s(group * plan.servers);
    let others = |group| Selector::Group(group).and(victim.clone().not()).any(plan.majority());
    plan.final_phase.core = (1..=plan.groups).map(others).reduce(Selector::or);
    (group, victim)
}

fn lose_disk(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let (_, victim) = choose_victim(rng, plan);
    let who = || victim.clone();
    let change = match rng.below(3) {
        0 => Action::RollBack { who: who(), to: "old".into(), safely: true },
        1 => Action::Wipe { who: who(), safely: true },
        _ => Action::Clone {
            who: who(),
            from: "old".into(),
            near: Selector::All.any(2),
            lasts: SimDuration::millis(rng.in_range(100..=3_000)),
        },
    };
    let mut then = in_sequence(&mut plan.faults);
    let image = Action::TakeImage { who: who(), name: "old".into() };
    then(rng.in_range(500_000..=2_000_000), image);
    // After this restart, the other servers know a later boot than that of the image.
    then(rng.in_range(0..=1_000_000), Action::Crash { who: who(), power: true });
    then(rng.in_range(10_000..=500_000), Action::Restart(who()));
    for _ in 0..length.0.as_secs().div_ceil(5) {
        then(rng.in_range(500_000..=3_000_000), Action::Crash { who: who(), power: true });
        then(rng.in_range(0..=300_000), change.clone());
        then(rng.in_range(0..=100_000), Action::Restart(who()));
    }
}

/// When the server returns, the rest of the bare majority is cut off.
fn damage_logs(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let (group, victim) = choose_victim(rng, plan);
    let others = Selector::Group(group).and(victim.clone().not());
    let minority = others.clone().and(Selector::Leader.not()).any(plan.servers - plan.majority());
    let behind = || Selector::bound("behind");
    let ahead = || others.clone().and(behind().not());
    let mut then = in_sequence(&mut plan.faults);
    for _ in 0..length.0.as_secs().div_ceil(5) {
        let choose = Action::Bind { name: "behind".into(), who: minority.clone() };
        then(rng.in_range(1_000_000..=2_500_000), choose);
        then(0, Action::DisconnectFromServers(behind()));
        then(rng.in_range(0..=1_000_000), Action::Crash { who: victim.clone(), power: true });
        // The first bytes of a log are sealed, so the damage never looks like a torn write.
        let who = victim.clone();
        let file = "log-".into();
        let offset = rng.below(40);
        then(rng.in_range(0..=100_000), Action::Corrupt { who, file, offset, safely: true });
        then(0, Action::Connect(behind()));
        then(0, Action::DisconnectFromServers(ahead()));
        then(rng.in_range(0..=100_000), Action::Restart(victim.clone()));
        then(rng.in_range(0..=3_000_000), Action::Connect(ahead()));
    }
}

fn truncate_logs(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let who = || Selector::bound("truncated");
    let mut then = in_sequence(&mut plan.faults);
    for _ in 0..length.0.as_secs() / 3 {
        let choose = Action::Bind { name: "truncated".into(), who: Selector::Followers.any(1) };
        then(rng.in_range(2_500_000..=3_100_000), choose);
        then(0, Action::Crash { who: who(), power: true });
        let records = rng.in_range(1..=3) as u32;
        then(rng.in_range(0..=100_000), Action::TruncateLog { who: who(), records, safely: true });
        then(rng.in_range(0..=100_000), Action::Restart(who()));
    }
}
