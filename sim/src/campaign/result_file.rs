//! The file to which a campaign writes a JSON line for each run, and from which it can resume.

use super::finding::{Divergence, Finding};
use super::merge::Series;
use super::result_line::{self, LineError};
use super::{Job, Tested};
use crate::runner::RunSummary;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Lines reach their file within about this time, because the campaign may be killed at any time.
const FLUSH_EVERY: Duration = Duration::from_millis(500);
/// In bytes.
const MAX_LINE: u64 = 8 << 20;

pub(super) struct ResultFile {
    path: PathBuf,
    file: BufWriter<File>,
    flushed: Instant,
    tested: Tested,
    /// By seed: what the file had about each run when the campaign began.
    earlier: BTreeMap<Series, BTreeMap<u64, EarlierLines>>,
}

#[derive(Default)]
struct EarlierLines {
    /// The offset of the summary. A run that hung or died has none, and so runs again.
    summary: Option<u64>,
    has_diverged: bool,
    /// Whether a line has the summary without a reason to set it aside.
    counts: bool,
}

/// What an earlier campaign has found for a job.
pub(super) struct EarlierRun {
    pub summary: RunSummary,
    pub divergence: Option<Finding>,
    pub was_set_aside: bool,
}

impl ResultFile {
    /// Replaces the file.
    pub(super) fn create(path: &Path, tested: Tested) -> io::Result<ResultFile> {
        let file = File::create(path).map_err(|error| with_path(path, &error))?;
        Ok(ResultFile::of(path, file, tested))
    }

    fn of(path: &Path, file: File, tested: Tested) -> ResultFile {
        let file = BufWriter::new(file);
        let flushed = Instant::now();
        ResultFile { path: path.into(), file, flushed, tested, earlier: BTreeMap::new() }
    }

    /// Continues the file, or begins it. A file of another program stays as it is.
    pub(super) fn resume(path: &Path, tested: Tested) -> io::Result<ResultFile> {
        let file = File::options().read(true).append(true).create(true).open(path);
        let mut results = ResultFile::of(path, file.map_err(|it| with_path(path, &it))?, tested);
        let refusal = |why| io::Error::other(format!("cannot resume `{}`: {why}", path.display()));
        results.read_earlier().map_err(refusal)?;
        Ok(results)
    }

    fn read_earlier(&mut self) -> io::Result<()> {
        let file = self.file.get_ref().try_clone()?;
        if !file.metadata()?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        // Some shared file systems have no locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(io::Error::other("another campaign is still writing to it"));
        }
        let mut lines = BufReader::new(&file);
        let mut offset = 0;
        for number in 1.. {
            let text = next_line(&mut lines)?;
            if !text.ends_with(b"\n") && is_cut_off(&text) {
                break;
            }
            if !text.trim_ascii().is_empty() {
                let wrong = |why| io::Error::other(format!("line {number}: {why}"));
                self.note_earlier(&text, offset).map_err(wrong)?;
            }
            offset += text.len() as u64;
            if !text.ends_with(b"\n") {
                return self.file.write_all(b"\n");
            }
        }
        file.set_len(offset)
    }

    fn note_earlier(&mut self, text: &[u8], offset: u64) -> Result<(), String> {
        let mut line = parse(text)?;
        let advice = "name another file, or omit --resume to replace it";
        let tested = result_line::take_tested(&mut line)?;
        let tested = tested.ok_or_else(|| format!("it does not say what was tested; {advice}"))?;
        if let Some(difference) = tested.difference(&self.tested) {
            return Err(format!("it and this campaign have different {difference}; {advice}"));
        }
        let line = Value::Object(line);
        let job = Job::deserialize(&line).map_err(|why| why.to_string())?;
        let seed = job.seed;
        let series = Series::from(job);
        let run = self.earlier.entry(series).or_default().entry(seed).or_default();
        match line["found"].as_str() {
            None => {
                run.summary = Some(offset);
                run.counts |= line["known"].is_null();
            }
            Some(found) => run.has_diverged |= found == "diverged",
        }
        Ok(())
    }

    pub(super) fn take_earlier(&mut self, job: &Job) -> io::Result<Option<EarlierRun>> {
        if self.earlier.is_empty() {
            return Ok(None);
        }
        let runs = self.earlier.get_mut(&Series::from(job.clone()));
        let Some(EarlierLines { summary: Some(offset), has_diverged, counts }) =
            runs.and_then(|runs| runs.remove(&job.seed))
        else {
            return Ok(None);
        };
        // Writes go to the end of the file, wherever this leaves its position.
        let mut lines = BufReader::new(self.file.get_ref());
        lines.seek(SeekFrom::Start(offset))?;
        let summary =
            parse(&next_line(&mut lines)?).and_then(|it| RunSummary::from_value(it.into()));
        let summary = summary.map_err(|why| {
            io::Error::other(format!("cannot resume `{}`: {why}", self.path.display()))
        })?;
        let unknown = Divergence { common: Vec::new(), one: Vec::new(), other: Vec::new() };
        let divergence = has_diverged.then(|| Finding::Diverged(unknown.into()));
        Ok(Some(EarlierRun { summary, divergence, was_set_aside: !counts }))
    }

    pub(super) fn write(&mut self, line: &impl Serialize) -> io::Result<()> {
        let mut text = result_line::write(line, &self.tested)?;
        text.push(b'\n');
        self.file.write_all(&text).map_err(|error| with_path(&self.path, &error))?;
        self.tick()
    }

    /// Flushes the lines if [`FLUSH_EVERY`] has passed since the last flush.
    pub(super) fn tick(&mut self) -> io::Result<()> {
        if self.flushed.elapsed() < FLUSH_EVERY { Ok(()) } else { self.flush() }
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.flushed = Instant::now();
        self.file.flush().map_err(|error| with_path(&self.path, &error))
    }
}

/// Whether the end of a file is empty, or the beginning of a line whose writer was stopped.
fn is_cut_off(end: &[u8]) -> bool {
    let is_incomplete = serde_json::from_slice::<Value>(end).is_err_and(|it| it.is_eof());
    let starts = [br#"{"suite":"#, br#"{"found":"#];
    is_incomplete && starts.iter().any(|start| start.iter().zip(end).all(|(a, b)| a == b))
}

fn next_line(lines: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    if lines.by_ref().take(MAX_LINE).read_until(b'\n', &mut text)? as u64 == MAX_LINE {
        return Err(io::Error::other(format!("a line exceeds {} MiB", MAX_LINE >> 20)));
    }
    Ok(text)
}

fn parse(text: &[u8]) -> Result<Map<String, Value>, String> {
    result_line::read(text).map(|(_, line)| line).map_err(|error| match error {
        LineError::Unreadable(why) | LineError::Foreign(why) => why,
        LineError::Newer(format) => format!("it has the newer format {format}"),
    })
}

fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot write `{}`: {error}", path.display()))
}
