//! The explanation of a timeout. Only Raft has one, but the runner asks each kind of system.

/// What the state of the servers says about a timeout.
#[derive(Default)]
pub struct Stalemate {
    /// A clause that names its shape, if it is a known one.
    pub shape: Option<String>,
    /// An indented line for each running server, each after a line break.
    pub servers: String,
}
