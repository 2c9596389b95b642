//! Each check of a replicated log fires when it must, on servers that follow a script.

use super::*;
use labrpc::Env;
use labrpc::persister::{Persister, read_records};
use labrpc::sim::{BootFn, EventTime, Observer, Setup, SimCommand, SimHandle};
use std::sync::Arc;
use std::time::Duration;

/// A step of a server, with its slot and its value.
#[derive(Clone, Copy)]
enum SlotAct {
    Write(u8, u8),
    WriteAndSync(u8, u8),
    Compact(u8),
    Apply(u8, u8),
    Restore(u8),
    LoseDisk,
}
use SlotAct::*;

struct ScriptedLog {
    quorum: usize,
}

impl ReplicatedLog for ScriptedLog {
    fn stored(&self, _: NodeId, disk: &dyn Directory) -> Result<StoredSlots, String> {
        let records = read_records(disk, "log").map_err(|why| why.to_string())?;
        let mut stored = StoredSlots::default();
        for record in records.unwrap_or_default().iter() {
            match (Index(record[0].into()), &record[1..]) {
                (compacted, []) => stored = StoredSlots { compacted, ..StoredSlots::default() },
                (slot, value) => _ = stored.values.insert(slot, Bytes::copy_from_slice(value)),
            }
        }
        Ok(stored)
    }

    fn is_quorum(&self, _: Index, holders: NodeSet, _: NodeSet) -> bool {
        holders.len() >= self.quorum
    }
}

struct CheckedLog(LogChecker, CheckFailures);

impl Observer for CheckedLog {
    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        self.0.observe(stamp.at, seen, world, &mut self.1);
    }
}

/// Step `n` happens `n` seconds after the boot of its server.
async fn follow(steps: Vec<(u32, SlotAct)>, env: Env, lab: SimHandle) {
    let (mut disk, _) = Persister::open(env.disk(), "log", None).await.unwrap();
    for (node, act) in steps {
        env.sleep(Duration::from_secs(1)).await;
        let report = |step| _ = lab.report_from(&env, &step);
        match act {
            _ if node != env.id().0 => {}
            Write(slot, it) => disk.append([&[slot, it][..]].into_iter()).await.unwrap(),
            WriteAndSync(slot, it) => store(&mut disk, &[slot, it]).await,
            Compact(slot) => store(&mut disk, &[slot]).await,
            Apply(slot, it) => {
                report(LogStep::Applied { slot: Index(slot.into()), value: vec![it].into() })
            }
            Restore(slot) => report(LogStep::Restored { slot: Index(slot.into()) }),
            LoseDisk => {
                lab.execute(SimCommand::Crash { node: env.id(), power: false });
                lab.execute(SimCommand::Wipe { node: env.id() });
            }
        }
    }
}

async fn store(disk: &mut Persister, record: &[u8]) {
    disk.append_and_sync(std::iter::once(record)).await.unwrap();
}

/// Servers 1 and 2 store the value 7 in slot 1, and server 1 applies it.
const CHOSEN: [(u32, SlotAct); 3] =
    [(1, WriteAndSync(1, 7)), (2, WriteAndSync(1, 7)), (1, Apply(1, 7))];

/// Runs two groups of three servers.
fn run(steps: &[(u32, SlotAct)], quorum: usize) -> CheckedLog {
    let plan = Plan::default().with(|it| it.groups = 2);
    let steps = steps.to_vec();
    let observer = Box::new(CheckedLog(LogChecker::new(&plan, ScriptedLog { quorum }), Vec::new()));
    let setup =
        Setup { seed: 0, schedule: 0, net: plan.net.clone(), limits: plan.limits, observer };
    let script = move |lab: SimHandle| async move {
        let handle = lab.clone();
        let booter: BootFn =
            Arc::new(move |env| Box::pin(follow(steps.clone(), env, handle.clone())));
        for node in plan.all_servers() {
            lab.add_node(node, plan.disk.clone(), booter.clone());
            lab.execute(SimCommand::Boot { node });
        }
        lab.sleep(Duration::from_secs(10)).await;
    };
    let finished = labrpc::sim::run(setup, script);
    assert!(finished.outcome.is_ok());
    *(finished.observer as Box<dyn std::any::Any>).downcast().unwrap()
}

fn verdict(CheckedLog(_, failures): CheckedLog) -> &'static str {
    failures.first().map_or("ok", |(check, _)| check.id)
}

fn after_chosen(steps: &[(u32, SlotAct)]) -> &'static str {
    verdict(run(&[&CHOSEN, steps].concat(), 2))
}

#[test]
fn a_slot_has_one_value_in_each_group() {
    assert_eq!(after_chosen(&[(3, Apply(1, 7))]), "ok");
    assert_eq!(after_chosen(&[(3, Apply(1, 8))]), "slot-agreement");
    let other = [(4, WriteAndSync(1, 8)), (5, WriteAndSync(1, 8)), (4, Apply(1, 8))];
    assert_eq!(verdict(run(&[CHOSEN, other].concat(), 2)), "ok");
}

#[test]
fn slots_are_applied_in_order() {
    assert_eq!(after_chosen(&[(3, Restore(0)), (3, Restore(1))]), "ok");
    for wrong in [Apply(1, 7), Apply(3, 7), Restore(0), Restore(2)] {
        assert_eq!(after_chosen(&[(1, wrong)]), "slot-order");
    }
}

#[test]
fn only_a_synced_copy_of_the_same_value_counts() {
    let with = |act| after_chosen(&[(1, WriteAndSync(2, 8)), (2, act), (1, Apply(2, 8))]);
    assert_eq!(with(WriteAndSync(2, 8)), "ok");
    assert_eq!(with(Write(2, 8)), "slot-durability");
    assert_eq!(with(WriteAndSync(2, 9)), "slot-durability");
}

#[test]
fn a_value_stays_on_a_quorum() {
    assert_eq!(after_chosen(&[(2, WriteAndSync(1, 8))]), "slot-durability");
    assert_eq!(after_chosen(&[(3, WriteAndSync(1, 7)), (2, WriteAndSync(1, 8))]), "ok");
    assert_eq!(after_chosen(&[(2, Compact(1))]), "ok");
    assert_eq!(after_chosen(&[(2, Compact(0))]), "slot-durability");
}

#[test]
fn the_system_defines_its_quorums() {
    assert_eq!(verdict(run(&CHOSEN, 3)), "slot-durability");
    assert_eq!(verdict(run(&CHOSEN[1..], 1)), "ok");
}

#[test]
fn a_copy_that_the_plan_destroys_still_counts() {
    let checked = run(&[CHOSEN[0], CHOSEN[1], (2, LoseDisk), CHOSEN[2]], 2);
    assert_eq!(checked.0.groups[0].servers[&NodeId(2)].disk, Ok(StoredSlots::default()));
    assert_eq!(verdict(checked), "ok");
}

#[test]
fn a_log_that_reports_nothing_is_not_checked() {
    assert_eq!(run(&CHOSEN[..2], 2).0.not_checked().len(), 3);
    assert!(run(&CHOSEN, 2).0.not_checked().is_empty());
}

struct MajorityLog;

impl ReplicatedLog for MajorityLog {
    fn stored(&self, _: NodeId, _: &dyn Directory) -> Result<StoredSlots, String> {
        Err("the tests set the disks".into())
    }
}

fn slots_up_to(last: u64) -> Result<StoredSlots, String> {
    let values = (1..=last).map(|slot| (Index(slot), Bytes::new())).collect();
    Ok(StoredSlots { compacted: Index(0), values })
}

/// Three voters and two spares, of which these store two slots.
fn stored_on(holders: &[u32]) -> LogGroup {
    let mut group = LogGroup::new(
        &Plan::default().with(|it| {
            it.servers = 5;
            it.voters = Some(3);
        }),
        1,
    );
    holders.iter().for_each(|node| group.server(NodeId(*node)).disk = slots_up_to(2));
    group
}

fn is_durable(group: &LogGroup, slot: u64) -> bool {
    group.missing_quorum(&MajorityLog, Index(slot), &Bytes::new()).is_none()
}

#[test]
fn spares_are_no_part_of_a_majority() {
    assert!(is_durable(&stored_on(&[1, 2]), 1));
    assert!(!is_durable(&stored_on(&[1, 4, 5]), 1));
}

#[test]
fn damage_excuses_only_the_copies_that_it_destroys() {
    let mut group = stored_on(&[1, 2]);
    group.server(NodeId(2)).damaged(slots_up_to(1));
    group.server(NodeId(2)).disk = slots_up_to(0);
    assert_eq!((is_durable(&group, 1), is_durable(&group, 2)), (false, true));
}
