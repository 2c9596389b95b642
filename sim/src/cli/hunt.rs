//! `hunt`: runs the swarm scenarios until a check fails, or until the seeds or the time run out.

use super::Usage;
use super::default_suites::LeftOut;
use super::run::{CommonArgs, exit_code, names_suite, run_campaign};
use crate::campaign::{Seeds, format_count};
use crate::scenario::{Scenario, Suite};
use std::time::Duration;

#[derive(clap::Args)]
pub struct HuntArgs {
    /// Run only these suites, or the parts of these labs [default: all].
    suites: Vec<String>,
    /// Run each suite with these seeds: N means 0 to N-1, and A..B means A to B-1 [default: at
    /// least 1000, and more for the suites that find more bugs; no limit with --for].
    #[arg(long)]
    seeds: Option<Seeds>,
    /// Stop after this time, such as 8h or 10m. Runs that are already queued still complete.
    #[arg(long = "for", value_name = "TIME")]
    duration: Option<humantime::Duration>,
    #[command(flatten)]
    common: CommonArgs,
}

/// The number of rounds if the user gives neither `--seeds` nor `--for`.
const SEEDS: u64 = 1_000;
/// More seeds than any hunt has time for.
const MANY: u64 = 1_000_000_000;

pub fn hunt(suites: &[Suite], mut args: HuntArgs) -> Result<u8, Usage> {
    args.common.is_paced = args.seeds.is_none();
    let mut chosen = choose(suites, &args.suites)?;
    let left_out = LeftOut::remove(suites, &args.suites, &mut chosen)?;
    let duration: Option<Duration> = args.duration.map(Into::into);
    let many = if duration.is_some() { MANY } else { SEEDS };
    let seeds = args.seeds.as_ref().map_or(0..many, |seeds| seeds.0.clone());
    // Without `--max-failures`, the first failure ends the hunt.
    let results = run_campaign(suites, &chosen, seeds.clone(), duration, 1, None, &args.common)?;
    let mut text = results.text();
    let each = seeds.end - seeds.start;
    if chosen.len() > 1 && each.checked_mul(chosen.len() as u64) == Some(results.runs) {
        // Explains why there were more runs than seeds.
        let runs = format_count(each, "run");
        text.insert_str(0, &format!("{runs} in each of {} swarms\n", chosen.len()));
    }
    Ok(left_out.show_with(text, exit_code(&results)))
}

/// The swarm scenarios of the chosen suites.
fn choose<'a>(
    suites: &'a [Suite],
    names: &[String],
) -> Result<Vec<(&'static str, &'a Scenario)>, Usage> {
    if let Some(name) =
        names.iter().find(|name| !suites.iter().any(|suite| names_suite(name, suite)))
    {
        let known: Vec<&str> = suites.iter().map(|suite| suite.name).collect();
        return Err(Usage(format!(
            "there is no suite `{name}`; the suites are `{}`",
            known.join("`, `")
        )));
    }
    let is_asked =
        |suite: &&Suite| names.is_empty() || names.iter().any(|name| names_suite(name, suite));
    let swarm = |suite: &'a Suite| suite.scenarios.iter().filter(|scenario| scenario.is_hunted());
    let chosen: Vec<_> = suites
        .iter()
        .filter(is_asked)
        .flat_map(|suite| swarm(suite).map(move |one| (suite.name, one)))
        .collect();
    if chosen.is_empty() {
        let why = "cannot hunt: no chosen suite has a swarm scenario (use `run` instead)";
        return Err(Usage(why.into()));
    }
    Ok(chosen)
}
