//! The commands for teachers: `course` and `grade`.

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use std::process::ExitCode;

#[derive(Subcommand)]
enum TeacherCommand {
    /// Create a course, its book and its quizzes.
    #[command(subcommand)]
    Course(CourseCommand),
    /// Grade a submission or a class.
    Grade(crate::grader::cli::GradeArgs),
}

#[derive(Subcommand)]
enum CourseCommand {
    /// List the parts of the course.
    Parts,
    /// Build the autograder that Gradescope expects, as a zip file.
    Gradescope(crate::grader::cli::GradescopeArgs),
    /// Create the student handout, which contains the skeleton code, the tester and the book.
    New(crate::handout::NewCourseArgs),
    /// Grade each planted bug, and compare the result with a model of the original course's tests.
    Bugs(crate::bug_costs::BugCostsArgs),
    /// Count the planted bugs that a student's plans expose.
    Kills(crate::kills::KillsArgs),
    /// Create a quiz that asks students which rule was broken in a minimized trace.
    Quiz(crate::quiz::QuizArgs),
    /// Build the book as a website. Needs `mdbook`.
    Book(crate::book::BookArgs),
}

/// Adds `course` and `grade` to the commands of a program.
pub fn add_commands(program: Command) -> Command {
    TeacherCommand::augment_subcommands(program)
}

/// Executes a command of [`add_commands`]. Returns the exit code, or `None` for any other command.
pub fn execute(matches: &ArgMatches) -> Option<ExitCode> {
    matches.subcommand_name().filter(|name| TeacherCommand::has_subcommand(name))?;
    let command = TeacherCommand::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    // An error is one line for the user.
    let outcome: Result<u8, String> = match command {
        TeacherCommand::Course(CourseCommand::Parts) => Ok(list_parts()),
        TeacherCommand::Grade(args) => args.run(),
        TeacherCommand::Course(CourseCommand::Gradescope(args)) => args.run(),
        TeacherCommand::Course(CourseCommand::New(args)) => crate::handout::create(&args),
        TeacherCommand::Course(CourseCommand::Bugs(args)) => crate::bug_costs::compare(&args),
        TeacherCommand::Course(CourseCommand::Kills(args)) => crate::kills::score(&args),
        TeacherCommand::Course(CourseCommand::Quiz(args)) => crate::quiz::create(&args),
        TeacherCommand::Course(CourseCommand::Book(args)) => crate::book::build(&args),
    };
    Some(ExitCode::from(outcome.unwrap_or_else(|why| {
        userio::errln!("error: {why}");
        sim::cli::USAGE
    })))
}

fn list_parts() -> u8 {
    for part in tester::PARTS {
        let tests = part.suite(solution::submission()).scenarios.len();
        userio::outln!("{:<3} {tests:>2} tests  {}", part.name, part.title);
    }
    sim::cli::OK
}
