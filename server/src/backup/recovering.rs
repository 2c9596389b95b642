//! Writes what is left of a cluster with a lost majority to a backup.

use super::BackupError;
use super::file::{BackupWriter, file_error, through_draft};
use crate::client::Client;
use crate::cluster::config::NodeRole;
use crate::cluster::data_dir::{NodeIdentity, read_identity};
use crate::files::running_pid;
use crate::inspection::read_survivor;
use futures::future::BoxFuture;
use shardlab::operations::{BackupSink, RecoveryReport, RecoverySite, SavedKey, Survivor};
use shardlab::shardmaster::GroupId;
use std::io;
use std::path::{Path, PathBuf};

/// Saves all keys that the running servers have, or without a path only counts them. Returns the
/// report and the number of keys. `None` if no majority is lost: then there is no file.
///
/// # Errors
/// [`BackupError`].
#[inline(never)]
pub fn save_survivors<'a>(
    client: &'a Client,
    path: Option<&'a Path>,
    site: &'a mut StoppedServers,
) -> BoxFuture<'a, Result<Option<(RecoveryReport, u64)>, BackupError>> {
    Box::pin(async move {
        let Some(path) = path else {
            let mut keys = KeyCounter(0);
            return Ok(client
                .procedures()
                .recover(&mut keys, site)
                .await?
                .map(|report| (report, keys.0)));
        };
        // The error `None` discards the draft.
        let save = |draft: PathBuf| async move {
            let mut writer = BackupWriter::create(client, &draft, path).await?;
            let report =
                client.procedures().recover(&mut writer, site).await.map_err(BackupError::from)?;
            let report = report.ok_or(None)?;
            let coverage = writer.finish(client.cluster_id(), report.inventory.clone())?;
            Ok::<_, Option<BackupError>>(Some((report, coverage.summary.keys)))
        };
        through_draft(path, save).await.or_else(|error| error.map_or(Ok(None), Err))
    })
}

/// The data directories that a recovery may read.
pub struct StoppedServers {
    dirs: Vec<StoppedServer>,
    notify: fn(&str),
}

struct StoppedServer {
    name: String,
    dir: PathBuf,
    node: NodeIdentity,
    /// Whether the operator has asked for this directory.
    is_named: bool,
}

impl StoppedServers {
    /// A recovery uses the `named` directories. Of the `local` ones, it uses only those that are
    /// corrupt, because any other server can be started, and may bring its majority back.
    ///
    /// # Errors
    /// [`BackupError::File`], if a named directory does not belong to a group of the cluster.
    pub fn new(
        client: &Client,
        [named, local]: [&[PathBuf]; 2],
        notify: fn(&str),
    ) -> Result<StoppedServers, BackupError> {
        let mut dirs: Vec<StoppedServer> = Vec::new();
        for dir in named {
            dirs.push(StoppedServer::at(client, dir, true).map_err(file_error(dir))?);
        }
        for server in local.iter().filter_map(|dir| StoppedServer::at(client, dir, false).ok()) {
            let is_known = dirs.iter().any(|known| known.node.node == server.node.node);
            if !is_known && matches!(running_pid(&server.dir), Ok(None)) {
                dirs.push(server);
            }
        }
        Ok(StoppedServers { dirs, notify })
    }
}

impl StoppedServer {
    fn at(client: &Client, dir: &Path, is_named: bool) -> io::Result<StoppedServer> {
        let node = read_identity(dir).map_err(|error| io::Error::other(error.to_string()))?;
        let node =
            node.filter(|it| it.cluster == client.cluster_id() && it.role != NodeRole::Controller);
        let node = node.ok_or_else(|| {
            io::Error::other("it is not the data directory of a group's server in this cluster")
        })?;
        let name = client.nodes().into_iter().find(|it| it.id == node.node).map(|it| it.name);
        let name = name.unwrap_or_else(|| node.node.to_string());
        Ok(StoppedServer { name, dir: dir.into(), node, is_named })
    }

    /// Also returns what the operator should know.
    fn read(&self, group: GroupId) -> (Option<Survivor>, Option<String>) {
        let name = &self.name;
        let (survivor, problem) = match read_survivor(&self.dir, &self.node, (name, group)) {
            Ok((survivor, problems)) => {
                (survivor, problems.into_iter().next().map(|it| it.message))
            }
            Err(error) => (None, Some(error.to_string())),
        };
        match (survivor, problem) {
            (survivor, None) if self.is_named => (survivor, None),
            (_, None) => {
                let dir = userio::path::quoted(&self.dir);
                let advice = format!("to use them, start it or add `--from-disk {dir}`");
                (None, Some(format!("{name} is not running, but its files are readable; {advice}")))
            }
            (None, Some(problem)) => {
                (None, Some(format!("cannot use the files of {name}: {problem}")))
            }
            (Some(survivor), Some(problem)) => {
                let last = survivor.last.index.0;
                let notice = format!("read the files of {name} up to entry {last}: {problem}");
                (Some(survivor), Some(notice))
            }
        }
    }
}

impl RecoverySite for StoppedServers {
    fn read_stopped(&mut self, group: GroupId) -> Vec<Survivor> {
        let mut survivors = Vec::new();
        for server in self.dirs.iter().filter(|it| it.node.role == NodeRole::Group(group)) {
            let (survivor, notice) = server.read(group);
            survivors.extend(survivor);
            notice.as_deref().into_iter().for_each(self.notify);
        }
        survivors
    }

    fn shard_count(&self) -> Option<u32> {
        self.dirs.first().map(|server| server.node.shards)
    }

    fn show_wait(&mut self, reason: &str) {
        (self.notify)(reason);
    }
}

struct KeyCounter(u64);

impl BackupSink for KeyCounter {
    type Position = u64;
    type Error = BackupError;

    fn position(&self) -> u64 {
        self.0
    }

    fn append(&mut self, keys: Vec<SavedKey>) -> Result<(), BackupError> {
        self.0 += keys.len() as u64;
        Ok(())
    }

    fn discard_after(&mut self, position: u64) -> Result<(), BackupError> {
        self.0 = position;
        Ok(())
    }
}
