//! `run lin-kv` and `run echo` without the rest of `shardlab`.

use std::process::ExitCode;

fn main() -> ExitCode {
    maelstrom::main().unwrap_or_else(|| {
        userio::errln!("{}", maelstrom::ABOUT);
        ExitCode::from(sim::cli::USAGE)
    })
}
