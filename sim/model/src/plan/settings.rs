//! The settings of a plan: numbers that the simulator and the nodes look up by name.

use super::{OwnSetting, Plan, SETTINGS, SettingInfo};
use labrpc::Tuning;
use std::collections::BTreeSet;

impl Plan {
    /// Sets one of [`SETTINGS`], or an [`OwnSetting`]. Other names and values make the plan
    /// invalid.
    pub fn set(&mut self, name: &str, value: u64) -> &mut Plan {
        self.settings.insert(name.into(), value);
        self
    }

    /// Returns a setting to its default.
    pub fn unset(&mut self, name: &str) {
        self.settings.remove(name);
    }

    /// Whether the run has the strict ending, and the checks that come with it.
    pub fn is_strict(&self) -> bool {
        self.settings.get(labrpc::settings::STRICT_CHECKS.name) == Some(&1)
    }

    /// The settings and the planted bug, as the nodes of a system with `own` settings get them.
    pub fn tuning(&self, own: &[OwnSetting]) -> Tuning {
        let names = SETTINGS.iter().map(|it| it.name).chain(own.iter().map(|it| it.name));
        let known =
            |(name, value): (&String, &u64)| Some((names.clone().find(|it| it == name)?, *value));
        Tuning::new(self.settings.iter().filter_map(known).collect(), self.bug.clone())
    }

    /// What the scenario has drawn, as lines for people.
    pub fn choices(&self) -> Vec<String> {
        let each = self.settings.iter().map(|(name, value)| format!("{name} = {value}"));
        let all = Vec::from_iter(each).join(", ");
        let settings = (!all.is_empty()).then(|| format!("settings: {all}"));
        let module = self.module.as_ref().map(|hash| format!("module: {hash}"));
        self.sampled.iter().cloned().chain(module).chain(settings).collect()
    }

    /// Checks the settings that belong to a system.
    ///
    /// # Errors
    /// The first name or value that is not among `own`.
    pub(crate) fn check_own_settings(&self, own: &[OwnSetting]) -> Result<(), String> {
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
