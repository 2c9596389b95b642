//! One server of a script: a core and its driver. The driver does the work of the real one, but
//! without delay. Only a slow disk and a slow service wait for the script.

use super::disk::ScriptDisk;
use super::say;
use super::toy_service::ToyService;
use bytes::Bytes;
use labrpc::{NodeId, Rng, Time};
use shardlab::raft::message::{InstallSnapshot, Message};
use shardlab::raft::{
    Apply, Config, Delivery, Entry, EntryId, Index, Input, Outgoing, Raft, Ready, ReceivedChunk,
    Saved, SnapshotMeta, SnapshotSource, SnapshotWrite, Term, View, Write,
};
use std::collections::BTreeMap;

/// An effect of an input.
pub enum Effect {
    /// A line for the trace.
    Said(String),
    /// The server sent a message.
    Sent(NodeId, Message),
    /// The service applied an entry, or restored a snapshot that ends with it.
    Applied(EntryId),
    /// A read returned the state at this index.
    Answered(u64, Index),
}

/// A server, running or not.
pub struct ScriptServer {
    config: Config,
    core: Option<Raft>,
    disk: ScriptDisk,
    service: ToyService,
    /// Writes wait for the script.
    pub slow_disk: bool,
    /// Committed entries wait for the script.
    pub slow_service: bool,
    boots: u32,
    /// Bytes of snapshots that the core may still ask for.
    contents: BTreeMap<EntryId, Bytes>,
    offered: BTreeMap<Index, Bytes>,
    staged: Vec<u8>,
    received: BTreeMap<EntryId, Bytes>,
    effects: Vec<Effect>,
}

impl ScriptServer {
    /// A server that is not running, with this state on its disk.
    pub fn new(config: Config, saved: &Saved) -> ScriptServer {
        ScriptServer {
            config,
            core: None,
            disk: ScriptDisk::with(saved),
            service: ToyService::default(),
            slow_disk: false,
            slow_service: false,
            boots: 0,
            contents: BTreeMap::new(),
            offered: BTreeMap::new(),
            staged: Vec::new(),
            received: BTreeMap::new(),
            effects: Vec::new(),
        }
    }

    pub fn is_up(&self) -> bool {
        self.core.is_some()
    }

    /// The state that observers see; `None` if the server is down.
    pub fn view(&self) -> Option<View> {
        self.core.as_ref().map(Raft::view)
    }

    /// The next deadline; `None` if the server is down.
    pub fn deadline(&self) -> Option<Time> {
        self.core.as_ref().map(Raft::deadline)
    }

    /// The line of `show` for this server.
    pub fn state(&self) -> String {
        let me = self.config.me;
        match &self.core {
            Some(core) => say::state(me, &core.view(), &core.persistent_state()),
            None => {
                format!("{me}  {:<13}  on its disk: {}", "down", say::saved(&self.disk.saved()))
            }
        }
    }

    // --- start and stop

    /// Starts the server with the state on its disk.
    pub fn start(&mut self, now: Time) -> Vec<Effect> {
        let saved = self.disk.saved();
        self.boots += 1;
        self.service = ToyService::default();
        self.contents =
            saved.snapshot.iter().map(|meta| (meta.last, self.disk.snapshot(meta.last))).collect();
        let rng = Rng::of_node(0, self.config.me, self.boots, "script");
        if self.boots > 1 {
            self.say(format!("starts: {}", say::saved(&saved)));
        }
        self.core = Some(Raft::new(self.config.clone(), saved, now, rng));
        self.settle(now);
        std::mem::take(&mut self.effects)
    }

    /// Stops the server. A power failure loses the pending write; a crash of the process does not.
    pub fn stop(&mut self, power_failed: bool) -> Vec<Effect> {
        self.core = None;
        self.offered.clear();
        self.staged.clear();
        self.received.clear();
        match power_failed {
            true => {
                let lost =
                    self.disk.lose().map(|lost| format!(" and loses {lost}")).unwrap_or_default();
                self.say(format!("stops{lost}"));
            }
            false => {
                self.disk.sync();
                self.say("stops".to_string());
            }
        }
        std::mem::take(&mut self.effects)
    }

    /// Loses all entries after `last` on the disk of a server that is down.
    pub fn damage(&mut self, last: Index) -> Vec<Effect> {
        self.disk.damage(last);
        self.say(format!("loses all entries after {} on its disk", last.0));
        std::mem::take(&mut self.effects)
    }

    // --- inputs

    /// Steps the core. Has no effect if the server is down.
    pub fn input(&mut self, now: Time, input: Input) -> Vec<Effect> {
        if let Some(core) = &mut self.core {
            core.step(now, input);
            self.settle(now);
        }
        std::mem::take(&mut self.effects)
    }

    /// Makes the pending write durable. Returns `None` if there is none.
    pub fn sync(&mut self, now: Time) -> Option<Vec<Effect>> {
        let seq = self.disk.sync()?;
        Some(self.input(now, Input::Durable { seq }))
    }

    /// Lets the service apply everything that it has received.
    pub fn apply(&mut self, now: Time) -> Vec<Effect> {
        let waiting = std::mem::take(&mut self.service.waiting);
        self.apply_all(now, waiting);
        self.settle(now);
        std::mem::take(&mut self.effects)
    }

    /// Tells the core that the service has a snapshot at `index`. Returns `None` if the service has
    /// none.
    pub fn snapshot(&mut self, now: Time, index: Index) -> Option<Vec<Effect>> {
        let content = self.service.snapshot_at(index)?;
        self.offered.insert(index, content);
        Some(self.input(now, Input::Compact { index }))
    }

    // --- work

    fn say(&mut self, text: String) {
        self.effects.push(Effect::Said(text));
    }

    /// Does the work of the core until there is none left.
    fn settle(&mut self, now: Time) {
        while let Some(core) = &mut self.core {
            let ready = core.ready();
            let idle = ready.events.is_empty()
                && ready.write.is_none()
                && ready.send.is_empty()
                && ready.apply.is_empty()
                && ready.reads.is_empty()
                && ready.proposals.is_empty()
                && ready.chunks.is_empty();
            if idle {
                return;
            }
            self.carry_out(now, *ready);
        }
    }

    fn carry_out(&mut self, now: Time, ready: Ready) {
        for line in say::events(&ready.events) {
            self.say(line);
        }
        for chunk in ready.chunks {
            self.stage(chunk);
        }
        for outgoing in ready.send {
            self.send(outgoing);
        }
        for (id, answer) in ready.proposals {
            // An accepted proposal is visible as an appended entry.
            if let Err(why) = answer {
                self.say(format!("rejects proposal p{id}: {}", say::propose_error(why)));
            }
        }
        for (id, answer) in ready.reads {
            match answer {
                Ok(index) => {
                    self.say(format!("answers read r{id}, at {}", index.0));
                    self.effects.push(Effect::Answered(id, index));
                }
                Err(why) => self.say(format!("rejects read r{id}: {}", say::propose_error(why))),
            }
        }
        if let Some(write) = ready.write {
            self.write(now, &write);
        }
        let deliveries: Vec<Delivery> =
            ready.apply.into_iter().map(|item| self.delivery(item)).collect();
        if !self.slow_service {
            self.apply_all(now, deliveries);
        } else if !deliveries.is_empty() {
            self.say(format!("queues for its service {}", say::deliveries(&deliveries)));
            self.service.waiting.extend(deliveries);
        }
    }

    fn send(&mut self, outgoing: Outgoing) {
        let (to, message) = match outgoing {
            Outgoing::Message { to, message } => (to, message),
            Outgoing::Chunk { to, term, snapshot, offset, length } => {
                (to, self.chunk(term, snapshot, offset, length))
            }
        };
        self.effects.push(Effect::Sent(to, message));
    }

    fn chunk(&self, term: Term, snapshot: SnapshotMeta, offset: u64, length: u64) -> Message {
        let content = self.contents.get(&snapshot.last).expect("the core needs this snapshot");
        let size = content.len() as u64;
        let (from, until) = (offset.min(size), offset.saturating_add(length).min(size));
        let data = content.slice(from as usize..until as usize);
        Message::InstallSnapshot(InstallSnapshot {
            term,
            snapshot,
            offset,
            done: until == size,
            data,
        })
    }

    fn stage(&mut self, chunk: ReceivedChunk) {
        self.staged.truncate(chunk.offset as usize);
        self.staged.extend_from_slice(&chunk.data);
        if chunk.done {
            self.received.insert(chunk.snapshot, std::mem::take(&mut self.staged).into());
        }
    }

    fn write(&mut self, now: Time, write: &Write) {
        let snapshot =
            write.snapshot.as_ref().map(|snapshot| (snapshot.meta.last, self.content_of(snapshot)));
        self.disk.begin(write, snapshot);
        if self.slow_disk {
            return self.say(format!("writes {}", say::write(write)));
        }
        if let (Some(seq), Some(core)) = (self.disk.sync(), &mut self.core) {
            core.step(now, Input::Durable { seq });
        }
    }

    /// The bytes of a snapshot that is about to be written. Drops all snapshots that the core no
    /// longer needs.
    fn content_of(&mut self, write: &SnapshotWrite) -> Bytes {
        let content = match write.source {
            SnapshotSource::Service(index) => self.offered.remove(&index),
            SnapshotSource::Leader(last) => self.received.remove(&last),
        };
        let content = content.expect("the server has passed this snapshot to the core");
        self.offered.retain(|index, _| *index > write.meta.last.index);
        self.received.clear();
        self.contents.insert(write.meta.last, content.clone());
        let needed: Vec<EntryId> = self.core.iter().flat_map(Raft::needed_snapshots).collect();
        self.contents.retain(|id, _| needed.contains(id));
        content
    }

    /// Converts an item for the service. A snapshot gets its bytes now, because the server may drop
    /// them before the service applies the item.
    fn delivery(&self, item: Apply) -> Delivery {
        match item {
            Apply::Entry(entry) => Delivery::Entry(entry),
            Apply::Snapshot(meta) => {
                let content =
                    self.contents.get(&meta.last).cloned().expect("the core needs this snapshot");
                Delivery::Snapshot { meta, content }
            }
        }
    }

    fn apply_all(&mut self, now: Time, deliveries: Vec<Delivery>) {
        let mut entries: Vec<Entry> = Vec::new();
        let mut last = None;
        for delivery in deliveries {
            match delivery {
                Delivery::Entry(entry) => {
                    last = Some(entry.id.index);
                    self.service.apply(&entry);
                    entries.push(entry);
                }
                Delivery::Snapshot { meta, content } => {
                    last = Some(meta.last.index);
                    self.service.restore(meta.last.index, &content);
                    self.say(format!(
                        "restores snapshot {}: {}",
                        say::id(meta.last),
                        self.service.text()
                    ));
                    self.effects.push(Effect::Applied(meta.last));
                }
            }
        }
        if !entries.is_empty() {
            self.say(say::applied(&entries));
            self.effects.extend(entries.iter().map(|entry| Effect::Applied(entry.id)));
        }
        if let (Some(index), Some(core)) = (last, &mut self.core) {
            core.step(now, Input::Applied { index });
        }
    }
}
