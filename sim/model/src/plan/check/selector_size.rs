//! Bounds on how many servers a selector can match, as far as they are known before the run.

use crate::plan::{Plan, Selector};
use labrpc::sim::NodeSet;

/// The servers to count: all servers, or those of one group.
pub(super) struct Scope<'a> {
    plan: &'a Plan,
    within: NodeSet,
}

impl<'a> Scope<'a> {
    pub fn all(plan: &'a Plan) -> Scope<'a> {
        Scope { plan, within: NodeSet::up_to(plan.server_count()) }
    }

    pub fn group(plan: &'a Plan, group: u32) -> Scope<'a> {
        Scope { plan, within: plan.group_servers(group).into_iter().collect() }
    }

    /// Returns the scope of all other servers.
    fn complement(&self) -> Scope<'a> {
        let all = Scope::all(self.plan);
        Scope { within: all.within.minus(self.within), ..all }
    }

    fn count(&self) -> u32 {
        self.within.len() as u32
    }

    /// Returns the number of groups with a server in this scope.
    fn groups(&self) -> u32 {
        let is_in = |group: &u32| {
            self.plan.group_servers(*group).into_iter().any(|node| self.within.contains(node))
        };
        (1..=self.plan.groups).filter(is_in).count() as u32
    }
}

/// Returns the maximum number of servers in the scope that the selector can match.
pub(super) fn max_size(selector: &Selector, scope: &Scope<'_>) -> u32 {
    if let Some(set) = static_set(selector, scope.plan) {
        return set.and(scope.within).len() as u32;
    }
    match selector {
        Selector::Leader | Selector::MostDivergent | Selector::MostUpToDate | Selector::Behind => {
            scope.groups()
        }
        Selector::Not(inner) => scope.count() - min_size(inner, scope),
        Selector::Or(one, other) => {
            scope.count().min(max_size(one, scope) + max_size(other, scope))
        }
        Selector::And(one, other) => max_size(one, scope).min(max_size(other, scope)),
        Selector::Any(count, inner) => max_size(inner, scope).min(*count),
        _ => scope.count(),
    }
}

/// Returns the minimum number of servers in the scope that the selector matches.
pub(super) fn min_size(selector: &Selector, scope: &Scope<'_>) -> u32 {
    if let Some(set) = static_set(selector, scope.plan) {
        return set.and(scope.within).len() as u32;
    }
    match selector {
        Selector::Not(inner) => scope.count() - max_size(inner, scope),
        Selector::Or(one, other) => min_size(one, scope).max(min_size(other, scope)),
        Selector::And(one, other) => {
            (min_size(one, scope) + min_size(other, scope)).saturating_sub(scope.count())
        }
        // `any` may pick the servers outside the scope first.
        Selector::Any(count, inner) => {
            let drawn = min_size(inner, &Scope::all(scope.plan)).min(*count);
            drawn.saturating_sub(max_size(inner, &scope.complement())).min(min_size(inner, scope))
        }
        _ => 0,
    }
}

/// The matching servers, if they do not depend on the run.
fn static_set(selector: &Selector, plan: &Plan) -> Option<NodeSet> {
    let all = NodeSet::up_to(plan.server_count());
    Some(match selector {
        Selector::Server(node) => NodeSet::from_iter(plan.group_of(*node).map(|_| *node)),
        Selector::All => all,
        Selector::Group(group) => plan.group_servers(*group).into_iter().collect(),
        Selector::None => NodeSet::NONE,
        Selector::Not(inner) => all.minus(static_set(inner, plan)?),
        Selector::Or(one, other) => static_set(one, plan)?.or(static_set(other, plan)?),
        Selector::And(one, other) => static_set(one, plan)?.and(static_set(other, plan)?),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selector(text: &str) -> Selector {
        text.parse().expect("the selector is valid")
    }

    #[test]
    fn sizes_are_bounded_before_the_run() {
        let cases = [
            ("or(S1, S2)", 2, 2),
            ("or(S1, S1)", 1, 1),
            ("not(S1)", 4, 4),
            ("leader", 0, 1),
            ("not(leader)", 4, 5),
            ("any(2, all)", 2, 2),
            ("any(3, up)", 0, 3),
            ("or(leader, S1)", 1, 2),
            ("and(not(leader), not(S1))", 3, 4),
            ("$x", 0, 5),
            ("none", 0, 0),
        ];
        let plan = Plan::new("x", 1, 5);
        let scope = Scope::all(&plan);
        for (text, fewest, largest) in cases {
            let selector = selector(text);
            assert_eq!(
                (min_size(&selector, &scope), max_size(&selector, &scope)),
                (fewest, largest),
                "{text}"
            );
        }
    }

    /// Checks the second of three groups of three servers, and all nine servers.
    #[test]
    fn sizes_are_bounded_in_each_group() {
        let cases = [
            ("group(2)", (3, 3), (3, 3)),
            ("or(S1, S4)", (1, 1), (2, 2)),
            ("leader", (0, 1), (0, 3)),
            ("not(leader)", (2, 3), (6, 9)),
            ("and(group(2), leader)", (0, 1), (0, 3)),
            ("any(2, group(2))", (2, 2), (2, 2)),
            ("any(2, all)", (0, 2), (2, 2)),
            ("any(8, all)", (2, 3), (8, 8)),
            ("or(any(2, group(1)), any(2, group(2)))", (2, 2), (2, 4)),
        ];
        let plan = Plan { groups: 3, ..Plan::new("x", 1, 3) };
        let (second, all) = (Scope::group(&plan, 2), Scope::all(&plan));
        for (text, of_second, of_all) in cases {
            let selector = selector(text);
            let found = [&second, &all]
                .map(|scope| (min_size(&selector, scope), max_size(&selector, scope)));
            assert_eq!(found, [of_second, of_all], "{text}");
        }
    }
}
