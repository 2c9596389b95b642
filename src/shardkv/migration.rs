//! The background work of a group's leader:
//!
//! * ask the shard controller for the next configuration;
//! * fetch the incoming shards from their previous owners;
//! * tell the previous owners to delete their copies.
//!
//! The replicated state determines all of this work. A task exists as long as the state requires
//! it, so a new leader continues the work of the previous one, even after a restart from a
//! snapshot. Start reading at `Migration::required_tasks`, which derives the tasks from the state,
//! and at `Migration::start`, which runs one of them.
//!
//! The requests themselves are in `migration/`: `poller.rs` talks to the controller, and
//! `source.rs` to a shard's previous owner.

pub(super) mod clocks;
mod poller;
pub(super) mod reconciler;
pub(super) mod source;

use self::poller::ConfigPoller;
use self::source::{SourceClient, backoff};
use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::GroupCommand;
use super::server_config::MIGRATION_KINDS;
use super::settings::{GroupSettings, MAX_PIECE};
use super::shard::ShardSource;
use crate::gauge;
use crate::pacing::{Pace, SMALLEST_PIECE, TransferLog, longest_crossing};
use crate::rsm::servers::SharedServers;
use crate::rsm::{Kinds, Reconciler, RetryPolicy, ServiceClerk, StateMachine};
use crate::shardmaster::{self, ConfigNum, GroupId, ShardId};
use futures::StreamExt;
use futures::future::{AbortHandle, Abortable, BoxFuture};
use futures::stream::FuturesUnordered;
use labrpc::settings;
use labrpc::{Env, NodeId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::task::{Context, Poll};
use std::time::Duration;

/// Maximum number of deletions in flight per source group. The limit is per group, so that a dead
/// group does not delay deletions in others.
const MAX_DELETIONS: usize = 4;

/// Intervals and limits of the migration.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The interval between queries for the next configuration.
    pub poll_interval: Duration,
    /// Maximum number of pieces in flight per source group, on the network or in the log. The
    /// window times [`GroupSettings::piece`] bounds the speed of a migration, and the delay of
    /// other traffic. About 1.5 times the bandwidth-delay product saturates the network.
    pub window: usize,
    /// The first back-off after a group could not answer.
    pub backoff: Duration,
    /// For requests to other groups and to the controller. After each missed deadline, the timeout
    /// of a single attempt doubles, up to the deadline. With a fixed timeout, requests to a slow
    /// group would never succeed.
    pub retry_policy: RetryPolicy,
}

impl Default for Timing {
    /// Suits a local network.
    fn default() -> Timing {
        let retry_policy = RetryPolicy {
            deadline: Duration::from_secs(2),
            attempt_timeout: Duration::from_millis(250),
            ..RetryPolicy::default()
        };
        Timing {
            poll_interval: Duration::from_millis(100),
            window: 8,
            backoff: Duration::from_millis(30),
            retry_policy,
        }
    }
}

impl Timing {
    /// Doubles the timeout of a single attempt, after a missed deadline.
    fn extend_attempts<M: StateMachine>(&mut self, clerk: &mut ServiceClerk<M>) {
        self.retry_policy.attempt_timeout =
            (self.retry_policy.attempt_timeout * 2).min(self.retry_policy.deadline);
        clerk.set_retry_policy(self.retry_policy);
    }
}

/// A unit of work that the replicated state requires.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Task {
    /// Read the configuration after this one.
    NextConfig(ConfigNum),
    /// Fetch the piece of a shard at this offset, in this configuration. The order of the fields
    /// sorts the pieces of a shard by offset.
    FetchPiece(ShardId, ConfigNum, u64, ShardSource),
    /// Have the source of a received shard delete its copy.
    DeleteSource(ShardId, ShardSource),
}

/// The progress of a task.
enum Stage {
    /// Waiting for another group or for the controller.
    Running(AbortHandle),
    /// Finished, with a command for the log.
    Ready(GroupCommand),
    /// The command was proposed.
    InLog,
}

/// Limits the number of tasks per source group.
struct GroupLimit {
    limit: usize,
    counts: BTreeMap<GroupId, usize>,
}

impl GroupLimit {
    fn new(limit: usize) -> GroupLimit {
        GroupLimit { limit, counts: BTreeMap::new() }
    }

    /// Counts one more task for the source's group. Returns false if the group then exceeds the
    /// limit.
    fn admits(&mut self, source: &ShardSource) -> bool {
        let count = self.counts.entry(source.group).or_default();
        *count += 1;
        *count <= self.limit
    }
}

/// The result of a running task.
struct Completed {
    task: Task,
    /// The group that answered; `None` for the shard controller.
    group: Option<GroupId>,
    /// The leader of that group.
    leader: NodeId,
    /// To be proposed to the log.
    command: GroupCommand,
    /// The duration of the last attempt.
    round_trip: Option<Duration>,
}

impl Completed {
    fn new<M: StateMachine>(
        task: Task,
        group: Option<GroupId>,
        clerk: &ServiceClerk<M>,
        command: GroupCommand,
    ) -> Completed {
        let leader = clerk.presumed_leader();
        let round_trip = clerk.round_trip();
        Completed { task, group, leader, command, round_trip }
    }
}

/// Describes a transfer in progress messages.
struct ShardFetch(ShardId, GroupId);

impl fmt::Display for ShardFetch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fetching shard {} from group {}", self.0.0, self.1.0)
    }
}

/// The part of the reconciler that moves shards.
pub(super) struct Migration {
    env: Env,
    config: GroupSettings,
    timing: Timing,
    masters: SharedServers,
    /// This server's term if it is the leader.
    term: Option<Term>,
    running: FuturesUnordered<Abortable<BoxFuture<'static, Completed>>>,
    stages: BTreeMap<Task, Stage>,
    /// [`ShardKv::work_fingerprint`] when `stages` was last compared with the state.
    aligned: Option<[u64; 3]>,
    /// The sizes of the encoded shards, known after the first piece.
    totals: BTreeMap<(ShardId, ConfigNum), u64>,
    /// The last known leader of each group and of the shard controller (`None`). Kept across terms.
    leaders: BTreeMap<Option<GroupId>, NodeId>,
    /// How many times this leader fetched a whole shard without success, most likely because the
    /// shard could not be decoded. Such shards are fetched last, and with increasing back-off: a
    /// frozen shard never changes.
    failed_fetches: BTreeMap<(ShardId, ConfigNum), u32>,
    /// The round trips of large pieces from each group.
    paces: BTreeMap<GroupId, Pace>,
    logs: BTreeMap<ShardId, TransferLog<ShardFetch>>,
}

impl Migration {
    pub(super) fn new(
        env: Env,
        settings: GroupSettings,
        timing: Timing,
        masters: SharedServers,
    ) -> Migration {
        let config = GroupSettings { piece: settings.piece.clamp(1, MAX_PIECE), ..settings };
        Migration {
            env,
            config,
            timing,
            masters,
            term: None,
            running: FuturesUnordered::new(),
            stages: BTreeMap::new(),
            aligned: None,
            totals: BTreeMap::new(),
            leaders: BTreeMap::new(),
            failed_fetches: BTreeMap::new(),
            paces: BTreeMap::new(),
            logs: BTreeMap::new(),
        }
    }

    /// The tasks that the state requires, within the limits.
    fn required_tasks(&self, machine: &ShardKv) -> BTreeSet<Task> {
        let num = machine.current().num;
        let mut tasks = BTreeSet::new();
        let mut deletions = GroupLimit::new(self.max_deletions());
        for (shard, source) in
            machine.awaiting_delete().filter(|(_, source)| deletions.admits(source))
        {
            tasks.insert(Task::DeleteSource(shard, source.clone()));
        }
        let mut incoming: Vec<_> = machine.incoming().collect();
        bug!(self, MigrationTaskLost => incoming.retain(|_| self.leaders.contains_key(&None)));
        let buffered = self.buffered_shards();
        let priority =
            |shard: &ShardId| (self.failed_fetches.get(&(*shard, num)), !buffered.contains(shard));
        incoming.sort_by_key(|(shard, ..)| priority(shard));
        self.add_fetches(&mut tasks, num, &incoming);
        bug!(self, NonMemberStopsPolling => if machine.is_non_member() { return tasks });
        if machine.incoming().next().is_none() {
            tasks.insert(Task::NextConfig(num));
        }
        tasks
    }

    /// Fills the window of each source group with pieces of these shards, from these offsets on.
    fn add_fetches(
        &self,
        tasks: &mut BTreeSet<Task>,
        num: ConfigNum,
        incoming: &[(ShardId, &ShardSource, u64)],
    ) {
        let mut fetches = GroupLimit::new(self.timing.window);
        let piece = self.config.piece;
        // A large piece stays in the window once it is requested, so that it is not sent twice.
        for task in self.stages.keys().filter(|_| piece >= SMALLEST_PIECE) {
            if let Task::FetchPiece(shard, config, offset, source) = task
                && *config == num
                && !self.failed_fetches.contains_key(&(*shard, num))
                && let Some((.., received)) = incoming.iter().find(|(of, ..)| of == shard)
                && offset.checked_sub(*received).is_some_and(|ahead| ahead.is_multiple_of(piece))
                && fetches.admits(source)
            {
                tasks.insert(task.clone());
            }
        }
        for &(shard, source, mut offset) in incoming {
            let total = self.totals.get(&(shard, num)).copied().unwrap_or(0);
            loop {
                let task = Task::FetchPiece(shard, num, offset, source.clone());
                if !tasks.contains(&task) && !fetches.admits(source) {
                    break;
                }
                tasks.insert(task);
                // The size of the shard is unknown until a piece has arrived, so there is only one
                // task until then. After a failed fetch, the first piece must arrive again.
                if offset + piece >= total || self.is_backing_off(shard, num, offset) {
                    break;
                }
                offset += piece;
            }
        }
    }

    /// Logs how much of each shard the group has applied.
    fn log_progress(&mut self, machine: &ShardKv) {
        for (shard, mut log) in std::mem::take(&mut self.logs) {
            if let Some((.., received)) = machine.incoming().find(|(of, ..)| *of == shard) {
                log.advance(&self.env, received);
                self.logs.insert(shard, log);
            } else {
                let total = self.totals.get(&(shard, machine.current().num));
                if let Some(total) = total {
                    log.advance(&self.env, *total);
                }
                log.finish(&self.env);
            }
        }
    }

    /// True if `offset` is 0, the last fetch of the shard failed, and the first piece has not
    /// arrived again.
    fn is_backing_off(&self, shard: ShardId, num: ConfigNum, offset: u64) -> bool {
        let is_first_piece =
            |task: &Task| matches!(task, Task::FetchPiece(of, _, 0, _) if *of == shard);
        let has_arrived = |stage: &Stage| matches!(stage, Stage::Ready(_) | Stage::InLog);
        let failed = offset == 0 && self.failed_fetches.contains_key(&(shard, num));
        failed
            && !self.stages.iter().any(|(task, stage)| is_first_piece(task) && has_arrived(stage))
    }

    /// Called when all proposed commands are applied or lost. Tasks in the log start again if the
    /// state still requires them. If the last piece of a shard was proposed and the shard is still
    /// incoming, the fetch failed: the shard could not be decoded, or a piece was lost.
    fn on_log_drained(&mut self, machine: &ShardKv) {
        let num = machine.current().num;
        for (shard, ..) in machine.incoming() {
            let total = self.totals.get(&(shard, num)).copied().unwrap_or(u64::MAX);
            let is_last_piece = |(task, stage): (&Task, &Stage)| match (task, stage) {
                (Task::FetchPiece(of, _, at, _), Stage::InLog) => {
                    *of == shard && *at + self.config.piece >= total
                }
                _ => false,
            };
            if self.stages.iter().any(is_last_piece) {
                *self.failed_fetches.entry((shard, num)).or_default() += 1;
            }
        }
        self.stages.retain(|_, stage| !matches!(stage, Stage::InLog));
    }

    /// Shards with pieces that have arrived but are not applied yet. These shards come first,
    /// because the limits apply to all pieces: an arrived piece beyond the limit would be dropped.
    fn buffered_shards(&self) -> BTreeSet<ShardId> {
        let buffered = |(task, stage): (&Task, &Stage)| match (task, stage) {
            (Task::FetchPiece(shard, ..), Stage::Ready(_) | Stage::InLog) => Some(*shard),
            _ => None,
        };
        self.stages.iter().filter_map(buffered).collect()
    }

    /// Aborts the tasks that the state no longer requires, and starts the missing ones.
    fn align_tasks(&mut self, machine: &ShardKv) {
        // This function runs after every log entry, and most entries do not change the work.
        let fingerprint = Some(machine.work_fingerprint());
        if std::mem::replace(&mut self.aligned, fingerprint) == fingerprint {
            return;
        }
        let num = machine.current().num;
        self.failed_fetches.retain(|(_, config), _| *config == num);
        self.log_progress(machine);
        let required = self.required_tasks(machine);
        self.stages.retain(|task, stage| {
            let keep = required.contains(task);
            if let (false, Stage::Running(handle)) = (keep, stage) {
                handle.abort();
            }
            keep
        });
        self.totals.retain(|(_, config), _| *config == num);
        for task in required {
            if !self.stages.contains_key(&task) {
                if let Task::FetchPiece(shard, .., source) = &task {
                    let start = || TransferLog::start(&self.env, ShardFetch(*shard, source.group));
                    self.logs.entry(*shard).or_insert_with(start);
                }
                let (handle, registration) = AbortHandle::new_pair();
                let running = self.start(task.clone(), machine.current().shards.len());
                self.running.push(Abortable::new(running, registration));
                self.stages.insert(task, Stage::Running(handle));
            }
        }
        if gauge::are_checked(&self.env.tuning()) {
            self.check_gauges();
        }
    }

    fn check_gauges(&self) {
        let mut fetches = BTreeMap::new();
        let mut deletions = BTreeMap::new();
        for task in self.stages.keys() {
            match task {
                Task::FetchPiece(.., source) => *fetches.entry(source.group).or_default() += 1,
                Task::DeleteSource(_, source) => *deletions.entry(source.group).or_default() += 1,
                Task::NextConfig(_) => {}
            }
        }
        let most = |counts: BTreeMap<GroupId, u64>| counts.into_values().max().unwrap_or(0);
        gauge::check("window", "pieces from one group", most(fetches), self.timing.window as u64);
        let bound = self.max_deletions() as u64;
        gauge::check("shard_deletions", "deletions at one group", most(deletions), bound);
    }

    fn max_deletions(&self) -> usize {
        settings::SHARD_DELETIONS.limit(&self.env.tuning(), MAX_DELETIONS)
    }

    /// Takes the commands that are ready for the log. The state machine accepts the pieces of a
    /// shard only in order, so a piece waits for all pieces before it.
    fn take_ready(&mut self) -> Vec<GroupCommand> {
        let mut commands = Vec::new();
        let mut blocked = None;
        for (task, stage) in self.stages.iter_mut() {
            match (task, &stage) {
                (Task::FetchPiece(shard, ..), _) if blocked == Some(*shard) => {}
                (_, Stage::Ready(_)) => {
                    if let Stage::Ready(command) = std::mem::replace(stage, Stage::InLog) {
                        commands.push(command);
                    }
                }
                (Task::FetchPiece(shard, ..), Stage::Running(_)) => blocked = Some(*shard),
                _ => {}
            }
        }
        commands
    }

    fn start(&self, task: Task, shard_count: usize) -> BoxFuture<'static, Completed> {
        match task.clone() {
            Task::NextConfig(num) => {
                let mut poller = ConfigPoller {
                    env: self.env.clone(),
                    config: self.config,
                    clerk: self.clerk(None, self.masters.clone(), shardmaster::KINDS),
                    timing: self.timing,
                };
                Box::pin(async move {
                    let command =
                        GroupCommand::AdoptConfig(poller.wait_for(num.next(), shard_count).await);
                    Completed::new(task, None, &poller.clerk, command)
                })
            }
            Task::FetchPiece(shard, config, offset, source) => {
                let group = Some(source.group);
                let mut source = self.fetch_client(source);
                let backoff = self.fetch_backoff(shard, config, offset);
                Box::pin(async move {
                    if let Some(backoff) = backoff {
                        source.env.sleep(backoff).await;
                    }
                    let command = source.fetch(shard, config, offset).await;
                    Completed::new(task, group, &source.clerk, command)
                })
            }
            Task::DeleteSource(shard, source) => {
                let group = Some(source.group);
                let config = source.config;
                let mut source = self.source_client(source);
                Box::pin(async move {
                    source.delete(shard).await;
                    let command = GroupCommand::ConfirmDeletion { shard, config };
                    Completed::new(task, group, &source.clerk, command)
                })
            }
        }
    }

    /// A client of another group, or of the controller (`None`), that starts with the last known
    /// leader.
    fn clerk<M: StateMachine>(
        &self,
        group: Option<GroupId>,
        servers: impl Into<SharedServers>,
        kinds: Kinds,
    ) -> ServiceClerk<M> {
        let mut clerk =
            ServiceClerk::new(self.env.clone(), servers, kinds, self.timing.retry_policy);
        if let Some(leader) = self.leaders.get(&group) {
            clerk.presume_leader(*leader);
        }
        clerk
    }

    fn source_client(&self, source: ShardSource) -> SourceClient {
        SourceClient {
            env: self.env.clone(),
            config: self.config,
            clerk: self.clerk(Some(source.group), source.servers.clone(), MIGRATION_KINDS),
            master: self.clerk(None, self.masters.clone(), shardmaster::KINDS),
            source,
            timing: self.timing,
        }
    }

    /// Creates a client for fetching a piece. For large pieces, its timeout is based on how long
    /// earlier pieces took or, before the first one, on how long a slow link would take.
    fn fetch_client(&self, source: ShardSource) -> SourceClient {
        let mut client = self.source_client(source);
        if self.config.piece >= SMALLEST_PIECE {
            let policy = &mut client.timing.retry_policy;
            let guess = policy.attempt_timeout + longest_crossing(self.config.piece);
            let timeout = self.paces.get(&client.source.group).map_or(guess, Pace::timeout);
            policy.attempt_timeout = policy.attempt_timeout.max(timeout);
            client.clerk.set_retry_policy(*policy);
        }
        client
    }

    /// The back-off before the first piece of a shard whose last fetch failed.
    fn fetch_backoff(&self, shard: ShardId, config: ConfigNum, offset: u64) -> Option<Duration> {
        let failures = self.failed_fetches.get(&(shard, config)).filter(|_| offset == 0)?;
        Some(backoff(self.timing.poll_interval, *failures))
    }

    fn stop(&mut self) {
        std::mem::take(&mut self.logs).into_values().for_each(|log| log.abandon(&self.env));
        self.stages.clear();
        self.aligned = None;
        self.totals.clear();
        self.failed_fetches.clear();
        self.running = FuturesUnordered::new();
    }
}

impl Reconciler<ShardKv> for Migration {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &ShardKv,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<GroupCommand> {
        if std::mem::replace(&mut self.term, leader_term) != leader_term {
            self.stop();
        }
        if leader_term.is_none() {
            return Vec::new();
        }
        if in_log == 0 && self.stages.values().any(|stage| matches!(stage, Stage::InLog)) {
            self.on_log_drained(machine);
            self.aligned = None;
            if settings::RESTARTED_MIGRATIONS.happens(&self.env) {
                self.stop();
            }
        }
        self.align_tasks(machine);
        while let Poll::Ready(Some(result)) = self.running.poll_next_unpin(context) {
            // Aborted tasks return an error.
            let Ok(Completed { task, group, leader, command, round_trip }) = result else {
                continue;
            };
            self.leaders.insert(group, leader);
            if let GroupCommand::InstallPiece { shard, config, total, piece, .. } = &command {
                if let Some((group, elapsed)) = group.zip(round_trip)
                    && piece.len() as u64 >= SMALLEST_PIECE
                {
                    let pace = self.paces.entry(group).or_default();
                    pace.measure(piece.len() as u64, elapsed, self.timing.poll_interval);
                }
                self.totals.insert((*shard, *config), *total);
            }
            self.stages.insert(task, Stage::Ready(command));
            // If the size of a shard is now known, the shard may require further tasks.
            self.aligned = None;
            self.align_tasks(machine);
        }
        self.take_ready()
    }
}
