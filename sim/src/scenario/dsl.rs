//! A small language (DSL) for scripts: methods of [`Plan`] that the scenarios of all suites share.
//!
//! Most targeted scenarios run on a `controlled_cluster`. The election timeouts of this cluster
//! are 10 to 20 s, and a short script ends before they expire. So a server campaigns only when the
//! script moves the server's clock forward. The seed still decides the delays of messages and
//! disks.

use super::builder::PlanBuilder;
use crate::plan::{
    Action, Client, Condition, FinalPhase, KvOp, OnTimeout, Plan, RuleAction, Selector, Step,
};
use crate::system::MessageClass;
use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, SimDuration};

/// Under the default conditions, all messages in flight arrive and all writes complete within this
/// time. It is much shorter than an election timeout of [`controlled_cluster`].
pub(super) const SETTLE: SimDuration = SimDuration::millis(50);

/// Longer than any election timeout of [`controlled_cluster`].
const JUMP: SimDuration = SimDuration::secs(30);

/// `s(3)` is the server that traces call S3. The name is short because scripts use it so often.
pub fn s(n: u32) -> Selector {
    Selector::s(n)
}

pub(super) fn servers<const N: usize>(numbers: [u32; N]) -> Selector {
    let all = numbers.into_iter().map(s);
    all.reduce(Selector::or).unwrap_or(Selector::None)
}

/// A client that runs only the operations that [`Plan::invoke`] requests.
pub fn idle_client(talks_to: Selector) -> Client {
    Client { talks_to, from: SimDuration::ZERO, ops: Vec::new() }
}

/// A cluster with election timeouts of 10 to 20 seconds. A power failure loses every unsynced
/// write.
pub(super) fn controlled_cluster(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan(servers);
    plan.knobs.election = DurationRange::of(SimDuration::secs(10), SimDuration::secs(20));
    plan.knobs.heartbeat = SimDuration::millis(200);
    plan.disk = DiskConditions { keep: 0, tear: 0, ..DiskConditions::default() };
    plan.final_phase = FinalPhase { within: SimDuration::secs(120), ..FinalPhase::default() };
    // Wait until all servers are running.
    plan.sleep(SETTLE);
    plan
}

/// Elections, crashes, and membership.
impl Plan {
    /// The course's `checkOneLeader`: sleeps for half a second, and then waits for a leader.
    pub fn check_one_leader(&mut self) -> &mut Plan {
        self.sleep(SimDuration::millis(500)).wait_leader(Selector::All)
    }

    /// Makes the election timeout of servers expire.
    pub(super) fn campaign(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::ClockJump { who, by: JUMP }).sleep(SETTLE)
    }

    /// Makes a server campaign, and waits until it leads.
    pub(super) fn elect(&mut self, who: u32) -> &mut Plan {
        self.campaign(s(who)).wait_leader(s(who))
    }

    /// Crashes servers with a power failure, which may lose their unsynced writes.
    pub fn power_off(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::Crash { who, power: true })
    }

    /// Cuts the power of a server at its next `effect`, such as a write or a send. The parameter
    /// `on` selects the effect: it is a prefix of the file name, the message kind or the event
    /// name. The server restarts 10 ms later.
    pub(super) fn power_off_at(
        &mut self,
        who: u32,
        effect: Effect,
        on: &str,
        edge: CrashTiming,
    ) -> &mut Plan {
        let back_after = Some(SimDuration::millis(10));
        self.act(Action::CrashAt {
            who: s(who),
            effect,
            on: on.into(),
            nth: 1,
            edge,
            power: true,
            back_after,
        })
    }

    /// Starts servers and waits until they are running.
    pub(super) fn boot(&mut self, who: Selector) -> &mut Plan {
        self.restart(who.clone());
        self.then(Step::Await {
            condition: Condition::Up(who),
            within: SimDuration::secs(10),
            on_timeout: OnTimeout::Violation,
        })
        .sleep(SETTLE)
    }

    /// Sets the desired voters.
    pub(super) fn reconfigure(&mut self, voters: Selector) -> &mut Plan {
        self.act(Action::Reconfigure { voters })
    }

    /// Waits until the configuration in force has the desired voters.
    pub(super) fn await_reconfigured(&mut self) -> &mut Plan {
        let condition = Condition::Reconfigured;
        self.then(Step::Await {
            condition,
            within: SimDuration::secs(20),
            on_timeout: OnTimeout::Violation,
        })
    }

    /// In the final phase, a random majority of the servers recovers first. This majority must make
    /// progress alone.
    pub(super) fn recover_majority_first(&mut self) {
        self.final_phase =
            FinalPhase { core: Some(Selector::All.any(self.majority())), ..FinalPhase::default() };
    }
}

/// The network.
impl Plan {
    /// Cuts all links between two sets of servers.
    pub fn split(&mut self, one: Selector, other: Selector) -> &mut Plan {
        self.act(Action::Cut { from: one.clone(), to: other.clone() })
            .act(Action::Cut { from: other, to: one })
    }

    /// Restores all links between two sets of servers.
    pub fn restore(&mut self, one: Selector, other: Selector) -> &mut Plan {
        self.act(Action::Restore { from: one.clone(), to: other.clone() })
            .act(Action::Restore { from: other, to: one })
    }

    /// Adds a rule for messages of one class.
    pub fn rule(
        &mut self,
        name: &str,
        class: MessageClass,
        from: Selector,
        to: Selector,
        action: RuleAction,
    ) -> &mut Plan {
        let (name, classes) = (name.into(), vec![class]);
        self.act(Action::Rule {
            name,
            from,
            to,
            classes,
            chance: None,
            skip: 0,
            take: None,
            action,
        })
    }

    /// Duplicates the next message of a class. The copy arrives after this delay.
    pub fn duplicate_next(
        &mut self,
        class: MessageClass,
        from: Selector,
        to: Selector,
        delay: SimDuration,
    ) -> &mut Plan {
        let (name, classes, action) =
            ("twice".into(), vec![class], RuleAction::Duplicate(DurationRange::of(delay, delay)));
        self.act(Action::Rule {
            name,
            from,
            to,
            classes,
            chance: None,
            skip: 0,
            take: Some(1),
            action,
        })
    }

    /// Holds messages of a class from now on.
    pub fn hold(
        &mut self,
        name: &str,
        class: MessageClass,
        from: Selector,
        to: Selector,
    ) -> &mut Plan {
        self.rule(name, class, from, to, RuleAction::Hold)
    }

    /// Holds all messages from one set of servers to another from now on.
    pub fn hold_all(&mut self, name: &str, from: Selector, to: Selector) -> &mut Plan {
        self.act(Action::Rule {
            name: name.into(),
            from,
            to,
            classes: Vec::new(),
            chance: None,
            skip: 0,
            take: None,
            action: RuleAction::Hold,
        })
    }

    /// Drops messages of a class from now on.
    pub fn lose(
        &mut self,
        name: &str,
        class: MessageClass,
        from: Selector,
        to: Selector,
    ) -> &mut Plan {
        self.rule(name, class, from, to, RuleAction::Drop)
    }

    /// Removes a rule. This does not release the messages that the rule holds.
    pub fn remove_rule(&mut self, name: &str) -> &mut Plan {
        self.act(Action::RemoveRule(name.into()))
    }

    /// Removes a rule and delivers the messages that it holds.
    pub fn release(&mut self, name: &str) -> &mut Plan {
        self.remove_rule(name).act(Action::Release(name.into())).sleep(SETTLE)
    }
}

/// Commands and operations of clients.
impl Plan {
    /// Waits until the commands tagged `tag` are durable on the servers `on`. A timeout is a
    /// violation, because the rest of the script needs these commands.
    pub(super) fn await_stored(&mut self, tag: &str, on: Selector) -> &mut Plan {
        let condition = Condition::Stored { tag: tag.into(), on };
        self.then(Step::Await {
            condition,
            within: SimDuration::secs(5),
            on_timeout: OnTimeout::Violation,
        })
    }

    /// Expects that the cluster commits the commands tagged `tag`, and that the servers `on` apply
    /// these commands.
    pub fn expect_committed(&mut self, tag: &str, on: Selector) -> &mut Plan {
        self.then(Step::ExpectCommitted { tag: tag.into(), on, within: SimDuration::secs(5) })
    }

    /// Queues an operation at a client. The script does not wait for the result.
    pub fn invoke(&mut self, client: u32, op: KvOp) -> &mut Plan {
        self.act(Action::Invoke { client, op })
    }

    /// Waits until a client has completed `count` operations from [`Plan::invoke`], in total since
    /// the start of the run.
    pub fn await_completed(&mut self, client: u32, count: u32) -> &mut Plan {
        let condition = Condition::Completed { client, count };
        self.then(Step::Await {
            condition,
            within: SimDuration::secs(40),
            on_timeout: OnTimeout::Violation,
        })
    }

    /// Expects that at most this many operations have failed since the start of the run.
    pub(super) fn expect_failures(&mut self, at_most: u32) -> &mut Plan {
        self.then(Step::ExpectFailedOperations { at_most })
    }

    /// Waits until each client has completed the operations in its list [`Client::ops`].
    pub fn await_clients(&mut self) -> &mut Plan {
        self.then(Step::AwaitClients { within: SimDuration::secs(300) })
    }
}
