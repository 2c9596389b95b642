//! Writes the page with the results: how many mutants were killed, and which ones survived.

use super::build::{Build, NET_SOURCES, SOURCES};
use super::directory;
use super::rewrite::Mutant;
use super::run::{Tested, results};
use crate::{Result, strip};
use std::collections::BTreeMap;
use std::path::Path;

/// For each file and change: why the changed program behaves like the original. People write these
/// proofs.
pub type Proofs = BTreeMap<String, BTreeMap<String, String>>;

pub fn write(root: &Path) -> Result<()> {
    let directory = directory(root);
    let build = Build::load(&directory)?;
    let proofs: Proofs = toml::from_str(&strip::read(&root.join("docs/internals/mutants.toml"))?)
        .map_err(|why| format!("docs/internals/mutants.toml: {why}"))?;
    let page = page(&build, &results(&directory, &build), &proofs)?;
    publish(&page, &root.join("docs/internals/mutants.md"), &directory.join("report.md"))
}

/// Writes the summary at the top of a report to the manual, and the whole report to `full`.
pub(super) fn publish(report: &str, manual: &Path, full: &Path) -> Result<()> {
    let summary = report.split("\n## ").next().unwrap_or_default();
    userio::outln!("{summary}\nThe surviving mutants are listed in {}.", full.display());
    strip::write(full, report)?;
    strip::write(manual, summary)
}

/// # Errors
/// If a proof names no mutant, or one that a test killed.
pub fn page(build: &Build, results: &BTreeMap<u32, Tested>, proofs: &Proofs) -> Result<String> {
    check(build, results, proofs)?;
    let seconds: f64 = results.values().map(|tested| tested.cpu_seconds).sum();
    let killed = results.values().filter(|tested| tested.kill.is_some());
    let seconds_of_killed: Vec<f64> = killed.map(|tested| tested.cpu_seconds).collect();
    let mut page = format!(
        "# Mutants\n\nThis table shows how many small changes to the labs our tests detect. See\n\
         [Test the tests](mutation-testing.md) for the method. `cargo xtask mutants report` \
         generates this\npage, which does not cover code that has been added since.\n\n\
         The table covers {} of the {} mutants.\n\n\
         | source | tested | equivalent | killed by the laboratory | killed in total |\n\
         |---|---|---|---|---|\n",
        results.len(),
        build.mutants.len()
    );
    let rows = SOURCES.iter().map(|source| (*source, std::slice::from_ref(source)));
    for (name, sources) in
        rows.chain([("all of the above", &SOURCES[..]), ("real backend", &NET_SOURCES)])
    {
        let is_in_row = |mutant: &&Mutant| sources.iter().any(|it| mutant.file.starts_with(it));
        let mutants = build.mutants.iter().filter(is_in_row);
        let tested = mutants.filter_map(|it| Some((proof(proofs, it), results.get(&it.number)?)));
        let (equivalent, others): (Vec<_>, Vec<_>) = tested.partition(|(proof, _)| proof.is_some());
        let killed = |is_killed: fn(&Tested) -> bool| {
            share(others.iter().filter(|(_, tested)| is_killed(tested)).count(), others.len())
        };
        let by_laboratory = killed(Tested::is_killed_by_laboratory);
        let by_all = killed(|tested| tested.kill.is_some());
        let tested = equivalent.len() + others.len();
        let equivalent = equivalent.len();
        page += &format!("| {name} | {tested} | {equivalent} | {by_laboratory} | {by_all} |\n");
    }
    page += &format!(
        "\n## Cost\n\n\
         - Total time: {:.1} CPU hours.\n\
         - Average time to kill a mutant: {:.1} seconds.\n\
         - Kills that `--update` carried over without repeating them: {}.\n",
        seconds / 3600.0,
        seconds_of_killed.iter().sum::<f64>() / seconds_of_killed.len().max(1) as f64,
        kept_kills(build, results)
    );
    page += "\n## Survivors\n\n";
    page += "| file | function and change | why it survives |\n|---|---|---|\n";
    for mutant in &build.mutants {
        if results.get(&mutant.number).is_none_or(|it| it.kill.is_some()) {
            continue;
        }
        let Mutant { file, change, .. } = mutant;
        let note =
            if build.reaches(mutant.number) { "(not examined)" } else { "(no test reaches it)" };
        let change = change.replace('|', "\\|");
        let proof = proof(proofs, mutant).unwrap_or(note);
        page += &format!("| [{file}](../../{file}) | {change} | {proof} |\n");
    }
    Ok(page)
}

/// The number of kills that come from another build.
fn kept_kills(build: &Build, results: &BTreeMap<u32, Tested>) -> usize {
    let kills = results.values().filter_map(|tested| tested.kill.as_ref());
    kills.filter(|kill| kill.commit != build.commit).count()
}

fn proof<'a>(proofs: &'a Proofs, mutant: &Mutant) -> Option<&'a str> {
    proofs.get(&mutant.file)?.get(&mutant.change).map(String::as_str)
}

/// Checks that each proof is about a mutant that no test killed.
fn check(build: &Build, results: &BTreeMap<u32, Tested>, proofs: &Proofs) -> Result<()> {
    for (file, changes) in proofs {
        for change in changes.keys() {
            let is_meant = |mutant: &&Mutant| mutant.file == *file && mutant.change == *change;
            let proven = build.mutants.iter().find(is_meant);
            let kill = proven.and_then(|it| results.get(&it.number)?.kill.as_ref());
            let why = match (proven, kill) {
                (None, _) => "there is no such mutant".into(),
                (_, Some(kill)) => format!("the proof is wrong: {kill}"),
                _ => continue,
            };
            return Err(format!("docs/internals/mutants.toml: {file}: {change}: {why}"));
        }
    }
    Ok(())
}

/// The number of killed mutants, their percentage, and its 95 % confidence interval. The interval
/// is valid if the tested mutants are a random sample.
fn share(killed: usize, tested: usize) -> String {
    if tested == 0 {
        return "-".into();
    }
    let (low, high) = wilson(killed as f64, tested as f64);
    let percent = 100.0 * killed as f64 / tested as f64;
    format!("{killed} ({percent:.1} %, {:.0} to {:.0} %)", 100.0 * low, 100.0 * high)
}

/// Wilson's score interval for a share (E. B. Wilson, 1927). Unlike the usual approximation, it is
/// also accurate for small samples and for shares near 1.
fn wilson(killed: f64, tested: f64) -> (f64, f64) {
    let z = 1.96_f64;
    let share = killed / tested;
    let scale = 1.0 + z * z / tested;
    let center = (share + z * z / (2.0 * tested)) / scale;
    let spread = (share * (1.0 - share) / tested + z * z / (4.0 * tested * tested)).sqrt();
    ((center - z * spread / scale).max(0.0), center + z * spread / scale)
}
