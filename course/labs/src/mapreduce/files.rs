//! The directory that all workers share.

use super::{WorkerHost, caller_line};
use crate::Env;
use std::sync::Arc;

/// A write reaches the file in pieces of this many bytes.
const PIECE: usize = 32;
const NO_FAULTS: &str = "the disk of lab 1 has no faults";

/// For the tester: what a worker does to a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileAction {
    /// Reads its contents.
    Read,
    /// Opens the file to replace its contents.
    Write,
    /// Opens the file to add to its contents.
    Append,
    /// Gives another file this name.
    Rename,
    /// Deletes the file.
    Remove,
}

/// For the tester: an operation on a file.
#[derive(Clone, Copy)]
pub struct FileUse<'a> {
    /// What the worker did.
    pub action: FileAction,
    /// The name of the file.
    pub name: &'a str,
    /// The name that the file had before a rename.
    pub old_name: Option<&'a str>,
    /// False if the file did not exist.
    pub has_succeeded: bool,
    /// As `file:line`.
    pub line: Option<&'a str>,
}

/// The directory with the input files, in which workers store their results. Every worker sees the
/// same files, and a crash of a worker loses nothing that it has already written.
///
/// Each operation takes a few milliseconds.
#[derive(Clone)]
pub struct SharedFiles {
    node: labrpc::Env,
    host: Arc<dyn WorkerHost>,
}

impl SharedFiles {
    /// For the tester, which passes the result to a worker.
    pub fn new(env: &Env, host: Arc<dyn WorkerHost>) -> SharedFiles {
        SharedFiles { node: env.node.clone(), host }
    }

    /// Returns the contents of a file, or `None` if it does not exist.
    #[track_caller]
    pub fn read(&self, name: &str) -> impl Future<Output = Option<Vec<u8>>> + Send {
        let line = caller_line();
        async move {
            self.await_turn().await;
            let contents = self.node.disk().read(name).await.ok();
            self.record(FileAction::Read, name, contents.is_some(), &line);
            contents
        }
    }

    /// Creates or empties a file, and then writes the contents piece by piece. Other workers can
    /// see the unfinished file, and it stays unfinished if this worker crashes.
    #[track_caller]
    pub fn write(
        &self,
        name: &str,
        contents: impl AsRef<[u8]> + Send,
    ) -> impl Future<Output = ()> + Send {
        let line = caller_line();
        async move {
            let disk = self.node.disk();
            self.await_turn().await;
            if disk.truncate(name, 0).await.is_err() {
                disk.append(name, "").await.expect(NO_FAULTS);
            }
            self.record(FileAction::Write, name, true, &line);
            for (nth, piece) in contents.as_ref().chunks(PIECE).enumerate() {
                self.await_turn().await;
                disk.write_at(name, (nth * PIECE) as u64, piece.to_vec()).await.expect(NO_FAULTS);
            }
        }
    }

    /// Like [`write`](Self::write), but keeps what the file already contains.
    #[track_caller]
    pub fn append(
        &self,
        name: &str,
        contents: impl AsRef<[u8]> + Send,
    ) -> impl Future<Output = ()> + Send {
        let line = caller_line();
        async move {
            let disk = self.node.disk();
            self.await_turn().await;
            disk.append(name, "").await.expect(NO_FAULTS);
            self.record(FileAction::Append, name, true, &line);
            for piece in contents.as_ref().chunks(PIECE) {
                self.await_turn().await;
                disk.append(name, piece.to_vec()).await.expect(NO_FAULTS);
            }
        }
    }

    /// Gives a file a new name in one atomic step, and replaces any file that has that name.
    /// Returns `false` if `from` does not exist.
    #[track_caller]
    pub fn rename(&self, from: &str, to: &str) -> impl Future<Output = bool> + Send {
        let line = caller_line();
        async move {
            self.await_turn().await;
            let has_succeeded = self.node.disk().rename(from, to).await.is_ok();
            self.host.record(FileUse {
                action: FileAction::Rename,
                name: to,
                old_name: Some(from),
                has_succeeded,
                line: Some(&line),
            });
            has_succeeded
        }
    }

    /// Removes a file. Returns `false` if it does not exist.
    #[track_caller]
    pub fn remove(&self, name: &str) -> impl Future<Output = bool> + Send {
        let line = caller_line();
        async move {
            self.await_turn().await;
            let has_succeeded = self.node.disk().remove(name).await.is_ok();
            self.record(FileAction::Remove, name, has_succeeded, &line);
            has_succeeded
        }
    }

    /// Returns the names of all files, sorted.
    pub async fn list(&self) -> Vec<String> {
        self.await_turn().await;
        self.node.disk().list().await.expect(NO_FAULTS)
    }

    /// Lets other workers act before the next operation.
    async fn await_turn(&self) {
        self.node.run_blocking(|| ()).await;
    }

    fn record(&self, action: FileAction, name: &str, has_succeeded: bool, line: &str) {
        self.host.record(FileUse { action, name, old_name: None, has_succeeded, line: Some(line) });
    }
}
