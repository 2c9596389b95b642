//! What the output can show, and the pager for long texts.

use super::print;
use std::io::{IsTerminal, Write};
use std::process::{Command, Stdio};
use timeline::text::Screen;

/// The width for files and pipes. Few events are wrapped in it, so `grep` finds them.
const PIPE_WIDTH: usize = 200;

/// The width of the terminal or of `COLUMNS`, without colours.
pub fn plain_screen() -> Screen {
    let columns = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let terminal = terminal_size::terminal_size_of(std::io::stdout()).map(|(it, _)| it.0.into());
    Screen { width: columns.or(terminal).unwrap_or(PIPE_WIDTH), has_colours: false }
}

/// Like [`plain_screen`], with colours in a terminal. Follows `NO_COLOR` and `CLICOLOR_FORCE`.
pub fn screen() -> Screen {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let has_colours = !is_set("NO_COLOR") && (is_set("CLICOLOR_FORCE") || is_capable_terminal());
    Screen { has_colours, ..plain_screen() }
}

fn is_capable_terminal() -> bool {
    std::io::stdout().is_terminal() && std::env::var("TERM").is_ok_and(|name| name != "dumb")
}

/// Shows a text in `PAGER` or in `less`. Prints it if there is no terminal or no such program.
pub fn page(text: &str) {
    let pager = std::env::var("PAGER").unwrap_or("less".into());
    let words = shlex::split(&pager).filter(|_| is_capable_terminal()).unwrap_or_default();
    let Some((program, arguments)) = words.split_first() else { return print(text) };
    // As for git: `less` shows colours, and ends at once if the text fits on the screen.
    let options = std::env::var("LESS").unwrap_or("FRX".into());
    match Command::new(program).args(arguments).env("LESS", options).stdin(Stdio::piped()).spawn() {
        Ok(mut pager) => {
            // The write fails if the reader leaves the pager early.
            let _ = pager.stdin.take().map(|mut input| input.write_all(text.as_bytes()));
            let _ = pager.wait();
        }
        Err(_) => print(text),
    }
}
