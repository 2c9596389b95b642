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
fn the_version_names_the_release_the_commit_and_the_features() {
    let short = format!("shardlab {}", env!("CARGO_PKG_VERSION"));
    assert_eq!(output_of("-V"), format!("{short}\n"));
    let long = output_of("--version");
    let (start, features) = long.strip_suffix(")\n").unwrap().split_once("features: ").unwrap();
    for (name, is_built) in [
        ("net", cfg!(feature = "net")),
        ("sim", cfg!(feature = "sim")),
        ("wasm", cfg!(feature = "wasm")),
        ("zoo", cfg!(feature = "zoo")),
    ] {
        assert_eq!(features.split(' ').any(|it| it == name), is_built, "{long}");
    }
    let commit = start.strip_prefix(&format!("{short} (")).unwrap();
    // Sources without a repository may not know their commit, and a newcomer needs no Git.
    let mut git = Command::new("git");
    let head = git.args(["--git-dir", "../.git", "rev-parse", "HEAD"]).output();
    if let Some(head) = head.ok().filter(|it| it.status.success()) {
        assert_eq!(commit, format!("commit {}, ", String::from_utf8_lossy(&head.stdout[..8])));
    }
}

/// The full name and the help of each command below this one.
#[cfg(feature = "net")]
fn subcommands(parent: &str, help: &str) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (word, _) in help.lines().filter_map(|line| line.strip_prefix("  ")?.split_once("  ")) {
        let is_name = word.starts_with(|first: char| first.is_ascii_lowercase())
            && word.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-');
        if is_name && word != "help" {
            let name = format!("{parent} {word}");
            let mut program = Command::new(env!("CARGO_BIN_EXE_shardlab"));
            let output = program.args(name.split(' ').skip(1)).arg("--help").output().unwrap();
            let help = String::from_utf8(output.stdout).unwrap();
            all.extend(subcommands(&name, &help));
            all.push((name, help));
        }
    }
    all
}

#[cfg(feature = "net")]
#[test]
fn the_man_page_has_each_command_and_option_of_the_help() {
    let page = output_of("man").replace("\\-", "-");
    let commands = subcommands("shardlab", &output_of("--help"));
    assert!(commands.len() > 50);
    for (name, help) in commands {
        let section = page.split(".SS ").find(|it| it.starts_with(&format!("\"{name}\"\n")));
        let section = section.unwrap_or_else(|| panic!("the page lacks `{name}`"));
        let options = help.lines().filter_map(|line| line.strip_prefix("      --"));
        for option in options.filter_map(|line| line.split([' ', '[']).next()) {
            assert!(section.contains(&format!("--{option}")), "`{name}` lacks `--{option}`");
        }
    }
}
