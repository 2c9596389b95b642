//! All background work of a group's leader: it moves shards, advances their clocks, and finishes
//! abandoned transactions.

use super::Migration;
use super::clocks::ShardClocks;
use crate::raft::Node;
use crate::rsm::Reconciler;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::GroupCommand;
use crate::shardkv::transaction::recovery::Recovery;
use crate::shardmaster::ConfigNum;
use labrpc::Term;
use std::task::{Context, Poll};

/// The reconciler of a group.
pub(in crate::shardkv) struct GroupReconciler {
    pub migration: Migration,
    pub clocks: ShardClocks,
    pub recovery: Recovery,
}

impl Reconciler<ShardKv> for GroupReconciler {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &ShardKv,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<GroupCommand> {
        self.recovery.poll(context, machine, leader_term.is_some());
        let mut commands = self.clocks.poll(context, machine, leader_term, in_log);
        // A new group upgrades before it adopts its first configuration.
        let may_migrate = machine.is_upgraded() || machine.current().num > ConfigNum(0);
        let leader_term = leader_term.filter(|_| may_migrate);
        commands.extend(self.migration.poll(context, machine, leader_term, in_log));
        commands
    }

    fn on_delay(&mut self) {
        self.clocks.skip_delay();
    }

    fn renew(&mut self, command: &mut GroupCommand) {
        self.clocks.renew(command);
    }

    fn prepare(&mut self, machine: &ShardKv, command: &GroupCommand) -> Poll<Option<GroupCommand>> {
        self.clocks.stamp_write(machine, command)
    }

    fn attach(&mut self, node: &Node) {
        self.clocks.attach(node);
    }

    fn can_fall_behind(&self) -> bool {
        true
    }

    fn is_behind(&self, machine: &ShardKv) -> bool {
        self.clocks.is_behind(machine)
    }
}
