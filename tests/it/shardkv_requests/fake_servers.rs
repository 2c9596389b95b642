//! Fake servers of the shard controller (1 to 3) and of the groups (11 to 13, 21 and 22). They have
//! no state: a script chooses each response. All times are in milliseconds since the start.

use crate::world::controller::masters;
use futures::channel::oneshot;
use labrpc::sim::{
    BootFn, DiskConditions, DurationRange, EventTime, NetConditions, Observed, Observer, RunLimits,
    Setup, SimCommand, SimHandle, View, run as simulate,
};
use labrpc::{Env, Event, Index, NodeId, Time};
use shardlab::rsm::{Request, Response};
use shardlab::shardkv::{GroupAnswer, GroupCommand, GroupQuery, GroupReply};
use shardlab::shardmaster::{
    ConfigNum, GroupId, MasterCommand, MasterQuery, MasterReply, ShardConfig,
};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const SHARDS: u32 = 6;

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RequestKind {
    Register,
    LatestConfig,
    Config(u64),
    Write,
    Get,
    Status,
    /// The keys of this shard.
    Scan(u32),
    /// With the limit of keys.
    List(u64),
    /// The piece of this shard at this offset.
    Pull(u32, u64),
    /// The deletion of the frozen copy of this shard.
    Delete(u32),
}

/// The time at which a request arrived, the server that received it, and its kind.
pub type Arrival = (u64, u32, RequestKind);

/// What a server does with a request.
pub enum Reaction {
    Silence,
    /// Responds after this delay.
    After(u64, Vec<u8>),
}

impl Reaction {
    pub fn respond(response: Response<GroupReply, GroupAnswer>) -> Reaction {
        Reaction::After(0, labgob::encode(&response).unwrap())
    }

    pub fn answer(answer: GroupAnswer) -> Reaction {
        Reaction::respond(Response::Read { index: Index(1), answer })
    }

    pub fn config(answer: ShardConfig) -> Reaction {
        let response = Response::<MasterReply, _>::Read { index: Index(1), answer };
        Reaction::After(0, labgob::encode(&response).unwrap())
    }

    pub fn delayed(self, delay: u64) -> Reaction {
        match self {
            Reaction::Silence => Reaction::Silence,
            Reaction::After(_, body) => Reaction::After(delay, body),
        }
    }
}

/// What happened in a run.
pub struct Transcript<T> {
    pub outcome: T,
    pub arrivals: Vec<Arrival>,
    pub events: Vec<Event>,
}

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Rounds, because every step of a task takes some nanoseconds.
pub fn millis_since(start: Time, env: &Env) -> u64 {
    (env.now().since(start) + Duration::from_micros(500)).as_millis() as u64
}

/// A configuration in which one group owns all shards. Group 1 has servers 11 and 12, and group 2
/// has 21 and 22.
pub fn owned_by(owner: u64, num: u64) -> ShardConfig {
    let group = |id: u32| (GroupId(id.into()), vec![NodeId(id * 10 + 1), NodeId(id * 10 + 2)]);
    ShardConfig {
        num: ConfigNum(num),
        shards: vec![Some(GroupId(owner)); SHARDS as usize],
        groups: [group(1), group(2)].into(),
    }
}

fn kind_of(server: NodeId, body: &[u8]) -> RequestKind {
    if masters().contains(&server) {
        return match labgob::decode::<Request<MasterCommand, MasterQuery>>(body).unwrap() {
            Request::Register { .. } => RequestKind::Register,
            Request::Query(MasterQuery(None)) => RequestKind::LatestConfig,
            Request::Query(MasterQuery(Some(num))) => RequestKind::Config(num.0),
            other => panic!("the controller received {other:?}"),
        };
    }
    match labgob::decode::<Request<GroupCommand, GroupQuery>>(body).unwrap() {
        Request::Operate { .. } => RequestKind::Write,
        Request::Query(GroupQuery::Get { .. }) | Request::ReplicaQuery { .. } => RequestKind::Get,
        Request::Query(GroupQuery::Status) => RequestKind::Status,
        Request::Query(GroupQuery::Scan { shard, .. }) => RequestKind::Scan(shard.0),
        Request::Query(GroupQuery::List { query, .. }) => RequestKind::List(query.limit),
        Request::Query(GroupQuery::Pull { shard, offset, .. }) => {
            RequestKind::Pull(shard.0, offset)
        }
        Request::ApplyIdempotent(GroupCommand::DeleteFrozenCopy { shard, .. }) => {
            RequestKind::Delete(shard.0)
        }
        other => panic!("a group received {other:?}"),
    }
}

async fn serve(env: Env, script: Arc<impl Fn(Arrival) -> Reaction>) {
    let start = env.now();
    loop {
        let request = env.accept().await;
        let arrival = (millis_since(start, &env), env.id().0, kind_of(env.id(), &request.body));
        if let Reaction::After(delay, body) = script(arrival) {
            let server = env.clone();
            env.spawn(async move {
                server.sleep(ms(delay)).await;
                server.reply(&request, body);
            });
        }
    }
}

fn boot(lab: &SimHandle, node: u32, booter: BootFn) {
    let node = NodeId(node);
    lab.add_node(node, DiskConditions::default(), booter);
    lab.execute(SimCommand::Boot { node });
}

struct EventRecorder(Arc<Mutex<Vec<Event>>>);

impl Observer for EventRecorder {
    fn observe(
        &mut self,
        _: EventTime,
        seen: &Observed<'_>,
        _: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        if let Observed::Emitted { event, .. } = seen {
            self.0.lock().unwrap().push((*event).clone());
        }
    }
}

/// Executes `work` on a node of its own, while the servers follow `script`.
pub fn run_against<T, F>(
    script: impl Fn(Arrival) -> Reaction + Send + Sync + 'static,
    work: impl FnOnce(Env) -> F + Send + 'static,
) -> Transcript<T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let (arrivals, events) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Mutex::new(Vec::new())));
    let (record, observer) = (arrivals.clone(), Box::new(EventRecorder(events.clone())));
    let script = Arc::new(move |arrival: Arrival| {
        record.lock().unwrap().push(arrival);
        script(arrival)
    });
    let main = move |lab: SimHandle| async move {
        for node in [1, 2, 3, 11, 12, 13, 21, 22] {
            let script = script.clone();
            boot(&lab, node, Arc::new(move |env| Box::pin(serve(env, script.clone()))));
        }
        let (done, outcome) = oneshot::channel();
        let once = Mutex::new(Some((work, done)));
        let booter: BootFn = Arc::new(move |env| {
            let (work, done) = once.lock().unwrap().take().expect("the node boots once");
            Box::pin(async move { _ = done.send(work(env).await) })
        });
        boot(&lab, 30, booter);
        outcome.await.expect("the work ends")
    };
    let thread = std::thread::spawn(move || {
        let net = NetConditions { delay: DurationRange::ZERO, ..NetConditions::default() };
        let setup = Setup { seed: 1, schedule: 1, net, limits: RunLimits::default(), observer };
        simulate(setup, main).outcome.unwrap_or_else(|ending| panic!("{ending:?}"))
    });
    let outcome = thread.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload));
    let (arrivals, events) = (arrivals.lock().unwrap().clone(), events.lock().unwrap().clone());
    Transcript { outcome, arrivals, events }
}
