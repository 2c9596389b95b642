//! The operations that the strict ending asks of the clients of a run.

use super::plan_runner::{PlanRunner, Stop};
use labrpc::{Time, lock};
use sim_model::plan::KvOp;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Poll, Waker};

#[derive(Clone)]
pub(crate) struct Probe {
    pub op: KvOp,
    /// Whether the client repeats the operation until it succeeds.
    pub must_succeed: bool,
}

#[derive(Default)]
struct ClientProbes {
    /// The client works on the first one.
    queue: VecDeque<Probe>,
    /// When it began to work on that one. `None` before its first probe.
    since: Option<Time>,
    idle: Option<Waker>,
}

/// The probes of each client, by its number.
#[derive(Default)]
pub(crate) struct Probes(Mutex<BTreeMap<u32, ClientProbes>>);

impl Probes {
    /// Gives new probes to a client that has finished its earlier ones.
    pub(crate) fn assign(&self, client: u32, probes: Vec<Probe>, now: Time) {
        let mut all = lock(&self.0);
        let own = all.entry(client).or_default();
        own.queue = probes.into();
        own.since = Some(now);
        own.idle.take().into_iter().for_each(Waker::wake);
    }

    /// Whether this client has left its workload behind, and runs only probes.
    pub(crate) fn have_begun(&self, client: u32) -> bool {
        lock(&self.0).get(&client).is_some_and(|own| own.since.is_some())
    }

    /// Whether the client works on a probe that may fail.
    pub(crate) fn is_optional(&self, client: u32) -> bool {
        let all = lock(&self.0);
        all.get(&client).and_then(|own| own.queue.front()).is_some_and(|it| !it.must_succeed)
    }

    /// Waits until the client has a probe. The probe stays until it is [finished](Self::finish).
    pub(crate) async fn current(&self, client: u32) -> Probe {
        poll_fn(|context| {
            let mut all = lock(&self.0);
            let own = all.entry(client).or_default();
            own.idle = own.queue.is_empty().then(|| context.waker().clone());
            own.queue.front().cloned().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub(crate) fn finish(&self, client: u32, now: Time) {
        if let Some(own) = lock(&self.0).get_mut(&client) {
            own.queue.pop_front();
            own.since = Some(now);
        }
    }

    /// Gives each current probe its whole time again.
    pub(crate) fn renew_deadlines(&self, now: Time) {
        for own in lock(&self.0).values_mut() {
            own.since = own.since.and(Some(now));
        }
    }

    /// The client that has worked on its current probe for the longest time, and since when.
    fn oldest(&self) -> Option<(Time, u32)> {
        let all = lock(&self.0);
        let busy = all.iter().filter(|(_, own)| !own.queue.is_empty());
        busy.filter_map(|(client, own)| Some((own.since?, *client))).min()
    }
}

impl PlanRunner {
    /// The numbers of the clients that can reach all servers.
    pub(crate) fn probing_clients(&mut self) -> Vec<u32> {
        let plan = self.plan.clone();
        let clients = plan.clients.iter().zip(1..).filter(|(client, _)| client.is_kv());
        let unpinned = clients.filter(|(client, _)| self.resolve(&client.talks_to) == self.all());
        unpinned.map(|(_, number)| number).collect()
    }

    /// Waits until all probes are finished, or until one has taken longer than the plan allows.
    pub(crate) async fn overdue_client(&mut self) -> Option<u32> {
        let within = self.plan.final_phase.within;
        let overdue_or_done = |runner: &mut PlanRunner| match runner.shared.probes.oldest() {
            Some((since, client)) => (runner.lab.now() > since + within.0).then_some(Some(client)),
            None => Some(None),
        };
        self.wait_until(Time::NEVER, overdue_or_done).await.flatten()
    }

    /// Waits until all probes are finished. None may be overdue.
    pub(crate) async fn expect_probes(&mut self, when: &str) -> Result<(), Stop> {
        let Some(client) = self.overdue_client().await else { return Ok(()) };
        let within = self.plan.final_phase.within;
        let Probe { op, .. } = self.shared.probes.current(client).await;
        let what = match op {
            KvOp::Put { key, .. } => format!("write `{key}`"),
            KvOp::Get { key } => format!("read `{key}`"),
            KvOp::Txn(txn) => format!("write `{}`", txn.ops[0].key),
            _ => "read the configuration".into(),
        };
        self.violate("service", format!("{when}, client {client} cannot {what} within {within}"))?;
        Err(Stop::Skip)
    }
}
