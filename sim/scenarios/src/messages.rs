//! Selects messages for a rule of the network.

use labrpc::sim::DurationRange;
use sim_model::plan::{Action, MessageClass, RuleAction, Selector};

/// The fields of an [`Action::Rule`] that say to which messages it applies.
#[derive(Clone)]
pub(crate) struct Messages {
    from: Selector,
    to: Selector,
    classes: Vec<MessageClass>,
    chance: Option<u32>,
    skip: u32,
    take: Option<u32>,
}

/// All messages from one set of servers to another.
pub(crate) fn sent(from: Selector, to: Selector) -> Messages {
    Messages { from, to, classes: Vec::new(), chance: None, skip: 0, take: None }
}

/// All messages of a class.
pub(crate) fn every(class: MessageClass) -> Messages {
    sent(Selector::All, Selector::All).of([class])
}

impl Messages {
    pub(crate) fn of(self, classes: impl Into<Vec<MessageClass>>) -> Messages {
        Messages { classes: classes.into(), ..self }
    }

    /// A random share of them, in parts per million.
    pub(crate) fn share(self, ppm: u32) -> Messages {
        Messages { chance: Some(ppm), ..self }
    }

    pub(crate) fn skip(self, skip: u32) -> Messages {
        Messages { skip, ..self }
    }

    pub(crate) fn take(self, count: u32) -> Messages {
        Messages { take: Some(count), ..self }
    }

    /// Installs a rule under this name.
    pub(crate) fn rule(self, name: impl Into<String>, action: RuleAction) -> Action {
        let Messages { from, to, classes, chance, skip, take } = self;
        Action::Rule { name: name.into(), from, to, classes, chance, skip, take, action }
    }

    pub(crate) fn lose(self, name: impl Into<String>) -> Action {
        self.rule(name, RuleAction::Drop)
    }

    pub(crate) fn hold(self, name: impl Into<String>) -> Action {
        self.rule(name, RuleAction::Hold)
    }

    pub(crate) fn delay(self, name: impl Into<String>, by: DurationRange) -> Action {
        self.rule(name, RuleAction::Delay(by))
    }
}
