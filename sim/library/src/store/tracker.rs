//! Reads the disk of a store for the checks.

use super::{LogRecord, StoredEntry, decode, identity};
use crate::service::snapshot_for_checks;
use labrpc::persister::{Directory, current_log, read_records};
use labrpc::sim::DiskView;
use labrpc::{Index, NodeId, wal};
use sim_model::system::{
    DiskPart, DiskSummary, DiskTracker, DurableChange, Recovered, append_changes,
};

/// The state that a server recovers from this disk.
///
/// # Errors
/// If the disk is damaged, or if neither its log nor its snapshot has some entries.
pub fn recover(node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
    let batches = read_records(disk, &identity(node)).map_err(|error| error.to_string())?;
    let mut state = Recovered::default();
    replay(&mut state, batches.unwrap_or_default().iter(), &mut Vec::new())?;
    Ok(state)
}

fn replay<'a>(
    state: &mut Recovered,
    batches: impl Iterator<Item = &'a [u8]>,
    changes: &mut Vec<DurableChange>,
) -> Result<(), String> {
    let mut purged = Index(0);
    for batch in batches {
        for record in decode(batch)? {
            let DiskSummary { snapshot: stored @ (covered, _), last: (last, _), .. } =
                state.summary();
            let change = match record {
                LogRecord::Vote(term, vote, _) => DurableChange::HardState { term, vote },
                LogRecord::Entry(StoredEntry { id: (index, term), payload, .. })
                    if index > covered =>
                {
                    DurableChange::Entry { index, term, content: payload }
                }
                LogRecord::Truncate(from) if from.max(covered.next()) <= last => {
                    DurableChange::Truncated { from: from.max(covered.next()) }
                }
                // Entry 0 has no effect on the state.
                LogRecord::Snapshot(snapshot) if snapshot.last.0.max(covered) == Index(0) => {
                    continue;
                }
                LogRecord::Snapshot(snapshot) => {
                    let ((index, term), content) =
                        (snapshot.last, snapshot_for_checks(snapshot.state));
                    DurableChange::Snapshot { index, term, content }
                }
                LogRecord::Purge((index, _)) => {
                    purged = index;
                    continue;
                }
                LogRecord::Commit(_) | LogRecord::Entry(_) | LogRecord::Truncate(_) => continue,
            };
            // The same snapshot again leaves the log as it is, although the log lacks its entry.
            let is_repeated = matches!(&change, DurableChange::Snapshot { index, term, .. } if (*index, *term) == stored);
            let kept = if is_repeated { std::mem::take(&mut state.entries) } else { Vec::new() };
            state.apply(&change);
            state.entries.extend(kept);
            changes.push(change);
        }
    }
    let (covered, _) = state.summary().snapshot;
    if purged > covered {
        return Err(format!(
            "the log is purged up to {purged}, but the snapshot ends at {covered}"
        ));
    }
    Ok(())
}

/// Follows the disk of a store, and reads each record once.
pub struct StoreTracker {
    node: NodeId,
    state: Recovered,
    /// The file of the log, and how far it is read.
    read: Option<(String, wal::Tail)>,
}

impl StoreTracker {
    /// A tracker for the empty disk of this server.
    pub fn new(node: NodeId) -> StoreTracker {
        StoreTracker { node, state: Recovered::default(), read: None }
    }
}

impl DiskTracker for StoreTracker {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        if let (Some((file, tail)), DiskPart::File(_)) = (&mut self.read, what) {
            let bytes = disk.content(file).unwrap_or_default();
            return replay(&mut self.state, std::iter::from_fn(|| tail.read_next(&bytes)), changes);
        }
        self.read = None;
        let found = recover(self.node, disk)?;
        append_changes(&self.state, &found, changes);
        self.state = found;
        self.read = current_log(disk).and_then(|(file, salt)| {
            let tail = wal::scan(&disk.content(&file)?, salt).ok()?.tail;
            Some((file, tail))
        });
        Ok(())
    }

    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String> {
        recover(self.node, disk).map(|found| found.summary())
    }
}

#[test]
fn a_repeated_snapshot_keeps_the_later_entries() {
    let id = |index| (Index(index), labrpc::Term(1));
    let (meta, state, extra) = Default::default();
    let snapshot = LogRecord::Snapshot(super::StoredSnapshot { last: id(1), meta, state });
    let entry = StoredEntry { id: id(2), payload: labrpc::EntryPayload::Noop, extra };
    let batch = crate::encode(&vec![snapshot.clone(), LogRecord::Entry(entry), snapshot]);
    let mut found = Recovered::default();
    replay(&mut found, std::iter::once(&batch[..]), &mut Vec::new()).unwrap();
    assert_eq!(found.summary().last, id(2));
}
