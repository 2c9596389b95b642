//! Every sync or every message takes longer than the election timeout, and the cluster must still
//! elect a leader and commit.
//!
//! Targets fixed timeouts. Short delays hide them, because the cluster recovers when those end.

use crate::feature::{Feature, Lab};
use labrpc::settings;
use labrpc::sim::{DiskConditions, DurationRange, NetConditions, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::commit;
use sim_model::plan::{Action, Plan, Selector, Step};

pub(super) const FOCUS: Feature = Feature {
    name: "slowness",
    about: "all syncs or all messages are slower than the election timeout; commands must commit",
    // A store's clients would only fill the log while the servers wait for their disks.
    labs: &[Lab::Raft, Lab::Controller],
    needs: |it| it.supports(settings::STRICT_CHECKS.name),
    weight: 2,
    install,
    ..Feature::FOCUS
};

fn install(builder: &mut PlanBuilder, plan: &mut Plan, _: SimDuration) {
    // Without pre-votes, a slow voter cannot tell a candidate to wait.
    plan.knobs.pre_vote = true;
    plan.knobs.check_quorum = true;
    plan.servers = plan.servers.max(3);
    plan.clients.clear();
    let timeout = plan.knobs.election.min.0;
    let delay = timeout * builder.rng.in_range(2..=5) as u32;
    let slow = |least| DurationRange::of(SimDuration(least), SimDuration(least + least / 10));
    let agree = |count, on: Selector| commit(count, on.clone(), on, SimDuration(1_000 * timeout));
    plan.agree(Selector::All);
    plan.act(if builder.rng.chance(650_000) {
        let conditions = DiskConditions { sync: slow(delay), ..plan.disk.clone() };
        Action::Disk { who: Selector::All, conditions }
    } else {
        Action::Net(NetConditions { delay: slow(delay / 2), ..NetConditions::default() })
    });
    plan.then(agree(2, Selector::All)).bind("old", Selector::Leader);
    plan.propose(Selector::Leader, 1, "slow");
    plan.then(Step::ExpectStableTerm { span: SimDuration(3 * delay) });
    plan.act(Action::Crash { who: Selector::bound("old"), power: false });
    plan.then(agree(2, Selector::bound("old").not()));
    plan.act(Action::Disk { who: Selector::All, conditions: plan.disk.clone() });
    plan.act(Action::Net(plan.net.clone())).restart(Selector::All).sleep(SimDuration(2 * delay));
}
