//! The options of `run` and `hunt` that name known failures.

use super::{Usage, suggest};
use crate::campaign::{ANY_CHECK, Signature};
use crate::scenario::Suite;
use std::path::PathBuf;
use userio::text::TextLimits;

/// Each signature is compared with each failure, and has a line in the summary.
const MAX_SIGNATURES: usize = 1_000;

#[derive(clap::Args)]
pub(super) struct KnownArgs {
    /// Mark a failure as known, so that it is counted separately and does not stop the campaign.
    /// Give the name of the check that fails, or `*` for any check. To narrow the match, write
    /// `CHECK: TEXT`, where TEXT is part of the failure message. If the failure occurs only in
    /// plans that change a particular setting, append `(with setting NAME)`.
    #[arg(long, value_name = "SIGNATURE")]
    known: Vec<String>,
    /// Read --known signatures from this file, one per line. A `#` starts a comment.
    #[arg(long, value_name = "FILE")]
    known_from: Vec<PathBuf>,
}

impl KnownArgs {
    /// The distinct signatures: those of `--known`, and then those of the files.
    pub fn signatures(&self, suites: &[Suite]) -> Result<Vec<Signature>, Usage> {
        let mut all = Vec::new();
        let checks = suggest::check_names(suites);
        let mut add = |text: &str, place: &str| {
            let signature = parse(text, &checks).map_err(|why| Usage(format!("{place}: {why}")))?;
            let own =
                suites.iter().flat_map(|it| it.system.options().own_settings).map(|it| it.name);
            if let Some(name) =
                signature.setting.as_deref().filter(|it| !own.clone().any(|name| name == *it))
            {
                return Err(Usage(format!(
                    "{place}: {}",
                    suggest::unknown_name("setting", name, own).0
                )));
            }
            if !all.contains(&signature) {
                all.push(signature);
            }
            if all.len() > MAX_SIGNATURES {
                return Err(Usage(format!("{place}: give at most {MAX_SIGNATURES} signatures")));
            }
            Ok(())
        };
        self.known.iter().try_for_each(|text| add(text, "--known"))?;
        for path in &self.known_from {
            let text = userio::text::read(path, TextLimits::SMALL)
                .map_err(|error| Usage(format!("cannot read `{}`: {error}", path.display())))?;
            for (number, line) in (1..).zip(text.lines()) {
                // Within a message, `#54` is the index of an entry.
                let line = Vec::from_iter(line.split_whitespace().take_while(|it| *it != "#"));
                if line.first().is_some_and(|word| !word.starts_with('#')) {
                    add(&line.join(" "), &format!("{}:{number}", path.display()))?;
                }
            }
        }
        Ok(all)
    }
}

fn parse(text: &str, checks: &[&str]) -> Result<Signature, String> {
    let signature = Signature::parse(text)?;
    match signature.check.as_str() {
        check if check == ANY_CHECK || checks.contains(&check) => Ok(signature),
        check if check.is_empty() || check.contains(' ') => {
            Err("the signature names no check; write `CHECK: TEXT` or `*: TEXT`".into())
        }
        check => Err(suggest::unknown_name("check", check, checks.iter().copied()).0),
    }
}
