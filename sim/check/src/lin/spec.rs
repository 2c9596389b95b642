//! Translates the operations of a partition into operations of its model.

use super::kv::{KvModel, KvOp, WrittenValue};
use super::partition::{KeyAccess, Partition, PartitionOp};
use super::register::{RegisterModel, RegisterOp};
use super::search::{Model, Timed};
use history::{Call, Expect, Reply};

/// The kind of object that each key holds.
pub trait Spec {
    /// The sequential specification of one key.
    type Model<'h>: Model<State = Self::State>;
    /// The state of one key.
    type State: Copy + PartialEq;

    /// Whether the keys support transactions. The keys that they name have a model of their own.
    const HAS_TRANSACTIONS: bool = false;

    /// The model of one key, and the operations of the partition in the same order. `hard` asks for
    /// preprocessing, which pays off only if the search is expensive.
    #[allow(clippy::type_complexity)]
    fn model<'h>(
        &self,
        partition: &Partition<'h>,
        hard: bool,
    ) -> (Self::Model<'h>, Vec<Timed<<Self::Model<'h> as Model>::Op>>);
}

/// A key/value store with get, put, append, delete, compare-and-set, scan and transactions.
#[derive(Clone, Copy, Debug)]
pub struct Kv;

/// Registers with read, write, and compare-and-set on the value. Versions are ignored. A history in
/// which any other operation returned a reply is not linearizable.
#[derive(Clone, Copy, Debug)]
pub struct Register;

impl Spec for Kv {
    type Model<'h> = KvModel<'h>;
    type State = super::kv::State;

    const HAS_TRANSACTIONS: bool = true;

    fn model<'h>(
        &self,
        partition: &Partition<'h>,
        hard: bool,
    ) -> (KvModel<'h>, Vec<Timed<KvOp<'h>>>) {
        let mut model = KvModel::new(partition.absent);
        if let Some(longest) = longest_if_appended_only(partition) {
            model.set_append_only(longest);
        }
        let timed = |op: &PartitionOp<'h>| Timed {
            op: kv_op(&mut model, op.access),
            invoked: op.invoked,
            returned: op.returned,
        };
        let mut ops: Vec<_> = partition.ops.iter().map(timed).collect();
        if hard {
            model.preprocess(&mut ops);
        }
        model.index_versions(&ops);
        (model, ops)
    }
}

/// The longest value that was read, if the key was written by appends only.
fn longest_if_appended_only<'h>(partition: &Partition<'h>) -> Option<&'h [u8]> {
    let mut longest: &'h [u8] = &[];
    for op in &partition.ops {
        let read = match op.access {
            KeyAccess::Call(Call::Get { .. }, Some(Reply::Value { value, .. })) => value.as_deref(),
            KeyAccess::Call(Call::Cas { .. }, Some(Reply::CasFailed { value, .. })) => {
                value.as_deref()
            }
            KeyAccess::Call(Call::Delete { .. }, Some(Reply::Deleted { existed: false })) => None,
            KeyAccess::Call(Call::Append { .. }, _)
            | KeyAccess::NotListed
            | KeyAccess::MalformedScan => None,
            KeyAccess::Listed(value, _) => Some(value),
            _ => return None,
        };
        longest = read.filter(|read| read.len() > longest.len()).unwrap_or(longest);
    }
    Some(longest)
}

fn kv_op<'h>(model: &mut KvModel<'h>, access: KeyAccess<'h>) -> KvOp<'h> {
    let (call, reply) = match access {
        KeyAccess::Call(call, reply) => (call, reply),
        KeyAccess::Listed(value, version) => return read(model, Some(value), version, 0),
        KeyAccess::NotListed => return read(model, None, 0, 0),
        KeyAccess::MalformedScan => return KvOp::Impossible,
    };
    // An operation without a reply reported no version, and 0 means none. If an absent key reads as
    // a value, writing this value counts as a delete, and the versions after it are unknown.
    let absent = model.absent;
    let reported = match reply {
        None => Some(0),
        Some(Reply::Written { .. }) if absent.is_some() => Some(0),
        Some(Reply::Written { version }) => Some(*version),
        Some(_) => None,
    };
    match (call, reply, reported) {
        (Call::Get { .. }, Some(Reply::Value { value, version }), _) => {
            read(model, value.as_deref(), *version, 0)
        }
        (Call::Put { value, .. }, _, Some(_)) if absent == Some(&value[..]) => {
            KvOp::Delete { existed: None }
        }
        (Call::Put { value, .. }, _, Some(reported)) => {
            KvOp::Put { value: WrittenValue::of(value), reported }
        }
        (Call::Append { value, .. }, _, Some(reported)) => {
            KvOp::Append { value: WrittenValue::of(value), reported }
        }
        (Call::Delete { .. }, None, _) => KvOp::Delete { existed: None },
        (Call::Delete { .. }, Some(Reply::Deleted { existed }), _) => {
            // A key that existed may have had the value that counts as absence.
            let is_known = absent.is_none() || !existed;
            KvOp::Delete { existed: is_known.then_some(*existed) }
        }
        (Call::Cas { expect, value, .. }, _, Some(reported)) => {
            let (value, succeeded) = (WrittenValue::of(value), reply.is_some());
            match expect {
                Expect::Value(expect) => {
                    let expect = expect.as_deref().filter(|expect| absent != Some(*expect));
                    let expect = expect.map(|expect| model.contents.observe(expect));
                    KvOp::CasValue { expect, value, reported, succeeded }
                }
                Expect::Version(expect) => {
                    KvOp::CasVersion { expect: *expect, value, reported, succeeded }
                }
                Expect::Present => KvOp::Update { value, reported, succeeded },
            }
        }
        (Call::Cas { expect, .. }, Some(Reply::CasFailed { value, version }), _) => {
            let should_have_written = match expect {
                Expect::Value(expect) => expect == value,
                Expect::Version(0) => value.is_none(),
                Expect::Version(expect) => value.is_some() && expect == version,
                Expect::Present => value.is_some(),
            };
            let excluded = if let Expect::Version(excluded) = expect { *excluded } else { 0 };
            if should_have_written {
                KvOp::Impossible
            } else {
                read(model, value.as_deref(), *version, excluded)
            }
        }
        _ => KvOp::Impossible,
    }
}

fn read<'h>(
    model: &mut KvModel<'h>,
    value: Option<&'h [u8]>,
    version: u64,
    excluded: u64,
) -> KvOp<'h> {
    let (value, version) = match model.absent {
        None => (value, version),
        Some(absent) => (value.filter(|value| *value != absent), 0),
    };
    match value {
        None if version == 0 => KvOp::Read { value: None, len: 0, reported: 0, excluded: 0 },
        // An absent key has no version.
        None => KvOp::Impossible,
        Some(bytes) => match model.contents.observe(bytes) {
            u32::MAX => KvOp::Impossible,
            seen => KvOp::Read { value: Some(seen), len: bytes.len(), reported: version, excluded },
        },
    }
}

impl Spec for Register {
    type Model<'h> = RegisterModel;
    type State = u32;

    fn model<'h>(
        &self,
        partition: &Partition<'h>,
        _hard: bool,
    ) -> (RegisterModel, Vec<Timed<RegisterOp>>) {
        let mut values = super::register::Values::new(partition.absent);
        let op = |op: &PartitionOp<'h>| {
            let KeyAccess::Call(call, reply) = op.access else { return RegisterOp::Never };
            match (call, reply) {
                (Call::Get { .. }, Some(Reply::Value { value, .. })) => {
                    RegisterOp::Read(values.id(value.as_deref()))
                }
                (Call::Put { value, .. }, None | Some(Reply::Written { .. })) => {
                    RegisterOp::Write(values.id(Some(value)))
                }
                (Call::Cas { expect: Expect::Value(expect), value, .. }, reply) => {
                    let (from, to) = (values.id(expect.as_deref()), values.id(Some(value)));
                    match reply {
                        None => RegisterOp::Cas { from, to, succeeded: false },
                        Some(Reply::Written { .. }) => {
                            RegisterOp::Cas { from, to, succeeded: true }
                        }
                        Some(Reply::CasFailed { value, .. }) if value == expect => {
                            RegisterOp::Never
                        }
                        Some(Reply::CasFailed { value, .. }) => {
                            RegisterOp::Read(values.id(value.as_deref()))
                        }
                        Some(_) => RegisterOp::Never,
                    }
                }
                _ => RegisterOp::Never,
            }
        };
        let mut op = op;
        let timed =
            |it: &PartitionOp<'h>| Timed { op: op(it), invoked: it.invoked, returned: it.returned };
        let ops: Vec<_> = partition.ops.iter().map(timed).collect();
        (RegisterModel::of(&ops), ops)
    }
}
