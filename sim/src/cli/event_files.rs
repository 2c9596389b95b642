//! Reads the files of events for `view`, which holds all events in memory.

use super::{Usage, one_line};
use std::io::{self, BufRead};
use timeline::{Timeline, lines};
use userio::path::expand;
use userio::text::{self, TextLimits};

const LIMITS: TextLimits = TextLimits::mib(4, 512);
/// The recording of a run keeps two million events.
const MAX_LINES: usize = 2_500_000;
/// A short value takes many times its length in memory.
const MAX_VALUES: usize = 30_000_000;
const WARNINGS_SHOWN: usize = 20;

/// Counts what one command has read: the limits hold for all of its files together.
#[derive(Default)]
pub struct EventFiles {
    bytes: u64,
    lines: usize,
    values: usize,
}

impl EventFiles {
    pub fn merge(&mut self, names: &[String]) -> Result<Timeline, Usage> {
        let read = |name: &String| match self.read(name) {
            Ok(text) => Ok((name.clone(), text)),
            Err(error) => Err(Usage(format!("cannot read the events in `{name}`: {error}"))),
        };
        let files = names.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        let (timeline, warnings) = lines::read(&files).map_err(|error| Usage(error.to_string()))?;
        for warning in warnings.iter().take(WARNINGS_SHOWN) {
            userio::errln!("warning: {}", one_line(warning));
        }
        if warnings.len() > WARNINGS_SHOWN {
            userio::errln!("warning: and {} more", warnings.len() - WARNINGS_SHOWN);
        }
        Ok(timeline)
    }

    fn read(&mut self, name: &str) -> io::Result<String> {
        let mut all = String::new();
        for (number, line) in (1..).zip(text::open(expand(name), LIMITS)?.split(b'\n')) {
            let line = line?;
            // A killed node can leave half a character, but only at the end of a line.
            let mut chunks = line.utf8_chunks();
            let line = chunks.next().map_or("", |chunk| chunk.valid());
            if chunks.next().is_some() {
                return Err(text::not_text(number));
            }
            self.count(line)?;
            all.push_str(line);
            all.push('\n');
        }
        Ok(all)
    }

    fn count(&mut self, line: &str) -> io::Result<()> {
        self.bytes += line.len() as u64;
        self.lines += 1;
        self.values += lines::most_values(line);
        let limit = if self.bytes > LIMITS.file {
            format!("{} MiB", LIMITS.file >> 20)
        } else if self.lines > MAX_LINES {
            format!("{MAX_LINES} lines")
        } else if self.values > MAX_VALUES {
            format!("{MAX_VALUES} values")
        } else {
            return Ok(());
        };
        let advice = "view a part, as from `tail -n 100000`";
        Err(io::Error::other(format!("all files together exceed the limit of {limit}; {advice}")))
    }
}

/// Whether `what` is a file of events. Its first line is a whole object, and not a plan.
pub fn has_events(what: &str) -> bool {
    let path = expand(what);
    // A pipe can only be read once.
    if what.ends_with(".jsonl") || path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir()) {
        return true;
    }
    let file = text::open(path, TextLimits { file: u64::MAX, ..LIMITS }).ok();
    let (_, line) = file.and_then(|file| file.numbered_lines().next()?.ok()).unwrap_or_default();
    serde_json::from_str::<serde_json::Value>(&line)
        .is_ok_and(|first| first.get("suite").is_none() && !first["format"].is_number())
}

#[test]
fn each_limit_counts_the_files_that_were_read_before() {
    for (mut read, limit) in [
        (EventFiles { bytes: LIMITS.file - 5, ..EventFiles::default() }, "512 MiB"),
        (EventFiles { lines: MAX_LINES - 1, ..EventFiles::default() }, "2500000 lines"),
        (EventFiles { values: MAX_VALUES - 3, ..EventFiles::default() }, "30000000 values"),
    ] {
        read.count("[1,2]").unwrap();
        assert!(read.count("3").unwrap_err().to_string().contains(limit));
    }
}
