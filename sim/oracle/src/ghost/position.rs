//! Positions of groups and of events.

use history::At;
use labrpc::Index;
use labrpc::sim::EventTime;
use sim_model::system::kv::LogPosition;

/// The position of a group among all groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupIndex(pub(crate) usize);

impl GroupIndex {
    /// The first group. Its oracle also receives the messages between clients.
    pub const FIRST: GroupIndex = GroupIndex(0);

    /// The position, from 0.
    pub fn slot(self) -> usize {
        self.0
    }

    /// The position of an entry in the log of this group.
    pub fn log_position(self, index: Index) -> LogPosition {
        LogPosition { group: self.0 as u32 + 1, index }
    }

    /// The position as a word, from 0.
    pub fn to_word(self) -> u64 {
        self.0 as u64
    }

    /// The group at this position, from 0.
    pub fn from_word(word: u64) -> GroupIndex {
        GroupIndex(word as usize)
    }
}

/// An event of the simulator as an event of a history.
pub fn event_at(stamp: EventTime) -> At {
    At { nth: stamp.nth, nanos: stamp.at.nanos() }
}
