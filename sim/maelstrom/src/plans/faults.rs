//! Draws faults from the shared table, and puts them into the script one after another.

use super::NodeScenario::{self, LongPartitions, NoFaults, Only, Swarm};
use super::options::RunShape;
use labrpc::Rng;
use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use sim::FaultKind::{self, *};
use sim::plan::{Action, Fault, Plan, Selector};
use sim::{Episode, FaultDraw, FaultProfile, SystemShape};
use std::ops::RangeInclusive;

/// The milliseconds before a fault.
const CALM: RangeInclusive<u64> = 300..=800;
/// A fault outlasts the usual election timeouts.
const LENGTH: RangeInclusive<u64> = 1_000..=3_000;
/// How long a server stays down if the fault is meant to test its files.
const DOWNTIME: RangeInclusive<u64> = 100..=1_000;

pub(super) struct FaultScript<'a> {
    pub plan: &'a mut Plan,
    pub rng: Rng,
    pub shape: &'a RunShape,
    /// The rest of the load, in milliseconds.
    pub left: u64,
    /// Whether a check requires operations to succeed while a fault is active.
    pub needs_progress: bool,
}

impl FaultScript<'_> {
    pub(super) fn write(mut self, scenario: NodeScenario) {
        let is_swarm = scenario == Swarm;
        let mut kinds = if is_swarm { self.swarm_kinds() } else { vec![scenario] };
        if kinds.contains(&Only(Lossy)) {
            let drop = if is_swarm { *self.rng.pick(&[0, 10_000, 50_000]) } else { 50_000 };
            let delay = DurationRange::millis(1, 25);
            self.plan.act(Action::Net(NetConditions { delay, drop, ..NetConditions::default() }));
        }
        if kinds.contains(&Only(PowerFailures)) {
            // With a slow sync, more failures interrupt one.
            self.plan.disk.sync = DurationRange::millis(1, 5);
        }
        kinds.retain(|it| !matches!(it, NoFaults | Only(Lossy)));
        match kinds[..] {
            [] => {}
            [Only(FirstStart)] => self.crash_first_start(),
            [Only(kind @ (Corruption | LostDisks))] => self.destroy_data(kind),
            [Only(kind)] if kind.breaks_disks() => self.fail_disks(kind),
            _ => {
                while self.left > 0 {
                    let kind = *self.rng.pick(&kinds);
                    let speed = if is_swarm { *self.rng.pick(&[1, 3, 10]) } else { 1 };
                    self.add_fault(kind, speed, kinds == [Only(PowerFailures)]);
                }
            }
        }
        self.sleep(self.left);
    }

    fn swarm_kinds(&mut self) -> Vec<NodeScenario> {
        let mut kinds = match &*self.shape.nemesis {
            [] if self.shape.availability.is_some() => vec![LongPartitions],
            [] => vec![LongPartitions, Only(Lossy), Only(Pauses)],
            chosen => chosen.iter().map(|it| it.scenario()).collect(),
        };
        self.rng.shuffle(&mut kinds);
        if needs_own_run(kinds[0]) {
            kinds.truncate(1);
        } else {
            kinds.retain(|it| !needs_own_run(*it));
            kinds.truncate(self.rng.in_range(1..=kinds.len() as u64) as usize);
        }
        let names = Vec::from_iter(kinds.iter().map(|it| it.name()));
        self.plan.sampled.push(format!("faults: {}", names.join(", ")));
        kinds
    }

    fn sleep(&mut self, millis: u64) {
        let millis = millis.min(self.left);
        self.plan.sleep(SimDuration::millis(millis));
        self.left -= millis;
    }

    /// Even the shortest run has a fault.
    fn stay_calm(&mut self, millis: u64) {
        self.sleep(millis.min(self.left / 3));
    }

    /// Draws until the actions that begin the episode fit.
    fn draw(&mut self, kind: FaultKind, fits: impl Fn(&[Action]) -> bool) -> Episode {
        let mut profile = FaultProfile::all_except(SystemShape::Program, &[]);
        // A killed node may count on the others to restore its state.
        profile.keeps_state_on_disk = kind != Kills;
        loop {
            let episode = FaultDraw::of_kind(&profile, self.plan, &mut self.rng, kind).episode();
            if fits(&episode.begin) {
                return episode;
            }
        }
    }

    fn add_episode(&mut self, episode: Episode, millis: u64) {
        for action in &episode.begin {
            self.plan.act(with_downtime(action.clone(), millis));
        }
        if let [Action::StallDisk { span, .. }] = episode.begin[..] {
            // Nothing can end a stall early, so the script waits even if the load is over.
            self.plan.sleep(span);
            self.left = self.left.saturating_sub(span.0.as_millis() as u64);
        } else {
            self.sleep(millis);
        }
        for action in episode.end {
            self.plan.act(action);
        }
    }

    fn add_fault(&mut self, scenario: NodeScenario, speed: u64, may_overlap: bool) {
        let (kind, times) = match scenario {
            Only(PowerFailures) => (PowerFailures, [500..=2_500, DOWNTIME]),
            Only(kind) => (kind, [CALM, LENGTH]),
            _ => {
                let tenth = (self.shape.nemesis_interval.unwrap_or(10.0) * 100.0) as u64;
                (Partitions, [tenth..=10 * tenth, 6 * tenth..=14 * tenth])
            }
        };
        let [calm, length] = times.map(|range| self.rng.in_range(range) / speed);
        self.stay_calm(calm);
        let limits = FaultLimits {
            minority: ((self.plan.servers - 1) / 2).max(1),
            is_like_maelstrom: scenario == LongPartitions,
            needs_progress: self.needs_progress,
            may_strike_late: may_overlap || length >= self.left,
        };
        let mut episode = self.draw(kind, |begin| limits.allow(begin));
        if matches!(kind, Pauses | Kills | PowerFailures) {
            // The table picks one victim at a time, but a larger cluster can spare several.
            for _ in 0..self.rng.below(limits.minority.into()) {
                let other = self.draw(kind, |begin| limits.allow(begin));
                episode.begin.extend(other.begin);
                episode.end.extend(other.end);
            }
            episode.end.dedup();
        }
        self.add_episode(episode, length);
    }

    /// These are timed faults, because the script begins with the warm-up.
    fn crash_first_start(&mut self) {
        for action in self.draw(FirstStart, |_| true).begin {
            let action = with_downtime(action, *DOWNTIME.start());
            self.plan.faults.push(Fault { at: SimDuration::ZERO, action });
        }
    }

    /// Strikes only once, because a second fault could destroy the last copy.
    fn destroy_data(&mut self, kind: FaultKind) {
        let calm = self.rng.in_range(self.left / 3..=self.left * 3 / 4);
        self.sleep(calm);
        let episode = self.draw(kind, |_| true);
        let length = self.rng.in_range(DOWNTIME);
        self.add_episode(episode, length);
    }

    /// A power failure follows each fault, because an ignored error goes unnoticed as long as
    /// some server has the data in memory.
    fn fail_disks(&mut self, kind: FaultKind) {
        while self.left > 0 {
            let [before, length, after, downtime] =
                [CALM, LENGTH, CALM, DOWNTIME].map(|range| self.rng.in_range(range));
            self.stay_calm(before);
            let errors = self.draw(kind, |_| true);
            self.add_episode(errors, length.min(self.left / 2));
            self.stay_calm(after);
            let outage = self.draw(PowerFailures, |begin| {
                matches!(begin, [Action::Crash { who: Selector::All, .. }])
            });
            self.add_episode(outage, downtime);
        }
    }
}

/// Whether these faults can stop a server at any later time, even while others are down.
fn needs_own_run(scenario: NodeScenario) -> bool {
    matches!(scenario, Only(kind) if kind.breaks_disks() || kind == FirstStart)
}

/// Delays the restart after a crash point. Nodes use the time as an id, and each reading advances a
/// module's wall clock a little, so after an immediate restart it could show the same times again.
fn with_downtime(mut action: Action, millis: u64) -> Action {
    if let Action::CrashAt { back_after, .. } = &mut action {
        *back_after = Some(SimDuration::millis(millis));
    }
    action
}

/// Rules out the episodes in which a correct solution could fail.
struct FaultLimits {
    minority: u32,
    is_like_maelstrom: bool,
    needs_progress: bool,
    may_strike_late: bool,
}

impl FaultLimits {
    fn allow(&self, begin: &[Action]) -> bool {
        use Action::*;
        match begin {
            // A crash point stays armed until the node reaches it. During a later fault, it could
            // take down a majority, or restart a node that then cannot answer `init` in time.
            [CrashAt { .. }] if !self.may_strike_late => false,
            // A one-way cut or a bridge can stall a textbook Raft for as long as it lasts.
            [Cut { .. }] | [Cut { .. }, Cut { .. }] => {
                !self.is_like_maelstrom && !self.needs_progress
            }
            // So can a ring of majorities, but solutions have to expect that from Maelstrom.
            [Cut { .. }, ..] => self.is_like_maelstrom || !self.needs_progress,
            [Partition(parts)] => parts.iter().all(|part| self.allow_victims(part)),
            [DisconnectFromServers(who) | Pause(who) | Crash { who, .. } | CrashAt { who, .. }] => {
                self.allow_victims(who)
            }
            _ => true,
        }
    }

    fn allow_victims(&self, who: &Selector) -> bool {
        match who {
            // If most faults hit the busiest server, the cluster spends the run on elections.
            Selector::Bound(_) => !self.needs_progress,
            Selector::Any(count, _) if self.needs_progress => {
                self.is_like_maelstrom || *count <= self.minority
            }
            _ => true,
        }
    }
}
