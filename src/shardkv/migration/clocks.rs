//! Advances the clocks of a group's shards, also by the time in which no leader has measured.
//!
//! Each tick has a *stamp*: the latest wall-clock time that it can have been. The next leader, or
//! the next owner of the shard, subtracts that stamp from the earliest time that it can be now.
//! Both bounds come from a majority of the servers, so one wrong clock cannot make a key expire
//! early.
//!
//! A TTL begins at the next tick, and the group may stop before that. So a write that sets a TTL
//! has a stamp too. A tick that comes much later is split in two: the first part starts the TTL,
//! and the second one covers the time since the write.

use crate::kvraft::store::ticker::Ticker;
use crate::raft::Node;
use crate::rsm::ServiceConfig;
use crate::rsm::bugs::bug;
use crate::rsm::wall_clock::{OwnTime, WallTime};
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::GroupCommand;
use crate::shardmaster::{ConfigNum, ShardId};
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use kvapi::{ClockTick, MAX_TICK};
use labrpc::{Env, Term};
use std::collections::BTreeMap;
use std::task::{Context, Poll};
use std::time::Duration;

/// How often a leader asks whether all members run this release by now.
const UPGRADE_INTERVAL: Duration = Duration::from_secs(1);
/// For this many microseconds, a reading of the clocks also serves to stamp writes.
const READING_LIFETIME: u64 = 1_000_000;

/// The part of the reconciler that proposes ticks.
pub(in crate::shardkv) struct ShardClocks {
    env: Env,
    node: Option<Node>,
    ticker: Ticker<ShardId>,
    /// This server's term if it is the leader.
    term: Option<Term>,
    /// Reads the clocks for the tick that is due, or for a write.
    reading: Option<BoxFuture<'static, Option<WallTime>>>,
    /// The result of the latest reading, and when it has ended.
    time: Option<WallTime>,
    read_at: Option<OwnTime>,
    /// Whether a write waits for a reading.
    is_time_wanted: bool,
    /// Whether each term begins with a no-op. Otherwise a leader cannot know the stamps of all the
    /// writes in its log, so writes get none.
    has_noops: bool,
    /// The latest stamp that this server has given to a write, and when. The write may not be
    /// applied yet.
    write_stamps: BTreeMap<ShardId, (u64, OwnTime)>,
    /// Completes when the group can have stamps.
    upgrade: Option<BoxFuture<'static, ()>>,
    is_upgrade_proposed: bool,
}

impl ShardClocks {
    pub(crate) fn new(env: Env, config: ServiceConfig, has_noops: bool) -> ShardClocks {
        ShardClocks {
            ticker: Ticker::new(env.clone(), config),
            env,
            node: None,
            term: None,
            reading: None,
            time: None,
            read_at: None,
            is_time_wanted: false,
            has_noops,
            write_stamps: BTreeMap::new(),
            upgrade: None,
            is_upgrade_proposed: false,
        }
    }

    pub(crate) fn attach(&mut self, node: &Node) {
        self.node = Some(node.clone());
    }

    /// The arguments are as for [`crate::rsm::Reconciler::poll`].
    pub(crate) fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &ShardKv,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<GroupCommand> {
        if std::mem::replace(&mut self.term, leader_term) != leader_term {
            self.reading = None;
            self.is_time_wanted = false;
            self.upgrade = None;
            self.is_upgrade_proposed = false;
        }
        let mut commands = Vec::new();
        if machine.is_upgraded() {
            self.upgrade = None;
        } else if leader_term.is_some() && self.poll_upgrade(context, machine, in_log) {
            commands.push(GroupCommand::Upgrade);
        }
        let clocks = machine.clocks();
        let is_due = self.ticker.poll_due(context, &clocks, leader_term, in_log);
        if !is_due && !self.is_time_wanted {
            self.reading = None;
        } else if !machine.is_upgraded() {
            let ticks = self.ticker.tick(&clocks, None);
            commands.extend((!ticks.is_empty()).then_some(GroupCommand::Ticks(ticks)));
        } else if self.poll_time(context).is_ready() && is_due {
            let ticks = self.ticker.tick(&clocks, self.time);
            commands.extend((!ticks.is_empty()).then(|| match self.time {
                Some(time) => GroupCommand::StampedTicks {
                    stamp: time.latest,
                    ticks: self.split_at_writes(machine, ticks, time),
                },
                None => GroupCommand::Ticks(ticks),
            }));
        }
        commands
    }

    fn split_at_writes(
        &self,
        machine: &ShardKv,
        ticks: Vec<(ShardId, ClockTick)>,
        time: WallTime,
    ) -> Vec<(ShardId, ClockTick)> {
        let mut parts = Vec::with_capacity(ticks.len());
        for (shard, ClockTick { mut from, to }) in ticks {
            let applied = machine.shard(shard).and_then(|it| it.write_stamp());
            let mut since_write = applied.map_or(0, |stamp| time.earliest.saturating_sub(stamp));
            if let Some(&(stamp, at)) = self.write_stamps.get(&shard) {
                // The stamp is too early if this server's clocks have stood still before the write.
                let (_, by_own_clocks) = time.at.since(at);
                since_write =
                    since_write.min(time.earliest.saturating_sub(stamp)).min(by_own_clocks);
            }
            let start = to.saturating_sub(since_write).max(from + 1);
            if since_write > MAX_TICK.as_micros() as u64 && start < to {
                parts.push((shard, ClockTick { from, to: start }));
                from = start;
            }
            parts.push((shard, ClockTick { from, to }));
        }
        parts
    }

    /// See [`crate::rsm::Reconciler::prepare`].
    pub(crate) fn stamp_write(
        &mut self,
        machine: &ShardKv,
        command: &GroupCommand,
    ) -> Poll<Option<GroupCommand>> {
        let shards: Vec<ShardId> = match (command, command.of_client()) {
            _ if !(self.has_noops && machine.is_upgraded()) => Vec::new(),
            (GroupCommand::Txn(step), _) => machine.shards_with_new_ttls(step),
            (_, Some((it, _))) => {
                it.keys_with_new_ttls().map(|key| machine.shard_of(key)).collect()
            }
            (_, None) => Vec::new(),
        };
        if shards.is_empty() {
            return Poll::Ready(None);
        }
        bug!(in self.env.tuning(), TtlWriteNotStamped => return Poll::Ready(None));
        let now = OwnTime::now(&self.env);
        // In a slow group, each reading is old by the time that its tick lets writes proceed.
        let is_fresh = self.read_at.is_some_and(|at| now.since(at).1 <= READING_LIFETIME)
            || machine.clock_statuses().any(|(shard, _)| self.ticker.has_just_ticked(shard, now));
        if !is_fresh {
            self.is_time_wanted = self.node.as_ref().is_some_and(|node| node.state().1);
            return Poll::Pending;
        }
        let stamp = self.time.map_or(u64::MAX, |time| time.at(now).latest);
        self.write_stamps.extend(shards.into_iter().map(|shard| (shard, (stamp, now))));
        Poll::Ready(Some(command.clone().with_stamp(stamp)))
    }

    /// Completes when `self.time` is new.
    fn poll_time(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(node) = &self.node else { return Poll::Ready(()) };
        let reading = self.reading.get_or_insert_with(|| {
            let voters = node.membership().1.voters.to_vec();
            WallTime::of_majority(self.env.clone(), voters).boxed()
        });
        self.time = std::task::ready!(reading.poll_unpin(context));
        self.read_at = Some(OwnTime::now(&self.env));
        self.reading = None;
        self.is_time_wanted = false;
        Poll::Ready(())
    }

    /// Returns whether to enable stamps now. A server of the previous release would halt at that
    /// command. A group without a configuration is new, and has no such server.
    fn poll_upgrade(
        &mut self,
        context: &mut Context<'_>,
        machine: &ShardKv,
        in_log: usize,
    ) -> bool {
        let Some(node) = &self.node else { return false };
        if self.is_upgrade_proposed && in_log > 0 {
            return false;
        }
        let is_new = machine.current().num == ConfigNum(0);
        let upgrade = self.upgrade.get_or_insert_with(|| {
            let env = self.env.clone();
            let node = node.clone();
            Box::pin(async move {
                while !are_upgraded(&env, &node).await {
                    env.sleep(UPGRADE_INTERVAL).await;
                }
            })
        });
        self.is_upgrade_proposed = is_new || upgrade.poll_unpin(context).is_ready();
        self.upgrade.take_if(|_| self.is_upgrade_proposed);
        self.is_upgrade_proposed
    }

    /// See [`crate::rsm::Reconciler::on_delay`].
    pub(crate) fn skip_delay(&mut self) {
        self.ticker.skip_delay();
    }

    /// A key that was written while a tick waited gets its deadline from that tick. So the tick
    /// needs a later stamp, and must not be split.
    pub(crate) fn renew(&self, command: &mut GroupCommand) {
        let GroupCommand::StampedTicks { stamp, ticks } = command else { return };
        *stamp = self.time.map_or(u64::MAX, |time| time.at(OwnTime::now(&self.env)).latest);
        ticks.dedup_by(|(shard, second), (previous, first)| {
            if shard == previous {
                first.to = second.to;
            }
            shard == previous
        });
    }

    /// Whether a write waits for a reading, or a key is overdue and no fresh tick contradicts that.
    pub(crate) fn is_behind(&self, machine: &ShardKv) -> bool {
        if self.is_time_wanted {
            return true;
        }
        let mut stamped = machine.clock_statuses().filter_map(|(shard, status)| {
            Some((shard, status.stamp?.saturating_add(status.due.saturating_sub(status.clock))))
        });
        let mut now = None;
        stamped.any(|(shard, due)| {
            let now = *now.get_or_insert_with(|| OwnTime::now(&self.env));
            let by_majority = self.time.map_or(0, |time| time.at(now).earliest);
            now.wall.max(by_majority) > due.saturating_add(MAX_TICK.as_micros() as u64)
                && !self.ticker.has_just_ticked(shard, now)
        })
    }
}

/// Whether a majority of the voters knows stamps, and no member replies that it does not. A member
/// that stays silent must not hold the group back: it halts if it returns with the previous
/// release.
async fn are_upgraded(env: &Env, node: &Node) -> bool {
    let membership = node.membership().1.clone();
    let members = Vec::from_iter(membership.members());
    let all = WallTime::ask(env.clone(), members.clone(), members.len()).boxed();
    if let Either::Left((time, _)) = select(all, env.sleep(5 * UPGRADE_INTERVAL)).await {
        return time.is_some();
    }
    let majority = WallTime::of_majority(env.clone(), membership.voters.to_vec()).boxed();
    matches!(select(majority, env.sleep(5 * UPGRADE_INTERVAL)).await, Either::Left((Some(_), _)))
}
