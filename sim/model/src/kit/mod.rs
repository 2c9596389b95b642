//! What a scenario and a suite are, and what all scenarios are written with.
//!
//! This module knows no scenario. Users import its items through `sim::scenario`.

pub mod bounds;
pub mod builder;
pub mod dsl;
pub mod faults;
mod lock_delays;
mod power_failures;
mod table;
pub mod waivers;

pub use table::{Episode, FaultDraw, FaultKind, FaultProfile, FaultTargets, SystemShape};

use crate::checks::CheckInfo;
use crate::plan::Plan;
use crate::system::{Difference, MessageClass, System};
use builder::PlanBuilder;
use labrpc::settings::STRICT_CHECKS;

/// The origin of a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A test of the MIT 6.824 course. The scenario has the name of the test, or a similar one.
    Course,
    /// Tests what the course's tests omit.
    Extended,
    /// Also draws from the seed which kinds of faults occur at all.
    Swarm,
    /// Written for one planted bug, or for a few.
    Targeted,
    /// Bounds the messages, the latency or the disk space of one mechanism. Only systems with
    /// [`Capabilities::efficient`](crate::system::Capabilities::efficient) run such a scenario.
    Efficiency,
}

/// A capability that a scenario requires of the system under test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Requirement {
    /// Takes snapshots.
    Snapshots,
    /// Names the message kinds of its Raft requests, so that faults can target them.
    RequestKinds,
    /// Names the message kinds of its Raft replies.
    ReplyKinds,
    /// Names the message kinds that groups exchange.
    GroupMessageKinds,
    /// Names the message kinds of its replies to clients.
    ClientReplyKinds,
    /// Transfers leadership on request.
    LeadershipTransfer,
    /// Confirms reads with a read index.
    ConfirmedReads,
    /// Changes its membership at run time.
    MembershipChanges,
    /// Resends entries that a follower's disk has lost.
    LogRepair,
    /// Refuses peers whose disks are outdated.
    OutdatedPeers,
    /// Answers reads under a lease.
    Leases,
    /// Answers reads at followers.
    FollowerReads,
    /// Executes transactions, expires keys and serves watchers.
    Transactions,
    /// Computes the digest of a snapshot.
    SnapshotDigests,
    /// Can keep its state in a file.
    Engines,
    /// Claims to meet the bounds of the efficiency scenarios.
    Efficiency,
    /// Is a ring with sloppy quorums and hinted handoff.
    SloppyQuorums,
    /// Is a ring with joining and leaving.
    Moves,
    /// Is a ring with last-writer-wins.
    LastWriterWins,
    /// Is a ring with a failure detector.
    FailureDetector,
    /// Is a ring with safe collection under any delay.
    SafeCollection,
}

impl Requirement {
    fn is_met(self, system: &System) -> bool {
        let abilities = system.options().capabilities;
        let ring = || system.ring().map(|it| it.options().ring_capabilities).unwrap_or_default();
        let names = |class: MessageClass| !system.kinds(class).is_empty();
        let names_snapshot = |class: MessageClass| !abilities.snapshots || names(class);
        match self {
            Requirement::Snapshots => abilities.snapshots,
            Requirement::RequestKinds => {
                names(MessageClass::VoteRequest)
                    && names(MessageClass::Append)
                    && names_snapshot(MessageClass::Install)
            }
            Requirement::ReplyKinds => {
                names(MessageClass::VoteReply)
                    && names(MessageClass::AppendReply)
                    && names_snapshot(MessageClass::InstallReply)
            }
            Requirement::GroupMessageKinds => {
                names(MessageClass::ServiceRequest) && names(MessageClass::ServiceReply)
            }
            Requirement::ClientReplyKinds => names(MessageClass::ClientReply),
            Requirement::LeadershipTransfer => abilities.transfer,
            Requirement::ConfirmedReads => abilities.reads,
            Requirement::MembershipChanges => abilities.membership,
            Requirement::LogRepair => abilities.log_repair,
            Requirement::OutdatedPeers => abilities.outdated_peers,
            Requirement::Leases => abilities.leases,
            Requirement::FollowerReads => abilities.follower_reads,
            Requirement::Transactions => abilities.transactions,
            Requirement::SnapshotDigests => abilities.snapshot_digests,
            Requirement::Engines => abilities.engines,
            Requirement::Efficiency => abilities.efficient,
            Requirement::SloppyQuorums => ring().sloppy_quorums,
            Requirement::Moves => ring().moves,
            Requirement::LastWriterWins => ring().last_writer_wins,
            Requirement::FailureDetector => ring().failure_detector,
            Requirement::SafeCollection => ring().safe_collection,
        }
    }

    /// Returns what a system without this capability lacks, for `shardlab list`.
    fn about(self) -> &'static str {
        match self {
            Requirement::Snapshots => "snapshots",
            Requirement::RequestKinds => "the message kinds of requests",
            Requirement::ReplyKinds => "the message kinds of replies",
            Requirement::GroupMessageKinds => "the message kinds between groups",
            Requirement::ClientReplyKinds => "the message kinds of replies to clients",
            Requirement::LeadershipTransfer => "leadership transfer",
            Requirement::ConfirmedReads => "confirmed reads",
            Requirement::MembershipChanges => "membership changes",
            Requirement::LogRepair => "the repair of truncated logs",
            Requirement::OutdatedPeers => "the refusal of peers with outdated disks",
            Requirement::Leases => "leases",
            Requirement::FollowerReads => "reads at followers",
            Requirement::Transactions => "transactions",
            Requirement::SnapshotDigests => "digests of snapshots",
            Requirement::Engines => "a state engine on the disk",
            Requirement::Efficiency => "the bounds on efficiency",
            Requirement::SloppyQuorums => "sloppy quorums and hinted handoff",
            Requirement::Moves => "joining and leaving",
            Requirement::LastWriterWins => "last-writer-wins",
            Requirement::FailureDetector => "a failure detector",
            Requirement::SafeCollection => "safe collection under any delay",
        }
    }
}

/// A family of plans, one for each seed.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// Unique name. The sampled choices depend on the name, so a renamed scenario has different
    /// plans.
    pub name: &'static str,
    /// The origin of the scenario.
    pub origin: Origin,
    /// One sentence: what happens to the cluster, and what must hold.
    pub about: &'static str,
    /// How many seeds of this scenario `hunt` runs in each of its rounds, or 0 if it runs none.
    pub pace: u64,
    requirements: &'static [Requirement],
    build: fn(&mut PlanBuilder) -> Plan,
}

impl Scenario {
    /// A scenario that every system can run.
    pub const fn of(
        origin: Origin,
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        let pace = matches!(origin, Origin::Swarm) as u64;
        Scenario { name, origin, about, pace, requirements: &[], build }
    }

    /// A scenario after a test of the course.
    pub const fn course(
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        Scenario::of(Origin::Course, name, about, build)
    }

    /// A scenario for what the tests of the course omit.
    pub const fn extended(
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        Scenario::of(Origin::Extended, name, about, build)
    }

    /// A scenario that also draws which kinds of faults occur at all. `hunt` runs such scenarios.
    pub const fn swarm(
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        Scenario::of(Origin::Swarm, name, about, build)
    }

    /// Those runs of a swarm that have a certain feature. `hunt` runs the whole swarm instead.
    pub const fn selection(
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        Scenario::swarm(name, about, build).paced(0)
    }

    /// Replaces the [pace](Self::pace).
    pub const fn paced(self, pace: u64) -> Scenario {
        Scenario { pace, ..self }
    }

    /// Whether `hunt` runs this scenario.
    pub fn is_hunted(&self) -> bool {
        self.pace > 0
    }

    /// A scenario for one planted bug, or for a few. It needs the message kinds of requests.
    pub const fn targeted(
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        Scenario::of(Origin::Targeted, name, about, build).requires(&[Requirement::RequestKinds])
    }

    /// A scenario that bounds the messages, the latency or the disk space of one mechanism.
    pub const fn efficiency(
        name: &'static str,
        about: &'static str,
        build: fn(&mut PlanBuilder) -> Plan,
    ) -> Scenario {
        Scenario::of(Origin::Efficiency, name, about, build).requires(&[Requirement::Efficiency])
    }

    /// Replaces the capabilities that a system needs to run the scenario.
    pub const fn requires(self, requirements: &'static [Requirement]) -> Scenario {
        Scenario { requirements, ..self }
    }

    /// Draws the plan of this scenario for another scenario, which can then change it.
    pub fn draw(&self, builder: &mut PlanBuilder) -> Plan {
        (self.build)(builder)
    }

    /// The capabilities that a system lacks. If there are none, the system can run the scenario.
    fn lacks(&self, system: &System) -> Vec<&'static str> {
        let missing = self.requirements.iter().filter(|requirement| !requirement.is_met(system));
        missing.map(|requirement| requirement.about()).collect()
    }
}

/// A system under test and its scenarios.
#[derive(Clone)]
pub struct Suite {
    /// Name of the suite.
    pub name: &'static str,
    /// The system under test.
    pub system: System,
    /// The scenarios that the system can run.
    pub scenarios: Vec<Scenario>,
    /// The scenarios that the system cannot run, with the capabilities that it lacks.
    pub unsupported: Vec<(Scenario, Vec<&'static str>)>,
}

impl Suite {
    /// Builds a suite. `all` may contain scenarios that the system cannot run.
    pub fn of<'a>(system: impl Into<System>, all: impl Iterator<Item = &'a Scenario>) -> Suite {
        let system = system.into();
        let mut suite =
            Suite { name: system.name(), system, scenarios: Vec::new(), unsupported: Vec::new() };
        for scenario in all {
            match scenario.lacks(&suite.system) {
                lacks if lacks.is_empty() => suite.scenarios.push(*scenario),
                lacks => suite.unsupported.push((*scenario, lacks)),
            }
        }
        suite
    }

    /// Builds the plan of a scenario for a seed, optionally with a planted bug.
    ///
    /// # Panics
    /// If the scenario uses a setting with a dot that the system does not have.
    pub fn plan(&self, scenario: &Scenario, seed: u64, bug: Option<&str>) -> Plan {
        let mut builder = PlanBuilder::new(scenario.name, seed, &self.system);
        let plan = scenario.draw(&mut builder);
        self.complete(&builder, scenario, plan, bug)
    }

    /// Adapts a plan that was drawn for a scenario to the system, as [`plan`](Self::plan) does.
    pub fn complete(
        &self,
        builder: &PlanBuilder,
        scenario: &Scenario,
        mut plan: Plan,
        bug: Option<&str>,
    ) -> Plan {
        if scenario.origin == Origin::Swarm && builder.supports(STRICT_CHECKS.name) {
            plan.set(STRICT_CHECKS.name, 1);
        }
        // Membership changes ask for one of both knobs. A lease serves instead, and no check
        // demands pre-votes.
        if builder.dialect.has(Difference::LeaseRefusesVotes) && !builder.abilities.check_quorum {
            plan.knobs.pre_vote |= std::mem::take(&mut plan.knobs.check_quorum);
        }
        let options = self.system.options();
        let own_settings = options.own_settings;
        for setting in own_settings {
            let value = *builder.separate_rng(setting.name).pick(setting.values);
            if scenario.origin == Origin::Swarm && value != setting.values[0] {
                plan.set(setting.name, value);
            }
        }
        plan.suite = self.name.into();
        plan.bug = bug.map(String::from);
        self.system.adapt_plan(&mut plan);
        if options.file_system.is_some() {
            power_failures::draw(builder, &mut plan);
        }
        waivers::waive(&mut plan);
        plan.module = self.system.module().map(String::from);
        if let Some(program) = self.system.program() {
            plan.lock_delays = lock_delays::draw(builder, &plan, program);
        }
        if let Err(why) = plan.check_own_settings(own_settings) {
            panic!("the scenario `{}` is invalid: {why}", scenario.name);
        }
        plan
    }

    /// How many consecutive seeds cover each [variant](PlanBuilder::variant) of a scenario.
    pub fn variants(&self, scenario: &Scenario) -> u64 {
        let mut builder = PlanBuilder::new(scenario.name, 0, &self.system);
        scenario.draw(&mut builder);
        builder.variants
    }

    /// Checks whether the system can run a plan.
    ///
    /// # Errors
    /// What the system lacks.
    pub fn check_fit(&self, plan: &Plan) -> Result<(), String> {
        self.system.check_fit(self.name, plan)
    }

    /// The checks that the system adds to those of the laboratory.
    pub fn own_checks(&self) -> Vec<&'static CheckInfo> {
        let mut checks = match &self.system {
            System::Raft(_) | System::Ring(_) => Vec::new(),
            System::BlackBox(black_box) => black_box.checks(),
        };
        checks.extend(self.system.checkers(&Plan::default()).iter().flat_map(|it| it.checks()));
        let renamed = self.system.wording().into_iter().flat_map(|it| it.renamed_checks());
        checks.extend(renamed.map(|(_, check)| *check));
        checks
    }

    /// Finds a scenario that the system can run. `None` if there is none with this name.
    pub fn scenario(&self, name: &str) -> Option<&Scenario> {
        self.scenarios.iter().find(|scenario| scenario.name == name)
    }
}
