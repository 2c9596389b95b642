//! The FILE of `backup` and `restore` in both stores: a file, a pipe, or `-` for a standard stream.

use super::{CliError, CliResult, print};
use server::Protection;
use server::backup::BackupError;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use userio::{RereadableInput, STANDARD_INPUT, STANDARD_OUTPUT, is_standard_output};

fn or_standard<'a>(file: &'a Path, stream: &'static str) -> &'a Path {
    if file.as_os_str() == "-" { Path::new(stream) } else { file }
}

/// The name under which a backup can be read once.
pub(super) fn input_path(file: &Path) -> &Path {
    or_standard(file, STANDARD_INPUT)
}

/// Where a backup goes.
pub(super) struct BackupOutput {
    pub(super) path: PathBuf,
    pub(super) is_standard_output: bool,
}

impl BackupOutput {
    pub(super) fn new(file: &Path) -> Result<BackupOutput, CliError> {
        let path = or_standard(file, STANDARD_OUTPUT);
        let is_standard_output = is_standard_output(path);
        if is_standard_output && std::io::stdout().is_terminal() {
            return Err(CliError::usage(
                "cannot write a backup to a terminal: name a file, or redirect the output",
            ));
        }
        Ok(BackupOutput { path: path.into(), is_standard_output })
    }

    /// Prints a message where it does not mix with the backup.
    pub(super) fn report(&self, line: &str) -> CliResult {
        if self.is_standard_output {
            userio::errln!("{line}");
            return Ok(());
        }
        print(format!("{line}\n"))
    }

    pub(super) fn report_saved(&self, content: &str) -> CliResult {
        if self.is_standard_output {
            return self.report(&format!("saved {content} to standard output"));
        }
        self.report(&format!("saved {content} to `{}`", self.path.display()))
    }
}

/// A backup to restore. It is read twice, because a restore verifies all of it before it writes.
pub(super) struct BackupInput(RereadableInput);

impl BackupInput {
    pub(super) fn open(file: &Path) -> Result<BackupInput, BackupError> {
        let path = input_path(file);
        let input = RereadableInput::open(path, server::backup::stage);
        input.map(BackupInput).map_err(|error| BackupError::File { path: path.into(), error })
    }

    pub(super) fn name(&self) -> std::path::Display<'_> {
        self.0.name().display()
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Runs a check. Its error names the file as the user did, and not the copy of a pipe.
    pub(super) fn check<T>(
        &self,
        check: impl FnOnce(&Path) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        check(self.path()).map_err(|mut error| {
            if let BackupError::File { path, .. } | BackupError::Damaged { path, .. } = &mut error {
                *path = self.0.name().into();
            }
            error
        })
    }
}

/// Refuses to restore into a running store that is less protected than the original was.
pub(super) fn check_protection(
    original: Protection,
    target: Protection,
    is_waived: bool,
) -> CliResult {
    match original.lacking_in(target).filter(|_| !is_waived) {
        None => Ok(()),
        Some(missing) => Err(CliError::failed(format!(
            "the backup comes from a store with {missing}, which this one lacks: restore to such a \
             store, or accept that with --drop-protection"
        ))),
    }
}
