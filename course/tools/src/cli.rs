//! The commands for teachers: `course` and `grade`.

use clap::{CommandFactory, Parser, Subcommand};
use std::process::ExitCode;

/// Describes these commands at the end of the laboratory's help.
pub const ABOUT: &str = "\
Commands for a course:
  course  Create a course, its book and its quizzes
  grade   Grade a submission or a class";

#[derive(Parser)]
#[command(name = "shardlab")]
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
    /// Create the directory that students get: skeleton, tester and book.
    New(crate::handout::NewCourseArgs),
    /// Grade each planted bug, beside a model of the course's own tests.
    Bugs(crate::bug_costs::BugCostsArgs),
    /// Count the planted bugs that a student's plans expose.
    Kills(crate::kills::KillsArgs),
    /// Create a quiz from shrunk traces: which rule was broken?
    Quiz(crate::quiz::QuizArgs),
    /// Build the book as a website. Needs `mdbook`.
    Book(crate::book::BookArgs),
}

/// These commands, for a program that describes them together with its own.
pub fn command() -> clap::Command {
    TeacherCommand::command()
}

/// Runs the command line. Returns `None` if it names none of these commands.
pub fn main() -> Option<ExitCode> {
    let mut words = std::env::args_os().skip(1).skip_while(|word| word == "help");
    command().find_subcommand(words.next()?)?;
    // An error is one line for the user.
    let outcome: Result<u8, String> = match TeacherCommand::parse() {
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
        eprintln!("error: {why}");
        sim::cli::USAGE
    })))
}

fn list_parts() -> u8 {
    for part in tester::PARTS {
        let tests = part.suite(solution::submission()).scenarios.len();
        println!("{:<3} {tests:>2} tests  {}", part.name, part.title);
    }
    sim::cli::OK
}
