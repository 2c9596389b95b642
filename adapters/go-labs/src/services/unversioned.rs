//! The clerks of 2024 and before, which put and append. An `update` of a plan is an append, because
//! only an append shows that a write was executed twice.

use super::objects::GoObject;
use super::run::GoRun;
use crate::labs::Lab;
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::lock;
use serde_json::json;
use sim::history::{Call, Reply};
use sim::oracle::CheckInfo;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tester::workload::KeyOp;
use tester::{ExactPut, KeyClient};

pub(super) const APPEND_RESULT: &CheckInfo = &CheckInfo::external(
    "append-result",
    "`Append` returns the value to which it has appended",
    "the course of 2024, lab 2",
    "A repeated `Append` must return what the first one would have returned, although the key has \
     changed since. Keep that result with the number of each clerk's last request.",
);

/// What the clients have seen of each key.
#[derive(Default)]
pub(super) struct AppendLedger {
    keys: BTreeMap<String, KeyValues>,
    /// How many values each client has made up.
    written: BTreeMap<u32, u32>,
}

#[derive(Default)]
struct KeyValues {
    /// Each appended text, which is unique, with the result of its append.
    appends: Vec<(String, String)>,
    seen: Vec<String>,
}

impl KeyValues {
    /// Adds a value that a get has returned, or an append of this text. Returns an append whose
    /// result does not fit what the key has held.
    fn observe(&mut self, value: &str, appended: Option<&str>) -> Option<String> {
        let misfit = |(text, old): &(String, String), value: &str| {
            let before = &value[..value.find(text)?];
            (before != old)
                .then(|| format!("of {text:?} returns {old:?}, but the key had {before:?}"))
        };
        self.seen.push(value.into());
        self.appends.extend(appended.map(|text| (text.into(), value.into())));
        let newest = self.appends.last().filter(|_| appended.is_some());
        let of_newest = newest.and_then(|it| self.seen.iter().find_map(|value| misfit(it, value)));
        of_newest.or_else(|| self.appends.iter().find_map(|it| misfit(it, value)))
    }
}

pub(super) struct AppendingClient {
    clerk: GoObject,
    run: Arc<GoRun>,
    ledger: Arc<Mutex<AppendLedger>>,
    number: u32,
}

fn bytes_of(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

impl AppendingClient {
    pub(super) fn new(
        clerk: GoObject,
        run: Arc<GoRun>,
        ledger: Arc<Mutex<AppendLedger>>,
        number: u32,
    ) -> AppendingClient {
        AppendingClient { clerk, run, ledger, number }
    }

    fn begin(&self, key: &str, call: Call) {
        lock(&self.ledger).keys.entry(key.into()).or_default();
        self.run.referee.invoked(self.number, call);
    }

    /// Only the appends of lab 2 have results.
    fn observe(&self, key: &str, value: &str, appended: Option<&str>) {
        let mut ledger = lock(&self.ledger);
        let values = ledger.keys.get_mut(key).filter(|_| self.run.part.lab == Lab::Single);
        if let Some(misfit) = values.and_then(|it| it.observe(value, appended)) {
            self.run.referee.violate(APPEND_RESULT, format!("the append to `{key}` {misfit}"));
        }
    }

    async fn get(&self, key: &str) {
        self.begin(key, Call::Get { key: bytes_of(key) });
        let [text]: [String; 1] = self.clerk.call("Get", json!([key])).await;
        let value = (!text.is_empty()).then(|| bytes_of(&text));
        self.run.referee.returned(self.number, Ok(Reply::Value { value, version: 0 }));
        self.observe(key, &text, None);
    }

    async fn put(&self, key: &str, value: &str) {
        self.begin(key, Call::Put { key: bytes_of(key), value: bytes_of(value) });
        self.clerk.perform("Put", json!([key, value])).await;
        self.run.referee.returned(self.number, Ok(Reply::Written { version: 0 }));
    }

    async fn append(&self, key: &str, value: &str) {
        self.begin(key, Call::Append { key: bytes_of(key), value: bytes_of(value) });
        let mut old = String::new();
        if self.run.part.lab == Lab::Single {
            [old] = self.clerk.call("Append", json!([key, value])).await;
        } else {
            self.clerk.perform("Append", json!([key, value])).await;
        }
        self.run.referee.returned(self.number, Ok(Reply::Written { version: 0 }));
        self.observe(key, &old, Some(value));
    }

    fn unique_value(&self, bytes: u32) -> String {
        let written = &mut lock(&self.ledger).written;
        let count = written.entry(self.number).or_default();
        *count += 1;
        let value = format!("c{}.{count};", self.number);
        value.clone() + &"-".repeat((bytes as usize).saturating_sub(value.len()))
    }
}

impl KeyClient for AppendingClient {
    fn perform<'a>(&'a mut self, op: &'a KeyOp) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match op {
                KeyOp::Get(key) => self.get(key).await,
                KeyOp::Put(key) | KeyOp::PutAt(key, _) => {
                    self.put(key, &self.unique_value(0)).await
                }
                KeyOp::Fill(key, bytes) => self.put(key, &self.unique_value(*bytes)).await,
                KeyOp::Update(key) => self.append(key, &self.unique_value(0)).await,
            }
        })
    }

    /// A get cannot tell an empty value from a missing key, so no client puts one.
    fn put_and_get<'a>(&'a mut self, ExactPut(key, value, _): &'a ExactPut) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if !value.is_empty() {
                self.put(key, value).await;
            }
            self.get(key).await;
        })
    }

    fn read_keys(&mut self) -> BoxFuture<'_, ()> {
        let keys = Vec::from_iter(lock(&self.ledger).keys.keys().cloned());
        Box::pin(async move {
            for key in keys {
                self.get(&key).await;
            }
        })
    }
}

#[test]
fn the_result_of_an_append_is_what_precedes_its_text() {
    let mut values = KeyValues::default();
    assert_eq!(values.observe("a;b;c;", None), None);
    assert_eq!(values.observe("a;", Some("b;")), None);
    assert!(values.observe("a;", Some("c;")).unwrap().contains("the key had \"a;b;\""));
    assert!(KeyValues::default().observe("a;", Some("a;")).is_some());
    let mut values = KeyValues::default();
    assert_eq!(values.observe("", Some("b;")), None);
    assert!(values.observe("a;b;", None).is_some());
}
