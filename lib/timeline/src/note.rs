//! Notes that the simulator adds to a node's events.

/// A remark by the simulator, as opposed to output of the program under test.
///
/// To record a note, print it on the node as a line of its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SimulatorNote<'a> {
    /// What the simulator did to the program, or noticed about it.
    Tester(&'a str),
    /// A change in the order of threads. Most of these are harmless.
    Scheduler(&'a str),
}
