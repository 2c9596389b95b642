//! What the clients of one run share, and the check that the servers have worked.

use super::operation::{APPEND, GET, PUT};
use super::plans;
use super::ready::{self, ReadyState};
use super::workload::ServerWorkload;
use crate::host::StreamNetwork;
use crate::network::FaultChances;
use crate::timers::LONGEST_BACKOFF;
use bytes::Bytes;
use labrpc::settings::{ADDRESS_CHANGES, CONNECTION_RESETS, NAME_FAILURES};
use labrpc::sim::{Observed, View};
use labrpc::{NodeId, Time, lock};
use sim_model::checks::CheckInfo;
use sim_model::plan::Plan;
use sim_model::system::black_box::Referee;
use sim_model::system::{CheckFailures, RunChecker};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The time that a system gets to recover when the faults have ended.
const RECOVERY: Duration = Duration::from_secs(60);

/// The checks of the load, in the terms of one kind of system.
pub struct LoadChecks {
    pub availability: &'static CheckInfo,
    pub real_work: &'static CheckInfo,
    /// What the user calls the start of the load.
    pub start: &'static str,
}

pub struct ServerLoad {
    pub network: StreamNetwork,
    pub(super) workload: ServerWorkload,
    pub(super) checks: LoadChecks,
    pub(super) referee: Arc<dyn Referee>,
    pub(super) state: Mutex<LoadState>,
    plan: Arc<Plan>,
    loners: Loners,
}

#[derive(Default)]
pub(super) struct LoadState {
    /// By key: the value that a client has last read or written.
    pub(super) latest: BTreeMap<String, Bytes>,
    /// The methods that have succeeded.
    pub(super) proven: BTreeSet<String>,
    pub(super) keys: BTreeSet<String>,
    /// Why the setup has not finished yet.
    pub(super) pending_setup: Option<String>,
    pub(super) ready: ReadyState,
    /// The servers that have left the cluster for good.
    removed: BTreeSet<NodeId>,
    is_availability_waived: bool,
}

impl ServerLoad {
    pub fn begin(
        workload: ServerWorkload,
        checks: LoadChecks,
        plan: Arc<Plan>,
        referee: Arc<dyn Referee>,
    ) -> Arc<ServerLoad> {
        let network = StreamNetwork::default();
        let pending_setup = workload.setup.first().map(|it| format!("`{it}` has not returned"));
        let state = Mutex::new(LoadState { pending_setup, ..LoadState::default() });
        let talkers = workload.servers().filter(|_| workload.servers_talk && workload.nodes > 1);
        let loners = Arc::new(Mutex::new(talkers.collect()));
        let setting = |name| plan.settings.get(name).copied().unwrap_or(0);
        let chances = FaultChances {
            reset: setting(CONNECTION_RESETS.name) as u32,
            failed_lookup: setting(NAME_FAILURES.name) as u32,
        };
        if setting(ADDRESS_CHANGES.name) == 1 {
            network.change_addresses();
        }
        let start = Time::ZERO + workload.start.0;
        referee.add_checker(Box::new(NetworkWatcher {
            servers: workload.nodes,
            load_time: start..start + workload.duration.0,
            chances,
            network: network.clone(),
            loners: Arc::clone(&loners),
        }));
        Arc::new(ServerLoad { network, workload, checks, referee, state, plan, loners })
    }

    /// Says whether clients should use this server.
    pub fn set_member(&self, server: NodeId, is_member: bool) {
        let removed = &mut lock(&self.state).removed;
        removed.remove(&server);
        removed.extend((!is_member).then_some(server));
    }

    pub(super) fn members(&self) -> Vec<NodeId> {
        let removed = &lock(&self.state).removed;
        self.workload.servers().filter(|it| !removed.contains(it)).collect()
    }

    /// The time by which all faults have ended.
    pub(super) fn calm_from(&self) -> Time {
        let end = self.workload.start.0 + self.workload.duration.0;
        Time::ZERO + plans::end_of_faults(&self.plan).0.max(end)
    }

    /// Other scenarios have procedures, which can disturb a system too.
    pub fn has_no_faults(&self) -> bool {
        self.plan.scenario == plans::NO_FAULTS && plans::has_no_faults(&self.workload, &self.plan)
    }

    /// How long the last client retries an operation, if it begins now.
    pub(super) fn time_to_recover(&self) -> Duration {
        // After a long outage, TCP itself may wait for a long time before it tries again.
        let is_late = self.referee.now() > Time::ZERO + self.workload.start.0 + RECOVERY / 2;
        if is_late { RECOVERY + LONGEST_BACKOFF } else { RECOVERY }
    }

    /// Whether an operation that began at this time should have returned by now.
    pub fn is_overdue(&self, start: Time) -> bool {
        self.referee.now() >= start.max(self.calm_from()) + self.time_to_recover()
    }

    /// Without `Put` and `Append`, any method of the user may be the one that writes.
    pub(super) fn has_written(&self) -> bool {
        let creates = |name: &String| [PUT, APPEND].contains(&name.as_str());
        let is_store = self.workload.operations.keys().any(creates);
        let only_reads = |name: &String| {
            name == GET || (self.workload.is_ready_method(name) && ready::READS.contains(&&**name))
        };
        let writes = |name: &String| if is_store { creates(name) } else { !only_reads(name) };
        lock(&self.state).proven.iter().any(writes)
    }

    pub(super) fn waive_availability(&self, server: NodeId) {
        if !std::mem::replace(&mut lock(&self.state).is_availability_waived, true) {
            let why = format!("{server} refuses to run on its damaged disk");
            self.referee.unreached(format!("availability is not checked, because {why}"));
        }
    }

    pub(super) fn report_idleness(&self, has_written: bool) {
        let start = self.checks.start;
        let idleness = match lock(&self.loners).last() {
            _ if !has_written => "no write succeeded during the load".into(),
            Some(it) => format!("{it} exchanged no data with another server after {start}"),
            None => return,
        };
        match plans::is_undisturbed(&self.workload, &self.plan) {
            true => self.referee.violate(self.checks.real_work, idleness),
            false => self.referee.unreached(idleness),
        }
    }
}

/// The servers that have exchanged no data with another one since the load began.
type Loners = Arc<Mutex<BTreeSet<NodeId>>>;

/// Tells the streams of faults, and notes which servers talk. It checks nothing.
struct NetworkWatcher {
    servers: u32,
    load_time: Range<Time>,
    chances: FaultChances,
    network: StreamNetwork,
    loners: Loners,
}

impl RunChecker for NetworkWatcher {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        Vec::new()
    }

    fn observe(&mut self, now: Time, seen: &Observed<'_>, world: &View<'_>, _: &mut CheckFailures) {
        self.network.observe(seen, world);
        let none = FaultChances::default();
        if self.chances != none {
            let is_loaded = self.load_time.contains(&now);
            self.network.set_fault_chances(if is_loaded { self.chances } else { none });
        }
        if let Observed::Delivered { packet } = seen
            && packet.from.max(packet.to).0 <= self.servers
            && now >= self.load_time.start
            && !lock(&self.loners).is_empty()
            && self.network.carries_data(packet)
        {
            lock(&self.loners).retain(|it| ![packet.from, packet.to].contains(it));
        }
    }
}
