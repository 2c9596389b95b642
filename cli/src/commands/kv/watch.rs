//! `shardlab kv watch`: prints the changes of keys as they happen.

use crate::commands::key_format::KeyFormat;
use crate::commands::{CliError, CliResult, shutdown_signal};
use futures::future::{Either, select};
use serde_json::json;
use server::client::{Client, WatchCursor, WatchError, WatchEvent};
use server::json_text;
use server::key_text::json_line;
use std::io::{ErrorKind, Write, stderr, stdout};
use std::pin::pin;

#[derive(clap::Args)]
pub struct WatchArgs {
    /// Watch only keys with this prefix.
    #[arg(default_value = "")]
    prefix: String,
    /// Resume from a cursor printed by an earlier watch, or pass `0` to start from the cluster's
    /// first write. By default, only new changes are printed.
    #[arg(long, value_name = "CURSOR")]
    from: Option<WatchCursor>,
    /// Exit after this many changes.
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
}

impl From<WatchError> for CliError {
    fn from(error: WatchError) -> CliError {
        match error {
            WatchError::Compacted { .. } => CliError::failed(error),
            WatchError::ForeignCursor => CliError::usage(error),
            WatchError::Client(error) => error.into(),
        }
    }
}

pub async fn watch(client: &Client, args: WatchArgs, format: KeyFormat) -> CliResult {
    let mut watch = client.watch(format.parse(&args.prefix)?, args.from).await?;
    let mut signal = pin!(shutdown_signal()?);
    // Not `eprintln`, which panics if the terminal has been closed.
    let _ = writeln!(stderr(), "watching from {}", watch.cursor());
    for _ in 0..args.limit.unwrap_or(u64::MAX) {
        let event = match select(signal.as_mut(), pin!(watch.next())).await {
            Either::Left(_) => break,
            Either::Right((event, _)) => event?,
        };
        // Not `print`, which ignores a closed pipe: this command would then never end.
        match stdout().write_all(&line(&event, format)) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            Err(error) => {
                return Err(CliError::failed(format!("cannot write to standard output: {error}")));
            }
        }
    }
    let _ = writeln!(stderr(), "continue with --from {}", watch.cursor());
    Ok(())
}

fn line(event: &WatchEvent, format: KeyFormat) -> Vec<u8> {
    let (kind, value) = event.kind_and_value();
    let key = &event.change.key;
    if format.json {
        let version = event.change.version;
        let cursor = event.cursor.to_string();
        let mut object =
            json!({ "kind": kind, "key": json_text(key), "version": version, "cursor": cursor });
        if let Some(value) = value {
            object["value"] = json!(json_text(value));
        }
        json_line(&object).into()
    } else {
        [kind.as_bytes(), b"\t", &format.line(key, value.map(|value| &value[..]))].concat()
    }
}
