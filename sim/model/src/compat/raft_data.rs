//! The data types of `sim::raft` whose fields or variants differ from today's, and their
//! conversions.

use super::check_name;
use crate::system::{
    BugClassification, BugInfo, Capabilities, Difficulty, DurableChange, Layer, MessageClass,
    MessageSummary, Recovered, ServiceEvent,
};
use bytes::Bytes;
use labrpc::{Direction, EntryPayload, Index, NodeId, Term};
use serde::{Deserialize, Serialize};

#[deprecated(note = "use `sim::system::Capabilities`")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Abilities {
    pub snapshots: bool,
    pub pre_vote: bool,
    pub check_quorum: bool,
    pub noop: bool,
    pub transfer: bool,
    pub reads: bool,
    pub own_state: bool,
    pub membership: bool,
    pub groups: bool,
}

impl From<Abilities> for Capabilities {
    fn from(old: Abilities) -> Capabilities {
        Capabilities {
            snapshots: old.snapshots,
            pre_vote: old.pre_vote,
            check_quorum: old.check_quorum,
            noop: old.noop,
            transfer: old.transfer,
            reads: old.reads,
            own_state: old.own_state,
            // `Done` cannot report a membership change, so a service would seem to apply a no-op in
            // its place. The release never changed the membership of a service.
            membership: old.membership && !old.own_state,
            groups: old.groups,
            ..Capabilities::default()
        }
    }
}

#[deprecated(note = "use `sim::system::MessageClass`")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    VoteRequest,
    VoteReply,
    Append,
    AppendReply,
    Install,
    InstallReply,
    ClientRequest,
    ClientReply,
    ServiceRequest,
    ServiceReply,
}

impl Part {
    pub fn directions(self) -> [Direction; 2] {
        MessageClass::from(self).directions()
    }

    /// `None`: the class is newer than the release.
    pub(super) fn of(class: MessageClass) -> Option<Part> {
        use Part::*;
        let raft = [VoteRequest, VoteReply, Append, AppendReply, Install, InstallReply];
        let services = [ClientRequest, ClientReply, ServiceRequest, ServiceReply];
        raft.into_iter().chain(services).find(|part| class == MessageClass::from(*part))
    }
}

impl From<Part> for MessageClass {
    fn from(part: Part) -> MessageClass {
        match part {
            Part::VoteRequest => MessageClass::VoteRequest,
            Part::VoteReply => MessageClass::VoteReply,
            Part::Append => MessageClass::Append,
            Part::AppendReply => MessageClass::AppendReply,
            Part::Install => MessageClass::Install,
            Part::InstallReply => MessageClass::InstallReply,
            Part::ClientRequest => MessageClass::ClientRequest,
            Part::ClientReply => MessageClass::ClientReply,
            Part::ServiceRequest => MessageClass::ServiceRequest,
            Part::ServiceReply => MessageClass::ServiceReply,
        }
    }
}

#[deprecated(note = "use `sim::system::MessageSummary`")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WireFacts {
    VoteRequest { term: Term, last: (Index, Term), pre: bool },
    VoteReply { term: Term, granted: bool, pre: bool },
    Append { term: Term, prev: (Index, Term), entries: u64, commit: Index },
    AppendReply { term: Term, matched: Option<Index> },
    Install { term: Term, last: (Index, Term), piece: (u64, u64) },
    InstallReply { term: Term, matched: Option<Index> },
    Other { term: Term },
}

impl WireFacts {
    pub fn term(&self) -> Option<Term> {
        MessageSummary::from(self.clone()).term()
    }
}

impl From<WireFacts> for MessageSummary {
    fn from(old: WireFacts) -> Self {
        match old {
            WireFacts::VoteRequest { term, last, pre } => Self::VoteRequest { term, last, pre },
            WireFacts::VoteReply { term, granted, pre } => Self::VoteReply { term, granted, pre },
            WireFacts::Append { term, prev, entries, commit } => {
                Self::Append { term, prev, entries, commit }
            }
            WireFacts::AppendReply { term, matched } => {
                Self::AppendReply { term, match_index: matched }
            }
            WireFacts::Install { term, last, piece } => Self::Install { term, last, chunk: piece },
            WireFacts::InstallReply { term, matched } => {
                Self::InstallReply { term, match_index: matched }
            }
            WireFacts::Other { term } => Self::Other { term },
        }
    }
}

#[deprecated(note = "use `sim::system::ServiceEvent`")]
#[derive(Clone, Copy, Debug)]
pub enum Done<'a> {
    Applied {
        index: Index,
        term: Option<Term>,
        command: Option<&'a Bytes>,
        executed: bool,
        digest: u64,
    },
    Refused {
        index: Index,
        asked: &'a Bytes,
        reads: bool,
    },
    Restored {
        index: Index,
        digest: u64,
    },
}

impl<'a> From<Done<'a>> for ServiceEvent<'a> {
    fn from(old: Done<'a>) -> Self {
        match old {
            Done::Applied { index, term, command, executed, digest } => {
                Self::Applied { index, term, command, executed, digest }
            }
            Done::Refused { index, asked, reads } => {
                Self::RefusedByState { index, request: asked, is_query: reads }
            }
            Done::Restored { index, digest } => Self::Restored { index, digest },
        }
    }
}

#[deprecated(note = "use `sim::system::DurableChange`")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskFact {
    Hard { term: Term, vote: Option<NodeId> },
    Cut { from: Index },
    Entry { index: Index, term: Term, content: EntryPayload },
    Snapshot { index: Index, term: Term, content: Bytes },
}

impl From<DiskFact> for DurableChange {
    fn from(old: DiskFact) -> Self {
        match old {
            DiskFact::Hard { term, vote } => Self::HardState { term, vote },
            DiskFact::Cut { from } => Self::Truncated { from },
            DiskFact::Entry { index, term, content } => Self::Entry { index, term, content },
            DiskFact::Snapshot { index, term, content } => Self::Snapshot { index, term, content },
        }
    }
}

impl From<DurableChange> for DiskFact {
    fn from(change: DurableChange) -> Self {
        match change {
            DurableChange::HardState { term, vote } => Self::Hard { term, vote },
            DurableChange::Truncated { from } => Self::Cut { from },
            DurableChange::Entry { index, term, content } => Self::Entry { index, term, content },
            DurableChange::Snapshot { index, term, content } => {
                Self::Snapshot { index, term, content }
            }
        }
    }
}

#[doc(hidden)]
impl Recovered {
    #[deprecated(note = "use `apply`")]
    pub fn take_in(&mut self, fact: &DiskFact) {
        self.apply(&fact.clone().into());
    }
}

#[deprecated(note = "use `sim::system::BugInfo`")]
#[derive(Clone, Debug)]
pub struct BugCard {
    pub name: &'static str,
    pub about: &'static str,
    pub directed: Option<(&'static str, &'static str)>,
    pub study: Option<Study>,
}

impl From<BugCard> for BugInfo {
    fn from(BugCard { name, about, directed, study }: BugCard) -> BugInfo {
        let directed = directed.map(|(scenario, check)| (scenario, check_name(check)));
        BugInfo { name, about, directed, classification: study.map(BugClassification::from) }
    }
}

#[deprecated(note = "use `sim::system::BugClassification`")]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Study {
    pub layer: Layer,
    pub class: Difficulty,
    pub rule: &'static str,
    pub ground: Option<&'static str>,
}

impl Study {
    pub const fn of(layer: Layer, class: Difficulty, rule: &'static str) -> Study {
        Study { layer, class, rule, ground: None }
    }

    pub const fn because(self, ground: &'static str) -> Study {
        Study { ground: Some(ground), ..self }
    }
}

impl From<Study> for BugClassification {
    fn from(Study { layer, class, rule, ground }: Study) -> BugClassification {
        BugClassification { layer, difficulty: class, rule, rationale: ground }
    }
}
