//! Shows how to test a protocol that the laboratory does not know: a key/value store on
//! Multi-Paxos. `docs/how-to/test-any-protocol.md` explains the code.
//!
//! ```sh
//! cargo run --release --example multi_paxos -- hunt
//! cargo run --release --example multi_paxos -- hunt --bug ignores-accepted-values
//! ```
//!
//! Each server is a proposer, an acceptor and a learner. Only the acceptor uses the disk. A server
//! that restarts learns the whole log again, so there are no snapshots.

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::persister::{Persister, read_records};
use labrpc::{Event, Rng, Role, lock};
use serde::{Deserialize, Serialize};
use sim::plan::{Client, Fault, Op};
use sim::prelude::*;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PAXOS: Kind = Kind::new("Paxos");
const HEARTBEAT: Duration = Duration::from_millis(100);
const IGNORES_ACCEPTED_VALUES: &str = "ignores-accepted-values";
const LEARNS_TWICE: &str = "learns-twice";

// --- The protocol

/// A multiple of 100 plus the id of the proposer, so that no two servers use the same ballot.
type Ballot = u64;
type Slot = u64;
/// `None` is the no-op with which a new leader fills a gap.
type Decree = Option<ClientCommand>;
type Votes = BTreeMap<Slot, (Ballot, Decree)>;
/// An error of the disk stops the server.
type Handled = Result<(), Box<dyn Error + Send + Sync>>;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum StoreOp {
    Get(String),
    Append(String, String),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct ClientCommand {
    client: NodeId,
    number: u64,
    op: StoreOp,
}

#[derive(Debug, Serialize, Deserialize)]
enum PaxosMessage {
    Request(ClientCommand),
    Response { number: u64, value: Option<String> },
    // Phase 1, once for all slots from `first` on.
    Prepare { ballot: Ballot, first: Slot },
    Promise { ballot: Ballot, votes: Votes },
    // Phase 2, for all open slots. It is also the heartbeat.
    Accept { ballot: Ballot, decrees: Vec<(Slot, Decree)> },
    Accepted { ballot: Ballot, slots: Vec<Slot>, applied: Slot },
    Chosen(Vec<(Slot, Decree)>),
}
use PaxosMessage::*;

fn send(env: &Env, to: &[NodeId], message: &PaxosMessage) {
    let body = Bytes::from(labgob::encode(message).expect("a message is within the limit"));
    to.iter().for_each(|to| env.send(*to, PAXOS, body.clone()));
}

/// The next message and its sender. `None` at the deadline.
async fn receive(env: &Env, deadline: Time) -> Option<(NodeId, PaxosMessage)> {
    let message = futures::select_biased! {
        () = env.sleep_until(deadline).fuse() => return None,
        message = env.recv().fuse() => message,
    };
    Some((message.from, labgob::decode(&message.body).expect("the network changes no message")))
}

/// The durable state. A record on the disk has the same form, with only the new votes.
#[derive(Default, Serialize, Deserialize)]
struct Acceptor {
    promised: Ballot,
    votes: Votes,
}

impl Acceptor {
    fn recover<'a>(records: impl Iterator<Item = &'a [u8]>) -> Result<Acceptor, labgob::Error> {
        let mut acceptor = Acceptor::default();
        for record in records {
            acceptor.merge(labgob::decode(record)?);
        }
        Ok(acceptor)
    }

    fn merge(&mut self, record: Acceptor) {
        self.promised = record.promised;
        self.votes.extend(record.votes);
    }
}

/// What a server does with the ballot that it has promised.
enum Proposer {
    Following,
    Preparing(BTreeMap<NodeId, Votes>),
    /// The slots after the log, each with the servers that have accepted its decree.
    Leading(BTreeMap<Slot, (Decree, NodeSet)>),
}

struct PaxosServer {
    env: Env,
    run: Arc<PaxosRun>,
    rng: Rng,
    disk: Persister,
    acceptor: Acceptor,
    proposer: Proposer,
    /// The time of the next heartbeat or campaign.
    deadline: Time,
    /// The chosen decrees, from slot 1. All of them are applied.
    log: Vec<Decree>,
    store: BTreeMap<String, String>,
    /// The number of each client's last command, so that a retry is not executed twice.
    sessions: BTreeMap<NodeId, u64>,
    /// The ballot, and whether the server leads, so that a plan can aim faults at the leader.
    status: Arc<Mutex<(Term, bool)>>,
}

impl PaxosServer {
    async fn serve(env: Env, run: Arc<PaxosRun>, status: Arc<Mutex<(Term, bool)>>) -> Handled {
        let (disk, records) = Persister::open(env.disk(), &env.id().to_string(), None).await?;
        let mut server = PaxosServer {
            rng: env.rng("timeouts"),
            acceptor: Acceptor::recover(records.iter())?,
            proposer: Proposer::Following,
            deadline: Time::NEVER,
            log: Vec::new(),
            store: BTreeMap::new(),
            sessions: BTreeMap::new(),
            env,
            run,
            disk,
            status,
        };
        server.enter(Proposer::Following, Role::Follower);
        loop {
            match (receive(&server.env, server.deadline).await, &server.proposer) {
                (Some((from, message)), _) => server.handle(from, message).await?,
                (None, Proposer::Leading(_)) => server.propose(),
                (None, _) => server.campaign().await?,
            }
        }
    }

    async fn handle(&mut self, from: NodeId, message: PaxosMessage) -> Handled {
        let (promised, applied) = (self.acceptor.promised, self.log.len() as Slot);
        match (message, &mut self.proposer) {
            (Prepare { ballot, first }, _) if ballot >= promised => {
                self.persist(ballot, Votes::new()).await?;
                let votes = self.acceptor.votes.clone().split_off(&first);
                send(&self.env, &[from], &Promise { ballot, votes });
            }
            (Accept { ballot, decrees }, _) if ballot >= promised => {
                let slots = decrees.iter().map(|(slot, _)| *slot).collect();
                let votes = decrees.into_iter().map(|(slot, decree)| (slot, (ballot, decree)));
                self.persist(ballot, votes.collect()).await?;
                send(&self.env, &[from], &Accepted { ballot, slots, applied });
            }
            (Promise { ballot, votes }, Proposer::Preparing(promises)) if ballot == promised => {
                promises.insert(from, votes);
                if promises.len() >= self.run.plan.majority() as usize {
                    let votes = std::mem::take(promises).into_values().flatten().collect();
                    self.lead(votes);
                }
            }
            (Request(command), Proposer::Leading(open)) => {
                let slot = applied + open.len() as Slot + 1;
                if open.values().all(|(decree, _)| decree.as_ref() != Some(&command)) {
                    open.insert(slot, (Some(command), NodeSet::NONE));
                    self.propose();
                }
            }
            (Accepted { ballot, slots, applied }, Proposer::Leading(open))
                if ballot == promised =>
            {
                for slot in slots {
                    open.entry(slot).and_modify(|(_, voters)| voters.insert(from));
                }
                self.decide();
                let missing = Vec::from_iter((1..).zip(self.log.clone()).skip(applied as usize));
                if !missing.is_empty() {
                    send(&self.env, &[from], &Chosen(missing));
                }
            }
            (Chosen(decrees), Proposer::Following) => {
                for (slot, decree) in decrees {
                    if slot == self.log.len() as Slot + 1 || self.has_bug(LEARNS_TWICE) {
                        self.apply(decree);
                    }
                }
            }
            // The sender retries, or a timeout begins a higher ballot.
            _ => {}
        }
        Ok(())
    }

    /// Makes a promise and votes durable. The ballot of another server makes this one follow.
    async fn persist(&mut self, promised: Ballot, mut votes: Votes) -> Handled {
        votes.retain(|slot, vote| self.acceptor.votes.get(slot) != Some(vote));
        if promised > self.acceptor.promised || !votes.is_empty() {
            let record = Acceptor { promised, votes };
            let bytes = labgob::encode(&record)?;
            self.disk.append_and_sync(std::iter::once(&bytes[..])).await?;
            self.acceptor.merge(record);
        }
        if promised % 100 != u64::from(self.env.id().0) {
            self.enter(Proposer::Following, Role::Follower);
        }
        Ok(())
    }

    fn enter(&mut self, proposer: Proposer, role: Role) {
        self.proposer = proposer;
        self.deadline = self.env.now() + self.rng.duration_between(3 * HEARTBEAT, 6 * HEARTBEAT);
        let status = (Term(self.acceptor.promised), role == Role::Leader);
        if std::mem::replace(&mut *lock(&self.status), status) != status {
            self.env.emit(&Event::Role { role, term: status.0 });
        }
    }

    /// The ballot is durable before it is used, so that no later boot uses it again.
    async fn campaign(&mut self) -> Handled {
        let ballot = (self.acceptor.promised / 100 + 1) * 100 + u64::from(self.env.id().0);
        self.persist(ballot, Votes::new()).await?;
        self.enter(Proposer::Preparing(BTreeMap::new()), Role::Candidate);
        let first = self.log.len() as Slot + 1;
        send(&self.env, &self.run.plan.all_servers(), &Prepare { ballot, first });
        Ok(())
    }

    /// In each slot, the vote with the highest ballot may have been chosen, so it must stay.
    fn lead(&mut self, votes: Vec<(Slot, (Ballot, Decree))>) {
        let last = votes.iter().map(|(slot, _)| *slot).max().unwrap_or(0);
        let open = (self.log.len() as Slot + 1..=last).map(|slot| {
            let votes = votes.iter().filter(|(of, _)| *of == slot).map(|(_, vote)| vote.clone());
            let (_, highest) = votes.max_by_key(|(ballot, _)| *ballot).unwrap_or_default();
            let decree = if self.has_bug(IGNORES_ACCEPTED_VALUES) { None } else { highest };
            (slot, (decree, NodeSet::NONE))
        });
        self.enter(Proposer::Leading(open.collect()), Role::Leader);
        self.propose();
    }

    fn propose(&mut self) {
        let Proposer::Leading(open) = &self.proposer else { return };
        let decrees = open.iter().map(|(slot, (decree, _))| (*slot, decree.clone())).collect();
        let ballot = self.acceptor.promised;
        send(&self.env, &self.run.plan.all_servers(), &Accept { ballot, decrees });
        self.deadline = self.env.now() + HEARTBEAT;
    }

    fn decide(&mut self) {
        while let Proposer::Leading(open) = &mut self.proposer
            && let Some(first) = open.first_entry()
            && first.get().1.len() >= self.run.plan.majority() as usize
        {
            let (decree, _) = first.remove();
            self.apply(decree);
        }
    }

    fn apply(&mut self, decree: Decree) {
        self.log.push(decree.clone());
        let step = LogStep::Applied { slot: Index(self.log.len() as Slot), value: name(&decree) };
        self.run.referee.log_step(&self.env, step);
        let Some(ClientCommand { client, number, op }) = decree else { return };
        let (last, mut value) = (self.sessions.entry(client).or_default(), None);
        match op {
            StoreOp::Get(key) => value = self.store.get(&key).cloned(),
            StoreOp::Append(..) if number <= *last => {}
            StoreOp::Append(key, more) => *self.store.entry(key).or_default() += &more,
        }
        *last = number.max(*last);
        if matches!(self.proposer, Proposer::Leading(_)) {
            send(&self.env, &[client], &Response { number, value });
        }
    }

    fn has_bug(&self, bug: &str) -> bool {
        self.run.plan.bug.as_deref() == Some(bug)
    }
}

// --- The adapter for the laboratory

/// A decree as the checks compare it and the traces show it. Each command has its own name.
fn name(decree: &Decree) -> Bytes {
    decree.as_ref().map_or("no-op".into(), |it| format!("{}.{}", it.client.0, it.number).into())
}

struct MultiPaxos;

impl ReplicatedLog for MultiPaxos {
    fn stored(&self, node: NodeId, disk: &dyn Directory) -> Result<StoredSlots, String> {
        let records = read_records(disk, &node.to_string()).map_err(|why| why.to_string())?;
        let records = records.unwrap_or_default();
        let votes = Acceptor::recover(records.iter()).map_err(|why| why.to_string())?.votes;
        let values = votes.iter().map(|(slot, (_, decree))| (Index(*slot), name(decree)));
        Ok(StoredSlots { compacted: Index(0), values: values.collect() })
    }
}

impl BlackBox for MultiPaxos {
    fn name(&self) -> &'static str {
        "paxos"
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        for op in plan.service_ops() {
            let KvOp::Custom(op) = op else { continue };
            StoreOp::deserialize(op).map_err(|why| format!("invalid operation `{op}`: {why}"))?;
        }
        if plan.groups == 1 { Ok(()) } else { Err("`paxos` supports only one group".into()) }
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        Arc::new(PaxosRun { plan, referee })
    }

    fn checkers(&self, plan: &Plan) -> Vec<Box<dyn RunChecker>> {
        vec![Box::new(LogChecker::new(plan, MultiPaxos))]
    }

    fn describe(&self, _: Kind, _: Direction, body: &[u8]) -> Option<String> {
        labgob::decode::<PaxosMessage>(body).ok().map(|message| format!("{message:?}"))
    }

    fn bugs(&self) -> Vec<BugInfo> {
        let bug = |name, about| BugInfo { name, about, directed: None, classification: None };
        vec![
            bug(IGNORES_ACCEPTED_VALUES, "A new leader fills all open slots with no-ops."),
            bug(LEARNS_TWICE, "A follower appends a chosen value without looking at its slot."),
        ]
    }
}

struct PaxosRun {
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
}

impl BlackBoxRun for PaxosRun {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        let status = Arc::new(Mutex::new((Term(0), false)));
        let server = PaxosServer::serve(env.clone(), self, status.clone());
        env.clone().spawn(async move {
            if let Err(why) = server.await {
                env.halt(&why.to_string()).await;
            }
        });
        Ok(Some(Box::new(move || *lock(&status))))
    }

    fn client(self: Arc<Self>, env: Env, id: u32, servers: Vec<NodeId>) -> Box<dyn BlackBoxClient> {
        Box::new(PaxosClient { env, run: self, id, servers })
    }

    fn verify(self: Arc<Self>, env: Env, id: u32) -> BoxFuture<'static, ()> {
        let client = PaxosClient { env, servers: self.plan.all_servers(), run: self, id };
        Box::pin(async move {
            for key in KEYS {
                client.call(StoreOp::Get(key.into())).await;
            }
        })
    }
}

struct PaxosClient {
    env: Env,
    run: Arc<PaxosRun>,
    id: u32,
    servers: Vec<NodeId>,
}

impl PaxosClient {
    async fn call(&self, op: StoreOp) {
        let call = match op.clone() {
            StoreOp::Get(key) => Call::Get { key: key.into() },
            StoreOp::Append(key, more) => Call::Append { key: key.into(), value: more.into() },
        };
        self.run.referee.invoked(self.id, call);
        let value = self.request(op.clone()).await.map(Bytes::from);
        // Version 0 says that the store has no versions.
        let reply = match op {
            StoreOp::Get(_) => Reply::Value { value, version: 0 },
            StoreOp::Append(..) => Reply::Written { version: 0 },
        };
        self.run.referee.returned(self.id, Ok(reply));
    }

    /// Asks all servers, until a leader responds.
    async fn request(&self, op: StoreOp) -> Option<String> {
        let own = self.env.next_id_in_boot();
        let request = Request(ClientCommand { client: self.env.id(), number: own, op });
        loop {
            send(&self.env, &self.servers, &request);
            match receive(&self.env, self.env.now() + 2 * HEARTBEAT).await {
                Some((_, Response { number, value })) if number == own => return value,
                _ => {}
            }
        }
    }
}

impl BlackBoxClient for PaxosClient {
    fn execute<'a>(&'a mut self, op: &'a serde_json::Value) -> BoxFuture<'a, ()> {
        Box::pin(self.call(StoreOp::deserialize(op).expect("`check_plan` accepts the operation")))
    }
}

// --- The scenarios

const KEYS: [&str; 2] = ["x", "y"];

fn workload(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let (mut plan, rng) = (builder.plan(servers), &mut builder.rng);
    for client in ["a", "b", "c"] {
        let ops = Vec::from_iter((0..12).map(|nth| {
            let key = rng.pick(&KEYS).to_string();
            let ops = [StoreOp::Get(key.clone()), StoreOp::Append(key, format!("{client}{nth} "))];
            let op = KvOp::Custom(serde_json::json!(rng.pick(&ops)));
            Op::Kv { after: SimDuration::millis(rng.below(600)), op }
        }));
        plan.clients.push(Client { talks_to: Selector::All, from: SimDuration::ZERO, ops });
    }
    // The runner cannot compare the states of servers that it does not know.
    plan.final_phase.converge = false;
    plan.sleep(SimDuration::secs(7));
    plan
}

fn swarm(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, rng) = (workload(builder), &mut builder.rng);
    if rng.chance(700_000) {
        plan.net = sim::scenario::unreliable_network();
        plan.net.duplicate = 50_000;
    }
    for _ in 0..rng.in_range(2..=8) {
        let who = rng.pick(&[Selector::Leader, Selector::All.any(2), Selector::All]).clone();
        let (fault, remedy) = match rng.below(4) {
            0 => (Action::Partition(vec![who]), Action::Heal),
            1 => (Action::Pause(who), Action::Resume(Selector::All)),
            kind => (Action::Crash { who, power: kind == 2 }, Action::Restart(Selector::Down)),
        };
        let begin = rng.below(6_000);
        for (at, action) in [(begin, fault), (begin + rng.below(1_500), remedy)] {
            plan.faults.push(Fault { at: SimDuration::millis(at), action });
        }
    }
    plan
}

pub fn suite() -> Suite {
    let scenarios = [
        Scenario::extended("paxos-basic", "Three clients read and append.", workload),
        Scenario::swarm("paxos-swarm", "The same with crashes, partitions and loss.", swarm),
    ];
    Suite::of(Arc::new(BlackBoxUnderTest(MultiPaxos)), scenarios.iter())
}

fn main() -> std::process::ExitCode {
    sim::cli::main(&[suite()])
}
