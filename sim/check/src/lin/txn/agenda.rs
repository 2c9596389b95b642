//! Decides what the search tries next. The order changes no verdict.
//!
//! A task has a *level*, the number of returns that its configuration has passed, and a *cost*, the
//! sum of the poor guesses on its path. The agenda prefers high levels and low costs, like the
//! stack algorithm of sequential decoding (Jelinek, 1969). If the search reaches no new level for a
//! while, the wrong guess may be far back. The agenda then gives levels less and less weight, and
//! begins again with the full weight.

use std::collections::BinaryHeap;

/// The weights of a level, in the order of their use.
const LEVEL_WEIGHTS: [i64; 4] = [64, 16, 4, 1];
/// The weight of one unit of cost.
const COST_WEIGHT: i64 = 32;
/// Optional operations count as this many levels lower. So the search first tries other orders of
/// the recent required operations, and wastes no optional one.
const DELAY: i64 = 30;
/// The least number of tasks without a new level before the weight changes.
const PATIENCE: i64 = 300;

/// The operations that the search tries at a node. Most nodes never need the optional ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Candidates {
    Required,
    Optional,
}

/// Of tasks with equal priorities, that of the latest node comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SearchTask {
    pub node: usize,
    pub candidates: Candidates,
    pub level: usize,
    pub cost: i64,
}

#[derive(Default)]
pub struct SearchAgenda {
    tasks: BinaryHeap<(i64, SearchTask)>,
    /// The least cost at each level. Only the excess counts: every path needs some guesses.
    least_costs: Vec<i64>,
    /// The position of the current weight in [`LEVEL_WEIGHTS`].
    weight: usize,
    /// The number of tasks since the last new level or change of the weight.
    stalled: i64,
}

impl SearchAgenda {
    pub fn push(&mut self, task: SearchTask) {
        if task.level >= self.least_costs.len() {
            self.least_costs.resize(task.level + 1, task.cost);
            self.set_weight(0);
        }
        self.least_costs[task.level] = task.cost.min(self.least_costs[task.level]);
        self.tasks.push((self.priority(&task), task));
    }

    pub fn pop(&mut self) -> Option<SearchTask> {
        self.stalled += 1;
        // A change takes time for each task, so a long agenda changes less often.
        if self.stalled > PATIENCE + self.tasks.len() as i64 / 16 {
            self.set_weight((self.weight + 1) % LEVEL_WEIGHTS.len());
        }
        self.tasks.pop().map(|(_, task)| task)
    }

    fn set_weight(&mut self, weight: usize) {
        self.stalled = 0;
        if std::mem::replace(&mut self.weight, weight) != weight {
            let tasks = std::mem::take(&mut self.tasks).into_iter();
            self.tasks = tasks.map(|(_, task)| (self.priority(&task), task)).collect();
        }
    }

    fn priority(&self, task: &SearchTask) -> i64 {
        let delay = if task.candidates == Candidates::Optional { DELAY } else { 0 };
        let excess = task.cost - self.least_costs[task.level];
        (task.level as i64 - delay) * LEVEL_WEIGHTS[self.weight] - excess * COST_WEIGHT
    }
}
