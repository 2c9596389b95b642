//! A feature is one independent ingredient of a swarm's plans, such as a workload, some settings, a
//! pattern of faults or an operator.

use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::Plan;

/// The kinds of system that have a swarm.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lab {
    Raft,
    /// A key/value service with one group.
    Store,
    Controller,
    Shards,
    Ring,
}

pub(crate) const ON_RAFT: &[Lab] = &[Lab::Raft, Lab::Store, Lab::Controller, Lab::Shards];
pub(crate) const STORES: &[Lab] = &[Lab::Store, Lab::Shards];

/// What a feature can change in a plan. Features name these to exclude each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aspect {
    /// The lab's usual servers, knobs and clients. A focus that excludes them brings its own.
    Cluster,
    /// Operations that a correct store may refuse.
    EdgeCases,
    /// Faults that ignore the script. Every focus excludes them.
    Faults,
    Members,
    DataLoss,
    ClockJumps,
    Limits,
    RareDecisions,
    FreeSpace,
    Operators,
}

pub(crate) struct Feature {
    pub name: &'static str,
    /// What happens in a run with this feature.
    pub about: &'static str,
    pub labs: &'static [Lab],
    /// Whether a system of those labs can have the feature.
    pub needs: fn(&PlanBuilder) -> bool,
    /// How often it is the focus of a run, relative to the other features. A focus takes the place
    /// of the random faults, which would interrupt it or make a loss of data unsafe.
    pub weight: u64,
    /// The percentage of the other runs that have it, unless another feature excludes it.
    pub percent: u64,
    pub changes: &'static [Aspect],
    pub excludes: &'static [Aspect],
    /// Adds the feature to a plan. Clients and faults should be active for about this long.
    pub install: fn(&mut PlanBuilder, &mut Plan, SimDuration),
}

impl Feature {
    /// The defaults for a pattern of faults.
    pub(crate) const FAULT: Feature = Feature {
        name: "",
        about: "",
        labs: &[Lab::Raft, Lab::Store, Lab::Controller, Lab::Shards, Lab::Ring],
        needs: |_| true,
        weight: 0,
        percent: 18,
        changes: &[Aspect::Faults],
        excludes: &[],
        install: |_, _, _| {},
    };
    /// The defaults for a pattern of faults that needs to know the leader.
    pub(crate) const NEMESIS: Feature = Feature { labs: ON_RAFT, ..Feature::FAULT };
    /// The defaults for a change to the clients or the knobs of a store.
    pub(crate) const WORKLOAD: Feature =
        Feature { labs: STORES, percent: 50, changes: &[Aspect::Cluster], ..Feature::FAULT };
    /// The defaults for a focus. The deadlines of its script may be too short for small limits.
    pub(crate) const FOCUS: Feature =
        Feature { weight: 2, percent: 0, excludes: &[Aspect::Limits], ..Feature::FAULT };

    pub(crate) fn fits(&self, lab: Lab, builder: &PlanBuilder) -> bool {
        self.labs.contains(&lab) && (self.needs)(builder)
    }

    pub(crate) fn goes_with(&self, other: &Feature) -> bool {
        let allows = |a: &Feature, b: &Feature| !b.changes.iter().any(|it| a.excludes.contains(it));
        allows(self, other) && allows(other, self)
    }

    /// Whether this feature can join a run that has this focus.
    pub(crate) fn goes_with_focus(&self, focus: &Feature) -> bool {
        !self.changes.contains(&Aspect::Faults) && self.goes_with(focus)
    }
}
