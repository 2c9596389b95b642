//! Old names of methods, constants and variants, for plans, campaigns and their tools.

use crate::campaign::{CampaignSummary, Finding, Merged, Partition, Run};
use crate::plan::{Action, KvOp, OnTimeout, Plan, Selector, Step};
use crate::scenario::Origin;
use crate::shrink::{FairnessGuard, Runner, ShrinkError};
use crate::system::{Difficulty, DiskPart, Knobs};
use crate::zoo::{Baseline, Cache, Measurement, Method};
use labrpc::sim::SimDuration;
use labrpc::{NodeId, Rng};
use std::fmt::Display;
use std::path::PathBuf;

#[doc(hidden)]
impl Finding {
    #[deprecated(note = "use `label`")]
    pub fn word(&self) -> &'static str {
        self.label()
    }
}

#[doc(hidden)]
impl Merged {
    #[deprecated(note = "use `line_ref`")]
    pub fn place<'a>(&'a self, run: &'a Run) -> impl Display + 'a {
        self.line_ref(run)
    }
}

#[doc(hidden)]
impl CampaignSummary {
    #[deprecated(note = "use `is_conclusive`")]
    pub fn is_decided(&self) -> bool {
        self.is_conclusive()
    }

    #[deprecated(note = "use `conclusion`")]
    pub fn statement(&self) -> String {
        self.conclusion()
    }
}

#[doc(hidden)]
impl Run {
    #[deprecated(note = "use `is_inconclusive`")]
    pub fn is_undecided(&self) -> bool {
        self.is_inconclusive()
    }

    #[deprecated(note = "use `findings`")]
    pub fn wrong(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.findings()
    }
}

#[doc(hidden)]
impl Partition {
    #[deprecated(note = "use `new`")]
    pub fn of(index: u64, of: u64) -> Option<Partition> {
        Self::new(index, of)
    }
}

#[doc(hidden)]
impl Action {
    #[deprecated(note = "use `DisconnectFromServers`")]
    pub const fn Disconnect(value: Selector) -> Self {
        Self::DisconnectFromServers(value)
    }

    #[deprecated(note = "use `RemoveRule`")]
    pub const fn Unrule(value: String) -> Self {
        Self::RemoveRule(value)
    }

    #[deprecated(note = "use `DropHeld`")]
    pub const fn Lose(value: String) -> Self {
        Self::DropHeld(value)
    }

    #[deprecated(note = "use `PauseClients`")]
    pub const fn Hush(value: SimDuration) -> Self {
        Self::PauseClients(value)
    }
}

#[doc(hidden)]
impl Knobs {
    #[deprecated(note = "use `sample`")]
    pub fn draw(rng: &mut Rng) -> Knobs {
        Self::sample(rng)
    }

    #[deprecated(note = "use `sample_snapshots`")]
    pub fn draw_snapshots(self, rng: &mut Rng) -> Knobs {
        self.sample_snapshots(rng)
    }
}

#[doc(hidden)]
impl KvOp {
    #[deprecated(note = "use `is_for_controller`")]
    pub fn is_of_controller(&self) -> bool {
        self.is_for_controller()
    }
}

#[doc(hidden)]
impl OnTimeout {
    #[deprecated(note = "use `Continue`")]
    pub const GoOn: Self = Self::Continue;
    #[deprecated(note = "use `SkipRest`")]
    pub const Skip: Self = Self::SkipRest;
}

#[doc(hidden)]
impl Plan {
    #[deprecated(note = "use `default_core_servers`")]
    pub fn core_of_each(&self) -> Option<Selector> {
        self.default_core_servers()
    }

    #[deprecated(note = "use `majority_selector`")]
    pub fn majority_of_each(&self) -> Selector {
        self.majority_selector()
    }

    #[deprecated(note = "use `group_servers`")]
    pub fn group_ids(&self, group: u32) -> Vec<NodeId> {
        self.group_servers(group)
    }

    #[deprecated(note = "use `agree_many`")]
    pub fn agree_on(&mut self, count: u32, size: u32, on: Selector) -> &mut Plan {
        self.agree_many(count, size, on)
    }
}

#[doc(hidden)]
impl Selector {
    #[deprecated(note = "use `max_server_number`")]
    pub fn largest(&self) -> u32 {
        self.max_server_number()
    }

    #[deprecated(note = "use `max_any_count`")]
    pub fn asks_for(&self) -> u32 {
        self.max_any_count()
    }
}

#[doc(hidden)]
impl Step {
    #[deprecated(note = "use `ExpectRecoveryRefused`")]
    pub const fn ExpectRefused(value: Selector) -> Self {
        Self::ExpectRecoveryRefused(value)
    }
}

#[doc(hidden)]
impl<'a> DiskPart<'a> {
    #[deprecated(note = "use `Directory`")]
    pub const Names: Self = Self::Directory;
}

#[doc(hidden)]
impl Difficulty {
    #[deprecated(note = "use `max_runs`")]
    pub fn within(self) -> u64 {
        self.max_runs()
    }
}

#[doc(hidden)]
impl Origin {
    #[deprecated(note = "use `Course`")]
    pub const Usual: Self = Self::Course;
    #[deprecated(note = "use `Extended`")]
    pub const Ours: Self = Self::Extended;
    #[deprecated(note = "use `Targeted`")]
    pub const Directed: Self = Self::Targeted;
}

#[doc(hidden)]
impl FairnessGuard {
    #[deprecated(note = "use `ControlRun`")]
    pub const Control: Self = Self::ControlRun;
    #[deprecated(note = "use `KeepRemedies`")]
    pub const Remedies: Self = Self::KeepRemedies;
}

#[doc(hidden)]
impl ShrinkError {
    #[deprecated(note = "use `Passes`")]
    pub const Green: Self = Self::Passes;
}

#[doc(hidden)]
impl Runner {
    #[deprecated(note = "use `Tester::guard`")]
    pub fn care(&self) -> FairnessGuard {
        crate::shrink::Tester::guard(self)
    }

    #[deprecated(note = "use `finish_progress`")]
    pub fn finish(&self) {
        self.finish_progress();
    }
}

#[doc(hidden)]
impl Cache {
    #[deprecated(note = "use `scratch_path`")]
    pub fn scratch(&self) -> PathBuf {
        self.scratch_path()
    }

    #[deprecated(note = "use `measurement`")]
    pub fn cell(&self, like: &Measurement) -> Option<&Measurement> {
        self.measurement(like)
    }

    #[deprecated(note = "use `baseline`")]
    pub fn clean(&self, suite: &str, scenario: &str, seed: u64) -> Option<&Baseline> {
        self.baseline(suite, scenario, seed)
    }

    #[deprecated(note = "use `add_measurement`")]
    pub fn add_cell(&mut self, cell: Measurement) -> std::io::Result<()> {
        self.add_measurement(cell)
    }

    #[deprecated(note = "use `add_baseline`")]
    pub fn add_clean(&mut self, run: Baseline) -> std::io::Result<()> {
        self.add_baseline(run)
    }
}

#[doc(hidden)]
impl Method {
    #[deprecated(note = "use `Course`")]
    pub const Usual: Self = Self::Course;
    #[deprecated(note = "use `Hunt`")]
    pub const Whole: Self = Self::Hunt;

    #[deprecated(note = "use `disabled_checks`")]
    pub fn mute(self) -> Vec<String> {
        self.disabled_checks()
    }

    #[deprecated(note = "use `client_side_checks`")]
    pub fn client_side() -> impl Iterator<Item = &'static str> {
        Self::client_side_checks()
    }
}
