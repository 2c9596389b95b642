//! One part of a checkout as a system under test. The formats of the student are unknown, so the
//! checks see only what the code returns, and how much it sends and saves.

use crate::labs::{CHALLENGES, Lab, Part};
use crate::mapreduce::{self, GoJob};
use crate::program::{GoPart, GoProgram, split_request};
use crate::services::GoServices;
use crate::{gob, lessons, raft};
use futures::future::BoxFuture;
use labrpc::settings::FileSystem;
use sim::oracle::Violation;
use sim::prelude::*;
use sim::system::black_box::BlackBox;
use sim::system::{SystemOptions, Wording};
use sim::{LockPlace, UserProgram};
use sim_streams::requests;
use sim_wasm::DATA_RACE;
use sim_wasm::{GUEST_CHECKS, GuestModule};
use std::sync::Arc;
use tester::JOB_SCENARIOS;

struct GoSystem {
    part: GoPart,
    tests: LabTests,
}

enum LabTests {
    Job(GoJob),
    Raft,
    Services(GoServices),
}

pub(crate) fn suites(program: &'static GoProgram) -> Vec<Suite> {
    let checkout = program.checkout;
    let suite = |Part { name, lab, .. }: &Part| {
        let part = GoPart { name, lab: *lab, program, checkout };
        let tests = match lab {
            Lab::MapReduce => LabTests::Job(GoJob(part)),
            Lab::Raft => LabTests::Raft,
            _ => LabTests::Services(GoServices::new(part)),
        };
        let scenarios = match &tests {
            LabTests::Job(_) => JOB_SCENARIOS.into(),
            LabTests::Raft => raft::plans::scenarios(name).copied().collect(),
            LabTests::Services(services) => services.scenarios(),
        };
        Suite::of(Arc::new(GoSystem { part, tests }), scenarios.iter())
    };
    checkout.design.parts().filter(|it| checkout.parts.contains_key(it.name)).map(suite).collect()
}

impl GoSystem {
    fn needs_leases(&self) -> bool {
        self.part.checkout.has_leases && ["5B", "5C"].contains(&self.part.name)
    }
}

impl UserProgram for GoSystem {
    fn build(&self) -> Result<(), String> {
        if self.needs_leases() {
            return Err("parts 5B and 5C do not run with the skeleton of March 2025, whose \
                        controllers have leases; name the parts up to 5A, or merge the course's \
                        later skeleton"
                .into());
        }
        self.part.program.build(self.part.lab)
    }

    fn why_optional(&self) -> Option<&str> {
        match self.part.name {
            CHALLENGES => Some("these exercises are optional"),
            "1" if self.part.checkout.parts.iter().any(|(name, begun)| *begun && name != "1") => {
                Some("you have started a later lab")
            }
            _ if self.needs_leases() => Some("shardlab cannot test controllers with leases"),
            name => (!self.part.checkout.parts[name]).then_some("the code looks unwritten"),
        }
    }

    fn locks(&self) -> &[LockPlace] {
        self.part
            .program
            .locks(self.part.lab)
            .filter(|_| self.part.checkout.has_delays)
            .unwrap_or_default()
    }

    fn tolerates_delays(&self, plan: &Plan) -> bool {
        match &self.tests {
            LabTests::Services(services) => services.tolerates_delays(plan),
            _ => sim::LockDelay::is_fair_in(plan),
        }
    }

    fn is_detail(&self, message: &str) -> bool {
        self.part.lab == Lab::MapReduce && mapreduce::is_detail(message)
    }

    /// Two requests for a vote or a task arrive together in these.
    fn interleaves_handlers(&self, plan: &Plan) -> bool {
        let is_sometimes = ["1-job-count", "3a-swarm"].contains(&&*plan.scenario);
        plan.scenario == "3a-two-candidates" || is_sometimes && plan.seed % 3 == 2
    }
}

impl SystemUnderTest for GoSystem {
    fn name(&self) -> &'static str {
        self.part.name
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        let part = self.part;
        Box::pin(async move { raft::server::boot(part, env, setup) })
    }

    fn as_black_box(&self) -> Option<&dyn BlackBox> {
        match &self.tests {
            LabTests::Job(job) => Some(job),
            LabTests::Raft => None,
            LabTests::Services(services) => Some(services),
        }
    }

    fn recover(&self, _: NodeId, _: &dyn Directory) -> Result<Recovered, String> {
        Ok(Recovered::default())
    }

    fn describe(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        if self.part.lab == Lab::MapReduce {
            return requests::describe(kind, body);
        }
        gob::describe(if direction == Direction::Reply { body } else { split_request(body).1 })
    }

    fn handlers(&self) -> Vec<(Kind, Option<String>)> {
        let all = self.part.checkout.handlers.iter();
        let own = all.filter(|(name, _)| self.part.lab != Lab::Raft || !name.contains('.'));
        own.map(|(name, at)| (Kind::new(name), Some(at.clone()))).collect()
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        self.part.program.kinds(class)
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        // A black box has no checks that would need its disks.
        options.reads_disks = self.part.lab != Lab::Raft;
        options.capabilities.snapshots = self.part.name == "3D";
        options.capabilities.groups = self.part.lab != Lab::Raft;
        options.file_system = (self.part.lab == Lab::MapReduce).then_some(FileSystem::Ext4);
        options.survives_fork = true;
        options
    }

    sim::released_option_methods!(SystemUnderTest);

    fn adapt_plan(&self, plan: &mut Plan) {
        match &self.tests {
            LabTests::Job(job) => job.adapt_plan(plan),
            LabTests::Raft => raft::plans::adapt(plan),
            LabTests::Services(services) => services.adapt_plan(plan),
        }
    }

    fn module(&self) -> Option<&str> {
        self.part.module().map(GuestModule::hash)
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        Some(self)
    }

    fn checkers(&self, _: &Plan) -> Vec<Box<dyn RunChecker>> {
        let lacks_probes = self.part.program.locks(self.part.lab).is_none();
        let not_checked = Vec::from_iter(lacks_probes.then_some(DATA_RACE));
        vec![Box::new(ChecksOfServers { not_checked })]
    }

    fn wording(&self) -> Option<&dyn Wording> {
        Some(&self.part)
    }

    fn excuse(&self, scenario: &str, violation: &Violation) -> Option<&'static str> {
        let is_excused = match &self.tests {
            LabTests::Job(job) => {
                let why = "the tests of your course don't check this";
                return job.is_excused(scenario, violation).then_some(why);
            }
            LabTests::Raft => raft::plans::is_excused(self.part.checkout, scenario, violation),
            LabTests::Services(services) => services.is_excused(scenario, violation),
        };
        is_excused.then_some("the tests of your course lack that scenario")
    }

    fn bugs(&self) -> Vec<BugInfo> {
        let all = self.part.checkout.bugs.iter();
        all.map(|(name, about)| BugInfo { name, about, directed: None, classification: None })
            .collect()
    }
}

/// Lists the checks that the servers report themselves.
struct ChecksOfServers {
    not_checked: Vec<&'static CheckInfo>,
}

impl RunChecker for ChecksOfServers {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        [&GUEST_CHECKS[..], &[lessons::DEADLOCK, lessons::LAB_INTERFACE, DATA_RACE]].concat()
    }

    fn not_checked(&self) -> Vec<&'static CheckInfo> {
        self.not_checked.clone()
    }

    fn observe(&mut self, _: Time, _: &Observed<'_>, _: &View<'_>, _: &mut CheckFailures) {}
}
