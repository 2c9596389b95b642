//! What administrators can do from the dashboard: kill, stop, restart and replace nodes, move
//! shards, and let groups join and leave.
//!
//! Some actions work only on the machine of the node. For these, the gateway runs the same command
//! as an operator would, with the directory of this node's cluster configuration. If the node is on
//! another machine, the command fails, and the reply contains its error.

use crate::client::{Client, HandoverGoal};
use crate::cluster::config::NodeRole;
use crate::cluster::registry::NodeInfo;
use crate::gateway::Context;
use crate::gateway::http::Problem;
use crate::hosts;
use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::{HeaderMap, StatusCode};
use serde::Deserialize;
use shardlab::ProcedureError;
use shardlab::operations::OwnerChange;
use shardlab::shardmaster::{ConfigNum, GroupId, ShardId};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Timeout for the reply to a stop request.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a request waits for shards. Proxies and clients give up on a long request.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Control {
    Kill { node: String },
    Stop { node: String },
    Restart { node: String },
    Replace { node: String },
    Move { shard: u32, group: u64 },
    Join { group: u64 },
    Leave { group: u64 },
}

/// Tells the page whether its token gives access to the controls.
pub(super) async fn check_token(
    State(context): State<Arc<Context>>,
    headers: HeaderMap,
) -> Result<StatusCode, Problem> {
    authorize(&context, &headers).map(|()| StatusCode::NO_CONTENT)
}

/// Executes an action. The reply says what has happened.
pub(super) async fn control(
    State(context): State<Arc<Context>>,
    headers: HeaderMap,
    control: Result<Json<Control>, JsonRejection>,
) -> Result<(StatusCode, String), Problem> {
    authorize(&context, &headers)?;
    let invalid = |error: JsonRejection| {
        Problem::refused(error.status(), error.body_text().replace('\n', " "))
    };
    let Json(control) = control.map_err(invalid)?;
    execute(&context, control).await
}

fn authorize(context: &Context, headers: &HeaderMap) -> Result<(), Problem> {
    let detail = "the token is missing or wrong: see `token_file` in the cluster configuration";
    match context.access.is_admin(headers) {
        true => Ok(()),
        false => Err(Problem::refused(StatusCode::FORBIDDEN, detail)),
    }
}

async fn execute(context: &Context, control: Control) -> Result<(StatusCode, String), Problem> {
    let client = &context.client;
    let ok = |text| (StatusCode::OK, text);
    match control {
        Control::Kill { node } => run_command(context, "kill", &node).await.map(ok),
        Control::Restart { node } => run_command(context, "restart", &node).await.map(ok),
        Control::Replace { node } => run_command(context, "replace", &node).await.map(ok),
        Control::Stop { node } => {
            let NodeInfo { id, name, .. } = find(client, &node)?;
            match client.stop(id, STOP_TIMEOUT).await {
                true => Ok(ok(format!("{name} is stopping"))),
                false => {
                    Err(Problem::unknown(format!("{name} does not reply, but may still stop")))
                }
            }
        }
        Control::Move { shard, group } => {
            let group = GroupId(group);
            check(client, OwnerChange::Move(ShardId(shard), group)).await?;
            let config = client.move_shard(ShardId(shard), group).await?;
            let done = format!("shard {shard} is assigned to {group} ({config})");
            follow(client, HandoverGoal::Moved(ShardId(shard)), config, done).await
        }
        Control::Join { group } => {
            let group = GroupId(group);
            let unreachable = client.describe_loopback(|node| node.role == NodeRole::Group(group));
            if let Some(problem) = unreachable {
                return Err(Problem::refused(StatusCode::CONFLICT, problem));
            }
            check(client, OwnerChange::Join(group)).await?;
            let config = client.join_or_resume(group).await?;
            let done = format!("{group} has joined ({config})");
            follow(client, HandoverGoal::Joined(group), config, done).await
        }
        Control::Leave { group } => {
            let group = GroupId(group);
            if client.configuration().await?.groups.keys().eq([&group]) {
                let problem = "is the last group: without it, no key can be read or written";
                return Err(Problem::refused(StatusCode::CONFLICT, format!("{group} {problem}")));
            }
            check(client, OwnerChange::Leave(group)).await?;
            let config = client.leave_or_resume(group).await?;
            let done = format!("{group} has left ({config}); its nodes are safe to switch off");
            follow(client, HandoverGoal::Left(group), config, done).await
        }
    }
}

async fn check(client: &Client, change: OwnerChange) -> Result<(), Problem> {
    client.procedures().check_readiness(change, "").await.map_err(|error| match error {
        ProcedureError::Unfinished(why) => Problem::unknown(why),
        _ => Problem::refused(StatusCode::CONFLICT, error.to_string()),
    })
}

/// Replies with `done` only if the shards have moved.
async fn follow(
    client: &Client,
    goal: HandoverGoal,
    config: ConfigNum,
    done: String,
) -> Result<(StatusCode, String), Problem> {
    let deadline = Instant::now() + HANDOVER_TIMEOUT;
    let result = client.wait_for_handover(goal, config, |_| Instant::now() < deadline).await;
    let Err(pending) = result else { return Ok((StatusCode::OK, done)) };
    let text = |state| format!("{config} is recorded, but {state}: {pending}; keep all nodes");
    match pending.obstacles.is_empty() {
        true => Ok((StatusCode::ACCEPTED, text("has not finished"))),
        false => Err(Problem::unknown(text("cannot finish"))),
    }
}

fn find(client: &Client, node: &str) -> Result<NodeInfo, Problem> {
    let unknown = || Problem::not_found(format!("there is no node `{node}`"));
    client.find(node).ok_or_else(unknown)
}

/// Runs `shardlab cluster VERB NODE` on this machine. The command outlives this process, because it
/// may stop this very node.
async fn run_command(context: &Context, verb: &str, node: &str) -> Result<String, Problem> {
    let failed = |error: String| Problem::refused(StatusCode::INTERNAL_SERVER_ERROR, error);
    let node = find(&context.client, node)?;
    let program = std::env::current_exe().map_err(|error| failed(error.to_string()))?;
    let mut command = Command::new(program);
    command
        .args(["cluster", verb, "--dir"])
        .arg(Path::new(&context.own.data_dir).parent().unwrap_or(Path::new(".")))
        .args(["--", &node.name])
        .stdin(Stdio::null())
        .process_group(0);
    if node.id == context.own.id {
        let nodes = context.client.nodes();
        let is_spread = move || hosts::common_host(nodes.iter().map(|it| &it.address)).is_none();
        if verb == "replace" && tokio::task::spawn_blocking(is_spread).await.unwrap_or(true) {
            let problem = "the cluster spans several machines: use `cluster replace`";
            return Err(Problem::refused(StatusCode::CONFLICT, problem));
        }
        // This process cannot wait for its own end.
        let started = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        started.map_err(|error| failed(error.to_string()))?;
        return Ok(format!(
            "{}: {verb} has started, but this node cannot report the result",
            node.name
        ));
    }
    let output = tokio::task::spawn_blocking(move || command.output()).await;
    let output = output.map_err(|error| failed(error.to_string()))?;
    result_of(&output.map_err(|error| failed(error.to_string()))?)
}

/// Converts the exit code and the output of a command.
fn result_of(output: &Output) -> Result<String, Problem> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().replace('\n', "; ");
    let errors = text(&output.stderr);
    let detail = errors.trim_start_matches("error: ");
    match output.status.code() {
        Some(0) => Ok(text(&output.stdout)),
        Some(1) => Err(Problem::refused(StatusCode::CONFLICT, detail)),
        Some(2) => Err(Problem::invalid(detail)),
        _ => Err(Problem::unknown(detail)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::response::IntoResponse;

    #[test]
    fn an_action_names_its_target_and_nothing_else() {
        let parse = serde_json::from_str::<Control>;
        let kill = parse(r#"{"action":"kill","node":"g1-1"}"#).unwrap();
        assert_eq!(kill, Control::Kill { node: "g1-1".into() });
        let moved = parse(r#"{"action":"move","shard":3,"group":2}"#).unwrap();
        assert_eq!(moved, Control::Move { shard: 3, group: 2 });
        assert!(parse(r#"{"action":"kill"}"#).is_err());
        assert!(parse(r#"{"action":"kill","node":"g1-1","force":true}"#).is_err());
        assert!(parse(r#"{"action":"wipe","node":"g1-1"}"#).is_err());
    }

    #[test]
    fn a_failed_command_gives_its_error_and_a_matching_status() {
        let run = |script: &str| {
            let output = Command::new("sh").args(["-c", script]).output().unwrap();
            let result = result_of(&output);
            let status = result.clone().into_response().status().as_u16();
            (status, result.unwrap_or_else(|problem| problem.to_string()))
        };
        assert_eq!(run("echo g1-1 was killed"), (200, "g1-1 was killed".into()));
        let (status, error) = run("echo error: g1-1 is not running >&2; exit 1");
        assert_eq!((status, &*error), (409, "g1-1 is not running"));
        assert_eq!(run("kill -9 $$").0, 504);
    }
}
