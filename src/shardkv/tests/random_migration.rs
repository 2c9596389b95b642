//! Three groups without Raft, on a network that loses, delays and duplicates messages. No
//! acknowledged command may be lost, no command may be executed twice, and no old copy of a shard
//! may remain.

use super::machine::{Group, SHARDS, append, configuration, settings};
use crate::rsm::machine::{OwnSessions, StateMachine};
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::shardkv::bugs::Bug;
use crate::shardkv::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply};
use crate::shardkv::settings::GroupSettings;
use crate::shardmaster::types::{ShardConfig, ShardId};
use labrpc::{Event, Rng, ShardChange};
use std::collections::{BTreeMap, VecDeque};

/// A message to a group. It becomes an entry in the log of the group.
#[derive(Clone)]
enum LogEntry {
    Operate(u64, u64, GroupCommand),
    Service(GroupCommand),
}

/// A client, with its operation in flight and the tokens of acknowledged operations.
#[derive(Default)]
struct AppendingClient {
    seq: u64,
    in_flight: Option<GroupCommand>,
    acknowledged: Vec<String>,
}

/// Groups with queues as logs, and an unreliable network.
struct SmallWorld {
    rng: Rng,
    configs: Vec<ShardConfig>,
    groups: Vec<Group>,
    logs: Vec<VecDeque<LogEntry>>,
    clients: Vec<AppendingClient>,
    /// Messages that may be delivered again, with the index of the receiver.
    duplicates: Vec<(usize, LogEntry)>,
    /// The digest of each frozen shard, by shard and configuration.
    hashes: BTreeMap<(u32, u64), u64>,
}

impl SmallWorld {
    fn new(seed: u64, plant: impl Fn(&mut GroupSettings)) -> SmallWorld {
        let group = |number| {
            let mut settings = GroupSettings { sessions: 8, piece: 64, ..settings(number) };
            plant(&mut settings);
            Group::new(settings)
        };
        SmallWorld {
            rng: Rng::new(seed, "small world"),
            configs: vec![configuration(0, [0; 4])],
            groups: (1..=3).map(group).collect(),
            logs: (0..3).map(|_| VecDeque::new()).collect(),
            clients: (0..4).map(|_| AppendingClient::default()).collect(),
            duplicates: Vec::new(),
            hashes: BTreeMap::new(),
        }
    }

    fn step(&mut self) -> Result<(), String> {
        let at = self.rng.below(3) as usize;
        match self.rng.below(20) {
            0 if self.rng.chance(250_000) => {
                let num = self.configs.len() as u64;
                let owners = if self.rng.chance(200_000) {
                    [0; 4]
                } else {
                    [(); 4].map(|()| self.rng.in_range(1..=3))
                };
                self.configs.push(configuration(num, owners));
            }
            1 => self.groups[at].restart(),
            2 | 3 if !self.duplicates.is_empty() => {
                let (to, entry) = self.rng.pick(&self.duplicates).clone();
                self.send(to, entry);
            }
            4..8 => self.operate(),
            8..10 => self.reconcile(at),
            _ => (0..2).try_for_each(|_| self.apply(at))?,
        }
        Ok(())
    }

    /// Sends a message to a group. The network may lose it, or deliver a duplicate at any later
    /// time.
    fn send(&mut self, to: usize, entry: LogEntry) {
        if self.rng.chance(300_000) {
            self.duplicates.push((to, entry.clone()));
        }
        if let LogEntry::Operate(session, seq, command) = &entry {
            let is_leader = self.rng.chance(700_000);
            let known =
                self.groups[to].state.cached_reply(SessionId(*session), *seq, command, is_leader);
            if let Some(outcome) = known {
                return self.reply(*session, *seq, &outcome);
            }
        }
        if self.rng.chance(850_000) {
            self.logs[to].push_back(entry);
        }
    }

    fn operate(&mut self) {
        let number = self.rng.below(self.clients.len() as u64) as usize;
        let shard = self.rng.below(SHARDS.into()) as u32;
        let client = &mut self.clients[number];
        if client.in_flight.is_none() {
            client.seq += 1;
            client.in_flight = Some(append(shard, &format!("<{number}.{}>", client.seq)));
        }
        let entry = LogEntry::Operate(
            number as u64 + 1,
            client.seq,
            client.in_flight.clone().expect("it was just set"),
        );
        let to = self.rng.below(3) as usize;
        self.send(to, entry);
    }

    /// Sends a reply to a client. The network may lose it.
    fn reply(&mut self, session: u64, seq: u64, outcome: &ApplyOutcome<GroupReply>) {
        let client = &mut self.clients[session as usize - 1];
        let is_final = matches!(outcome, ApplyOutcome::Executed(..) | ApplyOutcome::Repeated(..))
            && seq == client.seq;
        if is_final && client.in_flight.is_some() && self.rng.chance(700_000) {
            client.in_flight = None;
            client.acknowledged.push(format!("<{}.{seq}>", session - 1));
        }
    }

    /// The background work of a group's leader, as in [`crate::shardkv::migration`].
    fn reconcile(&mut self, at: usize) {
        let bug = self.groups[at].settings.bug;
        let state = &self.groups[at].state;
        let num = state.current().num;
        let incoming: Vec<_> = state
            .incoming()
            .map(|(shard, source, offset)| (shard, source.clone(), offset))
            .collect();
        let received: Vec<_> =
            state.awaiting_delete().map(|(shard, source)| (shard, source.clone())).collect();
        let next = if bug == Some(Bug::SkipConfigs) {
            self.configs.last()
        } else {
            self.configs.get(num.0 as usize + 1)
        };
        let next = next.filter(|next| next.num > num && incoming.is_empty()).cloned();
        next.into_iter()
            .for_each(|next| self.send(at, LogEntry::Service(GroupCommand::AdoptConfig(next))));
        for (shard, source, offset) in incoming {
            let from = source.group.0 as usize - 1;
            let answer = self.groups[from].state.query(&GroupQuery::Pull {
                shard,
                config: source.config,
                offset,
                max_bytes: 64,
            });
            let GroupAnswer::Chunk { total, piece } = answer else { continue };
            if bug == Some(Bug::DeleteBeforeInstall) && offset + piece.len() as u64 >= total {
                self.send(
                    from,
                    LogEntry::Service(GroupCommand::DeleteFrozenCopy {
                        shard,
                        config: source.config,
                    }),
                );
            }
            self.send(
                at,
                LogEntry::Service(GroupCommand::InstallPiece {
                    shard,
                    config: num,
                    offset,
                    total,
                    piece,
                }),
            );
        }
        for (shard, source) in received {
            let from = source.group.0 as usize - 1;
            self.send(
                from,
                LogEntry::Service(GroupCommand::DeleteFrozenCopy { shard, config: source.config }),
            );
            if !self.groups[from]
                .state
                .frozen()
                .any(|(frozen, config, _)| (frozen, config) == (shard, source.config))
            {
                self.send(
                    at,
                    LogEntry::Service(GroupCommand::ConfirmDeletion {
                        shard,
                        config: source.config,
                    }),
                );
            }
        }
    }

    fn apply(&mut self, at: usize) -> Result<(), String> {
        let Some(entry) = self.logs[at].pop_front() else { return Ok(()) };
        let group = &mut self.groups[at];
        match entry {
            LogEntry::Service(command) => _ = group.apply(&command),
            LogEntry::Operate(session, seq, command) => {
                let outcome = group.apply_once(session, seq, &command);
                self.reply(session, seq, &outcome);
            }
        }
        for event in std::mem::take(&mut self.groups[at].events) {
            let Event::Shard { shard, config, change, .. } = event else { continue };
            match change {
                ShardChange::Frozen { hash, .. } => _ = self.hashes.insert((shard, config), hash),
                ShardChange::Installed { frozen, hash, .. }
                    if self.hashes.get(&(shard, frozen)) != Some(&hash) =>
                {
                    return Err(format!(
                        "shard {shard} of configuration {frozen} changed while it moved"
                    ));
                }
                _ => {}
            }
        }
        self.check_owners()
    }

    fn check_owners(&self) -> Result<(), String> {
        for shard in (0..SHARDS).map(ShardId) {
            let owners = self
                .groups
                .iter()
                .filter(|group| group.state.owned().any(|(owned, _)| owned == shard));
            if owners.count() > 1 {
                return Err(format!("{shard} has two owners"));
            }
        }
        Ok(())
    }

    /// Adds a last configuration, delivers all duplicates, and runs until no migration work is
    /// left.
    fn settle(&mut self) -> Result<(), String> {
        let owners = if self.configs.len().is_multiple_of(2) { [1, 2, 3, 1] } else { [3, 3, 3, 3] };
        self.configs.push(configuration(self.configs.len() as u64, owners));
        for (to, entry) in self.duplicates.clone() {
            self.logs[to].push_back(entry);
        }
        for _ in 0..20_000 {
            let at = self.rng.below(3) as usize;
            self.reconcile(at);
            self.apply(at)?;
            self.apply(at)?;
            let is_idle = |group: &Group| {
                let state = &group.state;
                let pending = state.incoming().count()
                    + state.awaiting_delete().count()
                    + state.frozen().count();
                state.current().num.0 as usize + 1 == self.configs.len() && pending == 0
            };
            if self.groups.iter().all(is_idle) && self.logs.iter().all(VecDeque::is_empty) {
                return Ok(());
            }
        }
        Err("the groups do not converge".into())
    }

    /// Each appended token must be present exactly once if it was acknowledged, and otherwise at
    /// most once.
    fn check_tokens(&self) -> Result<(), String> {
        let owned = || self.groups.iter().flat_map(|group| group.state.owned());
        let all: Vec<u8> = owned()
            .flat_map(|(_, shard)| shard.kv.iter())
            .flat_map(|(_, value, _)| value.to_vec())
            .collect();
        let all = String::from_utf8(all).map_err(|error| error.to_string())?;
        for (number, client) in self.clients.iter().enumerate() {
            for seq in 1..=client.seq {
                let token = format!("<{number}.{seq}>");
                let count = all.matches(&token).count();
                let acknowledged = client.acknowledged.contains(&token);
                if count > 1 || (acknowledged && count == 0) {
                    return Err(format!(
                        "{token} is present {count} times, acknowledged: {acknowledged}"
                    ));
                }
            }
        }
        Ok(())
    }

    fn run(mut self) -> Result<usize, String> {
        for _ in 0..1_500 {
            self.step()?;
        }
        self.settle()?;
        self.check_tokens()?;
        Ok(self.clients.iter().map(|client| client.acknowledged.len()).sum())
    }
}

#[test]
fn migration_loses_no_acknowledged_command_executes_none_twice_and_converges() {
    let mut acknowledged = 0;
    for seed in 0..150 {
        match SmallWorld::new(seed, |_| ()).run() {
            Ok(count) => acknowledged += count,
            Err(why) => panic!("seed {seed}: {why}"),
        }
    }
    assert!(acknowledged > 3_000, "{acknowledged}");
}

#[test]
#[cfg(feature = "zoo")]
fn planted_bugs_of_the_migration_are_found() {
    let found = |bug: Bug| {
        let violation =
            |seed| SmallWorld::new(seed, |settings| settings.bug = Some(bug)).run().err();
        (0..30).find_map(violation)
    };
    let bugs = [
        Bug::ServeBeforeData,
        Bug::ServeAfterHandoff,
        Bug::WriteRevivesDeletedShard,
        Bug::DedupNotMigrated,
        Bug::PullFromUnreadySource,
        Bug::MutualPullDeadlock,
        Bug::SkipConfigs,
        Bug::DeleteBeforeInstall,
        Bug::StaleDelete,
        Bug::ShardNeverGced,
        Bug::ShardFetchedAgain,
        Bug::KeptShardFrozen,
    ];
    for bug in bugs {
        assert!(found(bug).is_some(), "{bug:?}");
    }
}
