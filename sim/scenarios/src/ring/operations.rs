//! The runs in which operators run the procedures of a ring: under faults, two at once,
//! interrupted and repeated. Each seed tells one of the stories in `operator_stories`.

use super::features::{sample_clients, sample_quorums};
use super::load::DURATION;
use super::losses::sample_storage;
use super::operator_stories::STORIES;
use super::story::ring_plan;
use crate::conditions::{DISKS, NETWORK, add_conditions, add_random_faults};
use crate::feature::{Aspect, Feature, Lab};
use crate::stage::{Stage, add_lasting_keys};
use labrpc::sim::SimDuration;
use labrpc::{NodeId, settings};
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::kit::faults;
use sim_model::plan::{Action, Plan, Selector};
use sim_model::system::ring::{RANGES, RingKnobs, RingQuorums};
use sim_model::{MoveFailure, RingProcedure};

pub(crate) const FOCUS: Feature = Feature {
    name: "ring-operators",
    about: "operators move, replace, remove, back up and restore under faults",
    labs: &[Lab::Ring],
    needs: |it| it.supports(settings::RING_ENGINES.name),
    weight: 30,
    excludes: &[Aspect::Cluster],
    install: |builder, plan, _| *plan = draw(builder),
    ..Feature::FOCUS
};

fn draw(builder: &mut PlanBuilder) -> Plan {
    let (about, tell) = STORIES[builder.seed as usize % STORIES.len()];
    let mut plan = sample_ring(builder);
    plan.sampled.push(format!("operators: {about}"));
    sample_clients(builder, &mut plan, DURATION);
    add_lasting_keys(&mut plan, 24, SimDuration::secs(5), 100);
    sample_storage(builder, &mut plan);
    plan.set(settings::EXPECT_REST.name, 1);
    if builder.rng.chance(700_000) {
        plan.set(settings::PAGE_ITEMS.name, size_between(&mut builder.rng, 2, 16));
    }
    let mut servers = Vec::from_iter((1..plan.servers).map(NodeId));
    builder.rng.shuffle(&mut servers);
    plan.sleep(DURATION);
    tell(&mut Stage { builder, plan: &mut plan, servers });
    super::full_disks::add_to_some(builder, &mut plan);
    plan
}

/// A ring that can spare some members, with one server that may join.
fn sample_ring(builder: &mut PlanBuilder) -> Plan {
    let rng = &mut builder.rng;
    let n = *rng.pick(&[3, 3, 2]);
    let usual = RingQuorums { r: n - 1, w: 2, sloppy: rng.chance(500_000) };
    let knobs = RingKnobs {
        n,
        quorums: if rng.chance(600_000) { usual } else { sample_quorums(rng, n) },
        zones: *rng.pick(&[1, 2, 3]),
        virtual_nodes: *rng.pick(&[1, 4, 16]),
        spares: 1,
        round_bytes: *rng.pick(&[600, 64 << 10, 64 << 10]),
        rewrite_bytes: *rng.pick(&[300, 1_000, 64 << 10]),
    };
    let members = n + rng.in_range(1..=3) as u32;
    let RingKnobs { quorums, zones, .. } = &knobs;
    let line = format!("{members} members, 1 spare, {zones} zones, N = {n}, {quorums}");
    let mut plan = ring_plan(builder, members + 1, knobs);
    plan.sampled.push(line);
    plan
}

/// What the stories about a ring choose from.
impl Stage<'_> {
    pub(super) fn spare(&self) -> NodeId {
        NodeId(self.plan.servers)
    }

    /// The members without which N remain. A leave and a removal do not see each other, so together
    /// they must take no others.
    pub(super) fn dispensable(&self) -> Vec<NodeId> {
        self.servers[self.plan.knobs.ring.n as usize..].into()
    }

    pub(super) fn any_server(&mut self) -> NodeId {
        NodeId(self.builder.rng.in_range(1..=self.plan.servers.into()) as u32)
    }

    pub(super) fn spread(&mut self) -> RingProcedure {
        let to = self.any_server();
        let rng = self.rng();
        let range = rng.below(RANGES.into()) as u32;
        let to = rng.chance(500_000).then_some(to);
        RingProcedure::Spread { range: Some(range), to, virtual_nodes: *rng.pick(&[1, 8]) }
    }

    pub(super) fn scan(&mut self) -> RingProcedure {
        let n = self.plan.knobs.ring.n;
        let rng = self.rng();
        RingProcedure::Scan {
            prefix: rng.pick(&["", "once", "once1", "k"]).to_string(),
            after: rng.chance(400_000).then(|| format!("once{}", rng.below(30))),
            limit: rng.chance(400_000).then(|| rng.below(20) as u32),
            r: rng.chance(300_000).then(|| rng.in_range(1..=n.into()) as u32),
        }
    }

    pub(super) fn replace(&mut self, server: NodeId) -> RingProcedure {
        let accept_loss = self.rng().chance(150_000);
        let unmovable_files = self.rng().chance(150_000);
        let failure = *self.rng().pick(&[MoveFailure::Foreseeable, MoveFailure::Sudden]);
        let unmovable_files = unmovable_files.then_some(failure);
        RingProcedure::Replace { server, accept_loss, unmovable_files }
    }

    /// Adds each kind of fault with this probability. In the end, all servers lose their power, so
    /// that each must show what it has acknowledged.
    pub(super) fn add_faults(&mut self, ppm: u32) {
        let builder = &mut *self.builder;
        let plan = &mut *self.plan;
        add_conditions(builder, plan, [(NETWORK, ppm / 5_000), (DISKS, 60)]);
        add_random_faults(builder, plan, DURATION, ppm, &[]);
        if builder.rng.chance(2 * ppm) {
            faults::add_family(builder, plan, quick_restart, DURATION);
            plan.sampled.push("faults: quick restarts".into());
        }
        plan.bind("running", Selector::Up);
        plan.power_off(Selector::Up);
        plan.restart(Selector::bound("running"));
    }
}

/// A server loses its power right after it has sent something, such as an acknowledgement.
fn quick_restart(builder: &mut PlanBuilder) -> (Action, Option<Action>) {
    let action = Action::CrashAt {
        who: Selector::Up.any(2),
        effect: labrpc::sim::Effect::Send,
        on: String::new(),
        nth: builder.rng.in_range(1..=12) as u32,
        edge: labrpc::sim::CrashTiming::After,
        power: true,
        back_after: Some(SimDuration::millis(builder.rng.below(50))),
    };
    (action, None)
}
