//! The settings and the module of a [`Plan`], as release 0.1.2 offers them.
//!
//! A `Plan` cannot gain a field, so it keeps each setting as a line of [`Plan::waived`], and the
//! module as a line of [`Plan::sampled`]. This file converts between these lines and a [`RunSpec`].

use crate::plan::spec::RunSpec;
use crate::plan::{OwnSetting, Plan, PlanError};
use labrpc::Tuning;
use std::collections::BTreeMap;
use std::sync::Arc;

/// No reason of a person begins like this.
const PREFIX: &str = "#[setting] ";
const MODULE: &str = "module: ";

fn parse(line: &str) -> Option<(&str, u64)> {
    let (name, value) = line.strip_prefix(PREFIX)?.rsplit_once(" = ")?;
    Some((name, value.parse().ok()?))
}

impl RunSpec {
    /// Replaces the plan. Its settings and its module, if it has any, replace those of `self`.
    #[must_use]
    pub fn with_plan(mut self, mut plan: Plan) -> RunSpec {
        self.settings.extend(plan.settings().into_iter().map(|(name, it)| (name.into(), it)));
        self.module = plan.module().map(String::from).or(self.module);
        plan.waived = plan.waivers();
        plan.set_module(None);
        RunSpec { plan: Arc::new(plan), ..self }
    }

    /// Moves the settings into `plan`, where released code can see and change them. A setting that
    /// the plan already has keeps its value, as in [`RunSpec::with_plan`].
    pub fn move_settings_to(&mut self, plan: &mut Plan) {
        for (name, value) in std::mem::take(&mut self.settings) {
            if !plan.settings().contains_key(name.as_str()) {
                plan.set(&name, value);
            }
        }
    }

    /// What the callbacks of a system get. It lacks what [`RunSpec::key_beyond_plan`] names.
    pub fn to_plan(&self) -> Arc<Plan> {
        let RunSpec { mut plan, settings, module, .. } = self.clone();
        for (name, value) in settings {
            Arc::make_mut(&mut plan).set(&name, value);
        }
        if module.is_some() {
            Arc::make_mut(&mut plan).set_module(module.as_deref());
        }
        plan
    }

    /// What released functions return.
    ///
    /// # Panics
    /// If a plan cannot hold the run. No released function offers such a run.
    pub fn into_plan(self) -> Plan {
        Plan::try_from(self).unwrap_or_else(|why| panic!("{why}"))
    }
}

impl From<Plan> for RunSpec {
    fn from(plan: Plan) -> RunSpec {
        RunSpec::default().with_plan(plan)
    }
}

impl From<&Plan> for RunSpec {
    fn from(plan: &Plan) -> RunSpec {
        plan.clone().into()
    }
}

impl TryFrom<RunSpec> for Plan {
    type Error = PlanError;

    fn try_from(spec: RunSpec) -> Result<Plan, PlanError> {
        if let Some(key) = spec.key_beyond_plan() {
            let why = "the type `Plan` cannot hold this key; use the command `replay`".into();
            return Err(PlanError::Impossible { place: key.into(), why });
        }
        let plan = spec.to_plan();
        drop(spec);
        Ok(Arc::unwrap_or_clone(plan))
    }
}

impl Plan {
    /// The settings of this plan. [`SETTINGS`](crate::plan::SETTINGS) explains the names.
    pub fn settings(&self) -> BTreeMap<&str, u64> {
        let mut settings = BTreeMap::new();
        settings.extend(self.waived.iter().filter_map(|line| parse(line)));
        settings
    }

    /// Sets one of [`SETTINGS`](crate::plan::SETTINGS), or an [`OwnSetting`]. Other names and
    /// values make the plan invalid.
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
        RunSpec::from(self).tuning(own)
    }

    /// [`Plan::sampled`], and a line with the settings.
    #[doc(hidden)]
    pub fn choices(&self) -> Vec<String> {
        RunSpec::from(self).choices()
    }

    /// Checks the settings that belong to a system.
    ///
    /// # Errors
    /// The first name or value that is not among `own`.
    pub fn check_own_settings(&self, own: &[OwnSetting]) -> Result<(), String> {
        RunSpec::from(self).check_own_settings(own)
    }

    /// The hash of the [module](crate::system::SystemUnderTest::module) for which the plan was
    /// drawn. It is a line of [`Plan::sampled`].
    pub fn module(&self) -> Option<&str> {
        self.sampled.iter().find_map(|line| line.strip_prefix(MODULE))
    }

    /// Replaces the hash of the module.
    pub fn set_module(&mut self, hash: Option<&str>) {
        self.sampled.retain(|line| !line.starts_with(MODULE));
        self.sampled.extend(hash.map(|hash| [MODULE, hash].concat()));
    }
}
