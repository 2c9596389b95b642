//! What a check is, and what it reports. No check is implemented here.

mod fact_kind;
mod names;
pub mod signature;

pub use fact_kind::FactKind;
pub(crate) use names::NEED_DISKS;
pub use names::{ALWAYS_ENABLED, CHECK_NAMES};

use labrpc::NodeId;
use labrpc::sim::EventTime;
use serde::{Deserialize, Serialize};

/// Describes a check: what it checks and why.
#[derive(Debug)]
pub struct CheckInfo {
    /// The name in reports, in plans and on the command line.
    pub id: &'static str,
    /// The property, if possible in the words of the paper.
    pub property: &'static str,
    /// Where the property is stated: in the paper, the thesis, the course, or this program.
    pub source: &'static str,
    /// What a student should learn from a violation, and where to look first.
    pub lesson: &'static str,
    /// The kinds of facts that the invariant looks at. Empty for the checks of the runner.
    pub watches: &'static [FactKind],
    /// Whether the invariant looks at a fact before or after the ghost state includes the fact.
    pub when: When,
    /// What the implementation must provide for this check.
    pub needs: Needs,
}

impl CheckInfo {
    /// A check that a [black box](crate::system::black_box) makes itself.
    pub const fn external(
        id: &'static str,
        property: &'static str,
        source: &'static str,
        lesson: &'static str,
    ) -> CheckInfo {
        let (when, needs) = (When::After, Needs::Nothing);
        CheckInfo { id, property, source, lesson, watches: &[], when, needs }
    }
}

/// When an invariant looks at a fact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum When {
    /// Before the ghost state includes the fact, to compare it with the old state.
    Before,
    /// After the ghost state includes the fact.
    After,
}

/// What an implementation must provide for a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Needs {
    /// Only what every implementation provides.
    Nothing,
    /// The servers emit [`labrpc::Event`]s.
    Events,
    /// The implementation decodes its messages for the runner.
    Wire,
    /// Both events and decoded messages.
    EventsAndWire,
    /// A key/value service decodes the entries of its log for the runner.
    Log,
}

/// A violated property, as a run reports it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the check.
    pub check: String,
    /// The property that does not hold.
    pub property: String,
    /// Where the property is stated.
    pub source: String,
    /// What to learn from the violation.
    pub lesson: String,
    /// What happened in this run.
    pub detail: String,
    /// The number of the event at which the violation was detected.
    pub event: u64,
    /// The virtual time of that event, in nanoseconds.
    pub at: u64,
    /// What programs need to know about it, so that they do not have to read `detail`.
    #[serde(default, skip_serializing_if = "ViolationFacts::is_empty")]
    pub facts: ViolationFacts,
}

/// The facts that tell the violations of one check apart. Each is absent unless it is known.
///
/// A verdict must depend on these, and never on the words of the message. A report may still search
/// the message for the nodes and keys to show, because users' own checks give it nothing else.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ViolationFacts {
    /// The node that panicked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// Where Rust code panicked, as `FILE:LINE:COLUMN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// What held the system up, if the violation is a timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The innermost function of a Go server's panic, outside Go's runtime.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
    /// The last line in the log of a Go server that has exited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_line: Option<String>,
    /// In which way the check has failed, if it can fail in several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub symptom: Option<Symptom>,
}

/// A way in which a check can fail that the course treats differently from the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Symptom {
    /// The servers do not agree yet, but none has contradicted another.
    Late,
    /// A command is committed at another index than the one that its leader has promised.
    WrongIndex,
    /// A call still waits, although its server has executed the operation.
    MissedResult,
}

impl ViolationFacts {
    fn is_empty(&self) -> bool {
        *self == ViolationFacts::default()
    }
}

impl Violation {
    /// A violation of this check, detected at this event.
    pub fn of(check: &CheckInfo, detail: String, stamp: EventTime) -> Violation {
        Violation {
            check: check.id.into(),
            property: check.property.into(),
            source: check.source.into(),
            lesson: check.lesson.into(),
            detail,
            event: stamp.nth,
            at: stamp.at.nanos(),
            facts: ViolationFacts::default(),
        }
    }

    /// Replaces the lesson of the check with that of one cause, if the cause is known.
    #[must_use]
    pub fn with_lesson(self, lesson: Option<&str>) -> Violation {
        Violation { lesson: lesson.map_or(self.lesson, String::from), ..self }
    }
}
