//! A plan describes a whole run as data. A scenario draws the plan from a seed before the run
//! starts.
//!
//! The same plan produces the same run. A plan can be printed, saved as JSON, edited by hand, and
//! replayed.

pub(crate) mod check;
pub(crate) mod cluster_procedure;
mod dsl;
pub(crate) mod extended;
mod keys;
mod knobs;
mod kv;
mod layout;
pub(crate) mod lock_delay;
mod message_class;
pub(crate) mod operator;
mod own_setting;
pub(crate) mod pipeline;
pub(crate) mod ring;
pub(crate) mod selector;
mod settings;
pub(crate) mod step;
pub(crate) mod trigger;
mod txn;

pub use check::PlanError;
pub use check::check_printable;
pub use dsl::SETTLE;
pub use extended::{ExpireOption, PlannedCommand};
pub use knobs::{Engines, Knobs, LEASE_RATES, ReadMode};
pub use kv::KvOp;
#[doc(inline)]
pub use labrpc::settings::{SETTINGS, Setting as SettingInfo};
pub use message_class::MessageClass;
pub use own_setting::OwnSetting;
pub use selector::Selector;
pub use step::{Action, Condition, OnTimeout, RuleAction, Step};
pub use trigger::{DelayedAction, Trigger, TriggerEvent};
pub use txn::{ClientProtocol, PlannedCondition, PlannedOp, PlannedTtl, PlannedTxn, Verb};

use crate::{LockDelay, Operator};
use labrpc::sim::{DiskConditions, NetConditions, RunLimits, SimDuration};
use labrpc::{NodeId, Rng};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The newest version of the plan format. [`Plan::from_json`] converts older plans, and rejects
/// newer ones.
pub const FORMAT: u32 = 4;

/// A run as data. Start from [`Plan::new`], because later releases may add fields.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "keys::PlanKeys", into = "keys::PlanKeys")]
pub struct Plan {
    /// Name of the suite: it identifies the system under test.
    pub suite: String,
    /// The scenario that built this plan.
    pub scenario: String,
    /// Seed of message delivery, disk behaviour, the servers' own randomness, and the choices that
    /// the runner makes during the run.
    pub seed: u64,
    /// Seed of the scheduler: the order in which ready tasks run.
    pub schedule: u64,
    /// The planted bug, if any.
    pub bug: Option<String>,
    /// Human-readable summary of the sampled choices. Informational only.
    pub sampled: Vec<String>,
    /// The hash of the [module](crate::system::SystemUnderTest::module) for which it was drawn.
    pub module: Option<String>,
    /// Ids of the checks that are disabled.
    pub disabled_checks: Vec<String>,
    /// Number of servers in each group.
    pub servers: u32,
    /// Number of groups. Each group is a separate Raft cluster of `servers` servers. The nodes of
    /// clients are numbered after all servers.
    pub groups: u32,
    /// Number of initial members of each group: its first `voters` servers. The others run as
    /// spares until an [`Action::Reconfigure`] adds them. `None`: every server is a member, and the
    /// membership never changes.
    pub voters: Option<u32>,
    /// Settings of the system under test.
    pub knobs: Knobs,
    /// Further settings, by their names in [`SETTINGS`] or those of an [`OwnSetting`].
    pub settings: BTreeMap<String, u64>,
    /// Network model.
    pub net: NetConditions,
    /// Disk model.
    pub disk: DiskConditions,
    /// Rates of clocks that run fast or slow, in parts per million. 1,000,000 is a correct clock.
    pub clocks: Vec<(NodeId, u32)>,
    /// Actions at fixed times after the start of the run, in parallel with the script.
    pub faults: Vec<Fault>,
    /// Actions that follow an event.
    pub triggers: Vec<Trigger>,
    /// Delays of threads at the locks of a [program](crate::system::SystemUnderTest::program).
    pub lock_delays: Vec<LockDelay>,
    /// Clients that use the system during the run.
    pub clients: Vec<Client>,
    /// Operators who run the procedures of the system, such as backups.
    pub operators: Vec<Operator>,
    /// Actions and expectations, step by step.
    pub script: Vec<Step>,
    /// What happens after the script.
    pub final_phase: FinalPhase,
    /// Bounds at which a run is aborted.
    pub limits: RunLimits,
    /// The scenario's expectations that this plan drops, with reasons. See `scenario::waivers`.
    pub waived: Vec<String>,
}

/// An action at a fixed time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// Time since the start of the run.
    pub at: SimDuration,
    /// The action.
    pub action: Action,
}

/// A client. It runs its operations one after another.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    /// The servers that the client may contact. A client restricted to the minority side of a
    /// partition is the most likely to observe stale data. If the servers belong to several groups,
    /// a client of a Raft without a service picks one of the groups for each attempt.
    pub talks_to: Selector,
    /// When the client starts, counted from the start of the run.
    #[serde(default)]
    pub from: SimDuration,
    /// Operations, in order.
    pub ops: Vec<Op>,
}

/// One operation of a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Op {
    /// Append a command to the log.
    Write {
        /// Pause before the operation.
        after: SimDuration,
        /// Size of the command in bytes. Sizes below 16 count as 16.
        size: u32,
    },
    /// Request a read index.
    Read {
        /// Pause before the operation.
        after: SimDuration,
    },
    /// Call the key/value service or the shard controller that runs on the servers. A client that
    /// has one such operation has only such operations.
    Kv {
        /// Pause before the operation.
        after: SimDuration,
        /// The operation.
        op: KvOp,
    },
}

impl Client {
    /// Whether this is a client of a key/value service or a shard controller. A client without
    /// operations is one too: it waits for [`Action::Invoke`].
    pub fn is_kv(&self) -> bool {
        self.ops.is_empty() || self.ops.iter().any(|op| matches!(op, Op::Kv { .. }))
    }
}

/// What follows the script and the last fault: recover, converge, verify. See the phases of a run
/// in `docs/explanation/runs.md`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FinalPhase {
    /// Recover only these servers first, and require that they make progress. Each group is judged
    /// on its own. A group without a selected server is not judged.
    pub core: Option<Selector>,
    /// After all servers have recovered and all clients have stopped, require that the servers of
    /// each group reach the same state.
    pub converge: bool,
    /// Then require that the members of each group commit and apply a new command.
    pub serve: bool,
    /// Time limit of each of these requirements.
    pub within: SimDuration,
}

impl Default for FinalPhase {
    fn default() -> FinalPhase {
        FinalPhase { core: None, converge: true, serve: true, within: SimDuration::secs(20) }
    }
}

impl Default for Plan {
    fn default() -> Plan {
        Plan {
            suite: "raft".into(),
            scenario: "custom".into(),
            seed: 0,
            schedule: 0,
            bug: None,
            sampled: Vec::new(),
            module: None,
            disabled_checks: Vec::new(),
            servers: 3,
            groups: 1,
            voters: None,
            knobs: Knobs::default(),
            settings: BTreeMap::new(),
            net: NetConditions::default(),
            disk: DiskConditions::default(),
            clocks: Vec::new(),
            faults: Vec::new(),
            triggers: Vec::new(),
            lock_delays: Vec::new(),
            clients: Vec::new(),
            operators: Vec::new(),
            script: Vec::new(),
            final_phase: FinalPhase::default(),
            limits: RunLimits::default(),
            waived: Vec::new(),
        }
    }
}

impl Plan {
    /// An empty plan for a scenario and a seed.
    pub fn new(scenario: &str, seed: u64, servers: u32) -> Plan {
        Plan { scenario: scenario.into(), seed, schedule: seed, servers, ..Plan::default() }
    }

    /// This plan after a change, as in `plan.with(|it| it.bug = None)`.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Plan)) -> Plan {
        change(&mut self);
        self
    }

    /// The random number generator from which a scenario draws its plan.
    pub fn rng(scenario: &str, seed: u64) -> Rng {
        Rng::new(seed, scenario)
    }

    /// The size of a majority of the servers of one group.
    pub fn majority(&self) -> u32 {
        self.servers / 2 + 1
    }

    /// A majority of each group, for [`FinalPhase::core`]. `None` if the membership changes during
    /// the run, since the majority is then unknown in advance.
    pub fn default_core_servers(&self) -> Option<Selector> {
        self.voters.is_none().then(|| self.majority_selector())
    }

    /// A majority of each group, picked by the seed.
    pub fn majority_selector(&self) -> Selector {
        let of = |group| if self.groups == 1 { Selector::All } else { Selector::Group(group) };
        let parts = (1..=self.groups).map(|group| of(group).any(self.majority()));
        parts.reduce(Selector::or).unwrap_or(Selector::None)
    }

    /// The number of servers in all groups.
    pub fn server_count(&self) -> u32 {
        self.groups.saturating_mul(self.servers)
    }

    /// The servers of all groups, ordered by group.
    pub fn all_servers(&self) -> Vec<NodeId> {
        (1..=self.server_count()).map(NodeId).collect()
    }

    /// The node on which the second process of [`Action::Clone`] runs. Its id is higher than those
    /// of all servers and clients.
    pub fn spare_node(&self) -> NodeId {
        NodeId(self.server_count() + self.clients.len() as u32 + 1)
    }

    /// The node of an operator, by its number from 1. It follows the [spare](Plan::spare_node).
    pub fn operator_node(&self, number: u32) -> NodeId {
        NodeId(self.spare_node().0 + 1 + number)
    }

    /// The servers of a group. Groups are numbered from 1.
    pub fn group_servers(&self, group: u32) -> Vec<NodeId> {
        let before = (group - 1) * self.servers;
        (before + 1..=before + self.servers).map(NodeId).collect()
    }

    /// The initial members of a group.
    pub fn voter_ids(&self, group: u32) -> Vec<NodeId> {
        let voters = self.voters.unwrap_or(self.servers);
        self.group_servers(group).into_iter().take(voters as usize).collect()
    }

    /// The servers of each group, group 1 first.
    pub fn all_groups(&self) -> Vec<Vec<NodeId>> {
        (1..=self.groups).map(|group| self.group_servers(group)).collect()
    }

    /// The group of a server. `None` if the node is not a server.
    pub fn group_of(&self, node: NodeId) -> Option<u32> {
        let is_server = node.0 > 0 && node.0 <= self.server_count();
        is_server.then(|| (node.0 - 1) / self.servers + 1)
    }

    /// The service operations of the clients, and those that [`Action::Invoke`] requests in timed
    /// faults, in triggers and in the script.
    pub fn service_ops(&self) -> Vec<&KvOp> {
        fn asked<'p>(step: &'p Step, ops: &mut Vec<&'p KvOp>) {
            match step {
                Step::Do(Action::Invoke { op, .. }) => ops.push(op),
                Step::Repeat { steps, .. } => steps.iter().for_each(|step| asked(step, ops)),
                _ => {}
            }
        }
        let of_clients = self.clients.iter().flat_map(|client| &client.ops);
        let mut ops: Vec<&KvOp> = of_clients
            .filter_map(|op| if let Op::Kv { op, .. } = op { Some(op) } else { None })
            .collect();
        let timed = self.faults.iter().map(|fault| &fault.action);
        let responses = self.triggers.iter().flat_map(|trigger| &trigger.then);
        let actions = timed.chain(responses.map(|response| &response.action));
        ops.extend(actions.filter_map(|action| match action {
            Action::Invoke { op, .. } => Some(op),
            _ => None,
        }));
        self.script.iter().for_each(|step| asked(step, &mut ops));
        ops
    }

    /// The plan as JSON, with one step on each line and a newline at the end.
    pub fn to_json(&self) -> String {
        layout::one_step_per_line(&serde_json::to_string(self).expect("a plan serializes to JSON"))
    }

    // --- building plans

    /// Appends a step to the script. The methods below do the same for common steps and actions.
    pub fn then(&mut self, step: Step) -> &mut Plan {
        self.script.push(step);
        self
    }

    /// Appends an action to the script.
    pub fn act(&mut self, act: Action) -> &mut Plan {
        self.then(Step::Do(act))
    }

    /// Adds a timed fault: an operation of client 1, which administers the shard controller.
    pub fn invoke_at(&mut self, at: SimDuration, op: KvOp) {
        self.faults.push(Fault { at, action: Action::Invoke { client: 1, op } });
    }

    /// Lets time pass.
    pub fn sleep(&mut self, span: SimDuration) -> &mut Plan {
        self.then(Step::Sleep(span))
    }

    /// Waits for a leader among these servers, one in each group. The limit is twice the course's
    /// five seconds.
    pub fn wait_leader(&mut self, of: Selector) -> &mut Plan {
        self.then(Step::WaitLeader { of, within: SimDuration::secs(10) })
    }

    /// Commits one command on all these servers.
    pub fn agree(&mut self, on: Selector) -> &mut Plan {
        self.agree_many(1, 16, on)
    }

    /// Commits `count` commands of `size` bytes on all these servers, one after another.
    pub fn agree_many(&mut self, count: u32, size: u32, on: Selector) -> &mut Plan {
        self.then(Step::Agree {
            count,
            size,
            via: Selector::All,
            on,
            within: SimDuration::secs(10),
        })
    }

    /// Proposes commands to the leader among these servers, and does not wait until they are
    /// committed.
    pub fn propose(&mut self, to: Selector, count: u32, tag: &str) -> &mut Plan {
        self.act(Action::Propose { to, count, size: 16, tag: tag.into() })
    }

    /// Binds a name to the servers that match now.
    pub fn bind(&mut self, name: &str, who: Selector) -> &mut Plan {
        self.act(Action::Bind { name: name.into(), who })
    }

    /// Crashes servers. Their disks keep unsynced writes.
    pub fn crash(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::Crash { who, power: false })
    }

    /// Starts the selected servers that are down.
    pub fn restart(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::Restart(who))
    }

    /// Takes an image of the disk of each of these servers.
    pub fn take_image(&mut self, who: Selector, name: &str) -> &mut Plan {
        self.act(Action::TakeImage { who, name: name.into() })
    }

    /// Restores an image on the disks of the selected servers that are down.
    pub fn roll_back(&mut self, who: Selector, to: &str) -> &mut Plan {
        self.act(Action::RollBack { who, to: to.into(), safely: false })
    }

    /// Isolates each of these servers from all others.
    pub fn disconnect(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::DisconnectFromServers(who))
    }

    /// Reconnects isolated servers.
    pub fn connect(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::Connect(who))
    }

    /// Commits commands on these servers, through a leader among them, one after another.
    pub fn agree_among(&mut self, count: u32, who: Selector) -> &mut Plan {
        self.then(Step::Agree {
            count,
            size: 16,
            via: who.clone(),
            on: who,
            within: SimDuration::secs(10),
        })
    }

    /// Expects that the number of messages since the start of a count is within these limits.
    pub fn expect_messages(&mut self, since: &str, at_least: u64, at_most: u64) -> &mut Plan {
        self.then(Step::ExpectCount {
            since: since.into(),
            classes: Vec::new(),
            at_most: Some(at_most),
            at_least: Some(at_least),
            bytes: None,
        })
    }
}
