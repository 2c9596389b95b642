//! A network that a test steers. It can lose, delay and repeat a message, but never changes one.

use crate::server::ControlServer;
use raft::prelude::{ConfState, Config, Message, MessageType};

/// In ticks. The library draws each election timeout from `TIMEOUT..2 * TIMEOUT`.
pub const TIMEOUT: usize = 10;

pub struct ControlCluster(Vec<ControlServer>);

impl ControlCluster {
    /// The ids start at 1, and the learners come after the voters.
    pub fn new(voters: u64, learners: u64, configure: impl Fn(&mut Config)) -> Self {
        let members = ConfState::from((1..=voters, voters + 1..=voters + learners));
        let server = |id| {
            let mut config = Config { election_tick: TIMEOUT, ..Config::new(id) };
            configure(&mut config);
            ControlServer::new(config, members.clone())
        };
        Self((1..=voters + learners).map(server).collect())
    }

    /// Server 1 leads in term 1, and all servers have applied its empty entry at index 1.
    pub fn led_by_1(voters: u64, learners: u64, configure: impl Fn(&mut Config)) -> Self {
        let mut cluster = Self::new(voters, learners, configure);
        cluster.elect(1, &Vec::from_iter(1..=voters + learners));
        cluster
    }

    pub fn at(&mut self, id: u64) -> &mut ControlServer {
        &mut self.0[id as usize - 1]
    }

    /// Takes the oldest such message out of the network.
    pub fn take(&mut self, from: u64, to: u64, kind: MessageType) -> Message {
        let outbox = &mut self.at(from).outbox;
        let position = outbox.iter().position(|it| it.to == to && it.msg_type == kind);
        outbox.remove(position.unwrap_or_else(|| panic!("no {kind:?} from {from} to {to}")))
    }

    pub fn deliver(&mut self, from: u64, to: u64, kind: MessageType) {
        let message = self.take(from, to, kind);
        self.at(to).receive([message]);
    }

    /// Delivers the messages among `connected`, and loses all others, until none is left.
    pub fn settle(&mut self, connected: &[u64]) {
        self.0.iter_mut().for_each(ControlServer::handle_readies);
        while let Some(sender) = self.0.iter_mut().find(|it| !it.outbox.is_empty()) {
            let message = sender.outbox.remove(0);
            if connected.contains(&message.from) && connected.contains(&message.to) {
                self.at(message.to).receive([message]);
            }
        }
    }

    pub fn elect(&mut self, id: u64, connected: &[u64]) {
        self.at(id).node.campaign().unwrap();
        self.settle(connected);
        assert!(self.at(id).leads());
    }

    /// Lets time pass for `connected`. A server that is named twice ticks twice as often.
    /// Returns the servers that lead at any moment.
    pub fn run(&mut self, timeouts: usize, connected: &[u64]) -> Vec<u64> {
        let mut leaders = std::collections::BTreeSet::new();
        for id in connected.repeat(timeouts * TIMEOUT) {
            self.at(id).node.tick();
            self.settle(connected);
            leaders.extend(connected.iter().copied().filter(|it| self.at(*it).leads()));
        }
        leaders.into_iter().collect()
    }
}
