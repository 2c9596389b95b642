//! The model of a register: read, write and compare-and-set.

use super::search::{Model, NEVER, Timed};
use super::table::{Table, hash_bytes};

/// An operation on a register, with its result. Values are numbers; 0 means that there is no value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RegisterOp {
    /// A read of this value.
    Read(u32),
    /// A write of this value.
    Write(u32),
    /// A compare-and-set from one value to another.
    Cas {
        /// The expected value.
        from: u32,
        /// The new value.
        to: u32,
        /// True if it returned success, false if its outcome is unknown.
        succeeded: bool,
    },
    /// An operation with a result that no register returns.
    Never,
}

/// The model of a register.
#[derive(Clone, Copy, Debug)]
pub struct RegisterModel {
    /// Whether any compare-and-set has an unknown outcome.
    unknown_cas: bool,
}

impl RegisterModel {
    /// The model for these operations.
    pub fn of(ops: &[Timed<RegisterOp>]) -> RegisterModel {
        let unknown_cas = |timed: &Timed<_>| {
            timed.returned == NEVER && matches!(timed.op, RegisterOp::Cas { .. })
        };
        RegisterModel { unknown_cas: ops.iter().any(unknown_cas) }
    }
}

impl Model for RegisterModel {
    type State = u32;
    type Op = RegisterOp;

    fn initial(&self) -> u32 {
        0
    }

    fn step(&mut self, state: u32, op: &RegisterOp) -> Option<u32> {
        match *op {
            RegisterOp::Read(value) => (value == state).then_some(state),
            RegisterOp::Write(value) => Some(value),
            RegisterOp::Cas { from, to, .. } if from == state => Some(to),
            RegisterOp::Cas { succeeded, .. } => (!succeeded).then_some(state),
            RegisterOp::Never => None,
        }
    }

    fn is_read_only(&self, op: &RegisterOp) -> bool {
        matches!(op, RegisterOp::Read(_))
    }

    fn encode(&self, state: u32) -> [u64; 2] {
        [state.into(), 0]
    }

    fn is_dead_op(&mut self, _: u32, op: &RegisterOp) -> bool {
        *op == RegisterOp::Never
    }

    fn may_enable(&mut self, state: u32, op: &RegisterOp) -> bool {
        match *op {
            // A write does not depend on the state before it.
            RegisterOp::Write(_) | RegisterOp::Never => false,
            // Only the last write before `op` matters, unless a compare-and-set with an unknown
            // outcome builds on an earlier state.
            RegisterOp::Read(value) | RegisterOp::Cas { from: value, .. } => {
                self.unknown_cas || value == state
            }
        }
    }
}

/// Assigns numbers to values, from 1.
#[derive(Default)]
pub struct Values<'h> {
    /// The value that clients read if the register has none.
    absent: Option<&'h [u8]>,
    known: Vec<&'h [u8]>,
    table: Table,
}

impl<'h> Values<'h> {
    /// Creates an empty table. `absent` is the value that clients read if the register has none.
    pub fn new(absent: Option<&'h [u8]>) -> Values<'h> {
        Values { absent, ..Values::default() }
    }

    /// The number of a value; 0 for no value.
    pub fn id(&mut self, value: Option<&'h [u8]>) -> u32 {
        let Some(value) = value.filter(|value| self.absent != Some(*value)) else { return 0 };
        let hash = hash_bytes(value);
        let known = self.table.find(hash, |id| self.known[id as usize - 1] == value);
        known.unwrap_or_else(|| {
            self.known.push(value);
            let id = self.known.len() as u32;
            self.table.insert(hash, id);
            id
        })
    }
}
