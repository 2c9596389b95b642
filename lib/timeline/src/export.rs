//! A timeline in the formats of other viewers: Perfetto and ShiViz.

use crate::text::printable;
use crate::{EventKind, Timeline};
use std::collections::BTreeMap;
use std::fmt::Write as _;

fn lane_name(timeline: &Timeline, lane: usize) -> &str {
    if lane == 0 { "laboratory" } else { &timeline.lanes[lane].name }
}

/// A log with vector clocks, as ShiViz reads it from a file. The first line is the regular
/// expression for the events. The second is empty, because the file has only one run.
pub fn shiviz(timeline: &Timeline) -> String {
    let lanes = timeline.lanes.len();
    let host = |lane| printable(lane_name(timeline, lane)).replace(char::is_whitespace, "_");
    let hosts: Vec<String> = (0..lanes).map(host).collect();
    let mut clocks = vec![vec![0u32; lanes]; lanes];
    let mut sent: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
    let mut log = String::from("(?<host>\\S*) (?<clock>{.*})\\n(?<event>.*)\n\n");
    for (at, event) in timeline.events.iter().enumerate() {
        let clock = &mut clocks[event.lane];
        clock[event.lane] += 1;
        match (event.kind, event.cause.and_then(|cause| sent.get(&cause))) {
            (EventKind::Send, _) => _ = sent.insert(at, clock.clone()),
            (EventKind::Receive, Some(theirs)) => {
                clock.iter_mut().zip(theirs).for_each(|(ours, theirs)| *ours = *theirs.max(ours));
            }
            _ => {}
        }
        let known: BTreeMap<_, _> = hosts.iter().zip(&*clock).filter(|it| *it.1 > 0).collect();
        let (host, clock) = (&hosts[event.lane], serde_json::json!(known));
        let (number, text) = (timeline.number(at), printable(&timeline.sentence(at)));
        let _ = writeln!(log, "{host} {clock}\ne{number} {text}");
    }
    log
}

/// Field numbers and values from Perfetto's `trace_packet.proto`, `track_descriptor.proto` and
/// `track_event.proto`.
mod field {
    pub const TRACE_PACKET: u64 = 1;
    pub const PACKET_TIMESTAMP: u64 = 8;
    pub const PACKET_SEQUENCE: u64 = 10;
    pub const PACKET_EVENT: u64 = 11;
    pub const PACKET_TRACK: u64 = 60;
    pub const TRACK_UUID: u64 = 1;
    pub const TRACK_NAME: u64 = 2;
    pub const EVENT_TYPE: u64 = 9;
    pub const EVENT_TRACK: u64 = 11;
    pub const EVENT_NAME: u64 = 23;
    pub const EVENT_FLOW: u64 = 47;
    pub const SLICE_BEGIN: u64 = 1;
    pub const SLICE_END: u64 = 2;
    pub const INSTANT: u64 = 3;
}

/// A trace of TrackEvent packets. Each node has a track with its events. Roles and operations are
/// slices, and messages are flows.
pub fn perfetto(timeline: &Timeline) -> Vec<u8> {
    use field::*;
    let mut trace = Protobuf::default();
    let mut add = |time, field, content: Protobuf| {
        let packet = Protobuf::default().number(PACKET_TIMESTAMP, time).number(PACKET_SEQUENCE, 1);
        trace = std::mem::take(&mut trace).bytes(TRACE_PACKET, packet.bytes(field, content.0).0);
    };
    for lane in 0..timeline.lanes.len() {
        let track = Protobuf::default().number(TRACK_UUID, lane as u64 + 1);
        add(0, PACKET_TRACK, track.bytes(TRACK_NAME, lane_name(timeline, lane)));
    }
    let mut has_slice = vec![false; timeline.lanes.len()];
    for (at, event) in timeline.events.iter().enumerate() {
        let of_type = |kind| {
            Protobuf::default().number(EVENT_TYPE, kind).number(EVENT_TRACK, event.lane as u64 + 1)
        };
        let is_down = event.sets("status").filter(|status| *status == "down");
        let operation = (event.kind == EventKind::Invoke).then_some(&*event.text);
        let begins = event.sets("role").or(is_down).or(operation);
        let has_started = event.kind == EventKind::Recover && event.sets("boot").is_some();
        let ends = begins.is_some() || has_started || event.kind == EventKind::Return;
        if ends && std::mem::replace(&mut has_slice[event.lane], begins.is_some()) {
            add(event.time, PACKET_EVENT, of_type(SLICE_END));
        }
        if let Some(name) = begins {
            add(event.time, PACKET_EVENT, of_type(SLICE_BEGIN).bytes(EVENT_NAME, name));
        }
        let name = format!("e{} {}", timeline.number(at), timeline.sentence(at));
        let instant = of_type(INSTANT).bytes(EVENT_NAME, name);
        let instant = match (event.kind, event.cause) {
            (EventKind::Send, _) => instant.fixed(EVENT_FLOW, timeline.number(at)),
            (EventKind::Receive, Some(send)) => instant.fixed(EVENT_FLOW, timeline.number(send)),
            _ => instant,
        };
        add(event.time, PACKET_EVENT, instant);
    }
    trace.0
}

/// A message in the wire format of Protocol Buffers.
#[derive(Default)]
struct Protobuf(Vec<u8>);

impl Protobuf {
    fn number(mut self, field: u64, value: u64) -> Protobuf {
        push_varint(&mut self.0, field << 3);
        push_varint(&mut self.0, value);
        self
    }

    fn fixed(mut self, field: u64, value: u64) -> Protobuf {
        push_varint(&mut self.0, field << 3 | 1);
        self.0.extend(value.to_le_bytes());
        self
    }

    fn bytes(mut self, field: u64, value: impl AsRef<[u8]>) -> Protobuf {
        push_varint(&mut self.0, field << 3 | 2);
        push_varint(&mut self.0, value.as_ref().len() as u64);
        self.0.extend(value.as_ref());
        self
    }
}

/// Appends a number as LEB128: seven bits in each byte, the lowest first.
pub(crate) fn push_varint(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}
