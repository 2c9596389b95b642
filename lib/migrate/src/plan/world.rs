//! Until 0.1.4, a plan chose among several models of TCP, of disks and of Maelstrom's clients.
//! There is one of each today, so the keys that chose them are dropped.

use serde_json::Value;

const SETTINGS: [&str; 2] = ["linux_tcp", "file_system"];
/// A key of the rules with which the script of a Maelstrom plan begins.
const LOAD: &str = "load";

/// A quick test, which saves most plans another pass of the parser.
pub(super) fn may_be_selected(text: &str) -> bool {
    SETTINGS.iter().chain([&LOAD]).any(|key| text.contains(&format!("\"{key}\"")))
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
}
