//! A second ring, as a student would write it after reading the Dynamo paper.
//!
//! It shows that the simulator accepts other rings, so it shares no code with the first one and
//! makes other choices. Clients name their writes, an object lists the writes that it has replaced,
//! and anti-entropy sends whole objects. Its members never change, its quorums are always strict,
//! and every key can have siblings.
//!
//! * `object`: siblings and their merge; `placement`: the homes of a key;
//! * `replica`: a server; `client`: a client; `rpc`: their requests;
//! * `lab`: the adapter for the simulator, and the planted bugs.

mod client;
mod lab;
mod object;
mod placement;
mod replica;
mod rpc;

pub use lab::ForeignRing;
