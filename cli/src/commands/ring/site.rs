//! The file, the processes and the data directories of a ring, as its procedures use them.

use super::LocalRing;
use crate::commands::progress::WaitLines;
use crate::commands::{CliError, print};
use labrpc::NodeId;
use rustix::fs::{Access, access};
use rustix::process::Signal;
use server::ring::{RING_FILE, RingConnection, RingFile};
use server::{NodeRooms, RingDataDir, ask_for_rooms, ring_access};
use shardlab::ProcedureError;
use shardlab::ring::operations::{RingAccess, RingSite};
use std::time::Duration;

const ROOM_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct LocalSite {
    pub ring: LocalRing,
    /// The latest is last. A procedure may still use the clock of an earlier one.
    connections: Vec<RingConnection>,
    /// The file of the latest connection. `None` if that must be replaced.
    connected_to: Option<RingFile>,
    lines: Option<WaitLines>,
}

impl LocalSite {
    pub(super) fn new(ring: LocalRing) -> LocalSite {
        LocalSite { ring, connections: Vec::new(), connected_to: None, lines: None }
    }

    fn data_dir(&self, node: NodeId) -> RingDataDir {
        RingDataDir(self.ring.file.data_dir(node))
    }

    fn latest(&self) -> &RingConnection {
        self.connections.last().expect("a procedure connects first")
    }
}

impl RingSite for LocalSite {
    fn connect(&mut self) -> Result<RingAccess, ProcedureError> {
        let known = self.connected_to.as_ref().unwrap_or(&self.ring.file);
        let file = RingFile::load(&known.dir).unwrap_or_else(|_| known.clone());
        if self.connected_to.as_ref() != Some(&file) {
            let connection = RingConnection::new(&file, None, self.ring.timeout);
            self.connections.push(connection.map_err(CliError::from)?);
            self.connected_to = Some(file);
        }
        Ok(ring_access(self.latest()).clone())
    }

    fn unreachable(&self) -> ProcedureError {
        CliError::from(self.latest().unreachable()).into()
    }

    fn check_file_can_change(&self) -> Result<(), ProcedureError> {
        let dir = &self.ring.file.dir;
        access(dir, Access::WRITE_OK).map_err(|why| {
            let file = dir.join(RING_FILE);
            ProcedureError::Refused(format!("cannot write `{}`: {why}", file.display()))
        })
    }

    fn mark_as_left(&mut self, nodes: &[NodeId]) -> Result<(), ProcedureError> {
        Ok(self.ring.mark_as_left(nodes)?)
    }

    fn zone_of(&self, node: NodeId) -> u32 {
        self.ring.file.find(node).map_or(0, |entry| entry.zone)
    }

    async fn rooms(&self, nodes: Vec<NodeId>) -> NodeRooms {
        ask_for_rooms(&self.latest().env(), nodes, ROOM_TIMEOUT).await
    }

    fn show_wait(&mut self, state: &str) {
        self.lines.get_or_insert_with(WaitLines::start).show(state);
    }

    async fn start(&mut self, node: NodeId) -> Result<(), ProcedureError> {
        // A connection that has failed waits before its next attempt.
        self.connected_to = None;
        Ok(self.ring.start(node).await.map(drop)?)
    }

    async fn stop(&mut self, node: NodeId) -> Result<bool, ProcedureError> {
        Ok(self.ring.signal(node, Signal::TERM).await?)
    }

    fn has_files(&self, node: NodeId) -> bool {
        self.data_dir(node).has_files()
    }

    fn check_files_can_move(&self, node: NodeId) -> Result<(), ProcedureError> {
        let dir = self.data_dir(node);
        dir.movable_part().map(drop).map_err(|why| cannot_move(&dir, &why))
    }

    async fn set_files_aside(&mut self, node: NodeId) -> Result<(), ProcedureError> {
        let dir = self.data_dir(node);
        if let Some(old) = dir.set_aside().map_err(|why| cannot_move(&dir, &why))? {
            // The node must start again, even if the output is closed.
            _ = print(format!("the old files are in `{}`\n", old.display()));
        }
        Ok(())
    }
}

fn cannot_move(RingDataDir(dir): &RingDataDir, why: &std::io::Error) -> ProcedureError {
    ProcedureError::Refused(format!(
        "cannot set the files in `{}` aside: {why}; fix that, or mount a new disk there",
        dir.display()
    ))
}
