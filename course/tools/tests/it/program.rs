//! Runs `shardlab-course course`, as a teacher does.

use std::path::Path;
use std::process::Command;

/// The exit code of a command, and all that it has printed.
pub fn course_in(dir: &Path, arguments: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shardlab-course"));
    let output = command.arg("course").args(arguments).current_dir(dir).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

pub fn read(file: impl AsRef<Path>) -> String {
    let file = file.as_ref();
    std::fs::read_to_string(file).unwrap_or_else(|why| panic!("{}: {why}", file.display()))
}
