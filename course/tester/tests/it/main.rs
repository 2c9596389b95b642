//! Tests of the tester: the reference solution passes every part, and every planted bug fails one.

mod reference;
mod shard;
mod txn;
