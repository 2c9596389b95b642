//! Tests of the text, and of the files that use the names of the metrics.

use super::Metrics;
use super::catalogue::METRICS;
use crate::cluster::certificate_authority::self_signed_until;
use crate::cluster::config::NodeRole;
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::{
    DiskSpace, GroupMembers, LogStatus, NodeCounters, ServiceStatus, Status,
};
use labrpc::NodeId;
use labrpc::net::{Histogram, MessageCounters, QueueLengths, TlsFiles};
use prometheus_client::metrics::MetricType;
use shardlab::raft::Totals;
use shardlab::shardmaster::{ConfigNum, GroupId, ShardId};
use std::collections::BTreeSet;
use std::time::Duration;

const ROLE: NodeRole = NodeRole::Group(GroupId(1));

/// An empty data directory, which is deleted when this value is dropped.
struct TestDir(tempfile::TempDir);

impl TestDir {
    fn new() -> TestDir {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("disk")).unwrap();
        TestDir(dir)
    }

    fn metrics(&self, name: &str) -> Metrics {
        Metrics::new(&NodeInfo {
            id: NodeId(101),
            name: name.into(),
            role: ROLE,
            address: "localhost:7101".into(),
            data_dir: self.0.path().display().to_string(),
            boot: 3,
            http: String::new(),
            protocols: Default::default(),
        })
        .with_certificates(Some(&self.certificates()))
    }

    /// Each file has two certificates. From 2050 on, a certificate has another format for times.
    fn certificates(&self) -> TlsFiles {
        let [ca, cert] = ["ca.pem", "node.pem"].map(|name| self.0.path().join(name));
        std::fs::write(&ca, self_signed_until([2000, 2050]).1).unwrap();
        let (key, chain) = self_signed_until([2030, 2040]);
        std::fs::write(&cert, key + &chain).unwrap();
        TlsFiles { ca, key: cert.clone(), cert }
    }
}

fn status(service: ServiceStatus) -> Status {
    let appends =
        MessageCounters { sent: 40, sent_bytes: 4_000, received: 30, received_bytes: 3_000 };
    let syncs = Histogram::default();
    syncs.record(Duration::from_millis(1));
    syncs.record(Duration::from_secs(9));
    let mut counters = NodeCounters {
        dropped: 8,
        messages: [("append".to_string(), appends)].into(),
        queues: QueueLengths { one_way: 1, requests: 2, outgoing: 3 },
        raft: Totals { committed: 12, applied: 11, refused: 4, leader_changes: 2 },
        ..NodeCounters::default()
    };
    counters.disk_latencies.log_syncs = syncs.read();
    Status {
        id: NodeId(101),
        name: "g1-1".into(),
        role: ROLE,
        boot: 3,
        pid: 1,
        state: "leader".into(),
        is_leader: true,
        term: 7,
        vote: None,
        leader: Some(NodeId(101)),
        log: LogStatus { first: 11, last: 25, durable: 24, commit: 20, applied: 19 },
        members: GroupMembers {
            voters: vec![NodeId(101), NodeId(102)],
            learners: vec![NodeId(104)],
            committed: true,
        },
        accepted_by: Vec::new(),
        service: Some(service),
        counters,
        disk_space: Some(DiskSpace { free: 30, total: 100 }),
    }
}

fn group() -> ServiceStatus {
    ServiceStatus::Group {
        config: ConfigNum(5),
        owned: vec![ShardId(0), ShardId(9)],
        incoming: 1,
        outgoing: 0,
        keys: vec![70, 80],
    }
}

#[test]
fn the_text_contains_each_metric_with_its_type_and_labels() {
    let dir = TestDir::new();
    let metrics = dir.metrics("g1-1");
    metrics.record_request("http", "get", "ok", Duration::from_millis(5));
    metrics.set_storage(0, Some(10));
    let controller = ServiceStatus::Controller { config: ConfigNum(5), groups: 2 };
    let text = [group(), controller].map(|service| metrics.render(&status(service))).concat();
    for metric in METRICS {
        let (name, kind) = (metric.name, metric.kind.as_str());
        assert!(text.contains(&format!("# HELP {name} {}\n", metric.help)), "{name}");
        assert!(text.contains(&format!("# TYPE {name} {kind}\n")), "{name}");
        let suffix = if matches!(metric.kind, MetricType::Histogram) { "_count" } else { "" };
        let start = format!("{name}{suffix}{{node=\"g1-1\",role=\"group 1\"");
        let sample = text.lines().find(|line| line.starts_with(&start));
        let sample = sample.unwrap_or_else(|| panic!("{name} has no sample"));
        assert!(metric.labels.iter().all(|label| sample.contains(&format!(",{label}=\""))));
    }
}

#[test]
fn the_samples_have_the_values_of_the_status() {
    let dir = TestDir::new();
    let metrics = dir.metrics("g1-1");
    std::fs::write(dir.0.path().join("disk/log-1"), "twelve bytes").unwrap();
    for outcome in ["ok", "ok", "unknown"] {
        metrics.record_request("http", "put", outcome, Duration::from_secs(1));
    }
    let text = metrics.render(&status(group()));
    let lines: BTreeSet<&str> = text.lines().collect();
    let assert_has = |name: &str, labels: &str, value: &str| {
        let line = format!("{name}{{node=\"g1-1\",role=\"group 1\"{labels}}} {value}");
        assert!(lines.contains(&*line), "{line} is not in\n{text}");
    };
    assert_has("shardlab_server_has_leader", "", "1");
    assert_has("shardlab_server_is_learner", "", "0");
    assert_has("shardlab_server_leader_changes_seen_total", "", "2");
    assert_has("shardlab_server_proposals_committed_total", "", "12");
    assert_has("shardlab_server_proposals_pending", "", "5");
    assert_has("shardlab_server_proposals_failed_total", "", "4");
    assert_has("shardlab_raft_snapshot_index", "", "10");
    assert_has("shardlab_raft_members", ",type=\"voter\"", "2");
    let put = ",interface=\"http\",command=\"put\"";
    assert_has("shardlab_requests_total", &format!("{put},outcome=\"ok\""), "2");
    assert_has("shardlab_request_duration_seconds_count", put, "3");
    assert_has("shardlab_request_duration_seconds_sum", put, "3.0");
    let syncs = "shardlab_disk_wal_fsync_duration_seconds";
    assert_has(&format!("{syncs}_bucket"), ",le=\"0.0005\"", "0");
    assert_has(&format!("{syncs}_bucket"), ",le=\"0.001\"", "1");
    assert_has(&format!("{syncs}_bucket"), ",le=\"8.192\"", "1");
    assert_has(&format!("{syncs}_bucket"), ",le=\"+Inf\"", "2");
    assert_has(&format!("{syncs}_sum"), "", "9.001");
    assert_has("shardlab_disk_log_bytes", "", "12");
    assert_has("shardlab_disk_available_bytes", "", "30");
    assert_has("shardlab_network_sent_bytes_total", ",kind=\"append\"", "4000");
    assert_has("shardlab_network_queue_messages", ",queue=\"outgoing\"", "3");
    assert_has("shardlab_shards", ",state=\"owned\"", "2");
    assert_has("shardlab_shard_keys", ",shard=\"9\"", "80");
    for (kind, position, time) in [
        ("node", 1, "1893456000"),
        ("intermediate", 2, "2208988800"),
        ("authority", 1, "946684800"),
        ("authority", 2, "2524608000"),
    ] {
        let labels = format!(",certificate=\"{kind}\",position=\"{position}\"");
        assert_has("shardlab_certificate_expiry_timestamp_seconds", &labels, time);
    }
}

#[test]
fn a_node_without_values_omits_the_metric_and_names_are_escaped() {
    let dir = TestDir::new();
    let unknown = Status { service: None, is_leader: false, leader: None, ..status(group()) };
    let text = dir.metrics("a\"b\\").render(&unknown);
    assert!(!text.contains("shardlab_shards") && !text.contains("shardlab_requests_total"));
    let labels = r#"{node="a\"b\\",role="group 1"}"#;
    assert!(text.contains(&format!("\nshardlab_server_has_leader{labels} 0\n")), "{text}");
    assert!(text.contains(&format!("\nshardlab_server_proposals_pending{labels} 0\n")), "{text}");
}

fn exists(name: &str) -> bool {
    METRICS.iter().any(|metric| match name.strip_prefix(metric.name) {
        Some("") => true,
        Some("_bucket" | "_sum" | "_count") => matches!(metric.kind, MetricType::Histogram),
        _ => false,
    })
}

#[test]
fn the_dashboard_the_alerts_and_the_documentation_name_only_existing_metrics() {
    let files = [
        include_str!("../../deploy/grafana-dashboard.json"),
        include_str!("../../deploy/alerts.yml"),
        include_str!("../../deploy/alerts_test.yml"),
        include_str!("../../../docs/reference/metrics.md"),
    ];
    let status =
        shardlab::ring::RingStatus { node: labrpc::NodeId(1), members: [].into(), hints: 0 };
    let of_ring = crate::ring::report::metrics(&status);
    let exists = |name: &str| exists(name) || of_ring.contains(&format!("# TYPE {name} "));
    for file in files {
        let words = file.split(|one: char| !(one.is_ascii_alphanumeric() || one == '_'));
        let is_metric = |word: &&str| word.starts_with("shardlab_") || word.starts_with("process_");
        let used: BTreeSet<&str> = words.filter(is_metric).collect();
        assert!(used.len() > 10, "{used:?}");
        let missing: Vec<&&str> = used.iter().filter(|name| !exists(name)).collect();
        assert!(missing.is_empty(), "there is no metric {missing:?}");
    }
}

#[test]
fn each_alert_says_what_is_wrong_and_what_to_do() {
    let alerts = include_str!("../../deploy/alerts.yml").split("- alert: ").skip(1);
    let mut count = 0;
    for alert in alerts {
        let has = |key: &str| alert.contains(&format!("\n          {key}: "));
        assert!(has("summary") && has("description"), "{alert}");
        count += 1;
    }
    assert!(count > 5, "{count} alerts were found");
}
