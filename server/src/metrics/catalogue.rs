//! All metrics of a node, in the order in which they appear in the text and in the documentation.
//!
//! Names follow the conventions of Prometheus. If a metric of etcd has the same meaning, the name
//! is that of etcd with another prefix.

use super::certificates::CertificateExpiry;
use super::requests::Requests;
use super::system::SystemUsage;
use crate::cluster::status::{DiskSpace, NodeCounters, ServiceStatus, Status};
use labrpc::net::{Durations, MessageCounters};
use prometheus_client::metrics::MetricType;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Where the values come from.
pub(super) struct Sources<'a> {
    pub counters: &'a NodeCounters,
    pub disk_space: Option<DiskSpace>,
    pub boot: u32,
    /// `None` in a ring, which reads only the metrics that [`Metric::is_of_any_store`] accepts.
    pub raft: Option<&'a Status>,
    pub requests: &'a Requests,
    pub system: SystemUsage,
    pub engine_live_bytes: u64,
    pub room_for_data: Option<u64>,
    pub certificates: &'a [CertificateExpiry],
    /// The start of the process.
    pub start: SystemTime,
}

impl Sources<'_> {
    fn status(&self) -> &Status {
        self.raft.expect("only a node of a cluster reads this metric")
    }
}

#[derive(Debug)]
pub(super) struct Metric {
    pub name: &'static str,
    pub kind: MetricType,
    pub help: &'static str,
    /// The labels that only this metric has.
    pub labels: &'static [&'static str],
    /// The metric of etcd with the same meaning.
    pub etcd: Option<&'static str>,
    pub read: Read,
}

/// Reads the current values. There are none if the node does not know the value, or if the metric
/// does not apply to the node.
type Read = fn(&Sources<'_>) -> Vec<Sample>;

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Sample {
    /// The values of [`Metric::labels`].
    pub labels: Vec<String>,
    pub value: Value,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Value {
    Integer(u64),
    Real(f64),
    Durations(Durations),
}

impl From<u64> for Value {
    fn from(value: u64) -> Value {
        Value::Integer(value)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Value {
        Value::Integer(value.into())
    }
}

/// In seconds.
impl From<Duration> for Value {
    fn from(value: Duration) -> Value {
        Value::Real(value.as_secs_f64())
    }
}

impl From<Durations> for Value {
    fn from(value: Durations) -> Value {
        Value::Durations(value)
    }
}

const fn metric(
    kind: MetricType,
    name: &'static str,
    help: &'static str,
    labels: &'static [&'static str],
    read: Read,
) -> Metric {
    Metric { name, kind, help, labels, etcd: None, read }
}

const fn gauge(name: &'static str, help: &'static str, read: Read) -> Metric {
    metric(MetricType::Gauge, name, help, &[], read)
}

const fn counter(name: &'static str, help: &'static str, read: Read) -> Metric {
    metric(MetricType::Counter, name, help, &[], read)
}

const fn histogram(name: &'static str, help: &'static str, read: Read) -> Metric {
    metric(MetricType::Histogram, name, help, &[], read)
}

impl Metric {
    pub fn is_of_any_store(&self) -> bool {
        let topic = self.name.trim_start_matches("shardlab_").split('_').next();
        matches!(topic, Some("disk" | "engine" | "certificate" | "boot" | "build" | "process"))
    }

    const fn with_labels(self, labels: &'static [&'static str]) -> Metric {
        Metric { labels, ..self }
    }

    const fn like(self, etcd: &'static str) -> Metric {
        Metric { etcd: Some(etcd), ..self }
    }
}

/// The sample of a metric without labels.
fn one(value: impl Into<Value>) -> Vec<Sample> {
    vec![Sample { labels: Vec::new(), value: value.into() }]
}

/// [`one`], if there is a value.
fn optional(value: Option<impl Into<Value>>) -> Vec<Sample> {
    value.map_or(Vec::new(), one)
}

/// The samples of a metric with labels.
fn each<const N: usize, V: Into<Value>>(
    samples: impl IntoIterator<Item = ([String; N], V)>,
) -> Vec<Sample> {
    let samples = samples.into_iter();
    samples.map(|(labels, value)| Sample { labels: labels.into(), value: value.into() }).collect()
}

/// The samples of a metric with one label whose values are known.
fn by<const N: usize>(samples: [(&str, u64); N]) -> Vec<Sample> {
    each(samples.map(|(label, value)| ([label.to_string()], value)))
}

fn by_message_kind(from: &Sources<'_>, read: fn(&MessageCounters) -> u64) -> Vec<Sample> {
    let messages = &from.counters.messages;
    each(messages.iter().map(|(kind, counters)| ([kind.clone()], read(counters))))
}

/// The table of all metrics in the documentation, as Markdown.
pub fn reference_table() -> String {
    let mut table =
        String::from("| metric | type | labels | meaning | in etcd |\n|---|---|---|---|---|\n");
    for Metric { name, kind, help, labels, etcd, .. } in METRICS {
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        let kind = kind.as_str();
        let labels = labels.join(", ");
        let etcd = etcd.map_or(String::new(), |etcd| format!("`{etcd}`"));
        table += &format!("| `{name}` | {kind} | {labels} | {help} | {etcd} |\n");
    }
    table
}

pub(super) const METRICS: &[Metric] = &[
    gauge("shardlab_server_has_leader", "Whether the node knows a leader of its group.", |from| {
        one(from.status().leader.is_some())
    })
    .like("etcd_server_has_leader"),
    gauge("shardlab_server_is_leader", "Whether the node leads its group.", |from| {
        one(from.status().is_leader)
    })
    .like("etcd_server_is_leader"),
    gauge(
        "shardlab_server_is_learner",
        "Whether the node is a learner (a non-voting member).",
        |from| one(from.status().members.learners.contains(&from.status().id)),
    )
    .like("etcd_server_is_learner"),
    counter(
        "shardlab_server_leader_changes_seen_total",
        "How many times the node learned of a leader.",
        |from| one(from.counters.raft.leader_changes),
    )
    .like("etcd_server_leader_changes_seen_total"),
    counter(
        "shardlab_server_proposals_committed_total",
        "Log entries that the node knows to be committed.",
        |from| one(from.counters.raft.committed),
    )
    .like("etcd_server_proposals_committed_total"),
    counter(
        "shardlab_server_proposals_applied_total",
        "Log entries that the node has applied.",
        |from| one(from.counters.raft.applied),
    )
    .like("etcd_server_proposals_applied_total"),
    gauge(
        "shardlab_server_proposals_pending",
        "Log entries that the leader has not committed yet. 0 on other nodes.",
        |from| {
            let Status { is_leader, log, .. } = from.status();
            one(if *is_leader { log.last.saturating_sub(log.commit) } else { 0 })
        },
    )
    .like("etcd_server_proposals_pending"),
    counter(
        "shardlab_server_proposals_failed_total",
        "Commands that the leader refused, because they were too large, because too many entries \
         were uncommitted, or because it was transferring its leadership.",
        |from| one(from.counters.raft.refused),
    )
    .like("etcd_server_proposals_failed_total"),
    gauge("shardlab_raft_term", "The current term.", |from| one(from.status().term)),
    gauge("shardlab_raft_last_index", "Index of the last log entry.", |from| {
        one(from.status().log.last)
    }),
    gauge("shardlab_raft_durable_index", "Index of the last entry that is durable.", |from| {
        one(from.status().log.durable)
    }),
    gauge("shardlab_raft_commit_index", "Index of the last entry known to be committed.", |from| {
        one(from.status().log.commit)
    }),
    gauge("shardlab_raft_applied_index", "Index of the last applied entry.", |from| {
        one(from.status().log.applied)
    }),
    gauge("shardlab_raft_snapshot_index", "Index of the last entry in the snapshot.", |from| {
        one(from.status().log.first.saturating_sub(1))
    }),
    gauge("shardlab_raft_members", "Members of the group, by type.", |from| {
        let members = &from.status().members;
        let voters = members.voters.len();
        let learners = members.learners.len();
        by([("voter", voters as u64), ("learner", learners as u64)])
    })
    .with_labels(&["type"]),
    counter("shardlab_requests_total", "Client requests.", |from| {
        each(from.requests.counts().map(|(names, count)| (names.map(String::from), count)))
    })
    .with_labels(&["interface", "command", "outcome"]),
    histogram("shardlab_request_duration_seconds", "Time to answer a request.", |from| {
        let durations = from.requests.durations();
        each(durations.map(|(names, durations)| (names.map(String::from), durations)))
    })
    .with_labels(&["interface", "command"]),
    histogram("shardlab_disk_wal_fsync_duration_seconds", "Latency of log fsyncs.", |from| {
        one(from.counters.disk_latencies.log_syncs)
    })
    .like("etcd_disk_wal_fsync_duration_seconds"),
    histogram(
        "shardlab_disk_wal_write_duration_seconds",
        "Time to append to the log, without the fsync.",
        |from| one(from.counters.disk_latencies.log_writes),
    )
    .like("etcd_disk_wal_write_duration_seconds"),
    histogram("shardlab_snap_fsync_duration_seconds", "Latency of snapshot fsyncs.", |from| {
        one(from.counters.disk_latencies.snapshot_syncs)
    })
    .like("etcd_snap_fsync_duration_seconds"),
    counter("shardlab_disk_written_bytes_total", "Bytes written to the disk.", |from| {
        one(from.counters.bytes)
    }),
    gauge("shardlab_disk_log_bytes", "Size of the log on the disk.", |from| {
        optional(from.system.log_bytes)
    }),
    gauge("shardlab_disk_snapshot_bytes", "Size of the snapshot on the disk.", |from| {
        optional(from.system.snapshot_bytes)
    }),
    gauge("shardlab_engine_file_bytes", "Size of the disk engine's files.", |from| {
        optional(from.system.engine_bytes)
    })
    .like("etcd_mvcc_db_total_size_in_bytes"),
    gauge("shardlab_engine_live_bytes", "Bytes in use in the disk engine's files.", |from| {
        one(from.engine_live_bytes)
    })
    .like("etcd_mvcc_db_total_size_in_use_in_bytes"),
    gauge("shardlab_engine_cache_bytes", "Size of the disk engine's cache.", |from| {
        one(from.counters.cache.bytes)
    }),
    counter("shardlab_engine_cache_hits_total", "Index nodes that were in the cache.", |from| {
        one(from.counters.cache.hits)
    }),
    counter("shardlab_engine_cache_misses_total", "Index nodes read from the file.", |from| {
        one(from.counters.cache.misses)
    }),
    gauge("shardlab_disk_available_bytes", "Free space for the data directory.", |from| {
        optional(from.disk_space.map(|space| space.free))
    }),
    gauge(
        "shardlab_disk_room_bytes",
        "Space left for keys and values before writes are refused.",
        |from| optional(from.room_for_data),
    ),
    gauge("shardlab_disk_size_bytes", "Size of the disk with the data directory.", |from| {
        optional(from.disk_space.map(|space| space.total))
    }),
    counter("shardlab_network_sent_messages_total", "Messages accepted for sending.", |from| {
        by_message_kind(from, |counters| counters.sent)
    })
    .with_labels(&["kind"]),
    counter("shardlab_network_sent_bytes_total", "Size of the sent messages.", |from| {
        by_message_kind(from, |counters| counters.sent_bytes)
    })
    .with_labels(&["kind"]),
    counter("shardlab_network_received_messages_total", "Received messages.", |from| {
        by_message_kind(from, |counters| counters.received)
    })
    .with_labels(&["kind"]),
    counter("shardlab_network_received_bytes_total", "Size of the received messages.", |from| {
        by_message_kind(from, |counters| counters.received_bytes)
    })
    .with_labels(&["kind"]),
    counter(
        "shardlab_network_dropped_messages_total",
        "Messages dropped because a queue was full or the receiver was unreachable.",
        |from| one(from.counters.dropped),
    ),
    counter("shardlab_network_refused_connections_total", "Refused connections.", |from| {
        one(from.counters.refused_connections)
    }),
    gauge(
        "shardlab_network_queue_messages",
        "Waiting messages: `one_way` and `requests` were received, `outgoing` will be sent.",
        |from| {
            let queues = from.counters.queues;
            by([
                ("one_way", queues.one_way),
                ("requests", queues.requests),
                ("outgoing", queues.outgoing),
            ])
        },
    )
    .with_labels(&["queue"]),
    gauge(
        "shardlab_configuration_number",
        "Number of the latest shard configuration on the node.",
        |from| {
            optional(from.status().service.as_ref().map(|service| match service {
                ServiceStatus::Controller { config, .. } | ServiceStatus::Group { config, .. } => {
                    config.0
                }
            }))
        },
    ),
    gauge("shardlab_groups", "Groups in the configuration. Only on the controller.", |from| {
        match &from.status().service {
            Some(ServiceStatus::Controller { groups, .. }) => one(*groups as u64),
            _ => Vec::new(),
        }
    }),
    gauge(
        "shardlab_shards",
        "Shards of the group: `owned` are served, `incoming` are being fetched, `outgoing` are \
         kept for their new owner.",
        |from| match &from.status().service {
            Some(ServiceStatus::Group { owned, incoming, outgoing, .. }) => by([
                ("owned", owned.len() as u64),
                ("incoming", *incoming as u64),
                ("outgoing", *outgoing as u64),
            ]),
            _ => Vec::new(),
        },
    )
    .with_labels(&["state"]),
    gauge("shardlab_shard_keys", "Keys in each shard that the group serves.", |from| {
        match &from.status().service {
            Some(ServiceStatus::Group { owned, keys, .. }) => {
                each(owned.iter().zip(keys).map(|(shard, keys)| ([shard.0.to_string()], *keys)))
            }
            _ => Vec::new(),
        }
    })
    .with_labels(&["shard"]),
    gauge(
        "shardlab_certificate_expiry_timestamp_seconds",
        "When a certificate in use expires, as a Unix time: that of the `node`, an `intermediate` \
         or an `authority`. Positions in a file count from 1.",
        |from| {
            let all = from.certificates.iter();
            each(all.map(|it| ([it.kind.into(), it.position.to_string()], it.unix_seconds)))
        },
    )
    .with_labels(&["certificate", "position"]),
    gauge("shardlab_boot_number", "Number of boots with this data directory.", |from| {
        one(u64::from(from.boot))
    }),
    gauge("shardlab_build_info", "The version of the program. The value is 1.", |_| {
        by([(env!("CARGO_PKG_VERSION"), 1)])
    })
    .with_labels(&["version"]),
    counter("shardlab_log_lines_dropped_total", "Log lines that nobody read in time.", |_| {
        optional(Some(crate::log_queue::DROPPED_LINES.load(std::sync::atomic::Ordering::Relaxed)))
    }),
    counter("process_cpu_seconds_total", "CPU time of the process.", |from| {
        optional(from.system.cpu_time)
    }),
    gauge("process_resident_memory_bytes", "Resident memory of the process.", |from| {
        optional(from.system.resident_bytes)
    }),
    gauge("process_open_fds", "Open file descriptors.", |from| optional(from.system.open_files)),
    gauge("process_max_fds", "The limit on open file descriptors.", |from| {
        optional(from.system.max_files)
    }),
    gauge("process_start_time_seconds", "Process start time, as a Unix timestamp.", |from| {
        optional(from.start.duration_since(UNIX_EPOCH).ok())
    }),
];
