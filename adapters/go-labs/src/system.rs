//! A student's Raft as a system under test. Its formats are unknown, so the checks see only what it
//! applies, what `GetState` returns, and how much it sends and saves.

use crate::checkout::GoCheckout;
use crate::program::{GoRaft, split_request};
use crate::{gob, lessons, plans, server};
use futures::future::BoxFuture;
use sim::internal::LockPlace;
use sim::oracle::Violation;
use sim::prelude::*;
use sim::system::Wording;
use sim_wasm::internal::DATA_RACE;
use sim_wasm::{GUEST_CHECKS, GuestModule};
use std::sync::Arc;

pub fn suites(checkout: GoCheckout, module: &GuestModule) -> Vec<Suite> {
    // Kinds and bugs need static names.
    let checkout: &GoCheckout = Box::leak(checkout.into());
    let mut kinds = [vec![], vec![], vec![]];
    for name in checkout.handlers.keys() {
        let words = [["vote", "elect"], ["snap", "install"]];
        let class =
            words.iter().position(|it| it.iter().any(|it| name.to_lowercase().contains(it)));
        kinds[class.unwrap_or(2)].push(Kind::new(name));
    }
    let kinds = kinds.map(|class| &*class.leak());
    let suite = |part| {
        let system = GoRaft { part, checkout, module: module.clone(), kinds };
        Suite::of(Arc::new(system), plans::scenarios(part))
    };
    let parts = ["3A", "3B", "3C", "3D"].into_iter();
    parts.filter(|part| *part != "3D" || checkout.has_part_d).map(suite).collect()
}

impl SystemUnderTest for GoRaft {
    fn name(&self) -> &'static str {
        self.part
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        let system = self.clone();
        Box::pin(async move { server::boot(system, env, setup) })
    }

    fn recover(&self, _: NodeId, _: &dyn Directory) -> Result<Recovered, String> {
        Ok(Recovered::default())
    }

    fn reads_disks(&self) -> bool {
        false
    }

    fn describe(&self, _: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        gob::describe(if direction == Direction::Reply { body } else { split_request(body).1 })
    }

    fn handlers(&self) -> Vec<(Kind, Option<String>)> {
        self.checkout
            .handlers
            .iter()
            .map(|(name, at)| (Kind::new(name), Some(at.clone())))
            .collect()
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        match class {
            MessageClass::VoteRequest | MessageClass::VoteReply => self.kinds[0],
            MessageClass::Install | MessageClass::InstallReply => self.kinds[1],
            MessageClass::Append | MessageClass::AppendReply => self.kinds[2],
            _ => &[],
        }
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { snapshots: self.part == "3D", ..Capabilities::default() }
    }

    fn adapt_plan(&self, plan: &mut Plan) {
        plans::adapt(plan);
    }

    fn survives_fork(&self) -> bool {
        true
    }

    fn module(&self) -> Option<&str> {
        Some(self.module.hash())
    }

    fn checkers(&self, _: &Plan) -> Vec<Box<dyn RunChecker>> {
        vec![Box::new(ChecksOfServers { has_probes: self.checkout.has_probes })]
    }

    fn locks(&self) -> &[LockPlace] {
        &self.checkout.locks
    }

    fn wording(&self) -> Option<&dyn Wording> {
        Some(self)
    }

    fn excuse(&self, scenario: &str, violation: &Violation) -> Option<&'static str> {
        plans::excuse(self.checkout, scenario, violation)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        let all = self.checkout.bugs.iter();
        all.map(|(name, about)| BugInfo { name, about, directed: None, classification: None })
            .collect()
    }
}

/// Lists the checks that the servers report themselves.
struct ChecksOfServers {
    has_probes: bool,
}

impl RunChecker for ChecksOfServers {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        [&GUEST_CHECKS[..], &[lessons::DEADLOCK, lessons::LAB_INTERFACE, DATA_RACE]].concat()
    }

    fn not_checked(&self) -> Vec<&'static CheckInfo> {
        if self.has_probes { Vec::new() } else { vec![DATA_RACE] }
    }

    fn observe(&mut self, _: Time, _: &Observed<'_>, _: &View<'_>, _: &mut CheckFailures) {}
}
