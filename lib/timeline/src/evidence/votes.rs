//! Why a term has two leaders.

use super::Evidence;
use super::go_raft::{GoRaft, Grant, RaftField};
use crate::calls::mentions;
use crate::model::is_election;
use std::collections::BTreeSet;

pub(super) fn two_leaders(raft: &GoRaft<'_>) -> Option<Evidence> {
    let term = raft.subject('T')?;
    let events = raft.events;
    let is_of_term =
        |at: &usize| is_election(&events[*at]) && mentions(&events[*at].text, &format!("T{term}"));
    let mut elections = (0..events.len()).rev().filter(is_of_term);
    let second = elections.next()?;
    let lane = events[second].lane;
    let group = raft.group_of(events[second].lane);
    let first =
        elections.find(|at| events[*at].lane != lane && group.contains(&events[*at].lane))?;
    let leaders = [first, second].map(|at| events[at].lane);
    let grants = Vec::from_iter(
        raft.grants().filter(|it| it.term == term && leaders.contains(&it.candidate)),
    );
    // A leader without a majority need not have been a candidate, so this rule comes first.
    let mut found = [second, first]
        .into_iter()
        .find_map(|at| without_majority(raft, at, term, &grants))
        .or_else(|| grants.iter().find_map(|it| second_vote(raft, *it, &grants, leaders)))?;
    found.events.extend([second, first]);
    Some(found)
}

/// A leader has also voted for itself.
fn second_vote(
    raft: &GoRaft<'_>,
    grant: Grant,
    all: &[Grant],
    leaders: [usize; 2],
) -> Option<Evidence> {
    let Grant { voter, candidate, term, reply, .. } = grant;
    let is_earlier =
        |it: &&Grant| it.voter == voter && it.candidate != candidate && it.reply < reply;
    let other = all.iter().find(is_earlier).map(|it| it.reply);
    if other.is_none() && (!leaders.contains(&voter) || voter == candidate) {
        return None;
    }
    let rival = leaders.into_iter().find(|it| *it != candidate)?;
    let events = Vec::from_iter(std::iter::once(reply).chain(other));
    let lost = raft.crashes().rev().filter(|at| raft.events[*at].lane == voter).find_map(|crash| {
        let is_in_term = raft.value(voter, RaftField::Term, crash) == Some(term);
        let lost = [RaftField::Term, RaftField::Vote].map(|field| raft.forgotten(crash, field));
        Some((crash, lost.into_iter().flatten().next().filter(|_| is_in_term)?))
    });
    if let Some((crash, write)) = lost {
        let mut found = raft.unsaved(crash, write, &format!("its vote of T{term}"));
        found.events.extend(events);
        return Some(found);
    }
    let [voter_name, one, two] = [voter, rival, candidate].map(|lane| raft.name(lane));
    let twice = format!("{voter_name} votes for both {one} and {two} in T{term}");
    // The vote was cleared within the term.
    let cleared = raft.last_write(voter, RaftField::Vote, grant.request).filter(|at| {
        let term_before = raft.last(voter, *at, |it| it.peer.is_some() || is_election(it));
        RaftField::Vote.number_in(&raft.events[*at]) == Some(-1)
            && term_before.and_then(|it| raft.value(voter, RaftField::Term, it)) == Some(term)
    });
    Some(match cleared {
        Some(write) => Evidence::at(
            [vec![write], events].concat(),
            "which clears the vote",
            format!("{twice}, because it clears its vote in between. Only a new term may do that."),
        ),
        None => Evidence::at(
            events,
            "which grants the vote",
            format!(
                "{twice}. It must refuse a second candidate, and must keep the lock from its check \
                 of `votedFor` until it has set that field."
            ),
        ),
    })
}

fn without_majority(
    raft: &GoRaft<'_>,
    election: usize,
    term: i64,
    all: &[Grant],
) -> Option<Evidence> {
    let leader = raft.events[election].lane;
    let is_own = |it: &Grant| it.candidate == leader && it.reply < election;
    let voters =
        BTreeSet::from_iter(all.iter().copied().filter(is_own).map(|it| it.voter).chain([leader]));
    let servers = raft.group_of(leader).len();
    if 2 * voters.len() > servers {
        return None;
    }
    let lesson = format!(
        "{} leads T{term} with the votes of {} of {servers} servers. A majority is more than half, \
         each server counts once, and a vote counts only in the term of its request. Check that \
         term under the same lock under which the server becomes leader.",
        raft.name(leader),
        voters.len()
    );
    let is_counted = |at: &usize| {
        raft.grants().any(|it| is_own(&it) && raft.events[*at].cause == Some(it.reply))
    };
    let arrivals = (0..election)
        .rev()
        .filter(|at| raft.events[*at].lane == leader && raft.events[*at].text.contains(":true"));
    let role = raft.last_write(leader, RaftField::Role, election);
    let line = role.map(|at| (at, "which makes the server a leader"));
    let events = role.into_iter().chain(arrivals.take(20).filter(is_counted).take(2)).collect();
    Some(Evidence { events, line, lesson: Some(lesson) })
}
