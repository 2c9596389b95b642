//! Chooses a lane for each window, and sees the window through to its result.
//!
//! The windows of a batch wait together, so they share a lane only if they need the same parts of
//! the cluster:
//!
//! | window | lane | because the batch |
//! |---|---|---|
//! | is in one group | of the group's reads or writes, if [`super::sharing`] allows | needs one read index or one log entry |
//! | otherwise, or if that lane hands it back | of its first key's shard | waits while that shard, which has its session, moves |
//! | spans groups | of the reads or the writes for these groups | waits while any of them is down |

use super::attempt::Attempt;
use super::lane::{Lane, Reach};
use super::memory::WindowMemory;
use super::observer::RequestObserver;
use super::sharing::Occurrence;
use crate::client::disks::explain_refusal;
use crate::gateway::Context;
use kvapi::{Txn, shard_of_slot, slot_of};
use protocols::{BackendError, BatchOutcome, TxnResult};
use shardlab::adds_data;
use shardlab::shardmaster::{ShardConfig, shard_of};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Every window has a result after this time. redis-py sends a command again if it has no reply
/// after 5 s, and the command would then be executed twice.
const REPLY_TIMEOUT: Duration = Duration::from_secs(4);

const LANE_IS_FULL: &str = "this node has too many requests in progress; retry later";
const STILL_BLOCKED: &str =
    "a key is locked, its shard is moving, or its group does not reply; retry later";

/// One bit for each group. Groups whose ids differ by 64 share a bit, which makes their lanes less
/// isolated, but no less correct.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct GroupSet(u64);

impl GroupSet {
    const ALL: GroupSet = GroupSet(u64::MAX);

    /// The owners of the keys.
    fn of(window: &[Txn], config: &ShardConfig) -> GroupSet {
        let shards = config.shards.len() as u32;
        let keys = window.iter().flat_map(Txn::keys);
        let owners = keys.filter_map(|key| config.owner(shard_of(key, shards)));
        GroupSet(owners.fold(0, |set, group| set | 1 << (group.0 % 64)))
    }

    fn len(self) -> u32 {
        self.0.count_ones()
    }
}

/// Names a lane that is started when a window first needs it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct LaneName {
    groups: GroupSet,
    is_read_only: bool,
}

/// The lanes of a node.
pub(super) struct Lanes {
    context: Arc<Context>,
    of_shards: Vec<Lane>,
    /// No lane ever ends, because its successor would need a new session.
    of_groups: Mutex<BTreeMap<LaneName, Arc<Lane>>>,
    /// The most lanes for sets of several groups. Further sets share those of [`GroupSet::ALL`].
    max_spanning: usize,
    /// Whether the sessions suffice for a lane with the writes of each group.
    shares_writes: bool,
    /// See [`Lane::new`].
    trouble: Arc<Occurrence>,
    /// One for each lane. They end when this is dropped.
    tasks: Mutex<JoinSet<()>>,
    memory: WindowMemory,
}

impl Lanes {
    /// The lanes should have at most `sessions` sessions in each shard.
    pub(super) fn start(context: Arc<Context>, shards: u32, sessions: usize) -> Lanes {
        let mut lanes = Lanes {
            context,
            of_shards: Vec::new(),
            of_groups: Mutex::default(),
            // The shard's lane has one, and so have the two lanes for all groups. The next one is
            // for the writes of its group.
            max_spanning: sessions.saturating_sub(4),
            shares_writes: sessions > 3,
            trouble: Arc::default(),
            tasks: Mutex::default(),
            memory: WindowMemory::default(),
        };
        lanes.of_shards = (0..shards).map(|_| lanes.start_lane(Reach::OneShard)).collect();
        lanes
    }

    pub(super) fn shards(&self) -> u32 {
        self.of_shards.len() as u32
    }

    fn start_lane(&self, reach: Reach) -> Lane {
        let (lane, backlog) = Lane::new(reach, self.trouble.clone());
        let context = self.context.clone();
        labrpc::lock(&self.tasks).spawn(async move { backlog.run(&context.client).await });
        lane
    }

    fn lane_of_groups(&self, mut name: LaneName) -> Arc<Lane> {
        let mut lanes = labrpc::lock(&self.of_groups);
        if let Some(lane) = lanes.get(&name) {
            return lane.clone();
        }
        let spans = |name: &LaneName| name.groups.len() > 1;
        let reach = if spans(&name) { Reach::SeveralGroups } else { Reach::OneGroup };
        if spans(&name) && lanes.keys().filter(|it| spans(it)).count() >= self.max_spanning {
            name.groups = GroupSet::ALL;
        }
        lanes.entry(name).or_insert_with(|| Arc::new(self.start_lane(reach))).clone()
    }

    fn lane_of_first_key(&self, window: &[Txn]) -> &Lane {
        let key = window.iter().flat_map(Txn::keys).next().expect("a window has a key");
        &self.of_shards[shard_of_slot(slot_of(key), self.shards()) as usize]
    }

    /// See [`protocols::Backend::execute`]. `interface` names the protocol in the metrics.
    pub(super) async fn execute(&self, window: Vec<Txn>, interface: &'static str) -> BatchOutcome {
        let since = Instant::now();
        let observer = RequestObserver { context: &self.context, interface };
        let is_read_only = window.iter().all(Txn::is_read_only);
        // An outdated configuration leads to another lane, whose clerk finds the owners anyway.
        let config = self.context.client.known_configuration();
        let groups = config.map_or(GroupSet(0), |config| GroupSet::of(&window, &config));
        let name = LaneName { groups, is_read_only };
        let spanning = (groups.len() > 1).then(|| self.lane_of_groups(name));
        let lane = spanning.as_deref().unwrap_or_else(|| self.lane_of_first_key(&window));
        let Some(_queued) = self.memory.reserve(&lane.queued_bytes, &window) else {
            observer.record_refusal(&window);
            let results = vec![Err(BackendError::NotExecuted(LANE_IS_FULL.into())); window.len()];
            return BatchOutcome::new(window, results);
        };
        let deadline = since + REPLY_TIMEOUT;
        // A flush takes effect at one instant only as a batch of its own. Guards share no two-phase
        // commit with others, so they would only wait for each other in the lane.
        let goes_alone =
            window[0].as_clear().is_some() || (spanning.is_some() && !window[0].guards.is_empty());
        let (window, attempt) = match groups.len() {
            _ if goes_alone => (window, Attempt::Blocked),
            1 => self.submit_in_group(name, lane, window, deadline).await,
            _ => lane.submit(window, deadline).await,
        };
        let mut results = match attempt {
            Attempt::Finished(results) => results,
            _ => Box::pin(self.retry(lane, &window, attempt, deadline)).await,
        };
        let reservation = self.memory.hold(&window, &mut results);
        observer.record(&window, &results, since.elapsed());
        BatchOutcome { reservation, ..BatchOutcome::new(window, results) }
    }

    /// Submits a window to the lane of its group if it can, and otherwise to that of its shard.
    async fn submit_in_group(
        &self,
        name: LaneName,
        of_shard: &Lane,
        mut window: Vec<Txn>,
        deadline: Instant,
    ) -> (Vec<Txn>, Attempt) {
        let (of_group, now) = (self.lane_of_groups(name), Instant::now());
        let _writer = (!name.is_read_only).then(|| of_group.writers.enter(now));
        let gains = name.is_read_only || (self.shares_writes && of_group.writers.are_many(now));
        if gains && !self.trouble.is_recent(now) {
            match of_group.submit(window, deadline).await {
                (returned, Attempt::Blocked) => window = returned,
                ended => return ended,
            }
        }
        of_shard.submit(window, deadline).await
    }

    /// Gets the results of a window that its lane has handed back.
    async fn retry(
        &self,
        lane: &Lane,
        window: &[Txn],
        mut attempt: Attempt,
        deadline: Instant,
    ) -> Vec<TxnResult> {
        let client = &self.context.client;
        let first_key = window[0].keys().next().filter(|_| lane.reach == Reach::OneShard);
        let group = first_key.and_then(|key| client.locate(key)).map(|(_, group)| group);
        if attempt == Attempt::Blocked {
            attempt = lane.send_alone(&self.context, window, group, deadline).await;
        }
        if attempt != Attempt::OutOfSpace {
            return results_of(attempt, window.len());
        }
        // Only the transactions that add data are refused. The others keep their order.
        let others = Vec::from_iter(window.iter().filter(|txn| !adds_data(txn)).cloned());
        let mut of_others = match others.len() {
            0 => Vec::new(),
            len => results_of(lane.send_alone(&self.context, &others, group, deadline).await, len),
        }
        .into_iter();
        let mut refusal = BackendError::no_room();
        if let Some(key) = window.iter().filter(|txn| adds_data(txn)).flat_map(Txn::keys).next() {
            refusal = BackendError::NotExecuted(explain_refusal(client, key).await);
        }
        let result =
            |txn| if adds_data(txn) { Some(Err(refusal.clone())) } else { of_others.next() };
        window.iter().map_while(result).collect()
    }
}

/// The results of the last attempt for `len` transactions.
fn results_of(attempt: Attempt, len: usize) -> Vec<TxnResult> {
    match attempt {
        Attempt::Finished(results) => results,
        Attempt::Blocked => vec![Err(BackendError::NotExecuted(STILL_BLOCKED.into())); len],
        Attempt::OutOfSpace => vec![Err(BackendError::no_room()); len],
    }
}
