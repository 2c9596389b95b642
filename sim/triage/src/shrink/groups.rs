//! Shrinks a counterexample by removing servers and groups from its plan.

use super::lists::each_action;
use super::search::Edit;
use labrpc::NodeId;
use sim_model::plan::{Action, KvOp, Op, Plan};

/// Returns edits that remove groups, then edits that remove servers from each group. Edits that
/// remove more groups, or more servers, come first.
pub(super) fn fewer_nodes(plan: &Plan) -> Vec<Edit> {
    let groups =
        (1..plan.groups).map(|groups| -> Edit { Box::new(move |plan| limit_groups(plan, groups)) });
    let servers = (1..plan.servers)
        .map(|servers| -> Edit { Box::new(move |plan| limit_servers(plan, servers)) });
    groups.chain(servers).collect()
}

fn limit_servers(plan: &mut Plan, servers: u32) {
    if servers >= plan.servers {
        return;
    }
    plan.servers = servers;
    let majority = plan.majority();
    each_action(plan, &mut |act| match act {
        Action::KeepRunning { at_least } | Action::KeepConnected { at_least } => {
            *at_least = majority.min(*at_least)
        }
        _ => {}
    });
    adapt_to_size(plan);
}

/// Removes the last groups.
fn limit_groups(plan: &mut Plan, groups: u32) {
    if groups < plan.groups {
        plan.groups = groups;
        adapt_to_size(plan);
    }
}

/// Updates the parts of the plan that may refer to removed groups or servers. These parts are the
/// operations, the clocks, the voters and the final phase.
fn adapt_to_size(plan: &mut Plan) {
    let size =
        Plan::new(&plan.scenario, plan.seed, plan.servers).with(|it| it.groups = plan.groups);
    for client in &mut plan.clients {
        let had_none = client.ops.is_empty();
        client
            .ops
            .retain_mut(|op| if let Op::Kv { op, .. } = op { prune(op, &size) } else { true });
        // Keep one harmless operation. With an empty list, this client would become an idle client,
        // which waits for `Invoke` actions.
        if client.ops.is_empty() && !had_none {
            client.ops.push(Op::Kv { after: client.from, op: KvOp::Config { num: None } });
        }
    }
    each_action(plan, &mut |act| {
        if let Action::Invoke { client, op } = act
            && !prune(op, &size)
        {
            // Mark the action for removal: client 0 does not exist, so the function
            // `repair::repaired` later drops the action.
            *client = 0;
        }
    });
    plan.clocks.retain(|(node, _)| node.0 <= size.server_count());
    if plan.final_phase.core.is_some() {
        plan.final_phase.core = plan.default_core_servers();
    }
    plan.voters = plan.voters.map(|voters| voters.min(plan.servers));
}

/// Removes from `op` all groups and servers that no longer exist. `size` is an empty plan with the
/// new numbers of groups and servers. Returns whether the operation still has a purpose.
fn prune(op: &mut KvOp, size: &Plan) -> bool {
    match op {
        KvOp::Join { groups: named } | KvOp::Leave { groups: named } => {
            named.retain(|group| *group <= size.groups);
            !named.is_empty()
        }
        KvOp::Move { group, .. } => *group <= size.groups,
        KvOp::SetServers { group, servers } => {
            servers.retain(|server| size.group_of(NodeId(*server)) == Some(*group));
            !servers.is_empty()
        }
        KvOp::SetVirtualNodes { server, .. } => *server <= size.servers,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::repair::repaired;
    use labrpc::sim::SimDuration;
    use sim_model::plan::{Client, Fault, Selector};

    #[test]
    fn actions_on_removed_servers_are_removed() {
        let mut plan = Plan::new("x", 1, 5);
        plan.final_phase.core = Some(plan.majority_selector());
        plan.clocks = vec![(NodeId(1), 900_000), (NodeId(5), 900_000)];
        let crash = |n| Action::Crash { who: Selector::s(n), power: false };
        let acts = [crash(1), crash(4), Action::KeepRunning { at_least: 4 }];
        plan.faults =
            acts.into_iter().map(|action| Fault { at: SimDuration::ZERO, action }).collect();
        let mut less = plan;
        limit_servers(&mut less, 3);
        let less = repaired(less).expect("the plan is valid");
        let acts: Vec<&Action> = less.faults.iter().map(|fault| &fault.action).collect();
        assert_eq!(acts, [&crash(1), &Action::KeepRunning { at_least: 2 }]);
        assert_eq!((less.clocks.len(), less.final_phase.core), (1, Some(Selector::All.any(2))));
    }

    #[test]
    fn removed_groups_do_not_join() {
        let mut plan = Plan::new("x", 1, 3);
        plan.groups = 3;
        let join = |groups: &[u32]| KvOp::Join { groups: groups.into() };
        let op = |op| Op::Kv { after: SimDuration::ZERO, op };
        let ops = vec![op(join(&[2, 3])), op(KvOp::Move { shard: 1, group: 3 })];
        let client = |ops| Client { talks_to: Selector::All, from: SimDuration::ZERO, ops };
        plan.clients = vec![client(Vec::new()), client(ops)];
        plan.invoke_at(SimDuration::ZERO, join(&[3]));
        limit_groups(&mut plan, 2);
        let plan = repaired(plan).expect("the plan is valid");
        assert_eq!(plan.faults, []);
        assert_eq!(plan.clients[1].ops, [op(join(&[2]))]);
    }

    #[test]
    fn a_group_keeps_only_its_own_servers() {
        let mut plan = Plan::new("x", 1, 3);
        plan.groups = 2;
        let set = |group, servers: &[u32]| {
            let op = KvOp::SetServers { group, servers: servers.into() };
            Op::Kv { after: SimDuration::ZERO, op }
        };
        let ops = vec![set(2, &[4, 5, 6]), set(1, &[3])];
        plan.clients = vec![Client { talks_to: Selector::All, from: SimDuration::ZERO, ops }];
        limit_servers(&mut plan, 2);
        assert_eq!(plan.clients[0].ops, [set(2, &[4])]);
    }
}
