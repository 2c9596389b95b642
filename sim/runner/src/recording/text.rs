//! The texts of recorded events.

use crate::reports::display::{
    ControllerResult, OperationResult, describe_call, describe_exchange, describe_page,
};
use crate::reports::{ClientReport, ServiceReport};
use bytes::Bytes;
use labrpc::sim::{DiskAct, DropReason, FileLoss, Observed, SimCommand};
use labrpc::{DiskError, NodeId};
use sim_model::plan::Plan;
use sim_model::system::ring::{RingStep, WriteOutcome};
use sim_model::system::{DurableChange, MessageSummary};
use sim_oracle::ring::{RingClientStep, describe};
use timeline::protocol::vote_text;
use timeline::{DISK_ERROR, LOSES, StateChange};

/// The node after the clients runs the second process of a server, or the last client of a ring.
/// The operators follow the last client.
pub(super) fn node_name(plan: &Plan, node: NodeId) -> String {
    let last_client = plan.spare_node().0 + 1;
    match node.0.checked_sub(plan.server_count()) {
        _ if node.0 > last_client => format!("O{}", node.0 - last_client),
        _ if node == plan.spare_node() => "extra".into(),
        Some(client) if client > 0 => format!("C{client}"),
        _ => node.to_string(),
    }
}

/// Sets a field of another node than that of the event.
pub(super) fn set_on(plan: &Plan, node: NodeId, field: String, value: String) -> StateChange {
    StateChange::Set { field, value, node: Some(node_name(plan, node).into()) }
}

/// What a sync has made durable, as the end of its text.
pub(super) fn durable(changes: &[DurableChange]) -> String {
    let is_entry = |change: &DurableChange| matches!(change, DurableChange::Entry { .. });
    let runs = changes.chunk_by(|one, next| is_entry(one) && is_entry(next));
    let parts = runs.filter_map(<[_]>::last).map(|change| match change {
        DurableChange::HardState { term, vote } => format!("{term}, vote {}", vote_text(*vote)),
        DurableChange::Truncated { from } => format!("truncation from {from}"),
        DurableChange::Entry { index, term, .. } => format!("log up to {index}@{term}"),
        DurableChange::Snapshot { index, term, .. } => format!("snapshot of {index}@{term}"),
    });
    format!("; durable: {}", Vec::from_iter(parts).join(", "))
}

/// Returns the name and the details of a fault, or of its end, for the history. `None` for other
/// events.
pub fn describe_fault(seen: &Observed<'_>) -> Option<(String, String)> {
    Some(match seen {
        Observed::Crashed { node, power: true, .. } => ("power-failure".into(), node.to_string()),
        Observed::Crashed { node, power: false, .. } => ("crash".into(), node.to_string()),
        Observed::Booting { node, .. } => ("boot".into(), node.to_string()),
        Observed::Paused { node } => ("pause".into(), node.to_string()),
        Observed::Resumed { node } => ("resume".into(), node.to_string()),
        Observed::Executed { command } => match command {
            // These have separate events.
            SimCommand::Crash { .. }
            | SimCommand::Boot { .. }
            | SimCommand::Pause { .. }
            | SimCommand::Resume { .. } => {
                return None;
            }
            SimCommand::ReportWhenIdle { .. } | SimCommand::DisarmCrashes | SimCommand::End => {
                return None;
            }
            command => {
                let words = line(command);
                let (command, detail) = words.split_once(' ').unwrap_or((&words, ""));
                (command.into(), detail.into())
            }
        },
        _ => return None,
    })
}

/// Like `to_string`, with a buffer that seldom has to grow.
pub(super) fn line(text: &dyn std::fmt::Display) -> String {
    let mut line = String::with_capacity(80);
    std::fmt::write(&mut line, format_args!("{text}")).expect("a string accepts any text");
    line
}

/// The start of the arguments of a call, for its reply.
pub(super) fn shortened(arguments: &str) -> String {
    const LETTERS: usize = 70;
    match arguments.char_indices().nth(LETTERS) {
        Some((end, _)) => format!("{}...", &arguments[..end]),
        None => arguments.into(),
    }
}

pub(super) fn loss(why: DropReason) -> &'static str {
    match why {
        DropReason::Random => "  (lost)",
        DropReason::Rule => "  (dropped by a rule)",
        DropReason::Cut => "  (lost: link cut)",
        DropReason::Down => "  (lost: receiver is down)",
        DropReason::Overflow => "  (lost: queue full)",
        DropReason::Late => "  (dropped: the call has ended)",
        DropReason::Refused => "  (lost: one node refuses the other)",
    }
}

pub(super) fn disk(act: DiskAct, file: &str, bytes: u64) -> String {
    match act {
        DiskAct::Write => format!("disk: wrote {bytes} bytes to {file}"),
        DiskAct::Truncate => format!("disk: truncated {file} to {bytes} bytes"),
        DiskAct::Rename => format!("disk: renamed to {file}"),
        DiskAct::Remove => format!("disk: removed {file}"),
        DiskAct::Sync => format!("disk: synced {file}"),
        DiskAct::SyncDir if file.is_empty() => "disk: synced the directory".into(),
        DiskAct::SyncDir => format!("disk: synced the directory {file}"),
        DiskAct::Fail => format!("{DISK_ERROR} on {file}"),
    }
}

/// A missing file is the program's business, and no fault of the disk.
pub(super) fn disk_failure(verb: &str, error: &DiskError) -> String {
    match error {
        DiskError::NotFound(file) => format!("disk: finds no {file} to {verb}"),
        DiskError::Full(file) => format!("{DISK_ERROR}: no room to {verb} {file}"),
        DiskError::Failed(file) if file.is_empty() => format!("{DISK_ERROR}: fails to {verb} /"),
        DiskError::Failed(file) => format!("{DISK_ERROR}: fails to {verb} {file}"),
        _ => format!("{DISK_ERROR}: {error}"),
    }
}

/// What a power failure has lost, as the end of its text.
pub(super) fn losses(all: &[FileLoss]) -> String {
    const SHOWN: usize = 3;
    let mut parts =
        Vec::from_iter(all.iter().take(SHOWN).map(|FileLoss { file, bytes }| match bytes {
            None => format!("all of {file}"),
            Some(1) => format!("1 byte of {file}"),
            Some(bytes) => format!("{bytes} bytes of {file}"),
        }));
    parts.extend((all.len() > SHOWN).then(|| format!("and more of {} files in all", all.len())));
    format!("{LOSES}{}", parts.join(", "))
}

pub(super) fn service(report: &ServiceReport) -> String {
    match report {
        ServiceReport::Applied { index, .. } | ServiceReport::StateMachineApplied { index, .. } => {
            format!("applies {index}")
        }
        ServiceReport::Restored { index, .. } => format!("restores the snapshot of {index}"),
        ServiceReport::Uses(members) => format!("uses the members {members}"),
        ServiceReport::State { index, state } => format!("state {state:016x} after {index}"),
        ServiceReport::Refused { index, .. } => format!("refuses a request after {index}"),
    }
}

pub(super) fn client(report: &ClientReport) -> String {
    match report {
        ClientReport::Invoked { call, .. } => format!("invokes {}", describe_call(call)),
        ClientReport::Returned { result, .. } => {
            format!("returns: {}", OperationResult::of(result.as_ref()))
        }
        ClientReport::Batched { nth, .. } => format!("sends it as part {} of a batch", nth + 1),
        ClientReport::ControllerInvoked { ask, .. } => format!("invokes {ask}"),
        ClientReport::ControllerReturned { result, .. } => {
            format!("returns: {}", ControllerResult(result.as_ref()))
        }
        ClientReport::Acknowledged { index, .. } => {
            format!("a client learns that {index} is committed")
        }
        ClientReport::ReadIndex { index, .. } => format!("a client may read at {index}"),
        ClientReport::GaveUp { failure, .. } => failure.clone(),
        ClientReport::LimitExceeded { detail } => detail.clone(),
        ClientReport::Began { operation, .. } => format!("invokes {operation}"),
        ClientReport::Ended { result, .. } => format!("returns: {result}"),
        ClientReport::ChangesRequested { request, .. } => format!("asks for {request}"),
        ClientReport::ChangesReceived { reply, .. } => {
            format!("receives {}", describe_page(&reply.page))
        }
        ClientReport::Conversed { client, request, output, .. } => {
            describe_exchange(*client, request, output)
        }
        ClientReport::StaleRead { call, reply, .. } => {
            let result = Ok(reply.answer.clone());
            let call = describe_call(&call.clone());
            let result = OperationResult::of(Some(&result));
            format!("accepts a stale reply to {call}: {result}")
        }
    }
}

pub(super) fn message(kind: &str, wire: &MessageSummary) -> String {
    use MessageSummary::{VoteReply, VoteRequest};
    // Some libraries have one kind for both rounds of an election.
    let is_pre = matches!(wire, VoteRequest { pre: true, .. } | VoteReply { pre: true, .. });
    let prefix = if is_pre && !kind.to_lowercase().contains("pre") { "pre-" } else { "" };
    let kind = format!("{prefix}{kind}");
    // A heartbeat with a kind of its own names no entry.
    let is_heartbeat = kind.starts_with("heartbeat");
    match wire {
        MessageSummary::Append { term, prev: (labrpc::Index(0), _), commit, .. }
            if is_heartbeat =>
        {
            format!("{kind} {term}, commit {commit}")
        }
        MessageSummary::AppendReply { term, match_index: Some(labrpc::Index(0)) }
            if is_heartbeat =>
        {
            format!("{kind} {term}")
        }
        MessageSummary::VoteRequest { term, last: (index, last_term), .. } => {
            format!("{kind} {term}, log ends at {index}@{last_term}")
        }
        MessageSummary::VoteReply { term, granted, .. } => {
            format!("{kind} {term} {}", if *granted { "granted" } else { "refused" })
        }
        MessageSummary::Append { term, prev: (index, prev_term), entries: 0, commit } => {
            format!("{kind} {term} after {index}@{prev_term}, commit {commit}")
        }
        MessageSummary::Append { term, prev: (index, prev_term), entries, commit } => {
            format!("{kind} {term} after {index}@{prev_term} +{entries}, commit {commit}")
        }
        MessageSummary::AppendReply { term, match_index: Some(matched) } => {
            format!("{kind} {term} matches up to {matched}")
        }
        MessageSummary::AppendReply { term, match_index: None } => format!("{kind} {term} refused"),
        MessageSummary::Install { term, last: (index, last_term), chunk: (offset, bytes) } => {
            format!("{kind} {term} of {index}@{last_term}, bytes {offset}+{bytes}")
        }
        MessageSummary::InstallReply { term, match_index: Some(matched) } => {
            format!("{kind} {term} matches up to {matched}")
        }
        MessageSummary::InstallReply { term, match_index: None } => {
            format!("{kind} {term} incomplete")
        }
        MessageSummary::Other { term } => format!("{kind} {term}"),
    }
}

fn text(bytes: &Bytes) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

pub(super) fn ring_server(step: &RingStep) -> String {
    match step {
        RingStep::Minted { key, dot, .. } => format!("coordinates {} as {dot}", text(key)),
        RingStep::Changed { key, after, is_hint: true, .. } => {
            format!("has {} = {} as a hint", text(key), describe(after))
        }
        RingStep::Changed { key, after, .. } => format!("has {} = {}", text(key), describe(after)),
        RingStep::Rehomed { key, is_hint: true, .. } => {
            format!("is no longer a home of {}", text(key))
        }
        RingStep::Rehomed { key, .. } => format!("becomes a home of {}", text(key)),
        RingStep::HandedOff { key } => format!("forgets {} as handed off", text(key)),
        RingStep::Collected { key } => format!("forgets the tombstone of {}", text(key)),
        RingStep::Moved { virtual_nodes } => format!("has {virtual_nodes} virtual nodes"),
    }
}

pub(super) fn ring_client(step: &RingClientStep) -> String {
    match step {
        RingClientStep::Get { key, quorums } => format!("invokes get {} ({quorums})", text(key)),
        RingClientStep::Write { key, value: Some(value), quorums } => {
            format!(
                "invokes put {} = {} ({quorums})",
                text(key),
                sim_model::system::ring::describe_value(value)
            )
        }
        RingClientStep::Write { key, value: None, quorums } => {
            format!("invokes delete {} ({quorums})", text(key))
        }
        RingClientStep::Got(Some(values)) => format!("returns: {}", describe(values)),
        RingClientStep::Written(WriteOutcome::Acknowledged) => "returns: ok".into(),
        RingClientStep::Written(WriteOutcome::Unknown) => "returns: unknown outcome".into(),
        RingClientStep::Got(None) | RingClientStep::Written(WriteOutcome::Refused) => {
            "returns: not executed".into()
        }
    }
}
