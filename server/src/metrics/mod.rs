//! The metrics of a node, for Prometheus.
//!
//! [`Metrics::render`] returns the text that a node serves at `/metrics`. Most values come from the
//! [`Status`] of the node. [`Metrics`] itself only counts requests.
//!
//! * `catalogue`: all metrics, with their meaning and with the source of their values;
//! * `certificates`: when they expire;
//! * `requests`: counts requests without locks;
//! * `messages`: the kinds of messages, and the names of the requests in them;
//! * `system`: memory, CPU time, open files and disk space;
//! * `text`: the format.

mod catalogue;
mod certificates;
pub(crate) mod messages;
mod requests;
mod system;
#[cfg(test)]
mod tests;
mod text;

pub use catalogue::reference_table;

use crate::cluster::registry::NodeInfo;
use crate::cluster::status::{DiskSpace, NodeCounters, Status};
use catalogue::{METRICS, Sources};
use certificates::CertificateExpiry;
use labrpc::Request;
use labrpc::net::{FIRST_CLIENT, ReplyObserver, TlsFiles};
use requests::Requests;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};
use system::SystemUsage;
use text::Families;

/// The metrics of the node that runs in this process.
#[derive(Debug)]
pub struct Metrics {
    /// The name and the group of the node, which every sample has as labels.
    node: String,
    role: String,
    data_dir: PathBuf,
    start: SystemTime,
    requests: Requests,
    certificates: Vec<CertificateExpiry>,
    /// The live bytes of the engine and the room for data, at the last status.
    storage: Mutex<(u64, Option<u64>)>,
}

impl Metrics {
    /// The type of the text that [`Metrics::render`] returns, for the header `Content-Type`.
    pub const CONTENT_TYPE: &'static str = "text/plain; version=0.0.4; charset=utf-8";

    /// Starts to count. `own` describes the node and names its data directory.
    pub fn new(own: &NodeInfo) -> Metrics {
        Metrics::of(own.name.clone(), own.role.to_string(), own.data_dir.clone().into())
    }

    pub(crate) fn of(node: String, role: String, data_dir: PathBuf) -> Metrics {
        Metrics {
            node,
            role,
            data_dir,
            start: SystemTime::now(),
            requests: Requests::default(),
            certificates: Vec::new(),
            storage: Mutex::default(),
        }
    }

    /// Also reports when the certificates expire that these files contain now.
    pub(crate) fn with_certificates(self, files: Option<&TlsFiles>) -> Metrics {
        Metrics { certificates: files.map(certificates::read).unwrap_or_default(), ..self }
    }

    pub(crate) fn set_storage(&self, live_bytes: u64, room_for_data: Option<u64>) {
        *labrpc::lock(&self.storage) = (live_bytes, room_for_data);
    }

    /// Counts a request of a client. `interface` is `http`, `grpc`, `redis`, `memcached` or
    /// `native`, `command` is for example `put`, and `outcome` is one of:
    ///
    /// * `ok`;
    /// * `not_found`: the key does not exist;
    /// * `condition_failed`: the key does not have the expected value or version;
    /// * `refused`: the request is invalid or too large, or the node has too many requests in
    ///   progress;
    /// * `redirected`: another node must execute the request;
    /// * `unavailable`: not executed, because the cluster cannot execute it now;
    /// * `unknown`: the request may have been executed.
    pub fn record_request(
        &self,
        interface: &'static str,
        command: &'static str,
        outcome: &'static str,
        elapsed: Duration,
    ) {
        self.record_requests([interface, command, outcome], 1, elapsed);
    }

    /// Like [`Metrics::record_request`], for `count` requests that differ in no label.
    pub(crate) fn record_requests(&self, labels: [&'static str; 3], count: u64, elapsed: Duration) {
        self.requests.record(labels, count, elapsed);
    }

    /// Returns all metrics in the text format of Prometheus. `status` is the current status of the
    /// node.
    pub fn render(&self, status: &Status) -> String {
        self.render_from(&status.counters, status.boot, Some(status))
    }

    /// Without a status, returns only the metrics that do not depend on the store.
    pub(crate) fn render_from(
        &self,
        counters: &NodeCounters,
        boot: u32,
        raft: Option<&Status>,
    ) -> String {
        let (engine_live_bytes, room_for_data) = *labrpc::lock(&self.storage);
        let sources = Sources {
            counters,
            disk_space: raft.map_or_else(|| DiskSpace::of(&self.data_dir), |it| it.disk_space),
            boot,
            raft,
            requests: &self.requests,
            system: SystemUsage::measure(&self.data_dir),
            certificates: &self.certificates,
            start: self.start,
            engine_live_bytes,
            room_for_data,
        };
        let metrics = METRICS.iter().filter(|metric| raft.is_some() || metric.is_of_any_store());
        let families = metrics.map(|metric| (metric, (metric.read)(&sources))).collect();
        let labels = [("node", &self.node), ("role", &self.role)];
        let labels = labels.into_iter().map(|(name, value)| (name.into(), value.clone().into()));
        Families(families).into_text(labels)
    }
}

/// Counts the requests of clients that use the protocol of the cluster. A node that forwards HTTP
/// requests is such a client, too.
impl ReplyObserver for Metrics {
    fn on_reply(&self, request: &Request, reply: &[u8], elapsed: Duration) {
        if request.from.0 >= FIRST_CLIENT
            && let Some((command, outcome)) = messages::describe(request.kind, &request.body, reply)
        {
            self.record_request("native", command, outcome, elapsed);
        }
    }
}
