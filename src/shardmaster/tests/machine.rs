//! Checks the controller against its specification, and restored snapshots against the original
//! state. The same checks must detect the planted bugs of the state machine.

use crate::rsm::machine::StateMachine;
use crate::shardmaster::bugs::Bug;
use crate::shardmaster::machine::ShardMaster;
use crate::shardmaster::operation::{
    MAX_GROUPS, MAX_GROUPS_AT_ONCE, MAX_SERVERS, MasterCommand, MasterQuery, MasterReply, Refusal,
};
use crate::shardmaster::settings::{MAX_SHARDS, MasterSettings};
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig, ShardId};
use labrpc::{Index, NodeId, Rng};
use std::collections::BTreeSet;

fn machine(shards: u32) -> ShardMaster {
    ShardMaster::new(&MasterSettings { shards, ..MasterSettings::default() })
}

fn servers(group: u64) -> Vec<NodeId> {
    (1..=3).map(|server| NodeId(group as u32 * 10 + server)).collect()
}

fn join(groups: impl IntoIterator<Item = u64>) -> MasterCommand {
    MasterCommand::Join {
        groups: groups.into_iter().map(|group| (GroupId(group), servers(group))).collect(),
    }
}

fn leave(groups: impl IntoIterator<Item = u64>) -> MasterCommand {
    MasterCommand::Leave { groups: groups.into_iter().map(GroupId).collect() }
}

fn move_shard(shard: u32, to: u64) -> MasterCommand {
    MasterCommand::Move { shard: ShardId(shard), to: GroupId(to) }
}

fn latest(machine: &ShardMaster) -> ShardConfig {
    machine.query(&MasterQuery(None))
}

/// The owner of each shard; 0 if it has none.
fn owners(machine: &ShardMaster) -> Vec<u64> {
    latest(machine).shards.iter().map(|owner| owner.map_or(0, |group| group.0)).collect()
}

fn accepts(machine: &mut ShardMaster, command: MasterCommand, num: u64) {
    assert_eq!(
        machine.apply(Index(1), &command),
        MasterReply::Configured(ConfigNum(num)),
        "{command:?}"
    );
}

fn rejects(machine: &mut ShardMaster, command: MasterCommand, why: Refusal) {
    let before = (latest(machine), machine.digest(), machine.snapshot());
    assert_eq!(machine.apply(Index(1), &command), MasterReply::Refused(why), "{command:?}");
    assert_eq!((latest(machine), machine.digest(), machine.snapshot()), before, "{command:?}");
}

#[test]
fn joins_and_leaves_rebalance_with_the_fewest_moves() {
    let mut master = machine(10);
    assert_eq!(latest(&master), ShardConfig::first(10));
    accepts(&mut master, join([1]), 1);
    assert_eq!(owners(&master), [1; 10]);
    accepts(&mut master, join([2]), 2);
    assert_eq!(owners(&master), [1, 1, 1, 1, 1, 2, 2, 2, 2, 2]);
    accepts(&mut master, join([3]), 3);
    assert_eq!(owners(&master), [1, 1, 1, 1, 3, 2, 2, 2, 3, 3]);
    accepts(&mut master, move_shard(0, 3), 4);
    assert_eq!(owners(&master), [3, 1, 1, 1, 3, 2, 2, 2, 3, 3], "no other shard moves");
    accepts(&mut master, move_shard(0, 3), 5);
    accepts(&mut master, leave([1, 3]), 6);
    assert_eq!(owners(&master), [2; 10]);
    assert_eq!(latest(&master).groups.keys().collect::<Vec<_>>(), [&GroupId(2)]);
    accepts(&mut master, leave([2]), 7);
    assert_eq!((owners(&master), latest(&master).groups.len()), (vec![0; 10], 0));
    accepts(&mut master, join([2, 1]), 8);
    assert_eq!(latest(&master).groups[&GroupId(2)], servers(2));
}

#[test]
fn there_can_be_more_groups_than_shards() {
    let mut master = machine(2);
    accepts(&mut master, join(1..=5), 1);
    assert_eq!(owners(&master), [1, 2]);
    accepts(&mut master, leave([4, 1]), 2);
    assert_eq!(owners(&master), [3, 2], "a group without shards takes over");
}

#[test]
fn an_invalid_command_is_rejected_as_a_whole() {
    let mut master = machine(4);
    rejects(&mut master, join([]), Refusal::NoGroups);
    rejects(&mut master, leave([]), Refusal::NoGroups);
    rejects(&mut master, join([0, 1]), Refusal::Reserved);
    rejects(&mut master, move_shard(0, 1), Refusal::UnknownGroup(GroupId(1)));
    let empty = [(GroupId(1), servers(1)), (GroupId(2), vec![])];
    rejects(
        &mut master,
        MasterCommand::Join { groups: empty.into() },
        Refusal::NoServers(GroupId(2)),
    );
    accepts(&mut master, join([1, 2]), 1);
    rejects(&mut master, join([2]), Refusal::AlreadyJoined(GroupId(2)));
    rejects(&mut master, join([2, 3]), Refusal::AlreadyJoined(GroupId(2)));
    rejects(&mut master, leave([1, 3]), Refusal::UnknownGroup(GroupId(3)));
    rejects(&mut master, move_shard(0, 3), Refusal::UnknownGroup(GroupId(3)));
    rejects(&mut master, move_shard(4, 2), Refusal::UnknownShard(ShardId(4)));
    accepts(&mut master, leave([2]), 2);
    accepts(&mut master, join([2]), 3);
}

#[test]
fn sizes_are_limited() {
    let groups = MAX_GROUPS_AT_ONCE as u64;
    assert!(join(1..=groups).check().is_ok() && join(1..=groups + 1).check().is_err());
    assert!(leave(1..=groups).check().is_ok() && leave(1..=groups + 1).check().is_err());
    let of =
        |servers| MasterCommand::Join { groups: [(GroupId(1), vec![NodeId(1); servers])].into() };
    assert!(of(MAX_SERVERS).check().is_ok() && of(MAX_SERVERS + 1).check().is_err());
    let mut master = machine(MAX_SHARDS);
    accepts(&mut master, join(1..=MAX_GROUPS as u64), 1);
    rejects(&mut master, join([MAX_GROUPS as u64 + 1]), Refusal::TooManyGroups);
}

#[test]
#[should_panic(expected = "there are 0 shards")]
fn a_controller_needs_a_shard() {
    machine(0);
}

#[test]
#[should_panic(expected = "there are 4097 shards")]
fn the_number_of_shards_is_limited() {
    machine(MAX_SHARDS + 1);
}

/// Replaces the servers of a group. `first` selects their ids.
fn other_servers(group: u64, first: u32) -> MasterCommand {
    MasterCommand::SetServers {
        group: GroupId(group),
        servers: (first * 1_000..first * 1_000 + 3).map(NodeId).collect(),
    }
}

#[test]
fn a_group_with_new_servers_keeps_its_shards() {
    let mut master = machine(6);
    accepts(&mut master, join([1, 2]), 1);
    accepts(&mut master, move_shard(0, 2), 2);
    let before = latest(&master);
    accepts(&mut master, other_servers(2, 7), 3);
    let after = latest(&master);
    assert_eq!(after.shards, before.shards, "the assignment stays unbalanced");
    assert_eq!(after.groups[&GroupId(2)], [7_000, 7_001, 7_002].map(NodeId));
    assert_eq!(after.groups[&GroupId(1)], before.groups[&GroupId(1)]);
    assert_eq!(
        master.query(&MasterQuery(Some(ConfigNum(2)))),
        before,
        "an old configuration never changes"
    );
    rejects(&mut master, other_servers(3, 7), Refusal::UnknownGroup(GroupId(3)));
    rejects(
        &mut master,
        MasterCommand::SetServers { group: GroupId(1), servers: vec![] },
        Refusal::NoServers(GroupId(1)),
    );
    let too_many =
        MasterCommand::SetServers { group: GroupId(1), servers: vec![NodeId(1); MAX_SERVERS + 1] };
    assert!(ShardMaster::admit(&too_many).is_err());
}

fn random(rng: &mut Rng, shards: u32) -> MasterCommand {
    let count = rng.in_range(1..=3);
    let some = (0..count).map(|_| rng.in_range(0..=6)).collect::<BTreeSet<_>>();
    match rng.below(10) {
        0..4 => join(some),
        4..6 => leave(some),
        6 => other_servers(rng.in_range(0..=6), rng.in_range(1..=3) as u32),
        _ => move_shard(rng.below(u64::from(shards) + 1) as u32, rng.in_range(0..=6)),
    }
}

/// The minimum number of moves from `old` to a balanced assignment over the groups of `new`.
fn fewest_moves(old: &ShardConfig, new: &ShardConfig) -> usize {
    let shards = new.shards.len();
    let groups = new.groups.len();
    let owned = |group: &GroupId| old.shards.iter().filter(|owner| **owner == Some(*group)).count();
    let owned: Vec<usize> = new.groups.keys().map(owned).collect();
    match (shards.checked_div(groups), shards.checked_rem(groups)) {
        (Some(share), Some(larger)) => {
            let kept: usize = owned.iter().map(|count| *count.min(&share)).sum();
            shards - kept - larger.min(owned.iter().filter(|count| **count > share).count())
        }
        _ => old.shards.iter().flatten().count(),
    }
}

fn is_balanced(config: &ShardConfig) -> bool {
    let count =
        |group: &GroupId| config.shards.iter().filter(|owner| **owner == Some(*group)).count();
    let counts: Vec<usize> = config.groups.keys().map(count).collect();
    let assigned = config.shards.iter().flatten().count();
    match (counts.iter().max(), counts.iter().min()) {
        (Some(max), Some(min)) => {
            max - min <= 1 && counts.iter().sum::<usize>() == config.shards.len()
        }
        _ => assigned == 0,
    }
}

/// The rules that the configuration `new` violates after `command` was executed on `old`.
fn violations(command: &MasterCommand, old: &ShardConfig, new: &ShardConfig) -> Vec<&'static str> {
    let mut expected = old.groups.clone();
    let mut violations = Vec::new();
    let mut check = |holds: bool, what| violations.extend((!holds).then_some(what));
    check(new.num == old.num.next(), "number");
    match command {
        MasterCommand::Join { groups } => {
            check(
                groups.keys().all(|group| !old.groups.contains_key(group) && group.0 > 0),
                "join",
            );
            expected.extend(groups.clone());
        }
        MasterCommand::Leave { groups } => {
            check(groups.iter().all(|group| expected.remove(group).is_some()), "leave");
        }
        MasterCommand::Move { shard, to } => {
            let mut shards = old.shards.clone();
            shards[shard.slot()] = Some(*to);
            check(new.shards == shards, "move");
        }
        MasterCommand::SetServers { group, servers } => {
            check(expected.insert(*group, servers.clone()).is_some(), "servers");
            check(new.shards == old.shards, "servers move no shard");
        }
    }
    check(new.groups == expected, "groups");
    if !matches!(command, MasterCommand::Move { .. } | MasterCommand::SetServers { .. }) {
        check(is_balanced(new), "balance");
        let moves = old.shards.iter().zip(&new.shards).filter(|(old, new)| old != new).count();
        check(moves == fewest_moves(old, new), "fewest moves");
    }
    violations
}

/// The rules that two servers violate while they execute 150 random commands. The first server is
/// restored from a snapshot after every 50 commands.
fn findings(seed: u64, bug: Option<Bug>) -> BTreeSet<&'static str> {
    let mut rng = Rng::new(seed, "commands");
    let settings = MasterSettings { shards: rng.in_range(1..=12) as u32, bug };
    let mut master = ShardMaster::new(&settings);
    let mut other = ShardMaster::new(&settings);
    let mut known = vec![latest(&master)];
    let mut found = BTreeSet::new();
    for index in (1..=150).map(Index) {
        let command = random(&mut rng, settings.shards);
        let reply = master.apply(index, &command);
        let same = reply == other.apply(index, &command) && master.digest() == other.digest();
        found.extend((!same).then_some("replicas"));
        let new = latest(&master);
        match reply {
            MasterReply::Configured(num) => {
                let old = known.last().expect("there is always configuration 0");
                found.extend((num != new.num).then_some("number"));
                found.extend(violations(&command, old, &new));
                known.push(new);
            }
            MasterReply::Refused(_) => {
                found.extend((Some(&new) != known.last()).then_some("refusal"))
            }
        }
        if index.0 % 50 == 0 {
            let restored =
                ShardMaster::restore(&settings, &master.snapshot()).expect("the snapshot is valid");
            let same =
                restored.digest() == master.digest() && restored.snapshot() == master.snapshot();
            found.extend((!same).then_some("snapshot"));
            master = restored;
        }
        let kept =
            |num: &usize| master.query(&MasterQuery(Some(ConfigNum(*num as u64)))) == known[*num];
        found.extend((!(0..known.len()).all(|num| kept(&num))).then_some("history"));
    }
    assert!(known.len() > 20, "{} configurations", known.len());
    assert_eq!(
        master.query(&MasterQuery(Some(ConfigNum(9_999)))),
        latest(&master),
        "an unknown number returns the latest"
    );
    found
}

#[test]
fn random_commands_violate_no_rule() {
    for seed in 0..60 {
        assert_eq!(findings(seed, None), BTreeSet::new(), "seed {seed}");
    }
}

#[test]
#[cfg(feature = "zoo")]
fn each_planted_bug_of_the_state_machine_violates_its_rule() {
    let of = |bug| (0..20).flat_map(|seed| findings(seed, Some(bug))).collect::<BTreeSet<_>>();
    assert_eq!(of(Bug::RebalanceNondeterministic), ["replicas"].into());
    assert_eq!(of(Bug::RebalanceNotMinimal), ["fewest moves"].into());
    assert_eq!(of(Bug::MoveUndone), ["move"].into());
    assert_eq!(of(Bug::DupJoin), ["join"].into());
    assert!(of(Bug::HistoryAliasing).contains("history"));
    assert_eq!(of(Bug::QueryLatestStale), BTreeSet::new(), "it needs a deposed leader");
}

#[test]
fn old_configurations_can_be_read_after_many_changes() {
    let mut master = machine(8);
    accepts(&mut master, join([1, 2]), 1);
    let mut known = vec![ShardConfig::first(8), latest(&master)];
    for num in 2..=400 {
        accepts(&mut master, move_shard(num as u32 % 7, num % 2 + 1), num);
        known.push(latest(&master));
    }
    let restored = ShardMaster::restore(&MasterSettings::default(), &master.snapshot()).unwrap();
    assert_eq!(restored.digest(), master.digest(), "the snapshot determines the number of shards");
    for (num, config) in (0..).map(ConfigNum).zip(&known) {
        assert_eq!(master.query(&MasterQuery(Some(num))), *config);
        assert_eq!(restored.query(&MasterQuery(Some(num))), *config);
    }
    let size = master.snapshot().len();
    assert!(size < 400 * 12, "a move must take a few bytes, not a whole configuration: {size}");
}

#[test]
fn different_histories_have_different_digests() {
    let digest = |commands: &[MasterCommand]| {
        let mut master = machine(4);
        commands.iter().for_each(|command| _ = master.apply(Index(1), command));
        master.digest()
    };
    let all = [
        digest(&[]),
        machine(5).digest(),
        digest(&[join([1])]),
        digest(&[join([1]), move_shard(0, 1)]),
        digest(&[join([1, 2])]),
        digest(&[join([1]), join([2])]),
        digest(&[join([2]), join([1])]),
    ];
    assert_eq!(BTreeSet::from(all).len(), all.len());
    assert_eq!(
        digest(&[join([1]), join([1])]),
        digest(&[join([1])]),
        "a rejected command leaves no trace"
    );
}

#[test]
fn truncated_and_inconsistent_snapshots_are_rejected() {
    let mut master = machine(4);
    accepts(&mut master, join([1, 2]), 1);
    let whole = master.snapshot();
    let restore = |bytes: &[u8]| ShardMaster::restore(&MasterSettings::default(), bytes);
    // The part with the number of shards is itself a valid snapshot: that of the initial state.
    let shorter = (0..whole.len()).filter(|length| restore(&whole[..*length]).is_ok());
    assert_eq!(shorter.count(), 1);
    let of_fewer_shards = [&machine(1).snapshot(), &whole[machine(4).snapshot().len()..]].concat();
    assert!(restore(&of_fewer_shards).is_err());
}
