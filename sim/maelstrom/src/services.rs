//! The services that Maelstrom offers to nodes (`service.clj`). Knows nothing about processes.

use labrpc::Rng;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, VecDeque};

pub const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// How many changes a node of `seq-kv` may lag behind.
const MAX_LAG: usize = 31;

/// The state of all services in one run. Keys are in JSON.
pub struct ServiceStates {
    rng: Rng,
    timestamps: u64,
    linearizable: BTreeMap<String, Value>,
    sequential: BTreeMap<String, Value>,
    /// The last changes of `sequential`, the latest first: the key and its earlier value.
    undo: VecDeque<(String, Option<Value>)>,
    /// How many of these changes each node has not seen.
    lags: BTreeMap<String, usize>,
    /// As in Maelstrom, the replicas of `lww-kv` never learn of each other's writes.
    replicas: [BTreeMap<String, Value>; 2],
}

impl ServiceStates {
    pub fn new(rng: Rng) -> ServiceStates {
        let (linearizable, sequential, undo, lags, replicas) = Default::default();
        ServiceStates { rng, timestamps: 0, linearizable, sequential, undo, lags, replicas }
    }

    /// The body of the reply, or `None` if the service has no such request.
    pub fn serve(&mut self, service: &str, node: &str, body: &Map<String, Value>) -> Option<Value> {
        let mut request = json!(body);
        let mut reply = match service {
            "lin-kv" => apply(&mut self.linearizable, &request)?,
            "seq-kv" => self.serve_sequential(node, &request)?,
            "lww-kv" => {
                request["create_if_not_exists"] = false.into();
                apply(&mut self.replicas[self.rng.below(2) as usize], &request)?
            }
            _ if request["type"] == "ts" => {
                self.timestamps += 1;
                json!({ "type": "ts_ok", "ts": self.timestamps - 1 })
            }
            _ => return None,
        };
        reply["in_reply_to"] = request["msg_id"].take();
        Some(reply)
    }

    /// A request that changes nothing may see any state since the last one that its node saw.
    fn serve_sequential(&mut self, node: &str, request: &Value) -> Option<Value> {
        let key = request["key"].to_string();
        let lag = self.lags.entry(node.into()).or_insert(MAX_LAG);
        *lag = self.rng.in_range(0..=self.undo.len().min(*lag) as u64) as usize;
        let current = self.sequential.get(&key);
        let undone = self.undo.iter().take(*lag).rfind(|(changed, _)| *changed == key);
        let seen = undone.map_or(current, |(_, earlier)| earlier.as_ref());
        let (reply, written) = evaluate(seen, request)?;
        if written.is_none() || written == seen {
            return Some(reply);
        }
        self.undo.push_front((key, current.cloned()));
        self.undo.truncate(MAX_LAG);
        self.lags.values_mut().for_each(|lag| *lag += 1);
        self.lags.insert(node.into(), 0);
        apply(&mut self.sequential, request)
    }
}

fn apply(store: &mut BTreeMap<String, Value>, request: &Value) -> Option<Value> {
    let key = request["key"].to_string();
    let (reply, written) = evaluate(store.get(&key), request)?;
    store.extend(written.map(|value| (key, value.clone())));
    Some(reply)
}

/// The reply for a key with this value, and the value to write.
fn evaluate<'a>(value: Option<&Value>, request: &'a Value) -> Option<(Value, Option<&'a Value>)> {
    let error = |code: u64, text: &str| json!({ "type": "error", "code": code, "text": text });
    let (from, creates) = (&request["from"], request["create_if_not_exists"] == true);
    Some(match (request["type"].as_str()?, value) {
        ("read", Some(value)) => (json!({ "type": "read_ok", "value": value }), None),
        ("write", _) => (json!({ "type": "write_ok" }), Some(&request["value"])),
        ("cas", Some(value)) if value != from => {
            (error(22, &format!("current value {value} is not {from}")), None)
        }
        ("cas", _) if value.is_some() || creates => {
            (json!({ "type": "cas_ok" }), Some(&request["to"]))
        }
        ("read" | "cas", _) => (error(20, "key does not exist"), None),
        _ => return None,
    })
}

#[test]
fn each_service_is_as_weak_as_its_name_says() {
    let mut services = ServiceStates::new(sim::plan::Plan::rng("services", 0));
    let mut ask = |service, node, body: Value| {
        services.serve(service, node, body.as_object().unwrap()).unwrap()
    };
    for (service, expected) in
        [("lin-kv", [true; 3]), ("seq-kv", [true, true, false]), ("lww-kv", [false; 3])]
    {
        let (mut own, mut other) = (Vec::new(), Vec::new());
        for value in 0..100 {
            ask(service, "n1", json!({ "type": "write", "key": 0, "value": value }));
            for (node, seen) in [("n1", &mut own), ("n2", &mut other)] {
                seen.push(
                    ask(service, node, json!({ "type": "read", "key": 0 }))["value"].as_u64(),
                );
            }
        }
        let latest = Vec::from_iter((0..100).map(Some));
        assert_eq!([own == latest, other.is_sorted(), other == latest], expected, "{service}");
    }
    let create = json!({ "type": "cas", "key": 1, "to": 2, "create_if_not_exists": true });
    assert_eq!(ask("lin-kv", "n1", create)["type"], "cas_ok");
    (0..2).for_each(|nth| assert_eq!(ask("lin-tso", "n1", json!({ "type": "ts" }))["ts"], nth));
}
