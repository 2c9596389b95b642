//! Compares the states of replicas at the same index of their log, after a run has failed.
//!
//! To print a state could change the run. So a recorded run only notes the marks at which states
//! must be equal, and each state that is compared comes from a replay that ends at its mark.

use crate::{Record, RunReport, run_plan};
use labrpc::inspection::{Field, StateMark};
use sim_model::plan::Plan;
use sim_model::system::System;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use timeline::replicas::{ReplicaState, StateDifference};

/// What the replays may [cost](RunReport::cost), and the limits of their number.
const COST: Duration = Duration::from_secs(3);
const REPLAYS: std::ops::RangeInclusive<u64> = 4..=16;

/// These failures name their own line, whatever the state is.
const SELF_EVIDENT: [&str; 4] = ["data-race", "deadlock", "endless-loop", "not-written"];

/// Adds the first difference that it finds to the recording of a failed run.
pub(crate) fn compare_replicas(system: &System, plan: &Plan, report: &mut RunReport) {
    let replays = report.runs_within(COST, REPLAYS) as usize;
    let needs_it = report.violation().is_some_and(|it| !SELF_EVIDENT.contains(&&*it.check));
    let Some(recording) = report.recording.as_mut().filter(|_| needs_it) else { return };
    let marks = &recording.marks;
    let state_at = |position: usize| {
        let replay = run_plan(system, plan, Record::AtMark(position)).recording?;
        let (event, mark) = marks[position];
        // Code that is not deterministic may have stopped somewhere else.
        let shown =
            replay.inspection.filter(|_| replay.marks.get(position) == Some(&(event, mark)))?;
        let is_own = |it: &&Field| it.node == mark.node;
        let fields = shown.fields.iter().filter(is_own).cloned().collect();
        Some(ReplicaState { event, mark, fields })
    };
    let pairs = pairs(marks.iter().map(|it| (plan.group_of(it.1.node), it.1)));
    let compared =
        |[first, later]: [usize; 2]| StateDifference::between(&state_at(first)?, &state_at(later)?);
    recording.difference = pairs.into_iter().take(replays / 2).find_map(compared);
}

/// The positions of marks whose states may differ, each after that of the first mark with its group
/// and index. With digests, this is the first difference. Without them, it is a sample: the last
/// restored state of each group, and then its last state of any kind.
fn pairs(marks: impl Iterator<Item = (Option<u32>, StateMark)>) -> Vec<[usize; 2]> {
    let mut firsts = BTreeMap::new();
    let mut latest = BTreeMap::new();
    for (position, (group, mark)) in marks.enumerate() {
        let (first, digest) = *firsts.entry((group, mark.index)).or_insert((position, mark.digest));
        if mark.digest != digest {
            return vec![[first, position]];
        } else if first != position && digest.is_none() {
            latest.insert((mark.is_restored, group), [position, first]);
        }
    }
    let ranked =
        BTreeSet::from_iter(latest.into_iter().map(|((is_restored, _), it)| (is_restored, it)));
    ranked.into_iter().rev().map(|(_, [position, first])| [first, position]).collect()
}

#[test]
fn digests_lead_to_the_first_difference_and_without_them_restored_states_come_first() {
    let of = |marks: &[(u32, u64, bool, Option<u64>)]| {
        pairs(marks.iter().map(|&(group, index, is_restored, digest)| {
            (Some(group), StateMark { node: labrpc::NodeId(1), index, is_restored, digest })
        }))
    };
    let applied = |group, index, digest| (group, index, false, Some(digest));
    let equal = [applied(1, 1, 7), applied(2, 1, 8), applied(1, 2, 9), applied(1, 1, 7)];
    assert_eq!(of(&equal), [[0; 2]; 0]);
    assert_eq!(of(&[&equal[..], &[applied(1, 2, 5), applied(1, 1, 5)]].concat()), [[2, 4]]);
    let unknown = [(1, false), (2, false), (1, true), (1, false), (2, false), (3, true)];
    assert_eq!(
        of(&unknown.map(|(index, is_restored)| (1, index, is_restored, None))),
        [[0, 2], [1, 4]]
    );
}
