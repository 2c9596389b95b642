//! Which suites `run` and `hunt` take if the user names none, and what they say about the others.

use super::{OK, USAGE, Usage, printable, show};
use crate::scenario::{Scenario, Suite};
use std::collections::BTreeMap;

/// The suites that a command has left out.
#[derive(Default)]
pub(super) struct LeftOut {
    /// Their names, by the reason.
    optional: BTreeMap<String, Vec<&'static str>>,
    /// The errors of those that cannot be built.
    errors: Vec<String>,
}

impl LeftOut {
    /// Without targets, removes the scenarios of optional suites, and of suites that do not build.
    pub(super) fn remove(
        suites: &[Suite],
        targets: &[String],
        chosen: &mut Vec<(&'static str, &Scenario)>,
    ) -> Result<LeftOut, Usage> {
        let mut left_out = LeftOut::default();
        for suite in suites.iter().filter(|_| targets.is_empty()) {
            let Some(program) = suite.system.program() else { continue };
            if let Some(why) = program.why_optional() {
                left_out.optional.entry(why.into()).or_default().push(suite.name);
            } else if let Err(why) = program.build() {
                left_out.errors.extend((!left_out.errors.contains(&why)).then_some(why));
            } else {
                continue;
            }
            chosen.retain(|(name, _)| *name != suite.name);
        }
        match left_out.errors.first() {
            _ if !chosen.is_empty() => Ok(left_out),
            Some(error) => Err(Usage(error.clone())),
            None => {
                let why = Vec::from_iter(left_out.optional.into_keys()).join(", or ");
                Err(Usage(format!("each suite is skipped, since {why}; name one to run it")))
            }
        }
    }

    /// Prints the results of the campaign, with what is left out. Returns the exit code.
    pub(super) fn show_with(self, results: String, code: u8) -> u8 {
        for (why, names) in &self.optional {
            show(format_args!("SKIPPED unless named, since {why}: {}\n", names.join(", ")));
        }
        show(results);
        self.errors.iter().for_each(|why| userio::errln!("error: {}", printable(why)));
        if code == OK && !self.errors.is_empty() { USAGE } else { code }
    }
}
