//! The commands with `--bin`, without the rest of `shardlab`.

use std::process::ExitCode;

fn main() -> ExitCode {
    let others =
        || maelstrom::execute(&sim::cli::parse(maelstrom::add_options(sim::cli::command())));
    maelstrom::main().or_else(others).unwrap_or_else(|| {
        userio::errln!("{}", maelstrom::ABOUT);
        ExitCode::from(sim::cli::USAGE)
    })
}
