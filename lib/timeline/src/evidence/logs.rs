//! Why two servers have applied different entries at one index.

use super::Evidence;
use super::go_raft::GoRaft;
use super::go_raft::RaftField::{Commit, Log, Match, Term};
use crate::calls::{CallText, number, peer_of, request_of};
use crate::model::is_election;
use crate::{EventKind, TimelineEvent};

struct LostEntry<'a> {
    raft: &'a GoRaft<'a>,
    index: i64,
    /// The length of a log that ends with this entry. `None` if snapshots may shorten the logs.
    length: Option<i64>,
    /// The first write that has committed the index.
    commit: usize,
}

pub(super) fn lost_entry(raft: &GoRaft<'_>) -> Option<Evidence> {
    let index = raft.subject('#')?;
    let events = raft.events;
    let commits = |it: &TimelineEvent| Commit.number_in(it) >= Some(index);
    // Most logs begin with a dummy entry.
    let dummies = events.iter().find_map(|it| Log.number_in(it)).filter(|it| *it <= 1);
    let length = dummies.filter(|_| raft.timeline.title.as_str() < "3D").map(|it| it + index);
    let entry = LostEntry { raft, index, length, commit: events.iter().position(commits)? };
    let rules = [
        LostEntry::committed_in_old_term,
        LostEntry::reply_of_old_term,
        LostEntry::committed_without_majority,
        LostEntry::forgotten,
        LostEntry::truncated,
        LostEntry::outvoted,
        LostEntry::committed_unchecked,
    ];
    let only_events = || Evidence { events: Vec::new(), line: None, lesson: None };
    let mut found = rules.iter().find_map(|rule| rule(&entry)).unwrap_or_else(only_events);
    found.events.push(entry.commit);
    found.events.extend(entry.first_apply(None).into_iter().chain(entry.last_commit()));
    Some(found)
}

impl LostEntry<'_> {
    fn committer(&self) -> usize {
        self.raft.events[self.commit].lane
    }

    /// The first later event. The fields that change under one lock are reported in any order.
    fn after_commit(&self) -> usize {
        let events = self.raft.events;
        events.partition_point(|it| it.time <= events[self.commit].time)
    }

    fn first_apply(&self, lane: Option<usize>) -> Option<usize> {
        let index = format!("#{}", self.index);
        let applies = |it: &TimelineEvent| it.sets("applied") == Some(&index);
        self.raft
            .events
            .iter()
            .position(|it| applies(it) && lane.is_none_or(|lane| lane == it.lane))
    }

    /// The write with which the server of the violation has committed the index.
    fn last_commit(&self) -> Option<usize> {
        let events = self.raft.events;
        let lane = self.raft.events.last()?.lane;
        let writes = (0..events.len()).rev().filter(|at| events[*at].lane == lane);
        let writes = writes.filter_map(|at| Some((at, Commit.number_in(&events[at])?)));
        writes.take_while(|(_, value)| *value >= self.index).last().map(|(at, _)| at)
    }

    /// The message that a server has received last before an event.
    fn input_of(&self, event: usize) -> Option<usize> {
        self.raft.last(self.raft.events[event].lane, event, |it| it.kind == EventKind::Receive)
    }

    fn is_reply(&self, event: usize) -> bool {
        CallText::of(&self.raft.events[event]).is_some_and(|it| it.is_reply)
    }

    /// Figure 8.
    fn committed_in_old_term(&self) -> Option<Evidence> {
        let raft = self.raft;
        let leader = self.committer();
        let log = raft.last_write(leader, Log, self.commit)?;
        let term = raft.value(leader, Term, self.commit)?;
        let role = raft.last(leader, self.commit, |it| it.sets("role").is_some())?;
        let leads = is_election(&raft.events[role])
            && raft.events[role].text.ends_with(&format!("T{term}"));
        (leads && raft.last_term(log)? < term).then(|| {
            let lesson = format!(
                "{} commits #{} as the leader of T{term}, although it has no entry of that term. A \
                 leader may count copies only for an entry of its own term (Figure 8).",
                raft.name(leader),
                self.index
            );
            Evidence::at([self.commit, log, role], "which commits the entry", lesson)
        })
    }

    /// The leader that has committed the index has counted a reply from an earlier term.
    fn reply_of_old_term(&self) -> Option<Evidence> {
        let raft = self.raft;
        let leader = self.committer();
        let election = raft.last(leader, self.commit, is_election)?;
        let term = raft.value(leader, Term, self.commit)?;
        (election..self.after_commit()).rev().find_map(|write| {
            let event = &raft.events[write];
            let values = Match.set_by(event).filter(|_| event.lane == leader)?;
            let arrival = self.input_of(write).filter(|at| *at > election && self.is_reply(*at))?;
            let reply = &raft.events[arrival];
            let position = |peer| raft.group_of(leader).iter().position(|it| *it == peer);
            let nth = peer_of(raft.timeline, reply).and_then(position)?;
            let value =
                |text: &str| text.trim_matches(['[', ']']).split(' ').nth(nth)?.parse().ok();
            let before = Match.set_by(&raft.events[raft.last_write(leader, Match, write)?])?;
            let counts = value(before) < Some(self.index) && value(values) >= Some(self.index);
            let request = request_of(raft.timeline, reply.cause?).filter(|_| counts)?;
            let before_entries = raft.events[request].text.split('[').next()?;
            let old = number(before_entries, |name| name == "term")?;
            let lesson = format!(
                "{} leads T{term}, and counts a reply to its request of T{old}. After each `Call`, \
                 a sender must check that the term is still that of its request.",
                raft.name(leader)
            );
            (old < term).then(|| Evidence::at([write, arrival], "which counts the reply", lesson))
        })
    }

    fn committed_without_majority(&self) -> Option<Evidence> {
        let raft = self.raft;
        let leader = self.committer();
        let length = self.length?;
        let servers = raft.group_of(leader);
        let has_had = |lane: &&usize| {
            raft.last(**lane, self.commit, |it| Log.number_in(it) >= Some(length)).is_some()
        };
        let copies = servers.iter().filter(has_had).count();
        if 2 * copies > servers.len() {
            return None;
        }
        let name = raft.name(leader);
        let index = self.index;
        let size = servers.len();
        let lesson = format!(
            "{name} commits #{index} while only {copies} of {size} logs are that long. A majority \
             is more than half, and `matchIndex` must come from a request that the follower has \
             accepted in this term."
        );
        let mut found = Evidence::at([self.commit], "which commits the entry", lesson);
        if let Some(write) = raft.last_write(leader, Match, self.after_commit()) {
            let values = Match.set_by(&raft.events[write])?.trim_matches(['[', ']']).split(' ');
            let is_false = |(value, lane): (&str, &usize)| {
                *lane != leader && value.parse().ok() >= Some(index) && !has_had(&lane)
            };
            if values.zip(&servers).any(is_false) {
                found.line = Some((write, "which claims a copy that does not exist"));
            }
            found.events.push(write);
        }
        found.events.extend(self.input_of(self.commit));
        Some(found)
    }

    fn forgotten(&self) -> Option<Evidence> {
        let raft = self.raft;
        let length = self.length?;
        raft.crashes().find_map(|crash| {
            let write = raft.forgotten(crash, Log)?;
            let [before, after] = write.map(|at| Log.number_in(&raft.events[at]));
            (before >= Some(length) && after < Some(length))
                .then(|| raft.unsaved(crash, write, &format!("#{}", self.index)))
        })
    }

    /// An entry of the current term cannot conflict with the leader's log.
    fn truncated(&self) -> Option<Evidence> {
        let raft = self.raft;
        let length = self.length?;
        raft.events.iter().enumerate().find_map(|(at, event)| {
            Log.number_in(event).filter(|it| *it < length && event.source.is_some())?;
            let before = raft.last_write(event.lane, Log, at)?;
            let had_entry = Log.number_in(&raft.events[before])? >= length;
            let is_current = raft.last_term(before)? == raft.value(event.lane, Term, at)?;
            let input = self.input_of(at).filter(|_| had_entry && is_current)?;
            let lesson = format!(
                "{} drops #{}, which the leader of its current term has sent. Requests can arrive \
                 late, so a follower may truncate its log only at an entry with another term.",
                raft.name(event.lane),
                self.index
            );
            Some(Evidence::at([at, input, before], "which drops the entry", lesson))
        })
    }

    /// A server with a newer log has voted for the leader that has replaced the entry.
    fn outvoted(&self) -> Option<Evidence> {
        let raft = self.raft;
        raft.grants().find_map(|grant| {
            let log = raft.last_write(grant.voter, Log, grant.request)?;
            let field = |end: &str| {
                number(&raft.events[grant.request].text, |it| {
                    it.contains("last") && it.contains(end)
                })
            };
            let own = raft.last_term(log)?;
            let theirs = field("term")?;
            let has_entry = self.length.filter(|it| Log.number_in(&raft.events[log]) >= Some(*it));
            let is_longer =
                has_entry.zip(field("ind")).is_some_and(|(length, last)| last < length - 1);
            let term = format!("T{}", grant.term);
            let wins = |it: &TimelineEvent| {
                it.lane == grant.candidate && is_election(it) && it.text.ends_with(&term)
            };
            let election = raft
                .events
                .iter()
                .position(wins)
                .filter(|_| own > theirs || own == theirs && is_longer)?;
            let lesson = format!(
                "{} votes for {} in {term}, although its own log is more up to date. A voter \
                 compares the last terms first, and the lengths only if these are equal (§5.4.1).",
                raft.name(grant.voter),
                raft.name(grant.candidate)
            );
            Some(Evidence::at(
                [grant.reply, grant.request, log, election],
                "which grants the vote",
                lesson,
            ))
        })
    }

    /// The leader has the right entry, and its follower commits another.
    fn committed_unchecked(&self) -> Option<Evidence> {
        // With snapshots, a follower may just as well apply the right log with a wrong offset.
        let raft = self.raft;
        let commit = self.length.and(self.last_commit())?;
        let request = self.input_of(commit).filter(|at| !self.is_reply(*at))?;
        let leader = peer_of(raft.timeline, &raft.events[request])?;
        self.first_apply(Some(leader)).filter(|at| *at < commit)?;
        let lesson = format!(
            "{} commits its own #{}, although its leader {} has another entry there. A follower \
             must first check `PrevLogTerm` and replace each conflicting entry, and then commit \
             only up to the last entry that this request covers.",
            raft.name(raft.events[commit].lane),
            self.index,
            raft.name(leader)
        );
        let mut found = Evidence::at([commit, request], "which commits the entry", lesson);
        found.events.extend(raft.last_write(raft.events[commit].lane, Log, commit));
        Some(found)
    }
}
