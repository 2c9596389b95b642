//! Answers the questions of the runner from the oracle of Raft.

use super::RaftMonitor;
use crate::monitor::{LogProgress, ProtocolMonitor, ProtocolSummary, RunLedger};
use crate::recording::StateSample;
use labrpc::sim::{EventTime, Observed, SimCommand, View};
use labrpc::{Index, Members, NodeId, Term};
use sim_oracle::{Configuration, Fact, MarkSet, Violation};
use std::mem::take;

impl ProtocolMonitor for RaftMonitor {
    fn ledger(&mut self) -> &mut RunLedger {
        &mut self.ledger
    }

    #[inline(always)]
    fn notice(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        self.oracles.stamp = stamp;
        self.disturbances.observe(stamp.at, seen);
    }

    #[inline(always)]
    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        commands: &mut Vec<SimCommand>,
    ) {
        match *seen {
            Observed::Sent { packet, sending } => self.sent(stamp, packet, sending),
            Observed::Delivered { packet } => self.delivered(stamp, packet, commands),
            _ => {
                self.check_old_copies(stamp, world);
                self.dispatch(stamp, seen, world);
                if self.operations.is_some() {
                    self.show_to_operations(stamp, seen);
                }
            }
        }
    }

    fn leadership_claimed(&mut self, node: NodeId, term: Term) {
        self.learn_of(self.ledger.stamp, node, &Fact::AnsweredAsLeader { node, term });
    }

    fn at_end(&mut self, stamp: EventTime, messages: u64) -> Option<Violation> {
        (self.oracles.at_end(stamp, messages))
            .or_else(|| self.ledger.check_history(stamp, self.oracles.unacknowledged()))
            .or_else(|| self.early_failure.take())
    }

    fn summary(&mut self) -> ProtocolSummary {
        let marks = self.oracles.marks().into_iter().zip(self.marks.counts());
        ProtocolSummary {
            commits: self.oracles.commits(),
            marks: marks.map(|(of_groups, of_service)| of_groups + of_service).collect(),
            waived: Vec::new(),
            waiver_scopes: Vec::new(),
            not_checked: self.oracles.not_checked(self.ledger.options.decodes_messages),
            shards: take(&mut self.shards.log),
        }
    }

    fn progress(&self, node: NodeId) -> LogProgress {
        let known = self.oracles.ghost_state_of_server(node);
        let log = &known.server(node).durable.log;
        let applied = known.server(node).applied;
        let last = log.last();
        let last_term = log.last_term();
        LogProgress { base: log.base, last, last_term, applied, commit: known.commit_index() }
    }

    fn committed_hash(&self, node: NodeId, index: Index) -> Option<u64> {
        self.oracles.ghost_state_of_server(node).committed(index).map(|entry| entry.hash)
    }

    fn durable_hash(&self, node: NodeId, index: Index) -> Option<u64> {
        let log = &self.oracles.ghost_state_of_server(node).server(node).durable.log;
        log.get(index).map(|entry| entry.hash)
    }

    fn configuration(&mut self, node: NodeId) -> Configuration {
        self.oracles.ghost_state_of_server(node).configuration().clone()
    }

    fn is_quorum(&mut self, node: NodeId, servers: labrpc::sim::NodeSet) -> bool {
        self.oracles.ghost_state_of_server(node).quorums().suffice(servers)
    }

    fn members_in_use(&mut self, node: NodeId) -> Members {
        let known = self.oracles.ghost_state_of_server(node);
        let Configuration { voters, members } = known.configuration_of(node);
        let sets = known.quorums_of(node).sets().iter().map(|set| set.iter().collect()).collect();
        Members::joint(sets, members.minus(voters).iter().collect())
    }

    #[inline(always)]
    fn take_new_marks(&mut self) -> MarkSet {
        self.oracles.take_new_marks().or(take(&mut self.marks.new))
    }

    fn sample(&self, _: &Observed<'_>) -> Vec<(NodeId, StateSample)> {
        let state = |node| {
            let known = self.oracles.ghost_state_of_server(node);
            let server = Box::new(known.server(node).clone());
            (node, StateSample::Raft(server, known.configuration_of(node)))
        };
        self.ledger.plan.all_servers().into_iter().map(state).collect()
    }
}
