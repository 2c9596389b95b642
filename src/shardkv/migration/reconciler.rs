//! All background work of a group's leader: it moves shards, and advances their clocks.

use super::Migration;
use crate::kvraft::store::ticker::Ticker;
use crate::rsm::Reconciler;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::GroupCommand;
use crate::shardmaster::ShardId;
use labrpc::Term;
use std::task::Context;

/// The reconciler of a group.
pub(in crate::shardkv) struct GroupReconciler {
    pub migration: Migration,
    pub ticker: Ticker<ShardId>,
}

impl Reconciler<ShardKv> for GroupReconciler {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &ShardKv,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<GroupCommand> {
        let mut commands = self.migration.poll(context, machine, leader_term, in_log);
        let ticks = self.ticker.poll_ticks(context, &machine.clocks(), leader_term, in_log);
        if !ticks.is_empty() {
            commands.push(GroupCommand::Ticks(ticks));
        }
        commands
    }

    fn on_delay(&mut self) {
        self.ticker.skip_delay();
    }
}
