//! Drops what a plan says about mechanisms that 0.2.0 has removed: the choice among several models
//! of TCP, of disks and of Maelstrom's clients, the disk engine of 0.1.1, and the rollout.

use serde_json::Value;

const SETTINGS: [&str; 3] = ["linux_tcp", "file_system", "earlier_engine_boots"];
/// A key of the rules with which the script of a Maelstrom plan begins.
const LOAD: &str = "load";
/// A procedure of an operator.
const ROLLOUT: &str = "rollout";

/// A quick test, which saves most plans another pass of the parser.
pub(super) fn may_be_selected(text: &str) -> bool {
    SETTINGS.iter().chain([&LOAD, &ROLLOUT]).any(|key| text.contains(&format!("\"{key}\"")))
}

pub(super) fn drop_selection(plan: &mut Value) {
    if let Some(Value::Object(settings)) = plan.get_mut("settings") {
        settings.retain(|name, _| !SETTINGS.contains(&name.as_str()));
    }
    if let Some(Value::Object(rules)) = plan.pointer_mut("/script/0/do/invoke/op/custom")
        && rules.contains_key("fingerprint")
    {
        rules.remove(LOAD);
    }
    let operators = plan.get_mut("operators").and_then(Value::as_array_mut);
    for operator in operators.into_iter().flatten() {
        if let Some(Value::Array(commands)) = operator.get_mut("commands") {
            commands.retain(|command| command["run"]["cluster"] != ROLLOUT);
        }
    }
}
