//! Connects each process of a run to its relay, and paces virtual time.

use crate::checkers::NODE_PROTOCOL;
use crate::cluster::{NodeCluster, ProgramHost};
use crate::process::{MAX_LINE, NodeProcess, NodeProgram, StderrLog};
use crate::relay::NodeRelay;
use crate::remarks::RunRemarks;
use crate::wire;
use labrpc::{Env, NodeId, Time, lock};
use sim::system::black_box::Referee;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The interval at which the pipes are polled.
const TICK: Duration = Duration::from_millis(1);
/// A node whose task has not run for this long is paused or down.
const SILENCE: Duration = Duration::from_millis(5);

/// The processes and logs of a run. The command holds them too, so that it can end the processes
/// however the simulation has ended.
pub struct ProcessHost {
    program: Arc<NodeProgram>,
    slots: Mutex<BTreeMap<NodeId, ServerSlot>>,
    pub remarks: Mutex<RunRemarks>,
}

#[derive(Default)]
struct ServerSlot {
    process: Option<NodeProcess>,
    log: StderrLog,
    last_polled: Option<Time>,
}

impl ServerSlot {
    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            self.log.push(&process.read_stderr());
        }
    }
}

fn print_lines(server: &str, verb: &str, output: &[u8]) {
    for line in String::from_utf8_lossy(output).lines() {
        userio::errln!("{server} {verb}: {}", line.replace(char::is_control, " "));
    }
}

impl ProgramHost for ProcessHost {
    fn boot(self: Arc<Self>, cluster: Arc<NodeCluster>, env: Env) {
        env.clone().spawn(async move {
            let Err(problem) = self.run(cluster.clone(), &env).await;
            let name = cluster.name_of(env.id());
            cluster.referee.violate(NODE_PROTOCOL, format!("{name} {problem}"));
        });
    }

    fn keep(&self, remarks: RunRemarks) {
        *lock(&self.remarks) = remarks;
    }

    fn supervise(self: Arc<Self>, env: Env, referee: Arc<dyn Referee>) {
        env.spawn(self.keep_pace(env.clone(), referee));
    }
}

impl ProcessHost {
    pub fn new(program: Arc<NodeProgram>) -> ProcessHost {
        ProcessHost { program, slots: Mutex::default(), remarks: Mutex::default() }
    }

    /// Kills all processes, and returns the log of each server.
    pub fn shut_down(&self) -> Vec<(NodeId, Vec<u8>)> {
        let mut slots = lock(&self.slots);
        slots.values_mut().for_each(ServerSlot::kill);
        slots.iter().map(|(node, slot)| (*node, slot.log.contents())).collect()
    }

    /// Sleeps in real time for each step of virtual time. Virtual time never catches up after a
    /// delay, so a busy machine does not shorten the timeouts of clients.
    async fn keep_pace(self: Arc<Self>, env: Env, referee: Arc<dyn Referee>) {
        loop {
            env.sleep(TICK).await;
            std::thread::sleep(TICK);
            // A black box does not learn of pauses and crashes, but its tasks stop.
            let now = referee.now();
            for slot in lock(&self.slots).values_mut() {
                if let (Some(process), Some(polled)) = (&mut slot.process, slot.last_polled)
                    && now.since(polled) > SILENCE
                {
                    process.set_paused(true);
                }
            }
        }
    }

    /// The error completes a sentence that begins with the name of the server.
    async fn run(
        self: Arc<Self>,
        cluster: Arc<NodeCluster>,
        env: &Env,
    ) -> Result<Infallible, String> {
        let (host, node) = (self.clone(), env.id());
        self.spawn(node)?;
        let name = cluster.name_of(node);
        let input = move |line: &[u8]| {
            if host.program.logs.log_net_recv {
                print_lines(&name, "receives", line);
            }
            host.with_process(node, |process, _| {
                process.queue_line(line);
                process.flush();
            });
        };
        let relay = NodeRelay::start(cluster, env.clone(), Box::new(input));
        // All servers start before the first one is awaited.
        env.sleep(TICK).await;
        let mut waited = Duration::ZERO;
        loop {
            self.poll(&relay)?;
            waited += TICK;
            if relay.is_ready(waited)? || relay.may_await_reply() || env.boot().0 > 1 {
                env.sleep(TICK).await;
            } else {
                // Virtual time stands still, so the start of an interpreter is no part of the run.
                std::thread::sleep(TICK);
            }
        }
    }

    fn spawn(&self, node: NodeId) -> Result<(), String> {
        let mut slots = lock(&self.slots);
        let slot = slots.entry(node).or_default();
        if slot.process.is_some() {
            slot.kill();
            slot.log.push(b"[killed and restarted]\n");
        }
        let process = NodeProcess::spawn(&self.program).map_err(|error| {
            let file = self.program.file.display();
            format!("cannot start `{file}`: {error}; a script must name its interpreter after `#!`")
        })?;
        (slot.process, slot.last_polled) = (Some(process), None);
        Ok(())
    }

    fn with_process<T>(
        &self,
        node: NodeId,
        act: impl FnOnce(&mut NodeProcess, &mut StderrLog) -> T,
    ) -> T {
        let mut slots = lock(&self.slots);
        let slot = slots.entry(node).or_default();
        act(slot.process.as_mut().expect("the server has started"), &mut slot.log)
    }

    fn poll(&self, relay: &NodeRelay) -> Result<(), String> {
        let node = relay.env.id();
        lock(&self.slots).entry(node).or_default().last_polled = Some(relay.cluster.referee.now());
        let (status, lines, partial) = self.with_process(node, |process, log| {
            process.set_paused(false);
            process.flush();
            // The status comes first, so that the pipes have the last output of an ended process.
            let status = process.exit_status();
            let logged = process.read_stderr();
            if self.program.logs.log_stderr {
                print_lines(&relay.name, "prints", &logged);
            }
            log.push(&logged);
            (status, process.read_lines(), process.partial_len())
        });
        if self.program.logs.log_net_send {
            lines.iter().for_each(|line| print_lines(&relay.name, "sends", line));
        }
        lines.into_iter().try_for_each(|line| relay.route(line.into()))?;
        if partial > MAX_LINE {
            let limit = MAX_LINE >> 20;
            return Err(format!(
                "wrote over {limit} MiB without a newline; end each message with one"
            ));
        }
        let Some(status) = status else { return Ok(()) };
        let log = self.with_process(node, |_, log| log.contents());
        let last = log.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        Err(match wire::excerpt(last).as_str() {
            "" => format!("ended ({status}); a node must read its input until the input ends"),
            last => format!("ended ({status}); its log ends with `{last}`"),
        })
    }
}
