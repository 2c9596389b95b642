//! The keys of a plan in JSON. They are its fields, except that a file states its version, and has
//! the module as a line of `sampled`.

use super::lock_delay::LockDelay;
use super::operator::Operator;
use super::{Client, Fault, FinalPhase, Knobs, Plan, SETTINGS, Step, Trigger};
use labrpc::NodeId;
use labrpc::sim::{DiskConditions, NetConditions, RunLimits};
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;

const MODULE: &str = "module: ";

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

/// A file states the lowest version that has all of its keys.
fn format_of(plan: &Plan) -> u32 {
    if !plan.operators.is_empty() || !plan.lock_delays.is_empty() {
        4
    } else if !plan.settings.is_empty() {
        3
    } else {
        2
    }
}

/// Converts in both directions. The arguments are the fields that stay as they are.
macro_rules! conversions {
    ($($field:ident)+) => {
        impl From<Plan> for PlanKeys {
            fn from(plan: Plan) -> PlanKeys {
                let format = format_of(&plan);
                let mut sampled = plan.sampled;
                sampled.extend(plan.module.map(|hash| format!("{MODULE}{hash}")));
                PlanKeys { format, sampled, $($field: plan.$field),+ }
            }
        }

        impl From<PlanKeys> for Plan {
            fn from(keys: PlanKeys) -> Plan {
                let mut sampled = keys.sampled;
                let module = sampled.iter().find_map(|it| it.strip_prefix(MODULE)).map(Into::into);
                sampled.retain(|line| !line.starts_with(MODULE));
                Plan { sampled, module, $($field: keys.$field),+ }
            }
        }
    };
}

conversions! {
    suite scenario seed schedule bug disabled_checks servers groups voters knobs settings net disk
    clocks faults triggers lock_delays clients operators script final_phase limits waived
}
