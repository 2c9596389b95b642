//! How a starting server replaces damaged files with a checkpoint from its group. Until it has
//! one, it takes no part in Raft, as if it were down. (Alagappan et al., *Protocol-Aware Recovery
//! for Consensus-Based Storage*, 2018.)
//!
//! # A damaged state
//!
//! What a server has promised is in its log: its term, its vote and its entries. Its state is only
//! a result of committed entries, so any checkpoint that reaches the start of the log will do.
//!
//! # A damaged log
//!
//! The server has forgotten its promises, and others may still rely on them. So it asks the leader
//! to commit a new entry, the *barrier*, and starts from a checkpoint that covers this entry. The
//! barrier is created after the last forgotten promise, and a majority stores it without the help
//! of this server. That settles each kind of promise:
//!
//! * **Acknowledged entries.** Those that are or can still be committed precede the barrier in its
//!   leader's log, so the checkpoint covers them.
//! * **A vote up to the term of the checkpoint.** The server ignores candidates of earlier terms.
//!   In that term itself, every candidate's log is less up-to-date than the checkpoint (§5.4.1).
//! * **A vote in a later term.** Its candidate lacks the barrier, so the majority that has the
//!   barrier votes against it. It cannot win, even if this server votes again in that term.

use super::files::Files;
use super::stored::Stored;
use crate::engine::MemoryEngine;
use crate::raft::{
    BootError, DriverOptions, EntryId, Index, ReceivedChunk, Recovery, SnapshotMeta,
};
use crate::rsm::bugs::bug;
use crate::rsm::download::Download;
use labrpc::persister::RecoveryError;
use labrpc::{Env, Event, NodeId, lock};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A repair fails if the group sends nothing for this long.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct Repair<'a> {
    pub env: &'a Env,
    pub files: &'a Arc<Mutex<Files>>,
    /// The servers that may belong to the group, according to the settings.
    pub peers: BTreeSet<NodeId>,
}

impl Repair<'_> {
    /// Gets a checkpoint that fits an intact log. `why` says what is damaged.
    pub async fn replace_state(
        &self,
        why: &str,
        log: &Recovery,
    ) -> Result<(Stored, SnapshotMeta), BootError> {
        self.env.emit(&Event::RepairStarted { why: why.into() });
        let base = log.saved().base();
        let last = log.saved().last();
        if base == EntryId::ZERO {
            // The log still has every entry.
            return Ok((Stored::latest(MemoryEngine::default(), None)?, SnapshotMeta::default()));
        }
        let memberships = [last, base].map(|id| log.membership_at(id));
        let members = memberships.into_iter().flatten().flat_map(|it| it.members());
        let covers =
            if bug!(in self.env.tuning(), RepairFromLaggingPeer) { Index(1) } else { base.index };
        self.receive(why, self.download(members, covers)).await
    }

    /// Replaces a lost log, and the state with it. The old log stays until the last step, so after
    /// a crash the repair starts again.
    pub async fn replace_log(&self, why: &str, options: &DriverOptions) -> Result<(), BootError> {
        self.env.emit(&Event::LogLost { why: why.into() });
        let mut download = self.download(std::iter::empty(), Index(1));
        if !bug!(lock(self.files), RepairWithoutBarrier)
            && download.cover_new_entry().await.is_err()
        {
            return Err(BootError::Service(format!(
                "{why}. The disk lost data that it had confirmed. A repair needs a majority of the \
                 group without this node, and none has answered. If there are such servers, start \
                 them and then this one. Otherwise restore a backup"
            )));
        }
        let (_, snapshot) = self.receive(why, download).await?;
        Ok(Recovery::replace_log(self.env, options, snapshot).await.map_err(RecoveryError::from)?)
    }

    fn download(&self, members: impl Iterator<Item = NodeId>, covers: Index) -> Download {
        let mut servers = self.peers.clone();
        servers.extend(members);
        servers.remove(&self.env.id());
        Download::new(self.env.clone(), servers.into_iter().collect(), covers, PATIENCE)
    }

    async fn receive(
        &self,
        why: &str,
        mut download: Download,
    ) -> Result<(Stored, SnapshotMeta), BootError> {
        loop {
            let chunk = download.next_chunk().await.map_err(|error| {
                BootError::Service(format!(
                    "{why}, and {error}. Start another server of the group and then this one, or \
                     restore a backup"
                ))
            })?;
            let meta = chunk.snapshot;
            let offset = chunk.offset;
            let done = chunk.done;
            let data = chunk.data;
            let chunk = ReceivedChunk { snapshot: meta.last, offset, done, data };
            let receive = move |files: &mut Files| files.receive(&chunk);
            if let Some(stored) = super::run_job(self.env, self.files, receive).await? {
                return Ok((stored, meta));
            }
        }
    }
}
