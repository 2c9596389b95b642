//! A small language (DSL) for scripts: methods of [`Plan`] that the scenarios of all suites share.
//!
//! Most targeted scenarios run on a `controlled_cluster`. The election timeouts of this cluster
//! are 10 to 20 s, and a short script ends before they expire. So a server campaigns only when the
//! script moves the server's clock forward. The seed still decides the delays of messages and
//! disks.

pub use crate::plan::SETTLE;

use crate::kit::bounds::BoundSteps;
use crate::kit::builder::PlanBuilder;
use crate::plan::{Action, Client, Condition, FinalPhase, Plan, Selector, Step};
use labrpc::NodeId;
use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, SimDuration};

/// Longer than any election timeout of [`controlled_cluster`].
const JUMP: SimDuration = SimDuration::secs(30);

/// `s(3)` is the server that traces call S3. The name is short because scripts use it so often.
pub fn s(n: u32) -> Selector {
    Selector::s(n)
}

/// Selects the servers with these numbers.
pub fn servers<const N: usize>(numbers: [u32; N]) -> Selector {
    nodes(&numbers.map(NodeId))
}

/// Selects these servers.
pub fn nodes(ids: &[NodeId]) -> Selector {
    ids.iter().copied().map(Selector::Server).reduce(Selector::or).unwrap_or(Selector::None)
}

/// A client that runs only the operations that [`Plan::invoke`] requests.
pub fn idle_client(talks_to: Selector) -> Client {
    Client { talks_to, from: SimDuration::ZERO, ops: Vec::new() }
}

/// A step that commits commands of the usual size through a leader among `via`.
pub fn commit(count: u32, via: Selector, on: Selector, within: SimDuration) -> Step {
    Step::Agree { count, size: 16, via, on, within }
}

/// A cluster with election timeouts of 10 to 20 seconds. A power failure loses every unsynced
/// write.
pub fn controlled_cluster(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan(servers);
    plan.knobs.election = DurationRange::of(SimDuration::secs(10), SimDuration::secs(20));
    plan.knobs.heartbeat = SimDuration::millis(200);
    plan.disk = DiskConditions { keep: 0, tear: 0, ..DiskConditions::default() };
    plan.final_phase = FinalPhase { within: SimDuration::secs(120), ..FinalPhase::default() };
    // Wait until all servers are running.
    plan.sleep(SETTLE);
    plan
}

/// Steps for elections, crashes, membership and stored commands.
pub trait ScriptSteps {
    /// Makes the election timeout of servers expire.
    fn campaign(&mut self, who: Selector) -> &mut Plan;

    /// Makes a server campaign, and waits until it leads.
    fn elect(&mut self, who: u32) -> &mut Plan;

    /// Cuts the power of a server at its `nth` next `effect`, such as a write. The parameter
    /// `on` selects the effect: it is a prefix of the file name, the message kind or the event
    /// name. The server restarts 10 ms later.
    fn power_off_at(
        &mut self,
        who: u32,
        effect: Effect,
        on: &str,
        nth: u32,
        edge: CrashTiming,
    ) -> &mut Plan;

    /// Starts servers and waits until they are running.
    fn boot(&mut self, who: Selector) -> &mut Plan;

    /// Restarts servers, so that they remember no live leader when a candidate asks for their vote.
    fn reboot(&mut self, who: Selector) -> &mut Plan;

    /// Sets the desired voters.
    fn reconfigure(&mut self, voters: Selector) -> &mut Plan;

    /// Waits until the configuration in force has the desired voters.
    fn await_reconfigured(&mut self) -> &mut Plan;

    /// In the final phase, a random majority of the servers recovers first. This majority must make
    /// progress alone.
    fn recover_majority_first(&mut self);

    /// Waits until the commands tagged `tag` are durable on the servers `on`. A timeout is a
    /// violation, because the rest of the script needs these commands.
    fn await_stored(&mut self, tag: &str, on: Selector) -> &mut Plan;

    /// Expects that at most this many operations have failed since the start of the run.
    fn expect_failures(&mut self, at_most: u32) -> &mut Plan;
}

impl ScriptSteps for Plan {
    fn campaign(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::ClockJump { who, by: JUMP }).sleep(SETTLE)
    }

    fn elect(&mut self, who: u32) -> &mut Plan {
        self.campaign(s(who)).wait_leader(s(who))
    }

    fn power_off_at(
        &mut self,
        who: u32,
        effect: Effect,
        on: &str,
        nth: u32,
        edge: CrashTiming,
    ) -> &mut Plan {
        let back_after = Some(SimDuration::millis(10));
        let who = s(who);
        self.act(Action::CrashAt { who, effect, on: on.into(), nth, edge, power: true, back_after })
    }

    fn boot(&mut self, who: Selector) -> &mut Plan {
        self.restart(who.clone());
        self.expect_soon(Condition::Up(who), 10_000).sleep(SETTLE)
    }

    fn reboot(&mut self, who: Selector) -> &mut Plan {
        self.crash(who.clone()).boot(who)
    }

    fn reconfigure(&mut self, voters: Selector) -> &mut Plan {
        self.act(Action::Reconfigure { voters })
    }

    fn await_reconfigured(&mut self) -> &mut Plan {
        let condition = Condition::Reconfigured;
        self.expect_soon(condition, 20_000)
    }

    fn recover_majority_first(&mut self) {
        self.final_phase =
            FinalPhase { core: Some(Selector::All.any(self.majority())), ..FinalPhase::default() };
    }

    fn await_stored(&mut self, tag: &str, on: Selector) -> &mut Plan {
        let condition = Condition::Stored { tag: tag.into(), on };
        self.expect_soon(condition, 5_000)
    }

    fn expect_failures(&mut self, at_most: u32) -> &mut Plan {
        self.then(Step::ExpectFailedOperations { at_most })
    }
}
