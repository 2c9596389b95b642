//! Which requests the client and the leader of a group send, to which servers, and when.
//!
//! One real client or leader runs against fake servers that follow a script. The network has no
//! latency, so only the timers under test and the script determine the times.

mod clerk;
mod fake_servers;
mod migration;
