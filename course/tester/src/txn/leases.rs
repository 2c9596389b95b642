//! A run of the store with leases.
//!
//! The checker for linearizability judges a range query key by key. So this file adds a check that
//! the keys were read at one instant.

use super::StoreRequest;
use crate::common::PartUnderTest;
use crate::workload::{JudgedClerk, KvJudge, MaybePolicy, boot_raft, parse};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::{NodeId, lock};
use serde_json::Value;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::txn::{RangeClerk, RangeEntries, RangeQuery};
use sim::history::{Call, Reply};
use sim::oracle::{CheckInfo, runner_check};
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

pub const RANGE_ATOMIC: CheckInfo = CheckInfo::external(
    "range-atomic",
    "A range query reads all its keys at one instant: if it shows a put, it shows each put that \
     had completed before this put began",
    "Herlihy and Wing, Linearizability (1990); the course, part 5D",
    "Even if each entry in the result is recent enough, the entries may never have existed at the \
     same time. Find the answers from which the result was made.",
);

type KeyVersions = BTreeMap<String, Version>;

/// Which versions of keys are older than which others.
#[derive(Default)]
struct VersionOrder {
    /// The latest version of each key that a client has seen.
    known: KeyVersions,
    /// For a key and a version: `known` when the first put began that could create this version.
    older: BTreeMap<(String, Version), KeyVersions>,
}

impl VersionOrder {
    fn observe(&mut self, key: &str, version: Version) {
        let known = self.known.entry(key.into()).or_default();
        *known = version.max(*known);
    }

    /// Explains why the entries cannot come from one state. `covers`: whether the query has read
    /// this key, if only as missing.
    fn find_tear(&self, entries: &RangeEntries, covers: impl Fn(&str) -> bool) -> Option<String> {
        let shown = |key: &str| shown_version(entries, key);
        entries.iter().find_map(|(key, _, version)| {
            let mut older = self.older.get(&(key.clone(), *version))?.iter();
            let (stale, known) = older.find(|(key, known)| covers(key) && shown(key) < **known)?;
            Some(format!(
                "`{stale}` with version {} and `{key}` with version {version}, but `{stale}` had \
                 version {known} before that put of `{key}` began",
                shown(stale)
            ))
        })
    }
}

/// The version of a key in the result of a range query, or 0.
fn shown_version(entries: &RangeEntries, key: &str) -> Version {
    entries.iter().find(|(other, ..)| other == key).map_or(0, |(.., version)| *version)
}

pub struct LeaseRun {
    under_test: PartUnderTest,
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
    judge: Arc<KvJudge>,
    versions: Mutex<VersionOrder>,
}

impl LeaseRun {
    pub fn new(under_test: PartUnderTest, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> LeaseRun {
        let judge = KvJudge::new(referee.clone(), MaybePolicy::AfterRetry);
        LeaseRun { under_test, plan, referee, judge, versions: Mutex::default() }
    }

    fn new_client(self: Arc<Self>, node: labrpc::Env, number: u32, to: &[NodeId]) -> LeaseClient {
        let env = self.under_test.service_env(node, &self.plan, &*self.referee);
        let new_clerk = |env| (self.under_test.submission.leased_kv_clerk)(env, to.to_vec());
        let keys = self.judge.clerk(number, &env, |env| {
            Box::new(VersionRecorder { run: self.clone(), inner: new_clerk(env) })
        });
        LeaseClient { ranges: new_clerk(env), run: self, number, keys }
    }
}

impl BlackBoxRun for LeaseRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        let env = self.under_test.service_env(node, &self.plan, &*self.referee);
        let (link, probe) =
            boot_raft(&self.under_test, &env, &self.plan.all_servers(), &self.plan)?;
        (self.under_test.submission.serve_leased_kv)(env, link);
        Ok(Some(probe))
    }

    fn client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        Box::new(self.new_client(node, number, &servers))
    }

    fn verify(self: Arc<Self>, node: labrpc::Env, number: u32) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let servers = self.plan.all_servers();
            let mut client = self.new_client(node, number, &servers);
            client.keys.read_all().await;
            client.range(&RangeQuery { prefix: String::new(), after: None, limit: 1_000 }).await;
        })
    }
}

/// Passes gets and puts on to a clerk, and records the order of their versions.
struct VersionRecorder {
    run: Arc<LeaseRun>,
    inner: Box<dyn RangeClerk>,
}

impl KvClerk for VersionRecorder {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move {
            let (value, version) = self.inner.get(key).await?;
            lock(&self.run.versions).observe(key, version);
            Some((value, version))
        })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            let created = version.saturating_add(1);
            {
                let VersionOrder { known, older } = &mut *lock(&self.run.versions);
                older.entry((key.into(), created)).or_insert_with(|| known.clone());
            }
            self.inner.put(key, value, version).await?;
            lock(&self.run.versions).observe(key, created);
            Ok(())
        })
    }
}

struct LeaseClient {
    run: Arc<LeaseRun>,
    number: u32,
    keys: JudgedClerk,
    /// A second clerk, because the judge owns the first.
    ranges: Box<dyn RangeClerk>,
}

impl LeaseClient {
    async fn range(&mut self, query: &RangeQuery) {
        let referee = &self.run.referee;
        let client = self.number;
        let bytes = |text: &String| Bytes::from(text.clone());
        let prefix = bytes(&query.prefix);
        let after = query.after.as_ref().map(bytes);
        referee.invoked(client, Call::Scan { prefix, limit: query.limit, after });
        let before = lock(&self.run.versions).known.clone();
        let entries = self.ranges.range(query).await;
        let is_full = entries.len() >= query.limit as usize;
        let last = entries.last().filter(|_| is_full).map(|(key, ..)| key.as_str());
        let is_selected = |key: &str| {
            key.starts_with(&query.prefix) && query.after.as_deref().is_none_or(|after| key > after)
        };
        let covers = |key: &str| is_selected(key) && last.is_none_or(|last| key <= last);
        let mut versions = lock(&self.run.versions);
        // A full result says nothing about later keys. A history expresses that with `more`, which
        // needs a later key that a client has tried to create.
        let mut created = versions.older.keys().filter(|(_, version)| *version == 1);
        let more = created.any(|(key, _)| is_selected(key) && !covers(key));
        let items = entries.iter().map(|(key, value, at)| (bytes(key), bytes(value), *at));
        referee.returned(client, Ok(Reply::Entries { items: items.collect(), more, index: 0 }));
        // In a history, version 0 means that the version is unknown.
        if let Some((key, ..)) = entries.iter().find(|(.., version)| *version == 0) {
            let detail = format!("client {client} read a value of `{key}` with version 0");
            return referee.violate(runner_check("linearizability"), detail);
        }
        // A version that was already stale before the query is for the check of linearizability.
        let was_fresh = |key: &str| shown_version(&entries, key) >= *before.get(key).unwrap_or(&0);
        if let Some(tear) = versions.find_tear(&entries, |key| covers(key) && was_fresh(key)) {
            referee.violate(&RANGE_ATOMIC, format!("a range of client {client} has {tear}"));
        }
        entries.iter().for_each(|(key, _, version)| versions.observe(key, *version));
    }
}

impl BlackBoxClient for LeaseClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match parse(op) {
                StoreRequest::Key(op) => self.keys.run(&op).await,
                StoreRequest::Range(query) => self.range(&query).await,
                StoreRequest::Txn(_) => unreachable!("the plan has no transactions"),
            }
        })
    }
}
