//! Parses the text of a plan. The version comes first, because it decides which keys are known.

use crate::plan::check::check_format;
use crate::plan::{Plan, PlanError};
use serde::Deserialize;
use serde_json::Deserializer;

/// The only key that all versions of a plan share.
#[derive(Deserialize)]
struct PlanVersion {
    format: Option<u64>,
}

impl Plan {
    /// Parses and validates a plan of this or an earlier release.
    ///
    /// # Errors
    /// [`PlanError`] names the line and the field, or explains why the plan cannot be run.
    pub fn from_json(text: &str) -> Result<Plan, PlanError> {
        Plan::from_json_with(text, &[])
    }

    /// Like [`from_json`](Self::from_json), for a system with these checks of its own.
    ///
    /// # Errors
    /// As for [`from_json`](Self::from_json).
    pub fn from_json_with(text: &str, own_checks: &[&str]) -> Result<Plan, PlanError> {
        let plan = Plan::parse(text)?;
        plan.check_with(own_checks)?;
        Ok(plan)
    }

    /// Parses a file of this or an earlier release. It may still be impossible to run.
    ///
    /// # Errors
    /// [`PlanError`] names the line and the field.
    pub fn parse(text: &str) -> Result<Plan, PlanError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        // If the version is unreadable, the whole plan is too, with a better message.
        let version = PlanVersion::deserialize(&mut Deserializer::from_str(text));
        let format = version.ok().and_then(|version| version.format);
        format.map_or(Ok(()), check_format)?;
        let upgraded = migrate::plan::upgrade(text, format);
        let place = |error: &serde_json::Error| {
            (error.line(), upgraded.original_column(error.line(), error.column()))
        };
        let mut json = Deserializer::from_str(&upgraded.text);
        let plan = serde_path_to_error::deserialize(&mut json).map_err(|error| {
            let field = error.path().to_string();
            let error = error.into_inner();
            let (line, column) = place(&error);
            let at = |column| format!(" at line {line} column {column}");
            let why = error.to_string().replace(&at(error.column()), &at(column));
            PlanError::Syntax { line, column, field, why }
        })?;
        json.end().map_err(|error| {
            let (line, column) = place(&error);
            PlanError::Trailing { line, column }
        })?;
        Ok(plan)
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::{Plan, PlanError};

    #[test]
    fn each_kind_of_mistake_is_named_by_its_field() {
        for (keys, expected) in [
            (r#""servers": -15"#, "servers"),
            (r#""servers": [1]"#, "servers"),
            (r#""knobs": {"noop": true, "typo": 1}"#, "knobs.typo"),
            (r#""knobs": {"heartbeat": "soon"}"#, "knobs.heartbeat"),
            (r#""knobs": {"reads": "never"}"#, "knobs.reads"),
            (r#""faults": [{"at": "1s", "action": "heal"}, {"at": "1s"}]"#, "faults[1]"),
            (r#""script": [{"do": {"crash": {"power": 3}}}]"#, "script[0].do.crash.power"),
            (r#""final_phase": {"core": "some("}"#, "final_phase.core"),
            (r#""clocks": [[1, 5], [2, {}]]"#, "clocks[1][1]"),
            (r#""seed": 1"#, "."),
        ] {
            let text = format!("{{\"suite\": \"é\\\", [{{\",\r\n{keys}}}");
            match Plan::from_json(&text) {
                Err(PlanError::Syntax { field, line: 2, .. }) => assert_eq!(field, expected),
                other => panic!("{text}: {other:?}"),
            }
        }
    }
}
