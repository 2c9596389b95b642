//! Checks that the generated pages in `docs/reference` are current. With the variable
//! `UPDATE_PAGES`, these tests write the pages.

use sim::oracle::pairs::{ACTIVITIES, IDLE_RUN, STRIKES};
use sim::oracle::{MARKS, Needs};
use sim::scenario::{Origin, checks_of};
use std::fmt::Write as _;
use std::path::Path;

/// Compares a page with its current text, or writes the page.
fn page(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(name);
    if std::env::var_os("UPDATE_PAGES").is_some() {
        return std::fs::write(&path, text).expect("the page can be written");
    }
    let current = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        current == text,
        "docs/reference/{name} is outdated: run the tests with UPDATE_PAGES=1"
    );
}

/// Wraps a paragraph at 100 columns. Further lines are indented.
fn wrap(text: &str, indent: &str) -> String {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().expect("there is a line");
        if line.trim().is_empty() {
            line.push_str(word);
        } else if line.chars().count() + 1 + word.chars().count() <= 100 {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(format!("{indent}{word}"));
        }
    }
    lines.join("\n")
}

#[test]
fn the_page_of_checks_is_current() {
    let mut text = String::from(
        "# Checks\n\nThese checks decide whether a run is correct. Some apply only to certain \
         services, or only if the\nplan has a step for them. Others need information that the \
         system under test must provide.\n`--disable CHECK` disables a check, except those that a part of the course adds.\n",
    );
    for check in checks_of(&course::reference_suites()) {
        let needs = match check.needs {
            Needs::Nothing => "",
            Needs::Events => "\n- Needs: events of the system under test",
            Needs::Wire => "\n- Needs: decoded messages",
            Needs::EventsAndWire => "\n- Needs: events and decoded messages",
            Needs::Log => "\n- Needs: a key/value service whose log can be decoded",
        };
        let property = wrap(check.property, "");
        let source = wrap(&format!("- Source: {}", check.source), "  ");
        let lesson = wrap(&format!("- Lesson: {}", check.lesson), "  ");
        let _ = write!(text, "\n## `{}`\n\n{property}\n\n{source}\n{lesson}{needs}\n", check.id);
    }
    page("checks.md", &text);
}

#[test]
fn the_page_of_scenarios_is_current() {
    let mut text = String::from(
        "# Scenarios\n\nA scenario draws one plan from each seed.\n\n\
         - *Course* scenarios are tests of MIT 6.5840 and its predecessors, under the same or similar names.\n\
         - *Extended* scenarios test what the course leaves out.\n\
         - Each *targeted* scenario is written for one planted bug, or for a few.\n\
         - *Efficiency* scenarios bound messages, latency and disk space. They are optional.\n\
         - A *swarm* also draws which kinds of faults occur.\n",
    );
    for suite in
        shardlab::internal::suites_with_operators().into_iter().chain(course::reference_suites())
    {
        let _ = write!(
            text,
            "\n## {}\n\n| scenario | origin | what happens |\n|---|---|---|\n",
            suite.name
        );
        for scenario in &suite.scenarios {
            let origin = match scenario.origin {
                Origin::Course => "course",
                Origin::Extended => "extended",
                Origin::Swarm => "swarm",
                Origin::Targeted => "targeted",
                Origin::Efficiency => "efficiency",
            };
            let _ = writeln!(text, "| `{}` | {origin} | {} |", scenario.name, scenario.about);
        }
    }
    page("scenarios.md", &text);
}

#[test]
fn the_page_of_marks_is_current() {
    let mut text = String::from(
        "# Coverage marks\n\nA mark counts how many times a rare situation occurs in a campaign. `shardlab run --marks`\n\
         prints the counts. A campaign has not tested a situation that never occurred in it.\n\n",
    );
    for mark in &MARKS[..=IDLE_RUN] {
        let _ = writeln!(text, "{}", wrap(&format!("- {mark}"), "  "));
    }
    let (activities, faults) = (ACTIVITIES.join(", "), STRIKES.join(", "));
    let paragraphs = [
        "A run does real work if ten operations of its clients succeed, or a tenth of the planned \
         ones. A campaign always reports the share of runs that did not.",
        "## Pairs",
        "Each pair of an activity and a fault has a mark too. `--marks` prints them as a table. A \
         pair counts if the fault strikes a server within 10 ms after a message or an event of the \
         activity, or within 100 ms after a step of a membership change. A message is late after \
         100 ms. Damage counts for the activities that the crash before it has interrupted.",
        &format!("The activities: {activities}."),
        &format!("The faults: {faults}."),
    ];
    paragraphs.iter().for_each(|paragraph| _ = writeln!(text, "\n{}", wrap(paragraph, "")));
    page("marks.md", &text);
}

#[test]
fn the_page_of_swarms_is_current() {
    let mut text = String::from(
        "# Nemeses and settings\n\n\
         A [swarm](../explanation/runs.md#swarm) draws both from the seed.\n\n\
         ## Nemeses\n\n\
         A nemesis is a pattern of faults that targets one kind of mistake. A report calls it a *focus* if\n\
         it runs without the other faults of its swarm.\n\n\
         | name | what happens |\n|---|---|\n",
    );
    for (name, about) in sim::scenario::swarm::nemesis_descriptions() {
        let _ = writeln!(text, "| `{name}` | {about} |");
    }
    text += "\n## Settings\n\nThese are the keys of `settings` in a [plan](plan-format.md). \
             A setting can lower a limit of real\n\
             nodes, but not raise it. Your own system can read the settings with `Env::tuning`.\n\n\
             | setting | least | most | meaning |\n|---|---:|---:|---|\n";
    for sim::plan::SettingInfo { name, range, about, .. } in sim::plan::SETTINGS {
        let _ = writeln!(text, "| `{name}` | {} | {} | {about} |", range.start(), range.end());
    }
    page("swarms.md", &text);
}

/// The measurements take minutes, so only the catalogue of bugs is compared.
#[test]
fn the_page_of_bugs_lists_every_bug() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/bugs.md");
    let text = std::fs::read_to_string(&path).expect("the page exists");
    let suites = shardlab::suites::all();
    let bugs = suites.iter().flat_map(|suite| {
        suite.system.bugs().into_iter().map(move |bug| sim::zoo::catalogue_row(suite.name, &bug))
    });
    let catalogue: String = bugs.collect();
    let start = text.find("| bug | what is wrong |").expect("the page has a catalogue");
    let rows =
        start + text[start..].match_indices('\n').nth(1).expect("a table has a header").0 + 1;
    if std::env::var_os("UPDATE_PAGES").is_some() {
        return std::fs::write(&path, text[..rows].to_string() + &catalogue)
            .expect("it can be written");
    }
    assert!(
        text[rows..] == catalogue,
        "docs/reference/bugs.md is outdated: run with UPDATE_PAGES=1"
    );
}

/// Only the table at the end of this page is generated.
#[cfg(feature = "net")]
#[test]
fn the_page_of_metrics_lists_every_metric() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).expect("the page exists");
    let start = text.find("| metric |").expect("the page has a table");
    page("metrics.md", &(text[..start].to_string() + &server::metrics::reference_table()));
}

/// Appends the help of a command and of its subcommands to `text`, as sections.
#[cfg(feature = "net")]
fn help(command: &[String], text: &mut String) {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_shardlab"))
        .args(command)
        .arg("--help")
        .output()
        .expect("the program starts");
    let help = String::from_utf8(output.stdout).expect("help is text");
    let level = "#".repeat(command.len().clamp(1, 2) + 1);
    let name = [&["shardlab".to_string()], command].concat().join(" ");
    let _ = write!(text, "\n{level} `{name}`\n\n```text\n{}\n```\n", help.trim_end());
    let is_command = |word: &str| {
        !word.is_empty() && word.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-')
    };
    for line in help.lines() {
        let Some((word, about)) = line.strip_prefix("  ").and_then(|line| line.split_once("  "))
        else {
            continue;
        };
        if is_command(word) && !about.trim().is_empty() && word != "help" {
            self::help(&[command, &[word.to_string()]].concat(), text);
        }
    }
}

#[cfg(feature = "net")]
#[test]
fn the_page_of_the_command_line_is_current() {
    let mut text = String::from(
        "# Command line\n\nThis page shows the output of `--help` for each command. `node`, \
         `cluster`, `kv`, `ring`, `bench`,\n`inspect` and `completions` need the feature `net`.\n",
    );
    help(&[], &mut text);
    page("command-line.md", &text);
}
