//! Executes a plan: resolves selectors, waits for conditions, and reports violations.

use super::protocol::ProtocolRun;
use super::shared::Shared;
use super::stall::Cause;
use super::wait::monitor_change;
use crate::monitor::{Interest, LogProgress, Monitored, ProtocolMonitor, TrafficCounter};
use labrpc::sim::{BootFn, NodeSet, SimCommand, SimHandle, View};
use labrpc::{Index, NodeId, Rng, Term, Time};
use sim_model::BUSIEST;
use sim_model::plan::{Plan, Selector};
use sim_oracle::{Configuration, runner_violation};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A command that a server has put into its log.
#[derive(Clone, Copy, Debug)]
pub struct Proposed {
    pub hash: u64,
    pub index: Index,
    /// The server that accepted it. `index` refers to the log of its group.
    pub at: NodeId,
}

/// What a run returns besides its violation.
#[derive(Debug, Default)]
pub struct Notes {
    /// The script ended early, because the situation that it tests did not occur.
    pub skipped: bool,
    /// Planned situations that did not occur: a wait that timed out, a rule without matching
    /// messages, a crash point that was never reached.
    pub unreached: Vec<String>,
}

/// Executes a script, the timed faults or the response to a trigger. Each has its own names, tags
/// and random draws.
pub struct PlanRunner {
    pub lab: SimHandle,
    pub shared: Arc<Shared>,
    pub protocol: Arc<dyn ProtocolRun>,
    pub plan: Arc<Plan>,
    /// Servers by the names that the plan gave them.
    pub bound: BTreeMap<String, NodeSet>,
    /// Proposals by tag.
    pub tags: BTreeMap<String, Vec<Proposed>>,
    /// The traffic at the time when the plan began to count it, by name.
    pub traffic_marks: BTreeMap<String, TrafficCounter>,
    /// Servers that [`DisconnectFromServers`](sim_model::plan::Action::DisconnectFromServers) has cut
    /// off.
    pub isolated: NodeSet,
    pub rng: Rng,
    /// The number of the last command, which makes each command unique.
    pub commands: u64,
}

/// Why the rest of the script is not executed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// A check failed, and the run ends.
    Violated,
    /// The situation that the script tests did not occur.
    Skip,
    /// The run has forked, and does not keep its plan.
    Redrawn,
}

impl PlanRunner {
    pub fn new(lab: SimHandle, shared: Arc<Shared>, protocol: Arc<dyn ProtocolRun>) -> PlanRunner {
        let (plan, rng) = (shared.plan.clone(), shared.rng("script"));
        PlanRunner {
            lab,
            shared,
            protocol,
            bound: BTreeMap::new(),
            tags: BTreeMap::new(),
            traffic_marks: BTreeMap::new(),
            isolated: NodeSet::NONE,
            rng,
            commands: 0,
            plan,
        }
    }

    /// A runner for a task alongside the script. It shares the state of the run, but no names or
    /// draws.
    pub fn fork(&self) -> PlanRunner {
        PlanRunner::new(self.lab.clone(), self.shared.clone(), self.protocol.clone())
    }

    /// Executes the script and the final phase, with faults, triggers and clients alongside.
    pub async fn run(&mut self) -> Notes {
        self.start_all();
        let plan = self.plan.clone();
        let outcome = self.run_steps(&plan.script).await;
        let skipped = outcome == Err(Stop::Skip);
        if matches!(outcome, Ok(()) | Err(Stop::Redrawn)) {
            self.wait_for_faults().await;
        }
        if outcome != Err(Stop::Violated) {
            // An error means that the monitor has a violation, which ends the run.
            let _ = self.final_phase().await;
        }
        Notes { skipped, unreached: self.shared.take_unreached() }
    }

    fn start_all(&mut self) {
        for node in self.plan.all_servers() {
            let protocol = self.protocol.clone();
            let booter: BootFn = Arc::new(move |env| protocol.clone().boot(env));
            self.lab.add_node(node, self.plan.disk.clone(), booter);
        }
        for &(node, ppm) in &self.plan.clocks {
            self.lab.execute(SimCommand::ClockRate { node, ppm });
        }
        for node in self.plan.all_servers() {
            self.lab.execute(SimCommand::Boot { node });
        }
        self.start_administrator();
        self.start_faults();
        self.start_triggers();
        self.start_clients();
        self.start_operators();
    }

    /// Waits for the timed faults and the operators, because the script may end before them.
    async fn wait_for_faults(&mut self) {
        let is_over = |shared: &Shared| shared.faults_left() == 0 && !shared.has_busy_operators();
        self.wait_until(Time::NEVER, |runner| is_over(&runner.shared).then_some(())).await;
    }

    // --- situations that did not occur

    /// Writes to the trace and to the report that a planned situation did not occur.
    pub fn report_unreached(&self, what: String) {
        self.lab.note(None, &what);
        self.shared.add_unreached(what);
    }

    /// Reports the rules that never matched a message, before they are removed. `None`: all rules.
    pub fn report_unused_rules(&self, name: Option<&str>) {
        let idle = self.lab.view(|view| view.unused_rules());
        for rule in idle.into_iter().filter(|rule| name.is_none_or(|name| name == rule)) {
            self.report_unreached(format!("rule `{rule}` never matched a message"));
        }
    }

    /// Reports the crash points that no server has reached.
    pub fn report_idle_crash_points(&self) {
        let left = |view: &View<'_>| -> Vec<String> {
            view.crash_points()
                .map(|point| SimCommand::CrashAt(point.clone()).to_string())
                .collect()
        };
        for point in self.lab.view(left) {
            self.report_unreached(format!("never reached: {point}"));
        }
    }

    // --- selectors

    pub fn all(&self) -> NodeSet {
        NodeSet::up_to(self.plan.server_count())
    }

    /// Returns all servers in the group of a server.
    pub fn servers_in_group_of(&self, node: NodeId) -> NodeSet {
        let group = self.plan.group_of(node).expect("only servers belong to a group");
        self.plan.group_servers(group).into_iter().collect()
    }

    /// Splits servers by group. The result has no empty sets.
    pub fn by_group(&self, of: NodeSet) -> Vec<NodeSet> {
        self.shared.by_group(of)
    }

    pub fn up(&self) -> NodeSet {
        self.lab.view(|view| view.up()).and(self.all())
    }

    /// The leader among these servers of one group.
    pub fn leader_of(&self, of: NodeSet) -> Option<(NodeId, Term)> {
        self.shared.leader(&self.lab, of)
    }

    /// The leader of each group that has one.
    fn leaders(&self) -> NodeSet {
        let groups = self.by_group(self.up()).into_iter();
        groups.filter_map(|group| self.leader_of(group)).map(|(node, _)| node).collect()
    }

    /// The servers that the selector names now.
    pub fn resolve(&mut self, selector: &Selector) -> NodeSet {
        match selector {
            Selector::Server(node) => (*node).into(),
            Selector::All => self.all(),
            Selector::Group(group) => self.plan.group_servers(*group).into_iter().collect(),
            Selector::Members => {
                let groups = self.by_group(self.all()).into_iter();
                groups.map(|group| self.members(group)).fold(NodeSet::NONE, NodeSet::or)
            }
            Selector::None => NodeSet::NONE,
            Selector::Up => self.up(),
            Selector::Down => self.all().minus(self.up()),
            Selector::Leader => self.leaders(),
            Selector::Followers => self.up().minus(self.leaders()),
            Selector::MostDivergent => self.pick_by_log(self.all(), divergence),
            Selector::MostUpToDate => self.pick_by_log(self.up(), last_entry),
            Selector::Behind => {
                self.pick_by_log(self.up(), |known, node| Reverse(last_entry(known, node)))
            }
            Selector::Not(inner) => self.all().minus(self.resolve(inner)),
            Selector::Or(one, other) => self.resolve(one).or(self.resolve(other)),
            Selector::And(one, other) => self.resolve(one).and(self.resolve(other)),
            Selector::Any(count, inner) => {
                let mut of: Vec<NodeId> = self.resolve(inner).iter().collect();
                self.rng.shuffle(&mut of);
                of.into_iter().take(*count as usize).collect()
            }
            Selector::Bound(name) if name == BUSIEST && !self.bound.contains_key(name) => {
                let up = self.up();
                let busiest = self.lab.with_monitor(|monitor| monitor.busiest(up));
                busiest.map_or_else(|| self.leaders(), NodeSet::from)
            }
            Selector::Bound(name) => self.bound.get(name).copied().unwrap_or_default(),
        }
    }

    /// Like [`resolve`](Self::resolve), but also writes the result to the trace, unless it is
    /// obvious.
    pub fn resolve_and_log(&mut self, selector: &Selector) -> NodeSet {
        let nodes = self.resolve(selector);
        if !matches!(selector, Selector::Server(_) | Selector::All | Selector::None) {
            self.lab.note_lazy(None, nodes.hash(), &format_args!("{selector} is {nodes}"));
        }
        nodes
    }

    /// The server with the largest key in each group.
    fn pick_by_log<K: Ord>(
        &self,
        of: NodeSet,
        key: impl Fn(&dyn ProtocolMonitor, NodeId) -> K,
    ) -> NodeSet {
        let first = |part: NodeSet| {
            self.lab.with_monitor(|known| part.iter().max_by_key(|node| key(known, *node)))
        };
        self.by_group(of).into_iter().filter_map(first).collect()
    }

    /// The members of a group, according to its committed configuration.
    pub fn members(&self, group: NodeSet) -> NodeSet {
        let of = |node: NodeId| self.configuration(node).members;
        group.iter().next().map_or(NodeSet::NONE, of)
    }

    /// The committed configuration of a server's group.
    pub fn configuration(&self, node: NodeId) -> Configuration {
        self.lab.with_monitor(|monitor| monitor.configuration(node))
    }

    pub fn progress(&self, node: NodeId) -> LogProgress {
        self.lab.with_monitor(|monitor| monitor.progress(node))
    }

    /// Whether the command is committed, and applied by all of these servers that belong to its
    /// group.
    pub fn is_applied(&self, on: NodeSet, proposed: Proposed) -> bool {
        let on = on.and(self.servers_in_group_of(proposed.at));
        self.lab.with_monitor(|known| {
            let is_committed =
                known.committed_hash(proposed.at, proposed.index) == Some(proposed.hash);
            is_committed && on.iter().all(|node| known.progress(node).applied >= proposed.index)
        })
    }

    // --- waiting

    /// Waits until `condition` returns a value. Returns `None` at the deadline.
    pub async fn wait_until<T>(
        &mut self,
        deadline: Time,
        mut condition: impl FnMut(&mut PlanRunner) -> Option<T>,
    ) -> Option<T> {
        /// A system under test may change its leader without an event.
        const POLL_INTERVAL: Duration = Duration::from_millis(20);
        loop {
            if let Some(value) = condition(self) {
                return Some(value);
            }
            let now = self.lab.now();
            if now >= deadline {
                return None;
            }
            monitor_change(&self.lab, Interest::Change, deadline.min(now + POLL_INTERVAL)).await;
        }
    }

    /// Waits until all of these servers that belong to the command's group have applied it. Returns
    /// false at the deadline, or if another command is committed at its index.
    pub async fn wait_until_applied(
        &mut self,
        on: NodeSet,
        proposed: Proposed,
        deadline: Time,
    ) -> bool {
        let group = self.servers_in_group_of(proposed.at);
        let on = on.and(group);
        loop {
            let (missing, is_committed): (NodeSet, bool) = self.lab.with_monitor(|known| {
                let missing =
                    on.iter().filter(|node| known.progress(*node).applied < proposed.index);
                (missing.collect(), known.progress(proposed.at).commit >= proposed.index)
            });
            if missing.is_empty() && is_committed {
                return self.is_applied(on, proposed);
            }
            if self.lab.now() >= deadline {
                return false;
            }
            // With an empty `on`, it is enough that one server of the group applies the entry.
            let wait_for = if missing.is_empty() { group } else { missing };
            monitor_change(&self.lab, Interest::Applied(wait_for, proposed.index), deadline).await;
        }
    }

    /// Reports a violation, which ends the run. If the check is disabled, the run continues.
    ///
    /// # Errors
    /// [`Stop::Violated`] if the run ends.
    pub fn violate(&mut self, check: &'static str, detail: String) -> Result<(), Stop> {
        self.violate_for(check, detail, Cause::default())
    }

    /// Like [`violate`](Self::violate), for one of several causes that the check can have.
    pub fn violate_for(
        &mut self,
        check: &'static str,
        detail: String,
        cause: Cause,
    ) -> Result<(), Stop> {
        if self.plan.disables(check) {
            self.lab.note(None, &format!("disabled check {check}: {detail}"));
            return Ok(());
        }
        self.lab.note(None, &detail);
        let is_timeout = matches!(check, "progress" | "convergence" | "agreement");
        let stalemate = if is_timeout { self.protocol.stalemate(self) } else { None };
        let stalemate = stalemate.unwrap_or_default();
        let detail = cause.complete(&detail, &stalemate);
        let obstacle = stalemate.shape.or(cause.evidence).filter(|_| is_timeout);
        self.lab.with_ledger(|ledger| {
            let mut found = runner_violation(check, detail, ledger.stamp).with_lesson(cause.lesson);
            found.facts.obstacle = obstacle;
            found.facts.symptom = cause.symptom;
            ledger.violate(found);
        });
        self.lab.execute(SimCommand::End);
        Err(Stop::Violated)
    }
}

/// Returns how many entries on a server's disk are not committed, or differ from the committed
/// ones.
fn divergence(known: &dyn ProtocolMonitor, node: NodeId) -> u64 {
    let log = known.progress(node);
    let differs = |at: &Index| known.committed_hash(node, *at) != known.durable_hash(node, *at);
    (log.base.0 + 1..=log.last.0).map(Index).filter(differs).count() as u64
}

/// Orders logs by how up-to-date they are (§5.4.1).
fn last_entry(known: &dyn ProtocolMonitor, node: NodeId) -> (Term, Index) {
    let log = known.progress(node);
    (log.last_term, log.last)
}
