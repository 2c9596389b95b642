//! The operations on keys, which `shardlab kv` and its shell share.

use crate::commands::disks::with_disk_warnings;
use crate::commands::key_format::KeyFormat;
use crate::commands::value::{InputValues, ValueArgs};
use crate::commands::{CliError, positive_duration, print};
use bytes::Bytes;
use clap::{Parser, Subcommand};
use serde_json::json;
use server::client::{CasResult, Client, ClientError, Consistency};
use server::explain_refusal;
use server::json_text;
use server::key_text::{escape, json_line, show};
use shardlab::kvraft::Expect;
use shardlab::shardkv::{ListQuery, ScanCursor};
use std::time::Duration;

/// How many keys of a scan the shell gets for completion.
const COMPLETED_KEYS: usize = 10_000;

#[derive(Subcommand)]
pub enum KvOperation {
    /// Print the value of a key. Exits with 1 if the key does not exist.
    Get {
        /// Key to read.
        key: String,
        /// Print the value byte for byte with no trailing newline, even on a terminal.
        #[arg(long)]
        raw: bool,
        /// Allow any server in the group to answer, even though its value may be out of date. A
        /// note on standard error tells you how old the value could be.
        #[arg(long)]
        stale: bool,
    },
    /// Set the value of a key and print its new version.
    Put {
        /// Key to write.
        key: String,
        #[command(flatten)]
        value: ValueArgs,
        /// Expire the key after this long [default: never]
        #[arg(long, value_name = "DURATION", value_parser = positive_duration)]
        ttl: Option<Duration>,
    },
    /// Overwrite an existing key and print its new version. Exits with 1 if the key does not exist.
    Update {
        /// Key to write.
        key: String,
        #[command(flatten)]
        value: ValueArgs,
    },
    /// Append to the value of a key and print its new version.
    Append {
        /// Key to write.
        key: String,
        #[command(flatten)]
        value: ValueArgs,
    },
    /// Add to a 64-bit counter and print the result. A missing key is treated as 0.
    Incr {
        /// Key of the counter.
        key: String,
        /// Number to add, which may be negative.
        #[arg(default_value_t = 1, allow_negative_numbers = true)]
        by: i64,
    },
    /// Delete a key. Exits with 1 if the key does not exist.
    Delete {
        /// Key to delete.
        key: String,
    },
    /// Set the value of a key if a condition holds (compare-and-set). Exits with 1 if the condition
    /// does not hold.
    Cas(CasArgs),
    /// List keys and their values in key order, separated by a tab.
    ///
    /// A scan is not a point-in-time snapshot, because it makes a series of requests for up to 1024
    /// keys each. Every value is up to date when its shard is read (the read is linearizable), but
    /// the result as a whole can mix older and newer data.
    Scan {
        /// Print only keys with this prefix.
        #[arg(default_value = "")]
        prefix: String,
        /// Start after this key. To resume a scan, pass the last key it printed.
        #[arg(long, value_name = "KEY")]
        after: Option<String>,
        /// Print at most this many keys [default: all]
        #[arg(long, value_name = "N")]
        limit: Option<u64>,
        /// Print only the keys. This is faster, because no value is read or sent.
        #[arg(long)]
        keys_only: bool,
    },
}

#[derive(Parser)]
pub struct CasArgs {
    /// Key to write.
    key: String,
    #[command(flatten)]
    value: ValueArgs,
    #[command(flatten)]
    condition: Condition,
}

#[derive(clap::Args)]
#[group(required = true, multiple = false)]
struct Condition {
    /// Write only if the key currently has this value. Accepts the same forms as VALUE.
    #[arg(long, value_name = "OLD")]
    expect: Option<String>,
    /// Write only if the key does not exist.
    #[arg(long)]
    absent: bool,
    /// Write only if the key has not been written or deleted since `kv get --json` printed this
    /// tag. An HTTP ETag works too.
    #[arg(long)]
    tag: Option<u64>,
    /// Write only if the key has been written this many times since it was last created.
    #[arg(long)]
    version: Option<u64>,
}

impl Condition {
    fn to_expect(&self, expected: Option<Bytes>) -> Expect {
        // With `--absent` there is no expected value.
        self.tag.or(self.version).map_or(Expect::Value(expected), Expect::Version)
    }
}

impl KvOperation {
    /// Returns the key of the operation, or `None` for a scan.
    pub fn key(&self) -> Option<&str> {
        match self {
            KvOperation::Get { key, .. }
            | KvOperation::Put { key, .. }
            | KvOperation::Update { key, .. }
            | KvOperation::Append { key, .. }
            | KvOperation::Incr { key, .. }
            | KvOperation::Delete { key }
            | KvOperation::Cas(CasArgs { key, .. }) => Some(key),
            KvOperation::Scan { .. } => None,
        }
    }

    /// Reads the values of a write. `has_input`: they may come from standard input.
    pub fn read_values(&self, has_input: bool) -> Result<InputValues, CliError> {
        match self {
            KvOperation::Put { value, .. }
            | KvOperation::Update { value, .. }
            | KvOperation::Append { value, .. } => value.read(None, has_input),
            KvOperation::Cas(CasArgs { value, condition, .. }) => {
                value.read(condition.expect.as_deref(), has_input)
            }
            KvOperation::Get { .. }
            | KvOperation::Incr { .. }
            | KvOperation::Delete { .. }
            | KvOperation::Scan { .. } => Ok(InputValues::default()),
        }
    }
}

/// Executes an operation and prints its result. Returns the keys that a scan found.
pub async fn execute(
    client: &Client,
    operation: KvOperation,
    values: InputValues,
    format: KeyFormat,
) -> Result<Vec<Bytes>, CliError> {
    let key = format.parse(operation.key().unwrap_or_default())?;
    let executing = execute_on(client, key.clone(), operation, values, format);
    match with_disk_warnings(client, executing).await {
        Err(error) if error == CliError::no_room() => {
            Err(CliError::failed(format!("not executed: {}", explain_refusal(client, &key).await)))
        }
        result => result,
    }
}

async fn execute_on(
    client: &Client,
    key: Bytes,
    operation: KvOperation,
    InputValues { value, expected }: InputValues,
    format: KeyFormat,
) -> Result<Vec<Bytes>, CliError> {
    let json = format.json;
    let written = |version: u64| {
        print(match json {
            true => json_line(&json!({ "key": json_text(&key), "version": version })),
            false => format!("version {version}\n"),
        })
    };
    match operation {
        KvOperation::Get { raw, stale, .. } => {
            if raw && json {
                userio::errln!("note: --raw has no effect with --json");
            }
            let (found, version, tag) = get(client, key.clone(), stale, json).await?;
            let found = found.ok_or_else(|| absent(&key))?;
            if json {
                let key = json_text(&key);
                let value = json_text(&found);
                print(json_line(
                    &json!({ "key": key, "value": value, "version": version, "tag": tag }),
                ))?;
            } else {
                print(if raw { found.into() } else { format.value_line(&found, &['\n', '\t']) })?;
            }
        }
        KvOperation::Put { ttl: None, .. } => written(client.put(key.clone(), value).await?)?,
        KvOperation::Put { ttl: Some(ttl), .. } => {
            written(client.put_with_ttl(key.clone(), value, ttl).await?)?
        }
        KvOperation::Incr { by, .. } => {
            let value = client.incr(key.clone(), by).await?;
            let result =
                if json { json!({ "key": json_text(&key), "value": value }) } else { json!(value) };
            print(json_line(&result))?;
        }
        KvOperation::Update { .. } => {
            let version = client.update(key.clone(), value).await?;
            written(version.ok_or_else(|| absent(&key))?)?;
        }
        KvOperation::Append { .. } => written(client.append(key.clone(), value).await?)?,
        KvOperation::Delete { .. } => {
            if !client.delete(key.clone()).await? {
                return Err(absent(&key));
            }
        }
        KvOperation::Cas(CasArgs { condition, .. }) => {
            match client.cas(key.clone(), condition.to_expect(expected), value).await? {
                CasResult::Written { version } => written(version)?,
                CasResult::Mismatch { value: None, .. } => return Err(absent(&key)),
                CasResult::Mismatch { value: Some(value), version } => {
                    let key = show(&key);
                    let value = escape(&value, &[]);
                    return Err(CliError::failed(format!(
                        "the key `{key}` has the value `{value}` and version {version}"
                    )));
                }
            }
        }
        KvOperation::Scan { prefix, after, limit, keys_only } => {
            let after = after.map(|key| format.parse(&key)).transpose()?;
            let query = ListQuery::new(format.parse(&prefix)?, after, limit.unwrap_or(u64::MAX));
            return scan(client, ListQuery { keys_only, ..query }, format).await;
        }
    }
    Ok(Vec::new())
}

/// Reads a value with its version, and on request its tag. If the value may be out of date, prints
/// its age.
async fn get(
    client: &Client,
    key: Bytes,
    stale: bool,
    needs_tag: bool,
) -> Result<(Option<Bytes>, u64, Option<u64>), ClientError> {
    let consistency = if stale { Consistency::Stale } else { Consistency::Linearizable };
    // A tag needs the controller, and a stale read should not.
    let (read, tag) = match needs_tag && !stale {
        true => {
            client.read_with_tag(key, consistency).await.map(|(read, tag)| (read, Some(tag)))?
        }
        false => (client.read_with(key, consistency).await?, None),
    };
    if let Some(age) = read.age {
        let index = read.index.0;
        userio::errln!("as of log entry {index}; writes of the last {age:?} may be missing");
    }
    Ok((read.value, read.version, tag))
}

/// Prints keys and values, with several requests if necessary. Returns the first keys.
async fn scan(
    client: &Client,
    query: ListQuery,
    format: KeyFormat,
) -> Result<Vec<Bytes>, CliError> {
    let keys_only = query.keys_only;
    let line = |(key, value): &(Bytes, Bytes)| match format.json {
        true if keys_only => json_line(&json!({ "key": json_text(key) })).into(),
        false if keys_only => format.line(key, None),
        true => json_line(&json!({ "key": json_text(key), "value": json_text(value) })).into(),
        false => format.line(key, Some(value)),
    };
    let mut found = Vec::new();
    let mut missing = query.limit;
    let mut cursor = ScanCursor::from(query);
    loop {
        let (items, more) = client.scan_next(&mut cursor, missing).await?;
        print(Vec::from_iter(items.iter().map(line)).concat())?;
        missing -= items.len() as u64;
        found.extend(items.into_iter().map(|(key, _)| key).take(COMPLETED_KEYS - found.len()));
        if !more {
            return Ok(found);
        }
        if missing == 0 {
            userio::errln!(
                "there are more keys: use a higher --limit, or continue with --after KEY"
            );
            return Ok(found);
        }
    }
}

fn absent(key: &[u8]) -> CliError {
    CliError::failed(format!("the key `{}` is absent", show(key)))
}
