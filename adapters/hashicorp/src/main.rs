//! The command line of the laboratory, for hashicorp/raft.

mod build;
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
use sim_wasm::GuestModule;
use std::process::ExitCode;
use system::Hashicorp;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const GUEST: &str = "hashicorp";

fn main() -> ExitCode {
    let option =
        Arg::new("library").long("library").value_name("VERSION|DIR").default_value("1.1.2");
    let option = option.help("Test this release or checkout of hashicorp/raft");
    let probes = Arg::new("probes").long("probes").action(ArgAction::SetTrue);
    let probes = probes.help(
        "Find data races in a checkout or Debian's source of the library, and delay its goroutines at locks",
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
    let library = if let Some(handover) = guest_of_worker(GUEST) {
        let (hash, probes, has_pre_vote): (String, _, _) =
            serde_json::from_str(&handover).expect("the parent wrote it");
        Hashicorp { module: GuestModule::of_parent(&hash)?, probes, has_pre_vote }
    } else if let Some((_, options)) = options {
        let named = options.get_one::<String>("library").expect("the option has a default");
        let build::BuiltNode { module, probes, has_pre_vote } =
            build::build(named, options.get_flag("probes"))?;
        let (module, flag) =
            (GuestModule::compile(&module)?, probes.as_ref().map_or("", |_| " --probes"));
        let handover = serde_json::json!([module.hash(), probes, has_pre_vote]).to_string();
        let option =
            format!("--library {}{flag}", userio::path::quoted(std::path::Path::new(named)));
        select_guest(GUEST, &option, &handover);
        Hashicorp { module, probes, has_pre_vote }
    } else {
        return Ok(Vec::new());
    };
    Ok(sim_library::suites(library).into())
}
