//! Old names of methods, constants and variants, for the types of the backend `sim`.

use crate::NodeId;
use crate::sim::{DropReason, Ending, NodeSet, Observer, SimCommand, SimHandle, View};
use std::fmt::Display;

#[doc(hidden)]
impl Ending {
    #[deprecated(note = "use `Observer`")]
    pub const Hook: Self = Self::Observer;
}

#[doc(hidden)]
impl SimHandle {
    #[deprecated(note = "use `execute`")]
    pub fn order(&self, command: SimCommand) {
        self.execute(command);
    }

    #[deprecated(note = "use `note_lazy`")]
    pub fn remark(&self, node: Option<NodeId>, hash: u64, text: &dyn Display) {
        self.note_lazy(node, hash, text);
    }

    #[deprecated(note = "use `with_observer`")]
    pub fn with_hook<H: Observer, T>(&self, talk: impl FnOnce(&mut H) -> T) -> T {
        self.with_observer(talk)
    }
}

#[doc(hidden)]
impl DropReason {
    #[deprecated(note = "use `Random`")]
    pub const Weather: Self = Self::Random;
}

#[doc(hidden)]
impl NodeSet {
    #[deprecated(note = "use `up_to`")]
    pub fn first(count: u32) -> NodeSet {
        Self::up_to(count)
    }
}

#[doc(hidden)]
impl View<'_> {
    #[deprecated(note = "use `has_unsynced_changes`")]
    pub fn has_pending(&self, node: NodeId) -> bool {
        self.has_unsynced_changes(node)
    }

    #[deprecated(note = "use `unused_rules`")]
    pub fn idle_rules(&self) -> Vec<String> {
        self.unused_rules()
    }

    #[deprecated(note = "use `held_count`")]
    pub fn held(&self, rule: &str) -> usize {
        self.held_count(rule)
    }
}
