//! The commands with `--bin`, without the rest of `shardlab`.

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments = sim::cli::parse(maelstrom::add_options(sim::cli::command()));
    maelstrom::execute(&arguments).unwrap_or_else(|| {
        userio::errln!("error: this program needs a node to test: run lin-kv --bin FILE");
        ExitCode::from(sim::cli::USAGE)
    })
}
