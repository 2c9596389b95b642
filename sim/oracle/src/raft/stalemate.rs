//! Says what keeps a group from making progress, as far as the ghost state shows it.
//!
//! Many causes end in the same timeout. These words tell their failures apart.

use crate::Stalemate;
use crate::ghost::{GhostServer, GhostState, Memory};
use labrpc::sim::NodeSet;
use labrpc::{Index, NodeId, Role, Term};
use sim_model::system::QuorumFor;

/// `reach` returns the running servers with which a server can exchange messages, itself included.
pub fn describe_stalemate(known: &GhostState, reach: &dyn Fn(NodeId) -> NodeSet) -> Stalemate {
    let line = |(node, server): (NodeId, &GhostServer)| {
        let Memory { term, role, log, commit, .. } = server.memory.as_ref()?;
        let (last, last_term, applied) = (log.last(), log.last_term(), server.applied);
        Some(format!(
            "\n    {node}: {role:?} in {term}, log to {last} of {last_term}, commit {commit}, applied \
             {applied}, voters {}, talks to {}",
            known.quorums_of(node),
            reach(node)
        ))
    };
    let servers = known.servers().filter_map(line).collect();
    Stalemate { shape: find_stalemate(known, reach), servers }
}

/// Says so if the server leads after a committed change has removed it.
pub(super) fn removed_leader(known: &GhostState, node: NodeId) -> Option<String> {
    let voters = known.configuration_of(node).voters.or(known.configuration().voters);
    (known.memory(node)?.role == Role::Leader && !voters.contains(node))
        .then(|| format!("{node} still leads, although it is no voter"))
}

/// Says so if the server has acknowledged this snapshot more often than lost replies explain.
fn snapshot_loop(known: &GhostState, node: NodeId, snapshot: Index) -> Option<String> {
    let (latest, count) = known.server(node).installs;
    let log = match known.memory(node)?.log.last() > snapshot {
        true => "although it has later entries",
        false => "and accepts no entry after it",
    };
    (latest == snapshot && count >= 50)
        .then(|| format!("{node} gets the same snapshot again and again, {log}"))
}

/// Says so if the follower keeps refusing requests, although its log is not too short.
fn stubborn_follower(known: &GhostState, node: NodeId, commit: Index) -> Option<String> {
    (known.memory(node)?.log.last() > commit && known.server(node).refusals >= 20).then(|| {
        format!("{node} refuses each request, and has entries beyond its leader's commit index")
    })
}

fn find_stalemate(known: &GhostState, reach: &dyn Fn(NodeId) -> NodeSet) -> Option<String> {
    let running = || known.servers().filter_map(|(node, it)| Some((node, it.memory.as_ref()?)));
    running().next()?;
    let leaders = running().filter(|(_, memory)| memory.role == Role::Leader);
    let leaders = leaders.filter(|(node, _)| known.quorums_of(*node).suffice(reach(*node)));
    if let Some((leader, memory)) = leaders.max_by_key(|(_, memory)| memory.term) {
        if let Some(text) = removed_leader(known, leader) {
            return Some(text);
        }
        let members = known.configuration_of(leader).members.and(reach(leader));
        if let Some(text) = members.iter().find_map(|it| snapshot_loop(known, it, memory.log.base))
        {
            return Some(text);
        }
        let others = members.minus(leader.into());
        let mut followers = running().filter(|(node, _)| members.contains(*node));
        let Some((node, behind)) =
            followers.find(|(_, it)| it.term > memory.term || it.log.last() < memory.log.base)
        else {
            return others.iter().find_map(|it| stubborn_follower(known, it, memory.commit));
        };
        return Some(if behind.term > memory.term {
            format!("{node} is in a later term than its leader")
        } else {
            format!("{node} still lacks the snapshot of its leader")
        });
    }
    Some(stalled_election(known, running().map(|(node, _)| node).collect(), reach))
}

fn stalled_election(
    known: &GhostState,
    running: NodeSet,
    reach: &dyn Fn(NodeId) -> NodeSet,
) -> String {
    let is_voter = |node| known.configuration_of(node).voters.contains(node);
    let end = |node| known.memory(node).map(|it| (it.log.last_term(), it.log.last()));
    let wins_with = |node: NodeId, is_willing: &dyn Fn(NodeId) -> bool| {
        let votes =
            reach(node).iter().filter(|it| end(*it) <= end(node) && is_willing(*it)).collect();
        known.quorums_of(node).unmet(QuorumFor::Election, votes).is_none()
    };
    let can_win = |node: &NodeId| wins_with(*node, &|_| true);
    let winners = NodeSet::from_iter(running.iter().filter(can_win));
    let candidates = NodeSet::from_iter(winners.iter().filter(|node| is_voter(*node)));
    if winners.is_empty() {
        return "no server reaches enough voters with a log that lets it win".into();
    } else if candidates.is_empty() {
        return format!("only {winners} could win an election, but is no voter in its own view");
    }
    let voters_of = |node| known.configuration_of(node).voters.and(reach(node));
    let among = |has: &dyn Fn(NodeId, NodeId) -> bool| {
        candidates
            .iter()
            .find_map(|node| Some((node, voters_of(node).iter().find(|it| has(node, *it))?)))
    };
    let is_preempted = |node: &NodeId| known.server(*node).campaigns.count_ones() <= 2;
    let term = |node| known.memory(node).map(|it| it.term);
    let is_unknown = |node, voter| !known.configuration_of(voter).voters.contains(node);
    let is_stranger = |node, voter| is_unknown(node, voter) && term(voter) >= term(node);
    let is_longer = |node, voter| {
        end(node).zip(end(voter)).is_some_and(|(own, its)| own.0 > its.0 && own.1 <= its.1)
    };
    let shape = if let Some(node) = candidates.iter().find(is_preempted) {
        format!("{node} could win an election, but follows one new term after another")
    } else if let Some((node, voter)) = among(&is_stranger) {
        let lead = if term(voter) > term(node) { " and keeps ahead" } else { "" };
        format!("{node} could win an election, but {voter} lacks it as a voter{lead}")
    } else if let Some((node, voter)) = among(&is_longer) {
        format!("{node} could win an election, with a later but no longer log than {voter}")
    } else {
        format!("{candidates} could win an election, but does not lead now")
    };
    let needs = |is_obstacle: &dyn Fn(NodeId, NodeId) -> bool| {
        !candidates.iter().any(|it| wins_with(it, &|voter| !is_obstacle(it, voter)))
    };
    // A server that only asks for pre-votes stays behind for another reason.
    let campaigns = |node| known.memory(node).is_some_and(|it| it.role == Role::Candidate);
    if needs(&is_unknown) {
        shape + ", and each winner needs a voter that does not know it"
    } else if needs(&|node, voter| campaigns(node) && term(voter) > term(node).map(Term::next)) {
        shape + ", and each winner needs a voter whose term is ahead"
    } else {
        shape
    }
}
