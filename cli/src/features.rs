//! Tells the user how to get a command that this build lacks.

use clap::{Arg, ArgMatches, Command};
use std::process::ExitCode;

/// The commands of each feature. A build without the feature has no other source for their names.
const FEATURES: [(&str, &str); 2] = [
    (
        "sim",
        "list run hunt replay view debug explain shrink plan check-history compare report zoo \
         course grade",
    ),
    ("net", "node cluster kv ring bench inspect completions man"),
];

fn names() -> impl Iterator<Item = &'static str> {
    FEATURES.iter().flat_map(|(_, names)| names.split(' '))
}

fn advice(name: &str) -> String {
    let feature = FEATURES.iter().find(|(_, names)| names.split(' ').any(|known| known == name));
    let (feature, _) = feature.expect("each command belongs to a feature");
    format!("this build has no command `{name}`; build or install it with `--features {feature}`")
}

/// Adds each command that the program lacks, as a hidden one that takes any arguments.
pub fn accept_missing(program: Command) -> Command {
    let missing = Vec::from_iter(names().filter(|name| program.find_subcommand(name).is_none()));
    program.subcommands(missing.into_iter().map(|name| {
        let words = Arg::new("words").num_args(0..).allow_hyphen_values(true);
        Command::new(name).hide(true).disable_help_flag(true).override_help(advice(name)).arg(words)
    }))
}

/// Refuses a command that [`accept_missing`] has added, as a usage error.
pub fn refuse(matches: &ArgMatches) -> ExitCode {
    userio::errln!("error: {}", advice(matches.subcommand_name().expect("a command is required")));
    ExitCode::from(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_the_commands_of_this_build() {
        let program = crate::command();
        let is_built = |name: &&str| match advice(name).ends_with("sim`") {
            true => cfg!(feature = "sim"),
            false => cfg!(feature = "net"),
        };
        let built = Vec::from_iter(program.get_subcommands().map(Command::get_name));
        assert_eq!(built, Vec::from_iter(names().filter(is_built)));
        program.debug_assert();
    }

    #[test]
    fn a_missing_command_takes_any_arguments_and_its_help_names_the_feature() {
        let parse =
            |line: &str| accept_missing(Command::new("it")).try_get_matches_from(line.split(' '));
        for line in ["it kv", "it kv --help", "it kv put --dir x -- -1"] {
            assert_eq!(parse(line).unwrap().subcommand_name(), Some("kv"));
        }
        assert!(parse("it help kv").unwrap_err().to_string().contains("`--features net`"));
    }
}
