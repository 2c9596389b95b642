//! Development tasks of this workspace. Run them with `cargo xtask`.

mod check_stripped;
mod mutants;
mod strip;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

const HELP: &str = "\
Development tasks of this workspace

Usage: cargo xtask <COMMAND>

Commands:
  strip-bugs --out DIR       Write the source of the labs without their planted bugs to DIR/src
  check-stripped             Compile the labs without their planted bugs, and run the golden scripts
  mutants build              Build all mutants of the last commit
  mutants run [OPTIONS]      Test the mutants with the scenarios and tests that are new to them
    --source PATH            Test only the mutants in this file or directory
    --sample N               Test only N mutants, chosen at random
    --shard i/n              Test only one of n parts of the mutants
    --jobs N                 Test N mutants at the same time [default: the number of cores]
  mutants report             Write the results to docs/internals/mutants.md
  mutants course [OPTIONS]   Grade the mutants of both solutions of the course
    --part PART              Grade only those of this part or lab
    --only TEXT              Grade only those whose description contains this text
    --unexplained            Skip those whose survival has a reason
    --sample N               Grade only N of each part, chosen at random
    --seeds A..B             Run each test with these seeds [default: 0..50]
    --jobs N                 Grade N at the same time [default: the number of cores]
  mutants course-report      Write the results to docs/internals/course-mutants.md
";

type Result<T> = std::result::Result<T, String>;

/// The directory of the workspace.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("xtask is in `scripts`")
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match args[..] {
        ["strip-bugs", "--out", directory] => strip::labs(root(), &PathBuf::from(directory)),
        ["check-stripped"] => check_stripped::run(root()),
        ["mutants", "build"] => mutants::build::create(root()),
        ["mutants", "run", ref options @ ..] => mutants::run::all(root(), options),
        ["mutants", "report"] => mutants::report::write(root()),
        ["mutants", "course", ref options @ ..] => mutants::course::measure(root(), options),
        ["mutants", "course-report"] => mutants::course::report::write(root()),
        ["help" | "--help" | "-h"] => {
            userio::out!("{HELP}");
            Ok(())
        }
        _ => Err(format!("unknown command or wrong arguments\n\n{HELP}")),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            userio::errln!("error: {}", why.trim_end());
            ExitCode::FAILURE
        }
    }
}
