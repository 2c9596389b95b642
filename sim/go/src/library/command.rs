//! The command line of the laboratory, with the options that choose a version of the library.

use crate::library::build::GoLibrary;
use crate::library::node::LibraryNode;
use clap::{Arg, ArgAction, ArgMatches};
use sim::campaign::{guest_of_worker, select_guest};
use sim::cli::SUITE_COMMANDS;
use sim::prelude::Suite;
use sim_wasm::GuestModule;
use std::path::Path;
use std::process::ExitCode;

const PROBES: &str = "Detect data races and delay goroutines at locks. Requires a checkout of the \
                      library or its Debian source";

impl GoLibrary {
    /// The `main` function of an adapter.
    pub fn main(&self, suites: fn(LibraryNode) -> Vec<Suite>) -> ExitCode {
        let library = Arg::new("library").long("library").value_name("VERSION|DIR");
        let library = library.help(format!("Test this release or checkout of {}", self.name));
        let options = [
            library.default_value(self.default_version),
            Arg::new("probes").long("probes").action(ArgAction::SetTrue).help(PROBES),
        ];
        let program = SUITE_COMMANDS.iter().fold(sim::cli::command_named_by_file(), |it, name| {
            it.mut_subcommand(name, |command| command.args(&options))
        });
        let matches = sim::cli::parse(program);
        match self.chosen_node(&matches) {
            Ok(node) => sim::cli::execute(&node.map_or_else(Vec::new, suites), &matches)
                .expect("the program adds no command"),
            Err(why) => {
                userio::errln!("error: {why}");
                ExitCode::from(2)
            }
        }
    }

    /// `None` if the command needs no suites.
    fn chosen_node(&self, matches: &ArgMatches) -> Result<Option<LibraryNode>, String> {
        if let Some(handover) = guest_of_worker(self.guest) {
            let (hash, probes, tags): (String, _, _) =
                serde_json::from_str(&handover).expect("the parent wrote it");
            return Ok(Some(LibraryNode { module: GuestModule::of_parent(&hash)?, probes, tags }));
        }
        let options = matches.subcommand().filter(|(name, _)| SUITE_COMMANDS.contains(name));
        let Some((_, options)) = options else { return Ok(None) };
        let named = options.get_one::<String>("library").expect("the option has a default");
        let node = self.build(named, options.get_flag("probes"))?;
        let flag = node.probes.as_ref().map_or("", |_| " --probes");
        let option = format!("--library {}{flag}", userio::path::quoted(Path::new(named)));
        let handover = serde_json::json!([node.hash(), node.probes, node.tags]);
        select_guest(self.guest, &option, &handover.to_string());
        Ok(Some(node))
    }
}
