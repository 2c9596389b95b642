//! The levels of isolation that `check-history` and `run` know, and the check for each.

use serde::{Deserialize, Serialize};
use sim_check::SearchWatch;
use sim_check::lin::Limits;
use sim_check::serializability::{TxnCheck, TxnVerdict, WeakIsolation};

/// The names are those of Elle. No level is weaker than one before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "clap would print each comment in the help")]
pub enum ConsistencyModel {
    ReadUncommitted,
    ReadCommitted,
    MonotonicAtomicView,
    ReadAtomic,
    SnapshotIsolation,
    RepeatableRead,
    Serializable,
    #[value(alias = "strong-serializable")]
    StrictSerializable,
}

impl ConsistencyModel {
    /// The name of the level on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::MonotonicAtomicView => "monotonic-atomic-view",
            Self::ReadAtomic => "read-atomic",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::RepeatableRead => "repeatable-read",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }

    /// Judges transactions.
    ///
    /// # Errors
    /// Why no checker decides this level for them.
    pub fn judge(
        self,
        check: &TxnCheck<'_>,
        limits: Limits,
        watch: &SearchWatch,
    ) -> Result<TxnVerdict, String> {
        let serial = |is_strict| check.run(is_strict, limits, watch);
        let (stronger, verdict) = match self {
            Self::ReadUncommitted => return Ok(check.run_weak(WeakIsolation::ReadUncommitted)),
            Self::ReadCommitted => return Ok(check.run_weak(WeakIsolation::ReadCommitted)),
            // The two differ only for reads by a predicate, which these transactions lack.
            Self::RepeatableRead | Self::Serializable => return Ok(serial(false)),
            Self::StrictSerializable => return Ok(serial(true)),
            _ => match check.run_snapshots(limits, watch) {
                Some(verdict) if self == Self::SnapshotIsolation => return Ok(verdict),
                Some(verdict) => (Self::SnapshotIsolation, verdict),
                None => (Self::Serializable, serial(false)),
            },
        };
        // The level follows from the stronger one, and implies read committed.
        let TxnVerdict::Violated(found) = verdict else { return Ok(verdict) };
        match check.run_weak(WeakIsolation::ReadCommitted) {
            TxnVerdict::Ok => Err(format!(
                "the history meets read-committed but not {} ({}), and no checker here decides the \
                 models between these two",
                stronger.name(),
                found.title
            )),
            verdict => Ok(verdict),
        }
    }
}
