//! `list`: lists scenarios, planted bugs, checks, coverage marks, settings and nemeses.

use super::{OK, Usage, show};
use crate::campaign::format_count;
use crate::oracle::{MARKS, Needs};
use crate::plan::SETTINGS;
use crate::scenario::swarm::{feature_descriptions, nemesis_descriptions};
use crate::scenario::{Origin, Suite, checks_of};
use clap::ValueEnum;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

#[derive(clap::Args)]
pub struct ListArgs {
    /// Choose what to list.
    #[arg(value_enum, default_value_t = What::Scenarios)]
    what: What,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum What {
    /// Scenarios of each suite.
    Scenarios,
    /// Bugs that can be planted.
    Bugs,
    /// Checks, with the source of each.
    Checks,
    /// Coverage marks: rare situations that campaigns count.
    Marks,
    /// Settings that a plan can have.
    Settings,
    /// Nemeses: the fault patterns that swarms draw from.
    Nemeses,
    /// Features: all that swarms combine, including the nemeses.
    Features,
}

pub fn list(suites: &[Suite], args: &ListArgs) -> Result<u8, Usage> {
    match args.what {
        what if args.json => show(format_args!("{}\n", to_json(suites, what))),
        What::Scenarios => suites.iter().for_each(scenarios),
        What::Bugs => suites.iter().for_each(bugs),
        What::Checks => checks(suites),
        What::Settings => {
            for (name, (values, about)) in settings(suites) {
                show(format_args!("{name:<34} {values}: {about}\n"));
            }
        }
        What::Nemeses => nemesis_descriptions().for_each(show_feature),
        What::Features => feature_descriptions().for_each(show_feature),
        What::Marks => MARKS.iter().for_each(|mark| show(format_args!("{mark}\n"))),
    }
    Ok(OK)
}

fn show_feature((name, about): (&str, &str)) {
    show(format_args!("{name:<34} {about}\n"));
}

fn feature_to_json((name, about): (&str, &str)) -> Value {
    json!({ "name": name, "about": about })
}

fn to_json(suites: &[Suite], what: What) -> Value {
    let mut rows = Vec::new();
    match what {
        What::Scenarios => {
            for suite in suites {
                rows.extend(suite.scenarios.iter().map(|scenario| {
                    json!({ "suite": suite.name, "name": scenario.name,
                        "origin": origin(scenario.origin), "about": scenario.about })
                }));
            }
        }
        What::Bugs => {
            for suite in suites {
                rows.extend(suite.system.bugs().into_iter().map(|bug| {
                    let (scenario, check) = bug.directed.unzip();
                    json!({ "suite": suite.name, "name": bug.name, "about": bug.about,
                        "scenario": scenario, "check": check })
                }));
            }
        }
        What::Checks => rows.extend(checks_of(suites).into_iter().map(|check| {
            json!({ "name": check.id, "property": check.property, "source": check.source,
                "lesson": check.lesson })
        })),
        What::Settings => rows.extend(settings(suites).into_iter().map(
            |(name, (values, about))| json!({ "name": name, "values": values, "about": about }),
        )),
        What::Nemeses => rows.extend(nemesis_descriptions().map(feature_to_json)),
        What::Features => rows.extend(feature_descriptions().map(feature_to_json)),
        What::Marks => rows.extend(MARKS.iter().map(|mark| json!(mark))),
    }
    Value::Array(rows)
}

fn origin(origin: Origin) -> &'static str {
    match origin {
        Origin::Course => "course",
        Origin::Extended => "extended",
        Origin::Swarm => "swarm",
        Origin::Targeted => "targeted",
        Origin::Efficiency => "efficiency",
    }
}

fn scenarios(suite: &Suite) {
    show(format_args!("{}: {}\n", suite.name, format_count(suite.scenarios.len(), "scenario")));
    for scenario in &suite.scenarios {
        let group = origin(scenario.origin);
        show(format_args!("  {:<30} {group:<9} {}\n", scenario.name, scenario.about));
    }
    for (scenario, lacks) in &suite.unsupported {
        show(format_args!("  {:<30} SKIPPED   needs {}\n", scenario.name, lacks.join(" and ")));
    }
}

fn bugs(suite: &Suite) {
    let bugs = suite.system.bugs();
    show(format_args!("{}: {}\n", suite.name, format_count(bugs.len(), "bug")));
    for bug in bugs {
        show(format_args!("  {:<32} {}\n", bug.name, bug.about));
        if let Some((scenario, check)) = bug.directed {
            show(format_args!("  {:<32} targeted by {scenario}, detected by {check}\n", ""));
        }
    }
}

fn checks(suites: &[Suite]) {
    for card in checks_of(suites) {
        let needs = match card.needs {
            Needs::Nothing => "",
            Needs::Events => " (needs events)",
            Needs::Wire => " (needs decoded messages)",
            Needs::EventsAndWire => " (needs events and decoded messages)",
            Needs::Log => " (for key/value services; needs decoded log entries)",
        };
        show(format_args!(
            "{:<22} {}{needs}\n{:<22} {}\n",
            card.id, card.property, "", card.source
        ));
    }
    for suite in suites.iter().filter(|suite| !suite.system.options().dialect.rules().is_empty()) {
        show(format_args!("\n{} declares other rules than those of the thesis:\n", suite.name));
        for (rule, source) in suite.system.options().dialect.rules() {
            show(format_args!("  {rule}\n    {source}\n"));
        }
    }
}

/// The values and the meaning of each setting that one of the systems reads.
fn settings(suites: &[Suite]) -> BTreeMap<&'static str, (String, &'static str)> {
    let mut all = BTreeMap::new();
    for Suite { system, .. } in suites {
        let options = system.options();
        for it in SETTINGS.iter().filter(|it| options.supported_settings.contains(&it.name)) {
            all.insert(it.name, (format!("{} to {}", it.range.start(), it.range.end()), it.about));
        }
        for it in options.own_settings {
            let values = format!("{:?}, default {}", BTreeSet::from_iter(it.values), it.values[0]);
            all.insert(it.name, (values, it.about));
        }
    }
    all
}
