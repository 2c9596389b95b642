//! `shardlab kv shell`: runs commands at a prompt or from a pipe, with a single client.

use super::operation::{KvOperation, execute};
use crate::commands::key_format::KeyFormat;
use crate::commands::{CliError, CliResult, print};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use server::client::Client;
use std::collections::BTreeSet;
use std::io::{BufRead, IsTerminal, stdin};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Mutex};
use userio::text::{TextLimits, TextReader};

pub const HELP: &str = "\
Commands: get KEY, put KEY VALUE, update KEY VALUE, append KEY VALUE, delete KEY,
incr KEY [BY], cas KEY VALUE --expect OLD, scan [PREFIX], help, quit. Quoting works as in a shell:
put \"two words\" 'and more'.";

const COMMANDS: [&str; 10] =
    ["append", "cas", "delete", "get", "help", "incr", "put", "quit", "scan", "update"];
/// Maximum number of keys to remember for completion.
const MAX_KEYS: usize = 10_000;

#[derive(Parser)]
#[command(
    no_binary_name = true,
    name = "",
    disable_version_flag = true,
    override_usage = "COMMAND ..."
)]
struct ShellLine {
    #[command(subcommand)]
    command: LineCommand,
}

#[derive(Subcommand)]
enum LineCommand {
    #[command(flatten)]
    Operation(KvOperation),
    /// Exit the shell.
    #[command(visible_alias = "exit")]
    Quit,
}

enum ParsedLine {
    Empty,
    Operation(KvOperation),
    /// Print this help text.
    Help(String),
    Quit,
}

/// Runs commands from standard input until its end or `quit`. On a terminal, shows a prompt.
pub async fn shell(client: &Client, format: KeyFormat) -> CliResult {
    if stdin().is_terminal() {
        interactive(client, format).await
    } else {
        from_pipe(client, format).await
    }
}

async fn interactive(client: &Client, format: KeyFormat) -> CliResult {
    let keys = KnownKeys::default();
    let mut prompt = Prompt::new(keys.clone()).map_err(CliError::failed)?;
    loop {
        // In a separate thread, because this one serves the client's connections.
        let read = tokio::task::spawn_blocking(move || {
            let line = prompt.line();
            (prompt, line)
        });
        let (returned, line) = read.await.map_err(CliError::failed)?;
        prompt = returned;
        match line {
            Ok(line) => match run_line(client, &line, &keys, format).await {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) => error.print(),
            },
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => {
                return Err(CliError::failed(format!("cannot read from the terminal: {error}")));
            }
        }
    }
}

async fn from_pipe(client: &Client, format: KeyFormat) -> CliResult {
    let (keys, mut first_error, mut number) = (KnownKeys::default(), None, 0);
    // Nothing of a line stays in memory, so a pipe may go on forever.
    let mut input = TextReader::new(stdin(), TextLimits { line: 64 << 20, file: u64::MAX });
    loop {
        let read = tokio::task::spawn_blocking(move || {
            let mut line = String::new();
            (input.read_line(&mut line).map(|bytes| (bytes > 0).then_some(line)), input)
        });
        let (line, returned) = read.await.map_err(CliError::failed)?;
        input = returned;
        number += 1;
        let Some(line) =
            line.map_err(|error| CliError::usage(format!("cannot read line {number}: {error}")))?
        else {
            break;
        };
        match run_line(client, &line, &keys, format).await {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => {
                userio::errln!("error: line {number}: {}", error.message());
                first_error.get_or_insert(error.without_message());
            }
        }
    }
    first_error.map_or(Ok(()), Err)
}

/// Executes a line. Returns false if the shell should exit.
async fn run_line(
    client: &Client,
    line: &str,
    keys: &KnownKeys,
    format: KeyFormat,
) -> Result<bool, CliError> {
    match parse(line)? {
        ParsedLine::Empty => {}
        ParsedLine::Quit => return Ok(false),
        ParsedLine::Help(text) => print(text)?,
        ParsedLine::Operation(operation) => {
            keys.add(operation.key().map(String::from));
            // Standard input contains the commands.
            let values = operation.read_values(false)?;
            let found = execute(client, operation, values, format).await?;
            keys.add(found.iter().filter_map(|key| format.argument(key)));
        }
    }
    Ok(true)
}

fn parse(line: &str) -> Result<ParsedLine, CliError> {
    let words = shlex::split(line).ok_or_else(|| {
        CliError::usage("a closing quotation mark is missing, or the line ends with a backslash")
    })?;
    if words.is_empty() {
        return Ok(ParsedLine::Empty);
    }
    // Building the parser takes longer than executing a command.
    static PARSER: LazyLock<Mutex<clap::Command>> = LazyLock::new(|| ShellLine::command().into());
    let matches = labrpc::lock(&PARSER).try_get_matches_from_mut(words);
    match matches.and_then(|matches| ShellLine::from_arg_matches(&matches)) {
        Ok(ShellLine { command: LineCommand::Operation(operation) }) => {
            Ok(ParsedLine::Operation(operation))
        }
        Ok(ShellLine { command: LineCommand::Quit }) => Ok(ParsedLine::Quit),
        Err(error) if !error.use_stderr() => Ok(ParsedLine::Help(error.render().to_string())),
        Err(error) => {
            // Only the first paragraph is the error; the others are hints. An error has one line.
            let text = error.render().to_string();
            let first: Vec<&str> =
                text.lines().take_while(|line| !line.is_empty()).map(str::trim).collect();
            let first = first.join(" ");
            Err(CliError::usage(format!("{} (see `help`)", first.trim_start_matches("error: "))))
        }
    }
}

/// Keys from earlier commands and scans, for completion.
#[derive(Clone, Default)]
struct KnownKeys(Arc<Mutex<BTreeSet<String>>>);

impl KnownKeys {
    fn add(&self, keys: impl IntoIterator<Item = String>) {
        let mut known = self.0.lock().expect("no thread panics while it holds the lock");
        let room = MAX_KEYS.saturating_sub(known.len());
        known.extend(keys.into_iter().take(room));
    }
}

struct Prompt {
    editor: Editor<KnownKeys, FileHistory>,
    /// The file with the command history. `None` if there is no directory for the file.
    file: Option<PathBuf>,
}

impl Prompt {
    fn new(keys: KnownKeys) -> rustyline::Result<Prompt> {
        let config = Config::builder().completion_type(CompletionType::List).build();
        let mut editor = Editor::with_config(config)?;
        editor.set_helper(Some(keys));
        let file = history_file();
        if let Some(file) = &file {
            // The file does not exist before the first command.
            let _ = editor.load_history(file);
        }
        Ok(Prompt { editor, file })
    }

    fn line(&mut self) -> rustyline::Result<String> {
        let line = self.editor.readline("kv> ")?;
        if self.editor.add_history_entry(&line)?
            && let Some(file) = &self.file
        {
            // The history remains in memory if the file is not writable.
            let _ = self.editor.append_history(file);
        }
        Ok(line)
    }
}

/// The command history is in the XDG state directory: the history persists, but is neither
/// configuration nor data.
fn history_file() -> Option<PathBuf> {
    let state = userio::path::from_env("XDG_STATE_HOME").filter(|dir| dir.is_absolute());
    let state = state.or_else(|| Some(std::env::home_dir()?.join(".local/state")))?;
    let dir = state.join("shardlab");
    std::fs::create_dir_all(&dir).ok()?;
    // The commands contain values.
    userio::make_private(&dir).ok()?;
    Some(dir.join("kv-history"))
}

impl Helper for KnownKeys {}
impl Highlighter for KnownKeys {}
impl Validator for KnownKeys {}
impl Hinter for KnownKeys {
    type Hint = String;
}

impl Completer for KnownKeys {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        at: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(complete(&line[..at], &self.0.lock().expect("no thread panics while it holds the lock")))
    }
}

/// Completes the last word of a line: a command or a key. Returns where the word starts, and the
/// candidates to replace it.
fn complete(line: &str, keys: &BTreeSet<String>) -> (usize, Vec<String>) {
    let start = last_word_start(line);
    let word = &line[start..];
    // The closing quotation mark may still be missing.
    let unquoted = [word.to_string(), format!("{word}\""), format!("{word}'")]
        .iter()
        .find_map(|text| shlex::split(text));
    let unquoted = unquoted.and_then(|words| words.into_iter().next()).unwrap_or_default();
    let before = shlex::split(&line[..start]).unwrap_or_default();
    let candidates = match &before[..] {
        [] => COMMANDS
            .iter()
            .filter(|name| name.starts_with(&*unquoted))
            .map(|name| name.to_string())
            .collect(),
        [command] if command == "help" => complete(word, &BTreeSet::new()).1,
        [_] => {
            let keys = keys.iter().filter(|key| key.starts_with(&*unquoted));
            keys.filter_map(|key| shlex::try_quote(key).ok().map(String::from)).collect()
        }
        _ => Vec::new(),
    };
    (start, candidates)
}

/// Returns where the last word of a line starts, according to the quoting rules of a shell.
fn last_word_start(line: &str) -> usize {
    let (mut start, mut quote, mut escaped) = (0, None, false);
    for (at, character) in line.char_indices() {
        match (quote, character) {
            _ if escaped => escaped = false,
            (None | Some('"'), '\\') => escaped = true,
            (None, '"' | '\'') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None, _) if character.is_whitespace() => start = at + character.len_utf8(),
            _ => {}
        }
    }
    start
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> String {
        match parse(line) {
            Ok(ParsedLine::Empty) => "empty".into(),
            Ok(ParsedLine::Quit) => "quit".into(),
            Ok(ParsedLine::Help(text)) => format!("help: {text}"),
            Ok(ParsedLine::Operation(operation @ KvOperation::Put { .. })) => {
                let value = operation.read_values(false).unwrap_or_default().value;
                let value = String::from_utf8_lossy(&value);
                format!("put [{}] [{value}]", operation.key().unwrap())
            }
            Ok(ParsedLine::Operation(operation)) => format!("operation on {:?}", operation.key()),
            Err(error) => format!("{}: {}", error.code(), error.message()),
        }
    }

    #[test]
    fn lines_are_split_like_shell_commands() {
        assert_eq!(parsed("put a b\n"), "put [a] [b]");
        assert_eq!(parsed(r#"put "two words" 'and "more"'"#), "put [two words] [and \"more\"]");
        assert_eq!(parsed(r"put a\ b ''"), "put [a b] []");
        assert_eq!(parsed("cas a 2 --expect 1"), "operation on Some(\"a\")");
        assert_eq!(parsed("scan"), "operation on None");
        assert_eq!(
            [parsed("  "), parsed("# a comment"), parsed("exit")],
            ["empty", "empty", "quit"]
        );
        for line in ["put \"a b", r"get a\"] {
            assert_eq!(
                parsed(line),
                "2: a closing quotation mark is missing, or the line ends with a backslash"
            );
        }
    }

    #[test]
    fn an_invalid_line_is_explained_in_one_line() {
        for (line, expected) in
            [("putt a b", "putt"), ("put a", "<VALUE>"), ("cas a b", "--absent")]
        {
            let error = parsed(line);
            assert!(
                error.starts_with("2: ") && error.contains(expected) && !error.contains('\n'),
                "{line}: {error}"
            );
        }
    }

    #[test]
    fn help_lists_all_commands_and_describes_the_options_of_one() {
        let help = parsed("help");
        assert!(
            help.starts_with("help: ") && COMMANDS.iter().all(|command| help.contains(command)),
            "{help}"
        );
        assert!(parsed("help cas").contains("--expect"), "{}", parsed("help cas"));
    }

    #[test]
    fn the_first_word_completes_to_commands_and_the_second_to_known_keys() {
        let keys = ["apple", "a pear", "plum"].map(String::from).into();
        let completed = |line: &str| complete(line, &keys);
        assert_eq!(completed(""), (0, COMMANDS.map(String::from).into()));
        assert_eq!(completed("  p"), (2, vec!["put".into()]));
        assert_eq!(completed("get a"), (4, vec!["'a pear'".into(), "apple".into()]));
        assert_eq!(completed("get 'a p"), (4, vec!["'a pear'".into()]));
        assert_eq!(completed("put plum a"), (9, Vec::new()));
        assert_eq!(completed("help de"), (5, vec!["delete".into()]));
    }
}
