//! What the black boxes with a key/value service share: operations, their checks, and a load.
//!
//! The checker for linearizability ignores a refused put, and accepts anything for a put whose
//! outcome is unknown. A service that refuses everything would satisfy it. So a [`KvJudge`] also
//! checks that each error has a reason.

use crate::common::{PartUnderTest, raft_config};
use crate::exact_put::ExactPut;
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use labrpc::sim::{NetConditions, SimDuration};
use labrpc::{NodeId, lock};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shardlab_labs::Env;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::raft::RaftNode;
use shardlab_labs::rsm::RaftLink;
use sim::history::{Call, Expect, Reply};
use sim::oracle::CheckInfo;
use sim::plan::{Action, Client, KvOp, Op, Plan, Selector, Step};
use sim::scenario::PlanBuilder;
use sim::system::black_box::{BlackBoxClient, LeaderProbe, Referee};
use sim::system::kv::CallError;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

/// The check of a [`KvJudge`]. A black box that uses one lists this among its checks.
pub const ERROR_JUSTIFIED: CheckInfo = CheckInfo::external(
    "error-justified",
    "A put ends with `NoKey` only if the key is missing, with `Version` only if the key has \
     another version, and with `Maybe` only if a retransmission was refused",
    "the course, lab 2: versioned puts",
    "Find each attempt at this put, and compare the answers of the servers with what the clerk has \
     returned. A refused first attempt has certainly failed, but a refused retry may follow an \
     attempt that has succeeded.",
);

/// The largest value of a plan, in bytes.
const MAX_VALUE_BYTES: u32 = 1 << 20;

/// An operation of a client in a plan. The client chooses a unique value for each put.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum KeyOp {
    /// Read a key.
    Get(String),
    /// Put with the version that this client has seen last, or 0.
    Put(String),
    /// Put with this version.
    PutAt(String, u32),
    /// Read the version and put, until a put is not refused.
    Update(String),
    /// Like `Update`, with a value of this many bytes.
    Fill(String, u32),
}

impl KeyOp {
    /// Checks the size of the value.
    ///
    /// # Errors
    /// The value is too large.
    pub fn check(&self) -> Result<(), String> {
        match self {
            KeyOp::Fill(_, bytes) if *bytes > MAX_VALUE_BYTES => {
                Err(format!("`fill` has {bytes} bytes: use at most {MAX_VALUE_BYTES}"))
            }
            _ => Ok(()),
        }
    }
}

/// An operation of a black box, as a plan stores it.
///
/// # Panics
/// If the operation has no form in JSON.
pub fn custom(op: &impl Serialize) -> KvOp {
    KvOp::Custom(serde_json::to_value(op).expect("an operation serializes to JSON"))
}

/// Decodes an operation of a plan that has passed [`ops_of`].
///
/// # Panics
/// If the operation is not a `T`.
pub fn parse<T: DeserializeOwned>(op: &Value) -> T {
    T::deserialize(op).expect("the plan fits the system under test")
}

/// Decodes all custom operations of a plan.
///
/// # Errors
/// The first operation that is not a `T`.
pub fn ops_of<T: DeserializeOwned>(plan: &Plan) -> Result<Vec<T>, String> {
    let decode = |op: &KvOp| match op {
        KvOp::Custom(op) => T::deserialize(op).map_err(|why| format!("cannot run `{op}`: {why}")),
        _ => Err(format!("the clients of `{}` have only `custom` operations", plan.suite)),
    };
    plan.service_ops().into_iter().map(decode).collect()
}

/// An empty plan for a black box.
pub fn black_box_plan(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan(servers);
    plan.final_phase.converge = false;
    plan.knobs.noop = false;
    plan
}

/// A client that may contact all servers, and runs these operations without pauses.
pub fn client_with<T: Serialize>(ops: impl IntoIterator<Item = T>) -> Client {
    let ops = ops.into_iter().map(|op| Op::Kv { after: SimDuration::ZERO, op: custom(&op) });
    Client { talks_to: Selector::All, from: SimDuration::ZERO, ops: ops.collect() }
}

/// Clients that read and write the keys `k0`, `k1`, ... at random.
#[derive(Clone, Copy, Debug)]
pub struct KeyLoad {
    /// The number of clients.
    pub clients: u32,
    /// The number of operations of each client.
    pub ops: u32,
    /// The number of keys.
    pub keys: u32,
    /// The longest pause before an operation.
    pub pause: SimDuration,
}

impl KeyLoad {
    /// Draws the clients. Half of the operations are updates, the others are gets and puts.
    pub fn draw(self, builder: &mut PlanBuilder) -> Vec<Client> {
        let rng = &mut builder.rng;
        let mut draw_op = || {
            let key = format!("k{}", rng.below(self.keys.into()));
            let kinds = [KeyOp::Get, KeyOp::Put, KeyOp::Update, KeyOp::Update];
            let op = rng.pick(&kinds)(key);
            let after = SimDuration::millis(rng.in_range(0..=self.pause.0.as_millis() as u64));
            Op::Kv { after, op: custom(&op) }
        };
        let client = |_| {
            let ops = (0..self.ops).map(|_| draw_op()).collect();
            Client { talks_to: Selector::All, from: SimDuration::ZERO, ops }
        };
        (0..self.clients).map(client).collect()
    }
}

/// Starts the Raft of a submission on a server of a group. The limit of the log is the knob
/// `snapshot_bytes`.
///
/// # Errors
/// The disk has failed.
pub fn boot_raft(
    under_test: &PartUnderTest,
    env: &Env,
    group: &[NodeId],
    plan: &Plan,
) -> Result<(RaftLink, LeaderProbe), String> {
    let config = raft_config(env.me(), group, &plan.knobs);
    let (raft, applies) = RaftNode::boot_for_tester(env, config, under_test.submission.new_raft)?;
    let probed = raft.clone();
    let max_log_bytes = plan.knobs.snapshot_bytes.map(u64::from);
    Ok((RaftLink { raft, applies, max_log_bytes }, Box::new(move || probed.state())))
}

/// Rejects a network that duplicates messages. A clerk could then receive the refusal of a copy of
/// its first attempt, and would have no way to know that the put has succeeded.
///
/// # Errors
/// The network of the plan duplicates messages.
pub fn check_no_duplicates(plan: &Plan) -> Result<(), String> {
    match plan.net.duplicate {
        0 => Ok(()),
        _ => Err("versioned puts need a network without duplicates: set `duplicate` to 0".into()),
    }
}

/// Whether a plan has no fault: each message arrives once and soon, and no server is disturbed.
pub fn is_fault_free(plan: &Plan) -> bool {
    fn is_harmless(step: &Step) -> bool {
        match step {
            Step::Do(Action::Invoke { .. } | Action::Bind { .. } | Action::Count(_)) => true,
            Step::Do(_) => false,
            Step::Repeat { steps, .. } => steps.iter().all(is_harmless),
            _ => true,
        }
    }
    let good = NetConditions::default();
    plan.net.delay.max <= good.delay.max
        && plan.net == NetConditions { delay: plan.net.delay, ..good }
        && plan.disk == Default::default()
        && (plan.faults.is_empty() && plan.triggers.is_empty() && plan.clocks.is_empty())
        && plan.script.iter().all(is_harmless)
}

/// When a put may end with [`PutError::Maybe`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MaybePolicy {
    /// Never: there is one server, and no fault.
    Never,
    /// After several calls, and only if another put explains the refusal. There is no fault, but a
    /// clerk cannot know that a server that does not lead has dropped its request.
    AfterRedirect,
    /// After several calls.
    AfterRetry,
}

/// What the operations so far prove about a key.
#[derive(Default)]
struct KeyFacts {
    /// The key has at least this version.
    floor: Version,
    /// The failed put that proves `floor`, if no reply has shown this version.
    proof: Option<String>,
    /// By the version that they replace: how many puts have taken effect, or still may.
    live_puts: BTreeMap<Version, u32>,
    /// Whether a put has ended with `Maybe`.
    has_maybe: bool,
}

impl KeyFacts {
    fn observe(&mut self, version: Version) {
        if version >= self.floor {
            (self.floor, self.proof) = (version, None);
        }
    }
}

/// Records the key/value operations of one run, and checks their errors.
pub struct KvJudge {
    referee: Arc<dyn Referee>,
    /// `None`: a put may always end with `Maybe`.
    policy: Option<MaybePolicy>,
    keys: Mutex<BTreeMap<String, KeyFacts>>,
}

impl KvJudge {
    /// A judge for one run. All puts of a key must go through its clerks.
    pub fn new(referee: Arc<dyn Referee>, policy: MaybePolicy) -> Arc<KvJudge> {
        Arc::new(KvJudge { referee, policy: Some(policy), keys: Mutex::default() })
    }

    pub(crate) fn accepting_any_maybe(referee: Arc<dyn Referee>) -> Arc<KvJudge> {
        Arc::new(KvJudge { referee, policy: None, keys: Mutex::default() })
    }

    /// Wraps the clerk of a client. `new_clerk` gets `env` with a gate that counts calls.
    pub fn clerk(
        self: &Arc<Self>,
        number: u32,
        env: &Env,
        new_clerk: impl FnOnce(Env) -> Box<dyn KvClerk>,
    ) -> JudgedClerk {
        let calls = Arc::new(AtomicU32::new(0));
        let counter = calls.clone();
        let inner = new_clerk(env.with_gate(Arc::new(move |_, _| {
            counter.fetch_add(1, Ordering::Relaxed);
            Box::pin(future::ready(true))
        })));
        JudgedClerk { judge: self.clone(), number, inner, calls, seen: BTreeMap::new(), values: 0 }
    }

    /// Even a service that may always answer `Maybe` must sometimes write. All keys have been read.
    fn check_effect(&self) {
        const ENOUGH_PUTS: u32 = 5;
        let keys = lock(&self.keys);
        let puts: u32 = keys.values().filter_map(|facts| facts.live_puts.get(&0)).sum();
        if self.policy.is_none() && puts >= ENOUGH_PUTS && keys.values().all(|it| it.floor == 0) {
            let detail = format!("{puts} puts have ended with `Maybe`, and none had an effect");
            self.referee.violate(&ERROR_JUSTIFIED, detail);
        }
    }

    /// The number of puts that have taken effect, if none has ended with `Maybe`.
    pub(crate) fn writes_without_maybe(&self) -> Option<Version> {
        lock(&self.keys).values().map(|it| (!it.has_maybe).then_some(it.floor)).sum()
    }

    fn with_key<T>(&self, key: &str, action: impl FnOnce(&mut KeyFacts) -> T) -> T {
        action(lock(&self.keys).entry(key.into()).or_default())
    }

    /// Returns why a put cannot have ended with its error.
    fn refute(&self, put: &FailedPut<'_>, facts: &mut KeyFacts) -> Option<String> {
        let FailedPut { version, floor, error, calls, .. } = *put;
        facts.has_maybe |= error == PutError::Maybe;
        let live = facts.live_puts.entry(version).or_default();
        let has_rival = *live > 1;
        *live -= u32::from(error != PutError::Maybe);
        let may_exist = facts.live_puts.get(&0).is_some_and(|puts| *puts > 0);
        let explains_itself =
            error == PutError::Maybe && self.policy == Some(MaybePolicy::AfterRetry);
        Some(match error {
            PutError::NoKey if version == 0 => "version 0 creates a key".into(),
            PutError::NoKey if floor > 0 => format!("the key already had version {floor}"),
            PutError::NoKey => return None,
            PutError::Maybe if self.policy.is_none() => return None,
            PutError::Maybe if self.policy == Some(MaybePolicy::Never) => {
                "no message was lost".into()
            }
            PutError::Maybe if calls < 2 => "the clerk has not sent it twice".into(),
            _ if version > 0 && !may_exist => "the key does not exist".into(),
            _ if floor != version => return None,
            _ if !has_rival && !explains_itself => {
                "the key had this version, and no other put has replaced it".into()
            }
            // The key had the version before the put, so the refusal shows a later one.
            _ => {
                if facts.floor == version {
                    (facts.floor, facts.proof) = (version + 1, Some(put.to_string()));
                }
                return None;
            }
        })
    }
}

/// A put that has ended with an error.
struct FailedPut<'a> {
    client: u32,
    key: &'a str,
    version: Version,
    /// The key had at least this version before the put.
    floor: Version,
    error: PutError,
    calls: u32,
}

impl std::fmt::Display for FailedPut<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let FailedPut { client, key, version, error, .. } = self;
        write!(f, "client {client} got `{error:?}` for a put of `{key}` with version {version}")
    }
}

/// A clerk of a submission whose operations are recorded and checked.
pub struct JudgedClerk {
    judge: Arc<KvJudge>,
    number: u32,
    inner: Box<dyn KvClerk>,
    calls: Arc<AtomicU32>,
    /// The latest version of each key that this client knows.
    seen: BTreeMap<String, Version>,
    values: u32,
}

impl JudgedClerk {
    /// Executes an operation of a plan.
    pub async fn run(&mut self, op: &KeyOp) {
        match op {
            KeyOp::Get(key) => _ = self.get(key).await,
            KeyOp::Put(key) => {
                let version = self.seen.get(key).copied().unwrap_or(0);
                _ = self.put_unique(key, version, 0).await;
            }
            KeyOp::PutAt(key, version) => _ = self.put_unique(key, (*version).into(), 0).await,
            KeyOp::Update(key) => self.update(key, 0).await,
            KeyOp::Fill(key, bytes) => self.update(key, *bytes).await,
        }
    }

    /// Puts, and then reads what the put has left.
    pub(crate) async fn put_and_get(&mut self, ExactPut(key, value, version): &ExactPut) {
        _ = self.put(key, value, (*version).into()).await;
        self.get(key).await;
    }

    /// Reads each key that a client has used. For the last step of a run.
    pub async fn read_all(&mut self) {
        let keys: Vec<String> = lock(&self.judge.keys).keys().cloned().collect();
        for key in keys {
            self.get(&key).await;
        }
        self.judge.check_effect();
    }

    async fn update(&mut self, key: &str, bytes: u32) {
        loop {
            let version = self.get(key).await.map_or(0, |(_, version)| version);
            if let Ok(()) | Err(PutError::Maybe) = self.put_unique(key, version, bytes).await {
                return;
            }
        }
    }

    async fn put_unique(&mut self, key: &str, at: Version, bytes: u32) -> Result<(), PutError> {
        self.values += 1;
        let mut value = format!("c{}.{}", self.number, self.values);
        value += &"-".repeat((bytes as usize).saturating_sub(value.len()));
        self.put(key, &value, at).await
    }
}

fn bytes_of(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

impl KvClerk for JudgedClerk {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move {
            let judge = &self.judge;
            let client = self.number;
            let (floor, proof) = judge.with_key(key, |facts| (facts.floor, facts.proof.clone()));
            judge.referee.invoked(client, Call::Get { key: bytes_of(key) });
            let found = self.inner.get(key).await;
            let value = found.as_ref().map(|(value, _)| bytes_of(value));
            let version = found.as_ref().map_or(0, |(_, version)| *version);
            judge.referee.returned(client, Ok(Reply::Value { value, version }));
            // In a history, version 0 means that the version is unknown.
            if found.is_some() && version == 0 {
                let detail = format!("client {client} read a value of `{key}` with version 0");
                judge.referee.violate(sim::oracle::runner_check("linearizability"), detail);
            }
            if let Some(proof) = proof.filter(|_| version + 1 == floor) {
                let detail = format!("{proof}, but client {client} read this version afterwards");
                judge.referee.violate(&ERROR_JUSTIFIED, detail);
            }
            judge.with_key(key, |facts| facts.observe(version));
            self.seen.insert(key.into(), version);
            found
        })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            let judge = &self.judge;
            let client = self.number;
            let floor = judge.with_key(key, |facts| {
                *facts.live_puts.entry(version).or_default() += 1;
                facts.floor
            });
            let expect = Expect::Version(version);
            let call = Call::Cas { key: bytes_of(key), expect, value: bytes_of(value) };
            judge.referee.invoked(client, call);
            self.calls.store(0, Ordering::Relaxed);
            let result = self.inner.put(key, value, version).await;
            let Err(error) = result else {
                let version = version.saturating_add(1);
                judge.referee.returned(client, Ok(Reply::Written { version }));
                judge.with_key(key, |facts| facts.observe(version));
                self.seen.insert(key.into(), version);
                return result;
            };
            let outcome =
                if error == PutError::Maybe { CallError::Unknown } else { CallError::Refused };
            judge.referee.returned(client, Err(outcome));
            let calls = self.calls.load(Ordering::Relaxed);
            let put = FailedPut { client, key, version, floor, error, calls };
            if let Some(why) = judge.with_key(key, |facts| judge.refute(&put, facts)) {
                judge.referee.violate(&ERROR_JUSTIFIED, format!("{put}, but {why}"));
            }
            result
        })
    }
}

/// For black boxes whose operations are all of the type [`KeyOp`].
impl BlackBoxClient for JudgedClerk {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move { self.run(&parse(op)).await })
    }
}
