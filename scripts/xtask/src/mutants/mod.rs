//! Mutation testing: makes single small changes to the labs, and counts which changes the
//! laboratory and the tests detect.
//!
//! A build takes minutes, so one build contains all mutants, and the environment variable `MUTANT`
//! selects one. An interrupted measurement continues with the results in `target/mutants`.
//!
//! The build also executes the scenarios and tests without a mutant, and records which mutants each
//! one reaches. A mutant then needs only the scenarios and tests that reach it.

mod baseline;
pub mod build;
pub mod course;
mod detector;
pub mod report;
mod rewrite;
pub mod run;
#[cfg(test)]
mod tests;

use crate::Result;
use rustix::fs::{FlockOperation, flock};
use std::fs::File;
use std::path::{Path, PathBuf};

fn directory(root: &Path) -> PathBuf {
    root.join("target/mutants")
}

/// Locks the directory until the result is dropped or the process ends.
fn lock(directory: &Path) -> Result<File> {
    let path = directory.join("lock");
    let file =
        File::create(&path).map_err(|why| format!("cannot write `{}`: {why}", path.display()))?;
    flock(&file, FlockOperation::NonBlockingLockExclusive)
        .map_err(|_| format!("another process uses `{}`: wait for it", directory.display()))?;
    Ok(file)
}
