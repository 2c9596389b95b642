//! Compares the states of replicas at the same index of their log, after a run has failed.
//!
//! To print a state could change the run. So a recorded run only notes the marks at which states
//! must be equal, and each state that is compared comes from a replay that ends at its mark.

use crate::{Record, RunReport};
use labrpc::inspection::{Field, StateMark, StateOrigin};
use sim_model::plan::Plan;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use timeline::replicas::{ReplicaState, StateDifference};

/// After the first few pairs, no replay begins once the others have [cost](RunReport::cost) this.
const COST: Duration = Duration::from_secs(3);
const FEWEST_PAIRS: usize = 2;

/// These failures name their own line, whatever the state is.
const SELF_EVIDENT: [&str; 4] = ["data-race", "deadlock", "endless-loop", "not-written"];

/// Adds the first difference that it finds to the recording of a failed run.
pub(crate) fn compare_replicas(
    plan: &Plan,
    report: &mut RunReport,
    replay: impl Fn(Record) -> Option<RunReport>,
) {
    let cost_of_event = report.cost.div_f64(report.events.max(1) as f64);
    let check = report.violation().map(|it| it.check.clone());
    let needs_it = check.as_deref().is_some_and(|it| !SELF_EVIDENT.contains(&it));
    let Some(recording) = report.recording.as_mut().filter(|_| needs_it) else { return };
    let marks = &recording.marks;
    let state_at = |position: usize| {
        let replay = replay(Record::AtMark(position))?.recording?;
        let (event, mark) = marks[position];
        // Code that is not deterministic may have stopped somewhere else.
        let shown =
            replay.inspection.filter(|_| replay.marks.get(position) == Some(&(event, mark)))?;
        let is_own = |it: &&Field| it.node == mark.node;
        let fields = shown.fields.iter().filter(is_own).cloned().collect();
        Some(ReplicaState { event, mark, fields })
    };
    // A server that marks its new snapshots has a check that reads each of them.
    let is_wanted = |mark: &StateMark| {
        mark.origin != StateOrigin::NewSnapshot || check.as_deref() == Some("snapshot-matches-log")
    };
    let wanted = marks.iter().enumerate().filter(|(_, it)| is_wanted(&it.1));
    let pairs = pairs(wanted.map(|(position, it)| (position, plan.group_of(it.1.node), it.1)));
    let compared =
        |[first, later]: [usize; 2]| StateDifference::between(&state_at(first)?, &state_at(later)?);
    let mut spent = Duration::ZERO;
    let is_affordable = |(nth, pair): &(usize, [usize; 2])| {
        let events = pair.iter().map(|at| marks[*at].0).sum::<u64>();
        let before = spent;
        spent += cost_of_event.mul_f64(events as f64);
        *nth < FEWEST_PAIRS || before < COST
    };
    recording.difference =
        pairs.into_iter().enumerate().take_while(is_affordable).find_map(|it| compared(it.1));
}

/// The positions of marks whose states may differ, each after that of the first mark with its group
/// and index. With digests, this is the first difference. Without them, it is a sample: the first
/// and the last state of each origin in each group. The first may have nothing to lose yet, and the
/// last may be compared with a state that has lost the same. The state at the start of a boot is a
/// sample of its own.
fn pairs(marks: impl Iterator<Item = (usize, Option<u32>, StateMark)>) -> Vec<[usize; 2]> {
    let mut firsts = BTreeMap::new();
    let mut samples = BTreeMap::new();
    for (position, group, mark) in marks {
        let (first, digest) = *firsts.entry((group, mark.index)).or_insert((position, mark.digest));
        let pair = [first, position];
        if mark.digest.zip(digest).is_some_and(|(one, other)| one != other) {
            return vec![pair];
        } else if first != position && mark.digest.and(digest).is_none() {
            samples.entry((mark.origin, group, mark.index == 0)).or_insert([pair; 2])[1] = pair;
        }
    }
    let ranked = samples.into_iter().flat_map(|((origin, ..), [earliest, latest])| {
        let earliest = (origin != StateOrigin::Log).then_some(earliest);
        earliest.into_iter().chain([latest]).map(move |pair| (Reverse(origin), pair))
    });
    BTreeSet::from_iter(ranked).into_iter().map(|it| it.1).collect()
}

#[test]
fn digests_lead_to_the_first_difference_and_without_them_restored_states_come_first() {
    use labrpc::inspection::StateOrigin::{Log, Snapshot};
    let of = |marks: &[(u32, u64, StateOrigin, Option<u64>)]| {
        pairs(marks.iter().enumerate().map(|(position, &(group, index, origin, digest))| {
            (position, Some(group), StateMark { node: labrpc::NodeId(1), index, origin, digest })
        }))
    };
    let applied = |group, index, digest| (group, index, Log, Some(digest));
    let equal = [applied(1, 1, 7), applied(2, 1, 8), applied(1, 2, 9), applied(1, 1, 7)];
    assert_eq!(of(&equal), [[0; 2]; 0]);
    assert_eq!(of(&[&equal[..], &[applied(1, 2, 5), applied(1, 1, 5)]].concat()), [[2, 4]]);
    let unknown =
        [(1, Log), (2, Log), (1, Snapshot), (1, Log), (2, Log), (3, Snapshot), (2, Snapshot)];
    assert_eq!(
        of(&unknown.map(|(index, origin)| (1, index, origin, None))),
        [[0, 2], [1, 6], [1, 4]]
    );
}
