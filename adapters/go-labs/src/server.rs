//! One boot of a server: translates between the frames of `go/shardlab/server` and the laboratory.

use crate::lessons::{DEADLOCK, LAB_INTERFACE};
use crate::program::GoRaft;
use crate::{calls, persister};
use bytes::{Buf, Bytes};
use futures::channel::{mpsc, oneshot};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use labrpc::{Event, Request, Rng, Role, lock};
use sim::internal::CodeAct;
use sim::prelude::*;
use sim::system::ServiceSnapshot;
use sim::timeline::internal::{SCHEDULER, TESTER};
use sim_wasm::internal::GuestProbes;
use sim_wasm::{GuestChannel, GuestFailure, GuestFrame, GuestInput, GuestSetup};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

// The kinds of frames, as in `go/shardlab/link`.
const BOOT: u8 = b'b';
const REQUEST: u8 = b'q';
const REPLY: u8 = b'r';
const SAVE: u8 = b'w';
const STATE: u8 = b't';
const START: u8 = b's';
const COMMAND: u8 = b'c';
const SNAPSHOT: u8 = b'p';
/// The service is ready for the next message of `applyCh`.
const NEXT: u8 = b'n';
const MISUSE: u8 = b'm';
const STUCK: u8 = b'd';
const REMARK: u8 = b'o';
const OVERTAKE: u8 = b'v';

/// The student's code sees command 7 of client 2 as the number 2000000007.
const COMMANDS_OF_CLIENT: u64 = 1_000_000_000;

/// `rand.Seed` has an effect. Few runs collect garbage, because a collection reorders goroutines,
/// and a line that the student adds to the log would move it.
const ENVIRONMENT: [&str; 3] = ["GODEBUG=randseednop=0", "GOGC=1600", "GOMEMLIMIT=224MiB"];

/// A server that makes more calls in a second of its clock answers each reply with several calls.
const MAX_CALLS: u32 = 10_000;

/// The course's tests wait for `Start`. It may wait for a call, which fails within this time.
const LONGEST_START: Duration = calls::LONGEST_WAIT.saturating_add(Duration::from_secs(1));

/// The term before a call of `Start`, and where its result goes.
type OpenStart = (Term, oneshot::Sender<(Index, Term)>);

struct GoPeer {
    env: Env,
    input: GuestInput,
    probes: GuestProbes,
    /// The last result of `GetState`.
    state: Mutex<(Term, bool)>,
    starts: Mutex<BTreeMap<u64, OpenStart>>,
    requests: Mutex<BTreeMap<u64, Request>>,
}

/// Handles the frames of the guest.
struct FrameHandler {
    system: GoRaft,
    peer: Arc<GoPeer>,
    applies: mpsc::UnboundedSender<ApplyMsg>,
    /// The last entry that the service has, and the last that it has from a snapshot.
    applied: Index,
    restored: Index,
    /// Whether the saved state includes a snapshot.
    has_snapshot: bool,
    patience: Rng,
    /// A second, and the calls in it.
    calls: (u64, u32),
}

pub fn boot(system: GoRaft, env: Env, setup: PeerSetup) -> Result<Booted, String> {
    let (split, saved) = persister::load(&env).map_err(|why| why.to_string())?;
    // As in the course, the service starts from the saved snapshot.
    let (stored, is_of_2021) = (saved.slice(split as usize..), system.checkout.is_of_2021);
    let content = persister::unmarked(&stored, is_of_2021);
    let content = content.unwrap_or(if is_of_2021 { Bytes::new() } else { stored });
    let index = labgob::decode(&content).map_or(Index(0), |it: ServiceSnapshot| it.index);
    let first = (!content.is_empty()).then_some(ApplyMsg::Snapshot { index, content });

    let (input, state, starts, requests) = Default::default();
    let checkout = system.checkout;
    let probes = GuestProbes::new(setup.observer.clone(), |place| checkout.path_of(place));
    let peer = Arc::new(GoPeer { env: env.clone(), input, probes, state, starts, requests });
    let (me, servers) = (u64::from(setup.me.0 - 1), setup.servers.len() as u64);
    let (seed, asks) = (env.rng("delays").below(1 << 62), system.checkout.asks_to_install);
    peer.input.send_frame(BOOT, &[me, servers, split, seed, asks.into()], &saved);
    env.spawn(peer.clone().accept());

    let mut environment = Vec::from(ENVIRONMENT.map(String::from));
    environment.extend(setup.bug.map(|bug| format!("SHARDLAB_BUG={bug}")));
    let guest = GuestSetup {
        name: setup.me.to_string(),
        environment,
        channel: GuestChannel::Frames,
        input: peer.input.clone(),
        wall_clock: Duration::from_nanos(env.now().nanos()),
        ..GuestSetup::default()
    };
    let ((applies, messages), module) = (mpsc::unbounded(), system.module.clone());
    let (applied, restored, patience) = (index, index, env.rng("patience"));
    let mut handler = FrameHandler {
        system,
        peer: peer.clone(),
        applies,
        applied,
        restored,
        has_snapshot: saved.len() as u64 > split,
        patience,
        calls: (0, 0),
    };
    let guest = (guest, peer.probes.clone());
    peer.env.spawn(async move {
        let failure = module.run_with_probes(env, guest, move |frame| handler.handle(frame)).await;
        setup.observer.violate(failure.check, failure.detail);
    });

    // The service asks for a message when it has finished the last one, and its snapshot.
    let (input, mut messages, mut is_busy) = (peer.input.clone(), messages, false);
    let later = stream::poll_fn(move |context| {
        let message = messages.poll_next_unpin(context);
        if std::mem::replace(&mut is_busy, message.is_ready()) {
            input.send_frame(NEXT, &[], &[]);
        }
        message
    });
    Ok(Booted { peer, applies: Box::pin(stream::iter(first).chain(later)) })
}

impl GoPeer {
    async fn accept(self: Arc<Self>) {
        loop {
            let (request, id) = (self.env.accept().await, self.env.next_id_in_boot());
            self.input.send_frame(REQUEST, &[id], &request.body);
            lock(&self.requests).insert(id, request);
        }
    }
}

impl RaftPeer for GoPeer {
    fn start(&self, mut command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        let (id, (result, started)) = (self.env.next_id_in_boot(), oneshot::channel());
        lock(&self.starts).insert(id, (self.state().0, result));
        let number = command.get_u64_le() * COMMANDS_OF_CLIENT + command.get_u64_le();
        self.input.send_frame(START, &[id], &[number.to_string().as_bytes(), &command].concat());
        Box::pin(async move { started.await.ok() })
    }

    fn start_may_block_for(&self) -> Duration {
        LONGEST_START
    }

    fn state(&self) -> (Term, bool) {
        *lock(&self.state)
    }

    fn snapshot(&self, index: Index, content: Bytes) {
        self.input.send_frame(SNAPSHOT, &[index.0], &persister::marked(&content));
    }
}

/// Reverses what [`GoPeer::start`] does to a command. `None`: the command is the server's own.
fn original_command(text: &[u8]) -> Option<Bytes> {
    let (digits, padding) = text.split_at(text.iter().take_while(|it| it.is_ascii_digit()).count());
    let number: u64 = str::from_utf8(digits).ok()?.parse().ok()?;
    let head = [number / COMMANDS_OF_CLIENT, number % COMMANDS_OF_CLIENT].map(u64::to_le_bytes);
    Some([head.as_flattened(), padding].concat().into())
}

/// Adds an event that reports show among their key events. It does not change the run.
fn note(text: &str) {
    labrpc::sim::print(format_args!("{TESTER}{text}\n"));
}

impl FrameHandler {
    fn handle(&mut self, frame: Bytes) -> Result<(), GuestFailure> {
        let peer = self.peer.clone();
        let fail =
            |check, what: &str| GuestFailure { check, detail: format!("{} {what}", peer.env.id()) };
        let unknown = || fail(LAB_INTERFACE, "writes to the descriptor of the laboratory");
        let GuestFrame { kind, numbers, data } = GuestFrame::decode(frame).ok_or_else(unknown)?;
        match (kind, &*numbers) {
            (REQUEST, &[id, to, site]) => self.call((id, site), NodeId(to as u32 + 1), data)?,
            (REPLY, &[id, site]) => {
                peer.probes.locate(CodeAct::Reply, site);
                peer.env.reply(&lock(&peer.requests).remove(&id).ok_or_else(unknown)?, data)
            }
            (SAVE, &[split, site]) => self.save(split, &data, site).map_err(|why| {
                fail(LAB_INTERFACE, &format!("needs a disk without faults: {why}"))
            })?,
            (STATE, &[term, leads]) => {
                self.update_state(Term(term), leads == 1)
                    .map_err(|why| fail(LAB_INTERFACE, &why))?;
            }
            (START, &[id, index, term, leads]) => {
                if let Some((before, result)) =
                    lock(&peer.starts).remove(&id).filter(|_| leads == 1)
                {
                    if (index as i64) < 1 || (term as i64) < before.0 as i64 {
                        let (index, term) = (index as i64, term as i64);
                        return Err(fail(
                            LAB_INTERFACE,
                            &format!("returns ({index}, {term}, true) from `Start` in {before}"),
                        ));
                    }
                    _ = result.send((Index(index), Term(term)));
                }
            }
            (COMMAND | SNAPSHOT, &[index, _]) if (index as i64) < 0 => {
                return Err(fail(LAB_INTERFACE, &format!("applies the index {}", index as i64)));
            }
            (COMMAND | SNAPSHOT, &[index, site]) => {
                peer.probes.locate(CodeAct::Apply(Index(index)), site);
                self.apply(kind, Index(index), data);
            }
            (MISUSE, []) => return Err(fail(LAB_INTERFACE, &String::from_utf8_lossy(&data))),
            (STUCK, []) => return Err(fail(DEADLOCK, &String::from_utf8_lossy(&data))),
            (REMARK, []) => note(&self.system.checkout.with_paths(&String::from_utf8_lossy(&data))),
            (OVERTAKE, []) => {
                let moment = String::from_utf8_lossy(&data);
                labrpc::sim::print(format_args!(
                    "{SCHEDULER}another goroutine overtakes one {moment}\n"
                ));
            }
            _ => return Err(unknown()),
        }
        Ok(())
    }

    fn save(&mut self, split: u64, content: &[u8], site: u64) -> Result<(), labrpc::DiskError> {
        let has_snapshot = content.len() as u64 > split;
        if std::mem::replace(&mut self.has_snapshot, has_snapshot) && !has_snapshot {
            note("a save without a snapshot erases the saved one, as in the course's persister");
        }
        self.peer.probes.locate(CodeAct::Save, site);
        persister::save(&self.peer.env, split, content)
    }

    fn call(
        &mut self,
        (id, site): (u64, u64),
        to: NodeId,
        request: Bytes,
    ) -> Result<(), GuestFailure> {
        let (peer, kind) = (self.peer.clone(), self.system.kind_of(&request));
        let second = peer.env.now().nanos() / 1_000_000_000;
        self.calls = (second, if self.calls.0 == second { self.calls.1 + 1 } else { 1 });
        if self.calls.1 > MAX_CALLS {
            let detail = format!(
                "{} makes over {MAX_CALLS} calls in a second, such as `{kind}`",
                peer.env.id()
            );
            return Err(GuestFailure { check: sim::oracle::runner_check("message-count"), detail });
        }
        let patience = self.patience.duration_between(Duration::ZERO, calls::LONGEST_WAIT);
        self.peer.env.spawn(async move {
            peer.probes.locate(CodeAct::Call, site);
            let reply = calls::call(&peer.env, (to, kind), request, patience).await;
            peer.input.send_frame(REPLY, &[id, reply.is_some().into()], &reply.unwrap_or_default());
        });
        Ok(())
    }

    fn update_state(&self, term: Term, leads: bool) -> Result<(), String> {
        let (before, has_led) = std::mem::replace(&mut *lock(&self.peer.state), (term, leads));
        if term < before {
            return Err(format!("goes back from {before} to {term} in `GetState`"));
        } else if term > before {
            self.peer.env.emit_from(&Event::Term { term, vote: None }, None);
        }
        if leads || has_led {
            let role = if leads { Role::Leader } else { Role::Follower };
            self.peer.env.emit_from(&Event::Role { role, term }, None);
        }
        Ok(())
    }

    fn apply(&mut self, kind: u8, index: Index, data: Bytes) {
        // Raft may repeat the snapshot of a restart.
        let is_covered = (Index(1)..=self.restored).contains(&index);
        let message = match kind {
            SNAPSHOT if index != self.applied => {
                if data.is_empty() {
                    note(&format!("the snapshot of {index} on applyCh is empty"));
                }
                self.restored = index;
                ApplyMsg::Snapshot {
                    index,
                    content: persister::unmarked(&data, false).unwrap_or(data),
                }
            }
            COMMAND if !(is_covered && self.system.checkout.is_of_2021) => ApplyMsg::Command {
                index,
                term: None,
                command: original_command(&data).unwrap_or(data),
            },
            _ => {
                let what = if kind == SNAPSHOT { "the snapshot of" } else { "the command" };
                labrpc::sim::print(format_args!("the service already has {what} {index}\n"));
                return self.peer.input.send_frame(NEXT, &[], &[]);
            }
        };
        self.applied = index;
        _ = self.applies.unbounded_send(message);
    }
}
