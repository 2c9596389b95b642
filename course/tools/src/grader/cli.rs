//! The commands `grade` and `course gradescope`.

use super::grade::printable;
use super::{
    ClassroomIdentity, Grade, GradeFormat, Grader, GradingRules, GradingSecret, gradescope,
};
use crate::kit::{Kit, require_checkout};
use crate::selection::select_parts;
use clap::{Args, ValueEnum, value_parser};
use sim::campaign::parallel_map;
use std::fs;
use std::io::Write;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tester::PARTS;

#[derive(Args)]
struct RulesArgs {
    /// Grade this part, such as 3B, or this lab, such as 3. Can be repeated [default: all parts].
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    part: Vec<String>,
    /// Derive the seeds from this file, which students must not see. At least 16 bytes.
    #[arg(long, value_name = "FILE")]
    secret: PathBuf,
    /// Run each test with this many seeds.
    #[arg(long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    seeds: u32,
    /// Count a run as hung when it has computed or been blocked for this many seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 5)]
    #[arg(value_parser = value_parser!(u64).range(1..=3_600))]
    hang_after: u64,
    /// Take the tester and the libraries from this checkout of shardlab [default: $SHARDLAB_KIT, or
    /// the sources that this program carries].
    #[arg(long, value_name = "DIR")]
    kit: Option<PathBuf>,
}

#[derive(Args)]
pub struct GradeArgs {
    /// Grade this directory. Its files are in solution/src, in src, or in the directory itself.
    #[arg(required_unless_present = "class", conflicts_with = "class")]
    submission: Option<PathBuf>,
    /// Grade each subdirectory of this directory.
    #[arg(long, value_name = "DIR", requires = "out", conflicts_with = "pages")]
    class: Option<PathBuf>,
    #[command(flatten)]
    rules: RulesArgs,
    /// Write the grade in this format.
    #[arg(long, value_enum, default_value = "text")]
    format: FormatName,
    /// Write the grade to this file [default: standard output]. With --class: to this directory.
    #[arg(long, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Write the plan and the page of each shown failure to this directory.
    #[arg(long, value_name = "DIR")]
    pages: Option<PathBuf>,
    /// Grade this many submissions or parts at a time [default: the number of cores]. Grades do not
    /// depend on the number.
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
}

#[derive(Clone, Copy, ValueEnum)]
enum FormatName {
    Text,
    Json,
    Gradescope,
    Classroom50,
    Junit,
}

#[derive(Args)]
pub struct GradescopeArgs {
    #[command(flatten)]
    rules: RulesArgs,
    /// Write the zip to this file. It contains the secret and the reference solution.
    #[arg(long, value_name = "FILE", default_value = "autograder.zip")]
    out: PathBuf,
}

impl RulesArgs {
    fn rules(&self) -> Result<GradingRules, String> {
        let names = select_parts(&self.part)?;
        let parts = PARTS.iter().copied().filter(|part| names.contains(part.name)).collect();
        let secret = GradingSecret::read(&self.secret)?;
        let hang_after = Duration::from_secs(self.hang_after);
        Ok(GradingRules { parts, secret, seeds: self.seeds, hang_after })
    }

    fn checkout(&self) -> Result<PathBuf, String> {
        self.kit.as_deref().map_or_else(Kit::sources, require_checkout)
    }
}

impl GradeArgs {
    /// The exit code is 0 for any score.
    pub fn run(&self) -> Result<u8, String> {
        let (rules, format) = (self.rules.rules()?, self.format()?);
        let dir = self.class.as_ref().or(self.submission.as_ref()).expect("clap requires one");
        if !dir.is_dir() {
            return Err(format!("cannot grade `{}`: it is not a directory", dir.display()));
        }
        let checkout = self.rules.checkout()?;
        if std::io::IsTerminal::is_terminal(&std::io::stderr()) {
            eprintln!("Building the kit. The first time, this takes a few minutes.");
        }
        let kit = Kit::open(&checkout)?;
        let grader = Grader::new(&kit, rules)?;
        let jobs = self.jobs.or(std::thread::available_parallelism().ok()).map_or(1, usize::from);
        if let (Some(class), Some(out)) = (&self.class, &self.out) {
            return grade_class(&grader, class, &format, out, jobs);
        }
        let grade = grader.grade(dir, jobs)?;
        if let Some(pages) = &self.pages {
            write_pages(&grade, pages)?;
        }
        match &self.out {
            Some(out) => write(out, format.render(&grade))?,
            None => show(&format.render(&grade)),
        }
        Ok(sim::cli::OK)
    }

    fn format(&self) -> Result<GradeFormat, String> {
        Ok(match self.format {
            FormatName::Text => GradeFormat::Text,
            FormatName::Json => GradeFormat::Json,
            FormatName::Gradescope => GradeFormat::Gradescope,
            FormatName::Junit => GradeFormat::Junit,
            FormatName::Classroom50 if self.class.is_some() => {
                return Err("`classroom50` describes one student (leave out `--class`)".into());
            }
            FormatName::Classroom50 => {
                GradeFormat::Classroom50(ClassroomIdentity::new(|name| std::env::var(name).ok())?)
            }
        })
    }
}

impl GradescopeArgs {
    /// Writes the zip file.
    pub fn run(&self) -> Result<u8, String> {
        let rules = self.rules.rules()?;
        let zip = gradescope::archive(&self.rules.checkout()?, &rules)
            .map_err(|why| format!("cannot build the autograder: {why}"))?;
        write(&self.out, zip)?;
        let out = self.out.display();
        show(&format!("Wrote {out}. It contains the secret and the reference solution.\n"));
        Ok(sim::cli::OK)
    }
}

/// Writes a directory for each student, and a table. A fault of the machine leaves the score of
/// that student empty, and the others are still graded.
fn grade_class(
    grader: &Grader<'_>,
    class: &Path,
    format: &GradeFormat,
    out: &Path,
    jobs: usize,
) -> Result<u8, String> {
    let students = students(class, out)?;
    let grade_student = |student: &PathBuf| {
        let grade = grader.grade(student, 1)?;
        let dir = out.join(student.file_name().unwrap_or_default());
        write(&dir.join("grade").with_extension(format.extension()), format.render(&grade))?;
        write_pages(&grade, &dir)?;
        Ok::<_, String>((grade.score(), grade.max_score()))
    };
    let outcomes = parallel_map(&students, jobs, grade_student, |_| false);
    let (mut table, mut code) = (String::from("submission,score,max_score\n"), sim::cli::OK);
    for (student, outcome) in students.iter().zip(outcomes) {
        let name = printable(&student.file_name().unwrap_or_default().to_string_lossy());
        let cell = format!("\"{}\"", name.replace('"', "\"\""));
        match outcome {
            Ok((score, max_score)) => table += &format!("{cell},{score},{max_score}\n"),
            Err(why) => {
                eprintln!("error: cannot grade `{name}`: {why}");
                table += &format!("{cell},,\n");
                code = sim::cli::USAGE;
            }
        }
    }
    write(&out.join("grades.csv"), &table)?;
    show(&table);
    Ok(code)
}

/// The subdirectories of `class`, sorted. Links, hidden directories and `out` are no submissions.
fn students(class: &Path, out: &Path) -> Result<Vec<PathBuf>, String> {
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

fn write_pages(grade: &Grade, dir: &Path) -> Result<(), String> {
    for test in &grade.tests {
        let Some(shown) = &test.shown else { continue };
        write(&dir.join(format!("{}.json", test.name)), &shown.plan)?;
        write(&dir.join(format!("{}.html", test.name)), &shown.page)?;
    }
    Ok(())
}

fn write(file: &Path, content: impl AsRef<[u8]>) -> Result<(), String> {
    (file.parent().map_or(Ok(()), fs::create_dir_all))
        .and_then(|()| fs::write(file, content))
        .map_err(|why| format!("cannot write `{}`: {why}", file.display()))
}

/// Unlike `print!`, this does not panic if the reader has left.
fn show(text: &str) {
    let _ = std::io::stdout().write_all(text.as_bytes());
}
