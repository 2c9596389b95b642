//! Builds the Go program in `node` against a release of hashicorp/raft, and runs the command line
//! of the laboratory on it.

mod events;
mod frames;
mod network;
mod server;
mod settings;
mod state;
mod storage;
mod system;
mod wire;

use clap::{Arg, ArgMatches};
use sim::campaign::{guest_of_worker, select_guest};
use sim::cli::SUITE_COMMANDS;
use sim::prelude::Suite;
use sim_wasm::{GUEST_PACKAGE, GoBuild, GuestModule};
use std::path::Path;
use std::process::{Command, ExitCode};
use system::Hashicorp;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const GUEST: &str = "hashicorp";
const DEBIAN_PACKAGE: &str = "golang-github-hashicorp-raft-dev";
const SOURCES: [(&str, &str); 8] = [
    ("guest/guest.go", GUEST_PACKAGE),
    ("application.go", include_str!("../node/application.go")),
    ("frames.go", include_str!("../node/frames.go")),
    ("main.go", include_str!("../node/main.go")),
    ("serve.go", include_str!("../node/serve.go")),
    ("store.go", include_str!("../node/store.go")),
    ("transport.go", include_str!("../node/transport.go")),
    ("watch.go", include_str!("../node/watch.go")),
];

fn main() -> ExitCode {
    let option = Arg::new("library").long("library").value_name("VERSION").default_value("1.1.2");
    let option = option.help("Test this release of hashicorp/raft");
    let program = SUITE_COMMANDS.iter().fold(sim::cli::command_named_by_file(), |program, name| {
        program.mut_subcommand(name, |command| command.arg(option.clone()))
    });
    let matches = sim::cli::parse(program);
    match suites(&matches) {
        Ok(suites) => sim::cli::execute(&suites, &matches).expect("the program adds no command"),
        Err(why) => {
            userio::errln!("error: {why}");
            ExitCode::from(2)
        }
    }
}

fn suites(matches: &ArgMatches) -> Result<Vec<Suite>, String> {
    let options = matches.subcommand().filter(|(name, _)| SUITE_COMMANDS.contains(name));
    let module = if let Some(hash) = guest_of_worker(GUEST) {
        GuestModule::of_parent(&hash)?
    } else if let Some(version) = options.and_then(|it| it.1.get_one::<String>("library")) {
        let module = GuestModule::compile(&build(version)?)?;
        select_guest(GUEST, &format!("--library {version}"), module.hash());
        module
    } else {
        return Ok(Vec::new());
    };
    Ok(sim_library::suites(Hashicorp { module }).into())
}

fn build(version: &str) -> Result<Vec<u8>, String> {
    let numbers = Vec::from_iter(version.split('.').map(|part| part.parse::<u32>().ok()));
    if !matches!(numbers[..], [Some(1), Some(minor), Some(patch)] if (minor, patch) >= (1, 2)) {
        let version = version.escape_debug();
        return Err(format!("the adapter supports 1.1.2 and later 1.x, not `{version}`"));
    }
    let failed = |why: std::io::Error| format!("cannot write a temporary file: {why}");
    let scratch = tempfile::tempdir().map_err(failed)?;
    let directory = scratch.path().canonicalize().map_err(failed)?.join("src/shardlab");
    std::fs::create_dir_all(directory.join("guest")).map_err(failed)?;
    for (name, source) in SOURCES {
        std::fs::write(directory.join(name), source).map_err(failed)?;
    }
    let environment = if debian_version().as_deref() == Some(version) {
        let path = format!("{}:/usr/share/gocode", scratch.path().display());
        vec![("GO111MODULE", "off".into()), ("GOPATH", path.into())]
    } else {
        std::fs::write(directory.join("go.mod"), "module shardlab\ngo 1.21\n").map_err(failed)?;
        download(&directory, version)?;
        vec![("GO111MODULE", "on".into())]
    };
    GoBuild { directory, environment, ..GoBuild::default() }.run()
}

/// The release in Debian's package, if that is installed.
fn debian_version() -> Option<String> {
    let query = ["--show", "--showformat=${source:Upstream-Version}", DEBIAN_PACKAGE];
    String::from_utf8(Command::new("dpkg-query").args(query).output().ok()?.stdout).ok()
}

fn download(directory: &Path, version: &str) -> Result<(), String> {
    let mut go = Command::new("go");
    go.args(["get", &format!("github.com/hashicorp/raft@v{version}")]);
    match go.current_dir(directory).env("GO111MODULE", "on").output() {
        Ok(output) if !output.status.success() => Err(format!(
            "cannot get hashicorp/raft {version}: {}; check the version and GOPROXY, or use the \
             release in Debian's package `{DEBIAN_PACKAGE}`",
            String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().trim()
        )),
        // Without Go, the build says what to install.
        _ => Ok(()),
    }
}
