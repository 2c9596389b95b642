//! `ring get`, `ring put` and `ring delete`.

use super::{LocalRing, node_id};
use crate::commands::key_format::KeyFormat;
use crate::commands::progress::note;
use crate::commands::value::ValueArgs;
use crate::commands::{CliError, CliResult, print};
use bytes::Bytes;
use clap::Args;
use labrpc::NodeId;
use serde_json::json;
use server::json_text;
use server::key_text::{json_line, show};
use shardlab::ring::{CausalContext, Quorums, RingError, Versions, WriteRequest};

#[derive(Args)]
struct RingKeyArgs {
    /// Key to operate on.
    key: String,
    /// Read KEY as percent-encoded, as in a URL.
    #[arg(long)]
    encoded: bool,
    /// Wait for this many replies to a read [default: the ring's read quorum]
    #[arg(long, value_name = "R")]
    r: Option<usize>,
    /// Count only the nodes that normally store the key toward the quorum, even if the ring uses
    /// sloppy quorums.
    #[arg(long)]
    strict: bool,
    /// Let other nodes stand in for unreachable replicas, even if the ring uses strict quorums.
    #[arg(long, conflicts_with = "strict")]
    sloppy: bool,
    /// Send the request to this node [default: any node that replies]
    #[arg(long, value_name = "NODE", value_parser = node_id)]
    via: Option<NodeId>,
}

#[derive(Args)]
pub struct GetArgs {
    #[command(flatten)]
    key: RingKeyArgs,
    /// Print the values and their causal context as JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Args)]
pub struct WriteArgs {
    #[command(flatten)]
    key: RingKeyArgs,
    /// Wait until this many nodes have stored the write durably [default: the ring's write quorum]
    #[arg(long, value_name = "W")]
    w: Option<usize>,
    /// Overwrite only the values that you read earlier, instead of reading the key again. Pass the
    /// `context` field from the output of `ring get --json`. A last-writer-wins key holds just one
    /// value, so it is overwritten even if it has changed since your read.
    #[arg(long, conflicts_with = "r")]
    context: Option<String>,
}

#[derive(Args)]
pub struct PutArgs {
    #[command(flatten)]
    write: WriteArgs,
    #[command(flatten)]
    value: ValueArgs,
    /// Write without reading first, so that the value is added as a sibling of any existing values.
    /// A last-writer-wins key has no siblings, so its value is simply replaced.
    #[arg(long, conflicts_with_all = ["context", "r"])]
    blind: bool,
}

impl RingKeyArgs {
    fn key(&self) -> Result<Bytes, CliError> {
        KeyFormat::new(false, self.encoded).parse(&self.key)
    }

    fn quorums(&self, ring: &LocalRing, w: Option<usize>) -> Option<Quorums> {
        let default = ring.file.quorums();
        let sloppy = self.sloppy || (default.sloppy && !self.strict);
        Some(Quorums { r: self.r.unwrap_or(default.r), w: w.unwrap_or(default.w), sloppy })
    }
}

pub async fn get(ring: &LocalRing, GetArgs { key: args, json }: GetArgs) -> CliResult {
    let key = args.key()?;
    let connection = ring.connect(args.via)?.with_placement().await?;
    let mut clerk = connection.clerk().with_overtime();
    let quorums = args.quorums(ring, None);
    let Versions { values, context } =
        clerk.get(key.clone(), quorums, connection.deadline()).await?;
    if json {
        let values = Vec::from_iter(values.iter().map(|value| json_text(value)));
        let context = context.to_token(&key);
        print(json_line(&json!({ "values": values, "context": context })))?;
    } else {
        let format = KeyFormat::new(json, args.encoded);
        values.iter().try_for_each(|value| print(format.value_line(value, &[])))?;
    }
    if values.is_empty() {
        Err(CliError::failed(format!("there is no key `{}`", show(&key))))
    } else {
        Ok(())
    }
}

pub async fn put(
    ring: &LocalRing,
    PutArgs { write: mut args, value, blind }: PutArgs,
) -> CliResult {
    if blind {
        args.context = Some(CausalContext::default().to_token(&args.key.key()?));
    }
    write(ring, args, Some(value.read(None, true)?.value)).await
}

/// Puts a value, or deletes.
pub async fn write(ring: &LocalRing, args: WriteArgs, value: Option<Bytes>) -> CliResult {
    let key = args.key.key()?;
    let quorums = args.key.quorums(ring, args.w);
    let connection = ring.connect(args.key.via)?.with_placement().await?;
    let mut clerk = connection.clerk().with_overtime();
    let context = match &args.context {
        Some(token) => CausalContext::from_token(token, &key).ok_or_else(|| {
            CliError::usage(
                "the context is corrupt, or belongs to another key: use `ring get --json`",
            )
        })?,
        None => match clerk.get(key.clone(), quorums, connection.deadline()).await {
            // The value then becomes a sibling of any that the unreachable homes have.
            Err(RingError::Unavailable)
                if value.is_some() && quorums.is_some_and(|it| it.sloppy) =>
            {
                note("cannot read the key, so this write replaces none of its values");
                CausalContext::default()
            }
            read => read?.context,
        },
    };
    let write = WriteRequest { key, value, context, quorums };
    let written = clerk.write(write, connection.deadline()).await;
    written.map_err(|error| if clerk.lacks_room() { CliError::no_room() } else { error.into() })?;
    print("ok\n")
}
