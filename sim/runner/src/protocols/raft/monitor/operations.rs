//! Passes what concerns the operators of a cluster to their oracle.

use super::RaftMonitor;
use crate::reports::{ClientReport, OperatorReport, OperatorStep};
use labrpc::sim::{EventTime, NodeSet, Observed};
use labrpc::{EntryPayload, Event, Index, NodeId, Role};
use sim_model::{ClusterProcedure, ClusterResult, MachineChange, Procedure};
use sim_oracle::{OperationFinding, ProcedureStart};
use sim_oracle::{Oracles, runner_violation};

/// Whether the disk of a server has this committed entry.
fn holds(oracles: &Oracles, server: NodeId, index: Index) -> bool {
    let known = oracles.ghost_state_of_server(server);
    let log = &known.server(server).durable.log;
    log.base >= index
        || log.get(index).map(|it| it.hash) == known.committed(index).map(|it| it.hash)
}

impl RaftMonitor {
    /// Call this after the other oracles have seen the event.
    pub(super) fn show_to_operations(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        let judged = self.follow_operations(stamp, seen);
        self.blame_operator(stamp, judged);
    }

    pub(super) fn show_shard_event(&mut self, stamp: EventTime, event: &Event) {
        let judged = self.operations.as_mut().map_or(Ok(()), |it| it.shard_event(stamp.at, event));
        self.blame_operator(stamp, judged);
    }

    pub(crate) fn check_contents(
        &mut self,
        procedure: &ClusterProcedure,
        start: &ProcedureStart,
        result: &ClusterResult,
    ) {
        let judged = self.oracles.check_contents(procedure, start, result).map_err(|what| {
            ("backup-complete", format!("`{procedure}` reports success, but {what}"))
        });
        self.blame_operator(self.ledger.stamp, judged);
    }

    pub(crate) fn is_false_success(&mut self, operator: NodeId, result: &ClusterResult) -> bool {
        let (kv, knobs) = (self.ledger.system.as_kv(), &self.ledger.plan.knobs);
        let shard_of = |key: &[u8]| kv?.shard_of(knobs, key);
        let operations = self.operations.as_mut();
        let judged = operations.map_or(Ok(()), |it| it.succeeded(operator, result, &shard_of));
        self.blame_operator(self.ledger.stamp, judged);
        self.ledger.violation.is_some()
    }

    fn blame_operator(&mut self, stamp: EventTime, judged: Result<(), OperationFinding>) {
        if let Err((check, detail)) = judged {
            self.ledger.violate(runner_violation(check, detail, stamp));
        }
    }

    fn follow_operations(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
    ) -> Result<(), OperationFinding> {
        let (Some(oracle), now) = (&mut self.operations, stamp.at) else { return Ok(()) };
        match *seen {
            Observed::Booting { node, .. } => oracle.set_down(node, None),
            Observed::Crashed { node, .. } => oracle.set_down(node, Some(now)),
            Observed::Emitted { node, event } => {
                let Some(group) = self.ledger.plan.group_of(node) else { return Ok(()) };
                let known = self.oracles.ghost_state_of_server(node);
                let committed = known.configuration().voters;
                oracle.committed(now, group, known.commit_index(), committed);
                if let Event::Appended { content: EntryPayload::Membership(members), .. } = event
                    && known.memory(node).is_some_and(|memory| memory.role == Role::Leader)
                {
                    let servers = self.ledger.plan.group_servers(group).into_iter();
                    let voters = NodeSet::from_iter(servers.filter(|it| members.has_voter(*it)));
                    if voters != committed {
                        return oracle.voters_proposed(now, node, voters);
                    }
                }
            }
            Observed::Reported { node: None, report } => {
                match ClientReport::of(seen) {
                    Some(ClientReport::Invoked { process, call }) => {
                        oracle.invoked(now, *process, call)
                    }
                    Some(ClientReport::Returned { process, result: Some(Ok(_)) }) => {
                        oracle.acknowledged(now, *process);
                    }
                    _ => {}
                }
                let Some(&OperatorReport { operator, ref step }) = report.downcast_ref() else {
                    return Ok(());
                };
                match step {
                    OperatorStep::Began(Procedure::Cluster(it)) => {
                        let holds = |server, index| holds(&self.oracles, server, index);
                        oracle.began(now, operator, it.clone(), &holds)
                    }
                    OperatorStep::Changes(MachineChange::Stop, server) => {
                        return oracle.stops(*server);
                    }
                    OperatorStep::Cluster(step) => return oracle.step(now, operator, step),
                    OperatorStep::Ended(_) => oracle.ended(now, operator),
                    _ => {}
                }
            }
            _ => {}
        }
        Ok(())
    }
}
