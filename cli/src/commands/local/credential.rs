//! The tokens and secrets that commands create for a store on this machine.

use crate::commands::progress::note;
use crate::commands::{CliError, CliResult};
use labrpc::net::LocalPeer;
use std::path::{Path, PathBuf};
use userio::{WriteRule, write_file_as};

/// The file in the directory of a store that has the token of its client ports.
pub(crate) const TOKEN_FILE: &str = "http-token";

/// The file in the directory of a store that has a secret which a command has created.
pub(crate) const SECRET_FILE: &str = "secret";

/// Creates a secret for a new store if nothing else could keep other users out. Returns its path.
pub(crate) fn secret_if_needed(dir: &Path) -> Result<Option<PathBuf>, CliError> {
    if LocalPeer::check_support().is_ok() {
        return Ok(None);
    }
    let file = dir.join(SECRET_FILE);
    create_credential(&file)?;
    note(&format!("this system cannot tell its users apart, so clients need `{}`", file.display()));
    Ok(Some(file))
}

/// Writes 128 random bits as text, to a file that no other user can read at any time.
pub(crate) fn create_credential(path: &Path) -> CliResult {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(CliError::failed)?;
    let text = format!("{:032x}", u128::from_be_bytes(bytes));
    write_file_as(WriteRule::Fresh(0o600), path, text.as_bytes())
        .map_err(|error| CliError::failed(format!("cannot write `{}`: {error}", path.display())))
}
