//! Steps that many scripts need, as methods of a plan.

use super::{Action, Condition, KvOp, MessageClass, OnTimeout, Plan, RuleAction, Selector, Step};
use labrpc::sim::{DurationRange, SimDuration};

/// Under the default conditions, all messages in flight arrive and all writes complete within this
/// time.
pub const SETTLE: SimDuration = SimDuration::millis(50);

/// Elections and crashes.
impl Plan {
    /// The course's `checkOneLeader`: sleeps for half a second, and then waits for a leader.
    pub fn check_one_leader(&mut self) -> &mut Plan {
        self.sleep(SimDuration::millis(500)).wait_leader(Selector::All)
    }

    /// Crashes servers with a power failure, which may lose their unsynced writes.
    pub fn power_off(&mut self, who: Selector) -> &mut Plan {
        self.act(Action::Crash { who, power: true })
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

    /// Waits until each client has completed the operations in its [list](super::Client::ops).
    pub fn await_clients(&mut self) -> &mut Plan {
        self.then(Step::AwaitClients { within: SimDuration::secs(300) })
    }
}
