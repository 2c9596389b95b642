//! Writes the page with the share of mutants that lose points in each part, and with the others.

use super::notes::{MutantNotes, Survival};
use super::{CourseMutant, Marks, PartResults, directory};
use crate::mutants::report::publish;
use crate::{Result, strip};
use std::path::Path;
use walkdir::WalkDir;

pub(super) const HEADER: &str = "\
| part | seeds | graded | equivalent | lose points | of the replacements | correct | missed | \
not examined |\n|---|---|---|---|---|---|---|---|---|\n";

pub fn write(root: &Path) -> Result<()> {
    let mut parts = Vec::new();
    for file in WalkDir::new(directory(root).join("results")).min_depth(1).sort_by_file_name() {
        let file = file.map_err(|why| format!("{why}: run `cargo xtask mutants course` first"))?;
        let results = serde_json::from_str(&strip::read(file.path())?);
        parts.push(results.map_err(|why| format!("{}: {why}", file.path().display()))?);
    }
    let page = page(&parts, &MutantNotes::load(root)?)?;
    let manual = root.join("docs/internals/course-mutants.md");
    publish(&page, &manual, &directory(root).join("report.md"))
}

/// # Errors
/// If a result contradicts a note.
pub(super) fn page(parts: &[PartResults], notes: &MutantNotes) -> Result<String> {
    let mut page = format!(
        "# Mutants of the course\n\n`cargo xtask mutants course-report` generates this page.\n\
         See [Test the tests](mutation-testing.md#the-course) for the method and the meaning of each column.\n\
         A language model, not a person, classified the survivors and wrote their reasons.\n\n\
         {HEADER}"
    );
    page.extend(parts.iter().map(|part| row(part, notes)));
    let mut wrong = Vec::new();
    for results in parts {
        let mut rows = String::new();
        for (it, marks) in &results.graded {
            let note = notes.survivor(it);
            match (marks, note.map(|note| note.kind)) {
                (Marks::Lost(_), None | Some(Survival::Missed)) => continue,
                (Marks::Lost(_), _) | (Marks::FullWithOtherRuns, Some(Survival::Equivalent)) => {
                    wrong.push(format!("{marks:?} contradicts the note on {}", it.name()));
                }
                _ => {}
            }
            let why =
                note.map_or("Not examined.".into(), |it| format!("{:?}. {}", it.kind, it.why));
            let cells = [&it.mutant.file, &it.mutant.change, &why];
            let cells = cells.map(|cell| cell.trim().replace('|', "\\|").replace('\n', " "));
            rows += &format!("| {} |\n", cells.join(" | "));
        }
        if !rows.is_empty() {
            page += &format!("\n## Full marks in part {}\n\n", results.part);
            page += &format!("| file | function and change | reason |\n|---|---|---|\n{rows}");
        }
    }
    if wrong.is_empty() { Ok(page) } else { Err(wrong.join("\n")) }
}

pub(super) fn row(results: &PartResults, notes: &MutantNotes) -> String {
    let PartResults { part, seeds, mutants, graded } = results;
    let kind = |mutant: &CourseMutant| notes.survivor(mutant).map(|note| note.kind);
    let (lost, survivors): (Vec<_>, Vec<_>) =
        graded.iter().partition(|(_, marks)| matches!(marks, Marks::Lost(_)));
    let share = |counts: fn(&CourseMutant) -> bool| {
        let lost = lost.iter().filter(|(it, _)| counts(it)).count();
        let others = survivors.iter().filter(|(it, _)| kind(it) != Some(Survival::Equivalent));
        match lost + others.filter(|(it, _)| counts(it)).count() {
            0 => "-".into(),
            all => format!("{lost} of {all} ({} %)", 100 * lost / all),
        }
    };
    let [equivalent, correct, missed, unknown] =
        [Some(Survival::Equivalent), Some(Survival::Correct), Some(Survival::Missed), None]
            .map(|wanted| survivors.iter().filter(|(it, _)| kind(it) == wanted).count());
    let all = share(|_| true);
    let replacements = share(|it| !it.mutant.is_omission);
    format!(
        "| {part} | {seeds} | {} of {mutants} | {equivalent} | {all} | {replacements} | {correct} \
         | {missed} | {unknown} |\n",
        graded.len()
    )
}
