//! Removes durable records from the end of a server's log.
//!
//! Raft does not tolerate every such loss: a server that forgets its vote can vote twice. So a plan
//! can ask the runner to truncate a log only if a correct system must survive that.

use super::plan_runner::PlanRunner;
use labrpc::NodeId;
use labrpc::persister;
use labrpc::sim::{DiskVersion, DiskView, SimCommand};
use labrpc::wal::Tail;
use sim_model::plan::Selector;

impl PlanRunner {
    /// Truncates the log of each of these servers that is down. If `safely` is set, skips the
    /// servers whose group may still need the records.
    pub fn truncate_log(&mut self, who: &Selector, records: u32, safely: bool) {
        let nodes = self.resolve_and_log(who).minus(self.up());
        if nodes.is_empty() {
            return self
                .report_unreached(format!("no log truncated: no server of `{who}` is down"));
        }
        for node in nodes.iter() {
            match self.truncation(node, records, safely) {
                Ok(command) => self.lab.execute(command),
                Err(why) => self.report_unreached(format!("log of {node} not truncated: {why}")),
            }
        }
    }

    fn truncation(&self, node: NodeId, records: u32, safely: bool) -> Result<SimCommand, String> {
        let (file, len) = self
            .lab
            .view(|view| log_without_last(&view.disk(node, DiskVersion::Current), records))
            .ok_or_else(|| format!("it has fewer than {records} records that can be removed"))?;
        if safely && !self.protocol.survives_truncation(self, node, &file, len) {
            return Err("its group may need the records".into());
        }
        Ok(SimCommand::Truncate { node, file, len })
    }
}

/// The name of the newest log on a disk, and its length without the last `records` records. Returns
/// `None` if fewer than `records` records follow the sealed part. That part must stay, or the
/// server refuses to start.
fn log_without_last(disk: &DiskView<'_>, records: u32) -> Option<(String, u64)> {
    let (file, salt) = persister::current_log(disk)?;
    let bytes = disk.read(&file)?;
    let (mut tail, mut starts) = (Tail::new(salt), Vec::new());
    while let (start, Some(_)) = (tail.end, tail.read_next(&bytes)) {
        // A record's mark says how much of the log was durable when the server wrote the record.
        // Sealed records precede the first sync, so their marks are 0.
        if tail.mark > 0 {
            starts.push(start);
        }
    }
    let first_lost = starts.len().checked_sub(records as usize)?;
    Some((file, *starts.get(first_lost)?))
}
