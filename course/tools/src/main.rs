//! The commands `course` and `grade`, and the laboratory for the reference solution.

fn main() -> std::process::ExitCode {
    let suites = course::reference_suites();
    course::main().unwrap_or_else(|| sim::cli::main_with_help(&suites, course::ABOUT))
}
