//! A running server, as its service sees it.
//!
//! A service uses a [`Node`]. Its main calls are those of the course: `start`, `state`, `snapshot`,
//! and a stream of entries to apply. Calls that the Raft core must process go into a queue, from
//! which the [driver](crate::raft::driver) takes them.

use super::Driver;
use super::mailbox::{Mailbox, ReplyFuture, lock};
use crate::raft::bugs::bug;
use crate::raft::config::Config;
use crate::raft::core::{Raft, View};
use crate::raft::extensions::membership::MembershipChange;
use crate::raft::extensions::snapshot::Incoming;
use crate::raft::ready::ProposeError;
use crate::raft::storage;
use crate::raft::storage::recovery::Recovery;
use crate::raft::storage::snapshot_store::{SnapshotStore, WholeSnapshots};
use crate::raft::types::{Entry, EntryId, Index, Membership, Role, SnapshotMeta, Term};
use bytes::Bytes;
use futures::channel::oneshot;
use labrpc::persister::RecoveryError;
use labrpc::{Env, NodeId, Time, settings};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

/// The settings of a driver. The protocol does not depend on them.
#[derive(Clone, Debug)]
pub struct DriverOptions {
    /// The maximum number of inputs between two calls of [`Raft::ready`]. 0 counts as 1, and `None`
    /// means all that are available. Small numbers expose races, and large numbers make large
    /// batches.
    pub inputs_per_ready: Option<usize>,
    /// The owner of the files. A node refuses files with another owner.
    pub identity: String,
    /// Servers that may belong to the cluster, besides its initial members. A service asks them for
    /// help if this server has lost its log, and with it the current membership.
    pub peers: Vec<NodeId>,
}

impl DriverOptions {
    /// The usual options for the owner `identity`.
    pub fn new(identity: impl Into<String>) -> DriverOptions {
        DriverOptions { inputs_per_ready: None, identity: identity.into(), peers: Vec::new() }
    }
}

/// Why a node did not start, and what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// The files on the disk are damaged or incomplete, or belong to another node, or the disk
    /// failed.
    #[error(transparent)]
    Refused(#[from] RecoveryError),
    /// The log on the disk is intact, but a record does not decode or an entry is missing.
    #[error(transparent)]
    Unreadable(#[from] storage::Unreadable),
    /// The log is intact, but the service cannot use the state that it keeps beside the log.
    #[error("{0}")]
    Service(String),
}

/// What the service must do next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// Apply this entry.
    Entry(Entry),
    /// Replace the whole state with the state in this snapshot.
    Snapshot {
        /// The last entry that the snapshot covers, and the membership there.
        meta: SnapshotMeta,
        /// The bytes that a service passed to [`Node::snapshot`], here or on another server.
        /// With a service's own store, what [`SnapshotStore::deliver`] returns.
        content: Bytes,
    },
}

/// What a server has counted since it started, for monitoring.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Totals {
    /// Entries that this server learned to be committed.
    pub committed: u64,
    /// Entries that its service has applied.
    pub applied: u64,
    /// Commands that this server refused although it led: they were too large, too many entries
    /// were uncommitted, or it was transferring its leadership.
    pub refused: u64,
    /// How many times this server learned of a leader: after an election, or after it had lost
    /// contact.
    pub leader_changes: u64,
}

/// A running Raft server. Clones refer to the same server.
#[derive(Clone)]
pub struct Node {
    me: NodeId,
    shared: Arc<Shared>,
}

/// What the service and the driver share. Neither holds a lock while it waits.
pub(crate) struct Shared {
    pub view: Mutex<View>,
    /// The membership in force, and the index of its entry.
    pub membership: Mutex<Arc<(Index, Membership)>>,
    /// The highest index that the service has applied.
    pub applied: AtomicU64,
    /// Whether to wake the driver when `applied` increases. If not, the driver reads `applied` when
    /// it wakes for another reason.
    pub wants_applied: AtomicBool,
    /// Whether Raft has asked the service for a snapshot.
    pub wants_snapshot: AtomicBool,
    pub calls: Mailbox<Call>,
    pub deliveries: Mailbox<Delivery>,
    /// The commit index with which this server started.
    pub first_commit: Index,
    /// [`Totals::refused`].
    pub refused: AtomicU64,
    /// [`Totals::leader_changes`].
    pub leader_changes: AtomicU64,
    /// Whether a simulation checks the queues, so that `queue_lengths` must be kept up to date.
    pub shows_queues: AtomicBool,
    pub queue_lengths: Mutex<QueueLengths>,
}

/// The names and lengths of a server's queues. Each task replaces its list whenever it has run.
#[derive(Default)]
pub(crate) struct QueueLengths {
    pub of_driver: Vec<(&'static str, usize)>,
    pub of_service: Vec<(&'static str, usize)>,
}

/// A call from the service.
pub(crate) enum Call {
    Start(Bytes, oneshot::Sender<Result<EntryId, ProposeError>>),
    Read(oneshot::Sender<Result<Index, ProposeError>>),
    FollowerRead(oneshot::Sender<Result<Index, ProposeError>>),
    Snapshot(Index, Bytes),
    /// With a time, the new voters must have answered since then.
    ChangeMembership(
        MembershipChange,
        Option<Time>,
        oneshot::Sender<Result<EntryId, ProposeError>>,
    ),
    Transfer(NodeId),
    /// See [`Node::entries_after`].
    Entries(EntryId, oneshot::Sender<Vec<Entry>>),
    /// From the task that reads the archive.
    SegmentLoaded(EntryId, Option<Vec<Entry>>),
}

/// The calls that the core has not answered yet, by the id that the driver gave them.
#[derive(Default)]
pub(crate) struct PendingCalls {
    pub last_id: u64,
    pub proposals: BTreeMap<u64, oneshot::Sender<Result<EntryId, ProposeError>>>,
    pub reads: BTreeMap<u64, oneshot::Sender<Result<Index, ProposeError>>>,
}

impl Node {
    /// Reads the disk and starts the server. The server runs until its process or its simulated
    /// boot ends. It stops itself if a write to the disk fails.
    ///
    /// # Errors
    /// [`BootError`], if the disk fails, or if the server must not use the files on it.
    pub async fn boot(env: Env, config: Config, options: DriverOptions) -> Result<Node, BootError> {
        let recovery = Recovery::read(&env, config, options).await?;
        let files = recovery.snapshots();
        let mut contents = BTreeMap::new();
        let last = recovery.saved.snapshot.as_ref().map(|meta| meta.last);
        if let Some(last) = last {
            contents.insert(last, Bytes::from(files.read(storage::snapshot_id(last)).await?));
        }
        files.remove_others(last.map(storage::snapshot_id)).await.map_err(RecoveryError::from)?;
        let store = WholeSnapshots::new(recovery.config.clone(), files, contents);
        Ok(Node::start_with(env, recovery, Box::new(store), None))
    }

    /// Starts a server whose snapshots are in `store`. The store must have the snapshot that the
    /// log names. `incoming` is a snapshot of which the store has received a part before this boot.
    pub fn start_with(
        env: Env,
        Recovery { config, options, persister, saved }: Recovery,
        store: Box<dyn SnapshotStore>,
        incoming: Option<Incoming>,
    ) -> Node {
        let config = config.tuned(&env.tuning());
        let mut raft = Raft::new(config.clone(), saved, env.now(), env.rng("raft"));
        raft.tuning = env.tuning();
        raft.has_errand_runner = true;
        raft.volatile.incoming = incoming;
        // A peer that has forgotten its vote or its log must not take part (thesis 3.8).
        if !bug!(raft, OutdatedPeersHeard) {
            env.refuse_outdated_peers();
        }
        bug!(raft, BootNumberTrusted => env.plant_boot_number_bug());
        let shared = Arc::new(Shared {
            view: Mutex::new(raft.view()),
            membership: Mutex::new(Arc::new(raft.volatile.memberships.latest().clone())),
            applied: AtomicU64::new(0),
            wants_applied: AtomicBool::new(false),
            wants_snapshot: AtomicBool::new(false),
            calls: Mailbox::new(),
            deliveries: Mailbox::new(),
            first_commit: raft.view().commit,
            refused: AtomicU64::new(0),
            leader_changes: AtomicU64::new(0),
            shows_queues: AtomicBool::new(settings::EXPECT_REST.get(&raft.tuning).is_some()),
            queue_lengths: Mutex::default(),
        });
        let driver =
            Driver::new(raft, shared.clone(), persister, store, config, options, env.clone());
        env.spawn(driver.run());
        Node { me: env.id(), shared }
    }

    /// Appends a command to the log, if this server leads. Returns the id of the entry, which may
    /// never be committed. The entry is committed when the service receives an entry with this id.
    /// If the service receives another entry at this index, the command is lost. If the service
    /// receives a snapshot that covers this index, the outcome stays unknown.
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`], [`ProposeError::Busy`] or [`ProposeError::TooLarge`]: the log
    /// is unchanged.
    pub async fn start(&self, command: Bytes) -> Result<EntryId, ProposeError> {
        self.start_owned(command).await
    }

    /// [`Node::start`] as a future that does not borrow the node. The call is made at once, even if
    /// the future is never polled.
    pub fn start_owned(&self, command: Bytes) -> ReplyFuture<EntryId> {
        let (sender, reply) = oneshot::channel();
        self.call(Call::Start(command, sender));
        ReplyFuture(reply)
    }

    /// Waits until the state of the service includes everything that was committed when this call
    /// started. Then a read of that state is linearizable. Returns the index of the read, which the
    /// service has applied (thesis 6.4).
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`]; without no-ops also [`ProposeError::NoEntryOfTerm`].
    pub async fn read(&self) -> Result<Index, ProposeError> {
        self.read_owned().await
    }

    /// [`Node::read`] as a future that does not borrow the node. The call is made at once, even if
    /// the future is never polled.
    pub fn read_owned(&self) -> ReplyFuture<Index> {
        let (sender, reply) = oneshot::channel();
        self.call(Call::Read(sender));
        ReplyFuture(reply)
    }

    /// Like [`Node::read_owned`], but a follower can read too: it asks its leader for the index.
    /// The call fails with [`ProposeError::NotLeader`] if no leader replies in time, or if the
    /// entries up to that index do not arrive in time.
    pub fn follower_read(&self) -> ReplyFuture<Index> {
        let (sender, reply) = oneshot::channel();
        self.call(Call::FollowerRead(sender));
        ReplyFuture(reply)
    }

    /// The current term, and whether this server believes that it leads.
    #[inline]
    pub fn state(&self) -> (Term, bool) {
        let view = self.view();
        (view.term, view.role == Role::Leader)
    }

    /// The state that observers see.
    pub fn view(&self) -> View {
        *lock(&self.shared.view)
    }

    /// What this server has counted since it started.
    pub fn totals(&self) -> Totals {
        let view = self.view();
        let shared = &self.shared;
        let since_start = |index: Index| index.0.saturating_sub(shared.first_commit.0);
        Totals {
            committed: since_start(view.commit),
            applied: since_start(view.applied),
            refused: shared.refused.load(Ordering::Relaxed),
            leader_changes: shared.leader_changes.load(Ordering::Relaxed),
        }
    }

    /// Provides a snapshot of the service's state at `index`, so that the log up to there can be
    /// compacted. Has no effect if this server already has a snapshot at `index` or later.
    pub fn snapshot(&self, index: Index, content: Bytes) {
        self.call(Call::Snapshot(index, content));
    }

    /// True once for each follower that would gain from a snapshot of the current state. The task
    /// that polls [`Node::poll_deliver`] wakes for it. Only with [`Config::transfer_log_bytes`].
    #[inline]
    pub fn take_snapshot_request(&self) -> bool {
        let wanted = &self.shared.wants_snapshot;
        wanted.load(Ordering::Relaxed) && wanted.swap(false, Ordering::Relaxed)
    }

    /// Reports that the service has applied everything up to `index`.
    pub fn applied(&self, index: Index) {
        // The driver sets `wants_applied` and then reads `applied`. Here the order is the opposite,
        // so at least one side sees the other's change.
        self.shared.applied.fetch_max(index.0, Ordering::SeqCst);
        if self.shared.wants_applied.swap(false, Ordering::SeqCst) {
            self.shared.calls.wake();
        }
    }

    /// Adds, promotes or removes one server, if this server leads. The new membership is in force
    /// at once, and permanent when its entry is committed. Returns the id of that entry.
    ///
    /// # Errors
    /// [`ProposeError`]: the membership is unchanged.
    pub async fn propose_membership_change(
        &self,
        change: MembershipChange,
    ) -> Result<EntryId, ProposeError> {
        self.change_membership(change, None).await
    }

    async fn change_membership(
        &self,
        change: MembershipChange,
        asked_at: Option<Time>,
    ) -> Result<EntryId, ProposeError> {
        let (sender, reply) = oneshot::channel();
        self.call(Call::ChangeMembership(change, asked_at, sender));
        ReplyFuture(reply).await
    }

    /// The membership in force on this server, and the index of its entry. The membership is
    /// permanent when that entry is committed.
    pub fn membership(&self) -> Arc<(Index, Membership)> {
        lock(&self.shared.membership).clone()
    }

    /// Makes the next change towards a cluster of exactly these voters, if this server leads.
    /// Returns true when the cluster has these voters and this membership is committed. Until then,
    /// call this function again.
    ///
    /// # Errors
    /// [`ProposeError`]: this call has changed nothing.
    pub async fn reconcile_membership(&self, voters: &[NodeId]) -> Result<bool, ProposeError> {
        self.reconcile_since(voters, None).await
    }

    /// Like [`Node::reconcile_membership`]. With `asked_at`, only servers that have answered a
    /// later heartbeat count as reachable. So the caller must repeat a change of the voters.
    pub(crate) async fn reconcile_since(
        &self,
        voters: &[NodeId],
        asked_at: Option<Time>,
    ) -> Result<bool, ProposeError> {
        let view = self.view();
        if view.role != Role::Leader {
            return Err(ProposeError::NotLeader(view.leader));
        }
        if let Some(change) = self.membership().1.next_change(voters, self.me) {
            return self.change_membership(change, asked_at).await.map(|_| false);
        }
        // The read confirms that this server still leads.
        let index = self.read().await?;
        let (since, membership) = &*self.membership();
        Ok(*since <= index && membership.next_change(voters, self.me).is_none())
    }

    /// The first entries after `prev`, committed or not. None if the log lacks `prev`.
    pub(crate) async fn entries_after(&self, prev: EntryId) -> Vec<Entry> {
        let (sender, reply) = oneshot::channel();
        self.call(Call::Entries(prev, sender));
        reply.await.unwrap_or_default()
    }

    /// Starts to transfer leadership to `to`, if this server leads. The transfer may fail.
    pub fn transfer(&self, to: NodeId) {
        self.call(Call::Transfer(to));
    }

    /// Where the service writes the lengths of its queues, if a simulation checks them.
    pub(crate) fn shown_queues(&self) -> Option<&Mutex<QueueLengths>> {
        self.shared.shows_queues.load(Ordering::Relaxed).then_some(&self.shared.queue_lengths)
    }

    /// The lengths that were shown last. The first call makes the server show them from now on.
    #[cfg(feature = "sim")]
    pub(crate) fn watch_queues(&self) -> Vec<(&'static str, usize)> {
        if !self.shared.shows_queues.swap(true, Ordering::Relaxed) {
            self.shared.deliveries.wake();
        }
        let shown = lock(&self.shared.queue_lengths);
        let mut all = [&shown.of_driver[..], &shown.of_service].concat();
        all.sort_unstable();
        all
    }

    /// Waits for the next entry or snapshot to apply. Only one task may call this function.
    pub async fn deliver(&self) -> Delivery {
        poll_fn(|context| self.poll_deliver(context)).await
    }

    /// Polls [`Node::deliver`]. The task also wakes when this server gains or loses leadership,
    /// which [`Node::state`] shows.
    pub fn poll_deliver(&self, context: &mut Context<'_>) -> Poll<Delivery> {
        self.shared.deliveries.poll(context)
    }

    /// Whether the task that polled [`Node::poll_deliver`] last need not poll again.
    pub(crate) fn has_no_delivery(&self) -> bool {
        self.shared.deliveries.is_idle()
    }

    fn call(&self, call: Call) {
        self.shared.calls.change(|calls| calls.push_back(call));
    }
}
