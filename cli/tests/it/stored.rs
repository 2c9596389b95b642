//! The files that each release wrote open with equal content. `scripts/stored/record-laboratory.sh`
//! has recorded them in `tests/stored`.

use crate::commands::unused_path;
use history::{History, ObjectModel};
use serde_json::{Value, json};
use sim::campaign::Merged;
use sim::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The directory of each release, oldest first.
pub fn releases() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/stored");
    let list = read(&root.join("releases.txt"));
    let names = list.lines().filter_map(|line| line.split_whitespace().next());
    let releases = Vec::from_iter(names.map(|name| root.join(name)));
    assert!(releases.len() >= 5, "releases are missing: {releases:?}");
    let unlisted = entries(&root).into_iter().find(|it| it.is_dir() && !releases.contains(it));
    assert_eq!(unlisted, None, "releases.txt lacks a release");
    releases
}

/// Unpacks the files of a release into a new directory for one test.
pub fn unpack(release: &Path, test: &str) -> PathBuf {
    let name = release.file_name().unwrap().to_string_lossy();
    let dir = unused_path(&format!("stored-{test}-{name}"));
    fs::create_dir(&dir).unwrap();
    let archive = release.join("laboratory/files.tar.gz");
    let tar = Command::new("tar").arg("-xzmf").arg(&archive).current_dir(&dir).status();
    assert!(tar.expect("tar starts").success(), "cannot unpack {}", archive.display());
    dir
}

pub fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|why| panic!("{}: {why}", path.display()))
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    paths.sort();
    paths
}

/// The files of a kind, of all releases.
fn files(kind: &str) -> Vec<PathBuf> {
    let of_release = |release: PathBuf| entries(&unpack(&release, kind).join(kind));
    let files = Vec::from_iter(releases().into_iter().flat_map(of_release));
    assert!(!files.is_empty(), "no release has {kind}");
    files
}

fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The earlier words and names of checks with today's, as the reference page lists them.
pub fn documented_words() -> BTreeMap<String, String> {
    let page = include_str!("../../../docs/reference/plan-format.md");
    let (_, section) = page.split_once("\n## Versions\n").expect("the page has the section");
    let mut words = BTreeMap::new();
    for row in section.lines().filter(|line| line.starts_with("| ")) {
        let mut cells = row.rsplit('|').skip(1).map(|cell| cell.split('`').skip(1).step_by(2));
        let (new, old) = (cells.next().unwrap(), cells.next().unwrap());
        words.extend(old.zip(new).map(|(old, new)| (old.to_owned(), new.to_owned())));
    }
    words
}

fn duration(value: &Value) -> Option<labrpc::sim::SimDuration> {
    serde_json::from_value(value.clone()).ok().filter(|_| value.is_string())
}

/// Asserts that `new` has everything that `old` has, under the same or the documented words.
pub fn assert_contains(new: &Value, old: &Value, words: &BTreeMap<String, String>, place: &str) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in old.iter().filter(|(key, _)| *key != "format") {
                let found = new.get(key).or_else(|| new.get(words.get(key)?));
                let found = found.unwrap_or_else(|| panic!("{place}: `{key}` is lost"));
                assert_contains(found, value, words, &format!("{place}.{key}"));
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            assert_eq!(old.len(), new.len(), "{place}");
            for (at, (old, new)) in old.iter().zip(new).enumerate() {
                assert_contains(new, old, words, &format!("{place}[{at}]"));
            }
        }
        (Value::String(old), Value::String(new)) if words.get(old) == Some(new) => {}
        // A plan that someone has edited may have `0ms` for `0s`.
        _ if duration(old).is_some_and(|old| duration(new) == Some(old)) => {}
        _ => assert_eq!(old, new, "{place}"),
    }
}

/// The JSON of a plan, without the settings for earlier models of TCP, disks and engines.
fn without_choice_of_world(text: &str) -> Value {
    let mut plan: serde_json::Map<String, Value> = serde_json::from_str(text).unwrap();
    if let Some(Value::Object(settings)) = plan.get_mut("settings") {
        settings.retain(|name, _| {
            !["linux_tcp", "file_system", "earlier_engine_boots"].contains(&&**name)
        });
        if settings.is_empty() {
            plan.remove("settings");
        }
    }
    // An empty list of choices is not written.
    plan.retain(|key, value| key != "sampled" || *value != json!([]));
    plan.into()
}

#[test]
fn plans_keep_their_content() {
    let words = documented_words();
    let mut keys_of_format_4 = BTreeSet::new();
    for file in files("plans") {
        let name = file.display().to_string();
        let text = read(&file);
        let recorded = without_choice_of_world(&text);
        let plan = Plan::from_json(&text).unwrap_or_else(|why| panic!("{name}: {why}"));
        keys_of_format_4.extend(plan.operators.first().map(|_| "operators"));
        keys_of_format_4.extend(plan.lock_delays.first().map(|_| "lock_delays"));
        assert_contains(&json!(plan), &recorded, &words, &name);
        assert_eq!(Plan::from_json(&plan.to_json()), Ok(plan), "{name}");
    }
    assert_eq!(keys_of_format_4, BTreeSet::from(["lock_delays", "operators"]));
}

#[test]
fn histories_keep_their_content() {
    // A reader numbers the events again.
    let events = |text: &str| {
        let mut lines = json_lines(text);
        for line in lines.iter_mut().filter_map(Value::as_object_mut) {
            line.retain(|field, _| field != "index" && field != "format");
        }
        lines
    };
    for file in files("histories") {
        let text = read(&file);
        let history = History::parse(&text, ObjectModel::Kv).unwrap();
        assert!(!history.operations.is_empty(), "{}", file.display());
        assert!(events(&history.to_lines()) == events(&text), "{}", file.display());
    }
}

#[test]
fn events_keep_their_content() {
    for file in files("events") {
        let text = read(&file);
        let (run, warnings) = timeline::lines::read(&[("events".into(), text.clone())]).unwrap();
        assert_eq!(warnings, [""; 0], "{}", file.display());
        let (new, old) = (json_lines(&timeline::lines::write(&run)), json_lines(&text));
        assert_contains(&json!(new), &json!(old), &BTreeMap::new(), &file.display().to_string());
    }
}

#[test]
fn results_keep_their_runs_options_violations_and_marks() {
    let words = documented_words();
    let today = |check: &Value| {
        check.as_str().map(|check| words.get(check).map_or(check, String::as_str).to_owned())
    };
    for file in files("results") {
        let (name, lines, mut merged) =
            (file.display(), json_lines(&read(&file)), Merged::default());
        let summary = merged.read(&file).unwrap();
        assert!(summary.bad.is_empty(), "{name}: {:?}", summary.bad);
        assert_eq!(merged.len(), lines.len() as u64, "{name}");
        let mut marks = vec![(0, 0); sim::oracle::MARKS.len()];
        for line in &lines {
            let disabled = line.get("disabled_checks").or(line.get("mute"));
            let disabled = disabled.and_then(Value::as_array).into_iter().flatten();
            let series = sim::campaign::Series {
                suite: line["suite"].as_str().unwrap().into(),
                scenario: line["scenario"].as_str().unwrap().into(),
                bug: line["bug"].as_str().map(Into::into),
                disabled_checks: disabled.filter_map(today).collect(),
            };
            let run = &merged.runs()[&series][&line["seed"].as_u64().unwrap()];
            let violated = run.findings().next().map(|(_, check)| check.to_owned());
            assert_eq!(violated, today(&line["violation"]["check"]), "{name}");
            for (mark, count) in marks.iter_mut().zip(line["marks"].as_array().unwrap()) {
                let count = count.as_u64().unwrap();
                *mark = (mark.0 + u64::from(count > 0), mark.1 + count);
            }
        }
        assert_eq!(merged.marks, marks, "{name}");
    }
}
