//! `ring scan`, `ring backup` and `ring restore`.

use super::LocalRing;
use crate::commands::backup_file::{BackupInput, BackupOutput, check_protection, input_path};
use crate::commands::key_format::KeyFormat;
use crate::commands::progress::note;
use crate::commands::{CliError, CliResult, print};
use bytes::Bytes;
use bytesize::ByteSize;
use clap::Args;
use serde_json::json;
use server::backup::ring::{self as backup, RingBackupError, RingSummary};
use server::inspection::ring::key_to_json;
use server::key_text::json_line;
use server::ring::{RING_FILE, RingConnection};
use server::{ring_access, with_ring_access};
use shardlab::ring::operations::{self as procedures, ScanRange};
use shardlab::ring::{Object, RingError};
use std::path::{Path, PathBuf};

#[derive(Args)]
pub struct RingScanArgs {
    /// Print only keys with this prefix.
    #[arg(default_value = "")]
    prefix: String,
    /// Start after this key. To resume a scan, pass the last key it printed.
    #[arg(long, value_name = "KEY")]
    after: Option<String>,
    /// Print at most this many keys [default: all]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Number of replicas that must reply for each key, not counting fallback nodes [default: the
    /// ring's read quorum]
    #[arg(long, value_name = "R")]
    r: Option<usize>,
    /// Accept and print percent-encoded keys, as in a URL.
    #[arg(long)]
    encoded: bool,
    /// Print a line of JSON for each key.
    #[arg(long)]
    json: bool,
}

#[derive(Args)]
pub struct RingBackupArgs {
    /// File or pipe to write the backup to. An existing file is not replaced until the backup is
    /// complete. Use `-` for standard output, or for standard input with --verify.
    pub file: PathBuf,
    /// Verify the checksums in FILE and summarize its contents instead of taking a backup. This
    /// does not need a running ring.
    #[arg(long)]
    pub verify: bool,
    /// Number of replicas that must reply for each key, not counting fallback nodes. The default is
    /// N - W + 1, and a lower number can make the backup miss writes. Because a sloppy quorum can
    /// store a write on any node, a ring that uses them also needs replies from all but W - 1 of
    /// its members, unless you set this option.
    #[arg(long, value_name = "R", conflicts_with = "verify")]
    r: Option<usize>,
}

#[derive(Args)]
pub struct RingRestoreArgs {
    /// File or pipe to read, as written by `ring backup`. Use `-` for standard input.
    file: PathBuf,
    /// Restore even if the ring is not empty. Newer writes are kept and conflicting values become
    /// siblings, but deleted keys may reappear.
    #[arg(long)]
    force: bool,
    /// Restore even if this ring lacks the secret or the TLS of the ring that the backup comes
    /// from.
    #[arg(long)]
    drop_protection: bool,
}

/// Refuses an invalid `r` before it contacts a node.
async fn connect(ring: &LocalRing, r: Option<usize>) -> Result<RingConnection, CliError> {
    let mut file = ring.file.clone();
    file.r = r.unwrap_or(file.r);
    file.check().map_err(CliError::usage)?;
    Ok(ring.connect(None)?.with_placement().await?)
}

fn describe_scan_error(error: RingError) -> CliError {
    match error {
        RingError::Unavailable => CliError::failed(
            "some keys have too few homes that reply: start or upgrade the nodes, or accept with a \
             lower --r that writes can be missed",
        ),
        other => other.into(),
    }
}

/// An error of the ring or of the output.
struct ScanError(CliError);

impl From<RingError> for ScanError {
    fn from(error: RingError) -> ScanError {
        ScanError(describe_scan_error(error))
    }
}

pub async fn scan(ring: LocalRing, args: RingScanArgs) -> CliResult {
    let format = KeyFormat::new(args.json, args.encoded);
    let prefix = format.parse(&args.prefix)?;
    let after = args.after.map(|key| format.parse(&key)).transpose()?;
    let connection = with_ring_access(connect(&ring, args.r).await?, |it| it.for_scan(args.r));
    let show = |objects: Vec<(Bytes, Object)>| {
        let lines = objects.iter().map(|(key, object)| match args.json {
            true => json_line(&key_to_json(key, &object.values())).into(),
            false => format.lines(key, &object.values()),
        });
        print(Vec::from_iter(lines).concat()).map_err(ScanError)
    };
    let range = ScanRange { prefix, after, limit: args.limit.unwrap_or(usize::MAX) };
    let more = procedures::scan(ring_access(&connection), range, show).await.map_err(|it| it.0)?;
    if more {
        note("there are more keys: use a higher --limit, or continue with --after KEY");
    }
    Ok(())
}

fn describe(RingSummary { ring, keys, bytes, .. }: &RingSummary) -> String {
    let noun = if *keys == 1 { "key" } else { "keys" };
    format!("{keys} {noun} ({}) of ring {ring}", ByteSize(*bytes))
}

pub fn verify(file: &Path) -> CliResult {
    let file = input_path(file);
    print(format!("`{}` is intact: {}\n", file.display(), describe(&backup::verify(file)?)))
}

pub async fn save(ring: LocalRing, RingBackupArgs { file, r, .. }: RingBackupArgs) -> CliResult {
    let output = BackupOutput::new(&file)?;
    let connection = with_ring_access(connect(&ring, r).await?, |it| it.for_backup(r));
    match backup::save(&ring.file, &connection, &output.path).await {
        Ok(summary) => output.report_saved(&describe(&summary)),
        Err(RingBackupError::Ring(RingError::Unavailable)) if r.is_none() && ring.file.sloppy => {
            Err(CliError::failed(format!(
                "at least W = {} members do not reply, and may hold all copies of a write: start \
                 or upgrade them, or accept with --r that writes can be missed",
                ring.file.w
            )))
        }
        Err(RingBackupError::Ring(error)) => Err(describe_scan_error(error)),
        Err(error) => Err(CliError::failed(error)),
    }
}

pub async fn restore(ring: LocalRing, args: RingRestoreArgs) -> CliResult {
    let input = BackupInput::open(&args.file)?;
    let summary = input.check(backup::verify)?;
    let id = ring.file.ring;
    if summary.lww_prefixes != ring.file.lww_prefixes.iter().cloned().collect() {
        return Err(CliError::failed(format!(
            "the backup needs a ring with `lww_prefixes = {}` in its `{RING_FILE}`",
            json!(summary.lww_prefixes)
        )));
    }
    let original = input.check(server::protection_of_backup)?;
    check_protection(original, ring.file.protection(), args.drop_protection)?;
    let connection = connect(&ring, None).await?;
    let name = format!("ring {id}");
    if procedures::prepare_restore(ring_access(&connection), &name, args.force).await? {
        note("writes after the backup stay, and so do deletes whose tombstones the ring still has");
    }
    backup::restore(&connection, input.path()).await.map_err(|error| {
        CliError::unknown(format!("the restore is unfinished, so repeat it with --force: {error}"))
    })?;
    print(format!("restored {} to ring {id}\n", describe(&summary)))
}
