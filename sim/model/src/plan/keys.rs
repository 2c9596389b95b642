//! The keys of a plan in JSON: its fields, and those of its [`RunSpec`].

use super::lock_delay::LockDelay;
use super::operator::Operator;
use super::spec::{NEWEST_FORMAT, RunSpec};
use super::{
    Client, FORMAT, FORMAT_WITH_SETTINGS, Fault, FinalPhase, Knobs, Plan, SETTINGS, Step, Trigger,
};
use labrpc::NodeId;
use labrpc::sim::{DiskConditions, NetConditions, RunLimits};
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
#[serde(rename = "Plan", expecting = "struct Plan", deny_unknown_fields)]
pub(super) struct PlanKeys {
    #[serde(default = "one")]
    format: u32,
    suite: String,
    scenario: String,
    seed: u64,
    schedule: u64,
    #[serde(default)]
    bug: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sampled: Vec<String>,
    #[serde(default)]
    disabled_checks: Vec<String>,
    servers: u32,
    #[serde(default = "one", skip_serializing_if = "is_one")]
    groups: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    voters: Option<u32>,
    #[serde(default)]
    knobs: Knobs,
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "unique_settings"
    )]
    settings: BTreeMap<String, u64>,
    #[serde(default)]
    net: NetConditions,
    #[serde(default)]
    disk: DiskConditions,
    #[serde(default)]
    clocks: Vec<(NodeId, u32)>,
    #[serde(default)]
    faults: Vec<Fault>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    triggers: Vec<Trigger>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lock_delays: Vec<LockDelay>,
    #[serde(default)]
    clients: Vec<Client>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    operators: Vec<Operator>,
    #[serde(default)]
    script: Vec<Step>,
    #[serde(default)]
    final_phase: FinalPhase,
    #[serde(default)]
    limits: RunLimits,
    #[serde(default)]
    waived: Vec<String>,
}

fn one() -> u32 {
    1
}

// serde passes the field by reference.
fn is_one(groups: &u32) -> bool {
    *groups == 1
}

/// A plain map would keep only the last of two values for one name.
fn unique_settings<'de, D: Deserializer<'de>>(json: D) -> Result<BTreeMap<String, u64>, D::Error> {
    json.deserialize_map(UniqueSettings)
}

struct UniqueSettings;

impl<'de> Visitor<'de> for UniqueSettings {
    type Value = BTreeMap<String, u64>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object with a number for each setting")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        let mut settings = BTreeMap::new();
        while let Some((name, value)) = map.next_entry::<String, u64>()? {
            if settings.insert(name.clone(), value).is_some() {
                return Err(M::Error::custom(format!(
                    "duplicate setting `{}`",
                    name.escape_debug()
                )));
            }
            if settings.len() > 2 * SETTINGS.len() {
                return Err(M::Error::custom(format!(
                    "there are only {} settings",
                    SETTINGS.len()
                )));
            }
        }
        Ok(settings)
    }
}

/// Converts in both directions. The arguments are the fields that stay as they are.
macro_rules! conversions {
    ($($field:ident)+) => {
        impl From<RunSpec> for PlanKeys {
            fn from(spec: RunSpec) -> PlanKeys {
                let format = match spec.key_beyond_plan() {
                    Some(_) => NEWEST_FORMAT,
                    None if spec.settings.is_empty() => spec.plan.format,
                    None => FORMAT_WITH_SETTINGS,
                };
                let RunSpec { plan, settings, module, operators, lock_delays } = spec;
                let mut plan = Arc::unwrap_or_clone(plan);
                // Files have no key for the module.
                plan.set_module(module.as_deref());
                PlanKeys { format, settings, operators, lock_delays, $($field: plan.$field),+ }
            }
        }

        impl From<PlanKeys> for RunSpec {
            fn from(keys: PlanKeys) -> RunSpec {
                let only_adds_keys = (FORMAT_WITH_SETTINGS..=NEWEST_FORMAT).contains(&keys.format);
                let format = if only_adds_keys { FORMAT } else { keys.format };
                let mut spec = RunSpec::from(Plan { format, $($field: keys.$field),+ });
                spec.settings.extend(keys.settings);
                RunSpec { operators: keys.operators, lock_delays: keys.lock_delays, ..spec }
            }
        }
    };
}

conversions! {
    suite scenario seed schedule bug sampled disabled_checks servers groups voters knobs net
    disk clocks faults triggers clients script final_phase limits waived
}
