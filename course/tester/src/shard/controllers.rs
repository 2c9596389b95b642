//! Runs the controllers of a submission, and interrupts them between two calls.
//!
//! The checks must not blame a controller for the unfinished change of another. So a roster records
//! what each controller is doing.

use super::ops::{ControllerJob, Interruption};
use super::steps::{MoveStep, MoveVerb};
use super::{CONFIG_STORE, ShardRun};
use crate::services::ControllerHandle;
use crate::submitted;
use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{self, BoxFuture, Either, Shared, join_all};
use labrpc::{NodeId, lock};
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::shard::{ConfigNum, ConnectGroup, GroupCall, GroupClerk, SHARDS, ShardConfig};
use shardlab_labs::{CallGate, Env};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Longer than the usual delay of the network. A successor also waits for the late messages of the
/// plan, so that it sees all that a controller has sent.
const TAKEOVER_DELAY: Duration = Duration::from_millis(100);
/// How long a resumed controller runs before the next one resumes. It may be waiting for that one.
const HEAD_START: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
enum ControllerActivity {
    Running,
    /// Crashed, paused or partitioned.
    Interrupted,
    /// Interrupted, and a successor has returned since then.
    Superseded,
    Returned,
}

struct RosterEntry {
    activity: ControllerActivity,
    /// The shards that its change moves.
    moves: Vec<usize>,
    /// The kinds of steps of a move that it has begun.
    steps: BTreeSet<MoveVerb>,
    /// Ends a pause or a partition.
    resume: Option<oneshot::Sender<()>>,
    returned: Shared<oneshot::Receiver<()>>,
}

/// All controllers that have got a job. The tester's own queries do not count.
#[derive(Default)]
pub struct ControllerRoster {
    entries: Vec<RosterEntry>,
    /// How often a controller has started or resumed.
    starts: u32,
}

/// A time in which no controller runs. Two equal values belong to the same lull.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Lull {
    starts: u32,
    /// Whether each change that was begun must be complete.
    pub is_settled: bool,
}

impl ControllerRoster {
    /// `None` while a controller runs.
    pub fn lull(&self) -> Option<Lull> {
        let is_settled = self.with(ControllerActivity::Interrupted).is_empty();
        let lull = Lull { starts: self.starts, is_settled };
        self.with(ControllerActivity::Running).is_empty().then_some(lull)
    }

    /// Whether an interrupted change may have left this shard without a group that serves it.
    pub fn is_stuck(&self, shard: usize) -> bool {
        let interrupted = self.with(ControllerActivity::Interrupted);
        interrupted.into_iter().any(|id| self.entries[id].moves.contains(&shard))
    }

    /// Whether a controller is paused or partitioned.
    pub fn can_resume(&self) -> bool {
        self.entries.iter().any(|entry| entry.resume.is_some())
    }

    fn resume_oldest(&mut self) -> Option<Shared<oneshot::Receiver<()>>> {
        let entry = self.entries.iter_mut().find(|entry| entry.resume.is_some())?;
        let _ = entry.resume.take()?.send(());
        if entry.activity != ControllerActivity::Returned {
            entry.activity = ControllerActivity::Running;
        }
        self.starts += 1;
        Some(entry.returned.clone())
    }

    fn with(&self, activity: ControllerActivity) -> Vec<usize> {
        (0..self.entries.len()).filter(|id| self.entries[*id].activity == activity).collect()
    }

    /// Before part 5C, a controller may assume that no other one runs or will continue.
    fn admits_alone(&self, job: ControllerJob) -> bool {
        !self.can_resume()
            && self.lull().is_some_and(|lull| lull.is_settled || job == ControllerJob::Recover)
    }
}

impl ShardRun {
    /// Runs a new controller until it returns or is interrupted, and says which has happened.
    pub async fn control(
        self: &Arc<Self>,
        env: &Env,
        job: ControllerJob,
        interrupt: Option<Interruption>,
    ) -> String {
        let predecessors = lock(&self.roster).with(ControllerActivity::Interrupted);
        if !predecessors.is_empty() {
            let latest = self.plan.net.tails.iter().map(|tail| tail.delay.max.0).max();
            env.sleep(TAKEOVER_DELAY + latest.unwrap_or_default()).await;
        }
        let current = self.query(env).await;
        let next = self.next_config(&current, job);
        if next.is_none() && job != ControllerJob::Recover {
            return format!("skipped: configuration {} does not allow that", current.num);
        }
        if !env.is_tested("5C") && !lock(&self.roster).admits_alone(job) {
            self.referee.unreached(format!("{job:?} is skipped: another change is unfinished"));
            return "skipped".into();
        }
        let (on_return, returned) = oneshot::channel();
        let returned = returned.shared();
        let before = lock(&self.roster).lull();
        let id = self.enroll(&current, next.as_ref(), returned.clone());
        let (on_interrupt, interrupted) = oneshot::channel();
        let gated = interrupt.map(|fault| env.with_gate(self.gate(id, fault, on_interrupt)));
        let (run, own_env) = (self.clone(), env.clone());
        env.spawn(async move {
            run.work(id, gated.as_ref().unwrap_or(&own_env), next.as_ref(), &predecessors).await;
            // A controller that may give up can yield to a rival that has no change of its own.
            let is_alone = before.is_some_and(|it| it.starts + 1 == lock(&run.roster).starts);
            if let Some(next) = next.filter(|_| is_alone || !run.services.may_give_up()) {
                run.check_change(&own_env, next.num).await;
            }
            let _ = on_return.send(());
        });
        match future::select(interrupted, returned.clone()).await {
            Either::Left((Ok(how), _)) => how,
            _ => {
                let _ = returned.await;
                format!("controller {} has returned", id + 1)
            }
        }
    }

    /// Ends all pauses and partitions, the oldest first, and waits until these controllers return.
    pub async fn resume_controllers(&self, env: &Env) {
        let resume_next = || lock(&self.roster).resume_oldest();
        let mut resumed = Vec::new();
        while let Some(returned) = resume_next() {
            env.timeout(HEAD_START, returned.clone()).await;
            resumed.push(returned);
        }
        join_all(resumed).await;
    }

    fn next_config(&self, current: &ShardConfig, job: ControllerJob) -> Option<ShardConfig> {
        let join = |gid| current.join(gid, self.plan.group_servers(gid));
        match job {
            ControllerJob::Join(gid) => join(gid),
            ControllerJob::Leave(gid) => current.leave(gid),
            ControllerJob::JoinOrLeave(gid) => join(gid).or_else(|| current.leave(gid)),
            ControllerJob::Recover => None,
        }
    }

    /// Returns the position of the new controller in the roster.
    fn enroll(
        &self,
        current: &ShardConfig,
        next: Option<&ShardConfig>,
        returned: Shared<oneshot::Receiver<()>>,
    ) -> usize {
        next.into_iter().for_each(|next| lock(&self.configs).propose(next));
        let is_moved =
            |shard: &usize| next.is_some_and(|next| next.owners[*shard] != current.owners[*shard]);
        let moves = (0..SHARDS).filter(is_moved).collect();
        let mut roster = lock(&self.roster);
        let activity = ControllerActivity::Running;
        roster.entries.push(RosterEntry {
            activity,
            moves,
            steps: BTreeSet::new(),
            resume: None,
            returned,
        });
        roster.starts += 1;
        roster.entries.len() - 1
    }

    /// Changes to `next`, or else recovers from the interruption of `predecessors`.
    async fn work(
        self: &Arc<Self>,
        id: usize,
        env: &Env,
        next: Option<&ShardConfig>,
        predecessors: &[usize],
    ) {
        let (referee, node) = (self.referee.clone(), env.me());
        let note: ControllerNote = Arc::new(move |text| {
            referee.note(Some(node), &format!("controller {}: {text}", id + 1));
        });
        let mut controller = self.watched_controller(id, env, next, note.clone());
        if let Some(next) = next {
            note(&format!("change_config_to({next})"));
            controller.change_config_to(next.clone()).await;
        } else {
            note("init_controller()");
            controller.init_controller().await;
            for predecessor in predecessors {
                let activity = &mut lock(&self.roster).entries[*predecessor].activity;
                if *activity == ControllerActivity::Interrupted {
                    *activity = ControllerActivity::Superseded;
                }
            }
        }
        note("returns");
        lock(&self.roster).entries[id].activity = ControllerActivity::Returned;
    }

    /// A controller whose steps are checked, if the tester can see them.
    fn watched_controller(
        self: &Arc<Self>,
        id: usize,
        env: &Env,
        next: Option<&ShardConfig>,
        note: ControllerNote,
    ) -> Box<dyn ControllerHandle> {
        let Some(submission) = self.services.layers() else {
            return self.services.clone().controller(env);
        };
        let mut store = (submission.single_kv_clerk)(env.clone(), CONFIG_STORE);
        if let Some(next) = next {
            lock(&self.steps).begin_change(next, env.is_tested("5B"));
            store = Box::new(WatchedStore { inner: store, run: self.clone(), num: next.num });
        }
        let connect = self.narrated_connect(id, submitted::connect(submission, env), note);
        Box::new((submission.new_controller)(env.clone(), store, connect))
    }

    /// Lets the calls of a controller pass until the fault strikes.
    fn gate(
        self: &Arc<Self>,
        id: usize,
        fault: Interruption,
        on_interrupt: oneshot::Sender<String>,
    ) -> CallGate {
        let verb = match fault {
            Interruption::Crash(_) | Interruption::CrashAtInstall => "crashes",
            Interruption::Pause(_) | Interruption::PauseAtInstall | Interruption::PauseAtDelete => {
                "pauses"
            }
            Interruption::Partition(_) => "is partitioned",
        };
        let (resume, resumed) = oneshot::channel();
        let (resumed, senders) = (resumed.shared(), Mutex::new(Some((resume, on_interrupt))));
        // The code under test may keep the gate, and the run keeps that code.
        let (run, calls) = (Arc::downgrade(self), AtomicU32::new(0));
        let crashes = matches!(fault, Interruption::Crash(_) | Interruption::CrashAtInstall);
        Arc::new(move |to, kind| {
            let Some(run) = run.upgrade() else { return future::pending().boxed() };
            let call = calls.fetch_add(1, Ordering::Relaxed) + 1;
            // Without layers, only the name of a call shows the step.
            if let Some(step) = MoveVerb::named_by(kind).filter(|_| run.services.layers().is_none())
            {
                lock(&run.roster).entries[id].steps.insert(step);
            }
            let has_begun = |step| lock(&run.roster).entries[id].steps.contains(&step);
            let is_due = match fault {
                Interruption::Crash(nth)
                | Interruption::Pause(nth)
                | Interruption::Partition(nth) => call >= nth,
                Interruption::CrashAtInstall | Interruption::PauseAtInstall => {
                    has_begun(MoveVerb::Install)
                }
                Interruption::PauseAtDelete => has_begun(MoveVerb::Delete),
            };
            if !is_due {
                return future::ready(true).boxed();
            }
            if let Some((resume, on_interrupt)) = lock(&senders).take() {
                let entry = &mut lock(&run.roster).entries[id];
                // A task of the controller may outlive the call that has started it.
                if entry.activity == ControllerActivity::Running {
                    entry.activity = ControllerActivity::Interrupted;
                }
                entry.resume = (!crashes).then_some(resume);
                let _ = on_interrupt
                    .send(format!("controller {} {verb} before `{kind}` to {to}", id + 1));
            }
            match fault {
                Interruption::Crash(_) | Interruption::CrashAtInstall => future::pending().boxed(),
                Interruption::Pause(_)
                | Interruption::PauseAtInstall
                | Interruption::PauseAtDelete => resumed.clone().map(|_| true).boxed(),
                Interruption::Partition(_) => {
                    future::ready(resumed.clone().now_or_never().is_some()).boxed()
                }
            }
        })
    }

    fn narrated_connect(
        self: &Arc<Self>,
        id: usize,
        connect: ConnectGroup,
        note: ControllerNote,
    ) -> ConnectGroup {
        let run = self.clone();
        Arc::new(move |servers: Vec<NodeId>| {
            let gid = servers.first().and_then(|server| run.plan.group_of(*server)).unwrap_or(0);
            Box::new(NarratedClerk {
                inner: connect(servers),
                gid,
                note: note.clone(),
                run: run.clone(),
                id,
            })
        })
    }
}

/// The store of a controller that was given the number `num`.
struct WatchedStore {
    inner: Box<dyn KvClerk>,
    run: Arc<ShardRun>,
    num: ConfigNum,
}

impl KvClerk for WatchedStore {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        self.inner.get(key)
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            lock(&self.run.steps).begin_put(self.num);
            self.inner.put(key, value, version).await
        })
    }
}

type ControllerNote = Arc<dyn Fn(&str) + Send + Sync>;

/// Checks the steps of a move and writes them to the trace, which cannot decode their calls.
struct NarratedClerk {
    inner: Box<dyn GroupClerk>,
    gid: u32,
    note: ControllerNote,
    run: Arc<ShardRun>,
    /// The position of the controller in the roster.
    id: usize,
}

impl NarratedClerk {
    fn narrate(&self, verb: MoveVerb, shard: usize, num: ConfigNum) {
        let step = MoveStep { verb, shard, gid: self.gid, num };
        lock(&self.run.roster).entries[self.id].steps.insert(verb);
        (self.note)(&step.to_string());
        let current = lock(&self.run.configs).latest();
        if let Some((check, why)) = lock(&self.run.steps).begin_step(step, current) {
            let detail = format!("controller {} wants to {step}, but {why}", self.id + 1);
            self.run.referee.violate(check, detail);
        }
    }
}

impl GroupClerk for NarratedClerk {
    fn get<'a>(&'a mut self, key: &'a str) -> GroupCall<'a, Option<(String, Version)>> {
        self.inner.get(key)
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> GroupCall<'a, Result<(), PutError>> {
        self.inner.put(key, value, version)
    }

    fn freeze_shard(&mut self, shard: usize, num: ConfigNum) -> GroupCall<'_, Option<Bytes>> {
        self.narrate(MoveVerb::Freeze, shard, num);
        self.inner.freeze_shard(shard, num)
    }

    fn install_shard(&mut self, shard: usize, content: Bytes, num: ConfigNum) -> GroupCall<'_, ()> {
        self.narrate(MoveVerb::Install, shard, num);
        self.inner.install_shard(shard, content, num)
    }

    fn delete_shard(&mut self, shard: usize, num: ConfigNum) -> GroupCall<'_, ()> {
        self.narrate(MoveVerb::Delete, shard, num);
        self.inner.delete_shard(shard, num)
    }
}
