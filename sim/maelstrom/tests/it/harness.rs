//! Starts the command in a temporary directory.

use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

pub struct NodeTrial {
    pub directory: TempDir,
    pub code: Option<i32>,
    /// Standard output, and then standard error.
    pub output: String,
}

/// A file of this package.
pub fn package_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// `run` with the words of `arguments`, and `--bin` with a file of this package.
pub fn command(directory: &Path, program: Option<&str>, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shardlab-maelstrom"));
    command.current_dir(directory).arg("run");
    if let Some(program) = program {
        command.arg("--bin").arg(package_file(program));
    }
    command.args(arguments.split_whitespace());
    command
}

impl NodeTrial {
    pub fn run(program: Option<&str>, arguments: &str) -> NodeTrial {
        let directory = tempfile::tempdir().unwrap();
        let result = command(directory.path(), program, arguments).output().unwrap();
        let output = String::from_utf8([result.stdout, result.stderr].concat()).unwrap();
        NodeTrial { directory, code: result.status.code(), output }
    }

    /// Executes a further line in the same directory, as if a user had pasted it.
    pub fn shell(&mut self, line: &str) -> &NodeTrial {
        let script = format!("shardlab() {{ \"$0\" \"$@\"; }}; {line}");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_shardlab-maelstrom")]);
        let result = shell.current_dir(&self.directory).output().unwrap();
        self.output = String::from_utf8([result.stdout, result.stderr].concat()).unwrap();
        self.code = result.status.code();
        self
    }

    /// One server of `tests/quirky.py`, without faults.
    pub fn quirky(workload: &str, quirk: &str) -> NodeTrial {
        let arguments = format!("{workload} --nodes 1 --time 2 --scenario no-faults -- {quirk}");
        NodeTrial::run(Some(QUIRKY), &arguments)
    }

    #[track_caller]
    pub fn expect(&self, code: u8, text: &str) -> &NodeTrial {
        let output = &self.output;
        assert_eq!(self.code, Some(code.into()), "{output}");
        assert!(output.contains(text), "`{text}` is missing:\n{output}");
        self
    }

    /// A file that the command has written.
    pub fn file(&self, name: &str) -> String {
        let file = self.directory.path().join("maelstrom-runs").join(name);
        std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{name}: {error}"))
    }
}

pub const QUIRKY: &str = "tests/quirky.py";
