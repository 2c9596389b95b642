//! The command lines of each release still work.

use crate::commands::shardlab_in;
use crate::compat::{read, releases};
use std::collections::BTreeSet;
use std::path::Path;

/// The commands that need the feature `net`.
const OF_CLUSTERS: [&str; 8] =
    ["man", "node", "cluster", "kv", "ring", "bench", "inspect", "completions"];

/// Why the program refuses a line of `commands.txt`. With `--help`, it parses the line and executes
/// nothing.
fn refusal(line: &str) -> Option<String> {
    // No value fits all placeholders. But to object to the value, the program must know its place.
    let fill =
        |word: &str| word.split_once('<').map_or(word.into(), |(start, _)| format!("{start}1"));
    let words = Vec::from_iter(line.split(' ').map(fill).chain(["--help".into()]));
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let ended = shardlab_in(Path::new(env!("CARGO_TARGET_TMPDIR")), &words);
    let only_value = line.contains('<') && ended.err.starts_with("error: invalid value '1'");
    (ended.code != 0 && !only_value)
        .then(|| format!("{line}: {}\n", ended.err.lines().next().unwrap_or_default()))
}

fn assert_accepted(of_clusters: bool) {
    let lists = Vec::from_iter(releases().iter().map(|dir| read(&dir.join("commands.txt"))));
    let is_chosen =
        |line: &&str| OF_CLUSTERS.contains(&line.split(' ').next().unwrap()) == of_clusters;
    let lines = BTreeSet::from_iter(lists.iter().flat_map(|list| list.lines()).filter(is_chosen));
    assert!(lines.len() > 100, "only {} lines are left", lines.len());
    let refused: String = lines.into_iter().filter_map(refusal).collect();
    assert!(refused.is_empty(), "a release accepted these:\n{refused}");
}

#[test]
fn the_commands_options_and_values_of_the_laboratory_are_accepted() {
    assert_accepted(false);
}

#[cfg(feature = "net")]
#[test]
fn the_commands_options_and_values_of_real_clusters_are_accepted() {
    assert_accepted(true);
}

#[test]
fn a_missing_command_option_or_value_would_be_noticed() {
    for line in [
        "walk",
        "run --gone",
        "run --gone=<VALUE>",
        "run --quiet=<VALUE>",
        "run --jobs",
        "replay --trace=gone",
        "list gone",
        "replay <WHAT> <GONE>",
    ] {
        assert!(refusal(line).is_some(), "{line}");
    }
}

#[cfg(feature = "zoo")]
#[test]
fn the_examples_end_as_they_did() {
    let check = |release: &Path| {
        let dir = crate::compat::unpack(release, "examples");
        for example in read(&release.join("laboratory/examples.tsv")).lines() {
            let [code, command, says] = Vec::from_iter(example.split('\t'))[..] else {
                panic!("`{example}` does not have three columns");
            };
            let ended = shardlab_in(&dir, &Vec::from_iter(command.split(' ')));
            let output = format!("{}: {command}:\n{}{}", release.display(), ended.out, ended.err);
            assert_eq!(ended.code.to_string(), code, "{output}");
            assert!(
                says == "-" || ended.out.lines().any(|line| line.starts_with(says)),
                "{output}"
            );
        }
    };
    let releases = releases();
    std::thread::scope(|scope| releases.iter().for_each(|dir| _ = scope.spawn(|| check(dir))));
}

#[cfg(feature = "zoo")]
#[test]
fn scenarios_and_bugs_keep_their_names_and_suites() {
    for release in releases() {
        let dir = crate::compat::unpack(&release, "names");
        for kind in ["scenarios", "bugs"] {
            let listed = shardlab_in(&dir, &["list", kind, "--json"]).out;
            let listed: Vec<serde_json::Value> = serde_json::from_str(&listed).unwrap();
            for line in read(&dir.join(format!("{kind}.txt"))).lines() {
                let (suite, name) = line.split_once(": ").unwrap();
                assert!(
                    listed.iter().any(|it| it["suite"] == suite && it["name"] == name),
                    "{line}"
                );
            }
        }
    }
}

#[cfg(feature = "zoo")]
#[test]
fn guidance_is_ignored_with_a_notice() {
    let dir = crate::commands::unused_path("compat-guidance");
    std::fs::create_dir(&dir).unwrap();
    let run = |line: &str| shardlab_in(&dir, &Vec::from_iter(line.split(' ')));
    for (line, option, says) in [
        ("hunt raft --seeds 2 --quiet", "--guided corpus", "0 of 8 runs failed"),
        ("zoo commit-unclamped --quick", "--guidance", "commit-unclamped"),
    ] {
        let (ordinary, guided) = (run(line), run(&format!("{line} {option}")));
        assert_eq!((ordinary.code, guided.code, &*ordinary.err), (0, 0, ""), "{}", guided.err);
        assert!(guided.out.contains(says), "{}", guided.out);
        let notice = format!("note: {} no longer", option.split(' ').next().unwrap());
        assert!(
            guided.err.starts_with(&notice) && guided.err.lines().count() == 1,
            "{}",
            guided.err
        );
    }
    assert!(!dir.join("corpus").exists());
}

#[test]
fn earlier_names_select_what_todays_names_do() {
    let dir = crate::commands::unused_path("compat-aliases");
    std::fs::create_dir(&dir).unwrap();
    let run = |line: &str| shardlab_in(&dir, &Vec::from_iter(line.split(' '))).out;
    for (old, new) in [
        ("replay re-election --trace=story", "replay re-election --trace=milestones"),
        ("report --after-fix 3/1000", "report --rate-before-fix 3/1000"),
    ] {
        assert!(!run(new).is_empty() && run(old) == run(new), "{old}");
    }
    let said = run("run re-election --seeds 4 --shard 2/4 --check --mute ordering --json out.json");
    assert!(said.contains("runs were repeated in another process"), "{said}");
    let line: serde_json::Value = serde_json::from_str(&read(&dir.join("out.json"))).unwrap();
    assert!(line["seed"] == 1 && line["disabled_checks"][0] == "index-order", "{line}");
}

#[test]
fn no_help_shows_an_earlier_name() {
    let earlier = "--check --shard --shards --mute --without-directed --schedule --after-fix \
                   --guided --guidance";
    for command in ["run", "hunt", "replay", "shrink", "report", "zoo"] {
        let help = shardlab_in(Path::new(env!("CARGO_TARGET_TMPDIR")), &[command, "--help"]).out;
        let mut words = help.split(|letter: char| !letter.is_alphabetic() && letter != '-');
        assert!(help.contains("--help") && !help.contains(" story,"), "{command}");
        assert_eq!(
            words.find(|word| earlier.split(' ').any(|old| old == *word)),
            None,
            "{command}"
        );
    }
}
