//! One boot of a Go program, whatever its lab: its calls, its saves and its state.

use crate::calls::{self, Route};
use crate::frames::{MISUSE, OVERTAKE, REMARK, REPLY, REQUEST, SAVE, STATE, STUCK};
use crate::lessons::{DEADLOCK, LAB_INTERFACE};
use crate::persister;
use crate::program::GoPart;
use bytes::Bytes;
use labrpc::{Event, Request, Rng, Role, lock};
use sim::CodeAct;
use sim::prelude::*;
use sim::system::ServiceObserver;
use sim::timeline::SimulatorNote;
use sim_wasm::GuestProbes;
use sim_wasm::{GuestChannel, GuestFailure, GuestFrame, GuestInput, GuestSetup};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// `rand.Seed` has an effect, and stacks keep their first size. Few runs collect garbage, because a
/// collection reorders goroutines, and a line that the student adds to the log would move it.
pub(crate) const ENVIRONMENT: [&str; 3] =
    ["GODEBUG=randseednop=0,adaptivestackstart=0", "GOGC=1600", "GOMEMLIMIT=224MiB"];

/// A node that makes more calls in a second of its clock answers each reply with several calls.
const MAX_CALLS: u32 = 10_000;

pub(crate) struct GoProcess {
    pub(crate) part: GoPart,
    pub(crate) env: Env,
    pub(crate) input: GuestInput,
    pub(crate) probes: GuestProbes,
    pub(crate) observer: ServiceObserver,
    /// In failures.
    name: String,
    /// The last result of `GetState`.
    state: Mutex<(Term, bool)>,
    requests: Mutex<BTreeMap<u64, Request>>,
}

/// Handles the frames that all labs have.
pub(crate) struct CommonFrames {
    pub(crate) process: Arc<GoProcess>,
    /// Whether the saved state includes a snapshot.
    has_snapshot: bool,
    patience: Rng,
    /// For each node: a second, and the calls in it.
    calls: BTreeMap<NodeId, (u64, u32)>,
}

/// Adds an event that reports show among their key events. It does not change the run.
pub(crate) fn note(text: &str) {
    labrpc::sim::print(format_args!("{}\n", SimulatorNote::Tester(text)));
}

impl GoProcess {
    pub(crate) fn new(
        part: GoPart,
        env: Env,
        name: String,
        observer: ServiceObserver,
    ) -> Arc<Self> {
        let probes =
            GuestProbes::new(observer.clone(), move |it| part.checkout.path_of(it)).showing_state();
        let (input, state, requests) = Default::default();
        Arc::new(GoProcess { part, env, input, probes, observer, name, state, requests })
    }

    pub(crate) fn draw_seed(&self) -> u64 {
        self.env.rng("delays").below(1 << 62)
    }

    /// Starts the guest. `setup` has its arguments, its own variables and its clock.
    pub(crate) fn run(
        self: Arc<Self>,
        (setup, bug): (GuestSetup, Option<&str>),
        mut handle: impl FnMut(GuestFrame) -> Result<(), GuestFailure> + Send + 'static,
    ) {
        let mut environment = Vec::from(ENVIRONMENT.map(String::from));
        environment.extend(setup.environment.iter().cloned());
        environment.extend(bug.map(|bug| format!("SHARDLAB_BUG={bug}")));
        let setup = GuestSetup {
            name: self.name.clone(),
            environment,
            channel: GuestChannel::Frames,
            input: self.input.clone(),
            wall_clock: Duration::from_nanos(self.env.now().nanos()),
            ..setup
        };
        let module = self.part.module().expect("a command builds each part that it runs");
        let process = self.clone();
        let receive = move |it| handle(GuestFrame::decode(it).ok_or_else(|| process.intrusion())?);
        self.env.clone().spawn(async move {
            let guest = (setup, self.probes.clone());
            let failure = module.run_with_probes(self.env.clone(), guest, receive).await;
            self.observer.violate(failure.check, failure.detail);
        });
    }

    /// Passes a request to the guest.
    pub(crate) fn deliver(&self, request: Request) {
        let id = self.env.next_id_in_boot();
        self.input.send_frame(REQUEST, &[id], &request.body);
        lock(&self.requests).insert(id, request);
    }

    pub(crate) fn state(&self) -> (Term, bool) {
        *lock(&self.state)
    }

    pub(crate) fn failure(&self, check: &'static CheckInfo, what: &str) -> GuestFailure {
        GuestFailure { check, detail: format!("{} {what}", self.name) }
    }

    pub(crate) fn violate(&self, check: &'static CheckInfo, what: &str) {
        self.observer.violate(check, self.failure(check, what).detail);
    }

    pub(crate) fn intrusion(&self) -> GuestFailure {
        self.failure(LAB_INTERFACE, "writes to the descriptor of the laboratory")
    }

    fn update_state(&self, term: Term, leads: bool) -> Result<(), GuestFailure> {
        let (before, has_led) = std::mem::replace(&mut *lock(&self.state), (term, leads));
        if term < before {
            let what = format!("goes back from {before} to {term} in `GetState`");
            return Err(self.failure(LAB_INTERFACE, &what));
        } else if leads && term == Term(0) {
            return Err(self.failure(LAB_INTERFACE, "leads without a term of at least 1"));
        } else if term > before {
            self.env.emit_from(&Event::Term { term, vote: None }, None);
        }
        if leads || has_led {
            let role = if leads { Role::Leader } else { Role::Follower };
            self.env.emit_from(&Event::Role { role, term }, None);
        }
        Ok(())
    }
}

impl CommonFrames {
    pub(crate) fn new(process: Arc<GoProcess>, has_snapshot: bool) -> CommonFrames {
        let patience = process.env.rng("patience");
        CommonFrames { process, has_snapshot, patience, calls: BTreeMap::new() }
    }

    pub(crate) fn handle(&mut self, frame: GuestFrame) -> Result<(), GuestFailure> {
        let process = &*self.process;
        let GuestFrame { kind, numbers, data } = frame;
        let text = || String::from_utf8_lossy(&data);
        match (kind, &*numbers) {
            (REPLY, &[id, site]) => {
                process.probes.locate(CodeAct::Reply, site);
                let request = lock(&process.requests).remove(&id);
                process.env.reply(&request.ok_or_else(|| process.intrusion())?, data);
            }
            (SAVE, &[split, site]) => {
                let has_snapshot = data.len() as u64 > split;
                if std::mem::replace(&mut self.has_snapshot, has_snapshot) && !has_snapshot {
                    note(
                        "a save without a snapshot erases the saved one, as in the course's persister",
                    );
                }
                process.probes.locate(CodeAct::Save, site);
                persister::save(&process.env, split, &data).map_err(|why| {
                    process.failure(LAB_INTERFACE, &format!("needs a disk without faults: {why}"))
                })?;
            }
            (STATE, &[term, leads]) => process.update_state(Term(term), leads == 1)?,
            (MISUSE, []) => return Err(process.failure(LAB_INTERFACE, &text())),
            // The guest must live on, so that the report can show its goroutines.
            (STUCK, []) => process.violate(DEADLOCK, &text()),
            (REMARK, []) => note(&process.part.checkout.with_paths(&text())),
            (OVERTAKE, []) => {
                let change = format!("another goroutine overtakes one {}", text());
                labrpc::sim::print(format_args!("{}\n", SimulatorNote::Scheduler(&change)));
            }
            _ => return Err(process.intrusion()),
        }
        Ok(())
    }

    /// Makes the call of a frame [`REQUEST`].
    pub(crate) fn call(
        &mut self,
        (id, site): (u64, u64),
        route: Route,
        request: Bytes,
    ) -> Result<(), GuestFailure> {
        let env = route.caller.env.clone();
        let kind = route.kind;
        let second = env.now().nanos() / 1_000_000_000;
        let calls = self.calls.entry(env.id()).or_default();
        *calls = (second, if calls.0 == second { calls.1 + 1 } else { 1 });
        if calls.1 > MAX_CALLS {
            let what = format!("makes over {MAX_CALLS} calls in a second, such as `{kind}`");
            return Err(self.process.failure(sim::oracle::runner_check("message-count"), &what));
        }
        let patience = self.patience.duration_between(Duration::ZERO, route.longest_patience());
        let input = self.process.input.clone();
        env.spawn(async move {
            let reply = calls::call(&route, (request, site), patience).await;
            input.send_frame(REPLY, &[id, reply.is_some().into()], &reply.unwrap_or_default());
        });
        Ok(())
    }
}
