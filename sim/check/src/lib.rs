//! Checks what the clients of a system have observed: linearizability, weaker consistency levels,
//! and strict serializability.
//!
//! The histories may come from any system. This package needs neither the simulator nor a compiler
//! flag.
//!
//! | module | decides | for |
//! |---|---|---|
//! | [`lin`] | linearizability | registers, key/value stores, and your own [models](lin::Model) |
//! | [`levels`] | sequential and causal consistency | reads and writes of keys |
//! | [`serializability`] | strict serializability | transactions on lists or registers |
//!
//! # Linearizability
//!
//! Record a [`History`](history::History), or parse one in the format of Jepsen. Here, a read
//! misses a write that has returned:
//!
//! ```
//! use sim_check::history::{History, ObjectModel};
//! use sim_check::lin::{self, Kv, Limits, Verdict};
//!
//! let text = r#"{"process":0,"type":"invoke","f":"put","key":"x","value":"1"}
//! {"process":0,"type":"ok","f":"put","key":"x","value":"1"}
//! {"process":1,"type":"invoke","f":"get","key":"x"}
//! {"process":1,"type":"ok","f":"get","key":"x","value":null}"#;
//! let history = History::parse(text, ObjectModel::Kv).unwrap();
//! let verdict = lin::check(&history, &Kv, Limits::default());
//! assert!(matches!(verdict, Verdict::Violated(window) if window.key == "x"));
//! ```
//!
//! A search that reaches its memory limit is [undecided](lin::Verdict::Unknown). That is no pass.
//!
//! # Serializability
//!
//! Each of these concurrent transactions misses the append of the other, which is write skew:
//!
//! ```
//! use sim_check::serializability::{self, AnomalyKind, ListStep, ListTxn, TxnEnd};
//!
//! let txn = |reads: &str, appends: &str| ListTxn {
//!     began: 0,
//!     steps: vec![ListStep::Read(reads.into(), vec![]), ListStep::Append(appends.into(), 1)],
//!     end: TxnEnd::Committed { at: 1 },
//! };
//! let anomaly = serializability::check(&[txn("x", "y"), txn("y", "x")]).unwrap_err();
//! assert_eq!(anomaly.kind, AnomalyKind::G2);
//! ```

#![warn(missing_docs)]

pub mod levels;
pub mod lin;
pub mod serializability;
mod watch;
#[allow(missing_docs, reason = "only `internal` exports these items")]
mod workloads;

pub use lin::check_store;
pub use workloads::logs::KafkaLog;
pub use workloads::set::SetElements;

pub use history;
pub use watch::SearchWatch;
