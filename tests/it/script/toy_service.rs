//! The service of one server: the list of the commands that it has applied. A snapshot is that list
//! as text.

use bytes::Bytes;
use shardlab::raft::{Delivery, Entry, Index, Payload};

#[derive(Default)]
pub struct ToyService {
    commands: Vec<String>,
    /// The text after each entry. A script may take a snapshot of an earlier state.
    history: Vec<(Index, Bytes)>,
    /// What the service has received and not applied yet.
    pub waiting: Vec<Delivery>,
}

impl ToyService {
    pub fn apply(&mut self, entry: &Entry) {
        if let Payload::Command(command) = &entry.payload {
            self.commands.push(String::from_utf8_lossy(command).into_owned());
        }
        self.history.push((entry.id.index, self.text().into()));
    }

    /// Replaces the state with that of a snapshot.
    pub fn restore(&mut self, index: Index, content: &Bytes) {
        let text = String::from_utf8_lossy(content);
        self.commands = text.split_whitespace().map(str::to_string).collect();
        self.history = vec![(index, content.clone())];
    }

    pub fn text(&self) -> String {
        self.commands.join(" ")
    }

    /// The snapshot of the state that the service had at `index`.
    pub fn snapshot_at(&self, index: Index) -> Option<Bytes> {
        self.history.iter().find(|(at, _)| *at == index).map(|(_, text)| text.clone())
    }
}
