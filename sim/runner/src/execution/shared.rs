//! State that the tasks of the runner share: the script, timed faults, triggers, services and
//! clients.

use super::administrator::TargetVoters;
use super::lock_delays::DelayEnds;
use super::probes::Probes;
use super::servers::Started;
use crate::monitor::Monitored;
use labrpc::sim::{DurationRange, NodeSet, SimCommand, SimHandle};
use labrpc::{NodeId, Reseed, Rng, Term, Time, lock};
use sim_model::plan::{KvOp, Plan};
use sim_model::system::{System, SystemOptions};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use std::time::Duration;

/// Returns the term of a server, and whether the server believes that it leads.
type RoleProbe = Arc<dyn Fn() -> (Term, bool) + Send + Sync>;

/// Operations that the plan requests from a client.
#[derive(Default)]
struct Requests {
    queue: VecDeque<KvOp>,
    finished: u32,
    /// Set while the client waits for a request.
    idle: Option<Waker>,
}

/// The state of a run that its tasks share.
pub struct Shared {
    pub plan: Arc<Plan>,
    pub system: System,
    /// The options of `system`, kept here because building them allocates.
    pub options: SystemOptions,
    /// The servers that plans can select as leaders.
    pub roles: Started<RoleProbe>,
    /// How long the services of some servers take to apply an entry. Overrides `Knobs::apply_lag`.
    apply_delays: Mutex<BTreeMap<NodeId, DurationRange>>,
    pub(super) delay_ends: DelayEnds,
    clients_must_stop: AtomicBool,
    /// No client begins its next operation before this virtual time, in nanoseconds.
    clients_pause_until: AtomicU64,
    /// Clients that have not completed all their operations in the plan.
    busy_clients: Mutex<BTreeSet<u32>>,
    busy_operators: AtomicU32,
    /// The operators whose last membership change has failed, and whether they may repeat it now.
    pub(super) unfinished_changes: AtomicU32,
    pub(super) changes_resume: AtomicBool,
    triggers_disarmed: AtomicBool,
    /// Timed faults that have not happened yet.
    faults_left: AtomicU32,
    /// By client number. Element 0 is unused.
    requests: Mutex<Vec<Requests>>,
    /// The number of operations of clients that failed, and a description of the latest one.
    failures: Mutex<(u32, String)>,
    /// The age that the latest stale read has stated.
    latest_age: Mutex<Option<Duration>>,
    unreached: Mutex<Vec<String>>,
    pub target_voters: TargetVoters,
    pub(crate) probes: Probes,
    /// Signals the fork, if the run has one that redraws the plan.
    pub redraw: Option<Reseed>,
}

impl Shared {
    pub fn new(system: System, plan: Arc<Plan>, redraw: Option<Reseed>) -> Shared {
        Shared {
            busy_operators: AtomicU32::new(plan.operators.len() as u32),
            unfinished_changes: AtomicU32::new(0),
            changes_resume: AtomicBool::new(false),
            redraw,
            options: system.options(),
            system,
            roles: Started::new(plan.server_count()),
            apply_delays: Mutex::new(BTreeMap::new()),
            delay_ends: DelayEnds::default(),
            clients_must_stop: AtomicBool::new(false),
            clients_pause_until: AtomicU64::new(0),
            busy_clients: Mutex::default(),
            triggers_disarmed: AtomicBool::new(false),
            faults_left: AtomicU32::new(0),
            requests: Mutex::new((0..=plan.clients.len()).map(|_| Requests::default()).collect()),
            failures: Mutex::default(),
            latest_age: Mutex::default(),
            unreached: Mutex::new(Vec::new()),
            target_voters: TargetVoters::default(),
            probes: Probes::default(),
            plan,
        }
    }

    /// The random stream for choices that the plan leaves to the run.
    pub fn rng(&self, purpose: &str) -> Rng {
        Rng::new(self.plan.seed, purpose).following(self.redraw.clone())
    }

    /// Whether the run has passed a fork that redraws the plan.
    pub fn is_redrawn(&self) -> bool {
        self.redraw.as_ref().and_then(Reseed::salt).is_some()
    }

    // --- planned situations that did not occur

    /// Adds a situation that did not occur. Duplicates are ignored.
    pub fn add_unreached(&self, what: String) {
        let mut unreached = lock(&self.unreached);
        if !unreached.contains(&what) {
            unreached.push(what);
        }
    }

    pub fn take_unreached(&self) -> Vec<String> {
        std::mem::take(&mut *lock(&self.unreached))
    }

    // --- servers

    /// Returns how long the service of a server takes to apply an entry.
    pub fn apply_delay(&self, node: NodeId) -> DurationRange {
        lock(&self.apply_delays).get(&node).copied().unwrap_or(self.plan.knobs.apply_lag)
    }

    /// Sets how long the service of a server takes to apply an entry. `None` restores
    /// `Knobs::apply_lag`.
    pub fn set_apply_delay(&self, node: NodeId, delay: Option<DurationRange>) {
        match delay {
            Some(delay) => _ = lock(&self.apply_delays).insert(node, delay),
            None => _ = lock(&self.apply_delays).remove(&node),
        }
    }

    /// Splits servers by group. The result has no empty sets.
    pub fn by_group(&self, of: NodeSet) -> Vec<NodeSet> {
        if self.plan.groups == 1 {
            return if of.is_empty() { Vec::new() } else { vec![of] };
        }
        let groups =
            (1..=self.plan.groups).map(|group| NodeSet::from_iter(self.plan.group_servers(group)));
        groups.map(|group| group.and(of)).filter(|part| !part.is_empty()).collect()
    }

    /// Returns the server that claims to lead the latest term among these servers of one group,
    /// with that term. Also shows all claims to the oracle.
    pub fn leader(&self, lab: &SimHandle, of: NodeSet) -> Option<(NodeId, Term)> {
        let mut boots = Vec::with_capacity(16);
        lab.view(|view| {
            boots.extend(
                of.iter().filter(|node| view.is_up(*node)).map(|node| (node, view.boot(node))),
            );
        });
        let roles = lock(&self.roles.0);
        let claims = boots.into_iter().filter_map(|(node, boot)| {
            let (of_boot, role) = roles.get(node.slot())?.as_ref()?;
            let (term, leads) = role();
            (*of_boot == boot && leads).then_some((node, term))
        });
        let claims: Vec<(NodeId, Term)> = claims.collect();
        let is_violated = lab.with_monitor(|monitor| {
            claims.iter().for_each(|(node, term)| monitor.leadership_claimed(*node, *term));
            monitor.ledger().violation.is_some()
        });
        if is_violated {
            lab.execute(SimCommand::End);
        }
        claims.into_iter().max_by_key(|(node, term)| (*term, Reverse(*node)))
    }

    // --- faults and triggers

    pub fn set_faults_left(&self, left: u32) {
        self.faults_left.store(left, Ordering::Relaxed);
    }

    pub fn faults_left(&self) -> u32 {
        self.faults_left.load(Ordering::Relaxed)
    }

    pub fn triggers_disarmed(&self) -> bool {
        self.triggers_disarmed.load(Ordering::Relaxed)
    }

    pub fn disarm_triggers(&self) {
        self.triggers_disarmed.store(true, Ordering::Relaxed);
    }

    // --- operators

    pub fn operator_finished(&self) {
        self.busy_operators.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn has_busy_operators(&self) -> bool {
        self.busy_operators.load(Ordering::Relaxed) > 0
    }

    // --- clients

    pub fn client_started(&self, client: u32) {
        lock(&self.busy_clients).insert(client);
    }

    pub fn client_finished(&self, client: u32) {
        lock(&self.busy_clients).remove(&client);
    }

    /// How many clients are busy, and the first of them. `None` if there is none.
    pub fn busy_clients(&self) -> Option<(usize, u32)> {
        let busy = lock(&self.busy_clients);
        busy.first().map(|first| (busy.len(), *first))
    }

    pub fn operation_failed(&self, description: String) {
        let mut failures = lock(&self.failures);
        *failures = (failures.0 + 1, description);
    }

    /// Returns how many operations have failed, and a description of the latest one.
    pub fn failures(&self) -> (u32, String) {
        lock(&self.failures).clone()
    }

    pub fn stale_read_ended(&self, age: Option<Duration>) {
        *lock(&self.latest_age) = age;
    }

    /// The age that the latest stale read has stated.
    pub fn latest_age(&self) -> Option<Duration> {
        *lock(&self.latest_age)
    }

    /// Whether clients must stop.
    pub fn clients_must_stop(&self) -> bool {
        self.clients_must_stop.load(Ordering::Relaxed)
    }

    pub fn stop_clients(&self) {
        self.clients_must_stop.store(true, Ordering::Relaxed);
        lock(&self.requests)
            .iter_mut()
            .filter_map(|requests| requests.idle.take())
            .for_each(Waker::wake);
    }

    /// No client begins its next operation before this time.
    pub fn pause_clients(&self, until: Time) {
        self.clients_pause_until.fetch_max(until.nanos(), Ordering::Relaxed);
    }

    pub async fn wait_while_clients_pause(&self, lab: &SimHandle) {
        loop {
            let until = Time::from_nanos(self.clients_pause_until.load(Ordering::Relaxed));
            if until <= lab.now() {
                return;
            }
            lab.sleep_until(until).await;
        }
    }

    /// Queues an operation for a client.
    pub fn request(&self, client: u32, op: KvOp) {
        let requests = &mut lock(&self.requests)[client as usize];
        requests.queue.push_back(op);
        requests.idle.take().into_iter().for_each(Waker::wake);
    }

    /// Waits for the next operation that the plan requests from a client. Returns `None` when
    /// clients must stop.
    pub async fn next_client_op(&self, client: u32) -> Option<KvOp> {
        poll_fn(|context| {
            if self.clients_must_stop() {
                return Poll::Ready(None);
            }
            let requests = &mut lock(&self.requests)[client as usize];
            let next = requests.queue.pop_front();
            if next.is_none() {
                requests.idle = Some(context.waker().clone());
                return Poll::Pending;
            }
            Poll::Ready(next)
        })
        .await
    }

    pub fn request_finished(&self, client: u32) {
        lock(&self.requests)[client as usize].finished += 1;
    }

    /// Returns how many requests a client has finished since the start of the run.
    pub fn finished_requests(&self, client: u32) -> u32 {
        lock(&self.requests)[client as usize].finished
    }
}
