//! An application that handles each `Ready` in the order of the library's documentation.

use protobuf::Message as _;
use raft::prelude::*;
use raft::storage::MemStorage;

pub struct ControlServer {
    pub node: RawNode<MemStorage>,
    pub outbox: Vec<Message>,
    /// The applied commands, with their indexes.
    pub applied: Vec<(u64, String)>,
    /// The confirmed read indexes.
    pub reads: Vec<u64>,
    /// Until `sync`, writes reach only the cache, and the server calls `advance_append_async`.
    pub is_disk_stalled: bool,
    config: Config,
    first_members: ConfState,
    durable: Vec<ReadyWrite>,
    unsynced: Vec<(u64, ReadyWrite, Vec<Message>)>,
}

struct ReadyWrite {
    snapshot: Snapshot,
    entries: Vec<Entry>,
    state: Option<HardState>,
}

impl ReadyWrite {
    fn store_in(&self, store: &MemStorage) {
        if !self.snapshot.is_empty() {
            store.wl().apply_snapshot(self.snapshot.clone()).unwrap();
        }
        store.wl().append(&self.entries).unwrap();
        if let Some(state) = &self.state {
            store.wl().set_hardstate(state.clone());
        }
    }
}

impl ControlServer {
    pub fn new(config: Config, members: ConfState) -> Self {
        Self::boot(config, members, Vec::new())
    }

    fn boot(config: Config, first_members: ConfState, durable: Vec<ReadyWrite>) -> Self {
        let store = MemStorage::new_with_conf_state(first_members.clone());
        durable.iter().for_each(|write| write.store_in(&store));
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Self {
            node: RawNode::new(&config, store, &logger).unwrap(),
            outbox: Vec::new(),
            applied: Vec::new(),
            reads: Vec::new(),
            is_disk_stalled: false,
            config,
            first_members,
            durable,
            unsynced: Vec::new(),
        }
    }

    pub fn crash_and_restart(&mut self) {
        let durable = std::mem::take(&mut self.durable);
        *self = Self::boot(self.config.clone(), self.first_members.clone(), durable);
        self.handle_readies();
    }

    pub fn leads(&self) -> bool {
        self.node.raft.state == raft::StateRole::Leader
    }

    pub fn propose(&mut self, command: &str) {
        self.node.propose(Vec::new(), command.into()).unwrap();
        self.handle_readies();
    }

    pub fn propose_change(&mut self, change_type: ConfChangeType, node_id: u64) {
        let change = ConfChange { change_type, node_id, ..ConfChange::default() };
        self.node.propose_conf_change(Vec::new(), change).unwrap();
        self.handle_readies();
    }

    pub fn read(&mut self, context: &str) {
        self.node.read_index(context.into());
        self.handle_readies();
    }

    pub fn ping(&mut self) {
        self.node.ping();
        self.handle_readies();
    }

    /// Steps all messages before it takes the next `Ready`.
    pub fn receive(&mut self, messages: impl IntoIterator<Item = Message>) {
        for message in messages {
            let result = self.node.step(message);
            assert!(matches!(result, Ok(()) | Err(raft::Error::StepPeerNotFound)), "{result:?}");
        }
        self.handle_readies();
    }

    pub fn handle_readies(&mut self) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            self.outbox.extend(ready.take_messages());
            self.reads.extend(ready.read_states().iter().map(|it| it.index));
            let applied = ready.committed_entries().last().map(|it| it.index);
            self.apply(ready.take_committed_entries());
            let (snapshot, state) = (ready.snapshot().clone(), ready.hs().cloned());
            let write = ReadyWrite { snapshot, entries: ready.take_entries(), state };
            write.store_in(self.node.store());
            if self.is_disk_stalled {
                self.unsynced.push((ready.number(), write, ready.take_persisted_messages()));
                self.node.advance_append_async(ready);
                if let Some(index) = applied {
                    self.node.advance_apply_to(index);
                }
            } else {
                self.durable.push(write);
                self.outbox.extend(ready.take_persisted_messages());
                let mut light = self.node.advance(ready);
                self.outbox.extend(light.take_messages());
                self.apply(light.take_committed_entries());
                self.node.advance_apply();
            }
        }
    }

    pub fn sync(&mut self) {
        self.is_disk_stalled = false;
        for (number, write, messages) in self.unsynced.drain(..) {
            self.durable.push(write);
            self.node.on_persist_ready(number);
            self.outbox.extend(messages);
        }
        self.node.advance_apply();
        self.handle_readies();
    }

    fn apply(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            if entry.entry_type == EntryType::EntryConfChange {
                let change = ConfChange::parse_from_bytes(&entry.data).unwrap();
                let members = self.node.apply_conf_change(&change).unwrap();
                self.node.store().wl().set_conf_state(members);
            } else if !entry.data.is_empty() {
                self.applied.push((entry.index, String::from_utf8_lossy(&entry.data).into()));
            }
        }
    }
}
