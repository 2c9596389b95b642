//! Advances the clocks of a group's shards, also by the time in which no leader has measured.
//!
//! Each tick has a *stamp*: the latest wall-clock time that it can have been. The next leader, or
//! the next owner of the shard, subtracts that stamp from the earliest time that it can be now.
//! Both bounds come from a majority of the servers, so one wrong clock cannot make a key expire
//! early.

use crate::kvraft::store::ticker::Ticker;
use crate::raft::Node;
use crate::rsm::ServiceConfig;
use crate::rsm::wall_clock::{OwnTime, WallTime};
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::GroupCommand;
use crate::shardmaster::{ConfigNum, ShardId};
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use kvapi::MAX_TICK;
use labrpc::{Env, Term};
use std::task::{Context, Poll};
use std::time::Duration;

/// How often a leader asks whether all members run this release by now.
const UPGRADE_INTERVAL: Duration = Duration::from_secs(1);

/// The part of the reconciler that proposes ticks.
pub(in crate::shardkv) struct ShardClocks {
    env: Env,
    node: Option<Node>,
    ticker: Ticker<ShardId>,
    /// This server's term if it is the leader.
    term: Option<Term>,
    /// Reads the clocks for the tick that is due.
    reading: Option<BoxFuture<'static, Option<WallTime>>>,
    /// What the latest tick was stamped with.
    time: Option<WallTime>,
    /// Completes when the group can have stamps.
    upgrade: Option<BoxFuture<'static, ()>>,
    is_upgrade_proposed: bool,
}

impl ShardClocks {
    pub(crate) fn new(env: Env, config: ServiceConfig) -> ShardClocks {
        ShardClocks {
            ticker: Ticker::new(env.clone(), config),
            env,
            node: None,
            term: None,
            reading: None,
            time: None,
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
            self.upgrade = None;
            self.is_upgrade_proposed = false;
        }
        let mut commands = Vec::new();
        if machine.has_stamps() {
            self.upgrade = None;
        } else if leader_term.is_some() && self.poll_upgrade(context, machine, in_log) {
            commands.push(GroupCommand::EnableStamps);
        }
        let clocks = machine.clocks();
        let is_due = self.ticker.poll_due(context, &clocks, leader_term, in_log);
        if !is_due {
            self.reading = None;
        } else if !machine.has_stamps() {
            let ticks = self.ticker.tick(&clocks, None);
            commands.extend((!ticks.is_empty()).then_some(GroupCommand::Ticks(ticks)));
        } else if let Poll::Ready(time) = self.poll_time(context) {
            self.time = time;
            let ticks = self.ticker.tick(&clocks, time);
            commands.extend((!ticks.is_empty()).then(|| match time {
                Some(time) => GroupCommand::StampedTicks { stamp: time.latest, ticks },
                None => GroupCommand::Ticks(ticks),
            }));
        }
        commands
    }

    fn poll_time(&mut self, context: &mut Context<'_>) -> Poll<Option<WallTime>> {
        let Some(node) = &self.node else { return Poll::Ready(None) };
        let reading = self.reading.get_or_insert_with(|| {
            let voters = node.membership().1.voters.to_vec();
            WallTime::of_majority(self.env.clone(), voters).boxed()
        });
        let time = std::task::ready!(reading.poll_unpin(context));
        self.reading = None;
        Poll::Ready(time)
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
                loop {
                    env.sleep(UPGRADE_INTERVAL).await;
                    if are_upgraded(&env, &node).await {
                        return;
                    }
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

    /// A key that was written while a tick waited gets its deadline from that tick.
    pub(crate) fn renew(&self, command: &mut GroupCommand) {
        if let (GroupCommand::StampedTicks { stamp, .. }, Some(time)) = (command, self.time) {
            *stamp = time.at(OwnTime::now(&self.env)).latest;
        }
    }

    /// Whether a key is overdue by this server's own clock, and no fresh tick contradicts that.
    pub(crate) fn is_behind(&self, machine: &ShardKv) -> bool {
        let mut stamped = machine.clock_statuses().filter_map(|(shard, status)| {
            Some((shard, status.stamp?.saturating_add(status.due.saturating_sub(status.clock))))
        });
        let mut now = None;
        stamped.any(|(shard, due)| {
            let now = *now.get_or_insert_with(|| OwnTime::now(&self.env));
            now.wall > due.saturating_add(MAX_TICK.as_micros() as u64)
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
