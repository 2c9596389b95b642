//! Grades each subdirectory of a class, and keeps the table `grades.csv`.

use super::GradeFormat;
use super::Grader;
use super::grade::printable;
use super::progress::GradingProgress;
use super::results::{ResultWriter, write};
use super::sheet::GradeSheet;
use sim::campaign::parallel_map;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

const MONTHS: &str = "january february march april may june july august september october \
                      november december";
/// A spreadsheet shows a longer number with an exponent.
const MAX_DIGITS: usize = 11;

/// The subdirectories of `class`, sorted. Links, hidden directories and `out` are no submissions.
pub fn students(class: &Path, out: &Path) -> Result<Vec<PathBuf>, String> {
    let name = class.display();
    let entries = fs::read_dir(class).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut entries = entries.map_err(|why| format!("cannot read `{name}`: {why}"))?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut students = Vec::from_iter(entries.iter().map(fs::DirEntry::path));
    let out = out.canonicalize().ok();
    students.retain(|dir| dir.is_dir() && !dir.is_symlink() && dir.canonicalize().ok() != out);
    students.sort();
    if students.is_empty() {
        return Err(format!("`{name}` has no submissions (give each student a subdirectory)"));
    }
    Ok(students)
}

/// Writes a directory for each student, and the table. Returns the table and the exit code.
///
/// A score is empty until the student is graded. It stays empty after a fault of the machine, and
/// the other students are still graded.
pub fn grade(
    grader: &Grader<'_>,
    students: &[PathBuf],
    format: &GradeFormat,
    out: &Path,
    jobs: usize,
    progress: &GradingProgress,
) -> Result<(String, u8), String> {
    let name_of = |dir: &PathBuf| printable(&dir.file_name().unwrap_or_default().to_string_lossy());
    let names = Vec::from_iter(students.iter().map(name_of));
    let rows = Vec::from_iter(names.iter().map(|name| format!("{},,\n", text_cell(name))));
    let save = |rows: &[String]| {
        let table = format!("submission,score,max_score\n{}", rows.concat());
        write(&out.join("grades.csv"), &table).map(|()| table)
    };
    save(&rows)?;
    let rows = Mutex::new(rows);
    let grade_student = |nth: usize, name: &str| {
        let dir = out.join(students[nth].file_name().unwrap_or_default());
        let file = dir.join("grade").with_extension(format.extension());
        let writer = ResultWriter {
            format,
            out: Some(&file),
            pages: Some(&dir),
            progress,
            student: Some(name),
            counted: 0.into(),
        };
        let sheet = GradeSheet::new(&grader.suites, &writer)?;
        let outcome = grader.fill(&sheet, &students[nth], 1);
        let grade = sheet.finish(outcome)?;
        writer.finish(&grade)?;
        let (score, max_score) = (grade.score(), grade.max_score());
        progress.step(format!("{name}: {score} of {max_score} points"));
        let mut rows = rows.lock().expect("saving does not panic");
        rows[nth] = format!("{},{score},{max_score}\n", text_cell(&names[nth]));
        save(&rows)
    };
    let is_graded = |&nth: &usize| {
        let name = names[nth].replace('\n', " ");
        let report = |why| progress.report(&format!("error: cannot grade `{name}`: {why}"));
        grade_student(nth, &name).map_err(report).is_ok()
    };
    let graded = parallel_map(&Vec::from_iter(0..students.len()), jobs, is_graded, |_| false);
    let code = if graded.contains(&false) { sim::cli::USAGE } else { sim::cli::OK };
    Ok((save(&rows.into_inner().expect("saving does not panic"))?, code))
}

/// Quotes do not keep a spreadsheet from interpreting a cell, but an apostrophe does. A name that
/// begins with one gets another, so a program can always remove the first.
fn text_cell(name: &str) -> String {
    let apostrophe = if is_interpreted(&name.to_lowercase()) { "'" } else { "" };
    format!("\"{apostrophe}{}\"", name.replace('"', "\"\""))
}

/// Whether a spreadsheet may show something else for this name, which is in lower case: the result
/// of a formula, a truth value, a date, or another spelling of a number.
fn is_interpreted(name: &str) -> bool {
    let is_month = |word: &str| word.len() >= 3 && MONTHS.split(' ').any(|it| it.starts_with(word));
    let is_letter = |it: char| it.is_alphabetic() || it == '_';
    let mut words = name.split(|it| !is_letter(it)).filter(|word| !word.is_empty());
    if name.bytes().all(|it| it.is_ascii_digit()) {
        name.starts_with('0') || name.len() > MAX_DIGITS
    } else if name.starts_with(char::is_numeric) {
        words.all(|word| is_month(word) || ["e", "t", "am", "pm"].contains(&word))
    } else if name.starts_with(is_letter) {
        let is_date = name.contains(char::is_numeric) && words.all(is_month);
        is_date || ["true", "false"].contains(&name.trim_end())
    } else {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_that_a_spreadsheet_would_change_gets_an_apostrophe() {
        let changed = "=1+1|+a|-a|@SUM(1)| =1|\n=1|＝1|'a|#REF!|$5|(5)|007|1e5|1E-5|3.10|1,000|1-2|\
                       12:30|5%|5 pm|123456789012|TRUE|Jan5|sept-2|1-mar|2027-01-02T03:04";
        for name in changed.split('|') {
            assert_eq!(text_cell(name), format!("\"'{name}\""));
        }
        for name in "alice|o'neil|a=b|Émile|李|may|jane5|e1234|20271234|12_34|1-bob|_x".split('|')
        {
            assert_eq!(text_cell(name), format!("\"{name}\""));
        }
        assert_eq!(text_cell("=f(\"a\")"), "\"'=f(\"\"a\"\")\"");
    }
}
