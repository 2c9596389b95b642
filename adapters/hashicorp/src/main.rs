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

use clap::{Arg, ArgAction, ArgMatches};
use sim::campaign::{guest_of_worker, select_guest};
use sim::cli::SUITE_COMMANDS;
use sim::prelude::Suite;
use sim_wasm::internal::ProgramProbes;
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
    let probes = Arg::new("probes").long("probes").action(ArgAction::SetTrue);
    let probes = probes.help(
        "Find data races in Debian's source of the library, and delay its goroutines at locks",
    );
    let program = SUITE_COMMANDS.iter().fold(sim::cli::command_named_by_file(), |program, name| {
        program.mut_subcommand(name, |command| command.arg(option.clone()).arg(probes.clone()))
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
    let (module, probes) = if let Some(handover) = guest_of_worker(GUEST) {
        let (hash, probes): (String, _) =
            serde_json::from_str(&handover).expect("the parent wrote it");
        (GuestModule::of_parent(&hash)?, probes)
    } else if let Some((_, options)) = options {
        let version = options.get_one::<String>("library").expect("the option has a default");
        let (module, probes) = build(version, options.get_flag("probes"))?;
        let (module, flag) =
            (GuestModule::compile(&module)?, probes.as_ref().map_or("", |_| " --probes"));
        let handover = serde_json::json!([module.hash(), probes]).to_string();
        select_guest(GUEST, &format!("--library {version}{flag}"), &handover);
        (module, probes)
    } else {
        return Ok(Vec::new());
    };
    Ok(sim_library::suites(Hashicorp { module, probes }).into())
}

fn build(version: &str, has_probes: bool) -> Result<(Vec<u8>, Option<ProgramProbes>), String> {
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
    } else if has_probes {
        // Go refuses an overlay in its cache of modules.
        return Err(format!(
            "--probes needs Debian's package of the library, and that is not {version}"
        ));
    } else {
        std::fs::write(directory.join("go.mod"), "module shardlab\ngo 1.21\n").map_err(failed)?;
        download(&directory, version)?;
        vec![("GO111MODULE", "on".into())]
    };
    let go = GoBuild { directory, environment, ..GoBuild::default() };
    if !has_probes {
        return Ok((go.run()?, None));
    }
    let ours = SOURCES.iter().map(|(name, _)| name.into()).collect();
    go.run_probed(ours).map(|(module, probes)| (module, Some(probes)))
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
