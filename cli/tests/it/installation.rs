//! What an installed program says about itself: its version and its man page.

use std::os::unix::process::CommandExt;
use std::process::Command;

/// The output of the program, under a name that a user gave to its file.
fn output_of(argument: &str) -> String {
    let mut program = Command::new(env!("CARGO_BIN_EXE_shardlab"));
    let output = program.arg0("renamed").arg(argument).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_version_names_shardlab() {
    assert_eq!(output_of("--version"), format!("shardlab {}\n", env!("CARGO_PKG_VERSION")));
}

#[cfg(feature = "net")]
#[test]
fn the_man_page_has_each_command_and_option_of_the_reference() {
    let page = output_of("man").replace("\\-", "-");
    let reference = include_str!("../../../docs/reference/command-line.md");
    let commands = Vec::from_iter(reference.split("# `").skip(2));
    assert!(commands.len() > 50);
    for help in commands {
        let (name, help) = help.split_once('`').unwrap();
        let section = page.split(".SS ").find(|it| it.starts_with(&format!("\"{name}\"\n")));
        let section = section.unwrap_or_else(|| panic!("the page lacks `{name}`"));
        let options = help.lines().filter_map(|line| line.strip_prefix("      --"));
        for option in options.filter_map(|line| line.split([' ', '[']).next()) {
            assert!(section.contains(&format!("--{option}")), "`{name}` lacks `--{option}`");
        }
    }
}
