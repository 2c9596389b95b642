//! The options of 220e376, as aliases that no help shows.

use super::check_name;
use clap::{Arg, ArgAction, ArgMatches, Command};
use std::convert::Infallible;

/// The earlier name of `--trace=milestones`.
pub(crate) const MILESTONES: &str = "story";

/// The options that have another name today: the commands, the earlier name, and today's.
const OPTIONS: [(&[&str], &str, &str); 7] = [
    (&["run", "hunt"], "check", "check-determinism"),
    (&["run", "hunt"], "shard", "partition"),
    (&["run", "hunt", "replay", "shrink"], "mute", "disable"),
    (&["run", "report"], "without-directed", "without-targeted"),
    (&["shrink"], "schedule", "schedule-seed"),
    (&["report"], "shards", "partitions"),
    (&["report"], "after-fix", "rate-before-fix"),
];

/// The options without an effect: the command, the option, and what the option does with a value.
const WITHOUT_EFFECT: [(&str, &str, ArgAction); 2] =
    [("hunt", "guided", ArgAction::Set), ("zoo", "guidance", ArgAction::SetTrue)];

/// Lets the command that this process executes accept the earlier options and names of checks.
pub(crate) fn accept(laboratory: Command) -> Command {
    let words = Vec::from_iter(std::env::args_os());
    laboratory.mut_subcommands(|command| {
        if words.iter().all(|word| word != command.get_name()) {
            return command;
        }
        let name = command.get_name().to_owned();
        let ignored = WITHOUT_EFFECT.into_iter().filter(|(command, ..)| *command == name);
        let ignored = ignored.map(|(_, long, action)| Arg::new(long).long(long).action(action));
        command.mut_args(|arg| with_aliases(&name, arg)).args(ignored.map(|arg| arg.hide(true)))
    })
}

fn with_aliases(command: &str, mut arg: Arg) -> Arg {
    for (commands, old, new) in OPTIONS {
        if commands.contains(&command) && arg.get_long() == Some(new) {
            arg = arg.alias(old);
        }
    }
    if arg.get_long() == Some("disable") {
        arg = arg.value_parser(|name: &str| Ok::<_, Infallible>(check_name(name).to_owned()));
    }
    arg
}

/// A line for the user, if the command line has an option without an effect.
pub(crate) fn notice(matches: &ArgMatches) -> Option<String> {
    let (name, options) = matches.subcommand()?;
    let (_, long, _) = WITHOUT_EFFECT.into_iter().find(|(command, ..)| *command == name)?;
    (options.value_source(long)? == clap::parser::ValueSource::CommandLine)
        .then(|| format!("--{long} no longer has an effect; this is an ordinary {name}"))
}
