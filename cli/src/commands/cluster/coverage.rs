//! Describes what a backup lacks, in the same words for `backup`, `recover` and `restore`.

use crate::commands::{CliResult, print};
use shardlab::operations::{CopyDoubt, Inventory};
use shardlab::shardmaster::ShardId;
use std::collections::BTreeSet;

pub(super) fn keys(count: u64) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

/// For example `3 of 16 shards (0-1, 7)`; `None` if there are none.
pub(super) fn some_shards(shards: &BTreeSet<ShardId>, all: u32) -> Option<String> {
    let shards = Vec::from_iter(shards.iter().map(|shard| shard.0));
    let runs = shards.chunk_by(|shard, next| shard + 1 == *next).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    let runs = Vec::from_iter(runs).join(", ");
    (!shards.is_empty()).then(|| format!("{} of {all} shards ({runs})", shards.len()))
}

/// Says why a backup is partial; `None` if it is not.
pub(super) fn describe_gap(saved: &Inventory) -> Option<String> {
    let missing = some_shards(&saved.missing(), saved.shards).map(|it| format!("it lacks {it}"));
    let gaps = Vec::from_iter(missing.into_iter().chain(describe_moved(saved)));
    (!gaps.is_empty()).then(|| format!("the backup is partial: {}", gaps.join(", and ")))
}

pub(super) fn describe_moved(saved: &Inventory) -> Option<String> {
    let shards = some_shards(&saved.with_doubt(CopyDoubt::Moved), saved.shards)?;
    Some(format!("{shards} may have moved to another group since they were copied"))
}

pub(super) fn describe_unconfirmed(saved: &Inventory) -> Option<String> {
    let shards = some_shards(&saved.with_doubt(CopyDoubt::Unconfirmed), saved.shards)?;
    Some(format!("{shards} may lack the latest writes, so deleted keys may reappear"))
}

pub(super) fn print_lines(lines: impl IntoIterator<Item = Option<String>>) -> CliResult {
    lines.into_iter().flatten().try_for_each(|line| print(line + "\n"))
}

pub(super) fn print_limits(saved: &Inventory) -> CliResult {
    print_lines([describe_gap(saved), describe_unconfirmed(saved)])
}

pub(super) fn describe_expired(count: u64) -> Option<String> {
    (count > 0).then(|| format!("left out {} whose TTL has ended since the backup", keys(count)))
}
