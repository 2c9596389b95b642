//! Runs the procedures of the ring for a simulated operator, as the commands do for a real one.

use crate::procedure::ProcedureError;
use crate::ring::Object;
use crate::ring::message::encode;
use crate::ring::operations::{self, RingAccess, RingSite, ScanRange, SpreadRequest};
use bytes::Bytes;
use labrpc::{NodeId, lock};
use sim_model::{MoveFailure, ProcedureFailure, RingCall, RingListing, RingProcedure, RingResult};
use std::collections::BTreeMap;

/// The objects of each page.
type BackupParts = Vec<Vec<(Bytes, Object)>>;

struct SimulatedSite(RingCall);

pub(super) async fn run(call: RingCall) -> Result<RingResult, ProcedureFailure> {
    SimulatedSite(call).run().await.map_err(|error| match error {
        ProcedureError::Refused(why) | ProcedureError::Invalid(why) => {
            ProcedureFailure::Refused(why)
        }
        ProcedureError::Unfinished(why) => ProcedureFailure::Unfinished(why),
    })
}

fn listing(parts: &BackupParts) -> RingListing {
    parts.iter().flatten().map(|(key, object)| (key.clone(), object.values())).collect()
}

impl SimulatedSite {
    async fn run(mut self) -> Result<RingResult, ProcedureError> {
        match self.0.procedure.clone() {
            RingProcedure::Join { server, virtual_nodes } => {
                let list = move |site: &mut SimulatedSite| {
                    lock(&site.0.listed).insert(server);
                    Ok(server)
                };
                operations::join(&mut self, (virtual_nodes, false), list).await?;
            }
            RingProcedure::Leave { server } => {
                self.require_listed(server)?;
                operations::leave(&mut self, server, false).await?;
            }
            RingProcedure::Spread { range, to, virtual_nodes } => {
                let request = SpreadRequest { range, to, virtual_nodes };
                let (server, range) = operations::spread(&mut self, request).await?;
                return Ok(RingResult::Spread { server, range });
            }
            RingProcedure::Remove { servers, accept_loss } => {
                operations::remove(&mut self, &servers, accept_loss).await?;
            }
            RingProcedure::Replace { server, accept_loss, .. } => {
                self.require_listed(server)?;
                operations::replace(&mut self, server, accept_loss).await?;
            }
            RingProcedure::Scan { prefix, after, limit, r } => {
                let limit = limit.map_or(usize::MAX, |limit| limit as usize);
                let range =
                    ScanRange { prefix: prefix.into(), after: after.map(Into::into), limit };
                return self.scan(range, r).await;
            }
            RingProcedure::Backup { r } => return self.back_up(r).await,
            RingProcedure::Restore { force } => self.restore(force).await?,
        }
        Ok(RingResult::Done)
    }

    fn require_listed(&self, server: NodeId) -> Result<(), ProcedureError> {
        let unknown = || ProcedureError::Invalid(format!("the ring has no node {server}"));
        lock(&self.0.listed).contains(&server).then_some(()).ok_or_else(unknown)
    }

    async fn with_placement(&mut self) -> Result<RingAccess, ProcedureError> {
        self.connect()?.with_placement().await.ok_or_else(|| self.unreachable())
    }

    async fn scan(
        mut self,
        range: ScanRange,
        r: Option<u32>,
    ) -> Result<RingResult, ProcedureError> {
        let ring = self.with_placement().await?.for_scan(r.map(|r| r as usize));
        let mut parts = BackupParts::new();
        let keep = |objects| {
            parts.push(objects);
            Ok::<(), ProcedureError>(())
        };
        let has_more = operations::scan(&ring, range, keep).await?;
        Ok(RingResult::Listed { keys: listing(&parts), has_more })
    }

    async fn back_up(mut self, r: Option<u32>) -> Result<RingResult, ProcedureError> {
        let ring = self.with_placement().await?.for_backup(r.map(|r| r as usize));
        let mut parts = BackupParts::new();
        let keep = |objects| {
            parts.push(objects);
            Ok::<(), ProcedureError>(())
        };
        operations::back_up(&ring, keep).await?;
        Ok(RingResult::Saved { keys: listing(&parts), file: encode(&parts).into() })
    }

    async fn restore(mut self, force: bool) -> Result<(), ProcedureError> {
        let parts =
            self.0.backup.as_ref().and_then(|file| labgob::decode::<BackupParts>(file).ok());
        let parts = parts.ok_or_else(|| ProcedureError::Refused("there is no backup".into()))?;
        let ring = self.with_placement().await?;
        let mut parts = parts.into_iter();
        operations::prepare_restore(&ring, "the ring", force).await?;
        let merged = operations::restore(&ring, || Ok::<_, ProcedureError>(parts.next())).await;
        merged.map_err(|error| ProcedureError::Unfinished(error.to_string()))
    }

    fn fail_with(&self, faults: &[MoveFailure]) -> Result<(), ProcedureError> {
        match self.0.procedure {
            RingProcedure::Replace { unmovable_files: Some(fault), .. }
                if faults.contains(&fault) =>
            {
                Err(ProcedureError::Refused("the old files cannot be moved".into()))
            }
            _ => Ok(()),
        }
    }
}

impl RingSite for SimulatedSite {
    fn connect(&mut self) -> Result<RingAccess, ProcedureError> {
        let RingCall { env, knobs, servers, listed, timeout, .. } = &self.0;
        let config = super::config(env.id(), knobs, *servers);
        Ok(RingAccess::new(env.clone(), config, lock(listed).iter().copied().collect(), *timeout))
    }

    fn unreachable(&self) -> ProcedureError {
        ProcedureError::Unfinished("no node replies".into())
    }

    fn check_file_can_change(&self) -> Result<(), ProcedureError> {
        Ok(())
    }

    fn mark_as_left(&mut self, nodes: &[NodeId]) -> Result<(), ProcedureError> {
        lock(&self.0.listed).retain(|node| !nodes.contains(node));
        Ok(())
    }

    fn show_wait(&mut self, _: &str) {}

    async fn start(&mut self, node: NodeId) -> Result<(), ProcedureError> {
        self.0.machines.start(node).await;
        Ok(())
    }

    async fn stop(&mut self, node: NodeId) -> Result<bool, ProcedureError> {
        Ok(self.0.machines.stop(node).await)
    }

    fn zone_of(&self, node: NodeId) -> u32 {
        self.0.knobs.zone_of(node)
    }

    async fn rooms(&self, nodes: Vec<NodeId>) -> BTreeMap<NodeId, u64> {
        nodes.into_iter().filter_map(|node| Some((node, (self.0.space_of)(node)?))).collect()
    }

    fn has_files(&self, node: NodeId) -> bool {
        self.0.machines.has_files(node)
    }

    fn check_files_can_move(&self, _: NodeId) -> Result<(), ProcedureError> {
        self.fail_with(&[MoveFailure::Foreseeable])
    }

    async fn set_files_aside(&mut self, node: NodeId) -> Result<(), ProcedureError> {
        self.fail_with(&[MoveFailure::Foreseeable, MoveFailure::Sudden])?;
        self.0.machines.wipe(node).await;
        Ok(())
    }
}
