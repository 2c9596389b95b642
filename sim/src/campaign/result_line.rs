//! The version of a line of results. Each line has its own, because users concatenate and filter
//! the files.

use super::tested::Tested;
use crate::oracle::MARKS;
use serde::Serialize;
use serde_json::{Map, Value};

/// The version of the lines that this program writes. A new coverage mark needs a new version.
pub(super) const FORMAT: u64 = 3;

/// Why a line cannot be read.
pub(super) enum LineError {
    /// The line is damaged. The other lines of its file still count.
    Unreadable(String),
    /// The line has this format, which a later release has introduced.
    Newer(u64),
    /// The line does not belong to the earlier ones, for this reason.
    Foreign(String),
}

impl From<String> for LineError {
    fn from(why: String) -> LineError {
        LineError::Unreadable(why)
    }
}

/// A line with its version, without a line break.
pub(super) fn write(content: &impl Serialize, tested: &Tested) -> serde_json::Result<Vec<u8>> {
    #[derive(Serialize)]
    struct Versioned<'a, T> {
        #[serde(flatten)]
        content: &'a T,
        tested: &'a Tested,
        format: u64,
    }
    serde_json::to_vec(&Versioned { content, tested, format: FORMAT })
}

/// The format in which a line was written, and its content in today's form.
pub(super) fn read(text: &[u8]) -> Result<(u64, Map<String, Value>), LineError> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    // `parse` is compiled in serde_json, with optimization. `from_slice` names an invalid byte.
    let parsed = str::from_utf8(text).map_or_else(|_| serde_json::from_slice(text), str::parse);
    // serde reports line 1, since each line is parsed separately.
    let mut line: Map<String, Value> = parsed.map_err(|error| match error.is_eof() {
        true => "the line is incomplete: its writer was stopped".into(),
        false => error.to_string().replace(" at line 1 column ", ", column "),
    })?;
    let number = |format: &Value| {
        (format.as_u64().filter(|format| *format > 0))
            .ok_or_else(|| format!("`format` is {format}; in results, it is a number from 1"))
    };
    let stated = line.get("format").map(number).transpose()?;
    let format = migrate::results::upgrade(&mut line, stated, MARKS.len());
    if format > FORMAT {
        return Err(LineError::Newer(format));
    }
    Ok((format, line))
}

/// Removes what a line says about its program. It may say nothing.
pub(super) fn take_tested(line: &mut Map<String, Value>) -> Result<Option<Tested>, String> {
    let tested = line.remove("tested").unwrap_or_default();
    serde_json::from_value(tested).map_err(|why| format!("tested: {why}"))
}
