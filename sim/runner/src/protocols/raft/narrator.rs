//! How the runs of a Raft are told.

use crate::recording::Narrator;
use crate::reports::display::describe_call;
use sim_model::plan::Plan;
use sim_model::system::System;

pub struct RaftNarrator;

impl Narrator for RaftNarrator {
    fn promises_linearizability(&self, system: &System) -> bool {
        system.as_kv().is_some()
    }

    /// After an unknown outcome, a client adds the number of clients to its process id.
    fn client_of(&self, plan: &Plan, process: u32) -> u32 {
        (process - 1) % plan.clients.len() as u32 + 1
    }

    fn command_text(&self, system: &System, group: u32, command: &[u8]) -> String {
        let Some(kv) = system.as_kv() else { return describe(command) };
        let [entry] = &kv.decode_calls(group, command)[..] else { return String::new() };
        format!(" {}", describe_call(&entry.call))
    }

    fn commit_unit(&self) -> Option<&'static str> {
        Some("entries committed")
    }
}

/// Describes a command that the runner made, for the trace: a space, the client and the number.
/// Returns an empty string for any other command.
fn describe(command: &[u8]) -> String {
    let word = |at: usize| command.get(at..at + 8)?.try_into().ok().map(u64::from_le_bytes);
    match (word(0), word(8)) {
        (Some(client), Some(number)) if client < 10_000 => format!(" (command {client}.{number})"),
        _ => String::new(),
    }
}
