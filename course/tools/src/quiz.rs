//! `course quiz`: asks which rule a trace breaks. The traces are shrunk runs of planted bugs.
//!
//! The name of the term decides the bugs, the seeds and the choices. Nothing depends on the
//! machine, because the shrinker has a budget of runs and none of time.

use crate::counterexample::ShrunkRun;
use crate::output::{FileTree, require_empty, wrap, write_tree};
use crate::planted::{all_bugs, reference_suite, violated_check};
use crate::selection::{ALL, lab_of, select_parts};
use sha2::{Digest, Sha256};
use shardlab_labs::{PlantedBug, Rng};
use sim::oracle::{ALWAYS_ENABLED, CheckInfo, Violation};
use sim::plan::Plan;
use sim::runner::RunReport;
use sim::scenario::{Suite, checks_of};
use sim::timeline::story;
use sim::timeline::text::{Screen, TraceLevel, columns};
use std::collections::BTreeSet;
use std::path::PathBuf;

const CHOICES: [char; 4] = ['A', 'B', 'C', 'D'];
const LAST_MILESTONES: usize = 35;
const LAST_EVENTS: usize = 30;

const INTRODUCTION: &str = "\
Each trace comes from a solution with one bug. It ends when the tester finds that a rule is broken.
Its last 30 events are complete, with each write to a disk. Before them, gaps in the numbers show
where events are left out. `->` sends a message, `<-` receives one, `x-` loses one, and `==` is an
action of the tester. `#3@T2` is the log entry with index 3 and term 2.
";

#[derive(clap::Args)]
pub struct QuizArgs {
    /// Derive the questions from this name, such as "spring 2027". The same name gives the same
    /// quiz.
    #[arg(long, value_name = "NAME")]
    term: String,
    /// Ask this many questions, each about a different bug.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    questions: u16,
    /// Ask about these labs or parts, such as 3, 3A,3B or all.
    #[arg(long, value_delimiter = ',', value_name = "LABS", default_value = ALL)]
    labs: Vec<String>,
    /// Write quiz.md and the answer key (in answers/) to this new or empty directory.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

struct QuizQuestion {
    bug: &'static PlantedBug,
    plan: Plan,
    violation: Violation,
    trace: String,
    choices: Vec<&'static CheckInfo>,
}

pub fn create(args: &QuizArgs) -> Result<u8, String> {
    let parts = select_parts(&args.labs)?;
    let count = usize::from(args.questions);
    let mut bugs = all_bugs();
    bugs.retain(|bug| parts.contains(bug.part) && is_rule(bug.check));
    if bugs.len() < count {
        let most = bugs.len();
        return Err(format!("these parts have bugs for only {most} questions (ask for fewer)"));
    }
    require_empty(&args.out)?;
    let digest = Sha256::digest(args.term.as_bytes());
    let seed = digest.iter().take(8).fold(0, |seed, byte| seed << 8 | u64::from(*byte));
    let mut rng = Rng::new(seed, "quiz");
    rng.shuffle(&mut bugs);

    // The questions omit the name of the term, because it lets anyone generate the key.
    let mut quiz = format!("# Which rule was broken?\n\n{INTRODUCTION}");
    let mut key = format!("# Answers ({})\n", args.term);
    let mut files = FileTree::new();
    for (bug, number) in bugs.into_iter().take(count).zip(1..) {
        let question = QuizQuestion::about(bug, &mut rng)?;
        quiz += &question.text(number);
        key += &question.answer(number);
        files.insert(format!("answers/{number}.json").into(), question.plan.to_json().into());
    }
    files.insert("quiz.md".into(), quiz.into());
    files.insert("answers/key.md".into(), key.into());
    let answers = args.out.join("answers");
    let create = std::fs::create_dir_all(&answers).and_then(|()| userio::make_private(&answers));
    create.map_err(|why| format!("cannot create `{}`: {why}", answers.display()))?;
    write_tree(&args.out, &files)?;
    userio::outln!("Wrote `{0}/quiz.md`. Keep `{0}/answers` to yourself.", args.out.display());
    Ok(sim::cli::OK)
}

/// A panic or an exhausted budget breaks no rule that a trace could show.
fn is_rule(check: &str) -> bool {
    !ALWAYS_ENABLED.contains(&check)
}

impl QuizQuestion {
    fn about(bug: &'static PlantedBug, rng: &mut Rng) -> Result<QuizQuestion, String> {
        let suite = reference_suite(bug.part)?;
        let ShrunkRun { plan, report } = ShrunkRun::of(bug, rng.below(1_000_000))?;
        let violation = report.violation().cloned().expect("a shrunk plan fails");
        let name = bug.name;
        let check = bug.check;
        if violated_check(&suite, &Plan { bug: None, ..plan.clone() })?.as_deref() == Some(check) {
            return Err(format!(
                "the trace for `{name}` violates `{check}` even without the bug (use another term)"
            ));
        }
        let choices = choices(&suite, &plan, &violation.check, rng)?;
        Ok(QuizQuestion { bug, trace: trace(&report, &violation), plan, violation, choices })
    }

    fn text(&self, number: usize) -> String {
        let part = self.bug.part;
        let trace = &self.trace;
        let mut text = format!("\n## Question {number} (part {part})\n\n```text\n{trace}```\n\n");
        text += "Which rule was broken?\n\n";
        for (letter, check) in CHOICES.iter().zip(&self.choices) {
            let property = tester::lessons::texts_of(part, check).property;
            text += &wrap(&format!("- **{letter}.** {property}"), "  ");
        }
        text
    }

    fn answer(&self, number: usize) -> String {
        let Violation { check, detail, source, lesson, .. } = &self.violation;
        let right = CHOICES.iter().zip(&self.choices).find(|(_, choice)| choice.id == check);
        let letter = right.map_or('?', |(letter, _)| *letter);
        let items = [
            format!("- Check: `{check}` ({source})"),
            format!("- What happened: {detail}"),
            format!("- Bug: `{}`. {}", self.bug.name, self.bug.about),
            format!("- Lesson: {lesson}"),
            format!("- Page: `shardlab view answers/{number}.json`"),
        ];
        format!("\n## Question {number}: {letter}\n\n{}", items.map(|it| wrap(&it, "  ")).concat())
    }
}

/// The events that explain the violation and the last ones before it, without the verdict.
fn trace(report: &RunReport, violation: &Violation) -> String {
    let timeline = report.timeline();
    let end = timeline.violation.as_ref().map_or(0, |failed| failed.event);
    let last = |level: TraceLevel, count: usize| {
        let events = timeline.events.iter().enumerate().take(end + 1).rev();
        events.filter(move |(_, event)| level.shows(event)).take(count).map(|(at, _)| at)
    };
    let mut shown = BTreeSet::from_iter(story(&timeline));
    shown.extend(last(TraceLevel::Milestones, LAST_MILESTONES));
    shown.extend(last(TraceLevel::All, LAST_EVENTS));
    // A plan without steps begins with its final phase, which first ends faults that never began.
    let mut at_start = timeline.events.iter().take_while(|event| event.time == 0);
    let first = at_start.position(|event| event.text == "PHASE verify").unwrap_or(0);
    shown.retain(|at| *at >= first && !timeline.events[*at].text.contains(&violation.detail));
    columns(&timeline, &Vec::from_iter(shown), Screen { width: 120, has_colours: false })
}

/// The broken rule, and rules that other bugs break but this run does not, in random order.
fn choices(
    suite: &Suite,
    plan: &Plan,
    right: &str,
    rng: &mut Rng,
) -> Result<Vec<&'static CheckInfo>, String> {
    // One mistake often breaks several rules, and the first violation hides the others.
    let mut broken = Plan { disabled_checks: vec![right.to_owned()], ..plan.clone() };
    while let Some(check) = violated_check(suite, &broken)? {
        if broken.disabled_checks.contains(&check) {
            break;
        }
        broken.disabled_checks.push(check);
    }
    let mut others = all_bugs();
    others.retain(|bug| is_rule(bug.check) && !broken.disabled_checks.contains(&bug.check.into()));
    rng.shuffle(&mut others);
    // A rule of another lab is easy to rule out, and one of a later part is unknown. Such rules
    // only fill up.
    others.sort_by_key(|bug| (lab_of(bug.part) != lab_of(suite.name), bug.part > suite.name));
    let known = checks_of(&crate::reference_suites());
    let mut seen = BTreeSet::new();
    let ids = [right].into_iter().chain(others.iter().map(|bug| bug.check));
    let checks = ids.filter_map(|id| known.iter().copied().find(|check| check.id == id));
    let mut choices = Vec::from_iter(checks.filter(|it| seen.insert(it.id)).take(CHOICES.len()));
    rng.shuffle(&mut choices);
    Ok(choices)
}
