//! Which commands a leader accepts when the disks of its group are nearly full.
//!
//! Every member logs every command, so the member with the least room decides. The leader asks the
//! others for their room, and subtracts what it has accepted since. A member that does not answer
//! sets no limit.

use super::Driver;
use crate::bugs::bug;
use crate::rsm::machine::{CommandInfo, StateMachine};
use crate::rsm::message::{OUT_OF_SPACE, ROOM, Response, RoomReport};
use crate::rsm::pending_replies::OperationKey;
use crate::rsm::storage::{Room, cost};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use labrpc::{NodeId, Sleep, Time};
use std::collections::BTreeMap;
use std::task::{Context, Poll};
use std::time::Duration;

/// How often a server checks whether a checkpoint would return room. A refusal needs a report that
/// is younger than this.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// If a checkpoint takes longer to return room, a refusal is better than an unknown outcome.
const PATIENCE: Duration = Duration::from_secs(2);
/// How often a leader asks a member that has too little room.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Admission {
    pub(super) room: Room,
    /// The cost of each accepted command that adds data and is not applied yet, and their sum.
    pub(super) unapplied: BTreeMap<OperationKey, u64>,
    unapplied_cost: u64,
    /// The cost of all accepted commands that add data.
    accepted: u64,
    peers: BTreeMap<NodeId, PeerRoom>,
    questions: FuturesUnordered<BoxFuture<'static, (NodeId, PeerRoom)>>,
    next_check: Option<Sleep>,
    /// When the first and the last command had to wait, since the leader last accepted one.
    waiting: Option<(Time, Time)>,
    search: Option<SuccessorSearch>,
}

/// A leader without free space looks for a successor.
struct SuccessorSearch {
    /// When it last asked the other voters for their free space.
    since: Time,
    /// The transfers that it has started.
    tries: usize,
}

/// What the leader knows about the room of another member.
#[derive(Default)]
struct PeerRoom {
    report: Option<RoomReport>,
    /// The cost of the commands that were applied when the leader asked.
    applied: u64,
    asked_at: Time,
    is_asked: bool,
}

/// A command is accepted up to the cost `now`, and refused above `ever`. In between, it must wait.
struct CostLimits {
    now: u64,
    ever: u64,
}

impl CostLimits {
    fn lower(&mut self, spare: u64, is_final: bool) {
        self.now = self.now.min(spare);
        self.ever = if is_final { self.ever.min(spare) } else { self.ever };
    }
}

impl Admission {
    pub(super) fn new(room: Room) -> Admission {
        let (unapplied, unapplied_cost, accepted, peers, questions) = Default::default();
        Admission {
            room,
            unapplied,
            unapplied_cost,
            accepted,
            peers,
            questions,
            next_check: None,
            waiting: None,
            search: None,
        }
    }

    /// Notes that a command must wait, and returns whether commands have done so for too long.
    fn has_waited_long(&mut self, now: Time) -> bool {
        let recent = self.waiting.filter(|(_, last)| now.since(*last) < CHECK_INTERVAL);
        let first = recent.map_or(now, |(first, _)| first);
        self.waiting = Some((first, now));
        now.since(first) > PATIENCE
    }

    /// The command is applied, or no longer concerns this server.
    pub(super) fn forget(&mut self, key: OperationKey) {
        self.unapplied_cost -= self.unapplied.remove(&key).unwrap_or(0);
    }
}

impl<M: StateMachine> Driver<M> {
    /// Whether a client's command may enter the log. If not, replies to the request.
    pub(super) fn admit(
        &mut self,
        key: OperationKey,
        request: &labrpc::Request,
        command: CommandInfo,
    ) -> bool {
        let adds = command.adds_data || bug!(in self.env.tuning(), FullStoreRefusesDeletes);
        let is_new = || !self.admission.unapplied.contains_key(&key);
        if !(self.admission.room.is_known() && adds && is_new() && self.node.state().1) {
            return true;
        }
        let cost = cost(request.body.len() + command.generated_bytes as usize);
        let limits = self.cost_limits(cost);
        if cost > limits.ever || cost > limits.now && self.admission.has_waited_long(self.env.now())
        {
            self.env.reply(request, Bytes::from_static(OUT_OF_SPACE));
        } else if cost > limits.now {
            self.respond(request, Response::Busy);
        } else {
            let it = &mut self.admission;
            it.waiting = None;
            it.unapplied.insert(key, cost);
            it.unapplied_cost += cost;
            it.accepted += cost;
            return true;
        }
        false
    }

    /// Whether a command of the reconciler may enter the log behind `open` others.
    pub(super) fn admit_background(
        &mut self,
        command: &M::Command,
        size: usize,
        open: usize,
    ) -> bool {
        if self.admission.room.is_known() && M::admit(command).is_ok_and(|it| it.adds_data) {
            let with_open = cost(size) * (open as u64 + 1);
            if with_open > self.cost_limits(with_open).now {
                return false;
            }
            self.admission.accepted += cost(size);
        }
        self.admission.room.take(size as u64)
    }

    fn cost_limits(&mut self, wanted: u64) -> CostLimits {
        let mut limits = CostLimits { now: u64::MAX, ever: u64::MAX };
        let unapplied = self.admission.unapplied_cost;
        let own = self.admission.room.spare(unapplied + wanted).saturating_sub(unapplied);
        limits.lower(own, own < wanted && unapplied == 0 && !self.begin_to_make_room());
        let membership = self.node.membership().1.clone();
        self.admission.peers.retain(|peer, _| membership.contains(*peer));
        let is_exhausted = |voter: &&NodeId| {
            let report = self.admission.peers.get(voter).and_then(|it| it.report.as_ref());
            report.is_some_and(|it| it.is_exhausted)
        };
        // A member without room for entries is as good as down. Any learner may be down, and so
        // may a minority of the voters.
        let voters = &membership.voters;
        let is_minority = 2 * voters.iter().filter(is_exhausted).count() < voters.len();
        let me = self.env.id();
        let now = self.env.now();
        for member in membership.members().filter(|member| *member != me) {
            let may_be_down = is_minority || !voters.contains(&member);
            let accepted = self.admission.accepted;
            let step = self.admission.room.step();
            let peer = self.admission.peers.entry(member).or_default();
            let since = accepted.saturating_sub(peer.applied);
            let age = now.since(peer.asked_at);
            let spare = peer.report.as_ref().map_or(u64::MAX, |it| it.spare.saturating_sub(since));
            if let Some(report) =
                peer.report.as_ref().filter(|it| !(it.is_exhausted && may_be_down))
            {
                limits.lower(spare, since == 0 && age < CHECK_INTERVAL && !report.may_grow);
            }
            let is_outdated = since > step.max(spare / 8)
                || since + wanted > step && (age >= CHECK_INTERVAL || peer.asked_at == Time::ZERO)
                || spare < wanted && (since > 0 || age >= ASK_INTERVAL);
            if is_outdated && !std::mem::replace(&mut peer.is_asked, true) {
                self.ask_for_room(member);
            }
        }
        limits
    }

    fn ask_for_room(&mut self, member: NodeId) {
        let env = self.env.clone();
        let asked_at = self.env.now();
        let applied = self.admission.accepted - self.admission.unapplied_cost;
        self.admission.questions.push(Box::pin(async move {
            let report = RoomReport::ask(&env, member, asked_at + CHECK_INTERVAL).await;
            (member, PeerRoom { report, applied, asked_at, is_asked: false })
        }));
    }

    /// Answers a request of the kind [`ROOM`].
    pub(super) fn report_room(&mut self, request: &labrpc::Request) {
        debug_assert_eq!(request.kind, ROOM);
        let room = self.admission.room.clone();
        let spare = room.spare(u64::MAX);
        let may_grow = room.is_scarce() && self.begin_to_make_room();
        let refuses_above = if self.node.state().1 {
            self.cost_limits(spare.min(room.margin) + 1).ever
        } else {
            u64::MAX
        };
        let report = RoomReport {
            spare,
            may_grow,
            is_exhausted: room.is_exhausted() || !room.can_log(),
            refuses_above,
            part_sizes: self.replica.part_sizes(),
        };
        self.env.reply(request, labgob::encode(&report).expect("a report is small"));
    }

    /// Whether this server leads, but cannot commit entries: either its own disk is full, or a
    /// voter's disk is full and the voters that report free space are not a majority.
    pub(super) fn leads_full_group(&self) -> bool {
        if !(self.admission.room.is_known() && self.node.state().1) {
            return false;
        }
        let (_, members) = &*self.node.membership();
        let unable = || {
            let peers = members.voters.iter().filter_map(|it| self.admission.peers.get(it));
            let asked = peers.filter(|peer| peer.asked_at != Time::ZERO);
            asked.filter(|peer| peer.report.as_ref().is_none_or(|it| it.is_exhausted))
        };
        let is_full_now = |peer: &PeerRoom| {
            peer.report.is_some() && self.env.now().since(peer.asked_at) < 2 * CHECK_INTERVAL
        };
        self.admission.room.is_exhausted()
            || unable().any(is_full_now) && 2 * unable().count() >= members.voters.len()
    }

    /// A leader that cannot even log a delete would block its group, so another member takes over.
    fn yield_if_exhausted(&mut self) {
        if !self.node.state().1 || self.admission.room.can_log() {
            self.admission.search = None;
            return;
        }
        let now = self.env.now();
        let search = self.admission.search.get_or_insert(SuccessorSearch { since: now, tries: 0 });
        // Whatever filled this disk may have filled the others too, so older reports do not count.
        let since = std::mem::replace(&mut search.since, now);
        bug!(in self.env.tuning(), HandoverTrustsOldReports => let since = Time::ZERO);
        let mut voters = self.node.membership().1.voters.clone();
        voters.retain(|voter| *voter != self.env.id());
        let spare_of = |voter: &NodeId| {
            let peer = self.admission.peers.get(voter).filter(|it| it.asked_at >= since)?;
            Some((peer.report.as_ref().filter(|it| !it.is_exhausted)?.spare, *voter))
        };
        let mut able = Vec::from_iter(voters.iter().filter_map(spare_of));
        able.sort_unstable_by(|one, other| other.cmp(one));
        // A server with a hung disk has free space too, but cannot take over. So they take turns.
        if let Some((_, successor)) = able.iter().cycle().nth(search.tries) {
            search.tries += 1;
            self.node.transfer(*successor);
        }
        self.ask_voters_for_room();
    }

    fn ask_voters_for_room(&mut self) {
        let mut voters = self.node.membership().1.voters.clone();
        voters.retain(|voter| *voter != self.env.id());
        for voter in voters {
            if !std::mem::replace(
                &mut self.admission.peers.entry(voter).or_default().is_asked,
                true,
            ) {
                self.ask_for_room(voter);
            }
        }
    }

    /// Receives the reports of the other members, and makes room from time to time.
    pub(super) fn poll_admission(&mut self, context: &mut Context<'_>) -> bool {
        let it = &mut self.admission;
        if !it.room.is_known() && self.checkpoints.exports.is_empty() {
            return false;
        }
        let mut may_release = false;
        while let Poll::Ready(Some((member, peer))) = it.questions.poll_next_unpin(context) {
            may_release = self.held.len() > 0;
            it.peers.insert(member, peer);
        }
        let timer = it.next_check.get_or_insert_with(|| self.env.sleep(CHECK_INTERVAL));
        if timer.poll_unpin(context).is_pending() {
            return may_release;
        }
        it.next_check = None;
        // The memory engine has no upkeep, and an export keeps a whole earlier state.
        self.checkpoints.expire_exports(&self.env);
        if !it.room.is_known() {
            return true;
        }
        it.room.settle();
        if it.room.is_scarce() || !self.checkpoints.is_saved() {
            self.begin_to_make_room();
        }
        self.checkpoint_if_idle();
        self.yield_if_exhausted();
        // Overdue work may be in the log, and wait for followers that are out of disk space.
        if self.node.state().1 && self.is_behind() {
            self.ask_voters_for_room();
        }
        true
    }
}
