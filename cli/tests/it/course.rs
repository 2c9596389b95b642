//! Checks that the pages about the course agree with the command.

use std::collections::BTreeSet;
use std::process::Command;

#[test]
fn the_course_map_has_every_test_and_names_only_existing_scenarios() {
    let map = include_str!("../../../docs/reference/course-map.md");
    let rows = map.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| part"));
    let mapped: BTreeSet<&str> =
        rows.filter_map(|row| row.split(" | ").last()?.split('`').nth(1)).collect();
    // Part 5D has no tests in the course.
    let current = ::course::reference_suites().into_iter().filter(|suite| suite.name != "5D");
    let current = current.flat_map(|suite| suite.scenarios).map(|scenario| scenario.name);
    let older = sim::scenario::older_parts().into_iter().flat_map(|(_, names)| names);
    assert_eq!(mapped, current.chain(older).collect());
}

/// The commands of the `console` blocks of a page, each with the lines that it must print.
fn commands_of(page: &str) -> Vec<(&str, Vec<&str>)> {
    let mut commands = Vec::new();
    for block in page.split("```console\n").skip(1) {
        for line in block.lines().take_while(|line| *line != "```") {
            match line.strip_prefix("$ shardlab ") {
                Some(command) => commands.push((command, Vec::new())),
                None => commands.last_mut().expect("a block begins with a command").1.push(line),
            }
        }
    }
    commands
}

#[test]
fn the_demonstration_prints_what_its_chapter_shows() {
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("demonstration");
    let _ = std::fs::remove_dir_all(&directory);
    std::fs::create_dir_all(&directory).unwrap();
    let commands = commands_of(include_str!("../../../course/book/src/demo.md"));
    assert!(commands.len() >= 8);
    for (command, lines) in commands {
        let mut program = Command::new(env!("CARGO_BIN_EXE_shardlab"));
        let output = program.args(command.split(' ')).current_dir(&directory).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let fails = lines.iter().any(|line| line.contains("VIOLATED"));
        assert_eq!(output.status.code(), Some(fails.into()), "{command}: {output:?}");
        for line in lines {
            assert!(text.contains(line), "`{command}` does not print `{line}`:\n{text}");
        }
    }
}

fn printed_by(command: &str) -> String {
    let mut program = Command::new(env!("CARGO_BIN_EXE_shardlab"));
    let output = program.args(command.split(' ')).env("COLUMNS", "400").output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_passing_run_ends_as_the_first_chapter_shows() {
    let printed = printed_by("run 3A --no-save");
    let last = printed.lines().last().unwrap();
    let chapter = include_str!("../../../course/book/src/start.md");
    assert!(chapter.contains(&format!("\n{last}\n```")), "{printed}");
}

#[test]
fn the_request_that_the_book_follows_has_these_events() {
    let chapter = include_str!("../../../course/book/src/one-request.md");
    let command = chapter.lines().find_map(|line| line.strip_prefix("cargo run -- ")).unwrap();
    let trace = printed_by(command);
    let blocks = chapter.split("```text\n").skip(1);
    let events = Vec::from_iter(blocks.flat_map(|it| it.lines().take_while(|it| *it != "```")));
    assert!(events.len() > 10);
    for event in events {
        let [number, _, text] = Vec::from_iter(event.splitn(3, "  "))[..] else {
            panic!("{event}")
        };
        let line = trace.lines().find(|line| line.split_whitespace().next() == Some(number));
        assert!(line.is_some_and(|line| line.contains(text)), "{event}: {line:?}");
    }
}

#[test]
fn the_numbers_of_both_generations_select_their_scenarios() {
    for (part, runs) in [("3a", 8), ("2A", 3), ("old-4A", 2), ("3", 47)] {
        let mut program = Command::new(env!("CARGO_BIN_EXE_shardlab"));
        let output = program.args(["run", part, "--seeds", "1", "--quiet"]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(&format!("0 of {runs} runs failed")), "{part}: {text}");
    }
}
