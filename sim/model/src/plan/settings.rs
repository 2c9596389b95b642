//! Settings: numbers by name, for limits of the system and properties of the simulated world.
//!
//! Programs build [`Plan`] and [`Knobs`](super::Knobs) field by field, so neither can gain a field.
//! A plan therefore keeps each setting as a line of [`Plan::waived`]. Only this file knows these
//! lines. JSON has the key `settings` instead.

use super::Plan;
use super::setting_table::{OwnSetting, SETTINGS, SettingInfo};
use labrpc::Tuning;
use std::collections::{BTreeMap, BTreeSet};

/// No reason of a person begins like this.
const PREFIX: &str = "#[setting] ";

fn parse(line: &str) -> Option<(&str, u64)> {
    let (name, value) = line.strip_prefix(PREFIX)?.rsplit_once(" = ")?;
    Some((name, value.parse().ok()?))
}

fn info(name: &str) -> Option<&'static SettingInfo> {
    SETTINGS.iter().find(|known| known.name == name)
}

impl Plan {
    /// The settings of this plan. [`SETTINGS`] explains the names.
    pub fn settings(&self) -> BTreeMap<&str, u64> {
        let mut settings = BTreeMap::new();
        settings.extend(self.waived.iter().filter_map(|line| parse(line)));
        settings
    }

    /// Sets one of [`SETTINGS`], or an [`OwnSetting`]. Other names and values make the plan
    /// invalid.
    pub fn set(&mut self, name: &str, value: u64) -> &mut Plan {
        self.unset(name);
        // The settings come first, by name, so that equal plans have equal lines.
        let is_earlier = |line: &&String| parse(line).is_some_and(|(other, _)| other < name);
        let at = self.waived.iter().take_while(is_earlier).count();
        self.waived.insert(at, format!("{PREFIX}{name} = {value}"));
        self
    }

    /// Returns a setting to its default.
    pub fn unset(&mut self, name: &str) {
        self.waived.retain(|line| parse(line).is_none_or(|(other, _)| other != name));
    }

    /// The expectations that this plan drops: [`Plan::waived`] without the settings.
    pub fn waivers(&self) -> Vec<String> {
        self.waived.iter().filter(|line| parse(line).is_none()).cloned().collect()
    }

    /// The settings and the planted bug, as the nodes get them.
    pub fn tuning(&self) -> Tuning {
        self.tuning_with(&[])
    }

    /// [`Plan::tuning`] for a system with settings of its own.
    pub fn tuning_with(&self, own: &[OwnSetting]) -> Tuning {
        let names = SETTINGS.iter().map(|it| it.name).chain(own.iter().map(|it| it.name));
        let known = |(name, value)| Some((names.clone().find(|it| *it == name)?, value));
        Tuning::new(self.settings().into_iter().filter_map(known).collect(), self.bug.clone())
    }

    /// [`Plan::sampled`], and a line with the settings.
    #[doc(hidden)]
    pub fn choices(&self) -> Vec<String> {
        let each = self.settings().into_iter().map(|(name, value)| format!("{name} = {value}"));
        let all = Vec::from_iter(each).join(", ");
        let line = (!all.is_empty()).then(|| format!("settings: {all}"));
        self.sampled.iter().cloned().chain(line).collect()
    }

    /// Checks the settings that belong to a system.
    ///
    /// # Errors
    /// The first name or value that is not among `own`.
    pub fn check_own_settings(&self, own: &[OwnSetting]) -> Result<(), String> {
        for (name, value) in self.settings().into_iter().filter(|(name, _)| name.contains('.')) {
            let Some(OwnSetting { values, .. }) = own.iter().find(|it| it.name == name) else {
                return Err(format!(
                    "unknown setting `{}` (see `list settings`)",
                    name.escape_debug()
                ));
            };
            if !values.contains(&value) {
                let values = BTreeSet::from_iter(*values);
                return Err(format!("`{name}` is {value}; must be one of {values:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn check_settings(&self) -> Result<(), String> {
        for (name, value) in self.settings().into_iter().filter(|(name, _)| !name.contains('.')) {
            let Some(SettingInfo { range, .. }) = info(name) else {
                let known = Vec::from_iter(SETTINGS.iter().map(|known| known.name)).join(", ");
                let name = name.escape_debug();
                return Err(format!("unknown setting `{name}`; known settings: {known}"));
            };
            if !range.contains(&value) {
                let (least, most) = (range.start(), range.end());
                return Err(format!("`{name}` is {value}; must be {least} to {most}"));
            }
        }
        Ok(())
    }
}
