//! The commands `course` and `grade`, and the laboratory for the reference solution.

fn main() -> std::process::ExitCode {
    let matches = sim::cli::parse(course::add_commands(sim::cli::command_named_by_file()));
    course::execute(&matches)
        .or_else(|| sim::cli::execute(&course::reference_suites(), &matches))
        .expect("the program has no other commands")
}
