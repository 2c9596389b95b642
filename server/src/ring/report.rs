//! The status of a ring as a table for people, as JSON, and as metrics for Prometheus.

use super::connection::{RingStatuses, dead_members};
use super::file::RingFile;
use crate::cluster::room::{NodeRooms, room_cell};
use bytesize::ByteSize;
use comfy_table::{Table, presets::NOTHING};
use labrpc::NodeId;
use prometheus_client::encoding::text::encode_registry;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use shardlab::ring::{MemberStatus, NodeLoad, RANGES, RangeLoad, RingConfig, RingStatus, RingView};
use std::cmp::Reverse;
use std::sync::Arc;

/// The status of a ring according to all nodes that have replied.
pub struct RingReport<'a> {
    file: &'a RingFile,
    replies: &'a RingStatuses,
    status: RingStatus,
    rooms: Option<NodeRooms>,
}

impl<'a> RingReport<'a> {
    /// Combines the replies to a request to all members in the file. `None` without a reply.
    pub fn new(file: &'a RingFile, replies: &'a RingStatuses) -> Option<RingReport<'a>> {
        // A node that is cut off takes all others for dead.
        let heard = |it: &&RingStatus| Reverse(it.members.len() - dead_members(it).len());
        let mut status = replies.values().min_by_key(heard)?.clone();
        // A node knows its own load before the others do.
        for (id, member) in &mut status.members {
            let own = replies.get(id).and_then(|own| own.members.get(id)?.load.clone());
            member.load = own.or(member.load.take());
        }
        Some(RingReport { file, replies, status, rooms: None })
    }

    /// Adds the column `ROOM` to the table, and the key `room` to each member.
    #[must_use]
    pub fn with_rooms(self, rooms: NodeRooms) -> RingReport<'a> {
        RingReport { rooms: Some(rooms), ..self }
    }

    /// See [`table`].
    pub fn table(&self) -> String {
        table_with(self.file, &self.status, &|id| self.has_replied(id), self.rooms.as_ref())
    }

    /// See [`to_json`].
    pub fn to_json(&self) -> Value {
        let config = self.file.ring_config(self.status.node).into();
        let json = json_with(&config, &self.status, &|id| self.has_replied(id));
        self.rooms.iter().fold(json, with_rooms)
    }

    fn has_replied(&self, id: NodeId) -> Option<bool> {
        self.file.find(id).map(|_| self.replies.contains_key(&id))
    }
}

/// Whether a node has replied to the caller. `None` if the caller has not asked it.
type HasReplied<'a> = &'a dyn Fn(NodeId) -> Option<bool>;

fn state(member: &MemberStatus, has_replied: Option<bool>) -> &'static str {
    match (member.is_dead, has_replied) {
        (false, Some(false)) if !member.row.has_left => "silent",
        (true, Some(true)) if !member.row.has_left => "isolated",
        _ => member.state(),
    }
}

/// A line for each member, and one for each hot range. `is_silent` tells which nodes have not
/// replied to the caller: gossip needs some seconds to notice that.
pub fn table(file: &RingFile, status: &RingStatus, is_silent: impl Fn(NodeId) -> bool) -> String {
    table_with(file, status, &|id| is_silent(id).then_some(false), None)
}

fn table_with(
    file: &RingFile,
    status: &RingStatus,
    has_replied: HasReplied<'_>,
    rooms: Option<&NodeRooms>,
) -> String {
    let mut table = Table::new();
    table.load_style(NOTHING);
    let loads = ["KEYS", "SIZE", "REQUESTS/S", "HINTS", "TOMBSTONES"];
    table.set_header(
        ["NODE", "ZONE", "HTTP", "STATE", "VNODES"]
            .into_iter()
            .chain(loads)
            .chain(rooms.map(|_| "ROOM")),
    );
    for (&id, member) in status.members.iter().filter(|(_, member)| !member.row.has_left) {
        let (row, is_up) = (&member.row, has_replied(id).unwrap_or(!member.is_dead));
        let http = file.find(id).and_then(|node| node.http.as_deref()).unwrap_or("-");
        let state = state(member, has_replied(id));
        let target = (row.target != row.virtual_nodes).then(|| format!(" -> {}", row.target));
        let weight = format!("{}{}", row.virtual_nodes, target.unwrap_or_default());
        let load = member.load.as_ref().filter(|_| is_up).map(|load| {
            let RangeLoad { keys, bytes, requests } = load.total();
            let [keys, requests, hints, tombstones] =
                [keys, requests, load.hints, load.tombstones].map(|count| count.to_string());
            [keys, ByteSize(bytes).to_string(), requests, hints, tombstones]
        });
        let node = [id.to_string(), row.zone.to_string(), http.into(), state.into(), weight];
        table.add_row(
            node.into_iter()
                .chain(load.unwrap_or(loads.map(|_| "-".into())))
                .chain(rooms.map(|rooms| room_cell(rooms, id))),
        );
    }
    table.column_iter_mut().for_each(|column| _ = column.set_padding((0, 2)));
    let all = status.ranges().into_iter().sum::<RangeLoad>().requests;
    let hot = status.hot_ranges().into_iter().map(|(range, RangeLoad { requests, .. })| {
        let share = 100.0 * requests as f64 / all as f64;
        format!("range {range} of {RANGES} is hot: it gets {share:.0} % of the requests\n")
    });
    let removed = status.members.iter().filter(|(_, member)| member.row.is_removed());
    let removals = removed.filter(|(_, member)| member.row.virtual_nodes > 0).map(|(id, _)| {
        format!("{id} is removed, and its keys are being copied: this needs all other members\n")
    });
    table.trim_fmt() + "\n" + &removals.chain(hot).collect::<String>()
}

/// The status for programs and for the dashboard, as the node with these settings computes it.
pub fn to_json(config: &Arc<RingConfig>, status: &RingStatus) -> Value {
    json_with(config, status, &|_| None)
}

/// Adds the key `room` to each member. It is `null` for a node that has not told.
pub(super) fn with_rooms(mut status: Value, rooms: &NodeRooms) -> Value {
    for member in status["members"].as_array_mut().into_iter().flatten() {
        let own = rooms.iter().find(|(id, _)| member["name"] == id.to_string());
        member["room"] = own.map(|(_, bytes)| *bytes).into();
    }
    status
}

fn json_with(config: &Arc<RingConfig>, status: &RingStatus, has_replied: HasReplied<'_>) -> Value {
    let members = status.members.iter().map(|(id, member)| {
        let state = state(member, has_replied(*id));
        let load = member.load.as_ref().map(|load| {
            let (RangeLoad { keys, bytes, requests }, NodeLoad { hints, tombstones, .. }) =
                (load.total(), load);
            json!({ "keys": keys, "bytes": bytes, "requests": requests, "hints": hints,
                "tombstones": tombstones })
        });
        json!({ "name": id.to_string(), "zone": member.row.zone, "state": state,
            "virtual_nodes": member.row.virtual_nodes, "target": member.row.target, "load": load })
    });
    let view = RingView::new(config, status.table());
    let circle = view.circle().map(|(at, id)| json!([at as f64 / u64::MAX as f64, id.to_string()]));
    json!({
        "node": status.node.to_string(),
        "n": config.n,
        "quorums": config.quorums,
        "members": members.collect::<Value>(),
        "ranges": status.ranges(),
        "hot_ranges": status.hot_ranges().iter().map(|(range, _)| *range).collect::<Value>(),
        "circle": circle.collect::<Value>(),
    })
}

/// The metrics of the node that has answered, in the text format of Prometheus.
pub(crate) fn metrics(status: &RingStatus) -> String {
    let node = ("node".into(), status.node.to_string().into());
    let mut registry = Registry::with_prefix_and_labels("shardlab_ring", [node].into_iter());
    let mut add = |name: &str, help: &str, samples: Vec<(Vec<(&'static str, String)>, u64)>| {
        let family = Family::<_, Gauge>::default();
        for (labels, value) in samples {
            family.get_or_create(&labels).set(value as i64);
        }
        registry.register(name, help, family);
    };
    let own = status.members.get(&status.node).and_then(|own| own.load.clone()).unwrap_or_default();
    let by_range = |read: fn(&RangeLoad) -> u64| {
        let value = |range| own.ranges.get(&range).map_or(0, read);
        (0..RANGES).map(|range| (vec![("range", range.to_string())], value(range))).collect()
    };
    add("keys", "Stored keys, including hints and tombstones", by_range(|load| load.keys));
    add("size_bytes", "Size of the stored keys and objects", by_range(|load| load.bytes));
    add("request_rate", "Reads and writes per second as a replica", by_range(|it| it.requests));
    add("hints", "Keys that wait for their handoff", vec![(Vec::new(), status.hints)]);
    add("tombstones", "Deleted keys that wait for collection", vec![(Vec::new(), own.tombstones)]);
    let count = |state: &str| status.members.values().filter(|it| it.state() == state).count();
    let states =
        MemberStatus::STATES.map(|state| (vec![("state", state.into())], count(state) as u64));
    add("members", "Members in each state, as this node knows them", states.into());
    let mut text = String::new();
    encode_registry(&mut text, &registry).expect("a string accepts all text");
    text
}
