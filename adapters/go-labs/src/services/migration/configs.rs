//! Checks the configurations that the controller of 2024 and before returns.

use serde::Deserialize;
use sim::oracle::CheckInfo;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const SHARDS: usize = 10;

pub(super) const CONFIG_SEQUENCE: &CheckInfo = &CheckInfo::external(
    "config-sequence",
    "Each number stands for one configuration, which follows from the one before it by one change \
     of a client. The latest configuration includes each change that has returned",
    "the course until 2024, the controller",
    "Find the first wrong configuration among the key events, and the request that should have led \
     to it. `debug --at` with that event shows whether the server has stored it wrongly, or has \
     only answered wrongly.",
);

pub(super) const CONFIG_BALANCE: &CheckInfo = &CheckInfo::external(
    "config-balance",
    "After a join or a leave, each shard has a group, and the groups differ by at most one shard. \
     No shard moves between groups that had their shares already",
    "the course until 2024, the controller",
    "Compare this configuration with the one before it, and work out the fewest moves by hand. The \
     text of the lab demands those, even where its tests miss a needless one. `debug` shows what \
     each replica has computed.",
);

pub(super) type Gid = u32;
type Mistake = (&'static CheckInfo, String);

#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ShardAssignment {
    pub(super) num: u64,
    pub(super) shards: [Gid; SHARDS],
    groups: Option<BTreeMap<Gid, Vec<String>>>,
}

impl std::fmt::Display for ShardAssignment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "shards {:?} and gids {:?}", self.shards, Vec::from_iter(self.gids()))
    }
}

impl ShardAssignment {
    fn gids(&self) -> BTreeSet<Gid> {
        self.groups.iter().flatten().map(|(gid, _)| *gid).collect()
    }

    /// A group whose servers are not those with which it has joined.
    pub(super) fn wrong_servers(&self, servers: u32) -> Option<Mistake> {
        let mut groups = self.groups.iter().flatten();
        let (gid, names) = groups.find(|(gid, names)| **names != names_of(**gid, servers))?;
        Some((
            CONFIG_SEQUENCE,
            format!("configuration {} gives gid {gid} the servers {names:?}", self.num),
        ))
    }

    fn is_balanced(&self) -> bool {
        let load = |gid: Gid| self.shards.iter().filter(|it| **it == gid).count();
        let loads = Vec::from_iter(self.gids().into_iter().map(load));
        let (least, most) = (loads.iter().min(), loads.iter().max());
        least
            .zip(most)
            .is_none_or(|(least, most)| most - least <= 1 && loads.iter().sum::<usize>() == SHARDS)
    }
}

pub(super) fn names_of(gid: Gid, servers: u32) -> Vec<String> {
    (0..servers).map(|nth| format!("server-{gid}-{nth}")).collect()
}

/// What a query may rely on, because it was so when the query began.
pub(super) struct QueryStart {
    latest: u64,
    steps: BTreeMap<Gid, u32>,
}

#[derive(Default)]
pub(super) struct ConfigLedger {
    /// The tests of the store set this. A needless move does it no harm, and would end their runs.
    allows_needless_moves: bool,
    seen: BTreeMap<u64, ShardAssignment>,
    /// How often a join or a leave of each gid has begun or returned. They take turns.
    steps: BTreeMap<Gid, u32>,
    /// The gids of each join and leave.
    changes: Vec<BTreeSet<Gid>>,
    moves: BTreeSet<(usize, Gid)>,
}

/// Whether a gid is a member after this many steps. `None`: it is joining or leaving.
fn is_member_after(steps: Option<&u32>) -> Option<bool> {
    let steps = steps.copied().unwrap_or_default();
    steps.is_multiple_of(2).then_some(steps % 4 == 2)
}

impl ConfigLedger {
    pub(super) fn of_part(part: &str) -> ConfigLedger {
        ConfigLedger { allows_needless_moves: part != "5A", ..ConfigLedger::default() }
    }

    pub(super) fn is_member(&self, gid: Gid) -> Option<bool> {
        is_member_after(self.steps.get(&gid))
    }

    pub(super) fn members(&self) -> usize {
        self.steps.keys().filter(|gid| self.is_member(**gid) == Some(true)).count()
    }

    /// A join or a leave of these gids begins, or a move.
    pub(super) fn begin_change(&mut self, gids: &[Gid], moved: Option<(usize, Gid)>) {
        self.changes.push(gids.iter().copied().collect());
        self.moves.extend(moved);
        self.step(gids);
    }

    /// The change returns.
    pub(super) fn step(&mut self, gids: &[Gid]) {
        gids.iter().for_each(|gid| *self.steps.entry(*gid).or_default() += 1);
    }

    pub(super) fn begin_query(&self) -> QueryStart {
        let latest = self.seen.last_key_value().map_or(0, |(num, _)| *num);
        QueryStart { latest, steps: self.steps.clone() }
    }

    /// Records the result of a query for a number, or else for the latest configuration.
    pub(super) fn observe(
        &mut self,
        mut config: ShardAssignment,
        asked: Option<u64>,
        start: &QueryStart,
    ) -> Option<Mistake> {
        let num = config.num;
        config.groups.get_or_insert_default();
        let known = self.seen.entry(num).or_insert_with(|| config.clone());
        let of_sequence = if *known != config {
            Some(format!("configuration {num} had {known}, and now has {config}"))
        } else if asked.is_some_and(|it| num > it)
            || num < asked.unwrap_or(u64::MAX).min(start.latest)
        {
            let asked = asked.map_or("-1".into(), |it| it.to_string());
            Some(format!(
                "`Query({asked})` returns configuration {num}, after {} was seen",
                start.latest
            ))
        } else if num == 0 && !config.gids().is_empty() {
            Some(format!("configuration 0 has {config}, and is not empty"))
        } else {
            self.missed_change(&config, start).filter(|_| asked != Some(num))
        };
        let step =
            |num: u64| self.check_step(self.seen.get(&num.checked_sub(1)?)?, self.seen.get(&num)?);
        of_sequence
            .map(|it| (CONFIG_SEQUENCE, it))
            .or_else(|| step(num))
            .or_else(|| step(num.saturating_add(1)))
    }

    fn missed_change(&self, latest: &ShardAssignment, start: &QueryStart) -> Option<String> {
        let mut gids = latest.gids().into_iter().chain(self.steps.keys().copied());
        gids.find_map(|gid| {
            let is_member =
                self.is_member(gid).filter(|_| self.steps.get(&gid) == start.steps.get(&gid))?;
            let state = if is_member { "has joined" } else { "has left or never joined" };
            (is_member != latest.gids().contains(&gid)).then(|| {
                format!(
                    "gid {gid} {state}, but the latest configuration {} has {latest}",
                    latest.num
                )
            })
        })
    }

    fn check_step(&self, old: &ShardAssignment, new: &ShardAssignment) -> Option<Mistake> {
        let (before, after) = (old.gids(), new.gids());
        let changed = BTreeSet::from_iter(before.symmetric_difference(&after).copied());
        let moved = Vec::from_iter((0..SHARDS).filter(|it| old.shards[*it] != new.shards[*it]));
        // The course does not say that the other shards stay where they are in a move.
        let is_moved = |shard: &usize| self.moves.contains(&(*shard, new.shards[*shard]));
        let is_asked = match changed.is_empty() {
            true => moved.is_empty() || moved.iter().any(is_moved),
            false => self.changes.iter().any(|it| changed.is_subset(it)),
        };
        let stays = |gid| before.contains(&gid) && after.contains(&gid);
        let is_needless = |shard: &usize| stays(old.shards[*shard]) && stays(new.shards[*shard]);
        let (check, what) = if !is_asked {
            (CONFIG_SEQUENCE, "is no change that a client has asked for".into())
        } else if changed.is_empty() {
            return None;
        } else if !new.is_balanced() {
            (CONFIG_BALANCE, "is not balanced".into())
        } else {
            let is_checked = old.is_balanced() && !self.allows_needless_moves;
            let shard = moved.into_iter().find(is_needless).filter(|_| is_checked)?;
            (CONFIG_BALANCE, format!("moves shard {shard} without need"))
        };
        Some((
            check,
            format!(
                "configuration {} {what}\n  it has {new}\n  the one before it has {old}",
                new.num
            ),
        ))
    }
}

#[test]
fn each_rule_of_a_sequence_is_checked() {
    let config = |num, shards, gids: &[Gid]| ShardAssignment {
        num,
        shards,
        groups: Some(gids.iter().map(|it| (*it, vec![])).collect()),
    };
    let halves = [1, 1, 1, 1, 1, 2, 2, 2, 2, 2];
    for (next, asked, mistake) in [
        (config(2, [1, 1, 1, 1, 3, 2, 2, 2, 3, 3], &[1, 2, 3]), None, ""),
        (config(2, [1, 1, 1, 1, 1, 2, 2, 2, 3, 3], &[1, 2, 3]), None, "is not balanced"),
        (config(2, [1, 1, 1, 2, 3, 2, 2, 2, 3, 3], &[1, 2, 3]), None, "moves shard 3 without need"),
        (config(2, halves, &[1, 2]), None, "gid 3 has joined"),
        (config(2, [2; SHARDS], &[1, 2]), Some(2), "no change that a client has asked for"),
        (config(1, [1; SHARDS], &[1, 2]), Some(1), "and now has"),
        (config(0, [0; SHARDS], &[]), Some(1), "returns configuration 0"),
    ] {
        let mut ledger = ConfigLedger::default();
        for gids in [&[1, 2][..], &[3]] {
            ledger.begin_change(gids, None);
            ledger.step(gids);
        }
        assert!(
            ledger.observe(config(1, halves, &[1, 2]), Some(1), &ledger.begin_query()).is_none()
        );
        let found =
            ledger.observe(next, asked, &ledger.begin_query()).map(|it| it.1).unwrap_or_default();
        assert!(found.contains(mistake) && found.is_empty() == mistake.is_empty(), "{found}");
    }
}
