//! Tests of the tester: the reference solution passes every part, and every planted bug fails one.

mod false_errors;
mod figure_2;
mod lessons;
mod mapreduce;
mod reference;
mod reports;
mod rsm;
mod shard;
mod stuck;
#[cfg(feature = "net")]
mod tcp;
mod tickets;
mod txn;
