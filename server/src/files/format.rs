//! The number of the format of configurations and data directories, and the refusal of newer ones.
//! `docs/how-to/upgrade.md` lists all formats.

use serde::Deserialize;
use userio::text::{self, TextLimits};

/// The format of configurations. Also the earliest format with which a node starts.
pub(crate) const FORMAT: u32 = 2;
/// The format of a cluster's data directories. Raise it with any change that an earlier release
/// cannot read, also inside logs, snapshots and engines: a node would take those for damage. Format
/// 3 is format 2 with extended operations in the log, and with format 2 of the disk engine. Format
/// 4 adds stamps to ticks, and fingerprints to receipts.
pub(crate) const NODE_FORMAT: u32 = 4;
/// The format of a ring's data directories. Format 3 adds checkpoints and stamps to the log.
pub(crate) const RING_FORMAT: u32 = 3;

pub(crate) const UPGRADE_PAGE: &str = "docs/how-to/upgrade.md";

/// The key `format` of a TOML file. Ignores all other keys, whose meaning depends on the format.
pub(crate) fn format_of(text: &str) -> Option<u32> {
    #[derive(Deserialize)]
    struct Numbered {
        format: u32,
    }
    toml::from_str::<Numbered>(text).ok().map(|file| file.format)
}

/// Describes a format that is newer than `known`, and says what to do.
pub(crate) fn describe_newer(found: u32, known: u32) -> String {
    format!(
        "format {found} of a newer release, but this release reads only up to format {known}; \
         install the newer release (see {UPGRADE_PAGE})"
    )
}

/// Refuses a configuration with a format that this release does not know.
pub(crate) fn check_config(text: &str) -> Result<(), String> {
    match format_of(text) {
        Some(0) => Err(format!("`format` is 0: use {FORMAT}")),
        Some(found) if found > FORMAT => Err(format!("it has {}", describe_newer(found, FORMAT))),
        None if text.parse::<toml::Table>().is_ok_and(|file| file.contains_key("format")) => {
            Err(format!("`format` is not a version: use {FORMAT}, without quotes"))
        }
        _ => Ok(()),
    }
}

/// The key `format` for a configuration that is written to this path. A file without the key stays
/// without it, because a command changes only what it must in an operator's file.
pub(crate) fn to_write(path: &std::path::Path) -> Option<u32> {
    text::read(path, TextLimits::SMALL)
        .map_or(Some(FORMAT), |text| format_of(&text).and(Some(FORMAT)))
}
