//! Suggestions for misspelled names.

use super::Usage;
use crate::scenario::Suite;

/// The error for an unknown name. It suggests similar names or, if there are none, the command that
/// lists all names.
pub fn unknown_name<'a>(what: &str, name: &str, known: impl Iterator<Item = &'a str>) -> Usage {
    let mut scored: Vec<(f64, &str)> = known.map(|known| (likeness(name, known), known)).collect();
    scored.sort_by(|one, other| other.0.total_cmp(&one.0).then(one.1.cmp(other.1)));
    scored.dedup();
    let best = scored.first().map_or(0.0, |(score, _)| *score);
    let is_near = |score: f64| score > 0.7 && score > best - 0.12;
    let near: Vec<&str> =
        scored.iter().filter(|(score, _)| is_near(*score)).take(4).map(|(_, name)| *name).collect();
    let hint = match near.as_slice() {
        // `list scenarios` also names the suites.
        [] if what == "suite" => "see `list scenarios`".into(),
        [] => format!("see `list {what}s`"),
        near => format!("did you mean {}?", near.join(", ")),
    };
    Usage(format!("there is no {what} `{name}`; {hint}"))
}

/// The error for an unknown scenario, for one that the system does not support, or for a suite.
pub fn unknown_scenario<'a>(
    suites: &[Suite],
    name: &str,
    known: impl Iterator<Item = &'a str>,
) -> Usage {
    if suites.iter().any(|suite| suite.name == name) {
        return Usage(format!(
            "`{name}` is a suite; name one of its scenarios (see `list scenarios`)"
        ));
    }
    let mut left_out = suites
        .iter()
        .flat_map(|suite| suite.unsupported.iter().map(move |left_out| (suite, left_out)));
    match left_out.find(|(_, (scenario, _))| scenario.name == name) {
        Some((suite, (_, lacks))) => Usage(format!(
            "cannot run `{name}`: {} does not support {}",
            suite.name,
            lacks.join(" and ")
        )),
        None => unknown_name("scenario", name, known),
    }
}

fn likeness(name: &str, known: &str) -> f64 {
    let part = if known.contains(name) || name.contains(known) { 0.3 } else { 0.0 };
    strsim::jaro_winkler(name, known) + part
}

/// Returns an error if none of the chosen suites has this planted bug. The error names the suites
/// that have it, or similar bugs.
pub fn require_bug(suites: &[Suite], chosen: &[&Suite], name: &str) -> Result<(), Usage> {
    let bugs = |suite: &Suite| suite.system.bugs().into_iter().map(|bug| bug.name);
    let has_bug = |suite: &Suite| bugs(suite).any(|known| known == name);
    if chosen.iter().any(|suite| has_bug(suite)) {
        return Ok(());
    }
    if suites.iter().all(|suite| bugs(suite).next().is_none()) {
        return Err(Usage("this build has no planted bugs; build it with `--features zoo`".into()));
    }
    let names =
        |suites: &[&Suite]| suites.iter().map(|suite| suite.name).collect::<Vec<_>>().join(" and ");
    let owners: Vec<&Suite> = suites.iter().filter(|suite| has_bug(suite)).collect();
    if owners.is_empty() {
        return Err(unknown_name("bug", name, chosen.iter().flat_map(|suite| bugs(suite))));
    }
    Err(Usage(format!(
        "cannot plant `{name}` in {}: it is a bug of {} (see `list bugs`)",
        names(chosen),
        names(&owners)
    )))
}

/// The names of all checks of these suites.
pub fn check_names(suites: &[Suite]) -> Vec<&'static str> {
    crate::scenario::checks_of(suites).iter().map(|check| check.id).collect()
}

/// Returns an error unless a plan can name this check to disable it.
pub fn require_check(suites: &[Suite], name: &str) -> Result<(), Usage> {
    let names = check_names(suites);
    if names.contains(&name) { Ok(()) } else { Err(unknown_name("check", name, names.into_iter())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_suggested_and_others_are_not() {
        let known = ["initial-election", "re-election", "figure-8", "chaos"];
        let Usage(near) = unknown_name("scenario", "inital-elecion", known.into_iter());
        assert!(near.ends_with("did you mean initial-election?"), "{near}");
        let Usage(far) = unknown_name("scenario", "zzz", known.into_iter());
        assert!(far.contains("see `list scenarios`"), "{far}");
    }
}
