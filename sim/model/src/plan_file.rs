//! Parses the text of a plan. The version comes first, because it decides which keys are known.

use crate::compat::plan_meaning;
use crate::compat::plan_words::Reworded;
use crate::field_path::field_at;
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
        parse(text)
    }
}

fn parse(text: &str) -> Result<Plan, PlanError> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    // If the version is unreadable, the whole plan is too, with a better message.
    let version = PlanVersion::deserialize(&mut Deserializer::from_str(text));
    let format = version.ok().and_then(|version| version.format);
    format.map_or(Ok(()), check_format)?;
    let reworded = Reworded::of(text, format);
    let place = |error: &serde_json::Error| {
        (error.line(), reworded.original_column(error.line(), error.column()))
    };
    let text = reworded.text();
    let mut json = Deserializer::from_str(&text);
    let mut plan = Plan::deserialize(&mut json).map_err(|error| {
        let field = field_at(&text, error.line(), error.column());
        let (line, column) = place(&error);
        let at = |column| format!(" at line {line} column {column}");
        let why = error.to_string().replace(&at(error.column()), &at(column));
        PlanError::Syntax { line, column, field, why }
    })?;
    json.end().map_err(|error| {
        let (line, column) = place(&error);
        PlanError::Trailing { line, column }
    })?;
    if reworded.is_old() {
        plan_meaning::preserve(&mut plan);
    }
    Ok(plan)
}
