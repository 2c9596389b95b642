//! What the procedures of both stores share. A *procedure* is the logic of an operator's command.
//! It runs on an [`Env`](labrpc::Env), so the command and the simulator call the same code.

/// Why a procedure has not succeeded, as one line for the operator.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProcedureError {
    /// The procedure has given up no server and no data.
    #[error("{0}")]
    Refused(String),
    /// The arguments do not fit the store.
    #[error("{0}")]
    Invalid(String),
    /// No server replies, or a part of the work may be done. A repetition continues it.
    #[error("{0}")]
    Unfinished(String),
}
