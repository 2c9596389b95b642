//! `cluster restore --rest-from`: takes each shard from the better of two backups.

use super::backup::RestoreError;
use super::coverage::{
    describe_expired, describe_moved, describe_unconfirmed, keys, print_lines, some_shards,
};
use crate::commands::backup_file::BackupInput;
use crate::commands::{CliError, print};
use labrpc::Tuning;
use server::backup::{Coverage, Summary};
use server::client::Client;
use server::{examine_complete, inventory, restore_shards};
use shardlab::operations::{CopyChoice, Inventory};
use std::path::Path;

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Preference {
    File,
    RestFrom,
}

/// The verified second backup, and what to take from it.
pub(super) struct RestFrom {
    input: BackupInput,
    coverage: Coverage,
    choice: CopyChoice,
    preference: Preference,
}

impl RestFrom {
    pub(super) fn examine(
        (first, own): (&BackupInput, &Coverage),
        path: &Path,
        preference: Option<Preference>,
    ) -> Result<RestFrom, CliError> {
        let input = BackupInput::open(path)?;
        let coverage = input.check(examine_complete)?;
        let file = first.name();
        let rest = input.name();
        if own.summary.cluster != coverage.summary.cluster {
            return Err(CliError::failed(format!(
                "`{file}` is of cluster {}, but `{rest}` is of cluster {}: --rest-from needs a \
                 backup of the same cluster",
                own.summary.cluster, coverage.summary.cluster
            )));
        }
        let own = inventory(own);
        let choice = own.choose(inventory(&coverage), &Tuning::default());
        let doubtful = choice.unknown.iter().filter(|shard| own.copies[*shard].doubt.is_some());
        if let Some(shards) = some_shards(&doubtful.copied().collect(), own.shards)
            && preference.is_none()
        {
            return Err(CliError::failed(format!(
                "`{file}` may be outdated in {shards}, and `{rest}` does not record whether it is \
                 newer: add `--prefer rest-from` if it was taken after the survivors stopped \
                 receiving writes, and otherwise `--prefer file`"
            )));
        }
        Ok(RestFrom { input, coverage, choice, preference: preference.unwrap_or(Preference::File) })
    }

    /// Says which copies it uses, and returns the totals of both files.
    pub(super) async fn fill(
        &self,
        client: &Client,
        first: (&BackupInput, &Coverage),
    ) -> Result<Summary, RestoreError> {
        let rest = (&self.input, &self.coverage);
        let preferred = if self.preference == Preference::File { first } else { rest };
        let mut total = Summary { keys: 0, bytes: 0, ..first.1.summary };
        let mut restored = Inventory { shards: total.shards, copies: Default::default() };
        for (shards, (input, coverage), reason) in [
            (&self.choice.first, first, "its copy is at least as new as the other"),
            (&self.choice.missing, rest, "it has the only copy"),
            (&self.choice.newer, rest, "its copy is newer"),
            (&self.choice.unknown, preferred, "it is unknown which copy is newer (see --prefer)"),
        ] {
            let Some(named) = some_shards(shards, total.shards) else { continue };
            let (taken, expired) =
                restore_shards(client, input.path(), (shards, total.shards)).await?;
            print(format!(
                "took {} in {named} from `{}`: {reason}\n",
                keys(taken.keys),
                input.name()
            ))?;
            print_lines([describe_expired(expired)])?;
            total.keys += taken.keys;
            total.bytes += taken.bytes;
            let copies = inventory(coverage).copies.iter();
            restored.copies.extend(copies.filter(|(shard, _)| shards.contains(shard)));
        }
        print_lines([describe_moved(&restored), describe_unconfirmed(&restored)])?;
        Ok(total)
    }
}
