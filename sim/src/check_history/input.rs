//! Opens a history as often as it has meanings, and divides `--memory` between it and the search.

use history::file::{HistoryError, HistoryFile, HistoryOptions};
use history::{Call, Outcome, Reply};
use sim_check::SearchWatch;
use sim_check::lin::Limits;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;
use userio::text::{self, TextLimits};

/// An array of all entries may be one line. The parser limits each entry.
const LIMITS: TextLimits = TextLimits::mib(4 << 10, 4 << 10);
const MIB: usize = 1 << 20;
/// The memory for the program itself.
const PROGRAM: usize = 20 * MIB;
/// What a checker takes besides its search, in bytes: for each access that it examines at one time,
/// and to trace a violation back to the keys and the writes.
const ACCESS_BYTES: usize = 350;
const KEY_BYTES: usize = 200;
const WRITE_BYTES: usize = 150;

/// The value of `--memory`. Its shares are estimates, because a measurement would make the verdict
/// depend on the files before this one.
#[derive(Clone, Copy)]
pub struct MemoryShares(pub Option<usize>);

impl MemoryShares {
    /// The limit of the process, in MiB.
    pub fn total(self) -> usize {
        self.0.unwrap_or(4096)
    }

    fn available(self) -> usize {
        self.total().saturating_mul(MIB).saturating_sub(PROGRAM)
    }

    /// The rest is for the entry that the parser holds, and later for the search.
    fn history(self) -> usize {
        // Without the option, the command keeps its fast allocator, which holds on to freed blocks.
        let fifths = if self.0.is_some() { 4 } else { 3 };
        (self.available() / 5 * fifths).max(MIB)
    }

    pub fn search(self, file: &HistoryFile) -> Limits {
        let rest = self.available().saturating_sub(file.bytes);
        let rest = if self.0.is_some() { rest } else { rest.min(1024 * MIB - PROGRAM) };
        // The allocator keeps the old copies of tables that grew.
        Limits { memory: (rest / 3 * 2).max(MIB) }
    }
}

pub struct HistoryInput<'a> {
    path: &'a Path,
    /// The text of a pipe, which can be read only once.
    piped: Option<Vec<u8>>,
    shares: MemoryShares,
    watch: &'a SearchWatch,
}

impl<'a> HistoryInput<'a> {
    pub fn open(
        path: &'a Path,
        shares: MemoryShares,
        watch: &'a SearchWatch,
    ) -> Result<Self, HistoryError> {
        let mut input = HistoryInput { path, piped: None, shares, watch };
        if !path.metadata()?.is_file() {
            let (mut piped, limit) = (Vec::new(), shares.history() / 4);
            // No history has a zero byte, so the parser needs nothing after one.
            input.source()?.take(limit as u64).read_until(0, &mut piped)?;
            if piped.len() == limit {
                return Err(HistoryError::TooLarge(format!("byte {limit} of the pipe")));
            }
            input.piped = Some(piped);
        }
        Ok(input)
    }

    pub fn read(&self, options: &HistoryOptions) -> Result<HistoryFile, HistoryError> {
        let (mut options, piped) = (options.clone(), 2 * self.piped.as_ref().map_or(0, Vec::len));
        options.memory = self.shares.history() - piped;
        let mut file = HistoryFile::read(&|| self.source(), &options)?;
        file.bytes += piped + checker_bytes(&file);
        if file.bytes > self.shares.history() {
            return Err(HistoryError::TooLarge("the start of the check".into()));
        }
        Ok(file)
    }

    fn source(&self) -> io::Result<Box<dyn BufRead + '_>> {
        let source: Box<dyn Read> = match &self.piped {
            Some(piped) => Box::new(&piped[..]),
            None => Box::new(text::open(self.path, LIMITS)?),
        };
        Ok(Box::new(BufReader::new(UntilStop(source, self.watch))))
    }
}

/// Keys are checked one at a time, so only the busiest counts, unless transactions join them.
fn checker_bytes(file: &HistoryFile) -> usize {
    if let Some(txns) = &file.txns {
        return txns.steps.iter().map(|steps| steps.len().max(2) * ACCESS_BYTES).sum();
    }
    let history = &file.history;
    let operations = &file.history.operations;
    let (mut keys, mut scans) = (Vec::new(), 0);
    for operation in &history.operations {
        match &operation.outcome {
            Outcome::Ok { reply: Reply::Entries { .. }, .. } => scans += 1,
            _ => keys.extend(operation.call.keys()),
        }
    }
    keys.sort_unstable();
    let accesses = || keys.chunk_by(|one, other| one == other).map(<[_]>::len);
    let has_txns = operations.iter().any(|it| matches!(it.call, Call::Txn(_)));
    let at_once = match has_txns {
        // The model of transactions is larger than that of one key.
        true => 2 * (keys.len() + operations.len()),
        false => accesses().max().unwrap_or(0),
    };
    let writes = history.operations.iter().filter(|it| !it.call.is_read()).count();
    (at_once + scans) * ACCESS_BYTES + accesses().count() * KEY_BYTES + writes * WRITE_BYTES
}

struct UntilStop<'a>(Box<dyn Read + 'a>, &'a SearchWatch);

impl Read for UntilStop<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.1.is_stopped() { Err(ErrorKind::TimedOut.into()) } else { self.0.read(buffer) }
    }
}
