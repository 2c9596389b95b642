//! Plans.

mod meaning;
mod words;
mod world;

use serde_json::Value;
use words::Reworded;

/// A plan in the current format.
pub struct UpgradedPlan<'t> {
    /// The JSON. Its lines are those of the original, unless more than words had to change.
    pub text: String,
    /// `None` if the text was written anew.
    reworded: Option<Reworded<'t>>,
}

impl UpgradedPlan<'_> {
    /// The column that an error message should give for a place in [`text`](Self::text). Both count
    /// bytes, from 1.
    pub fn original_column(&self, line: usize, column: usize) -> usize {
        self.reworded.as_ref().map_or(column, |it| it.original_column(line, column))
    }
}

/// Converts a plan that states this `format`. Mistakes stay in the text, for the parser to report.
pub fn upgrade(text: &str, format: Option<u64>) -> UpgradedPlan<'_> {
    let reworded = Reworded::of(text, format);
    let text = reworded.text();
    if (reworded.is_old() || world::may_be_selected(&text))
        && let Ok(original) = text.parse::<Value>()
    {
        let mut plan = original.clone();
        if reworded.is_old() {
            meaning::preserve(&mut plan);
        }
        world::drop_selection(&mut plan);
        if plan != original {
            return UpgradedPlan { text: format!("{plan:#}"), reworded: None };
        }
    }
    UpgradedPlan { text, reworded: Some(reworded) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn upgraded(plan: &Value) -> Value {
        upgrade(&plan.to_string(), plan["format"].as_u64()).text.parse().unwrap()
    }

    #[test]
    fn a_foreign_name_is_defined_only_where_it_is_used_before_its_own_definition() {
        let bind = |who| json!({"bind": {"name": "a", "who": who}});
        let crash = |who| json!({"do": {"crash": {"who": who}}});
        let script_of = |script| {
            let plan = json!({"faults": [{"at": "0s", "act": bind("all")}], "script": script});
            upgraded(&plan)["script"].take()
        };
        for script in [json!([{"do": bind("S1")}, crash("$a")]), json!([crash("$ab")])] {
            assert_eq!(script_of(script.clone()), script);
        }
        let script = script_of(json!([crash("not($a)"), {"do": bind("S1")}]));
        assert_eq!(script, json!([{"do": bind("none")}, crash("not($a)"), {"do": bind("S1")}]));
    }

    #[test]
    fn only_the_keys_that_selected_a_world_are_dropped() {
        let plan = |settings, rules| {
            let warm_up = json!({"do": {"invoke": {"client": 1, "op": {"custom": rules}}}});
            json!({"format": 3, "settings": settings, "script": [warm_up]})
        };
        let old = plan(
            json!({"linux_tcp": 1, "file_system": 2, "page_items": 3}),
            json!({"fingerprint": 7, "load": "shared-turns"}),
        );
        assert_eq!(upgraded(&old), plan(json!({"page_items": 3}), json!({"fingerprint": 7})));
        let foreign = plan(json!({}), json!({"load": "shared-turns"}));
        assert_eq!(upgraded(&foreign), foreign);
    }

    #[test]
    fn an_operator_keeps_all_commands_but_the_rollout() {
        let plan = |procedures: &[&str]| {
            let commands = procedures.iter().map(|it| json!({"run": {"cluster": it}}));
            json!({"format": 4, "operators": [{"commands": Vec::from_iter(commands)}]})
        };
        assert_eq!(upgraded(&plan(&["rollout", "recover"])), plan(&["recover"]));
    }

    #[test]
    fn values_of_the_wrong_type_are_left_to_the_parser() {
        for value in [json!(3), json!([3]), json!([{"then": 3, "ops": [3], "repeat": 3, "do": 3}])]
        {
            let plan = json!({
                "mute": [], "clients": value, "faults": value, "triggers": value, "script": value
            });
            assert_eq!(upgraded(&plan)["script"], value);
        }
    }
}
