//! The whole description of a run: a [`Plan`], and all that the fields of a plan cannot hold.
//!
//! Programs build plans field by field, so `Plan` cannot grow. Files, the runner, the shrinker and
//! forks work on a [`RunSpec`], and new data of a run becomes one of its fields. Released functions
//! convert, in `compat`.

use super::keys::PlanKeys;
use super::layout::one_step_per_line;
use super::lock_delay::LockDelay;
use super::operator::Operator;
use super::{OwnSetting, Plan, SETTINGS, SettingInfo};
use labrpc::{NodeId, Tuning};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The version in the JSON of a run that has more than a [`Plan`] can hold.
pub const NEWEST_FORMAT: u32 = 4;

/// A run as data. Copies share their plan.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(from = "PlanKeys", into = "PlanKeys")]
pub struct RunSpec {
    /// It has no [settings](Plan::settings) and no [module](Plan::module) of its own.
    pub plan: Arc<Plan>,
    /// By their names in [`SETTINGS`], or those of an [`OwnSetting`].
    pub settings: BTreeMap<String, u64>,
    /// The hash of the [module](crate::system::SystemUnderTest::module) for which it was drawn.
    pub module: Option<String>,
    /// They run the procedures of the system.
    pub operators: Vec<Operator>,
    /// Only a system with a [program](crate::system::SystemUnderTest::program) has such delays.
    pub lock_delays: Vec<LockDelay>,
}

impl RunSpec {
    /// The first key of its file that needs [`NEWEST_FORMAT`], and that no [`Plan`] can hold.
    pub fn key_beyond_plan(&self) -> Option<&'static str> {
        let RunSpec { plan: _, settings: _, module: _, operators, lock_delays } = self;
        let keys = [("operators", operators.len()), ("lock_delays", lock_delays.len())];
        keys.into_iter().find(|(_, len)| *len > 0).map(|(key, _)| key)
    }

    /// The node of an operator, by its number from 1. It follows that of the last client of a run.
    pub fn operator_node(&self, number: u32) -> NodeId {
        NodeId(self.plan.spare_node().0 + 1 + number)
    }

    /// The plan, to change it.
    pub fn plan_mut(&mut self) -> &mut Plan {
        Arc::make_mut(&mut self.plan)
    }

    /// Sets one of [`SETTINGS`], or an [`OwnSetting`].
    pub fn set(&mut self, name: &str, value: u64) {
        self.settings.insert(name.into(), value);
    }

    /// Whether the run has the strict ending, and the checks that come with it.
    pub fn is_strict(&self) -> bool {
        self.settings.get(labrpc::settings::STRICT_CHECKS.name) == Some(&1)
    }

    /// Returns a setting to its default.
    pub fn unset(&mut self, name: &str) {
        self.settings.remove(name);
    }

    /// The settings and the planted bug, as the nodes of a system with `own` settings get them.
    pub fn tuning(&self, own: &[OwnSetting]) -> Tuning {
        let names = SETTINGS.iter().map(|it| it.name).chain(own.iter().map(|it| it.name));
        let known =
            |(name, value): (&String, &u64)| Some((names.clone().find(|it| it == name)?, *value));
        Tuning::new(self.settings.iter().filter_map(known).collect(), self.plan.bug.clone())
    }

    /// What the scenario has drawn, as lines for people.
    pub fn choices(&self) -> Vec<String> {
        let each = self.settings.iter().map(|(name, value)| format!("{name} = {value}"));
        let all = Vec::from_iter(each).join(", ");
        let settings = (!all.is_empty()).then(|| format!("settings: {all}"));
        let module = self.module.as_ref().map(|hash| format!("module: {hash}"));
        self.plan.sampled.iter().cloned().chain(module).chain(settings).collect()
    }

    /// The text of its file, ending with a newline.
    pub fn to_json(&self) -> String {
        one_step_per_line(&serde_json::to_string(self).expect("a plan serializes to JSON"))
    }

    /// Checks the settings that belong to a system.
    ///
    /// # Errors
    /// The first name or value that is not among `own`.
    pub fn check_own_settings(&self, own: &[OwnSetting]) -> Result<(), String> {
        for (name, value) in self.settings.iter().filter(|(name, _)| name.contains('.')) {
            let Some(OwnSetting { values, .. }) = own.iter().find(|it| it.name == *name) else {
                return Err(format!(
                    "unknown setting `{}` (see `list settings`)",
                    name.escape_debug()
                ));
            };
            if !values.contains(value) {
                let values = BTreeSet::from_iter(*values);
                return Err(format!("`{name}` is {value}; must be one of {values:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn check_settings(&self) -> Result<(), String> {
        for (name, value) in self.settings.iter().filter(|(name, _)| !name.contains('.')) {
            let Some(SettingInfo { range, .. }) = SETTINGS.iter().find(|it| it.name == *name)
            else {
                let known = Vec::from_iter(SETTINGS.iter().map(|known| known.name)).join(", ");
                let name = name.escape_debug();
                return Err(format!("unknown setting `{name}`; known settings: {known}"));
            };
            if !range.contains(value) {
                let least = range.start();
                let most = range.end();
                return Err(format!("`{name}` is {value}; must be {least} to {most}"));
            }
        }
        Ok(())
    }
}
