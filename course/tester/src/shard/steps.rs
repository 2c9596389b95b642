//! Checks each step of a move when a controller begins it.

use shardlab_labs::shard::{ConfigNum, Gid, ShardConfig};
use sim::oracle::CheckInfo;
use std::collections::{BTreeMap, BTreeSet};

pub const MOVE_ORDER: CheckInfo = CheckInfo::external(
    "move-order",
    "A controller installs a shard before it deletes the old copy, and before it publishes the \
     configuration",
    "the course, part 5A: freeze, install, delete, publish",
    "Until the install, the frozen copy is the only one on a disk. Check the order of the steps in \
     your controller, and that each step has the number of the new configuration. After `Unknown`, \
     retry the step instead of moving on.",
);

pub const INTENT_STORED: CheckInfo = CheckInfo::external(
    "intent-stored",
    "`change_config_to` stores the next configuration before any shard moves",
    "the course, part 5B",
    "If this controller crashed here, no successor would know that a shard is frozen. Put the next \
     configuration under its own key, and wait for that put, before the first freeze.",
);

pub const ONE_WINNER: CheckInfo = CheckInfo::external(
    "one-winner",
    "All shards that move under one number follow one configuration",
    "the course, part 5C",
    "Two controllers have moved shards under this number. Find their puts of the next \
     configuration, and what each did with the result of its own.",
);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MoveVerb {
    Freeze,
    Install,
    Delete,
}

impl MoveVerb {
    pub fn named_by(call: labrpc::Kind) -> Option<MoveVerb> {
        let all = [("Freeze", Self::Freeze), ("Install", Self::Install), ("Delete", Self::Delete)];
        all.into_iter().find_map(|(word, verb)| call.name().contains(word).then_some(verb))
    }
}

/// A step of a move, as a group receives it.
#[derive(Clone, Copy)]
pub struct MoveStep {
    pub verb: MoveVerb,
    pub shard: usize,
    pub gid: Gid,
    pub num: ConfigNum,
}

impl std::fmt::Display for MoveStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let MoveStep { verb, shard, gid, num } = self;
        let verb = match verb {
            MoveVerb::Freeze => "freeze",
            MoveVerb::Install => "install",
            MoveVerb::Delete => "delete",
        };
        write!(f, "{verb} shard {shard} at group {gid} for configuration {num}")
    }
}

/// What the controllers of a run have done for one number.
#[derive(Default)]
struct ChangeRecord {
    /// Whether a controller must still put something into the store before a shard moves.
    lacks_intent: bool,
    /// The configurations that controllers were given.
    rivals: Vec<ShardConfig>,
    installs: BTreeSet<(usize, Gid)>,
}

#[derive(Default)]
pub struct StepLedger(BTreeMap<ConfigNum, ChangeRecord>);

impl StepLedger {
    pub fn begin_change(&mut self, next: &ShardConfig, needs_intent: bool) {
        let first = ChangeRecord { lacks_intent: needs_intent, ..ChangeRecord::default() };
        self.0.entry(next.num).or_insert(first).rivals.push(next.clone());
    }

    /// A controller that was given this number calls `put`. Its keys and values are its own choice.
    pub fn begin_put(&mut self, num: ConfigNum) {
        self.0.entry(num).or_default().lacks_intent = false;
    }

    /// Returns the check that a step violates, and why. A query has returned the number `current`.
    pub fn begin_step(
        &mut self,
        step: MoveStep,
        current: ConfigNum,
    ) -> Option<(&'static CheckInfo, &'static str)> {
        let change = self.0.entry(step.num).or_default();
        let is_installed = change.installs.iter().any(|(shard, _)| *shard == step.shard);
        match step.verb {
            MoveVerb::Freeze if change.lacks_intent => {
                Some((&INTENT_STORED, "no controller has stored this configuration"))
            }
            MoveVerb::Delete if !is_installed => {
                Some((&MOVE_ORDER, "no controller has installed the shard with this number"))
            }
            MoveVerb::Install => {
                change.installs.insert((step.shard, step.gid));
                let explains_all = |config: &ShardConfig| {
                    change.installs.iter().all(|(at, gid)| config.owners.get(*at) == Some(gid))
                };
                if change.rivals.len() > 1 && !change.rivals.iter().any(explains_all) {
                    return Some((&ONE_WINNER, "an earlier install follows a rival configuration"));
                }
                let is_late = !is_installed && current >= step.num;
                is_late.then_some((&MOVE_ORDER, "this configuration is already published"))
            }
            MoveVerb::Freeze | MoveVerb::Delete => None,
        }
    }
}
