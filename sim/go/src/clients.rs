//! The clients of a run. They share one guest, so that the user's checks can compare what several
//! clients have seen.

use crate::program::ServerProgram;
use crate::situations::AwaitedSituations;
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use labrpc::{Env, lock};
use sim::oracle::runner_check;
use sim::system::black_box::Referee;
use sim_streams::{MethodCall, MethodCaller, MethodOutcome, StreamNetwork, shown};
use sim_wasm::{GuestFailure, GuestFrame, GuestInput, GuestSetup};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

pub(crate) struct ClientGuest {
    program: &'static ServerProgram,
    referee: Arc<dyn Referee>,
    input: GuestInput,
    state: Mutex<GuestCalls>,
}

#[derive(Default)]
struct GuestCalls {
    has_started: bool,
    waiting: BTreeMap<u64, oneshot::Sender<(MethodOutcome, Bytes)>>,
}

impl ClientGuest {
    pub(crate) fn new(program: &'static ServerProgram, referee: Arc<dyn Referee>) -> ClientGuest {
        ClientGuest { program, referee, input: GuestInput::default(), state: Mutex::default() }
    }

    /// Starts the guest on the node of a client. Returns false if it runs already.
    pub(crate) fn start(
        self: &Arc<Self>,
        network: &StreamNetwork,
        situations: &Arc<AwaitedSituations>,
        env: Env,
    ) -> bool {
        if std::mem::replace(&mut lock(&self.state).has_started, true) {
            return false;
        }
        let (program, receiver, referee) = (self.program, self.clone(), self.referee.clone());
        let input = self.input.clone();
        let machine = program.machine(network.attach(&env), situations.reader(None));
        let client = &program.built().client;
        let setup = GuestSetup { input, ..client.setup("client".into(), referee.now()) };
        env.clone().spawn(async move {
            let receive = move |frame| receiver.receive(frame);
            let end = client.module.run_on_machine(env, (setup, None, machine), receive).await;
            referee.violate(end.failure.check, format!("the {}", end.failure.detail));
        });
        true
    }

    fn receive(&self, frame: Bytes) -> Result<(), GuestFailure> {
        use MethodOutcome::*;
        let misuse = |detail: String| GuestFailure { check: runner_check("panic"), detail };
        let GuestFrame { kind, numbers, data } = GuestFrame::decode(frame)
            .ok_or_else(|| misuse("client writes to descriptor 4".into()))?;
        if let Some(outcome) = [Done, Negative, Unknown, NotExecuted].get(usize::from(kind)) {
            let waiter = numbers.first().and_then(|it| lock(&self.state).waiting.remove(it));
            waiter.into_iter().for_each(|it| _ = it.send((*outcome, data.clone())));
            return Ok(());
        }
        let text = String::from_utf8_lossy(&data);
        let (name, detail) = text.split_once('\0').unwrap_or_default();
        let [name, detail] = [name, detail].map(|it| shown(it.as_bytes()));
        let check = self.program.checks.iter().find(|it| it.id == name).ok_or_else(|| {
            misuse(format!("client reports `{name}`, which is not in `client.checks`: {detail}"))
        })?;
        self.referee.violate(check, detail);
        Ok(())
    }
}

impl MethodCaller for ClientGuest {
    fn ask(
        &self,
        client: u32,
        hosts: Vec<String>,
        op: &MethodCall,
        old: &[u8],
    ) -> BoxFuture<'static, (MethodOutcome, Bytes)> {
        let (hosts, (sender, answer)) = (hosts.join(" "), oneshot::channel());
        let words =
            [op.call.as_bytes(), hosts.as_bytes(), op.key.as_bytes(), op.value.as_bytes(), old];
        lock(&self.state).waiting.insert(client.into(), sender);
        let timeout = self.program.file.client.timeout.0.as_nanos() as u64;
        self.input.send_frame(0, &[client.into(), timeout], &words.join(&0));
        Box::pin(async { answer.await.expect("the guest's state outlives its clients") })
    }
}
